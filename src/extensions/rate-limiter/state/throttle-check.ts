import { TokenBucketMeter } from '../../../base/rate/token-bucket-meter.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { LeaderLimit } from './leader-limit-state.ts'

/**
 * A check that carries its own limit parameters, as in redis-cell's CL.THROTTLE: `limit` units are refilled per
 * window, and `burst` can be used at once. All numbers are positive integers, except that `cost` may be 0.
 */
export type ThrottleCheck = readonly [
  key: string,
  limit: number,
  windowMs: number,
  burst: number,
  cost: number,
]

/** The result of a `ThrottleCheck`. `resetMs` is the time until the bucket is full again. */
export type ThrottleResult = readonly [
  allowed: boolean,
  remaining: number,
  retryAfterMs: number,
  resetMs: number,
]

/**
 * The limit that stores the usage of all CL.THROTTLE checks. For each key, it stores the time at which the
 * bucket is full again. That works for any bucket size, so one limit serves all checks, and usage still
 * counts when a key's parameters change.
 *
 * The rule's own numbers limit nothing: its bucket is so large that recorded usage is never clamped.
 */
export const THROTTLE_RULE: LimitRule = {
  name: 'cl.throttle',
  limit: 1,
  window: '1m',
  burst: 1_000_000_000,
  keys: 1_000_000,
}

/**
 * Returns whether a limit can store CL.THROTTLE usage without loss. A user may have overwritten
 * `THROTTLE_RULE` with other settings.
 */
export function canStoreThrottleUsage({ usage }: LeaderLimit): boolean {
  return usage.width === 1 && usage.limit === THROTTLE_RULE.burst
}

/** Evaluates CL.THROTTLE checks in order, and records their usage in `limit`. */
export function evaluateThrottleChecks(
  limit: LeaderLimit,
  checks: readonly ThrottleCheck[],
  nowMs: number,
): readonly ThrottleResult[] {
  return checks.map(([key, perWindow, windowMs, burst, cost]) =>
    limit.usage.withMeter(new TokenBucketMeter(perWindow, windowMs, burst), (usage): ThrottleResult => {
      const status = usage.check(key, cost, nowMs)
      if (cost > 0) limit.recordCheck(key, cost, status, nowMs)
      const { allowed, remaining, retryAfterMs } = status
      return [allowed, remaining, retryAfterMs, usage.waitMs(key, burst, 0, nowMs)]
    }),
  )
}
