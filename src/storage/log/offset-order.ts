import { batchBaseOffset, batchLastOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Segment } from './segment.ts'

/**
 * Verifies that the offsets of a segment's batches increase and stay within the segment. A batch's CRC does not cover its
 * base offset, so every pass over a segment file that acts on offsets needs this check.
 */
export class OffsetOrder {
  readonly #segment: Segment
  #lastMin: number
  #baseMin: number
  #checkedPosition = -1

  /** `lastMin`: what the last offset of the next batch is, at least. */
  constructor(segment: Segment, lastMin = segment.baseOffset) {
    this.#segment = segment
    this.#lastMin = lastMin
    this.#baseMin = segment.baseOffset
  }

  /** Throws StorageError `corrupt`. A caller that pauses at a batch may check it again. */
  check(buffer: Buffer, at: number, position: number): void {
    if (position === this.#checkedPosition) return
    const base = batchBaseOffset(buffer, at)
    const last = batchLastOffset(buffer, at)
    if (last < this.#lastMin || base > last || last >= this.#segment.endOffset || base < this.#baseMin)
      throw new StorageError(
        'corrupt',
        this.#segment.logPath,
        `the batch with offsets ${base} to ${last} is out of order in this segment`,
        {
          position,
        },
      )
    this.#lastMin = last + 1
    this.#baseMin = last + 1
    this.#checkedPosition = position
  }
}
