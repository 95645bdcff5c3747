/** Kafka's ACL operations (KIP-11). They also apply to the resources of the built-in services. */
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

/** The ACL resource types that the Kafka protocol defines. */
export const KAFKA_RESOURCE_TYPES = [
  'topic',
  'group',
  'cluster',
  'transactional-id',
  'delegation-token',
  'user',
] as const

/** Has one key for each ACL resource type of a built-in service. The service's manifest adds the key. */
// biome-ignore lint/suspicious/noEmptyInterface: manifests extend it by declaration merging.
export interface ServiceResourceTypes {}

/** An ACL resource type of Kafka or of a built-in service. */
export type ResourceType = (typeof KAFKA_RESOURCE_TYPES)[number] | keyof ServiceResourceTypes

/** The name of the only ACL resource of type 'cluster'. */
export const CLUSTER_RESOURCE_NAME = 'kafka-cluster'

/** An authenticated user. Corresponds to a Kafka principal of type `User`. */
export interface Principal {
  readonly name: string
  /** The restrictions that an API key adds to its user's ACLs, or null if there are none. */
  readonly scope: ApiKeyScope | null
  /**
   * Returns whether the credential is no longer valid, e.g. because the API key was revoked or the password
   * changed. If absent, the credential stays valid.
   */
  readonly isRevoked?: () => boolean
  /**
   * When the user's credential or session expires, in epoch ms. API keys and delegation tokens that the user
   * creates expire no later.
   */
  readonly expiresMs?: number
  /**
   * The password that the user logged in with. The user can create API keys and delegation tokens only while
   * that password is unchanged.
   */
  readonly credential?: StoredCredential
  /** The hash under which the client's API key is stored. */
  readonly apiKeyHash?: string
  /** The thumbprint of the key that signed the client's JWT. */
  readonly signingKeyId?: string
  /** Set if the client sent the cookie of a console session instead of the credential itself. */
  readonly session?: { readonly id: string; readonly credentialKind: 'password' | 'api-key' | 'jwt' }
}

/** A user's password as stored in the cluster metadata: the serialized SCRAM keys of all mechanisms. */
export interface StoredCredential {
  readonly user: string
  readonly keys: string
  /** In a precondition, the ID of a console session that must also still exist. */
  readonly sessionId?: string | undefined
}

/** One rule of an API key's scope: an operation on the resources that match a pattern. */
export interface ScopeRule {
  readonly type: ResourceType
  readonly pattern: 'literal' | 'prefixed'
  readonly name: string
  readonly operation: Operation | 'all'
}

/** The subset of a user's permissions that an API key may use. */
export interface ApiKeyScope {
  /** The rules from which another broker rebuilds this scope. Null if the scope includes everything. */
  readonly rules: readonly ScopeRule[] | null
  includes(operation: Operation, type: ResourceType, name: string): boolean
  /**
   * Returns whether the scope includes the operation on at least one resource of the type, existing or not.
   */
  includesAny(operation: Operation, type: ResourceType): boolean
}

/** The principal of unauthenticated clients, like Kafka's `User:ANONYMOUS`. */
export const ANONYMOUS: Principal = { name: 'ANONYMOUS', scope: null }

/**
 * The principal of a broker that acts for itself, or for a client that it has already authorized. It has
 * every permission. It is compared by object identity, so a user named `BROKER` gets no privileges.
 */
export const BROKER_PRINCIPAL: Principal = { name: 'BROKER', scope: null }

/** The sender of a request, as ACLs identify it. */
export interface Caller {
  readonly principal: Principal
  /** The client's IP address, without the port. */
  readonly clientHost: string
}

/** Checks operations against the ACLs. ACLs can change at any time, and changes apply immediately. */
export interface Authorizer {
  allows(caller: Caller, operation: Operation, type: ResourceType, name: string): boolean
  /** Returns whether the operation is allowed on at least one resource of the type, existing or not. */
  allowsAny(caller: Caller, operation: Operation, type: ResourceType): boolean
  /**
   * A view of the same ACLs that writes no audit records. Used for checks that deny no request, such as
   * filtering a list. Default: this authorizer.
   */
  readonly unaudited?: Authorizer
}

/** Allows every operation. Used when authorization is disabled. */
export const ALLOW_ALL_AUTHORIZER: Authorizer = { allows: () => true, allowsAny: () => true }

/**
 * Verifies credentials on non-Kafka listeners. Each method takes the same time whether or not the user
 * exists.
 */
export interface Authenticator {
  /**
   * Verifies a user name and password from HTTP Basic (RFC 7617) or Redis AUTH. Resolves to null if they are
   * invalid.
   */
  verifyPassword(name: string, password: string, clientHost: string): Promise<Principal | null>
  /**
   * Verifies a bearer token (RFC 6750), which is a JWT or an API key. Resolves to null if the token is
   * invalid.
   */
  verifyToken(token: string, clientHost: string): Promise<Principal | null>
}
