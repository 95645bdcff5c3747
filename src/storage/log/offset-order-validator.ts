import { batchBaseOffset, batchLastOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Segment } from './segment.ts'

/**
 * Verifies that the offsets of a segment's batches increase and stay within the segment. A batch's CRC does
 * not cover its base offset, so every pass over a segment file that acts on offsets needs this check.
 */
export class OffsetOrderValidator {
  readonly #segment: Segment
  /**
   * The segment's end offset at construction. A truncation can lower the live value while old batches are
   * still being read.
   */
  readonly #endOffset: number
  #lastOffsetMin: number
  #baseOffsetMin: number
  #checkedPosition = -1
  /**
   * Whether the last checked batch may follow a gap. Only the next batch can then show that its offset is too
   * high.
   */
  followsGap = false

  /**
   * Creates a validator for the order of one segment's batch offsets. `lastOffsetMin` is the lowest valid
   * last offset for the first batch to be checked.
   */
  constructor(segment: Segment, lastOffsetMin = segment.baseOffset) {
    this.#segment = segment
    this.#endOffset = segment.endOffset
    this.#lastOffsetMin = lastOffsetMin
    this.#baseOffsetMin = segment.baseOffset
  }

  /**
   * Checks the offsets of the next batch. Checking the same file position twice in a row is allowed.
   * @throws StorageError `corrupt` if the batch is out of order
   */
  check(buffer: Buffer, at: number, position: number): void {
    if (position === this.#checkedPosition) return
    const base = batchBaseOffset(buffer, at)
    const last = batchLastOffset(buffer, at)
    const endOffset = Math.max(this.#endOffset, this.#segment.endOffset)
    if (last < this.#lastOffsetMin || base > last || last >= endOffset || base < this.#baseOffsetMin) {
      const message = `the batch with offsets ${base} to ${last} is out of order in this segment`
      throw new StorageError('corrupt', this.#segment.logPath, message, { position })
    }
    this.followsGap = base > this.#baseOffsetMin && last > this.#lastOffsetMin
    this.#lastOffsetMin = last + 1
    this.#baseOffsetMin = last + 1
    this.#checkedPosition = position
  }
}
