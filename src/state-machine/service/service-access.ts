import type { Uuid } from '../../base/uuid.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import type { Operation, Principal, ResourceType } from '../../model/security/access-control.ts'
import type { Owner } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'

/**
 * The identity of a built-in service when it acts on its own behalf. It can access only that service's
 * internal topics.
 */
export const SERVICE_ACTOR = 'service'

/**
 * The identity on whose behalf a service accesses a topic: the service itself, or the owner of a definition
 * such as a schedule or webhook. Undefined means `User:ANONYMOUS`.
 */
export type Actor = Owner | undefined | typeof SERVICE_ACTOR

/**
 * Returns why a definition (such as a schedule or webhook) is paused. Returns null if its owner has all
 * permissions that `permissionsOf` lists and no target topic has `fence.required`.
 *
 * The result is cached by the identity of `definition` until permissions or topic configs change, so
 * `definition` must be immutable.
 */
export type DenialOf = <Definition extends object>(
  owner: Owner | undefined,
  definition: Definition,
  permissionsOf: (definition: Definition) => readonly Permission[],
) => string | null

/** The reason that `DenialOf` returns for every owner while the broker's ACLs may be out of date. */
export const STALE_ACLS_REASON = 'the broker cannot confirm with the controller that its ACLs are current'

/**
 * The name of a definition (such as a schedule or webhook) and why it is paused, or null if it is not paused.
 */
export type DefinitionStatus = readonly [name: string, denial: string | null]

/**
 * The parts of an HTTP request that are needed to authorize saving a definition, such as a schedule or
 * webhook.
 */
export type DefinitionRequest = Pick<HttpRequest, 'principal' | 'clientHost' | 'isAllowed' | 'isVisible'>

/** Supports a state machine that authorizes client requests itself, as the Redis keyspace does for scripts. */
export interface ClientAccess {
  /** Returns `ServiceAccess.version`. */
  version(): number
  /** Records the decision on a request in the audit log and the metrics. */
  audit(client: Owner, permission: Permission, isAllowed: boolean): void
  /** Returns whether the ACLs may exclude names from a prefix on which the client is allowed the operation. */
  hasExclusions(client: Owner, operation: Operation, type: ResourceType): boolean
  /** Returns whether a deny rule applies. Check it if a permission on one resource gives access to another. */
  hasDenyRule(client: Owner | undefined, permission: Permission): boolean
  /** Returns a hash that identifies a client's API key or stored password, or undefined for another credential. */
  credentialIdOf(principal: Principal): string | undefined
  /** Returns whether a user still has the credential with this ID. */
  hasCredential(user: string, credentialId: string): boolean
}

/** Authorizes the work that a built-in service does on behalf of the users who configured it (ADR 45). */
export interface ServiceAccess {
  /** Changes whenever an authorization result may have changed. */
  readonly version: number
  /**
   * Checks that the client has the permissions that a definition needs, and returns the owner to store with
   * it.
   * @throws ProblemError with status 403 if a permission is missing, or 409 if a target topic has
   * `fence.required`
   */
  authorize(request: DefinitionRequest, permissions: readonly Permission[]): Owner | undefined
  readonly denialOf: DenialOf
  readonly clientAccess: ClientAccess
  /** Returns why the service may not process the records of a source topic, or null if it may. */
  sourceDenial(topicId: Uuid): string | null
  /**
   * Like `sourceDenial`, but only for topics whose source config was removed. Returns null for current
   * sources, whose denials the source readers report.
   */
  readonly formerSourceDenial: (topicId: Uuid) => string | null
  sourceOwner(topicId: Uuid): Owner | undefined
  mayRead(actor: Actor, topicId: Uuid): boolean
  mayWrite(actor: Actor, topic: string): boolean
  mayCreate(actor: Actor, topic: string): boolean
}

/** The authorization checks that a state machine uses to find its paused definitions. */
export type DenialChecks = Pick<ServiceAccess, 'denialOf' | 'formerSourceDenial'>

/** Allows every operation. For a state machine or worker that runs outside a broker. */
export const UNRESTRICTED_ACCESS: ServiceAccess = {
  version: 0,
  authorize: () => undefined,
  denialOf: () => null,
  clientAccess: {
    version: () => 0,
    audit() {},
    hasExclusions: () => false,
    hasDenyRule: () => false,
    credentialIdOf: () => undefined,
    hasCredential: () => true,
  },
  sourceDenial: () => null,
  formerSourceDenial: () => null,
  sourceOwner: () => undefined,
  mayRead: () => true,
  mayWrite: () => true,
  mayCreate: () => true,
}
