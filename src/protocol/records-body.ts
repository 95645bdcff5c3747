import {
  ASYNC_GUNZIP_BYTES_MIN,
  type DecompressionError,
  type DecompressionLimits,
  gunzipAsync,
  isDecompressionError,
} from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  COMPRESSION_MASK,
  type Compression,
  compressionCode,
  writeBatchHeader,
} from './record-batch.ts'

/**
 * Returns a copy of the batch whose records section is `body`, which must hold the batch's records encoded
 * with `codec`.
 */
export function replaceBatchBody(batch: Buffer, position: number, body: Buffer, codec: Compression): Buffer {
  const result = Buffer.allocUnsafeSlow(BATCH_HEADER_BYTES + body.length)
  body.copy(result, BATCH_HEADER_BYTES)
  writeBatchHeader(result, 0, result.length, {
    baseOffset: batchBaseOffset(batch, position),
    leaderEpoch: batchLeaderEpoch(batch, position),
    attributes: (batchAttributes(batch, position) & ~COMPRESSION_MASK) | compressionCode(codec),
    lastOffsetDelta: batchLastOffsetDelta(batch, position),
    baseTimestamp: batchBaseTimestamp(batch, position),
    maxTimestamp: batchMaxTimestamp(batch, position),
    producerId: batchProducerId(batch, position),
    producerEpoch: batchProducerEpoch(batch, position),
    baseSequence: batchBaseSequence(batch, position),
    recordCount: batchRecordCount(batch, position),
  })
  return result
}

/**
 * Returns whether decompressing the batch would block the event loop for too long. True only for large gzip
 * batches, because gzip is ten times slower than the other codecs.
 */
export function needsAsyncDecompression(batch: Buffer, position = 0): boolean {
  return batchCompression(batch, position) === 'gzip' && batchBytes(batch, position) >= ASYNC_GUNZIP_BYTES_MIN
}

/**
 * Decompresses a gzip batch on the thread pool (see `needsAsyncDecompression`). Resolves to an uncompressed
 * copy of the batch, or to the error. `batch` must not change until the promise settles.
 */
export async function decompressBatchAsync(
  batch: Buffer,
  position: number,
  limits: DecompressionLimits,
): Promise<Buffer | DecompressionError> {
  const block = batch.subarray(position + BATCH_HEADER_BYTES, position + batchBytes(batch, position))
  try {
    return replaceBatchBody(batch, position, await gunzipAsync(block, limits), 'none')
  } catch (error) {
    if (isDecompressionError(error)) return error
    throw error
  }
}
