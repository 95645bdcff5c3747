import {
  ALLOW_ALL_AUTHORIZER,
  ANONYMOUS,
  type Authenticator,
  type Authorizer,
  type Caller,
  type Operation,
  type Principal,
  type ResourceType,
} from './access-control.ts'

/** The permission to perform one operation on one resource. */
export interface Permission {
  readonly operation: Operation
  readonly type: ResourceType
  readonly name: string
}

/**
 * Returns whether the client may perform an operation on a resource. Check again after waiting, because ACLs
 * can change.
 */
export type PermissionCheck = (operation: Operation, type: ResourceType, name: string) => boolean

/** The authentication and authorization of a non-Kafka listener (HTTP, RESP or gRPC). */
export interface ListenerAuth {
  /** Verifies client credentials. Null if the listener does not require authentication. */
  readonly authenticator: Authenticator | null
  readonly authorizer: Authorizer
  /** Returns the user of the console session in a Cookie header, or null if there is no valid session. */
  verifySession?(cookies: string): Promise<Principal | null>
}

/** A permission check that always passes. Used when authorization is disabled. */
export const ALLOW_ALL_CHECK: PermissionCheck = () => true

/**
 * Returns a function that checks the caller's permissions against the ACLs in effect at each call. An API
 * key's scope and revocation apply even if authorization is disabled.
 */
export function createPermissionCheck(authorizer: Authorizer, caller: Caller): PermissionCheck {
  const { scope } = caller.principal
  if (authorizer === ALLOW_ALL_AUTHORIZER)
    return scope === null ? ALLOW_ALL_CHECK : (operation, type, name) => scope.includes(operation, type, name)
  return (operation, type, name) => authorizer.allows(caller, operation, type, name)
}

/**
 * Returns a permission check that writes no audit records. Used for checks that deny no request, such as
 * filtering a list.
 */
export function createVisibilityCheck(authorizer: Authorizer, caller: Caller): PermissionCheck {
  return createPermissionCheck(authorizer.unaudited ?? authorizer, caller)
}

/** Returns whether one client has a permission on a topic. */
export interface TopicCheck {
  (topic: string): boolean
  /** Equal for clients to which the same ACLs apply. */
  readonly identity?: unknown
}

/** Returns an unaudited check of the DESCRIBE permission on topics. It does not retain the caller's connection. */
export function createTopicVisibility(authorizer: Authorizer, { principal, clientHost }: Caller): TopicCheck {
  const isVisible = createVisibilityCheck(authorizer, { principal, clientHost })
  const identity = principal.scope === null ? `${clientHost} ${principal.name}` : undefined
  return Object.assign((topic: string) => isVisible('describe', 'topic', topic), { identity })
}

/** Returns the first permission that is denied, or null if all are allowed. */
export function findMissingPermission(
  isAllowed: PermissionCheck,
  permissions: Iterable<Permission>,
): Permission | null {
  for (const permission of permissions)
    if (!isAllowed(permission.operation, permission.type, permission.name)) return permission
  return null
}

/** Returns the error message for a missing permission. It does not reveal whether the resource exists. */
export function permissionDeniedMessage(
  { principal }: Caller,
  { operation, type, name }: Permission,
): string {
  const { name: user, scope } = principal
  const identity = scope === null ? user : `this API key of user ${user}`
  const subject = principal === ANONYMOUS ? 'an unauthenticated client' : identity
  const cause =
    scope?.includes(operation, type, name) === false
      ? ": the key's scope excludes it, whatever the user's ACLs; use a key with a wider scope"
      : ''
  return `${subject} does not have the '${operation}' permission on ${type} ${name}${cause}`
}
