import type { Meter, Row } from './meter.ts'

/** The end of the window that a moment lies in, in ms since 1970: always the same for all moments in it. */
export type WindowEnd = (nowMs: number) => number

/** Windows of one length, one behind the other since 1970. */
export function evenWindows(windowMs: number): WindowEnd {
  return (nowMs) => (Math.floor(nowMs / windowMs) + 1) * windowMs
}

/**
 * A fixed window: `limit` in each, and all of it at once when the next one begins, so that twice the limit can pass around that moment.
 * A row is the end of the window and what was used in it.
 */
export class WindowMeter implements Meter {
  readonly kind = 'fixed'
  readonly width = 2
  readonly limit: number
  readonly #endOf: WindowEnd

  constructor(limit: number, endOf: WindowEnd) {
    this.limit = limit
    this.#endOf = endOf
  }

  settle({ cells, at }: Row, nowMs: number): void {
    if (cells[at] === 0) return
    if (cells[at]! <= nowMs) cells[at + 1] = 0
    // Where the clock has gone back, what was used counts in the window that it has gone to.
    cells[at] = cells[at + 1] === 0 ? 0 : Math.min(cells[at]!, this.#endOf(nowMs))
  }

  free({ cells, at }: Row): number {
    return this.limit - cells[at + 1]!
  }

  waitMs(row: Row, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    return cost <= this.free(row) ? 0 : row.cells[row.at]! - nowMs
  }

  charge({ cells, at }: Row, cost: number, nowMs: number): void {
    cells[at] = this.#endOf(nowMs)
    cells[at + 1] = Math.max(0, cells[at + 1]! + cost)
  }

  endOf(nowMs: number): number {
    return this.#endOf(nowMs)
  }
}
