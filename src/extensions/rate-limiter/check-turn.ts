import type { StateMap } from '../../machine/state-map.ts'
import { type CheckResult, checkLevels, levelsOf, TURN_WORK_MAX, workOf } from './check-limits.ts'
import type { ImportedLimits, Replaced } from './envoy/imported-limits.ts'
import type { HeldLimit } from './held-limit.ts'
import type { LimitCheck } from './limit-check.ts'
import type { UsedKeys } from './used-keys.ts'

/** The state of a batch of checks between two turns of the event loop. */
export interface CheckProgress {
  readonly results: CheckResult[]
  /** The ticket to reply to. */
  readonly asked: number
  /** The keys whose usage is persisted with the reply; null if the reply is not stored. */
  readonly used: UsedKeys | null
  readonly replaced: Replaced
}

/** Evaluates the next checks of a batch at the leader, for a few milliseconds at most, and appends their results. */
export function checkSome(
  limits: Pick<StateMap<string, HeldLimit>, 'get' | 'entries' | 'size'>,
  imported: ImportedLimits | null,
  checks: readonly LimitCheck[],
  { results, used, replaced }: CheckProgress,
  nowMs: number,
): void {
  for (let work = 0; results.length < checks.length && work < TURN_WORK_MAX; ) {
    const check = checks[results.length]!
    if (imported?.collectReplaced(checks, replaced) === true) {
      work += workOf(check.target, [], limits.size)
      continue
    }
    const levels = levelsOf(limits, check.target)
    work += workOf(check.target, typeof levels === 'string' ? [] : levels, limits.size)
    if (typeof levels === 'string') {
      results.push({ error: levels })
      continue
    }
    for (const { limit, key } of levels) {
      used?.add(limit, key)
      limit.act(key, check.action, check.cost, nowMs)
    }
    const level = imported?.levelOf(check.target, replaced) ?? null
    if (level !== null) {
      used?.add(level.limit.counters, level.key)
      level.limit.act(level.key, check.action, check.cost, nowMs)
      work += workOf(check.target, [level], limits.size)
    }
    results.push(checkLevels(level === null ? levels : [...levels, level], check, nowMs))
  }
}
