import { type ByteString, textOf } from '../../../endpoint/resp-reply.ts'
import type { Principal, ScopeRule } from '../../../model/security/access-control.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Permission, PermissionCheck } from '../../../model/security/permissions.ts'
import { STALE_ACLS_REASON } from '../../../state-machine/service/service-access.ts'
import type { ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { KEY_BYTES_MAX } from '../store/limits.ts'

const RESOURCE_TYPES: readonly string[] = ['key', 'channel', 'cluster']
const PROBE: Permission = { operation: 'read', type: 'key', name: '' }
/** Any authorizer denies this owner, because no account has its ID. */
const UNKNOWN_OWNER: Owner = { name: '', clientHost: '', accountId: '' }

/** Returns a client's identity as plain data, which can be forwarded to the leader. */
export function callerOf({ name, scope }: Principal, clientHost: string): Owner {
  const rules = scope?.rules?.filter(({ type }) => RESOURCE_TYPES.includes(type))
  return rules === undefined ? { name, clientHost } : { name, clientHost, scope: rules }
}

/**
 * Returns a check of the caller's current permissions. A name is a `ByteString` in UTF-8. An API key's scope is
 * checked here, because `denialOf` ignores it if authorization is disabled.
 */
export function accessCheck(caller: Owner, { denialOf }: Pick<ServiceContext, 'denialOf'>): PermissionCheck {
  const { scope, name: userName, clientHost } = caller
  const user = { name: userName, clientHost }
  return (operation, type, name) => {
    const permission = { operation, type, name }
    if (scope !== undefined) {
      const [text] = decode(permission)
      if (!scope.some((rule) => grants(rule, text))) return false
    }
    return denialOf(user, permission, decode) === null
  }
}

/**
 * Returns 'stale' while the broker cannot confirm that its ACLs are current. `denialOf` then denies everything
 * for a reason that is not about the owner, and a request should wait rather than fail with NOPERM. Never use
 * the result to skip a check.
 */
export function aclState({ denialOf }: Pick<ServiceContext, 'denialOf'>): 'disabled' | 'current' | 'stale' {
  const denial = denialOf(UNKNOWN_OWNER, PROBE, decode)
  if (denial === null) return 'disabled'
  return denial === STALE_ACLS_REASON ? 'stale' : 'current'
}

/** Returns the text that ACLs match. A name is truncated only if it is too long for any key or channel. */
export function aclNameOf(name: ByteString): string {
  return textOf(name.slice(0, KEY_BYTES_MAX + 1))
}

function grants(rule: ScopeRule, { operation, type, name }: Permission): boolean {
  if (rule.type !== type || (rule.operation !== operation && rule.operation !== 'all')) return false
  return rule.pattern === 'prefixed' ? name.startsWith(rule.name) : rule.name === name || rule.name === '*'
}

function decode({ operation, type, name }: Permission): [Permission] {
  return [{ operation, type, name: aclNameOf(name) }]
}
