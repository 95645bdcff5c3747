import type { ByteAccount } from '../../../base/byte-account.ts'
import { addTo } from '../../../base/collections.ts'
import { type LimitRule, usageSyncIntervalMs } from '../rules/limit-rule.ts'

/** The leader's record of quota that it leased to a broker for one key. */
interface OutstandingGrant {
  readonly key: string
  readonly amount: number
  /** The end of the window that the grant belongs to, or Infinity if the limit has no fixed windows. */
  readonly windowEndMs: number
  readonly grantedAtMs: number
  /** If the broker has not reported by this time, the grant counts as fully used. */
  readonly reportDeadlineMs: number
}

/**
 * The fraction of a limit that one broker may hold. It is small because the quota is lost if the broker
 * fails.
 */
const GRANT_FRACTION_MAX = 0.02
/** The fraction for a broker of another cluster, whose quota must last for several slow round trips. */
const REMOTE_GRANT_FRACTION_MAX = 0.2
const REMOTE_LEASE_MS_MIN = 1_000

/** Returns how long a broker may use a grant. `isRemote` is true for a broker of another cluster. */
export function leaseMsOf(rule: LimitRule, isRemote: boolean): number {
  return Math.max(usageSyncIntervalMs(rule), isRemote ? REMOTE_LEASE_MS_MIN : 0)
}

/**
 * Returns the maximum units of a key's quota that one broker may lease from a limit of this size. If 0, the
 * leader decides every check.
 */
export function grantUnitsMax(size: number, isRemote = false): number {
  return Math.floor(size * (isRemote ? REMOTE_GRANT_FRACTION_MAX : GRANT_FRACTION_MAX))
}

/** Maximum outstanding grants per limit. */
const GRANTS_MAX = 10_000
/** Estimated memory use of a grant, excluding its key. */
const GRANT_BYTES = 250

/**
 * Tracks the quota of a rate limit that brokers have leased and not yet reported on. These units are
 * unavailable to other checks. Not persisted.
 */
export class OutstandingGrants {
  readonly #grants = new Map<number, OutstandingGrant>()
  readonly #reservedByKey = new Map<string, number>()
  readonly #memory: ByteAccount

  constructor(memory: ByteAccount) {
    this.#memory = memory
  }

  isFull(key: string): boolean {
    return this.#grants.size >= GRANTS_MAX || !this.#memory.fits(GRANT_BYTES + key.length)
  }

  /** Returns the total units of a key's quota that are leased to brokers. */
  reserved(key: string): number {
    return this.#reservedByKey.get(key) ?? 0
  }

  add(id: number, grant: OutstandingGrant): void {
    this.remove(id)
    this.#grants.set(id, grant)
    this.#memory.add(GRANT_BYTES + grant.key.length)
    addTo(this.#reservedByKey, grant.key, grant.amount)
  }

  /** Removes and returns a grant, or returns null if the ID is unknown. */
  remove(id: number): OutstandingGrant | null {
    const grant = this.#grants.get(id)
    if (grant === undefined) return null
    this.#grants.delete(id)
    this.#memory.add(-GRANT_BYTES - grant.key.length)
    addTo(this.#reservedByKey, grant.key, -grant.amount)
    return grant
  }

  /**
   * Removes and returns the oldest grant if its report is overdue or the clock moved back to before it was
   * granted. Otherwise returns null.
   */
  removeOverdue(nowMs: number): OutstandingGrant | null {
    for (const [id, { grantedAtMs, reportDeadlineMs }] of this.#grants)
      return reportDeadlineMs <= nowMs || nowMs < grantedAtMs ? this.remove(id) : null
    return null
  }
}
