import { batchBaseOffset, batchLastOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Segment } from './segment.ts'

/**
 * The order of a log's batches, by which a wrong offset is found: offsets grow, and stay in their segment. The CRC does
 * not cover them, so a changed bit in one would have a reader pass over a batch, or wait at it for ever, and never hear
 * of it.
 */
export class OffsetOrder {
  readonly #segment: Segment
  #lastMin: number
  #baseMin: number

  /** `lastMin`: what the last offset of the next batch is, at least. */
  constructor(segment: Segment, lastMin: number) {
    this.#segment = segment
    this.#lastMin = lastMin
    this.#baseMin = segment.baseOffset
  }

  /** Throws StorageError `corrupt`. */
  check(buffer: Buffer, at: number, position: number): void {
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
  }
}
