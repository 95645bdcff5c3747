import { ANONYMOUS, type ScopeRule } from './access-control.ts'
import type { Permission } from './permissions.ts'

/**
 * The principal that last saved a stored definition (a limit, webhook, schedule or topic config). A service
 * acts with this principal's current permissions (ADR 45). Plain data, so that it can be stored in a log and
 * forwarded between brokers. A definition without an owner belongs to `User:ANONYMOUS`.
 */
export interface Owner {
  /** The user name, without `User:`. */
  readonly name: string
  /**
   * The client address from which the definition (such as a webhook or schedule) was saved. ACLs for a
   * specific host are matched against it.
   */
  readonly clientHost: string
  /**
   * Set if an API key saved the definition (such as a webhook or schedule): the part of the key's permissions
   * that the definition needs.
   */
  readonly scope?: readonly ScopeRule[]
  /**
   * Distinguishes the user from a later one with the same name. Absent for users that the cluster does not
   * store (JWT, mTLS).
   */
  readonly accountId?: string
}

/** Returns whether two owners have the same permissions, now and later. */
export function isSameOwner(a: Owner | undefined, b: Owner | undefined): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

/**
 * Returns the HTTP response fields `owner` and `blocked_reason` of a stored definition. A field without a
 * value is omitted.
 */
export function ownershipFields(
  owner: Owner | undefined,
  denial: string | null = null,
): { readonly owner?: string; readonly blocked_reason?: string } {
  return {
    ...(owner === undefined || owner.name === ANONYMOUS.name ? {} : { owner: owner.name }),
    ...(denial === null ? {} : { blocked_reason: denial }),
  }
}

/**
 * Returns the permissions required on a topic that a service writes to and creates on demand. `create` is
 * needed only while the topic is missing.
 */
export function autoCreatedTopicPermissions(name: string): readonly Permission[] {
  return [
    { operation: 'write', type: 'topic', name },
    { operation: 'create', type: 'topic', name },
  ]
}
