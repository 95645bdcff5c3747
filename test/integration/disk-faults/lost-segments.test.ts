import { afterEach, expect, test } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const TRANSACTIONS = 5
/** The number of offsets per test transaction. Each transaction has a segment of its own. */
const OFFSETS = 2

/** Creates a topic whose even transactions are committed and whose odd transactions are aborted. */
async function fill(): Promise<void> {
  cluster = await MemoryCluster.start({ 'transaction.partition.verification.enable': 'false' })
  await cluster.createTopic('t', { 'segment.ms': '1000' })
  const { client } = await cluster.leaderOf('t')
  const producer = { producerId: 7, producerEpoch: 0 }
  for (let index = 0; index < TRANSACTIONS; index++) {
    const timestamp = cluster.environment.wallMs() + 2000 * index
    const records = [{ timestamp, key: null, value: Buffer.from(`${index}`) }]
    const batch = encodeBatch({ ...producer, baseSequence: index, isTransactional: true, records })
    expect((await cluster.done(produce(client, 't', batch, { transactionalId: 'id' }))).errorCode).toBe(0)
    const topics = [{ name: 't', partitionIndexes: [0] }]
    const marker = { ...producer, topics, coordinatorEpoch: 0, transactionVersion: 0 }
    const markers = [{ ...marker, transactionResult: index % 2 === 0 }]
    await cluster.done(client.call('WriteTxnMarkers', 1, { markers }))
  }
  await cluster.pass(500)
}

/** Restarts all brokers at once. Each loses every file of the segments with the given numbers. */
async function lose(segments: readonly (readonly number[])[]): Promise<void> {
  const restarts = cluster.members.map(({ broker }, index) =>
    broker.restartInPlace(async () => {
      for (const name of await broker.fileSystem.list('/data/t-0'))
        if (segments[index]!.includes(Number.parseInt(name, 10) / OFFSETS))
          await broker.fileSystem.unlink(`/data/t-0/${name}`)
    }),
  )
  await cluster.done(Promise.all(restarts))
}

/**
 * The result of a read_committed fetch of each transaction from one replica: its values, or an error code.
 */
async function served({ broker }: Member): Promise<unknown[]> {
  const client = await broker.connect()
  const results: unknown[] = []
  for (let index = 0; index < TRANSACTIONS; index++) {
    const { errorCode, records, abortedTransactions } = await cluster.done(
      fetchOne(client, 't', { fetchOffset: OFFSETS * index }, { rackId: 'any', isolationLevel: 1 }),
    )
    results.push(errorCode === 0 ? committedValues(records as Buffer, abortedTransactions).join() : errorCode)
  }
  return results
}

test('replicas that lost different segments with their .txnindex files repair each other', async () => {
  await fill()
  await lose([[0, 1], [1, 2], [3]])
  await cluster.pass(5000)
  for (const member of cluster.members) expect(await served(member)).toEqual(['0', '', '2', '', '4'])
  await lose([[], [], []])
  for (const { lines } of cluster.members) expect(lines.join()).not.toContain('rebuilt the index')
})

test('if every replica lost the same segments, the later segments are kept', async () => {
  await fill()
  await lose([
    [0, 3],
    [0, 3],
    [0, 3],
  ])
  await cluster.pass(3000)
  // Any record before the lost .txnindex file may belong to a transaction that it listed.
  const corrupt = ERROR_CODES.CORRUPT_MESSAGE
  for (const member of cluster.members)
    expect(await served(member)).toEqual([corrupt, corrupt, corrupt, corrupt, '4'])
})
