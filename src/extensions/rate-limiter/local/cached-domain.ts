import { ByteAccount } from '../../../base/byte-account.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import { withTimeout } from '../../../base/timing.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../../state-machine/service/service-port.ts'
import {
  type CheckResult,
  estimateCheckWork,
  evaluateCheck,
  type MatchableLimit,
  matchDescriptor,
  namedLevels,
  resolveLevels,
} from '../checks/evaluate-check.ts'
import type { LimitCheck, LimitCheckTarget } from '../checks/limit-check.ts'
import { ENVOY_COUNTERS_NAME } from '../envoy/imported-rule.ts'
import { compileMatcher } from '../rules/descriptor-matcher.ts'
import { THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import { overrideHash } from '../rules/limit-override.ts'
import { type LimitRule, usageSyncIntervalMs } from '../rules/limit-rule.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import type { KeyUsageReport, SyncedRule, UsageSyncRequest, UsageSyncResponse } from '../state/usage-sync.ts'
import { EventualLimit } from './eventual-limit.ts'
import { LeasedLimit } from './leased-limit.ts'
import type { LocalEvaluator } from './local-evaluator.ts'

/** The channel to a domain's leader in another cluster. */
interface RemoteLeader {
  sync(request: UsageSyncRequest): Promise<UsageSyncResponse | Rejected>
}

/** Dependencies of a `CachedDomain`. */
export interface DomainOptions {
  readonly port: ServicePort<LimiterCommand, LimiterReply>
  readonly environment: Environment
  /**
   * Identifies this broker's cache of a rate limit domain in its usage reports to the leader. Unique across
   * brokers and restarts.
   */
  readonly sessionId: string
  /** The domain's memory account for cached usage. `reportAccount` covers unreported usage. */
  readonly account: ByteAccount
  readonly reportAccount: ByteAccount
  /** Replaces `port` if the domain's home is another cluster. */
  readonly remote?: RemoteLeader
}

/** A rate limit whose rule this broker has fetched from the leader. */
interface CachedLimit extends MatchableLimit {
  /**
   * Decides this rate limit's checks on this broker. Null for a `strict` limit, which only the leader
   * evaluates.
   */
  readonly evaluator: LocalEvaluator | null
  /** The number of values stored locally per key, used to estimate the work of a check. */
  readonly width: number
  /** The hashes of the keys that have an override, and that only the leader decides. Null if there are none. */
  readonly overrideHashes: ReadonlySet<number> | null
}

/** Interval at which the rules are refreshed while checks keep arriving. */
const RULES_REFRESH_MS = 500
/** How long cached rules stay valid without a refresh. */
const RULES_TTL_MS = 1_000
/** Delay before retrying a failed sync with the leader. */
const RETRY_MS = 100
/** How long checks wait for another partition's copy of the rules. */
const COPY_TIMEOUT_MS = 250
/** Maximum keys per sync request, which keeps the leader's work to a few milliseconds. */
const REPORTS_MAX = 1_000
/** How long after the last check undelivered usage reports are retained. */
const IDLE_TIMEOUT_MS = 60_000

/**
 * A non-leader broker's cache of the rate limits in one domain. It decides checks locally if it can, and
 * syncs rules and usage with the leader, one request at a time.
 */
export class CachedDomain {
  /** Whether the domain is partitioned by key. Only a hint, because each partition verifies its checks. */
  isByKey: boolean
  readonly #name: string
  readonly #options: DomainOptions
  #limits: ReadonlyMap<string, CachedLimit> = new Map()
  /** The limits that this broker evaluates locally. */
  #evaluators: readonly LocalEvaluator[] = []
  /** Interval at which the limits are polled for usage reports. */
  #tickIntervalMs = RULES_REFRESH_MS
  #version: string | null = null
  /** The leader's clock minus the local monotonic clock. */
  #clockOffsetMs = 0
  #sequence = 0
  /** Reports that were sent but got no response. They are resent unchanged. */
  #unacknowledged: readonly KeyUsageReport[] | null = null
  /** Round-robin position of the next limit to collect reports from. */
  #reportCursor = 0
  #isSyncInFlight = false
  /**
   * Whether a key needs a quota grant immediately. The sync then starts at the end of the event loop
   * iteration.
   */
  #needsUrgentSync = false
  #isUrgentSyncScheduled = false
  #timer: Timer | null = null
  #lastCheckMs = 0
  #lastTickMs = Number.NEGATIVE_INFINITY
  /** Monotonic time of the last sync request to the leader. */
  #lastRequestMs = Number.NEGATIVE_INFINITY
  #lastResponseMs = Number.NEGATIVE_INFINITY
  #work = 0
  /** Whether the last sync with the leader failed. */
  #hasFailed = false
  #hasReplaces = false
  #isClosed = false
  #copyFetch: { readonly sentMs: number; readonly done: Promise<unknown> } | null = null

  constructor(name: string, options: DomainOptions) {
    this.isByKey = name === THROTTLE_DOMAIN
    this.#name = name
    this.#options = options
  }

  /**
   * Whether the domain can be evicted from the cache: it has no limits, or it has had no recent checks and
   * has nothing left to report.
   */
  get isIdle(): boolean {
    if (this.#limits.size === 0) return true
    const isBusy = this.#isSyncInFlight || this.#timer !== null
    return !isBusy && this.#options.environment.monotonicMs() - this.#lastCheckMs >= IDLE_TIMEOUT_MS
  }

  /** Stops syncing, and releases the memory charged for the domain's limits. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const limit of this.#evaluators) limit.close()
  }

  /** The estimated current time on the leader's clock. */
  get nowMs(): number {
    // Round so that floating-point error cannot put the result before the time that the leader reported.
    return Math.round(this.#options.environment.monotonicMs() + this.#clockOffsetMs)
  }

  /** Records that a check arrived, and starts or schedules a sync to keep the cache fresh. */
  markActive(): void {
    const nowMs = this.#options.environment.monotonicMs()
    this.#lastCheckMs = nowMs
    if (this.#isSyncInFlight || this.#timer !== null) return
    const delayMs = this.#lastTickMs + this.#tickIntervalMs - nowMs
    if (delayMs <= 0) void this.#sync()
    else this.#scheduleSync(delayMs)
  }

  /** Returns and resets the work units spent on local checks; see `estimateCheckWork`. */
  takeWork(): number {
    const work = this.#work
    this.#work = 0
    return work
  }

  /** Whether the domain has `leased` or `eventual` limits. */
  get hasLocalLimits(): boolean {
    return this.#evaluators.length > 0
  }

  /** Returns the key that a check uses according to the cached rules, or any of its values if they have none. */
  keyOf(target: LimitCheckTarget): string {
    if (target.kind === 'levels' && !this.#hasReplaces) return target.levels[0]!.key
    const levels = resolveLevels(this.#limits, target)
    this.#work += estimateCheckWork(target, levels, this.#limits.size)
    if (typeof levels !== 'string' && levels.length > 0) return levels[0]!.key
    return target.kind === 'levels' ? target.levels[0]!.key : (Object.values(target.descriptor)[0] ?? '')
  }

  /**
   * Fetches the rules from the other partition that responds first, in case the domain is partitioned by key. Call
   * it if the home partition is unavailable.
   */
  fetchCopy(): Promise<unknown> {
    const { port, environment, sessionId } = this.#options
    const sentMs = environment.monotonicMs()
    if (this.#copyFetch !== null && sentMs - this.#copyFetch.sentMs < RULES_REFRESH_MS)
      return this.#copyFetch.done
    const command = {
      kind: 'sync-usage',
      domain: this.#name,
      sessionId,
      sequence: 0,
      version: null,
      keys: [],
    } as const
    const others = port.allPartitions.filter((partition) => partition !== port.partitionOf(this.#name))
    const replies = others.map(async (partition) => {
      const reply = await port.submit(partition, command)
      if (!('keyResults' in reply)) return Promise.reject(reply)
      if (reply.isByKey) this.#applyResponse(reply, [], sentMs)
    })
    const done = withTimeout(
      environment,
      COPY_TIMEOUT_MS,
      Promise.any(replies).catch(() => {}),
      null,
    )
    this.#copyFetch = { sentMs, done }
    return done
  }

  /** Decides a check locally, or returns null if it must be forwarded to the leader. */
  decide(check: LimitCheck): CheckResult | null {
    const result = check.action.kind === 'check' && this.#isCacheUsable() ? this.#decide(check) : null
    if (this.#needsUrgentSync && !this.#isSyncInFlight && !this.#isUrgentSyncScheduled) {
      // Defer the sync so that it includes all checks of this event loop iteration.
      this.#isUrgentSyncScheduled = true
      this.#options.environment.defer(() => {
        this.#isUrgentSyncScheduled = false
        void this.#sync()
      })
    }
    return result
  }

  /**
   * Returns whether the cache may decide checks: it was refreshed within the last second, or the leader is
   * not responding. The cache of another cluster's domain is refreshed even without checks.
   */
  #isCacheUsable(): boolean {
    if (this.#options.remote !== undefined) return this.#version !== null && !this.#isClosed
    const nowMs = this.#options.environment.monotonicMs()
    if (nowMs - this.#lastResponseMs < RULES_TTL_MS) return true
    const sinceRequestMs = nowMs - this.#lastRequestMs
    return (
      (this.#hasFailed && sinceRequestMs < RULES_TTL_MS) ||
      (this.#isSyncInFlight && sinceRequestMs > RULES_REFRESH_MS)
    )
  }

  #decide(check: LimitCheck): CheckResult | null {
    // Only the leader evaluates imported limits, and it needs all descriptors of a request.
    if (check.target.kind === 'descriptor' && this.#limits.has(ENVOY_COUNTERS_NAME)) return null
    const matched = resolveLevels(this.#limits, check.target)
    this.#work += estimateCheckWork(check.target, matched, this.#limits.size)
    if (typeof matched === 'string' || (matched.length === 0 && this.#options.remote === undefined))
      return null
    const levels: { readonly limit: LocalEvaluator; readonly key: string }[] = []
    for (const { limit, key } of matched) {
      if (limit.evaluator === null || limit.overrideHashes?.has(overrideHash(key)) === true) return null
      levels.push({ limit: limit.evaluator, key })
    }
    // Do not short-circuit: every limit must register the check.
    const undecided = levels.filter(({ limit, key }) => !limit.prepareCheck(key, check.cost, check.priority))
    return undecided.length > 0 ? null : evaluateCheck(levels, check, this.nowMs)
  }

  /** Returns whether any cached limit that applies to the target has `on_error: deny`. */
  deniesOnError(target: LimitCheckTarget): boolean {
    // An unknown limit name must not hide the settings of the other limits.
    const matched =
      target.kind === 'levels'
        ? target.levels.flatMap(({ name, key }) => {
            const named = this.#limits.get(name)
            return named === undefined ? [] : namedLevels(this.#limits, named, key).map(({ limit }) => limit)
          })
        : [
            ...matchDescriptor(this.#limits, target.descriptor).map(({ limit }) => limit),
            this.#limits.get(ENVOY_COUNTERS_NAME),
          ]
    return matched.some((limit) => limit?.rule.on_error === 'deny')
  }

  #scheduleSync(delayMs: number): void {
    this.#timer = this.#options.environment.setTimer(delayMs, () => {
      this.#timer = null
      void this.#sync()
    })
  }

  async #sync(): Promise<void> {
    if (this.#isSyncInFlight || this.#isClosed) return
    const { port, remote, environment, sessionId } = this.#options
    this.#timer?.cancel()
    this.#timer = null
    this.#needsUrgentSync = false
    const sentMs = environment.monotonicMs()
    this.#lastTickMs = sentMs
    if (this.#unacknowledged === null) {
      const reports = this.#collectReports()
      if (reports.length === 0 && sentMs - this.#lastRequestMs < RULES_REFRESH_MS) {
        this.#scheduleNextTick()
        return
      }
      this.#unacknowledged = reports
      this.#sequence++
    }
    const keys = this.#unacknowledged
    this.#lastRequestMs = sentMs
    this.#isSyncInFlight = true
    const request = { sessionId, sequence: this.#sequence, version: this.#version, keys }
    const reply = await (remote?.sync(request) ??
      port.submit(this.#name, { kind: 'sync-usage', domain: this.#name, ...request }))
    this.#isSyncInFlight = false
    if (this.#isClosed) return
    const nowMs = environment.monotonicMs()
    if (isRejected(reply) || !('keyResults' in reply)) {
      this.#hasFailed = true
      if (keys.length > 0 && nowMs - this.#lastCheckMs < IDLE_TIMEOUT_MS) this.#scheduleSync(RETRY_MS)
      else this.#unacknowledged = null
      return
    }
    this.#hasFailed = false
    this.#lastResponseMs = nowMs
    this.#unacknowledged = null
    try {
      this.#applyResponse(reply, keys, sentMs)
    } catch (error) {
      // Values from another cluster must not stop the broker. Checks go there until the rules are fetched again.
      if (remote === undefined) throw error
      this.#version = null
    }
    if (this.#needsUrgentSync || keys.length === REPORTS_MAX) void this.#sync()
    else this.#scheduleNextTick()
  }

  /** Collects up to `REPORTS_MAX` usage reports. The next call continues with the next limit. */
  #collectReports(): readonly KeyUsageReport[] {
    const reports: KeyUsageReport[] = []
    for (let count = 0; count < this.#evaluators.length && reports.length < REPORTS_MAX; count++) {
      const limit = this.#evaluators[this.#reportCursor++ % this.#evaluators.length]!
      reports.push(...limit.takeReports(REPORTS_MAX - reports.length))
    }
    return reports
  }

  /** Schedules the next sync if any limit may have something to report by then. */
  #scheduleNextTick(): void {
    if (!this.#evaluators.every(({ isIdle }) => isIdle)) this.#scheduleSync(this.#tickIntervalMs)
  }

  #applyResponse(
    { nowMs, version, isByKey, rules, keyResults }: UsageSyncResponse,
    keys: readonly KeyUsageReport[],
    sentMs: number,
  ): void {
    this.isByKey = isByKey
    this.#clockOffsetMs = nowMs - this.#options.environment.monotonicMs()
    // Apply the rules first, because the returned usage rows use the layout of the new rules.
    if (rules !== null) this.#applyRules(version, rules)
    this.#evaluators.some((limit) => limit instanceof EventualLimit && limit.convertSome(nowMs))
    for (const [index, report] of keys.entries()) {
      const result = keyResults[index]
      if (result !== null && result !== undefined)
        this.#limits.get(report.limit)?.evaluator?.applySyncResult(report, result, sentMs, nowMs)
    }
  }

  #applyRules(version: string, rules: readonly SyncedRule[]): void {
    this.#version = version
    this.#hasReplaces = rules.some(({ rule }) => rule.replaces !== undefined)
    const previous = this.#limits
    this.#limits = new Map(
      rules.map((synced) => [synced.rule.name, this.#createLimit(synced, previous.get(synced.rule.name))]),
    )
    const evaluators = new Set([...this.#limits.values()].flatMap((limit) => limit.evaluator ?? []))
    for (const limit of this.#evaluators) if (!evaluators.has(limit)) limit.close()
    this.#evaluators = [...evaluators]
    this.#tickIntervalMs = Math.min(
      RULES_REFRESH_MS,
      ...this.#evaluators.map(({ rule }) => usageSyncIntervalMs(rule) / 2),
    )
  }

  /**
   * Creates the cache entry for a rule. Keeps the previous entry's per-key state if the mode is unchanged.
   */
  #createLimit({ rule, overrideHashes: hashes }: SyncedRule, previous: CachedLimit | undefined): CachedLimit {
    // Usage rows from another cluster are untrusted, so they are never converted to a changed rule.
    const isDropped =
      this.#options.remote !== undefined &&
      rule.mode === 'eventual' &&
      JSON.stringify(previous?.rule) !== JSON.stringify(rule)
    const retained = previous?.rule.mode === rule.mode && !isDropped ? previous?.evaluator : null
    retained?.updateRule(rule, this.nowMs)
    const evaluator = retained ?? this.#createEvaluator(rule)
    const overrideHashes = hashes.length === 0 ? null : new Set(hashes)
    return {
      rule,
      evaluator,
      width: evaluator?.width ?? 0,
      keyOf: compileMatcher(rule.match),
      overrideHashes,
    }
  }

  #createEvaluator(rule: LimitRule): LocalEvaluator | null {
    const { environment } = this.#options
    const account = new ByteAccount(Number.POSITIVE_INFINITY, this.#options.account)
    const reportAccount = new ByteAccount(Number.POSITIVE_INFINITY, this.#options.reportAccount)
    if (rule.mode === 'eventual') return new EventualLimit(rule, environment, account, reportAccount)
    if (rule.mode !== 'leased') return null
    const requestSync = () => {
      this.#needsUrgentSync = true
    }
    return new LeasedLimit(rule, environment, reportAccount, requestSync, this.#options.remote !== undefined)
  }
}
