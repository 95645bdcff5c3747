import { setNewest } from '../../../base/collections.ts'
import type { StoredRow } from '../../../base/rate/keyed-limit.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import type { StateMap } from '../../../state-machine/state-map.ts'
import type { CheckStats } from '../checks/check-stats.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { LeaderLimit, QuotaGrant } from './leader-limit-state.ts'

/**
 * One key's usage since the previous report, sent to the leader by a broker that decides rate limit checks
 * locally.
 */
export type KeyUsageReport = { readonly limit: string; readonly key: string; readonly stats: CheckStats } & (
  | {
      readonly mode: 'leased'
      /** Quota grants that expired or were exhausted, with the units used from each. */
      readonly finishedGrants: readonly { readonly id: number; readonly used: number }[]
      /** Granted units that the broker has not used yet. `requestedUnits` is how many more it could use. */
      readonly heldUnits: number
      readonly requestedUnits: number
    }
  /**
   * The usage report for one key of an `eventual` rate limit: the broker allowed `used` units in the window
   * that ends at `windowEndMs`.
   */
  | { readonly mode: 'eventual'; readonly used: number; readonly windowEndMs: number }
)

/** The leader's response to the usage report for one key. */
export type KeySyncResult =
  /**
   * The leader's response for one key of a `leased` rate limit: any quota granted to the broker, and the
   * key's `status` for a cost of 1, excluding the granted units.
   */
  | { readonly mode: 'leased'; readonly grant: QuotaGrant | null; readonly status: LimitResult }
  /** The leader's usage state for the key, including all reports so far. */
  | { readonly mode: 'eventual'; readonly rows: readonly StoredRow[] }

/**
 * A broker's request to the leader of a rate limit domain. It reports locally decided usage and fetches
 * changed rules.
 */
export interface UsageSyncRequest {
  /** Identifies the sender's cache of this domain. Unique across brokers and restarts. */
  readonly sessionId: string
  /** Increases with each new request. A retry reuses the number, so that the leader can deduplicate it. */
  readonly sequence: number
  /** The version of the sender's cached rules, or null if it has none. */
  readonly version: string | null
  readonly keys: readonly KeyUsageReport[]
  /** The user who sent the request, if it comes from a broker of another cluster. */
  readonly remoteUser?: string
}

/** A rate limit as another broker needs it to decide checks locally. */
export interface SyncedRule {
  readonly rule: LimitRule
  /** The `overrideHash` of each key that only the leader may decide. Empty for a `strict` limit. */
  readonly overrideHashes: readonly number[]
}

/** Returns the description of a rate limit that other brokers cache. */
export function syncedRuleOf({ rule, overrides }: LeaderLimit): SyncedRule {
  const isStrict = (rule.mode ?? 'strict') === 'strict'
  return { rule, overrideHashes: isStrict || overrides === null ? [] : overrides.hashes() }
}

/**
 * The leader's response to a usage sync: its clock, the rules if they changed, and a result per reported key.
 */
export interface UsageSyncResponse {
  /** The leader's current time, by which all limits are evaluated. */
  readonly nowMs: number
  readonly version: string
  /** Whether the domain is partitioned by key. */
  readonly isByKey: boolean
  /** All rules of the domain, or null if the requester's version is current. */
  readonly rules: readonly SyncedRule[] | null
  /**
   * One result per reported key, or null if the key has an override, or its limit was deleted, recreated or
   * changed to another mode.
   */
  readonly keyResults: readonly (KeySyncResult | null)[]
}

/** Maximum sessions tracked for deduplication. A broker has one session per cached domain. */
const SESSIONS_MAX = 10_000
/** Other clusters have separate sessions for each user, so that none can use or evict those of another. */
const REMOTE_SESSIONS_MAX = 1_000
const REMOTE_USERS_MAX = 256

/** Handles brokers' rate limit usage reports on the leader. A retried report is counted only once. */
export class UsageSyncHandler {
  /** The highest sequence number received, by session ID. */
  readonly #lastSequences = new Map<string, number>()
  readonly #lastSequencesByUser = new Map<string, Map<string, number>>()
  /** The ID for the next grant of rate limit quota to a broker. Null until the first request. */
  #nextGrantId: number | null = null

  /**
   * Applies a broker's usage reports and returns a result per key. `knownRevision` is the last rule change
   * that the broker has seen; reports for limits created later are ignored.
   */
  handle(
    limits: StateMap<string, LeaderLimit>,
    { sessionId, sequence, keys, remoteUser }: UsageSyncRequest,
    knownRevision: number,
    nowMs: number,
    random: () => number,
  ): readonly (KeySyncResult | null)[] {
    const isRemote = remoteUser !== undefined
    const sequences = isRemote
      ? (this.#lastSequencesByUser.get(remoteUser) ?? new Map<string, number>())
      : this.#lastSequences
    if (isRemote) setNewest(this.#lastSequencesByUser, remoteUser, sequences, REMOTE_USERS_MAX)
    const lastSequence = sequences.get(sessionId) ?? 0
    // A retried request may arrive after later requests.
    const isNew = sequence > lastSequence
    setNewest(
      sequences,
      sessionId,
      Math.max(lastSequence, sequence),
      isRemote ? REMOTE_SESSIONS_MAX : SESSIONS_MAX,
    )
    // Start at a random ID to avoid collisions with another leader's grants.
    this.#nextGrantId ??= Math.floor(random() * 2 ** 52)
    return keys.map((report) => {
      const limit = limits.get(report.limit)
      if (limit === undefined || limit.createdRevision > knownRevision) return null
      if (isNew) applyReport(limit, report, nowMs)
      if (limit.rule.mode !== report.mode || limit.overrideOf(report.key) !== undefined) return null
      if (report.mode === 'eventual') return { mode: 'eventual', rows: limit.usage.rowsOf(report.key, nowMs) }
      const { key, requestedUnits, heldUnits } = report
      const grant = limit.grantQuota(this.#nextGrantId!++, key, requestedUnits, heldUnits, nowMs, isRemote)
      const waitMs = limit.waitMs(key, 1, null, nowMs)
      return { mode: 'leased', grant, status: limit.status(key, waitMs, null, nowMs) }
    })
  }
}

/** Charges the usage that a broker reported and adds it to the limit's statistics. */
function applyReport(limit: LeaderLimit, report: KeyUsageReport, nowMs: number): void {
  const { key } = report
  limit.mergeStats(key, report.stats, nowMs)
  if (report.mode === 'leased') limit.settleGrants(key, report.finishedGrants, nowMs)
  else if (nowMs < report.windowEndMs) limit.addUsage(key, report.used, nowMs)
}
