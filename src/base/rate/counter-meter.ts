import type { Meter, Row, Use } from './meter.ts'

/** The way in which the oldest part of a window counts, of which a piece has left it. */
export type Rounding = 'interpolate' | 'conservative'

const NEWEST = 0
const TOTAL = 1
const PARTS = 2

/**
 * A sliding counter: what was used in the last `windowMs`, told by a count for each of `partCount` equal parts of it. The oldest part
 * lies partly outside: `interpolate` takes its uses for evenly spread; `conservative` counts all of them, so that no window ever has
 * more than `limit`. A row is the number of the newest part since 1970, the total, and the counts.
 */
export class CounterMeter implements Meter {
  readonly kind = 'sliding'
  readonly width: number
  readonly limit: number
  readonly #partCount: number
  readonly #partMs: number
  readonly #isConservative: boolean

  constructor(limit: number, windowMs: number, partCount: number, rounding: Rounding) {
    this.limit = limit
    this.width = PARTS + partCount + 1
    this.#partCount = partCount
    this.#partMs = windowMs / partCount
    this.#isConservative = rounding === 'conservative'
  }

  settle({ cells, at }: Row, nowMs: number): void {
    const now = Math.floor(nowMs / this.#partMs)
    const newest = cells[at + NEWEST]!
    if (now === newest) return
    cells[at + NEWEST] = now
    if (cells[at + TOTAL] === 0) return
    if (now < newest) {
      this.#turnBack({ cells, at }, newest - now)
      return
    }
    const gone = Math.min(now - newest, this.#partCount + 1)
    for (let part = now - gone + 1; part <= now; part++) {
      const place = at + this.#placeOf(part)
      cells[at + TOTAL]! -= cells[place]!
      cells[place] = 0
    }
  }

  free(row: Row, nowMs: number): number {
    return Math.floor(this.limit - this.#used(row, nowMs) + ROUNDING_MAX)
  }

  waitMs(row: Row, cost: number, nowMs: number): number {
    const left = this.limit - cost
    if (left < 0) return Number.POSITIVE_INFINITY
    if (this.#used(row, nowMs) <= left + ROUNDING_MAX) return 0
    const { cells, at } = row
    let used = cells[at + TOTAL]!
    let part = cells[at + NEWEST]! - this.#partCount
    for (; ; part++) {
      const count = cells[at + this.#placeOf(part)]!
      if (used - count <= left) {
        const share = this.#isConservative ? 1 : (used - left) / count
        return Math.max(0, (part + this.#partCount + share) * this.#partMs - nowMs)
      }
      used -= count
    }
  }

  charge({ cells, at }: Row, cost: number): void {
    let left = cost
    for (
      let part = cells[at + NEWEST]!;
      left !== 0 && part >= cells[at + NEWEST]! - this.#partCount;
      part--
    ) {
      const place = at + this.#placeOf(part)
      // What is given back was perhaps used some parts ago.
      const change = Math.max(left, -cells[place]!)
      cells[place]! += change
      cells[at + TOTAL]! += change
      left -= change
    }
  }

  /** Dates the uses of each sub-window at its last millisecond, so that none is freed early. */
  uses(row: Row, nowMs: number): readonly Use[] {
    const { cells, at } = row
    const oldest = cells[at + NEWEST]! - this.#partCount
    const expired = cells[at + TOTAL]! - (this.limit - this.free(row, nowMs))
    const uses: Use[] = []
    for (let part = oldest; part <= oldest + this.#partCount; part++) {
      const amount = cells[at + this.#placeOf(part)]! - (part === oldest ? expired : 0)
      if (amount > 0) uses.push([Math.min(nowMs, Math.ceil((part + 1) * this.#partMs) - 1), amount])
    }
    return uses
  }

  #used({ cells, at }: Row, nowMs: number): number {
    const total = cells[at + TOTAL]!
    if (this.#isConservative || total === 0) return total
    const newest = cells[at + NEWEST]!
    return total - cells[at + this.#placeOf(newest - this.#partCount)]! * (nowMs / this.#partMs - newest)
  }

  #placeOf(part: number): number {
    const count = this.#partCount + 1
    return PARTS + (((part % count) + count) % count)
  }

  /** The clock has gone back by `parts`, and what was used goes with it. */
  #turnBack({ cells, at }: Row, parts: number): void {
    const counts = cells.slice(at, at + this.width)
    for (let index = 0; index <= this.#partCount; index++)
      cells[at + this.#placeOf(index)] = counts[this.#placeOf(index + parts)]!
  }
}

/** Fractions of a use come by division, which is off by less. */
const ROUNDING_MAX = 1e-6
