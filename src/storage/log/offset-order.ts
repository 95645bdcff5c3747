import { batchBaseOffset, batchLastOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Segment } from './segment.ts'

/**
 * Verifies that the offsets of a segment's batches increase and stay within the segment. A batch's CRC does not cover its
 * base offset, so every pass over a segment file that acts on offsets needs this check.
 */
export class OffsetOrder {
  readonly #segment: Segment
  /** The initial end offset. A truncation can lower the segment's while a read of the old batches is in progress. */
  readonly #endOffset: number
  #lastMin: number
  #baseMin: number
  #checkedPosition = -1
  /** Whether the last checked batch may follow a gap. Only the next batch can then show that its offset is too high. */
  followsGap = false

  /** `lastMin`: what the last offset of the next batch is, at least. */
  constructor(segment: Segment, lastMin = segment.baseOffset) {
    this.#segment = segment
    this.#endOffset = segment.endOffset
    this.#lastMin = lastMin
    this.#baseMin = segment.baseOffset
  }

  /** Throws StorageError `corrupt`. A caller that pauses at a batch may check it again. */
  check(buffer: Buffer, at: number, position: number): void {
    if (position === this.#checkedPosition) return
    const base = batchBaseOffset(buffer, at)
    const last = batchLastOffset(buffer, at)
    const endOffset = Math.max(this.#endOffset, this.#segment.endOffset)
    if (last < this.#lastMin || base > last || last >= endOffset || base < this.#baseMin)
      throw new StorageError(
        'corrupt',
        this.#segment.logPath,
        `the batch with offsets ${base} to ${last} is out of order in this segment`,
        {
          position,
        },
      )
    this.followsGap = base > this.#baseMin && last > this.#lastMin
    this.#lastMin = last + 1
    this.#baseMin = last + 1
    this.#checkedPosition = position
  }
}
