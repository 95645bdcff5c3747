import {
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
  batchRecordCount,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import { addChecksums, batchChecksum } from '../../storage/log/range-checksum.ts'

/** Consecutive record batches of one partition, which stand for the offsets [`from`, `to`). */
export interface BatchRange {
  readonly bytes: Buffer
  readonly from: number
  readonly to: number
  /** The leader epoch of the last batch, if it was just fetched. */
  readonly lastEpoch?: number
  /** Returns the memory of `bytes` to its pool. */
  readonly release?: () => void
}

/** Returns the position of the first batch that is malformed or fails `test`, or else the buffer's length. */
function skipWhile(bytes: Buffer, test: (position: number) => boolean): number {
  let position = 0
  while (
    position < bytes.length &&
    validateBatchHeader(bytes, position, bytes.length) === null &&
    test(position)
  )
    position += batchBytes(bytes, position)
  return position
}

/** Returns the checksum that a leader with exactly these batches reports for their range. */
export function checksumOf(bytes: Buffer): number {
  let checksum = 0
  skipWhile(bytes, (position) => {
    checksum = addChecksums(checksum, batchChecksum(bytes, position))
    return true
  })
  return checksum
}

/** Returns the checksum of the last batch alone, or 0 if there is none. */
export function lastChecksumOf(bytes: Buffer): number {
  let checksum = 0
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position))
    checksum = batchChecksum(bytes, position)
  return checksum
}

export function areBatchesValid(bytes: Buffer): boolean {
  return skipWhile(bytes, (position) => isBatchCrcValid(bytes, position)) === bytes.length
}

/** Returns whether the range has exactly one record for each of its offsets. */
export function isGapless({ bytes, from, to }: BatchRange): boolean {
  let next = from
  const end = skipWhile(bytes, (position) => {
    const baseOffset = batchBaseOffset(bytes, position)
    // A log can start inside a batch.
    if (position === 0 ? baseOffset > next : baseOffset !== next) return false
    next = baseOffset + batchRecordCount(bytes, position)
    return true
  })
  return end === bytes.length && next === to
}

/** Returns the range without the batches that lie entirely below `startOffset`. */
export function trimRange({ bytes, from, to }: BatchRange, startOffset: number): BatchRange {
  const start = skipWhile(bytes, (position) => batchNextOffset(bytes, position) <= startOffset)
  return { bytes: bytes.subarray(start), from: Math.max(from, startOffset), to }
}
