import type { Meter, MeterRow, UsageEntry } from './meter.ts'
import { decodeDeltas, encodeDeltas } from './timestamp-deltas.ts'

/** The largest limit for a sliding log, which stores one timestamp per used unit. */
export const SLIDING_LOG_LIMIT_MAX = 256

/** The positions of the two overdraft (debt) cells, relative to the last cell of the ring buffer. */
const DEBT = 1
const DEBT_END = 2

/**
 * An exact sliding window log: no interval of `windowMs` admits more than `limit` units. A key's row is a
 * ring buffer of the times at which used units expire, earliest first, with 0 for an unused unit. The last
 * two cells store the debt: the number of unexpired uses pushed out of the full ring, and the time at which
 * the last of them expires.
 */
export class SlidingLogMeter implements Meter {
  readonly kind = 'sliding'
  readonly width: number
  readonly limit: number
  readonly #windowMs: number

  constructor(limit: number, windowMs: number) {
    this.width = limit + 3
    this.limit = limit
    this.#windowMs = windowMs
  }

  advance(row: MeterRow, nowMs: number): void {
    const aheadMs = this.#expiresAtMs(row, this.limit - 1) - nowMs - this.#windowMs
    if (aheadMs <= 0) return
    // The clock jumped back. Shift the expiry times by the same amount.
    const { cells, at } = row
    for (let cell = at + 1; cell <= at + this.limit; cell++) cells[cell] = Math.max(0, cells[cell]! - aheadMs)
    cells[at + this.limit + DEBT_END] = Math.max(0, this.#debtEndMs(row) - aheadMs)
  }

  available(row: MeterRow, nowMs: number): number {
    let low = 0
    let high = this.limit
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#expiresAtMs(row, middle) <= nowMs) low = middle + 1
      else high = middle
    }
    return low - this.#debt(row, nowMs)
  }

  waitMs(row: MeterRow, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    return Math.max(0, (cost === 0 ? this.#debtEndMs(row) : this.#expiresAtMs(row, cost - 1)) - nowMs)
  }

  charge(row: MeterRow, cost: number, nowMs: number): void {
    const { cells, at } = row
    const { limit } = this
    const first = cells[at]!
    const count = Math.min(Math.abs(cost), limit)
    let debt = this.#debt(row, nowMs)
    let debtEndMs = this.#debtEndMs(row)
    if (cost >= 0) {
      for (let index = 0; index < count; index++) {
        const cell = at + 1 + ((first + index) % limit)
        if (cells[cell]! > nowMs) {
          debt++
          debtEndMs = cells[cell]!
        }
        cells[cell] = nowMs + this.#windowMs
      }
      cells[at] = (first + count) % limit
      debt += cost - count
      if (cost > count) debtEndMs = nowMs + this.#windowMs
    } else {
      // A refund removes the latest uses. Their cells become the start of the ring, and take uses back from
      // the debt.
      debt = Math.max(0, debt + cost + count)
      for (let index = 1; index <= count; index++)
        cells[at + 1 + ((first - index + limit) % limit)] = index <= debt ? debtEndMs : 0
      cells[at] = (first - count + limit) % limit
      debt = Math.max(0, debt - count)
    }
    cells[at + limit + DEBT] = debt
    cells[at + limit + DEBT_END] = debt === 0 ? 0 : debtEndMs
  }

  uses(row: MeterRow, nowMs: number): readonly UsageEntry[] {
    const debt = this.#debt(row, nowMs)
    const uses: UsageEntry[] = debt === 0 ? [] : [[this.#debtEndMs(row) - this.#windowMs, debt]]
    for (let index = Math.max(0, this.available(row, nowMs)); index < this.limit; index++)
      uses.push([this.#expiresAtMs(row, index) - this.#windowMs, 1])
    return uses
  }

  /**
   * Returns the unexpired timestamps, delta-encoded. An overdrawn row has `limit` of them, followed by the
   * two debt cells.
   */
  encode(row: MeterRow, nowMs: number): readonly number[] {
    const expiries: number[] = []
    for (let index = this.limit - 1; index >= 0; index--) {
      const expiresAtMs = this.#expiresAtMs(row, index)
      if (expiresAtMs <= nowMs) break
      expiries.push(expiresAtMs)
    }
    const debt = this.#debt(row, nowMs)
    return debt === 0 ? encodeDeltas(expiries) : [...encodeDeltas(expiries), debt, this.#debtEndMs(row)]
  }

  decode({ cells, at }: MeterRow, encoded: readonly number[]): void {
    const expiries = decodeDeltas(encoded.slice(0, this.limit))
    cells.set([...expiries.toReversed(), ...encoded.slice(this.limit, this.width - 1)], at + 1)
    cells[at] = expiries.length % this.limit
  }

  #debt(row: MeterRow, nowMs: number): number {
    return this.#debtEndMs(row) > nowMs ? row.cells[row.at + this.limit + DEBT]! : 0
  }

  #debtEndMs({ cells, at }: MeterRow): number {
    return cells[at + this.limit + DEBT_END]!
  }

  /** Returns the expiry time of the ring entry at `index`, counted from the oldest. */
  #expiresAtMs({ cells, at }: MeterRow, index: number): number {
    return cells[at + 1 + ((cells[at]! + index) % this.limit)]!
  }
}
