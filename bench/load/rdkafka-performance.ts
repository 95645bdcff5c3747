import { readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { run, runUnchecked } from '../../test/support/runtime/child-process.ts'
import type { Load, LoadGenerator } from './load-generator.ts'

const LOAD_MS = 600_000

/** Wraps librdkafka's rdkafka_performance tool. Settings that are not listed here keep their defaults. */
export function rdkafkaPerformance(program: string): LoadGenerator {
  const start = async (
    mode: readonly string[],
    load: Load,
    settings: readonly string[],
    runner = run,
  ): Promise<string> => {
    const { bootstrap, topic, recordCount } = load
    const all = ['broker.address.family=v4', ...tlsSettings(load), ...settings]
    const options = all.flatMap((setting) => ['-X', setting])
    const args = [...mode, '-b', bootstrap, '-t', topic, '-c', String(recordCount), ...options]
    const { stdout, stderr } = await runner(program, args, { timeoutMs: LOAD_MS })
    return stdout + stderr
  }
  /**
   * Produces the load with rdkafka_performance and resolves to the elapsed seconds. Ignores the exit code,
   * which is also 1 if an internal event is still queued at exit.
   */
  const deliver = async (extraArgs: readonly string[], load: Load, linger: string): Promise<number> => {
    const mode = ['-P', '-q', '-a', '-1', '-s', String(load.recordBytes), ...extraArgs]
    const output = await start(mode, load, [linger], runUnchecked)
    const match = /(\d+) delivered \(offset -?\d+, (\d+) failed\) in (\d+)ms/.exec(output)
    if (match === null || Number(match[1]) !== load.recordCount)
      throw new Error(`not all delivered: ${output}`)
    return Number(match[3]) / 1000
  }
  return {
    name: 'rdkafka_performance',
    async produce(load) {
      return await deliver([], load, 'linger.ms=5')
    },
    async consume(load) {
      const settings = ['auto.offset.reset=earliest']
      if (load.fetchBytesMax !== undefined) settings.push(`fetch.message.max.bytes=${load.fetchBytesMax}`)
      const output = await start(['-G', uniqueName('bench'), '-q'], load, settings)
      const match = /(\d+) messages \(\d+ bytes\) consumed in (\d+)ms/.exec(output)
      if (match === null || Number(match[1]) < load.recordCount)
        throw new Error(`not all consumed: ${output}`)
      return Number(match[2]) / 1000
    },
    async latencies(load, perSecond) {
      const file = join(tmpdir(), uniqueName('latencies'))
      const seconds = await deliver(['-l', '-A', file, '-r', String(perSecond)], load, 'linger.ms=0')
      const text = await readFile(file, 'utf8')
      await rm(file)
      const latenciesMs = text
        .split('\n')
        .flatMap((line) => (/^\d+$/.test(line) ? [Number(line) / 1000] : []))
      return { latenciesMs, seconds }
    },
  }
}

function tlsSettings({ authority }: Load): readonly string[] {
  return authority === undefined ? [] : ['security.protocol=ssl', `ssl.ca.location=${authority}`]
}
