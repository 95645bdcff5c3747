/** The operations that somebody may be allowed: Kafka's, which hold for our own resources too (KIP-11). */
export const OPERATIONS = [
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'cluster-action',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
  'create-tokens',
  'describe-tokens',
  'two-phase-commit',
] as const
export type Operation = (typeof OPERATIONS)[number]

/** The kinds of resources that Kafka's clients know. */
export const KAFKA_RESOURCE_TYPES = [
  'topic',
  'group',
  'cluster',
  'transactional-id',
  'delegation-token',
  'user',
] as const

/** Kafka's kinds of resources, and those of the systems on the log, which Kafka's clients are never told of. */
export const RESOURCE_TYPES = [
  ...KAFKA_RESOURCE_TYPES,
  'limit',
  'counter',
  'schedule',
  'webhook',
  'lock',
] as const
export type ResourceType = (typeof RESOURCE_TYPES)[number]

/** The name of the one resource of the type 'cluster'. */
export const CLUSTER_NAME = 'kafka-cluster'

/** A user, as it has shown to be one. Of Kafka's principals it is one of the type `User`. */
export interface Principal {
  readonly name: string
  /** The limits that an API key has beside those of its user; null: there are none. */
  readonly scope: Scope | null
  /** Whether that by which it was shown counts no longer, as a key that was revoked, or a user that was deleted; if not said, it always does. */
  readonly isOver?: () => boolean
  /** When its JWT or certificate expires, in ms since 1970. API keys and delegation tokens that it creates expire by then. */
  readonly expiresMs?: number
  /** The password that it logged in with. It can create API keys and delegation tokens only while that is unchanged. */
  readonly credential?: StoredCredential
}

/** A user's password as the metadata stores it: the text of its SCRAM keys for one mechanism. */
export interface StoredCredential {
  readonly user: string
  readonly mechanism: string
  readonly keys: string
}

/** The part of a user's rights that an API key has. */
export interface Scope {
  includes(operation: Operation, type: ResourceType, name: string): boolean
  /** Whether it includes the operation for any resource of the type, be it there or not. */
  includesAny(operation: Operation, type: ResourceType): boolean
}

/** The principal of clients who need not say who they are, as in Kafka. */
export const ANONYMOUS: Principal = { name: 'ANONYMOUS', scope: null }

/**
 * A broker of the cluster that asks for itself, or for somebody whom it has asked what they may do. It may do everything, and is known by
 * being this object: a user of its name is just a user.
 */
export const BROKER: Principal = { name: 'BROKER', scope: null }

/** Somebody who asks for something. */
export interface Caller {
  readonly principal: Principal
  /** The address, without a port. */
  readonly clientHost: string
}

/** The port to the rules of who may do what. They may change at any time, and then hold at once. */
export interface Authorizer {
  allows(caller: Caller, operation: Operation, type: ResourceType, name: string): boolean
  /** Whether there is any resource of this type for which it is allowed, be it there or not. */
  allowsAny(caller: Caller, operation: Operation, type: ResourceType): boolean
  /** The same rules, for questions that refuse nobody, as which parts of a list to show: no note is taken of these. Itself, if not said. */
  readonly silent?: Authorizer
}

/** The authorizer of a broker that has none: everybody may do everything. */
export const EVERYTHING: Authorizer = { allows: () => true, allowsAny: () => true }

/** The ways in which somebody shows who they are outside of Kafka's protocol. Each takes the same time whether or not there is such a user. */
export interface Authenticator {
  /** Looks at a name and a password, as in HTTP's Basic (RFC 7617) and AUTH of Redis; null: they do not go together. */
  byPassword(name: string, password: string, clientHost: string): Promise<Principal | null>
  /** Looks at a token, as in HTTP's Bearer (RFC 6750): a JWT, or an API key; null: it is none that counts. */
  byToken(token: string, clientHost: string): Promise<Principal | null>
}
