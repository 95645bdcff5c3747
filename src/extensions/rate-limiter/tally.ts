import type { Verdict } from '../../base/rate/meter.ts'
import type { Notable } from './limit-events.ts'
import type { Rule } from './rule.ts'

/** The checks of one key by what came of them, and the sums of their costs. */
export interface Tally extends Record<'allowed' | Notable, number> {
  usedCost: number
  rejectedCost: number
}

export function emptyTally(): Tally {
  return { allowed: 0, near: 0, rejected: 0, shadow: 0, usedCost: 0, rejectedCost: 0 }
}

const NEAR_SHARE = 0.2

/** The kind of event that a check is worth; null: none. `size`: the most that one key can have used. */
export function notableOf(rule: Rule, size: number, { allowed, remaining }: Verdict): Notable | null {
  if (!allowed) return rule.shadow === true ? 'shadow' : 'rejected'
  return remaining < size * NEAR_SHARE ? 'near' : null
}

/** Adds a check of `cost` to a tally. */
export function countCheck(tally: Tally, cost: number, allowed: boolean, notable: Notable | null): void {
  if (allowed) tally.allowed++
  if (notable !== null) tally[notable]++
  tally[allowed ? 'usedCost' : 'rejectedCost'] += cost
}
