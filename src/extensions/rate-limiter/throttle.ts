import { BucketMeter } from '../../base/rate/bucket-meter.ts'
import type { HeldLimit } from './held-limit.ts'
import type { Rule } from './rule.ts'

/** A check that brings its limit along, as redis-cell's CL.THROTTLE does: whole numbers, all but `cost` more than 0. */
export interface Throttle {
  readonly key: string
  /** So many come in evenly in each window. */
  readonly limit: number
  readonly windowMs: number
  /** The most that may be used at once. */
  readonly burst: number
  readonly cost: number
}

export interface Throttled {
  readonly allowed: boolean
  readonly remaining: number
  /** ms until the same may pass; 0 where it was allowed, Infinity where it never will. */
  readonly retryAfterMs: number
  /** ms until nothing is used any more. */
  readonly fullMs: number
}

/**
 * The limit that keeps what was used by such checks. Of a key it keeps the moment at which its bucket is full again, whatever the size
 * of that: so one limit does for all of them, and where a key's limit is changed, what was used goes on to count. Its own numbers limit
 * nothing. They are those of a bucket that is never full of debt, so that they cut nothing off what was used.
 */
export const THROTTLE_RULE: Rule = {
  name: 'cl.throttle',
  limit: 1,
  window: '1m',
  burst: 1_000_000_000,
  keys: 1_000_000,
}

/** Whether a limit keeps of each key what is needed here, all of it: somebody may have given it other numbers. */
export function keepsThrottles({ keyed }: HeldLimit): boolean {
  return keyed.width === 1 && keyed.limit === THROTTLE_RULE.burst
}

/** Decides about such checks, one after the other. */
export function throttleAll(
  limit: HeldLimit,
  asked: readonly Throttle[],
  nowMs: number,
): readonly Throttled[] {
  return asked.map(({ key, limit: perWindow, windowMs, burst, cost }) =>
    limit.keyed.withMeter(new BucketMeter(perWindow, windowMs, burst), (keyed): Throttled => {
      const verdict = keyed.check(key, cost, nowMs)
      if (cost > 0) limit.count(key, cost, verdict, nowMs)
      const { allowed, remaining, retryAfterMs } = verdict
      return { allowed, remaining, retryAfterMs, fullMs: keyed.waitMs(key, burst, 0, nowMs) }
    }),
  )
}
