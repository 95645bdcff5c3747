import type { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment } from '../../../base/environment.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import { addToCheckStats, type CheckStats, classifyCheck, emptyCheckStats } from '../checks/check-stats.ts'
import { createRuleMeter, type LimitRule, reservedUnits } from '../rules/limit-rule.ts'
import { grantUnitsMax, leaseMsOf } from '../state/outstanding-grants.ts'
import type { KeySyncResult, KeyUsageReport } from '../state/usage-sync.ts'
import type { LocalEvaluator } from './local-evaluator.ts'

/** Quota that this broker has leased from the leader for one key. */
interface LocalGrant {
  readonly id: number
  remaining: number
  used: number
  /** Monotonic time from which the grant may no longer be used. */
  readonly expiresAtMs: number
}

/** This broker's state for one key of a `leased` rate limit. All times are monotonic. */
interface LeasedKey {
  /** Active grants, oldest first. */
  grants: LocalGrant[]
  /** Expired or exhausted grants that have not been reported yet. */
  finishedGrants: { readonly id: number; readonly used: number }[]
  stats: CheckStats
  /**
   * The rate limit checks of this key since the last usage report to the leader, plus 1 if the key was busy
   * before that report.
   */
  checkCount: number
  requestedCost: number
  lastReportMs: number
  /** Size of the latest grant. Another grant is requested when less than half of this remains. */
  lastGrantUnits: number
  /**
   * Until this time, checks that no grant covers are rejected locally, because the leader reported the quota
   * as exhausted.
   */
  rejectUntilMs: number
  /**
   * Earliest monotonic time at which this broker may again urgently request rate limit quota for this key
   * from the leader.
   */
  nextRequestMs: number
  /** The key's quota status in the leader's last response, received at `statusAtMs`. */
  status: LimitResult
  statusAtMs: number
}

/** Estimated memory use of a key's state, excluding the key string. */
const KEY_BYTES = 600
/** How long before its expiry a grant from another cluster is replaced, which allows for two round trips. */
const REMOTE_RENEWAL_MS = 400
/** How often a key may request quota from another cluster, and the shortest period that predicts its demand. */
const REMOTE_REQUEST_MS = 100

/**
 * Evaluates a `leased` rate limit on a non-leader broker. It allows checks covered by quota that the leader
 * granted, and rejects checks if the leader just reported the quota as exhausted. Rarely checked keys and
 * limits too small to split get no grants, so their checks go to the leader.
 */
export class LeasedLimit implements LocalEvaluator {
  rule: LimitRule
  size: number
  readonly width = 1
  readonly #environment: Environment
  readonly #requestSync: () => void
  readonly #keys = new Map<string, LeasedKey>()
  /** The rate limit keys for which this broker must lease quota from the leader immediately. */
  readonly #urgentKeys = new Set<string>()
  #lastReportMs = 0
  readonly #account: ByteAccount
  readonly #isRemote: boolean

  /**
   * Creates the local evaluator of a `leased` rate limit. It calls `requestSync` when it needs quota from the
   * leader immediately. Takes ownership of the memory `account`; when it is full, checks of new keys go to
   * the leader. `isRemote` is true if the leader is in another cluster.
   */
  constructor(
    rule: LimitRule,
    environment: Environment,
    account: ByteAccount,
    requestSync: () => void,
    isRemote = false,
  ) {
    this.#isRemote = isRemote
    this.#account = account
    this.rule = rule
    this.size = createRuleMeter(rule).limit
    this.#environment = environment
    this.#requestSync = requestSync
  }

  updateRule(rule: LimitRule): void {
    this.rule = rule
    this.size = createRuleMeter(rule).limit
  }

  close(): void {
    this.#keys.clear()
    this.#account.clear()
  }

  get isIdle(): boolean {
    return this.#keys.size === 0
  }

  prepareCheck(key: string, cost: number, priority: string | null): boolean {
    // Only the leader has the total remaining quota.
    if (cost === 0 || reservedUnits(this.rule, this.size, priority) > 0) return false
    const nowMs = this.#environment.monotonicMs()
    let state = this.#keys.get(key)
    if (state === undefined) {
      const bytes = KEY_BYTES + key.length
      if (!this.#account.fits(bytes)) return false
      this.#account.add(bytes)
      state = createKeyState(nowMs)
      this.#keys.set(key, state)
    }
    state.checkCount++
    state.requestedCost += cost
    retireGrants(state, nowMs)
    const remaining = remainingUnits(state)
    const isLow =
      this.#lastingUnits(state, nowMs) - cost < state.lastGrantUnits / 2 && nowMs >= state.nextRequestMs
    if (isLow && state.checkCount > 1 && grantUnitsMax(this.size, this.#isRemote) > 0) {
      this.#urgentKeys.add(key)
      this.#requestSync()
    }
    return remaining >= cost || nowMs < state.rejectUntilMs
  }

  /** Returns the granted units that will not expire before another grant can arrive. */
  #lastingUnits(state: LeasedKey, nowMs: number): number {
    return remainingUnits(state, this.#isRemote ? nowMs + REMOTE_RENEWAL_MS : nowMs)
  }

  waitMs(key: string, cost: number): number {
    const state = this.#keys.get(key)!
    if (remainingUnits(state) >= cost) return 0
    if (cost > this.size) return Number.POSITIVE_INFINITY
    const nowMs = this.#environment.monotonicMs()
    return Math.max(
      1,
      this.#isRemote ? REMOTE_REQUEST_MS : state.rejectUntilMs - nowMs,
      state.statusAtMs + state.status.retryAfterMs - nowMs,
    )
  }

  charge(key: string, cost: number): null {
    const state = this.#keys.get(key)!
    let remaining = cost
    for (const grant of state.grants) {
      const part = Math.min(remaining, grant.remaining)
      grant.remaining -= part
      grant.used += part
      remaining -= part
    }
    return null
  }

  status(key: string, waitMs: number): LimitResult {
    const state = this.#keys.get(key)!
    const elapsedMs = this.#environment.monotonicMs() - state.statusAtMs
    return {
      allowed: waitMs === 0,
      remaining: state.status.remaining + remainingUnits(state),
      resetMs: Math.max(1, Math.ceil(state.status.resetMs - elapsedMs)),
      retryAfterMs: Math.ceil(waitMs),
    }
  }

  recordCheck(key: string, cost: number, status: LimitResult): void {
    const outcome = classifyCheck(this.rule, this.size, status)
    addToCheckStats(this.#keys.get(key)!.stats, cost, status.allowed, outcome)
  }

  takeReports(countMax: number): readonly KeyUsageReport[] {
    const nowMs = this.#environment.monotonicMs()
    const isReportDue = nowMs - this.#lastReportMs >= leaseMsOf(this.rule, this.#isRemote) / 2
    const reports: KeyUsageReport[] = []
    for (const key of isReportDue ? this.#keys.keys() : this.#urgentKeys) {
      if (reports.length === countMax) break
      const state = this.#keys.get(key)
      const report = state === undefined ? null : this.#buildReport(key, state, nowMs)
      if (report !== null) reports.push(report)
    }
    if (isReportDue && reports.length < countMax) this.#lastReportMs = nowMs
    this.#urgentKeys.clear()
    for (const { key } of reports) {
      // Move reported keys to the end, so that other keys go first next time.
      const state = this.#keys.get(key)!
      this.#keys.delete(key)
      this.#keys.set(key, state)
    }
    return reports
  }

  /**
   * Returns a key's usage report, or null if there is nothing to report. Evicts the key if it is also idle.
   */
  #buildReport(key: string, state: LeasedKey, nowMs: number): KeyUsageReport | null {
    retireGrants(state, nowMs)
    const { stats, finishedGrants, checkCount, requestedCost } = state
    const syncMs = leaseMsOf(this.rule, this.#isRemote)
    const isExhausted = nowMs < state.rejectUntilMs
    const heldUnits = remainingUnits(state)
    const periodMs = Math.max(nowMs - state.lastReportMs, this.#isRemote ? REMOTE_REQUEST_MS : syncMs / 2)
    const demand = Math.ceil((requestedCost * syncMs) / periodMs) - this.#lastingUnits(state, nowMs)
    const requestedUnits = checkCount > 1 && (this.#isRemote || !isExhausted) ? Math.max(0, demand) : 0
    state.checkCount = checkCount > 1 ? 1 : 0
    state.requestedCost = 0
    state.lastReportMs = nowMs
    if (requestedUnits === 0 && finishedGrants.length === 0 && stats.usedCost + stats.rejectedCost === 0) {
      if (checkCount === 0 && heldUnits === 0 && !isExhausted) {
        this.#keys.delete(key)
        this.#account.add(-KEY_BYTES - key.length)
      }
      return null
    }
    state.stats = emptyCheckStats()
    state.finishedGrants = []
    return { mode: 'leased', limit: this.rule.name, key, stats, finishedGrants, heldUnits, requestedUnits }
  }

  applySyncResult({ key }: KeyUsageReport, result: KeySyncResult, sentMs: number): void {
    const state = this.#keys.get(key)
    if (result.mode !== 'leased' || state === undefined) return
    const { grant, status } = result
    const nowMs = this.#environment.monotonicMs()
    const syncMs = leaseMsOf(this.rule, this.#isRemote)
    state.status = status
    state.statusAtMs = nowMs
    if (grant !== null) {
      // Measure the TTL from when the request was sent, so that the grant expires before the leader's window
      // ends.
      state.grants.push({ id: grant.id, remaining: grant.amount, used: 0, expiresAtMs: sentMs + grant.ttlMs })
      state.lastGrantUnits = grant.amount
    } else state.nextRequestMs = nowMs + (this.#isRemote ? REMOTE_REQUEST_MS : syncMs / 4)
    // An exhausted key keeps requesting quota from another cluster, so that its checks need not go there.
    if (this.#isRemote) state.rejectUntilMs = status.allowed ? 0 : nowMs + REMOTE_RENEWAL_MS
    else if (!status.allowed)
      state.rejectUntilMs = nowMs + Math.min(syncMs, Math.max(syncMs / 4, status.retryAfterMs))
  }
}

const INITIAL_STATUS: LimitResult = { allowed: true, remaining: 0, resetMs: 0, retryAfterMs: 0 }

function createKeyState(nowMs: number): LeasedKey {
  return {
    grants: [],
    finishedGrants: [],
    stats: emptyCheckStats(),
    checkCount: 0,
    requestedCost: 0,
    lastReportMs: nowMs,
    lastGrantUnits: 0,
    rejectUntilMs: 0,
    nextRequestMs: 0,
    status: INITIAL_STATUS,
    statusAtMs: 0,
  }
}

/** Returns the unused units of a key's grants, or of those that are still valid at `atMs`. */
function remainingUnits({ grants }: LeasedKey, atMs = Number.NEGATIVE_INFINITY): number {
  return grants.reduce((sum, { remaining, expiresAtMs }) => sum + (expiresAtMs > atMs ? remaining : 0), 0)
}

/** Moves exhausted and expired grants to `finishedGrants`, for the next report. */
function retireGrants(state: LeasedKey, nowMs: number): void {
  const isFinished = ({ remaining, expiresAtMs }: LocalGrant) => remaining === 0 || nowMs >= expiresAtMs
  if (!state.grants.some(isFinished)) return
  for (const { id, used } of state.grants.filter(isFinished)) state.finishedGrants.push({ id, used })
  state.grants = state.grants.filter((grant) => !isFinished(grant))
}
