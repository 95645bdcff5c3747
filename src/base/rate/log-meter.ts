import { distancesOf, momentsOf } from './distances.ts'
import type { Meter, Row, Use } from './meter.ts'

/** The largest limit for which each use is remembered. */
export const LOG_LIMIT_MAX = 256

/** The cells of the debt, relative to the last cell of the ring. */
const DEBT = 1
const DEBT_END = 2

/**
 * A sliding log: no stretch of `windowMs`, wherever it begins, has more than `limit` in it. A row is a ring of the moments at which
 * what was used comes back, the earliest first; 0 is what nobody uses. The last two cells hold the debt: the number of
 * older uses that were pushed out of the full ring, and the time at which the latest of them expires.
 */
export class LogMeter implements Meter {
  readonly kind = 'sliding'
  readonly width: number
  readonly limit: number
  readonly #windowMs: number

  constructor(limit: number, windowMs: number) {
    this.width = limit + 3
    this.limit = limit
    this.#windowMs = windowMs
  }

  settle(row: Row, nowMs: number): void {
    const aheadMs = this.#backAtMs(row, this.limit - 1) - nowMs - this.#windowMs
    if (aheadMs <= 0) return
    // The clock has gone back, and what was used goes with it.
    const { cells, at } = row
    for (let place = at + 1; place <= at + this.limit; place++)
      cells[place] = Math.max(0, cells[place]! - aheadMs)
    cells[at + this.limit + DEBT_END] = Math.max(0, this.#debtEndMs(row) - aheadMs)
  }

  free(row: Row, nowMs: number): number {
    let low = 0
    let high = this.limit
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#backAtMs(row, middle) <= nowMs) low = middle + 1
      else high = middle
    }
    return low - this.#debt(row, nowMs)
  }

  waitMs(row: Row, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    return Math.max(0, (cost === 0 ? this.#debtEndMs(row) : this.#backAtMs(row, cost - 1)) - nowMs)
  }

  charge(row: Row, cost: number, nowMs: number): void {
    const { cells, at } = row
    const { limit } = this
    const first = cells[at]!
    const count = Math.min(Math.abs(cost), limit)
    let debt = this.#debt(row, nowMs)
    let debtEndMs = this.#debtEndMs(row)
    if (cost >= 0) {
      for (let index = 0; index < count; index++) {
        const place = at + 1 + ((first + index) % limit)
        if (cells[place]! > nowMs) {
          debt++
          debtEndMs = cells[place]!
        }
        cells[place] = nowMs + this.#windowMs
      }
      cells[at] = (first + count) % limit
      debt += cost - count
      if (cost > count) debtEndMs = nowMs + this.#windowMs
    } else {
      // A refund removes the latest uses. Their cells become the start of the ring, and take uses back from the debt.
      debt = Math.max(0, debt + cost + count)
      for (let index = 1; index <= count; index++)
        cells[at + 1 + ((first - index + limit) % limit)] = index <= debt ? debtEndMs : 0
      cells[at] = (first - count + limit) % limit
      debt = Math.max(0, debt - count)
    }
    cells[at + limit + DEBT] = debt
    cells[at + limit + DEBT_END] = debt === 0 ? 0 : debtEndMs
  }

  uses(row: Row, nowMs: number): readonly Use[] {
    const debt = this.#debt(row, nowMs)
    const uses: Use[] = debt === 0 ? [] : [[this.#debtEndMs(row) - this.#windowMs, debt]]
    for (let index = Math.max(0, this.free(row, nowMs)); index < this.limit; index++)
      uses.push([this.#backAtMs(row, index) - this.#windowMs, 1])
    return uses
  }

  /** The unexpired moments as distances. A row in debt has `limit` of them, followed by the two cells of the debt. */
  packed(row: Row, nowMs: number): readonly number[] {
    const moments: number[] = []
    for (let index = this.limit - 1; index >= 0; index--) {
      const backAtMs = this.#backAtMs(row, index)
      if (backAtMs <= nowMs) break
      moments.push(backAtMs)
    }
    const debt = this.#debt(row, nowMs)
    return debt === 0 ? distancesOf(moments) : [...distancesOf(moments), debt, this.#debtEndMs(row)]
  }

  unpack({ cells, at }: Row, packed: readonly number[]): void {
    const moments = momentsOf(packed.slice(0, this.limit))
    cells.set([...moments.toReversed(), ...packed.slice(this.limit)], at + 1)
    cells[at] = moments.length % this.limit
  }

  #debt(row: Row, nowMs: number): number {
    return this.#debtEndMs(row) > nowMs ? row.cells[row.at + this.limit + DEBT]! : 0
  }

  #debtEndMs({ cells, at }: Row): number {
    return cells[at + this.limit + DEBT_END]!
  }

  /** The moment at which the `index`th of all is back. */
  #backAtMs({ cells, at }: Row, index: number): number {
    return cells[at + 1 + ((cells[at]! + index) % this.limit)]!
  }
}
