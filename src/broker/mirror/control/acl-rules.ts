import { groupBy } from '../../../base/collections.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  aclFieldName,
  type ResourcePattern,
} from '../../../security/acl/acl-binding.ts'
import { WILDCARD_PRINCIPAL } from '../../../security/acl/pattern-acls.ts'
import { aclGrantOf, operationBitOf } from '../../../security/acl/principal-acls.ts'

/* Operations on the rules of one topic or group. Each takes about linear time. */

/** An ACL without its resource. A pending one is stored, but applies to no client until an operator grants it (ADR 136). */
export type Rule = Omit<AclBinding, keyof ResourcePattern> & { readonly isPending?: boolean }

/** Precedes the principal of a pending rule in the metadata. No client has a principal of this type. */
export const PENDING_PREFIX = 'Pending:'

/** The maximum number of ACLs that a link copies for one topic or group. */
export const RULES_MAX = 5_000

/** The operations on a topic, except `write`. */
const OTHER_OPERATIONS: readonly Operation[] = [
  'read',
  'create',
  'delete',
  'alter',
  'describe',
  'describe-configs',
  'alter-configs',
]

export const isAllow = ({ permission }: Rule) => permission === 'allow'
export const isDeny = ({ permission }: Rule) => permission === 'deny'
export const coversWrite = ({ operation }: Rule) => operation === 'write' || operation === 'all'

/** Returns the ACL that stores a rule for one topic or group. */
export function aclOf(type: AclBinding['type'], name: string, { isPending, ...rule }: Rule): AclBinding {
  const principal = isPending ? PENDING_PREFIX + rule.principal : rule.principal
  return { ...rule, principal, type, pattern: 'literal', name }
}

/** Identifies a rule among those of one resource. */
function ruleKey({ permission, operation, principal, host, isPending = false }: Rule): string {
  return `${isPending} ${permission} ${operation} ${host.length} ${host} ${principal}`
}

/** Returns whether a rule equals one of `rules`. */
export function isAmong(rules: readonly Rule[]): (rule: Rule) => boolean {
  const keys = new Set(rules.map(ruleKey))
  return (rule) => keys.has(ruleKey(rule))
}

/** Formats a rule for a message. */
export function formatRule({ permission, operation, principal, host }: Rule): string {
  const from = host === ACL_WILDCARD ? '' : ` from ${host.slice(0, 50)}`
  return `${permission} ${operation} for ${principal.slice(0, 100)}${from}`
}

/** Returns a function that finds the lists of the ACLs that apply to a resource. */
export function indexAcls<Acl extends ResourcePattern>(acls: readonly Acl[]) {
  const index = groupBy(acls, ({ type, pattern, name }) => `${type} ${pattern} ${name}`)
  const prefixLengths = [
    ...new Set(acls.filter(({ pattern }) => pattern === 'prefixed').map(({ name }) => name.length)),
  ]
  return (type: string, name: string): (readonly Acl[])[] => {
    const prefixes = prefixLengths
      .filter((length) => length <= name.length)
      .map((length) => `prefixed ${name.slice(0, length)}`)
    return [`literal ${name}`, `literal ${ACL_WILDCARD}`, ...prefixes]
      .map((key) => index.get(`${type} ${key}`))
      .filter((list) => list !== undefined)
  }
}

/**
 * Returns whether a rule can apply to the same request as one of `rules`. It errs towards yes: it ignores hosts, and any
 * user can be a member of a role, or of a principal of an unknown type.
 */
export function overlapsAnyOf(rules: readonly Rule[]): (rule: Rule) => boolean {
  const byUser = new Map<string, number>()
  let ofAnyRule = 0
  let ofAnyUser = 0
  for (const rule of rules) {
    const bits = operationBitsOf(rule)
    ofAnyRule |= bits
    if (isForOneUser(rule)) byUser.set(rule.principal, (byUser.get(rule.principal) ?? 0) | bits)
    else ofAnyUser |= bits
  }
  return (rule) => {
    const bits = isForOneUser(rule) ? ofAnyUser | (byUser.get(rule.principal) ?? 0) : ofAnyRule
    return bits !== 0 && (bits & operationBitsOf(rule)) !== 0
  }
}

function isForOneUser({ principal }: Rule): boolean {
  return principal.startsWith('User:') && principal !== WILDCARD_PRINCIPAL
}

function operationBitsOf(rule: Rule): number {
  if (isDeny(rule) && rule.operation !== 'all') return operationBitOf(rule.operation)
  const { allowed, denied } = aclGrantOf(new Map([[aclFieldName(rule), '']]))
  return allowed | denied
}

/** Removes the allow rules that would grant more than at the source, because these deny rules are not in force here. */
export function withoutLimitedAllows(rules: readonly Rule[], missingDenies: readonly Rule[]): Rule[] {
  const isLimited = overlapsAnyOf(missingDenies)
  return rules.filter((rule) => isDeny(rule) || !isLimited(rule))
}

/** Returns the copies of a topic's rule: what it allows of `write` is pending, and the rest applies at once. */
export function withPendingWrite(rule: Rule): Rule[] {
  if (isDeny(rule) || !coversWrite(rule)) return [rule]
  const others = rule.operation === 'all' ? OTHER_OPERATIONS.map((operation) => ({ ...rule, operation })) : []
  return [...others, { ...rule, operation: 'write', isPending: true }]
}
