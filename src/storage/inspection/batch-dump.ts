import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  batchBytes,
  batchMagic,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import type { OpenFile } from '../files/file-system.ts'

const CHUNK_BYTES = 1048576

/**
 * A record batch read from a segment file, at `position` in `buffer`. The buffer is valid only until the next
 * batch is read.
 */
export interface DumpedBatch {
  readonly buffer: Buffer
  readonly position: number
  readonly filePosition: number
  /** Whether the batch passes its CRC check. */
  readonly isValid: boolean
}

/** The position at which a segment file could not be parsed further, and the reason. */
interface DumpError {
  readonly filePosition: number
  readonly message: string
}

/**
 * Yields each batch of a segment file, including batches with a bad CRC. Returns the error that stopped
 * parsing, or null at the end of the file.
 */
export async function* dumpBatches(file: OpenFile): AsyncGenerator<DumpedBatch, DumpError | null> {
  const fileBytes = await file.byteLength()
  let chunk = Buffer.allocUnsafe(Math.max(1, Math.min(CHUNK_BYTES, fileBytes)))
  let at = 0
  while (at < fileBytes) {
    const count = await file.read(chunk.subarray(0, Math.min(chunk.length, fileBytes - at)), at)
    let chunkPosition = 0
    let neededBytes = BATCH_HEADER_BYTES
    while (chunkPosition + BATCH_HEADER_BYTES <= count) {
      neededBytes = batchBytes(chunk, chunkPosition)
      if (batchMagic(chunk, chunkPosition) !== BATCH_MAGIC || neededBytes < BATCH_HEADER_BYTES)
        return { filePosition: at + chunkPosition, message: 'no record batch starts at this position' }
      if (at + chunkPosition + neededBytes > fileBytes)
        return { filePosition: at + chunkPosition, message: 'the file ends in the middle of this batch' }
      if (chunkPosition + neededBytes > count) break
      const isWellFormed = validateBatchHeader(chunk, chunkPosition, count) === null
      if (!isWellFormed) return { filePosition: at + chunkPosition, message: 'the batch header is invalid' }
      yield {
        buffer: chunk,
        position: chunkPosition,
        filePosition: at + chunkPosition,
        isValid: isBatchCrcValid(chunk, chunkPosition),
      }
      chunkPosition += neededBytes
      neededBytes = BATCH_HEADER_BYTES
    }
    at += chunkPosition
    if (at >= fileBytes || chunkPosition > 0) continue
    if (neededBytes <= count || fileBytes - at < BATCH_HEADER_BYTES)
      return { filePosition: at, message: 'the file ends in the middle of a batch' }
    chunk = Buffer.allocUnsafe(neededBytes)
  }
  return null
}
