import type { Meter, MeterRow, UsageEntry } from './meter.ts'

/** How a sliding counter counts its oldest, partly expired sub-window: proportionally or in full. */
export type Rounding = 'interpolate' | 'conservative'

const NEWEST = 0
const TOTAL = 1
const COUNTS_START = 2

/**
 * A sliding window counter. It estimates the usage in the last `windowMs` from one count per sub-window. The
 * oldest sub-window is partly expired: `interpolate` assumes that its usage was evenly spread, and
 * `conservative` counts all of it, so that no window exceeds `limit`. A key's row stores the index of the
 * newest sub-window since the epoch, the total, and the counts.
 */
export class SlidingCounterMeter implements Meter {
  readonly kind = 'sliding'
  readonly width: number
  readonly limit: number
  readonly #subWindowCount: number
  readonly #subWindowMs: number
  readonly #isConservative: boolean

  constructor(limit: number, windowMs: number, subWindowCount: number, rounding: Rounding) {
    this.limit = limit
    this.width = COUNTS_START + subWindowCount + 1
    this.#subWindowCount = subWindowCount
    this.#subWindowMs = windowMs / subWindowCount
    this.#isConservative = rounding === 'conservative'
  }

  advance({ cells, at }: MeterRow, nowMs: number): void {
    const current = Math.floor(nowMs / this.#subWindowMs)
    const newest = cells[at + NEWEST]!
    if (current === newest) return
    cells[at + NEWEST] = current
    if (cells[at + TOTAL] === 0) return
    if (current < newest) {
      this.#shiftBack({ cells, at }, newest - current)
      return
    }
    const expiredCount = Math.min(current - newest, this.#subWindowCount + 1)
    for (let subWindow = current - expiredCount + 1; subWindow <= current; subWindow++) {
      const cell = at + this.#cellOf(subWindow)
      cells[at + TOTAL]! -= cells[cell]!
      cells[cell] = 0
    }
  }

  available(row: MeterRow, nowMs: number): number {
    return Math.floor(this.limit - this.#used(row, nowMs) + EPSILON)
  }

  waitMs(row: MeterRow, cost: number, nowMs: number): number {
    const usedMax = this.limit - cost
    if (usedMax < 0) return Number.POSITIVE_INFINITY
    if (this.#used(row, nowMs) <= usedMax + EPSILON) return 0
    const { cells, at } = row
    let used = cells[at + TOTAL]!
    const newest = cells[at + NEWEST]!
    for (let subWindow = newest - this.#subWindowCount; subWindow <= newest; subWindow++) {
      const count = cells[at + this.#cellOf(subWindow)]!
      if (used - count <= usedMax) {
        const fraction = this.#isConservative ? 1 : (used - usedMax) / count
        return Math.max(0, (subWindow + this.#subWindowCount + fraction) * this.#subWindowMs - nowMs)
      }
      used -= count
    }
    // The total exceeds the sum of the counts, which is possible in a row from another cluster.
    return this.#subWindowCount * this.#subWindowMs
  }

  charge({ cells, at }: MeterRow, cost: number): void {
    let remaining = cost
    for (
      let subWindow = cells[at + NEWEST]!;
      remaining !== 0 && subWindow >= cells[at + NEWEST]! - this.#subWindowCount;
      subWindow--
    ) {
      const cell = at + this.#cellOf(subWindow)
      // A refund may apply to usage in earlier sub-windows.
      const change = Math.max(remaining, -cells[cell]!)
      cells[cell]! += change
      cells[at + TOTAL]! += change
      remaining -= change
    }
  }

  /** Returns the usage of each sub-window, dated at its last millisecond so that nothing expires early. */
  uses(row: MeterRow, nowMs: number): readonly UsageEntry[] {
    const { cells, at } = row
    const oldest = cells[at + NEWEST]! - this.#subWindowCount
    const expired = cells[at + TOTAL]! - (this.limit - this.available(row, nowMs))
    const uses: UsageEntry[] = []
    for (let subWindow = oldest; subWindow <= oldest + this.#subWindowCount; subWindow++) {
      const amount = cells[at + this.#cellOf(subWindow)]! - (subWindow === oldest ? expired : 0)
      if (amount > 0) uses.push([Math.min(nowMs, Math.ceil((subWindow + 1) * this.#subWindowMs) - 1), amount])
    }
    return uses
  }

  #used({ cells, at }: MeterRow, nowMs: number): number {
    const total = cells[at + TOTAL]!
    if (this.#isConservative || total === 0) return total
    const newest = cells[at + NEWEST]!
    return (
      total - cells[at + this.#cellOf(newest - this.#subWindowCount)]! * (nowMs / this.#subWindowMs - newest)
    )
  }

  #cellOf(subWindow: number): number {
    const count = this.#subWindowCount + 1
    return COUNTS_START + (((subWindow % count) + count) % count)
  }

  /** Shifts the counts back in time after the clock has jumped back by `subWindows`. */
  #shiftBack({ cells, at }: MeterRow, subWindows: number): void {
    const counts = cells.slice(at, at + this.width)
    for (let index = 0; index <= this.#subWindowCount; index++)
      cells[at + this.#cellOf(index)] = counts[this.#cellOf(index + subWindows)]!
  }
}

/** The tolerance for floating-point error in interpolated usage. */
const EPSILON = 1e-6
