import type { HttpRequest } from '../../base/http-route.ts'
import type { Owner } from '../../base/owner.ts'
import type { Right } from '../../base/rights.ts'
import type { Uuid } from '../../base/uuid.ts'

/** The service itself, as an actor. It can use the service's own internal topics and no others. */
export const SERVICE = 'service'

/** On whose behalf a topic is accessed: the owner of a definition (undefined: `User:ANONYMOUS`), or the service itself. */
export type Actor = Owner | undefined | typeof SERVICE

/**
 * Returns why a definition is paused, or null if its owner has all permissions that `rightsOf` lists and no target topic
 * has `fence.required`. The result is cached by the identity of `definition` until either changes, so `definition` must be immutable.
 */
export type DenialOf = <Definition extends object>(
  owner: Owner | undefined,
  definition: Definition,
  rightsOf: (definition: Definition) => readonly Right[],
) => string | null

/** The name of a definition, and why it is paused (null: it is not). */
export type DefinitionStatus = readonly [name: string, denial: string | null]

/** The client request that saves a definition. */
export type SavingRequest = Pick<HttpRequest, 'principal' | 'clientHost' | 'may' | 'sees'>

/** The permissions of owners, as one service sees them (ADR 45). */
export interface ServiceAccess {
  /** Changes whenever a result of this object may have changed. */
  readonly version: number
  /**
   * Checks that the client has the permissions that a definition needs, and returns the owner to store with it.
   * @throws ProblemError with status 403 if a permission is missing, or 409 if a target topic has `fence.required`
   */
  authorize(request: SavingRequest, rights: readonly Right[]): Owner | undefined
  readonly denialOf: DenialOf
  /** Returns why the service may not process the records of a source topic, or null if it may. */
  sourceDenial(topicId: Uuid): string | null
  /** The same, but null unless the topic's config was removed. The source readers report the other topics. */
  readonly formerSourceDenial: (topicId: Uuid) => string | null
  sourceOwner(topicId: Uuid): Owner | undefined
  mayRead(actor: Actor, topicId: Uuid): boolean
  mayWrite(actor: Actor, topic: string): boolean
  mayCreate(actor: Actor, topic: string): boolean
}

/** The checks by which a machine finds its paused definitions. */
export type Denials = Pick<ServiceAccess, 'denialOf' | 'formerSourceDenial'>

/** Allows everything. For a machine or worker that runs outside of a broker. */
export const OPEN_ACCESS: ServiceAccess = {
  version: 0,
  authorize: () => undefined,
  denialOf: () => null,
  sourceDenial: () => null,
  formerSourceDenial: () => null,
  sourceOwner: () => undefined,
  mayRead: () => true,
  mayWrite: () => true,
  mayCreate: () => true,
}
