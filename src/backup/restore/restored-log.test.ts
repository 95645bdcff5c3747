import { expect, it } from 'vitest'
import { baseOffsets, openDirectory, readAll, TOPIC_ID } from '../../../test/support/fixtures/storage.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { uuidToString } from '../../base/uuid.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { readEndTransactionMarker } from '../../protocol/control-record.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { mayHaveGaps } from '../../storage/log/range-checksum.ts'
import { RestoredLog } from './restored-log.ts'

function batch(baseOffset: number, leaderEpoch: number, count = 1): Buffer {
  const record = { timestamp: 1, key: null, value: Buffer.from('v') }
  return encodeBatch({ baseOffset, leaderEpoch, records: new Array(count).fill(record) })
}

async function restoreLog(
  startOffset: number,
  endOffset: number,
  batches: readonly Buffer[],
  isBehind = false,
) {
  const fileSystem = new MemoryFileSystem()
  const { producers, hooks } = createProducerHooks()
  const directory = await openDirectory(fileSystem, { hooksOf: () => hooks })
  const identity = { topic: 't', partition: 0 }
  const log = await directory.createPartition({
    ...identity,
    topicId: TOPIC_ID,
    replicaId: '1',
    voters: ['1'],
  })
  const manifestEntry = {
    ...identity,
    topicId: uuidToString(TOPIC_ID),
    leaderEpoch: 4,
    startOffset,
    endOffset,
    packOrderMin: 1,
    lastEpoch: 1,
    lastChecksum: 0,
    isBehind,
    checksum: 0,
  }
  const writer = new RestoredLog(log, producers, manifestEntry, '1')
  for (const one of batches) await writer.append(one, manifestEntry)
  await writer.finish(1004)
  await directory.close()
  const reopened = await openDirectory(fileSystem)
  expect(reopened.recoveryReports).toMatchObject([{ error: null }])
  return reopened.get('t', 0)!
}

it('preserves compaction gaps in the middle and at the end of a log', async () => {
  const log = await restoreLog(0, 20, [batch(0, 1, 2), batch(5, 1), batch(9, 3)])
  expect({ start: log.startOffset, end: log.endOffset }).toEqual({ start: 0, end: 20 })
  expect(baseOffsets(await readAll(log)).filter((offset) => [0, 5, 9].includes(offset))).toEqual([0, 5, 9])
  expect([log.marks.termAt(0), log.marks.termAt(9), log.marks.last().term]).toEqual([1, 3, 1004])
})

it('reports gaps after it has copied a batch from which records were erased', async () => {
  const erased = { endOffset: 3, cost: 1, isErased: ({ offset }: { offset: number }) => offset === 1 }
  const partial = await eraseBatches(batch(0, 1, 3), erased, systemEnvironment)
  expect(mayHaveGaps(await restoreLog(0, 3, [partial!]))).toBe(true)
  expect(mayHaveGaps(await restoreLog(0, 3, [batch(0, 1, 3)]))).toBe(false)
})

it('restores a non-zero start offset inside a batch or in an empty log', async () => {
  const midBatch = await restoreLog(12, 14, [batch(10, 2, 3), batch(13, 2)])
  expect([midBatch.startOffset, midBatch.endOffset, midBatch.marks.termAt(12)]).toEqual([12, 14, 2])
  const empty = await restoreLog(7, 7, [])
  expect([empty.startOffset, empty.endOffset, empty.marks.last().term]).toEqual([7, 7, 1004])
})

it('aborts open transactions and skips offsets far ahead if the backup is incomplete', async () => {
  const records = [{ timestamp: 1, key: null, value: Buffer.from('v') }]
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }
  const open = encodeBatch({ baseOffset: 2, leaderEpoch: 1, records, ...producer })
  const log = await restoreLog(0, 3, [batch(0, 1, 2), open], true)
  expect(log.endOffset).toBeGreaterThan(1_000_000_000)
  const all = await readAll(log)
  expect(baseOffsets(all).slice(0, 3)).toEqual([0, 2, 3])
  expect(readEndTransactionMarker(all, open.length + batch(0, 1, 2).length)).toMatchObject({
    committed: false,
  })
  const empty = await restoreLog(0, 0, [], true)
  expect(empty.endOffset).toBe(1_000_000_000)
})

it('rejects out-of-order, out-of-range and corrupt batches', async () => {
  await expect(restoreLog(0, 2, [batch(0, 2), batch(1, 1)])).rejects.toThrow(/out of order/)
  await expect(restoreLog(0, 1, [batch(0, 2, 3)])).rejects.toThrow(/ends at offset 3 instead of 1/)
  const broken = batch(0, 1)
  broken[broken.length - 1]! ^= 1
  await expect(restoreLog(0, 1, [broken])).rejects.toThrow(/a record batch is invalid/)
})
