/** The offset range `[baseOffset, endOffset)` of records that are corrupt or missing on disk. */
export interface CorruptRange {
  readonly baseOffset: number
  readonly endOffset: number
}

/**
 * The offset ranges of a log that are known to be corrupt on disk; normally none. Readers get an error
 * instead of these records. The ranges are not persisted, and are detected again after a restart.
 */
export class CorruptRanges {
  /** The ranges, sorted by base offset. */
  #ranges: readonly CorruptRange[] = []
  /** The number of repairs so far. A change means that a failed read is worth retrying. */
  repairCount = 0

  get count(): number {
    return this.#ranges.length
  }

  /** Returns the corrupt ranges that overlap `[baseOffset, endOffset)`. */
  overlapping(baseOffset: number, endOffset: number): readonly CorruptRange[] {
    return this.#ranges.filter((range) => range.endOffset > baseOffset && range.baseOffset < endOffset)
  }

  /** Records a corrupt offset range. Returns false if a range with that base offset is already known. */
  add(range: CorruptRange): boolean {
    if (this.#ranges.some(({ baseOffset }) => baseOffset === range.baseOffset)) return false
    this.#ranges = [...this.#ranges, range].sort((a, b) => a.baseOffset - b.baseOffset)
    return true
  }

  /**
   * Removes the ranges below the log start offset, and the parts from `endOffset` on, which compaction or
   * truncation has replaced.
   */
  trimTo(startOffset: number, endOffset: number): void {
    if (this.#ranges.length === 0) return
    this.#ranges = this.#ranges
      .filter((range) => range.endOffset > startOffset && range.baseOffset < endOffset)
      .map((range) => (range.endOffset > endOffset ? { ...range, endOffset } : range))
  }

  /** Removes the ranges that overlap `[baseOffset, endOffset)` after those offsets were repaired. */
  markRepaired(baseOffset: number, endOffset: number): void {
    this.repairCount++
    this.#ranges = this.#ranges.filter(
      (range) => range.endOffset <= baseOffset || range.baseOffset >= endOffset,
    )
  }

  /** Returns the first corrupt offset at or after `offset`, or infinity if there is none. */
  readableEndOffset(offset: number): number {
    for (const { baseOffset, endOffset } of this.#ranges)
      if (endOffset > offset) return Math.max(offset, baseOffset)
    return Number.POSITIVE_INFINITY
  }
}
