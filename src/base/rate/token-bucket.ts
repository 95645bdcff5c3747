/** The refill rate and capacity of a token bucket. Both must be positive. */
export interface BucketSize {
  readonly perSecond: number
  readonly burst: number
}

/**
 * The entire state of a token bucket: the time at which it is full again (the theoretical arrival time of
 * GCRA, ITU-T I.371). The time is in ms on any clock that is used consistently. 0 is a full bucket.
 */
export type FullAtMs = number

/** Removes `cost` tokens, overdrawing the bucket if necessary, and returns the new state. */
export function charge(fullAtMs: FullAtMs, { perSecond }: BucketSize, cost: number, nowMs: number): FullAtMs {
  return Math.max(fullAtMs, nowMs) + (cost / perSecond) * 1000
}

/**
 * Returns the ms until `cost` tokens are available: 0 if they are now, or Infinity if `cost` exceeds the
 * capacity. For a cost of 0, returns the time until the bucket is no longer overdrawn.
 */
export function waitMs(
  fullAtMs: FullAtMs,
  { perSecond, burst }: BucketSize,
  cost: number,
  nowMs: number,
): number {
  if (cost > burst) return Number.POSITIVE_INFINITY
  return Math.max(0, fullAtMs - nowMs - ((burst - cost) / perSecond) * 1000)
}

/** Returns the number of available tokens, which is negative if the bucket is overdrawn. */
export function tokens(fullAtMs: FullAtMs, { perSecond, burst }: BucketSize, nowMs: number): number {
  return burst - (Math.max(0, fullAtMs - nowMs) / 1000) * perSecond
}
