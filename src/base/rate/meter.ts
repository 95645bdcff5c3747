/** The numbers that a meter keeps of one key: its `width` cells from `at` on. All 0: nothing of the limit is used. */
export interface Row {
  readonly cells: Float64Array
  readonly at: number
}

/** Units that a key has used, and when. */
export type Use = readonly [atMs: number, amount: number]

/**
 * The arithmetic of one limit. It has no state but rows that others keep, and no clock: `nowMs` is in ms since 1970 and may step back,
 * after which a row is right again within the time that its limit looks back. Costs are whole numbers.
 */
export interface Meter {
  /** How used units come back: continuously, all at the end of a window, one window after their use, or on release. */
  readonly kind: 'bucket' | 'fixed' | 'sliding' | 'lease'
  /** The number of cells in a row. */
  readonly width: number
  /** The most that can be used at once. */
  readonly limit: number
  /** Brings a row to `nowMs`. To be called before anything else is asked at that time. */
  settle(row: Row, nowMs: number): void
  /** The part of the limit that is left, rounded down; below 0 in debt. */
  free(row: Row, nowMs: number): number
  /** ms until `cost` is left, if nobody uses anything meanwhile: 0 where it is, Infinity where it never will be. */
  waitMs(row: Row, cost: number, nowMs: number): number
  /** Uses `cost`, whether it is left or not. A negative one gives back what was used last. */
  charge(row: Row, cost: number, nowMs: number): void
  /** The uses that still count in a settled row, oldest first. Absent if the meter does not know more than `free` returns. */
  uses?(row: Row, nowMs: number): readonly Use[]
  /** The end of the window that a moment lies in, where what was used in it counts no more; left out where windows slide. */
  endOf?(nowMs: number): number
  /** The numbers of a row in a shorter form, to be kept elsewhere, where there is one. What is over by `nowMs` is left out. */
  packed?(row: Row, nowMs: number): readonly number[]
  /** Sets a row of zeros by its shorter form. */
  unpack?(row: Row, packed: readonly number[]): void
  /** The lease that was charged last, where a use lasts until it is released. */
  leaseOf?(row: Row): number
  /** Ends a lease. False: it had ended. */
  release?(row: Row, lease: number, nowMs: number): boolean
}

/** The result of a rate limit check. */
export interface Verdict {
  readonly allowed: boolean
  /** The units remaining after this check. */
  readonly remaining: number
  /** Milliseconds until the remaining quota next increases; 0 if no quota is in use. */
  readonly resetMs: number
  /** Milliseconds until the same check can be allowed: 0 if it was allowed, `Infinity` if it never can be. */
  readonly retryAfterMs: number
}

/** The state of a settled row as a verdict. `reserved` is left to others; `waitMs` is what was found for the cost. */
export function verdictOf(meter: Meter, row: Row, waitMs: number, reserved: number, nowMs: number): Verdict {
  const free = meter.free(row, nowMs) - reserved
  const remaining = Math.max(0, free)
  const isUnused = free >= meter.limit - reserved
  const more = Math.min(meter.limit, remaining + reserved + 1)
  return {
    allowed: waitMs === 0,
    remaining,
    resetMs: isUnused ? 0 : Math.ceil(meter.waitMs(row, more, nowMs)),
    retryAfterMs: Math.ceil(waitMs),
  }
}

/**
 * Converts a row to another meter, so that the same number of units counts as used at `nowMs`. Between sliding
 * windows, each use keeps its time. Leases convert only to leases. Settles `row`.
 */
export function convertRow(from: Meter, row: Row, to: Meter, nowMs: number): Row {
  const converted = newRow(to)
  from.settle(row, nowMs)
  if (from.kind === 'lease' || to.kind === 'lease') {
    if (from.kind === to.kind) to.unpack!(converted, from.packed!(row, nowMs))
    return converted
  }
  for (const [usedMs, amount] of from.uses?.(row, nowMs) ?? [[nowMs, from.limit - from.free(row, nowMs)]]) {
    const atMs = to.kind === 'sliding' ? usedMs : nowMs
    to.settle(converted, atMs)
    to.charge(converted, to.kind === 'bucket' ? amount : Math.ceil(amount), atMs)
  }
  return converted
}

/** A row of which nothing is used, by itself. */
export function newRow(meter: Meter): Row {
  return { cells: new Float64Array(meter.width), at: 0 }
}
