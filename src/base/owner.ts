import type { Operation, ResourceType } from './access.ts'

/** One rule of an API key's scope: an operation on the resources that match a pattern. */
export interface ScopeRule {
  readonly type: ResourceType
  readonly pattern: 'literal' | 'prefixed'
  readonly name: string
  readonly operation: Operation | 'all'
}

/**
 * The principal that last saved a stored definition (a limit, webhook, schedule or topic config). A service acts with this principal's
 * current permissions. Plain data, so that it can be stored in a log and forwarded between brokers.
 */
export interface Owner {
  /** The user name, without `User:`. */
  readonly name: string
  /** The address that the definition was saved from. ACLs for a specific host are matched against it. */
  readonly clientHost: string
  /** The scope of the API key that saved the definition. Absent: the user's permissions are not narrowed. */
  readonly scope?: readonly ScopeRule[]
  /** Distinguishes the user from a later one with the same name. Absent for users that the cluster does not store (JWT, mTLS). */
  readonly accountId?: string
}
