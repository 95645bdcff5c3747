import { partitionPoint } from '../../base/collections.ts'

/** The size limit for the metadata of a redrive's committed offset. Older APIs limit every string to 32,767 bytes. */
export const REDRIVE_METADATA_BYTES_MAX = 32_000
/** Retention of the committed offsets that track redrive progress: ten years. */
export const REDRIVE_PROGRESS_RETENTION_MS = 10 * 365 * 86_400_000
/** The part of the metadata that stays free for the ranges of one more transaction. */
const METADATA_RESERVE_BYTES = 2_048

/**
 * The set of offsets in a dead-letter partition that were already redriven: all offsets below `firstPending`,
 * plus some ranges above it.
 *
 * The set is persisted as a committed offset. The commit's metadata lists the ranges from that offset on as
 * `GAP.LENGTH` pairs in base 36.
 */
export class RedrivenOffsets {
  #firstPending: number
  /** Sorted, disjoint [start, end) ranges of redriven offsets above `firstPending`. */
  #ranges: [start: number, end: number][] = []

  constructor(firstPending: number, metadata = '') {
    this.#firstPending = firstPending
    let position = firstPending
    for (const [, gap, length] of metadata.matchAll(/([\da-z]+)\.([\da-z]+)/g)) {
      const start = position + Number.parseInt(gap!, 36)
      position = start + Number.parseInt(length!, 36)
      this.#ranges.push([start, position])
    }
  }

  /** The lowest offset that has not been redriven. */
  get firstPending(): number {
    return this.#firstPending
  }

  get isEmpty(): boolean {
    return this.#firstPending === 0 && this.#ranges.length === 0
  }

  get metadata(): string {
    let position = this.#firstPending
    const parts = this.#ranges.map(([start, end]) => {
      const part = `${(start - position).toString(36)}.${(end - start).toString(36)}`
      position = end
      return part
    })
    return parts.join(',')
  }

  /** Returns whether the metadata would stay within the broker's size limit after adding a few more ranges. */
  hasCapacity(metadataBytesMax: number): boolean {
    return this.metadata.length < metadataBytesMax - METADATA_RESERVE_BYTES
  }

  has(offset: number): boolean {
    const range = this.#ranges[partitionPoint(this.#ranges, ([, end]) => end <= offset)]
    return offset < this.#firstPending || (range !== undefined && offset >= range[0])
  }

  /** Returns how many offsets in [`from`, `end`) have not been redriven. */
  countPending(from: number, end: number): number {
    const start = Math.max(from, this.#firstPending)
    const redrivenCount = this.#ranges.reduce(
      (sum, [first, last]) => sum + Math.max(0, Math.min(last, end) - Math.max(first, start)),
      0,
    )
    return Math.max(0, end - start - redrivenCount)
  }

  /** Marks all offsets of another set as redriven. */
  addAll(other: RedrivenOffsets): void {
    this.#ranges.push(...other.#ranges)
    this.add(0, other.#firstPending)
  }

  /** Marks individual offsets as redriven. */
  addEach(offsets: readonly number[]): void {
    for (const offset of offsets) this.#ranges.push([offset, offset + 1])
    this.add(0, 0)
  }

  /** Marks the offsets in [`start`, `end`) as redriven. */
  add(start: number, end: number): void {
    const ranges = [...this.#ranges, [start, end] as [number, number]].sort(([a], [b]) => a - b)
    this.#ranges = []
    for (const [from, to] of ranges) {
      const last = this.#ranges.at(-1)
      if (from <= this.#firstPending) this.#firstPending = Math.max(this.#firstPending, to)
      else if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to)
      else this.#ranges.push([from, to])
    }
  }
}
