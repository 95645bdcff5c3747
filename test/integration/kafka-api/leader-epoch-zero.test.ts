import { afterEach, beforeEach, expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

/*
 * The expected values were captured from Kafka 4.3.1, unless a comment gives another result of Kafka. A committed epoch
 * is stored as it is, whichever API or tool commits it. A Java consumer then resumes at the committed offset, or at the
 * end of that epoch if that is lower.
 */

const NO_DIVERGENCE = { epoch: -1, endOffset: -1 }

let broker: MemoryBroker
let client: WireClient

beforeEach(async () => {
  broker = await MemoryBroker.start()
  client = await broker.connect()
  await broker.createTopic(client, 't')
})
afterEach(() => broker.stop())

async function produce100(): Promise<void> {
  expect((await produce(client, 't', batchOf(new Array(100).fill('x')))).errorCode).toBe(0)
}

/** Restarts the broker, which starts a new leader epoch. */
async function reelect(): Promise<void> {
  await broker.restart()
  client = await broker.connect()
}

async function endOf(leaderEpoch: number, currentLeaderEpoch = -1) {
  const topics = [{ topic: 't', partitions: [{ partition: 0, currentLeaderEpoch, leaderEpoch }] }]
  const response = await client.call('OffsetForLeaderEpoch', 4, { replicaId: -1, topics })
  const result = response.topics[0]!.partitions[0]!
  return [result.errorCode, result.leaderEpoch, result.endOffset]
}

/** Expects that a client which sends 0 in every epoch field reads from `fetchOffset` to `endOffset`. */
async function expectServed(fetchOffset: number, endOffset: number): Promise<void> {
  expect(await endOf(0, 0)).toEqual([0, 0, endOffset])
  const fetched = await fetchOne(client, 't', { fetchOffset, currentLeaderEpoch: 0, lastFetchedEpoch: 0 })
  expect(fetched).toMatchObject({ errorCode: 0, divergingEpoch: NO_DIVERGENCE, highWatermark: endOffset })
  expect((fetched.records?.byteLength ?? 0) > 0).toBe(fetchOffset < endOffset)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: 0, timestamp: -1 }] }]
  const listed = await client.call('ListOffsets', 7, {
    replicaId: -1,
    isolationLevel: 0,
    timeoutMs: 0,
    topics,
  })
  expect(listed.topics[0]!.partitions).toMatchObject([{ errorCode: 0, offset: endOffset }])
}

test('E15: epoch 0 is valid for all records of the first leader', async () => {
  await expectServed(0, 0)
  await produce100()
  await expectServed(90, 100)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 50 }] }]
  await client.call('DeleteRecords', 2, { topics, timeoutMs: 60_000 })
  await expectServed(90, 100)
  expect(await endOf(-1)).toEqual([0, -1, -1])
  expect(await endOf(9)).toEqual([0, -1, -1])
})

test('E10: epoch 0 stays valid after an election, but other old epochs do not', async () => {
  await produce100()
  await reelect()
  await produce100()
  // After a change of leader, Kafka ends epoch 0 at 100 and fences it. But a Raft term also ends without such a change.
  await expectServed(190, 200)
  expect(await endOf(1)).toEqual([0, 1, 100])
  const fenced = await fetchOne(client, 't', { fetchOffset: 190, currentLeaderEpoch: 1 })
  expect(fenced.errorCode).toBe(ERROR_CODES.FENCED_LEADER_EPOCH)
  const diverged = await fetchOne(client, 't', { fetchOffset: 190, lastFetchedEpoch: 1 })
  expect(diverged.divergingEpoch).toEqual({ epoch: 1, endOffset: 100 })
})

test('E15: other epochs before the first record end at offset 0', async () => {
  await reelect()
  await produce100()
  expect(await endOf(1)).toEqual([0, 1, 0])
  expect(await endOf(2)).toEqual([0, 2, 100])
  // Kafka ends epoch 0 at offset 0 too. Here, the first election may have taken several terms.
  await expectServed(90, 100)
})
