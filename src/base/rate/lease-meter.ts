import { distancesOf, momentsOf } from './distances.ts'
import type { Meter, Row } from './meter.ts'

/** The most that can be under way at once. */
export const LEASE_LIMIT_MAX = 1_000
/**
 * ms between two leases of a key that begin at the same time: many in each ms do not run ahead of the clock. A power of 2, so that sums and
 * differences of moments are exact.
 */
const STEP_MS = 1 / 128

/**
 * A limit on what is under way at once. Whoever takes a place has it until it is released, or until `leaseMs` have passed: a client that
 * has died keeps none for ever. A row is the latest lease and the lease of each place; a lease is the moment at which it ends, moved on
 * so far that no two of a key are the same.
 */
export class LeaseMeter implements Meter {
  readonly kind = 'lease'
  readonly width: number
  readonly limit: number
  readonly #leaseMs: number

  /** `debtMax`: slots beyond the limit, for leases that were granted before the limit was lowered. */
  constructor(limit: number, leaseMs: number, debtMax = 0) {
    this.width = limit + debtMax + 1
    this.limit = limit
    this.#leaseMs = leaseMs
  }

  settle({ cells, at }: Row, nowMs: number): void {
    if (cells[at]! <= nowMs + 2 * this.#leaseMs) return
    // The clock has gone back: what is under way ends in time, though nobody can release it by its name any more.
    for (let place = at; place < at + this.width; place++)
      cells[place] = Math.min(cells[place]!, nowMs + this.#leaseMs)
  }

  free({ cells, at }: Row, nowMs: number): number {
    let count = this.limit
    for (let place = at + 1; place < at + this.width; place++) if (cells[place]! > nowMs) count--
    return count
  }

  waitMs(row: Row, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    if (cost <= this.free(row, nowMs)) return 0
    const ends = row.cells.slice(row.at + 1, row.at + this.width).sort()
    return ends[ends.length - this.limit + cost - 1]! - nowMs
  }

  charge(row: Row, cost: number, nowMs: number): void {
    const { cells, at } = row
    if (cost > 0) cells[at] = Math.max(nowMs + this.#leaseMs, cells[at]! + STEP_MS)
    let left = Math.abs(cost)
    for (let place = at + this.width - 1; place > at && left > 0; place--) {
      if (cells[place]! <= nowMs !== cost > 0) continue
      cells[place] = cost > 0 ? cells[at]! : 0
      left--
    }
  }

  packed({ cells, at }: Row, nowMs: number): readonly number[] {
    const moments: number[] = []
    for (let place = at + 1; place < at + this.width; place++)
      if (cells[place]! > nowMs) moments.push(cells[place]!)
    // No lease ends later than the latest, which is not always there any more.
    moments.push(cells[at]!)
    return distancesOf(moments.sort((one, other) => other - one))
  }

  unpack({ cells, at }: Row, packed: readonly number[]): void {
    cells.set(momentsOf(packed), at)
  }

  /** The lease that was taken last. */
  leaseOf({ cells, at }: Row): number {
    return cells[at]!
  }

  /** Gives back the places of a lease. False: it has ended, or was released before. */
  release({ cells, at }: Row, lease: number, nowMs: number): boolean {
    let isHeld = false
    for (let place = at + 1; place < at + this.width; place++) {
      if (cells[place] !== lease || lease <= nowMs) continue
      cells[place] = 0
      isHeld = true
    }
    return isHeld
  }
}
