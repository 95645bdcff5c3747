import {
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  isBatchCrcValid,
  validateBatchHeader,
} from './record-batch.ts'

/** The offset range [`from`, `to`) that replicated batches are expected to fall in. */
interface BatchRange {
  readonly from: number
  readonly to: number
  /** The leader epoch that every batch must have, or null if epochs are checked elsewhere. */
  readonly epoch: number | null
}

/** The end of the valid batches in a buffer: the byte position and the offset after the last batch. */
interface ValidPrefix {
  readonly position: number
  readonly endOffset: number
}

/**
 * Finds the longest prefix of `bytes[start, end)` that consists of complete, ordered batches with valid
 * headers, offsets, epochs and CRCs. The first batch may begin before `from`, because after DeleteRecords a
 * log can start in the middle of a batch.
 */
export function findValidBatchPrefix(
  bytes: Buffer,
  start: number,
  end: number,
  { from, to, epoch }: BatchRange,
): ValidPrefix {
  let position = start
  let endOffset = from
  while (position < end && validateBatchHeader(bytes, position, end) === null) {
    const nextOffset = batchNextOffset(bytes, position)
    if (position > start && batchBaseOffset(bytes, position) < endOffset) break
    if (nextOffset <= endOffset || nextOffset > to) break
    if (epoch !== null && batchLeaderEpoch(bytes, position) !== epoch) break
    if (!isBatchCrcValid(bytes, position)) break
    position += batchBytes(bytes, position)
    endOffset = nextOffset
  }
  return { position, endOffset }
}
