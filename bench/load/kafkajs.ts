import { run } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { KafkajsTask } from './kafkajs-main.ts'
import type { Latencies, LoadGenerator } from './load-generator.ts'

const LOAD_MS = 900_000

/**
 * Fallback load generator that runs kafkajs in a child process. The client, not the broker, is then the
 * bottleneck.
 */
export function kafkajsLoad(): LoadGenerator {
  const start = async <T>(task: KafkajsTask): Promise<T> => {
    const program = builtFile('bench/load/kafkajs-main.js')
    const { stdout } = await run(process.execPath, [program, JSON.stringify(task)], { timeoutMs: LOAD_MS })
    return JSON.parse(stdout) as T
  }
  return {
    name: 'kafkajs',
    produce: async (load) => await start<number>({ ...load, mode: 'produce' }),
    consume: async (load) => await start<number>({ ...load, mode: 'consume' }),
    latencies: async (load, perSecond) => await start<Latencies>({ ...load, mode: 'latencies', perSecond }),
  }
}
