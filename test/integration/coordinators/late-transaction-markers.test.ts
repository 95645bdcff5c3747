import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { txnOffsetCommitHandler } from '../../../src/broker/api/transactions/transactional-offset-commit.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { TransactionMarkerWriter } from '../../../src/broker/startup/transaction-marker-writer.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultTxnOffsetCommitRequest,
  defaultTxnOffsetCommitRequestTopicPartition,
} from '../../../src/protocol/generated/index.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { ReplicaGroup, type TestReplica } from '../../support/fixtures/replica-group.ts'

const PRODUCER = { producerId: 7, producerEpoch: 1 }
const MARKER = { ...PRODUCER, coordinatorEpoch: 0, isCommit: true, transactionVersion: 0 }

async function start() {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const [first, second] = group.replicas as [TestReplica, TestReplica]
  await group.elect(first)
  return { group, first, second, partition: first.partition! }
}

it('a marker that was sent in an earlier leader epoch does not end a transaction, but its retry does', async () => {
  const { group, first, second, partition } = await start()
  const { leaderEpoch } = partition.replica
  const registry = {
    image: { topics: new Map([['t', { id: partition.topicId, partitions: [{}] }]]) },
    get: () => partition,
    isInternal: () => false,
    latestLeaderEpoch: () => leaderEpoch,
  }
  type Handler = (topic: string, index: number, body: unknown) => Promise<unknown>
  let handler: Handler
  const calls = {
    serve: (_name: string, _schema: unknown, served: Handler) => {
      handler = served
    },
    request: (_name: string, topic: string, index: number, body: unknown) => handler(topic, index, body),
  }
  const targets = new TransactionMarkerWriter(registry as never, null as never, calls as never, null as never)
  await group.elect(second)
  await group.elect(first)
  const records = [{ key: null, value: null }]
  partition.appendInternal(encodeBatch({ records, ...PRODUCER, baseSequence: 0, isTransactional: true }))

  const late = targets.write('t', 0, MARKER)
  await group.settle()
  expect(await late).toBe('NOT_LEADER_OR_FOLLOWER')
  expect(partition.producers.hasOpenTransaction(PRODUCER.producerId)).toBe(true)

  const retried = targets.write('t', 0, MARKER)
  await group.settle()
  expect(await retried).toBe('NONE')
  expect(partition.producers.hasOpenTransaction(PRODUCER.producerId)).toBe(false)
})

it.each([
  ['is accepted after the marker of the previous transaction', 5, 1, ERROR_CODES.NONE],
  ['is rejected after the marker of its own transaction', 5, 2, ERROR_CODES.INVALID_TXN_STATE],
  ['without KIP-890 is rejected after any marker', 4, 1, ERROR_CODES.INVALID_TXN_STATE],
])('a transactional offset commit %s', async (_, apiVersion, producerEpoch, errorCode) => {
  const { partition } = await start()
  const response = commitOffset(partition, apiVersion, () =>
    partition.appendMarker({ ...MARKER, producerEpoch }),
  )
  expect(await response).toMatchObject({ topics: [{ partitions: [{ errorCode }] }] })
})

it('a transactional offset commit of a fenced producer is rejected even without verification', async () => {
  const { partition } = await start()
  partition.appendMarker({ ...MARKER, producerEpoch: 2 })
  const errorCode = ERROR_CODES.INVALID_PRODUCER_EPOCH
  expect(await commitOffset(partition, 3)).toMatchObject({ topics: [{ partitions: [{ errorCode }] }] })
})

it.each([
  ['before the first election', 0],
  ['while the replica is a candidate', 1],
])('a transactional offset commit that arrives %s can be retried', async (_, leaderEpoch) => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const partition = group.replicas[0]!.partition!
  const { replica } = partition
  replica.consensus.campaign()
  while (replica.leaderEpoch < leaderEpoch) {
    for (const message of group.messages.splice(0)) group.deliver(message)
    await group.pass()
  }
  expect([replica.leaderEpoch, replica.isLeaderForClients]).toEqual([leaderEpoch, false])
  expect(await commitOffset(partition, 3, () => group.settle())).toMatchObject({
    topics: [{ partitions: [{ errorCode: ERROR_CODES.NOT_COORDINATOR }] }],
  })
  expect(await commitOffset(partition, 3)).toMatchObject({ topics: [{ partitions: [{ errorCode: 0 }] }] })
})

/** Commits an offset through a coordinator that admits every write. */
function commitOffset(partition: Partition, apiVersion: number, whileVerifying: () => unknown = () => {}) {
  const admit = async () => {
    await whileVerifying()
    return { error: 'NONE', missing: [] }
  }
  const handler = txnOffsetCommitHandler({
    partitions: { get: () => partition },
    topics: { partitionCountOf: () => 1, idOf: () => ZERO_UUID },
    transactions: { admit },
    groups: { host: { partitionOf: () => 0 }, commitByName: async () => ({ errors: ['NONE'] }) },
  } as never)
  const topics = [{ name: 't', partitions: [defaultTxnOffsetCommitRequestTopicPartition()] }]
  const request = { ...defaultTxnOffsetCommitRequest(), groupId: 'g', ...PRODUCER, topics }
  return handler(request, { apiVersion, connection: { principal: { name: 'ann' } } } as never)
}
