import { groupBy, sumBy } from '../../../base/collections.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  aclFieldName,
  type ResourcePattern,
} from '../../../security/acl/acl-binding.ts'
import { principalOfUser, WILDCARD_PRINCIPAL } from '../../../security/acl/pattern-acls.ts'
import { aclGrantOf, operationBitOf } from '../../../security/acl/principal-acls.ts'

/* The decisions of `AclCopier` for one topic or group, without I/O. Each takes about linear time. */

/** An ACL without its resource. */
export type Rule = Omit<AclBinding, keyof ResourcePattern>

/** The members of a link's roles before and after this round, by principal. */
export type RoleChanges = ReadonlyMap<
  string,
  {
    readonly before: readonly string[]
    readonly after: ReadonlySet<string>
    readonly left: readonly string[]
    readonly hasNewMembers: boolean
  }
>

/** The maximum number of ACLs that a link copies for one topic or group. */
export const RULES_MAX = 5_000

/** The operations on a topic that a producer does not need. */
const NOT_FOR_PRODUCERS: readonly Operation[] = [
  'read',
  'create',
  'delete',
  'alter',
  'describe-configs',
  'alter-configs',
]

export const isAllow = ({ permission }: Rule) => permission === 'allow'
export const isDeny = ({ permission }: Rule) => permission === 'deny'
export const coversWrite = ({ operation }: Rule) => operation === 'write' || operation === 'all'

/** Identifies a rule among those of one resource. */
export function ruleKey({ permission, operation, principal, host }: Rule): string {
  return `${permission} ${operation} ${host.length} ${host} ${principal}`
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

/** The rules of a mirror topic that follow the source, except that no producer loses `write`. */
interface HeldWrites {
  readonly rules: readonly Rule[]
  /** The allow rules that only the mirror has. */
  readonly kept: readonly Rule[]
  /** The deny rules that only the source has. */
  readonly omitted: readonly Rule[]
}

/**
 * Holds back each change that takes `write` from a user: a deleted allow rule, a new deny rule, or a change of a role's
 * members. An operator makes such changes to stop the producers before a switch. All other operations follow at once.
 * Applying it again to its own result changes nothing, so it needs no memory of earlier rounds.
 * @param current the link's copies on the topic
 * @param wanted the copies that would equal the source
 * @returns null if no user loses `write`, and `too-large` if holding needs more than `RULES_MAX` rules
 */
export function holdWrites(
  current: readonly Rule[],
  wanted: readonly Rule[],
  roles: RoleChanges,
): HeldWrites | 'too-large' | null {
  let rulesLeft = RULES_MAX
  // The copy of a role always follows the source, so its former members get rules of their own.
  const forEach = (users: readonly string[], rule: Rule): Rule[] => {
    rulesLeft -= users.length
    const rules = rulesLeft < 0 ? [] : users.map((user) => ({ ...rule, principal: principalOfUser(user) }))
    // A member with the name * is not every user.
    return rules.filter((each) => isDeny(each) || each.principal !== WILDCARD_PRINCIPAL)
  }
  const oldAllows = current.filter((rule) => isAllow(rule) && coversWrite(rule)).map(asWrite)
  // A producer also needs `describe`, which `kafka-acls.sh --producer` denies together with `write`.
  const oldDenies = current
    .filter(isDeny)
    .flatMap((rule) => withOperations(rule, ['write', 'describe']))
    .flatMap((rule) => {
      const role = roles.get(rule.principal)
      return role?.hasNewMembers ? forEach(role.before, rule) : [rule, ...forEach(role?.left ?? [], rule)]
    })
  const isOld = isAmong([...oldAllows, ...oldDenies])
  // For a new member of a role, its old rules are new too.
  const isNew = (rule: Rule) =>
    coversWrite(rule) && (roles.get(rule.principal)?.hasNewMembers || !isOld(asWrite(rule)))
  const hitsProducer = overlapsAnyOf(oldAllows)
  // `deny all` for a user without `write` is a ban. `deny write` can also hit a producer that has a local allow rule.
  const omitted = wanted.filter(
    (rule) => isDeny(rule) && isNew(rule) && (rule.operation === 'write' || hitsProducer(asWrite(rule))),
  )
  const isOmitted = isAmong(omitted.map(asWrite))
  const isLimited = overlapsAnyOf(omitted.map(asWrite))
  const followed = wanted.flatMap((rule) => {
    const isHeld = isDeny(rule) ? isOmitted(asWrite(rule)) : isNew(rule) && isLimited(rule)
    return isHeld ? withOperations(rule, NOT_FOR_PRODUCERS) : rule
  })
  const newAllows = followed.filter((rule) => isAllow(rule) && coversWrite(rule)).map(asWrite)
  const isStillAllowed = coverageOf(newAllows, roles)
  const kept = oldAllows
    .flatMap((rule) => {
      const role = roles.get(rule.principal)
      return role === undefined ? rule : forEach(isStillAllowed(rule) ? role.left : role.before, rule)
    })
    .filter((rule) => !isStillAllowed(rule))
  if (rulesLeft >= 0 && kept.length + omitted.length === 0) return null
  const isFollowed = isAmong(followed)
  // The old deny rules may be all that limits a kept allow rule.
  const isNeeded = overlapsAnyOf([...kept, ...omitted].map((rule) => ({ ...rule, permission: 'allow' })))
  const keptDenies = oldDenies.filter((rule) => isNeeded(rule) && !isFollowed({ ...rule, operation: 'all' }))
  const parts = [followed, keptDenies, kept]
  if (rulesLeft < 0 || sumBy(parts, ({ length }) => length) > RULES_MAX) return 'too-large'
  return { rules: parts.flat(), kept, omitted }
}

function asWrite(rule: Rule): Rule {
  return { ...rule, operation: 'write' }
}

/** Returns the parts of a rule that name one of these operations. */
function withOperations(rule: Rule, operations: readonly Operation[]): Rule[] {
  return operations
    .filter((operation) => rule.operation === 'all' || rule.operation === operation)
    .map((operation) => ({ ...rule, operation }))
}

/** Returns whether one of `allows` includes a rule with the same operation. It can miss one, but only of many roles. */
function coverageOf(allows: readonly Rule[], roles: RoleChanges): (rule: Rule) => boolean {
  const keys = new Set(allows.map(ruleKey))
  const rolesWithRule = allows
    .flatMap(({ principal }) => (roles.has(principal) ? principal : []))
    .slice(0, 20)
  return (rule) => {
    const user = isForOneUser(rule) ? rule.principal.slice('User:'.length) : null
    const ownRoles = rolesWithRule.filter((role) => user !== null && roles.get(role)!.after.has(user))
    return [rule.principal, WILDCARD_PRINCIPAL, ...ownRoles].some((principal) =>
      [rule.host, ACL_WILDCARD].some((host) => keys.has(ruleKey({ ...rule, principal, host }))),
    )
  }
}
