import { type Environment, systemEnvironment } from '../../../src/base/environment.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_NAMES, API_TABLE, type ApiName } from '../../../src/protocol/api.ts'
import { batchOf, produce } from '../clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../clients/transactional-client.ts'
import type { WireClient } from '../clients/wire-client.ts'
import { MemoryBroker } from './memory-broker.ts'

/** The number of resources of each kind in a populated broker. */
export const RESOURCE_COUNT = 60

const METADATA = 'm'.repeat(200)

/** Returns `count` names, starting with `${prefix}0`. */
export function names(prefix: string, count = RESOURCE_COUNT): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`)
}

/** Returns the integers from 0 to `count - 1`. */
export function indexes(count = RESOURCE_COUNT): number[] {
  return Array.from({ length: count }, (_, index) => index)
}

/** Returns the APIs that a broker advertises. */
export function servedBy(broker: MemoryBroker): ApiName[] {
  const keys = new Set(broker.broker.apis.map(({ apiKey }) => apiKey))
  return API_NAMES.filter((name) => keys.has(API_TABLE[name].key))
}

/**
 * Wraps the real environment. While `forcesYield` is set, every clock read exhausts the current time slice,
 * and `turns` counts the yields to the event loop.
 */
export class YieldingClock implements Environment {
  forcesYield = false
  turns = 0
  #aheadMs = 0

  wallMs(): number {
    return systemEnvironment.wallMs()
  }

  monotonicMs(): number {
    if (this.forcesYield) this.#aheadMs += 5
    return systemEnvironment.monotonicMs() + this.#aheadMs
  }

  setTimer(delayMs: number, callback: () => void) {
    if (this.forcesYield && delayMs === 0) this.turns++
    return systemEnvironment.setTimer(delayMs, callback)
  }

  defer(callback: () => void): void {
    systemEnvironment.defer(callback)
  }

  randomBytes(count: number): Buffer {
    return systemEnvironment.randomBytes(count)
  }

  random(): number {
    return systemEnvironment.random()
  }
}

/**
 * Starts a broker with RESOURCE_COUNT each of topics (`t0`…), groups (`g0`…), transactional ids (`x0`…),
 * partitions of topic `wide`, and producers on `wide-0`. Group `big` has an offset with long metadata in
 * every partition of `wide`, and transaction `long` spans them all.
 */
export async function startPopulatedBroker(
  environment: Environment = systemEnvironment,
): Promise<{ readonly broker: MemoryBroker; readonly client: WireClient }> {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  const broker = await MemoryBroker.start(settings, { environment })
  const client = await broker.connect()
  for (const name of names('t')) await broker.createTopic(client, name)
  await broker.createTopic(client, 'wide', {}, RESOURCE_COUNT)
  const long = new TransactionalClient(client, 'long')
  await long.findCoordinators('big')
  for (const groupId of names('g')) await commit(client, groupId, [0], '')
  await commit(client, 'big', indexes(), METADATA)
  await long.init()
  await long.addPartitions({ wide: indexes() })
  for (const id of names('x')) {
    const producer = new TransactionalClient(client, id)
    await producer.init()
  }
  for (const producerId of indexes())
    await produce(
      client,
      'wide',
      batchOf(['v'], { producerId: 1000 + producerId, producerEpoch: 0, baseSequence: 0 }),
    )
  return { broker, client }
}

async function commit(client: WireClient, groupId: string, partitions: number[], metadata: string) {
  await client.call('OffsetCommit', 8, {
    groupId,
    generationIdOrMemberEpoch: -1,
    memberId: '',
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: [
      {
        name: 'wide',
        topicId: ZERO_UUID,
        partitions: partitions.map((partitionIndex) => ({
          partitionIndex,
          committedOffset: 1,
          committedLeaderEpoch: -1,
          committedMetadata: metadata,
        })),
      },
    ],
  })
}
