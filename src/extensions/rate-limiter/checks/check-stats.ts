import type { LimitResult } from '../../../base/rate/meter.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { NotableOutcome } from '../state/limit-event-buffer.ts'

/** The number of rate limit checks of one key by outcome, and the total cost allowed and rejected. */
export interface CheckStats extends Record<'allowed' | NotableOutcome, number> {
  usedCost: number
  rejectedCost: number
}

export function emptyCheckStats(): CheckStats {
  return { allowed: 0, near: 0, rejected: 0, shadow: 0, usedCost: 0, rejectedCost: 0 }
}

const NEAR_LIMIT_FRACTION = 0.2

/**
 * Classifies a check as rejected, rejected in shadow mode, or near the limit. Returns null if it was allowed
 * with at least 20% of the limit's capacity (`size`) left.
 */
export function classifyCheck(
  rule: LimitRule,
  size: number,
  { allowed, remaining }: LimitResult,
): NotableOutcome | null {
  if (!allowed) return rule.shadow === true ? 'shadow' : 'rejected'
  return remaining < size * NEAR_LIMIT_FRACTION ? 'near' : null
}

/** Adds one check's outcome and cost to `stats`. */
export function addToCheckStats(
  stats: CheckStats,
  cost: number,
  allowed: boolean,
  outcome: NotableOutcome | null,
): void {
  if (allowed) stats.allowed++
  if (outcome !== null) stats[outcome]++
  stats[allowed ? 'usedCost' : 'rejectedCost'] += cost
}
