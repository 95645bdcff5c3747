import { RESOURCE_TYPES } from '../../extensions/service-topics-and-configs.ts'
import {
  CLUSTER_RESOURCE_NAME,
  OPERATIONS,
  type Operation,
  type ResourceType,
} from '../../model/security/access-control.ts'

/** The operation that an ACL covers, or `all` for every operation. */
export type AclOperation = Operation | 'all'
export type AclPermissionType = 'allow' | 'deny'
/** How an ACL's resource name is matched: exactly (with `*` matching every name), or as a prefix. */
export type PatternType = 'literal' | 'prefixed'

/** The set of resources that an ACL applies to. */
export interface ResourcePattern {
  readonly type: ResourceType
  readonly pattern: PatternType
  readonly name: string
}

/** A Kafka ACL: allows or denies one operation on a resource pattern, for a principal at a host. */
export interface AclBinding extends ResourcePattern {
  /**
   * `User:NAME`, `Role:NAME`, or `User:*` for all users. Other principal types are stored but never match.
   */
  readonly principal: string
  /** The client's IP address, or `*` for any address. */
  readonly host: string
  readonly operation: AclOperation
  readonly permission: AclPermissionType
}

/** The name that matches every resource, user or host in an ACL. */
export const ACL_WILDCARD = '*'

/** The operation of an ACL, and whether it is allowed or denied. */
type AclAction = Pick<AclBinding, 'permission' | 'operation'>
/** The resource pattern, principal and host that an ACL applies to. */
export type AclSubject = Omit<AclBinding, keyof AclAction>

/**
 * Returns the name of the entry that stores an ACL in the `rules` table. There is one entry per resource
 * pattern, principal and host, so entries stay small however many ACLs a resource has.
 *
 * The format is `TYPE|PATTERN|PRINCIPAL|HOST|NAME`, as in `topic|literal|User:alice|*|orders`. `%` and `|`
 * are escaped in the principal and host; the resource name may contain anything. Each ACL is an empty field
 * named `PERMISSION|OPERATION`, as in `allow|read`.
 */
export function aclEntryName({ type, pattern, principal, host, name }: AclSubject): string {
  return `${type}|${pattern}|${escapePart(principal)}|${escapePart(host)}|${name}`
}

export function aclFieldName({ permission, operation }: AclAction): string {
  return `${permission}|${operation}`
}

/**
 * Parses the result of `aclEntryName`. Returns null if it is malformed, or has a resource or pattern type
 * unknown to this version.
 */
export function parseAclEntryName(entryName: string): AclSubject | null {
  const typeEnd = entryName.indexOf('|')
  const patternEnd = entryName.indexOf('|', typeEnd + 1)
  const principalEnd = entryName.indexOf('|', patternEnd + 1)
  const hostEnd = entryName.indexOf('|', principalEnd + 1)
  // If a separator is missing, `indexOf` returns -1 and the next search restarts at 0.
  if (!(typeEnd < patternEnd && patternEnd < principalEnd && principalEnd < hostEnd)) return null
  const type = entryName.slice(0, typeEnd)
  const pattern = entryName.slice(typeEnd + 1, patternEnd)
  if (!isOneOf(RESOURCE_TYPES, type) || !isOneOf(PATTERN_TYPES, pattern)) return null
  return {
    type,
    pattern,
    principal: unescapePart(entryName.slice(patternEnd + 1, principalEnd)),
    host: unescapePart(entryName.slice(principalEnd + 1, hostEnd)),
    name: entryName.slice(hostEnd + 1),
  }
}

/**
 * Parses a field name such as `allow|read`. Returns null if the permission type or operation is unknown to
 * this version.
 */
export function parseAclFieldName(fieldName: string): AclAction | null {
  const [permission = '', operation = ''] = fieldName.split('|')
  if (!isOneOf(ACL_PERMISSION_TYPES, permission) || !isOneOf(ACL_OPERATION_NAMES, operation)) return null
  return { permission, operation }
}

/** Encodes all fields of an ACL as a string that identifies it. */
export function aclIdOf(acl: AclBinding): string {
  return `${aclEntryName(acl)}|${aclFieldName(acl)}`
}

/** Parses the result of `aclIdOf`. Returns null if the ID is invalid. */
export function parseAclId(id: string): AclBinding | null {
  const entryEnd = id.lastIndexOf('|', id.lastIndexOf('|') - 1)
  const subject = parseAclEntryName(id.slice(0, Math.max(0, entryEnd)))
  const action = parseAclFieldName(id.slice(entryEnd + 1))
  return subject === null || action === null ? null : { ...subject, ...action }
}

/**
 * Returns an error message if the ACL is invalid, or null otherwise. As in Kafka, any host and any principal
 * of the form `TYPE:NAME` are accepted.
 */
export function validateAcl({ type, name, principal }: AclBinding): string | null {
  if (name === '') return 'The resource name of an ACL must not be empty'
  if (type === 'cluster' && name !== CLUSTER_RESOURCE_NAME)
    return `The name of the cluster resource must be ${CLUSTER_RESOURCE_NAME}`
  return principal.includes(':') ? null : 'The principal must have the form TYPE:NAME, such as User:alice'
}

function escapePart(text: string): string {
  return text.replace(/[%|]/g, encodeURIComponent)
}

function unescapePart(text: string): string {
  return text.includes('%') ? text.replace(/%(?:25|7C)/g, decodeURIComponent) : text
}

export const PATTERN_TYPES: readonly PatternType[] = ['literal', 'prefixed']
export const ACL_PERMISSION_TYPES: readonly AclPermissionType[] = ['allow', 'deny']
export const ACL_OPERATION_NAMES: readonly AclOperation[] = ['all', ...OPERATIONS]

function isOneOf<Value extends string>(values: readonly Value[], text: string): text is Value {
  return (values as readonly string[]).includes(text)
}
