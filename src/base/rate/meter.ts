/**
 * The rate limit state of one key: `Meter.width` numbers in `cells`, starting at index `at`. All zeros means
 * no usage.
 */
export interface MeterRow {
  readonly cells: Float64Array
  readonly at: number
}

/** A number of rate limit units that a key consumed, with the time of use. */
export type UsageEntry = readonly [atMs: number, amount: number]

/**
 * A rate-limiting algorithm with its parameters. It is stateless: callers store one row per key and pass the
 * time as `nowMs`, in epoch ms. If the time jumps back, a row is accurate again within one window. Costs are
 * integers.
 */
export interface Meter {
  /**
   * When used units become available again: continuously, at the end of the window, one window after their
   * use, or on release.
   */
  readonly kind: 'bucket' | 'fixed' | 'sliding' | 'lease'
  /** How many numbers this rate-limiting algorithm stores per key. */
  readonly width: number
  /** The maximum number of units that can be in use at once. */
  readonly limit: number
  /**
   * Updates one key's rate limit state to the time `nowMs`. Call it before any other method with that time.
   */
  advance(row: MeterRow, nowMs: number): void
  /** Returns the number of available units, rounded down. Negative if the limit is overdrawn. */
  available(row: MeterRow, nowMs: number): number
  /**
   * Returns the ms until `cost` units are available, assuming no further use: 0 if they are now, or Infinity
   * if they never will be.
   */
  waitMs(row: MeterRow, cost: number, nowMs: number): number
  /** Consumes `cost` units, even beyond the limit. A negative cost refunds the most recent usage. */
  charge(row: MeterRow, cost: number, nowMs: number): void
  /**
   * Returns the unexpired usage of a row, oldest first. Call `advance` first. Absent if the algorithm tracks
   * only a total.
   */
  uses?(row: MeterRow, nowMs: number): readonly UsageEntry[]
  /**
   * Returns the end of the fixed window that contains `nowMs`, when usage resets. Absent for other
   * algorithms.
   */
  windowEndMs?(nowMs: number): number
  /**
   * Encodes a row compactly for storage, omitting usage that has expired by `nowMs`. Absent if there is no
   * compact form.
   */
  encode?(row: MeterRow, nowMs: number): readonly number[]
  /** Restores one key's rate limit state from the output of `encode`. `row` must be zeroed. */
  decode?(row: MeterRow, encoded: readonly number[]): void
  /** Returns the ID of the most recently granted lease. Only concurrency limits have this method. */
  latestLease?(row: MeterRow): number
  /** Releases a concurrency lease. Returns false if the lease had already ended. */
  release?(row: MeterRow, lease: number, nowMs: number): boolean
}

/** The result of a rate limit check. */
export interface LimitResult {
  readonly allowed: boolean
  /** The units remaining after this check. */
  readonly remaining: number
  /** Milliseconds until the remaining quota next increases; 0 if no quota is in use. */
  readonly resetMs: number
  /** Milliseconds until the same check can be allowed: 0 if it was allowed, `Infinity` if it never can be. */
  readonly retryAfterMs: number
}

/**
 * Builds a check result from a row that was advanced to `nowMs`. `reserved` units count as unavailable.
 * `waitMs` is the wait already computed for the requested cost.
 */
export function buildLimitResult(
  meter: Meter,
  row: MeterRow,
  waitMs: number,
  reserved: number,
  nowMs: number,
): LimitResult {
  const available = meter.available(row, nowMs) - reserved
  const remaining = Math.max(0, available)
  const isUnused = available >= meter.limit - reserved
  const nextAvailable = Math.min(meter.limit, remaining + reserved + 1)
  return {
    allowed: waitMs === 0,
    remaining,
    resetMs: isUnused ? 0 : Math.ceil(meter.waitMs(row, nextAvailable, nowMs)),
    retryAfterMs: Math.ceil(waitMs),
  }
}

/** Returns a key's result, given that the key stays blocked for `blockedMs`. */
export function withBlock(result: LimitResult, blockedMs: number): LimitResult {
  return blockedMs === 0 ? result : { ...result, remaining: 0, resetMs: Math.max(result.resetMs, blockedMs) }
}

/** Returns a row's values for storage, in the meter's compact form if it has one. */
export function encodeRow(meter: Meter, row: MeterRow, nowMs: number): readonly number[] {
  if (meter.encode !== undefined) return meter.encode(row, nowMs)
  // A loop is several times faster than spreading a subarray.
  const cells: number[] = []
  for (let index = 0; index < meter.width; index++) cells.push(row.cells[row.at + index]!)
  return cells
}

/** Overwrites a row with the result of `encodeRow`. Returns false, and changes nothing, if it does not fit. */
export function decodeRow(meter: Meter, row: MeterRow, encoded: readonly number[]): boolean {
  if (meter.decode === undefined ? encoded.length !== meter.width : encoded.length > meter.width) return false
  if (meter.decode === undefined) row.cells.set(encoded, row.at)
  else meter.decode({ cells: row.cells.fill(0, row.at, row.at + meter.width), at: row.at }, encoded)
  return true
}

/**
 * Converts a row to another algorithm, so that the same number of units counts as used at `nowMs`. Between
 * sliding windows, each use keeps its time. Leases convert only to leases, and the newest are kept if
 * not all fit. Advances `row` to `nowMs`.
 */
export function convertRow(from: Meter, row: MeterRow, to: Meter, nowMs: number): MeterRow {
  const converted = createEmptyRow(to)
  from.advance(row, nowMs)
  if (from.kind === 'lease' || to.kind === 'lease') {
    if (from.kind === to.kind) to.decode!(converted, from.encode!(row, nowMs).slice(0, to.width))
    return converted
  }
  for (const [usedMs, amount] of from.uses?.(row, nowMs) ?? [
    [nowMs, from.limit - from.available(row, nowMs)],
  ]) {
    const atMs = to.kind === 'sliding' ? usedMs : nowMs
    to.advance(converted, atMs)
    to.charge(converted, to.kind === 'bucket' ? amount : Math.ceil(amount), atMs)
  }
  return converted
}

/** Allocates standalone rate limit state for one key, with no usage. */
export function createEmptyRow(meter: Meter): MeterRow {
  return { cells: new Float64Array(meter.width), at: 0 }
}
