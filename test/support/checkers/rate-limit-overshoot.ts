import { epochAlignedWindows } from '../../../src/base/rate/fixed-window-meter.ts'
import { parseLimitDurationMs } from '../../../src/base/rate/limit-definition.ts'
import type { LimitRule } from '../../../src/extensions/rate-limiter/rules/limit-rule.ts'

/**
 * Returns the largest amount by which allowed requests exceeded a rate limit, in any sliding window, fixed
 * window or token bucket state. Negative if the limit was never reached.
 */
export function worstExcess(rule: LimitRule, allowedTimesMs: readonly number[]): number {
  const { algorithm = 'token_bucket', limit, burst = limit } = rule
  const windowMs = parseLimitDurationMs(rule.window)!
  const timesMs = [...allowedTimesMs].sort((a, b) => a - b)
  switch (algorithm) {
    case 'token_bucket':
      return deficitMax(timesMs, limit / windowMs) - burst
    case 'fixed_window':
      return fixedCountMax(timesMs, epochAlignedWindows(windowMs)) - limit
    default:
      return slidingCountMax(timesMs, windowMs) - limit
  }
}

function slidingCountMax(timesMs: readonly number[], windowMs: number): number {
  let peak = 0
  let from = 0
  for (const [index, ms] of timesMs.entries()) {
    while (timesMs[from]! <= ms - windowMs) from++
    peak = Math.max(peak, index + 1 - from)
  }
  return peak
}

function fixedCountMax(timesMs: readonly number[], windowOf: (ms: number) => number): number {
  const counts = new Map<number, number>()
  for (const ms of timesMs) counts.set(windowOf(ms), (counts.get(windowOf(ms)) ?? 0) + 1)
  return Math.max(0, ...counts.values())
}

/** Returns the largest token deficit of a bucket that refills at `perMs`, less 1e-6 for rounding errors. */
function deficitMax(timesMs: readonly number[], perMs: number): number {
  let peak = 0
  let deficit = 0
  let lastMs = 0
  for (const ms of timesMs) {
    deficit = Math.max(0, deficit - (ms - lastMs) * perMs) + 1
    lastMs = ms
    peak = Math.max(peak, deficit)
  }
  return peak - 1e-6
}
