import type { Meter, MeterRow } from './meter.ts'
import { decodeDeltas, encodeDeltas } from './timestamp-deltas.ts'

/** The maximum number of slots in a concurrency limit. */
export const CONCURRENCY_LIMIT_MAX = 1_000
/**
 * The gap that keeps simultaneous leases of a key distinct. It is small, so that many leases per ms do not
 * outrun the clock, and a power of 2, so that the arithmetic is exact.
 */
const LEASE_SPACING_MS = 1 / 128

/**
 * Limits the number of concurrent operations. A slot is leased until it is released or `leaseMs` has passed,
 * so a crashed client cannot hold it forever. A lease's ID is its expiry time, increased slightly if needed
 * to be unique per key. A key's row stores the latest lease ID, followed by the lease ID of each slot.
 */
export class ConcurrencyMeter implements Meter {
  readonly kind = 'lease'
  readonly width: number
  readonly limit: number
  readonly #leaseMs: number

  /**
   * Creates a concurrency limit with `limit` slots, each leased for at most `leaseMs`. `debtMax` adds slots
   * for leases that were granted before the limit was lowered.
   */
  constructor(limit: number, leaseMs: number, debtMax = 0) {
    this.width = limit + debtMax + 1
    this.limit = limit
    this.#leaseMs = leaseMs
  }

  advance({ cells, at }: MeterRow, nowMs: number): void {
    if (cells[at]! <= nowMs + 2 * this.#leaseMs) return
    // The clock jumped back. Clamp the leases so that they expire on time, although they can then no longer
    // be released by ID.
    for (let slot = at; slot < at + this.width; slot++)
      cells[slot] = Math.min(cells[slot]!, nowMs + this.#leaseMs)
  }

  available({ cells, at }: MeterRow, nowMs: number): number {
    let count = this.limit
    for (let slot = at + 1; slot < at + this.width; slot++) if (cells[slot]! > nowMs) count--
    return count
  }

  waitMs(row: MeterRow, cost: number, nowMs: number): number {
    if (cost > this.limit) return Number.POSITIVE_INFINITY
    if (cost <= this.available(row, nowMs)) return 0
    const ends = row.cells.slice(row.at + 1, row.at + this.width).sort()
    return ends[ends.length - this.limit + cost - 1]! - nowMs
  }

  charge(row: MeterRow, cost: number, nowMs: number): void {
    const { cells, at } = row
    if (cost > 0) cells[at] = Math.max(nowMs + this.#leaseMs, cells[at]! + LEASE_SPACING_MS)
    let remaining = Math.abs(cost)
    for (let slot = at + this.width - 1; slot > at && remaining > 0; slot--) {
      if (cells[slot]! <= nowMs !== cost > 0) continue
      cells[slot] = cost > 0 ? cells[at]! : 0
      remaining--
    }
  }

  encode({ cells, at }: MeterRow, nowMs: number): readonly number[] {
    const expiries: number[] = []
    for (let slot = at + 1; slot < at + this.width; slot++)
      if (cells[slot]! > nowMs) expiries.push(cells[slot]!)
    // The latest lease may no longer occupy a slot. It sorts first, because no lease expires later.
    expiries.push(cells[at]!)
    return encodeDeltas(expiries.sort((a, b) => b - a))
  }

  decode({ cells, at }: MeterRow, encoded: readonly number[]): void {
    cells.set(decodeDeltas(encoded), at)
  }

  /** Returns the ID of the most recently granted lease. */
  latestLease({ cells, at }: MeterRow): number {
    return cells[at]!
  }

  /** Frees the slots of a lease. Returns false if the lease has expired or was already released. */
  release({ cells, at }: MeterRow, lease: number, nowMs: number): boolean {
    let wasActive = false
    for (let slot = at + 1; slot < at + this.width; slot++) {
      if (cells[slot] !== lease || lease <= nowMs) continue
      cells[slot] = 0
      wasActive = true
    }
    return wasActive
  }
}
