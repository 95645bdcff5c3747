import { loadCompression } from '../../../src/protocol/compression.ts'
import type { Random } from '../random.ts'
import type { FuzzTarget } from '../target.ts'
import { BrokerSimulation, useSynchronousHashing } from './broker-simulation.ts'
import { KafkaRun } from './kafka-api-fuzzer.ts'

/** The number of requests in one run. */
export const REQUESTS_MAX = 1_000

/**
 * Fuzzes authentication and authorization while ACLs change. No client may read or change anything without
 * permission.
 */
export const sessions: FuzzTarget = {
  name: 'sessions',
  weight: 4,
  async run(random: Random): Promise<string> {
    await loadCompression()
    const restoreHashing = useSynchronousHashing()
    const simulation = await BrokerSimulation.open(random.below(2 ** 31))
    try {
      await new KafkaRun(random, simulation).run(REQUESTS_MAX)
    } finally {
      await simulation.close()
      restoreHashing()
    }
    return `${REQUESTS_MAX} requests`
  },
}
