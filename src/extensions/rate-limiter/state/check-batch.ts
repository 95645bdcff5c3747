import type { StateMap } from '../../../state-machine/state-map.ts'
import {
  CHECK_WORK_PER_ITERATION_MAX,
  type CheckResult,
  estimateCheckWork,
  evaluateCheck,
  resolveLevels,
} from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import type { ImportedLimits, ReplacedLimits } from '../envoy/imported-limits.ts'
import type { LeaderLimit } from './leader-limit.ts'
import type { UsedKeys } from './used-keys.ts'

/** The progress of a batch of rate limit checks that spans several event loop iterations. */
export interface CheckBatchProgress {
  readonly results: CheckResult[]
  /** The request to reply to when the batch is complete. */
  readonly requestId: number
  /** The keys whose usage is persisted with the reply; null if the reply is not stored. */
  readonly usedKeys: UsedKeys | null
  readonly replaced: ReplacedLimits
}

/**
 * Evaluates the next checks of a batch at the leader, for a few milliseconds at most, and appends their
 * results.
 */
export function continueCheckBatch(
  limits: Pick<StateMap<string, LeaderLimit>, 'get' | 'entries' | 'size'>,
  imported: ImportedLimits | null,
  checks: readonly LimitCheck[],
  { results, usedKeys, replaced }: CheckBatchProgress,
  nowMs: number,
): void {
  for (let work = 0; results.length < checks.length && work < CHECK_WORK_PER_ITERATION_MAX; ) {
    const check = checks[results.length]!
    if (imported?.collectReplaced(checks, replaced) === true) {
      work += estimateCheckWork(check.target, [], limits.size)
      continue
    }
    const levels = resolveLevels(limits, check.target)
    work += estimateCheckWork(check.target, typeof levels === 'string' ? [] : levels, limits.size)
    if (typeof levels === 'string') {
      results.push({ error: levels })
      continue
    }
    for (const { limit, key } of levels) {
      usedKeys?.add(limit, key)
      limit.applyAction(key, check.action, check.cost, nowMs)
    }
    const level = imported?.resolveLevel(check.target, replaced) ?? null
    if (level !== null) {
      usedKeys?.add(level.limit.counters, level.key)
      level.limit.applyAction(level.key, check.action, check.cost, nowMs)
      work += estimateCheckWork(check.target, [level], limits.size)
    }
    results.push(evaluateCheck(level === null ? levels : [...levels, level], check, nowMs))
  }
}
