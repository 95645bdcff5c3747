import { readByteSource } from '../../../base/byte-source.ts'
import { SERVICE_MESSAGE_BYTES_MAX } from '../../../model/broker/large-values.ts'
import {
  type CompressionCodec,
  DECOMPRESSION_LIMITS,
  DecompressionScratch,
  decompressedBytesBound,
  loadCodecIfNeeded,
} from '../../../protocol/compression.ts'
import { readEndTransactionMarker } from '../../../protocol/control-record.ts'
import { errorName } from '../../../protocol/error-codes.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchCrc,
  batchHasDeleteHorizon,
  batchIsCompressed,
  batchIsControl,
  batchIsTransactional,
  batchLastOffsetDelta,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
  LOG_OVERHEAD_BYTES,
  MACHINE_PRODUCER_ID_MIN,
  validateBatchHeader,
} from '../../../protocol/record-batch.ts'
import {
  type RecordValidationResult,
  STORED_RECORD_CONSTRAINTS,
  validateRecords,
  validRecordsResult,
} from '../../../protocol/records-validation.ts'
import type { TopicConfig } from '../../options/topic-config.ts'
import type { BatchWorkerPool } from '../../partition/batch-worker-pool.ts'
import type { Partition } from '../../partition/partition.ts'

const MARKER_BYTES_MAX = 256
/** The maximum decompressed size of a batch that is validated on the event loop. */
const INLINE_BYTES_MAX = 256 * 1024
/** The same for an uncompressed batch, which would have to be copied for a worker thread. */
const INLINE_PLAIN_BYTES_MAX = 2 * 1024 * 1024
const INLINE_LIMITS = { bytesMax: INLINE_BYTES_MAX, ratioMax: 1, ratioExemptBytes: INLINE_BYTES_MAX }
const scratch = new DecompressionScratch(INLINE_BYTES_MAX)

/** Returns the error for a batch that the mirror does not store. */
export function invalidBatchError(offset: number, reason: string): Error {
  return new Error(`rejected the source's batch at offset ${offset}: ${reason}`)
}

/**
 * Returns the batch at `position` of a fetch response, or null if the response ends before the batch does.
 * @throws Error if the batch's framing, CRC or kind is invalid. `offset` is only for the message.
 */
export function batchAt(bytes: Buffer, position: number, offset: number): Buffer | null {
  const error = validateBatchHeader(bytes, position, bytes.length)
  if (error === 'bad-magic')
    throw invalidBatchError(offset, 'only message format 2 (Kafka 0.11) is supported')
  const size = bytes.length - position < LOG_OVERHEAD_BYTES ? 0 : batchBytes(bytes, position)
  // No config limits a batch, because the source's may have been higher when it was written.
  if (size > SERVICE_MESSAGE_BYTES_MAX)
    throw invalidBatchError(offset, `it has ${size} bytes, and the limit is ${SERVICE_MESSAGE_BYTES_MAX}`)
  if (error === 'truncated') return null
  if (error !== null) throw invalidBatchError(offset, `its header is invalid (${error})`)
  const batch = bytes.subarray(position, position + size)
  if (!isBatchCrcValid(batch, 0)) throw invalidBatchError(offset, 'its CRC is wrong')
  if (batchMaxTimestamp(batch, 0) < -1) throw invalidBatchError(offset, 'its timestamp is negative')
  if (!hasValidKind(batch)) throw invalidBatchError(offset, 'its producer ID or control record is invalid')
  return batch
}

/** The only control batches are transaction markers, which compaction may have emptied. */
function hasValidKind(batch: Buffer): boolean {
  const producerId = batchProducerId(batch, 0)
  if (!batchIsTransactional(batch, 0)) return Number.isSafeInteger(producerId) && !batchIsControl(batch, 0)
  if (producerId < 0 || producerId >= MACHINE_PRODUCER_ID_MIN || batchProducerEpoch(batch, 0) < 0)
    return false
  const count = batchRecordCount(batch, 0)
  if (!batchIsControl(batch, 0) || count === 0) return true
  const isPlain = batchLastOffsetDelta(batch, 0) === 0 && !batchIsCompressed(batch, 0)
  return isPlain && batch.length <= MARKER_BYTES_MAX && readEndTransactionMarker(batch, 0) !== null
}

/**
 * Validates the records of a batch. A malformed record would stop consumers, and a mirror never truncates. The
 * result is a promise only for a large batch, which a worker thread validates.
 * @throws Error if a record is malformed or too large
 */
export function checkRecords(
  batch: Buffer,
  config: TopicConfig,
  threads: BatchWorkerPool,
): Promise<void> | void {
  const check = ({ error, decompressionError }: RecordValidationResult): void => {
    const offset = batchBaseOffset(batch, 0)
    if (decompressionError?.kind === 'too-large')
      throw invalidBatchError(
        offset,
        `it is too large: over ${DECOMPRESSION_LIMITS.bytesMax} bytes when decompressed`,
      )
    if (error !== null) throw invalidBatchError(offset, `its records are malformed (${error})`)
  }
  const constraints = STORED_RECORD_CONSTRAINTS
  const checkInThread = () =>
    threads
      .run(config, batch, { codec: null, level: undefined, constraints, limits: DECOMPRESSION_LIMITS })
      .then(({ validation }) => check(validation))
  if (batch.length > INLINE_PLAIN_BYTES_MAX) return checkInThread()
  if (!batchIsCompressed(batch, 0)) return check(validateRecords(batch, constraints, INLINE_LIMITS, scratch))
  const codec = batchCompression(batch, 0) as CompressionCodec
  // Kafka's log cleaner can keep the codec of a batch whose records it has all removed.
  if (batch.length === BATCH_HEADER_BYTES && batchRecordCount(batch, 0) === 0)
    return check(validRecordsResult(-1, 0))
  const loading = loadCodecIfNeeded(codec)
  if (
    loading === null &&
    decompressedBytesBound(codec, batch.subarray(BATCH_HEADER_BYTES)) <= INLINE_BYTES_MAX
  ) {
    const result = validateRecords(batch, constraints, INLINE_LIMITS, scratch)
    // A batch can understate its decompressed size.
    if (result.decompressionError?.kind !== 'too-large') return check(result)
  }
  return checkInThread()
}

/**
 * Returns whether two clusters have the same batch at one offset, of which each may have compacted or erased its copy.
 * Reads only the headers.
 */
export function isSameBatch(local: Buffer, source: Buffer, isCompacted: boolean): boolean {
  const isSame = (field: (batch: Buffer, position: number) => unknown) => field(local, 0) === field(source, 0)
  if (!isSame(batchBaseOffset)) return false
  if (isSame(batchCrc)) return true
  const kept = [batchLastOffsetDelta, batchProducerId, batchProducerEpoch, batchBaseSequence, batchIsControl]
  if (batchRecordCount(source, 0) === 0 || !kept.every(isSame)) return false
  // Erasure keeps the base timestamp of a batch that still has records.
  if (!isCompacted && !isSame(batchBaseTimestamp)) return false
  const both = [local, source]
  if (both.some((batch) => batchRecordCount(batch, 0) <= batchLastOffsetDelta(batch, 0))) return true
  return isCompacted && both.some((batch) => batchHasDeleteHorizon(batch, 0)) && isSame(batchMaxTimestamp)
}

/** How long the read of a mirror's last batch from the archive may delay the other partitions of the link. */
const ARCHIVE_WAIT_MS = 200

/** Resolves to the last batch with records below `endOffset` in a fully committed partition, or to null if there is none. */
export async function readLastBatch(partition: Partition, endOffset: number): Promise<Buffer | null> {
  let last: Buffer | null = null
  // If the log ends with empty batches, a binary search finds the batch before them.
  for (let low = partition.startOffset, high = endOffset, offset = high - 1; low < high; ) {
    const batch = await readFirstBatch(partition, offset)
    if (batch === null || batchBaseOffset(batch, 0) >= endOffset) high = offset
    else {
      last = batch
      low = batchNextOffset(batch, 0)
    }
    offset = Math.floor((low + high) / 2)
  }
  return last
}

/** Resolves to the first batch with records that ends after `from`. A read skips only some empty batches. */
async function readFirstBatch(partition: Partition, from: number): Promise<Buffer | null> {
  const { log } = partition
  for (let offset = from; ; ) {
    offset = Math.max(offset, partition.startOffset)
    const read = partition.isLocal(offset)
      ? await log.read(offset, 1, log.endOffset, true)
      : await readArchivedBatch(partition, offset)
    if ('outOfRange' in read) throw new Error('the log has changed during a read')
    if (read.source.byteLength === 0) return null
    const batch = await readByteSource(read.source)
    if (batchRecordCount(batch, 0) > 0) return batch
    offset = read.endOffset
  }
}

async function readArchivedBatch(partition: Partition, offset: number) {
  const read = await partition.readWithTimeout(offset, 1, 'uncommitted', ARCHIVE_WAIT_MS)
  if (read.errorCode === 0) return read
  throw new Error(`cannot read the mirror's last batch from the archive (${errorName(read.errorCode)})`)
}
