import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { ShareGroupSettings } from '../options/group-settings.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import { failedRead, type Partition } from '../partition/partition.ts'
import type { PartitionRead } from '../partition/partition-read.ts'
import { PartitionShareLog, ShareReadContext } from './partition-share-log.ts'

const END_OFFSET = 5
const encodeOneRecord = () => encodeBatch({ records: [{ key: null, value: null }] })
const BATCH_BYTES = encodeOneRecord().length

function readOf(bytes: Buffer, endOffset: number): PartitionRead {
  return { ...failedRead(), errorCode: 0, source: { byteLength: bytes.length, parts: [bytes] }, endOffset }
}

function readOneBatch(offset: number): PartitionRead {
  const batch = encodeOneRecord()
  stampBatch(batch, 0, offset, 1)
  return readOf(batch, offset + 1)
}

/** Lists the batches of a stubbed partition that has one per offset. Returns their offsets, or what else was found. */
async function list(read: typeof readOneBatch, endOffset: number, maxBytes = 1_000_000) {
  const partition = {
    read,
    isLocal: () => true,
    replica: { leaderEpoch: 1, readEnd: () => END_OFFSET },
    log: {
      startOffset: 0,
      endOffset: END_OFFSET,
      sizeBytes: END_OFFSET * BATCH_BYTES,
      batches: { reader: { locateInMemory: () => null } },
      corruptRanges: { readableEndOffset: () => END_OFFSET },
    },
  } as unknown as Partition
  const settings = () => ({ isReadCommitted: false }) as ShareGroupSettings
  const context = new ShareReadContext(new ManualEnvironment(), {} as BatchWorkerPool)
  const log = new PartitionShareLog(partition, 'g', settings, context)
  const listed = await log.listBatches({ baseOffset: 0, endOffset }, maxBytes)
  return Array.isArray(listed) ? listed.map(({ baseOffset }) => baseOffset) : listed
}

it('lists batches up to the end offset or the size limit, and at least one', async () => {
  expect(await list(readOneBatch, 3)).toEqual([0, 1, 2])
  expect(await list(readOneBatch, END_OFFSET, 2 * BATCH_BYTES)).toEqual([0, 1])
  expect(await list(readOneBatch, END_OFFSET, 1)).toEqual([0])
})

const download = Promise.resolve()

it.each([
  ['a failed read', failedRead(), null],
  ['a corrupt header', readOf(Buffer.alloc(BATCH_BYTES), END_OFFSET), null],
  ['a download', { ...readOf(Buffer.alloc(0), 0), download }, { download }],
])('lists the batches before %s, and reports it only if there are none', async (_name, obstacle, result) => {
  expect(await list((offset) => (offset < 2 ? readOneBatch(offset) : obstacle), END_OFFSET)).toEqual([0, 1])
  expect(await list(() => obstacle, END_OFFSET)).toEqual(result)
})
