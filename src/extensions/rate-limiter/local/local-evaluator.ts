import type { CheckableLimit } from '../checks/evaluate-check.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { KeySyncResult, KeyUsageReport } from '../state/usage-sync.ts'

/**
 * Evaluates a `leased` or `eventual` rate limit on a non-leader broker, and produces usage reports for the
 * leader.
 */
export interface LocalEvaluator extends CheckableLimit {
  /**
   * Registers a check and returns whether it can be decided locally. Must be called before any other method
   * for that check.
   */
  prepareCheck(key: string, cost: number, priority: string | null): boolean
  /** Replaces the rule with another of the same mode, and keeps the usage. `nowMs` is the leader's time. */
  updateRule(rule: LimitRule, nowMs: number): void
  /** Whether there is no usage to report and no granted quota to return. */
  readonly isIdle: boolean
  /**
   * Removes and returns up to `countMax` usage reports that are due. The caller resends them if the leader
   * does not respond.
   */
  takeReports(countMax: number): readonly KeyUsageReport[]
  /**
   * Applies the leader's response to a report. `sentMs` is the monotonic time of sending; `nowMs` is the
   * leader's time.
   */
  applySyncResult(report: KeyUsageReport, result: KeySyncResult, sentMs: number, nowMs: number): void
  /** Releases the evaluator's memory charge. */
  close(): void
}
