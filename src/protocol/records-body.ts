import {
  ASYNC_GUNZIP_BYTES_MIN,
  DecompressionError,
  type DecompressionLimits,
  gunzipAsync,
} from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytes,
  batchCompression,
  COMPRESSION_MASK,
  type Compression,
  compressionCode,
  readBatchHeader,
  writeBatchHeader,
} from './record-batch.ts'

/**
 * Returns a copy of the batch whose records section is `body`, which must hold the batch's records encoded
 * with `codec`.
 */
export function replaceBatchBody(batch: Buffer, position: number, body: Buffer, codec: Compression): Buffer {
  const result = Buffer.allocUnsafeSlow(BATCH_HEADER_BYTES + body.length)
  body.copy(result, BATCH_HEADER_BYTES)
  const header = readBatchHeader(batch, position)
  const attributes = (header.attributes & ~COMPRESSION_MASK) | compressionCode(codec)
  writeBatchHeader(result, 0, result.length, { ...header, attributes })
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
    if (error instanceof DecompressionError) return error
    throw error
  }
}
