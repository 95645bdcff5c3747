import type { Meter, MeterRow } from './meter.ts'

/**
 * Returns the end of the window that contains `nowMs`, in epoch ms. The result is equal for all times in one
 * window.
 */
export type WindowEnd = (nowMs: number) => number

/** Returns consecutive windows of `windowMs`, aligned to the Unix epoch. */
export function epochAlignedWindows(windowMs: number): WindowEnd {
  return (nowMs) => (Math.floor(nowMs / windowMs) + 1) * windowMs
}

/**
 * A fixed window counter: it admits `limit` units per window and resets at each boundary. Up to twice the
 * limit can therefore pass around a boundary. A key's row stores the end of the window and the units used.
 */
export class FixedWindowMeter implements Meter {
  readonly kind = 'fixed'
  readonly width = 2
  readonly limit: number
  readonly #windowEnd: WindowEnd
  readonly #shiftMsMax: number

  /** @param shiftMsMax how far other time zone data can move the end of a window. Less than half a window. */
  constructor(limit: number, windowEnd: WindowEnd, shiftMsMax = 0) {
    this.#shiftMsMax = shiftMsMax
    this.limit = limit
    this.#windowEnd = windowEnd
  }

  /** Returns a meter with the same windows and another limit. */
  withLimit(limit: number): FixedWindowMeter {
    return new FixedWindowMeter(limit, this.#windowEnd, this.#shiftMsMax)
  }

  advance({ cells, at }: MeterRow, nowMs: number): void {
    if (cells[at] === 0) return
    if (cells[at] === this.#windowEnd(nowMs) && cells[at + 1] !== 0) return
    const shiftMs = this.#shiftMsMax
    // Other time zone data may have computed the stored end. It stands for the nearest one under the current data.
    const endMs = shiftMs === 0 ? cells[at]! : this.#windowEnd(cells[at]! - shiftMs - 1)
    if (endMs <= nowMs) cells[at + 1] = 0
    // If the clock jumped back, the usage counts toward the window that is now current.
    cells[at] = cells[at + 1] === 0 ? 0 : Math.min(endMs, this.#windowEnd(nowMs + shiftMs))
  }

  available({ cells, at }: MeterRow): number {
    return this.limit - cells[at + 1]!
  }

  waitMs(row: MeterRow, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    return cost <= this.available(row) ? 0 : row.cells[row.at]! - nowMs
  }

  charge({ cells, at }: MeterRow, cost: number, nowMs: number): void {
    cells[at] = Math.max(cells[at]!, this.#windowEnd(nowMs))
    cells[at + 1] = Math.max(0, cells[at + 1]! + cost)
  }

  windowEndMs(nowMs: number): number {
    return this.#windowEnd(nowMs)
  }
}
