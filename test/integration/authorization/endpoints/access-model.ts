import {
  type AclEntry,
  AclModel,
  ALLOW,
  CLUSTER,
  DENY,
  LITERAL,
  OPERATION,
  PREFIXED,
  RESOURCE_TYPE,
} from '../../../fuzz/sessions/acl-model.ts'

export const ADMIN = 'admin'
const HOST = '127.0.0.1'
const PROTECTED_READS = ['read topic __audit', 'read topic __millrace_links']

/**
 * An operation on a resource, such as `read topic orders` or `alter cluster`. In a rule, `orders*` is a
 * prefix.
 */
export type Permission = string

/** An ACL for `User:NAME`, `User:*` or `Role:NAME`. */
export interface Acl {
  readonly principal: string
  readonly permission: Permission
  readonly isDeny?: boolean
  readonly host?: string
}

/** A user, or one of the user's API keys. */
export interface Identity {
  readonly user: string
  /** The password or the API key. */
  readonly secret: string
  readonly isKey: boolean
  /** The scope of an API key, or null if only the user's ACLs apply. */
  readonly scope: readonly Permission[] | null
}

/** The fields that the HTTP API uses for a permission, in an ACL or in the scope of an API key. */
export function fieldsOf(permission: Permission) {
  const [operation, type, name = CLUSTER] = permission.split(' ') as [string, string, string?]
  const isPrefix = name.length > 1 && name.endsWith('*')
  return {
    operation,
    type,
    pattern: isPrefix ? 'prefixed' : 'literal',
    name: isPrefix ? name.slice(0, -1) : name,
  }
}

/** Kafka has no numbers for the resource types of the services, so theirs are arbitrary. */
const TYPES: Readonly<Record<string, number>> = {
  ...RESOURCE_TYPE,
  'transactional-id': RESOURCE_TYPE.transaction,
  'delegation-token': RESOURCE_TYPE.token,
  limit: 101,
  counter: 102,
  schedule: 103,
  webhook: 104,
  lock: 105,
  queue: 106,
  key: 107,
  channel: 108,
  tenant: 109,
}

function ruleOf({ principal, permission, isDeny = false, host = '*' }: Acl): AclEntry {
  const { operation, type, pattern, name } = fieldsOf(permission)
  const key = operation.replace(/-(.)/g, (_match, letter: string) => letter.toUpperCase())
  return {
    type: TYPES[type]!,
    operation: OPERATION[key as keyof typeof OPERATION],
    pattern: pattern === 'prefixed' ? PREFIXED : LITERAL,
    permission: isDeny ? DENY : ALLOW,
    name,
    principal,
    host,
  }
}

/**
 * Adds roles and API keys to the session fuzzer's naive ACL model. It shares no code and no state with the
 * broker.
 */
export class AccessModel {
  acls: readonly Acl[] = []
  /** The members of each role. */
  readonly roles = new Map<string, Set<string>>()

  /** Returns a check of an identity's permissions under the current ACLs and roles. */
  permissionsOf({ user, scope }: Identity): (permission: Permission) => boolean {
    const principal = `User:${user}`
    const isMember = (role: string) => role.startsWith('Role:') && this.roles.get(role.slice(5))?.has(user)
    const userAcls = this.acls.flatMap((acl) => {
      if (isMember(acl.principal)) return [{ ...acl, principal }]
      return acl.principal === principal || acl.principal === 'User:*' ? [acl] : []
    })
    const layers = [
      userAcls,
      ...(scope === null ? [] : [scope.map((permission) => ({ principal, permission }))]),
    ]
    const checkOf = (acls: readonly Acl[]) => {
      const model = new AclModel(acls.map(ruleOf), ADMIN)
      return (permission: Permission): boolean => {
        const { operation, type, name } = ruleOf({ principal, permission })
        return model.allows(user, HOST, operation, type, name)
      }
    }
    const checks = layers.map(checkOf)
    const allows = (permission: Permission): boolean => checks.every((check) => check(permission))
    // A wildcard or a prefix allows reading a protected topic only with `cluster-action`, and never in a scope.
    const reaches = (read: Permission) =>
      layers.every(
        (acls) =>
          checkOf(acls.filter(({ permission }) => permission.endsWith(` ${fieldsOf(read).name}`)))(read) ||
          (acls === userAcls && allows('cluster-action cluster')),
      )
    return (permission) =>
      allows(permission) && (!PROTECTED_READS.includes(permission) || reaches(permission))
  }
}
