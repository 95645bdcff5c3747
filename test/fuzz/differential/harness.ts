import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseHostAndPort } from '../../../src/broker/options/host-and-port.ts'
import { defineHarness } from '../../harness/define-harness.ts'
import { flag, integer, listOf, text, UsageError } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { sleep } from '../../support/runtime/wait.ts'
import {
  converse,
  firstDifference,
  RECORDING,
  recordedResponses,
  startMillrace,
  untilServerError,
  WORKLOAD_NAMES,
} from './compare.ts'

export const harness = defineHarness({
  options: {
    kafka: text('HOST:PORT of a single Kafka 4.3 broker; if omitted, its recorded responses are used', ''),
    ...seedOptions(20),
    only: listOf(WORKLOAD_NAMES)('the workloads to run', WORKLOAD_NAMES),
    context: integer('the number of exchanges to print before a difference', 10),
    settle: integer("milliseconds to wait for Kafka's background work", 300),
    record: flag("record Kafka's responses for the test that runs without Kafka"),
  },
  async run(options) {
    const kafkaResponses = async (name: (typeof WORKLOAD_NAMES)[number], seed: number) => {
      if (options.kafka === '') return recordedResponses(name)
      const exchanges = await converse(parseHostAndPort(options.kafka), name, seed, () =>
        sleep(options.settle),
      )
      return untilServerError(exchanges.map(({ response }) => response))
    }
    if (options.record) {
      if (options.kafka === '') throw new UsageError('--record requires --kafka')
      let lines =
        '# Responses of Kafka 4.3.1, written by `npm run harness -- differential --kafka HOST:PORT --record`.\n'
      for (const name of WORKLOAD_NAMES)
        for (const response of await kafkaResponses(name, RECORDING.seed)) lines += `${name} ${response}\n`
      writeFileSync(join(packageRoot, 'test/support/captured', `${RECORDING.name}.txt`), lines)
      return true
    }
    const broker = await startMillrace()
    const seeds = options.kafka === '' ? { seed: RECORDING.seed, runs: 1 } : options
    return await runSeeds({ ...seeds, continuesOnFailure: true }, async (seed) => {
      let requests = 0
      const differences = await Promise.all(
        options.only.map(async (name) => {
          const [ours, theirs] = await Promise.all([converse(broker, name, seed), kafkaResponses(name, seed)])
          requests += theirs.length
          const difference = firstDifference(ours, theirs, options.context)
          return difference === null ? '' : `${name}: ${difference}\n`
        }),
      )
      if (differences.join('') !== '') throw new Error(differences.join(''))
      return { requests }
    })
  },
})
