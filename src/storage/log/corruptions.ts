/** A range of offsets whose records can't be read any more: from `baseOffset` to before `endOffset`. */
export interface LostOffsets {
  readonly baseOffset: number
  readonly endOffset: number
}

/**
 * The corrupt ranges of a log, which the disk has changed since they were written, as far as somebody has come upon them:
 * readers are told, and do not get them. Empty for nearly every log, nearly always. It is found again after a
 * start.
 */
export class Corruptions {
  /** The ranges by offset. */
  #list: readonly LostOffsets[] = []
  /** How often some of the log was made whole: whoever could not read it may try again. */
  healedCount = 0

  get count(): number {
    return this.#list.length
  }

  /** The corrupt ranges that overlap the offsets from `baseOffset` to before `endOffset`. */
  within(baseOffset: number, endOffset: number): readonly LostOffsets[] {
    return this.#list.filter((one) => one.endOffset > baseOffset && one.baseOffset < endOffset)
  }

  /** Returns whether that is news. */
  add(lost: LostOffsets): boolean {
    if (this.#list.some(({ baseOffset }) => baseOffset === lost.baseOffset)) return false
    this.#list = [...this.#list, lost].sort((a, b) => a.baseOffset - b.baseOffset)
    return true
  }

  /** Forgets what is below the start of the log, and what compaction or a cut has replaced from `endOffset` on. */
  forget(startOffset: number, endOffset: number): void {
    if (this.#list.length === 0) return
    this.#list = this.#list
      .filter((one) => one.endOffset > startOffset && one.baseOffset < endOffset)
      .map((one) => (one.endOffset > endOffset ? { ...one, endOffset } : one))
  }

  /** Forgets the ranges from `baseOffset` to before `endOffset`: what is there now is whole. */
  healed(baseOffset: number, endOffset: number): void {
    this.healedCount++
    this.#list = this.#list.filter((one) => one.endOffset <= baseOffset || one.baseOffset >= endOffset)
  }

  /** The end of a read from `offset` that has nothing broken in it: `offset` itself when that is broken. */
  readEnd(offset: number): number {
    for (const { baseOffset, endOffset } of this.#list)
      if (endOffset > offset) return Math.max(offset, baseOffset)
    return Number.POSITIVE_INFINITY
  }
}
