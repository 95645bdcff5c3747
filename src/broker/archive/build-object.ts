import { POOLED_BUFFER_BYTES_MAX } from '../../base/buffer-pool.ts'
import { readByteSource } from '../../base/byte-source.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { errorName } from '../../protocol/error-codes.ts'
import { batchBytes, batchMaxTimestamp } from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { segmentIndexOf } from '../../storage/log/log-reader.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'
import type { Partition } from '../partition/partition.ts'
import type { ArchiveContext } from './archive-context.ts'
import {
  BLOCK_BYTES,
  BLOCKS_MAX,
  type BlockContent,
  ObjectEncoder,
  type ObjectLocation,
} from './archive-object.ts'

/** An object ends with the block that reaches this size. Large batches would otherwise multiply its memory. */
const OBJECT_BYTES = BLOCKS_MAX * BLOCK_BYTES

type Allocate = (byteLength: number) => Buffer

/**
 * Encodes the next archived object from a partition's local log. It ends with its segment, or at `endOffset`, which
 * must be a batch boundary at or below the last stable offset.
 * @throws Error if the log cannot be read, or has corrupt batches
 */
export async function buildObject(
  partition: Partition,
  { key, firstOffset }: ObjectLocation,
  endOffset: number,
  { environment, erasures }: Pick<ArchiveContext, 'environment' | 'erasures'>,
  allocate: Allocate = Buffer.allocUnsafe,
): Promise<Buffer[]> {
  const { log } = partition
  const encoder = new ObjectEncoder()
  const timeSlice = new TimeSlice(environment)
  let offset = firstOffset
  let timestampMs = -1
  // An object expires with its newest record, so one of several segments would keep the first beyond its retention.
  const segments = log.batches.segments.list
  const end = Math.min(
    endOffset,
    segments[segmentIndexOf(segments, firstOffset) + 1]?.baseOffset ?? endOffset,
  )
  while (offset < end && encoder.byteLength < OBJECT_BYTES) {
    const block = await readLocalBlock(partition, offset, end, allocate)
    encoder.add(block)
    offset = block.endOffset
    timestampMs = Math.max(timestampMs, block.maxTimestamp)
    if (timeSlice.isExpired) await timeSlice.next()
  }
  // In `cached` mode, a power failure could otherwise give these offsets to other records.
  if (offset > log.durableEndOffset) await log.flushTo(offset)
  const { list } = log.batches.segments
  if (timestampMs < 0) timestampMs = Math.floor(list[segmentIndexOf(list, offset - 1)]!.createdMs)
  const lastEpoch = log.marks.termAt(offset - 1)
  const builtMs = Math.max(await erasures.latestStartOf(key), Math.floor(environment.wallMs()))
  return encoder.finish(
    key,
    lastEpoch,
    Math.min(timestampMs, Number.MAX_SAFE_INTEGER),
    builtMs,
    partition.topic,
  )
}

async function readLocalBlock(
  partition: Partition,
  from: number,
  end: number,
  allocate: Allocate,
): Promise<BlockContent> {
  const { log, replica } = partition
  const batches: Buffer[] = []
  const aborted = new Map<number, AbortedTransaction>()
  let offset = from
  let byteLength = 0
  let maxTimestamp = -1
  while (offset < end && byteLength < BLOCK_BYTES) {
    if (offset < log.startOffset) throw new Error(`offset ${offset} was deleted during the upload`)
    const limit = Math.min(end, log.corruptRanges.readableEndOffset(offset))
    const isReadable = replica.isReadyLeader && replica.lastStableOffset >= end
    const maxBytes = Math.min(POOLED_BUFFER_BYTES_MAX, BLOCK_BYTES - byteLength)
    const read = await partition.read(offset, maxBytes, 'committed', true, end, undefined, true)
    if (read.errorCode !== 0) throw new Error(`failed to read offset ${offset}: ${errorName(read.errorCode)}`)
    const bytes = await readByteSource(read.source, allocate)
    if (!isReadable) throw new Error('the leader changed during the upload')
    // A read skips the batches that fill a gap, so an empty result means that there are no records up to its limit.
    const to = bytes.length === 0 ? limit : read.endOffset
    const valid = findValidBatchPrefix(bytes, 0, bytes.length, { from: offset, to, epoch: null })
    if (valid.position < bytes.length) {
      const message = `the records from offset ${valid.endOffset} are corrupt`
      const error = new StorageError('corrupt', log.segmentPathOf(valid.endOffset), message)
      partition.reportReadError(error)
      throw error
    }
    for (let position = 0; position < bytes.length; position += batchBytes(bytes, position))
      maxTimestamp = Math.max(maxTimestamp, batchMaxTimestamp(bytes, position))
    for (const transaction of read.abortedTransactions!) aborted.set(transaction.lastOffset, transaction)
    batches.push(bytes)
    byteLength += bytes.length
    offset = to
  }
  maxTimestamp = Math.min(maxTimestamp, Number.MAX_SAFE_INTEGER)
  return { batches, aborted: [...aborted.values()], endOffset: offset, maxTimestamp }
}
