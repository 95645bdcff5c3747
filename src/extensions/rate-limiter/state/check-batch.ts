import type { StateMap } from '../../../state-machine/state-map.ts'
import {
  CHECK_WORK_PER_ITERATION_MAX,
  type CheckResult,
  estimateCheckWork,
  evaluateCheck,
  type ReadonlyLimits,
  resolveLevels,
} from '../checks/evaluate-check.ts'
import type { LimitAction, LimitCheck } from '../checks/limit-check.ts'
import type { ImportedLimits, ReplacedLimits } from '../envoy/imported-limits.ts'
import type { CheckGuard } from './domain-partitioning.ts'
import type { LeaderLimit, LimitRow } from './leader-limit-state.ts'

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
  guard: CheckGuard | null,
  checks: readonly LimitCheck[],
  { results, usedKeys, replaced }: CheckBatchProgress,
  nowMs: number,
  timeline: number,
): void {
  for (let work = 0; results.length < checks.length && work < CHECK_WORK_PER_ITERATION_MAX; ) {
    const check = checks[results.length]!
    if (imported?.collectReplaced(checks, results.length, replaced) === true) {
      work += estimateCheckWork(check.target, [], limits.size)
      continue
    }
    const resolved = resolveLevels(limits, check.target)
    const rejection = guard?.(resolved) ?? null
    if (rejection !== null || typeof resolved === 'string') {
      work += estimateCheckWork(check.target, resolved, limits.size)
      results.push(rejection ?? { error: resolved as string })
      continue
    }
    const action = withoutForeignLeases(check.action, timeline)
    const levels = resolved.map(({ limit, key }) => {
      usedKeys?.add(limit, key)
      limit.applyAction(key, action, check.cost, nowMs)
      return { limit: limit.forKey(key), key }
    })
    work += estimateCheckWork(check.target, levels, limits.size)
    const level = imported?.resolveLevel(check.target, replaced) ?? null
    if (level !== null) {
      usedKeys?.add(level.limit.counters, level.key)
      level.limit.applyAction(level.key, action, check.cost, nowMs)
      work += estimateCheckWork(check.target, [level], limits.size)
    }
    results.push(evaluateCheck(level === null ? levels : [...levels, level], check, nowMs, timeline))
  }
}

/** Drops the leases of other timelines from a release, because their expiry times can name another client's slot. */
function withoutForeignLeases(action: LimitAction, timeline: number): LimitAction {
  if (action.kind !== 'release') return action
  return { kind: 'release', leases: action.leases.filter((lease) => lease.timeline === timeline) }
}

/**
 * Maximum size of the rate limit usage that is persisted with one reply. Well below the maximum size of the
 * record batch that one command may write.
 */
const BYTES_MAX = 1024 * 1024

/**
 * Collects the rate limit keys that one request used, so that their usage can be persisted together with the
 * reply.
 */
export class UsedKeys {
  readonly #keys = new Map<LeaderLimit, Set<string>>()

  add(limit: LeaderLimit, key: string): void {
    const keys = this.#keys.get(limit) ?? new Set()
    this.#keys.set(limit, keys.add(key))
  }

  /**
   * Yields the current usage of the collected keys, for the limits that still exist. Usage beyond `BYTES_MAX`
   * is left to the regular flush, within a second.
   */
  *rows(limits: ReadonlyLimits<LeaderLimit>, nowMs: number): Generator<{ name: string; rows: LimitRow[] }> {
    let remainingBytes = BYTES_MAX
    for (const [limit, keys] of this.#keys) {
      const { rule } = limit
      // The limit was deleted or recreated.
      if (limits.get(rule.name) !== limit) continue
      const rows: LimitRow[] = []
      for (const key of keys) {
        if (remainingBytes <= 0) break
        for (const row of limit.rowsOf(key, nowMs)) {
          rows.push(row)
          remainingBytes -= estimateRowBytes(row)
        }
      }
      if (rows.length > 0) yield { name: rule.name, rows }
    }
  }
}

/** Returns an upper bound on the encoded size of a usage row in the log. */
export function estimateRowBytes({ key, cells }: LimitRow): number {
  return 32 + 3 * key.length + 9 * cells.length
}
