import { expect, it, vi } from 'vitest'
import { ReplicaGroup, type TestReplica } from '../../../test/support/fixtures/replica-group.ts'
import { nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { encodeMarkerBatch } from './partition.ts'

const timestamp = new ManualEnvironment().wallMs()

function transactional(producerId: number): Buffer {
  const records = [{ timestamp, key: null, value: Buffer.from('in a transaction') }]
  return encodeBatch({ producerId, producerEpoch: 0, baseSequence: 0, isTransactional: true, records })
}

it('read_committed fetches fail during a truncation and exclude open transactions afterwards', async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const [first, second] = group.replicas
  const partition = first!.partition!
  const { replica } = partition
  await group.elect(first!)
  partition.appendInternal(transactional(7))
  const abort = {
    producerId: 7,
    producerEpoch: 0,
    coordinatorEpoch: 0,
    isCommit: false,
    transactionVersion: 1,
  }
  partition.appendInternal(encodeMarkerBatch(abort, timestamp))
  await group.settle()
  // The followers receive the start of the second transaction, but their acknowledgements are lost.
  partition.appendInternal(transactional(8))
  for (let turn = 0; turn < 10; turn++) {
    for (const message of group.messages.splice(0)) if (message.to !== '1') group.deliver(message)
    await group.pass()
  }
  group.produce(first!, 'lost')
  await group.electWithout(second!, first!)
  first!.fileSystem.delay = nextTurn
  const { consensus } = second!.partition!.replica
  const { term, commit } = consensus
  const envelope = { from: '2', to: '1', term, startOffset: 0 }
  const entries = [{ type: 'mark' as const, mark: second!.partition!.log.marks.last() }]
  const previous = { term: 1, minor: 0, offset: 3 }
  replica.consensus.receive(
    { type: 'append', ...envelope, previous, entries, commit: { ...previous, offset: 2 } },
    false,
  )
  expect(partition.log.replica.isTruncating).toBe(true)
  await until(() => partition.producers.count === 0)
  replica.consensus.receive({ type: 'heartbeat', ...envelope, commit }, false)
  expect(replica.highWatermark).toBe(3)
  const { errorCode } = await partition.read(0, 1_000_000, 'committed', true)
  expect(errorCode).toBe(ERROR_CODES.OFFSET_NOT_AVAILABLE)
  await group.settle()
  expect(replica.lastStableOffset).toBe(2)
  const read = await partition.read(0, 1_000_000, 'committed', true)
  expect(read).toMatchObject({ errorCode: 0, endOffset: 2, abortedTransactions: [{ producerId: 7 }] })
})

it.each(['shutdown', 'checkpoint'])(
  'a %s during a truncation does not keep a truncated marker',
  async (event) => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second] = group.replicas as [TestReplica, TestReplica]
    const { log } = first.partition!
    const marker = { producerId: 7, producerEpoch: 0, coordinatorEpoch: 0, transactionVersion: 1 }
    const abort = () => encodeMarkerBatch({ ...marker, isCommit: false }, timestamp)
    await group.elect(first)
    first.partition!.appendInternal(transactional(7))
    await group.settle()
    first.partition!.appendInternal(abort())
    await group.electWithout(second, first)
    const { snapshots, segments } = log.batches
    snapshots.bytesSinceSnapshot = Number.POSITIVE_INFINITY
    let interrupt = () => first.directory.close()
    if (event === 'checkpoint') {
      let resume = () => {}
      const paused = new Promise<void>((resolve) => (resume = resolve))
      vi.spyOn(segments.active, 'persistIndexes').mockReturnValueOnce(paused)
      const checkpoint = log.checkpoint()!
      interrupt = () => {
        resume()
        return checkpoint
      }
    }
    vi.spyOn(snapshots, 'removeAfter').mockImplementationOnce(interrupt)
    const { consensus } = second.partition!.replica
    consensus.reportUnreachable('1')
    await group.settle()
    group.stop(first, false)
    await group.start(first)
    second.partition!.appendInternal(abort())
    consensus.reportUnreachable('1')
    await group.settle()
    expect(first.partition!.log.endOffset).toBe(2)
    expect(first.partition!.log.abortedTransactionsBetween(0, 2)).toMatchObject([
      { producerId: 7, firstOffset: 0 },
    ])
  },
)
