import { describe, expect, it } from 'vitest'
import { compact } from '../../../test/support/fixtures/compaction.ts'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { readAll } from '../../../test/support/fixtures/storage.ts'
import { type ByteSource, readByteSource } from '../../base/byte-source.ts'
import { batchBytes, batchRecordCount } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'

describe('FollowerReplicator', () => {
  it('neither sends nor waits for a log read from an earlier term', async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2', '3'])
    group.produce(first, 'kept')
    await group.settle()
    let finishRead = (): void => {}
    let readCount = 0
    first.fileSystem.delay = ({ kind }) =>
      kind === 'read' && readCount++ === 0
        ? new Promise((resolve) => {
            finishRead = resolve
          })
        : Promise.resolve()
    group.produce(first, 'lost'.repeat(30_000))
    await group.settle()
    expect([readCount, second.partition!.log.endOffset]).toEqual([1, 1])
    // The second replica becomes leader and makes the first truncate its log.
    await group.electWithout(second, first)
    group.produce(second, 'new')
    second.partition!.replica.consensus.reportUnreachable('1')
    await group.settle()
    await group.elect(first)
    expect(first.partition!.replica.isReadyLeader).toBe(true)
    finishRead()
    await group.settle()
    const bytes = await readAll(first.partition!.log)
    for (const { partition } of [second, third])
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
  })

  it('reads batches again if compaction purged tombstones during the read', async () => {
    const [group, first, second] = await ReplicaGroup.withLeader(['1', '2'])
    let readCount = 0
    first.fileSystem.delay = async ({ kind }) => {
      if (kind === 'read' && readCount++ === 0) first.partition!.log.batches.purgeCount++
    }
    group.produce(first, 'value'.repeat(30_000))
    await group.settle()
    expect([readCount, second.partition!.log.endOffset]).toEqual([2, 1])
  })

  it('sends the intact part of a truncated segment file', async () => {
    const [group, first, , third] = await ReplicaGroup.withLeader(['1', '2', '3'], [], {
      segmentBytesMax: 50_000,
    })
    group.stop(third, false)
    for (let index = 0; index < 10; index++) group.produce(first, 'x'.repeat(10_000))
    await group.settle()
    const file = await first.fileSystem.open('/data/t-0/00000000000000000000.log', 'update')
    await file.truncate(25_000)
    await file.close()
    await group.start(third)
    first.partition!.replica.consensus.reportUnreachable('3')
    await group.settle()
    first.environment.advance(1_000)
    await group.settle()
    expect(third.partition!.log.endOffset).toBe(2)
  })

  it('does not skip a corrupt batch whose last offset exceeds its term', async () => {
    const [group, first, , third] = await ReplicaGroup.withLeader(['1', '2'], ['3'])
    for (let index = 0; index < 10; index++) group.produce(first, `value ${index}`)
    await group.settle()
    first.partition!.replica.consensus.stepDown()
    await group.elect(first)
    group.produce(first, 'of the next term', 300)
    await group.settle()
    // Restart so that no batch is cached in memory.
    group.stop(first, false)
    await group.start(first)
    const path = '/data/t-0/00000000000000000000.log'
    const bytes = first.fileSystem.peek(path)
    const at = 3 * batchBytes(bytes, 0)
    // Add 256 to the last offset of the fourth batch.
    first.fileSystem.poke(path, at + 25, Buffer.from([bytes[at + 25]! ^ 1]))
    await group.elect(first)
    first.partition!.replica.consensus.setLearners(['3'])
    await group.settle()
    expect(third.partition!.log.endOffset).toBe(3)
  })

  it('sends only the missing tail of the log to a restarted follower', async () => {
    const [group, first, second] = await ReplicaGroup.withLeader(['1', '2'])
    for (let index = 0; index < 10; index++) group.produce(first, 'x'.repeat(1_000))
    await group.settle()
    // The second replica misses the last record, and then both brokers restart.
    group.produce(first, 'last')
    group.messages = []
    await first.partition!.log.flushAll()
    for (const replica of [first, second]) {
      group.stop(replica, false)
      await group.start(replica)
    }
    const sent: number[] = []
    group.onSend = (message) => {
      if (message.type === 'append')
        sent.push(...message.entries.map((entry) => (entry.type === 'batches' ? entry.from : -1)))
    }
    await group.elect(first)
    expect(second.partition!.log.endOffset).toBe(11)
    expect(Math.min(...sent.filter((offset) => offset >= 0))).toBe(10)
  })

  it('E17: replicates empty compacted batches for their producer state, and fetches skip past them', async () => {
    const config = { segmentBytesMax: 400, indexIntervalBytes: 100, fileDeleteDelayMs: 0 }
    const [group, first, second] = await ReplicaGroup.withLeader(['1'], ['2'], config)
    const { log, producers } = first.partition!
    const write = (producerId: number, baseSequence: number): void => {
      const records = [{ timestamp: 0, key: Buffer.from('key'), value: Buffer.from('value') }]
      first.partition!.appendInternal(encodeBatch({ producerId, producerEpoch: 0, baseSequence, records }))
    }
    for (let sequence = 0; sequence < 12; sequence++) write(8, sequence)
    write(7, 0)
    write(9, 0)
    await group.settle()
    await log.rollSegment()
    write(8, 12)
    await group.settle()
    await compact(log, producers)
    first.partition!.replica.consensus.setLearners(['2'])
    await group.settle()
    const follower = second.partition!
    expect([7, 8, 9].map((id) => follower.producers.lastSequenceOf(id, 0))).toEqual([0, 12, 0])
    const read = await follower.log.read(12, 1, follower.log.endOffset, true)
    const bytes = await readByteSource((read as { source: ByteSource }).source)
    expect(batchRecordCount(bytes, 0)).toBe(1)
  })
})
