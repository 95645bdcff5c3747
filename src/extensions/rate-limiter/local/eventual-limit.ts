import type { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment } from '../../../base/environment.ts'
import { hashSecret } from '../../../base/rate/key-hash.ts'
import { KeyedLimit } from '../../../base/rate/keyed-limit.ts'
import { KEYS_DEFAULT } from '../../../base/rate/limit-definition.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import { addToCheckStats, type CheckStats, classifyCheck, emptyCheckStats } from '../checks/check-stats.ts'
import {
  applyRuleChange,
  createRuleMeter,
  type LimitRule,
  reservedUnits,
  usageSyncIntervalMs,
} from '../rules/limit-rule.ts'
import type { KeySyncResult, KeyUsageReport } from '../state/usage-sync.ts'
import type { LocalEvaluator } from './local-evaluator.ts'

/** A key's local activity since its last report to the leader. */
interface UnreportedUsage {
  readonly stats: CheckStats
  /** Units allowed in the window that ends at `windowEndMs`. */
  used: number
  windowEndMs: number
}

/** Estimated memory use of a key's unreported usage, excluding the key string. */
const REPORT_BYTES = 300
/** Maximum number of usage values in the leader's response to one batch of reports. */
const CELLS_MAX = 30_000

/**
 * Evaluates an `eventual` rate limit on a non-leader broker, from the leader's last known usage plus what
 * this broker has allowed since. Twice per `sync` interval, it reports the keys that were checked and
 * receives their cluster-wide usage.
 */
export class EventualLimit implements LocalEvaluator {
  rule: LimitRule
  readonly #environment: Environment
  #usage: KeyedLimit
  readonly #unreported = new Map<string, UnreportedUsage>()
  #lastReportMs = 0
  readonly #account: ByteAccount
  readonly #reportAccount: ByteAccount

  /**
   * Creates the local evaluator of an `eventual` rate limit, which takes ownership of both memory accounts.
   * When `account` (cached usage) is full, keys are evicted. When `reportAccount` (unreported usage) is full,
   * checks of new keys go to the leader.
   */
  constructor(rule: LimitRule, environment: Environment, account: ByteAccount, reportAccount: ByteAccount) {
    this.rule = rule
    this.#environment = environment
    this.#account = account
    this.#reportAccount = reportAccount
    this.#usage = this.#resetUsage(rule)
  }

  updateRule(rule: LimitRule, nowMs: number): void {
    // The usage here is a cache of the leader's, so it can be dropped if conversions fall behind.
    if (this.#usage.canConvert) applyRuleChange(this.#usage, this.rule, rule, createRuleMeter(rule), nowMs)
    else this.#usage = this.#resetUsage(rule)
    this.rule = rule
  }

  #resetUsage(rule: LimitRule): KeyedLimit {
    const account = this.#account
    account.clear()
    const secret = hashSecret(this.#environment.random())
    return new KeyedLimit(createRuleMeter(rule), { keysMax: rule.keys ?? KEYS_DEFAULT, secret, account })
  }

  close(): void {
    this.#account.clear()
    this.#reportAccount.clear()
  }

  get size(): number {
    return this.#usage.limit
  }

  get width(): number {
    return this.#usage.width
  }

  get isIdle(): boolean {
    return this.#unreported.size === 0
  }

  prepareCheck(key: string): boolean {
    if (this.#unreported.has(key)) return true
    const bytes = REPORT_BYTES + key.length
    if (!this.#reportAccount.fits(bytes)) return false
    this.#reportAccount.add(bytes)
    this.#unreported.set(key, { stats: emptyCheckStats(), used: 0, windowEndMs: 0 })
    return true
  }

  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number {
    return this.#usage.waitMs(key, cost, reservedUnits(this.rule, this.size, priority), nowMs)
  }

  charge(key: string, cost: number, nowMs: number): null {
    this.#usage.charge(key, cost, nowMs)
    const unreported = this.#unreported.get(key)!
    if (nowMs >= unreported.windowEndMs) unreported.used = 0
    unreported.windowEndMs = this.#usage.windowEndMs(nowMs)
    unreported.used += cost
    return null
  }

  status(key: string, waitMs: number, priority: string | null, nowMs: number): LimitResult {
    return this.#usage.result(key, waitMs, reservedUnits(this.rule, this.size, priority), nowMs)
  }

  recordCheck(key: string, cost: number, status: LimitResult): void {
    const outcome = classifyCheck(this.rule, this.size, status)
    addToCheckStats(this.#unreported.get(key)!.stats, cost, status.allowed, outcome)
  }

  takeReports(countMax: number): readonly KeyUsageReport[] {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#lastReportMs < usageSyncIntervalMs(this.rule) / 2) return []
    const reports: KeyUsageReport[] = []
    const rowsMax = Math.ceil(CELLS_MAX / this.#usage.width)
    for (const [key, { stats, used, windowEndMs }] of this.#unreported) {
      if (reports.length >= Math.min(countMax, rowsMax)) return reports
      this.#unreported.delete(key)
      this.#reportAccount.add(-REPORT_BYTES - key.length)
      reports.push({ mode: 'eventual', limit: this.rule.name, key, stats, used, windowEndMs })
    }
    this.#lastReportMs = nowMs
    return reports
  }

  /**
   * Continues converting the cached usage after a rule change. Returns whether a conversion was in progress.
   */
  convertSome(nowMs: number): boolean {
    if (!this.#usage.isConverting) return false
    this.#usage.convertBatch(nowMs)
    return true
  }

  applySyncResult({ key }: KeyUsageReport, result: KeySyncResult, _sentMs: number, nowMs: number): void {
    if (result.mode !== 'eventual') return
    for (const row of result.rows) this.#usage.restore(row, nowMs)
    const unreported = this.#unreported.get(key)
    // Reapply the local usage that the leader has not received yet.
    if (unreported !== undefined && nowMs < unreported.windowEndMs)
      this.#usage.charge(key, unreported.used, nowMs)
  }
}
