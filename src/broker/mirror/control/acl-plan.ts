import { assert } from '../../../base/assert.ts'
import { addTo, getOrCreate, sumBy } from '../../../base/collections.ts'
import type { Steps } from '../../../base/time-slice.ts'
import type { Link } from '../../../model/broker/link.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  parseAclEntryName,
  parseAclFieldName,
} from '../../../security/acl/acl-binding.ts'
import { principalOfUser } from '../../../security/acl/pattern-acls.ts'
import {
  parseMemberEntryName,
  parseRoleEntryName,
  principalOfRole,
} from '../../../security/acl/role-entries.ts'
import type { SecurityStore } from '../../../security/security-store.ts'
import {
  coversWrite,
  formatRule,
  indexAcls,
  isAllow,
  isAmong,
  isDeny,
  overlapsAnyOf,
  PENDING_PREFIX,
  RULES_MAX,
  type Rule,
  withoutLimitedAllows,
  withPendingWrite,
} from './acl-rules.ts'
import { errorProblem, type LinkProblem, warningProblem } from './link-problem.ts'
import { ACLS_MAX, type SourceAccess, type SourceAcl, TEXT_LENGTH_MAX } from './source-acls.ts'

/** A status lists this many warnings of each kind, so that they do not displace the others. */
const WARNINGS_MAX = 20

/** The ACLs and roles of this cluster, from the view of one link. */
export interface LocalAccess {
  /** The link's copies, by resource type and name. */
  readonly copies: Readonly<Record<Target['type'], ReadonlyMap<string, readonly Rule[]>>>
  /** The ACLs that users or other links have added. */
  readonly others: readonly AclBinding[]
  /** The members of the link's roles, by local name. */
  readonly roles: ReadonlyMap<string, readonly string[]>
  /** The principals of the other roles, and those that the other ACLs name. */
  readonly otherPrincipals: ReadonlySet<string>
}

/** A local topic or group that gets the ACLs of one at the source. */
export interface Target {
  readonly type: 'topic' | 'group'
  readonly name: string
  readonly sourceName: string
  /**
   * - `planned`: a topic that the link is about to create. It gets only deny rules, since a user can still take its name.
   * - `following`: a mirror topic, a topic that is being attached, or a group. It has the rules of the source.
   * - `orphaned`: a mirror whose source topic is gone. The rules for its name are now about other records, so they only restrict.
   * - `dropped`: the link no longer selects it, and removes its copies.
   */
  readonly state: 'planned' | 'following' | 'orphaned' | 'dropped'
}

/** The copies that a topic or group must have. */
export interface TargetPlan extends Target {
  readonly current: readonly Rule[]
  readonly wanted: readonly Rule[]
  /** Set if the source's deny rules do not fit, so that a `planned` topic must not be created. */
  readonly isTooLarge: boolean
}

/** A role of a link, by its local name, with its members in this cluster and at the source. */
export interface RolePlan {
  readonly name: string
  readonly current: readonly string[]
  readonly wanted: readonly string[]
}

/** The value of a link's copies and roles. A user who adds the same ACL replaces it, and the ACL is then the user's. */
export function markerOf({ name, sourceClusterId }: Link): string {
  return `link ${name} ${sourceClusterId}`
}

/** Scans the security tables. Outside a task of `LinkSync.changes`, only the copies of promoted topics are stable. */
export function* readLocalAccess(tables: Pick<SecurityStore, 'entries'>, link: Link): Steps<LocalAccess> {
  const marker = markerOf(link)
  const access: CollectedAccess = {
    copies: { topic: new Map(), group: new Map() },
    others: [],
    roles: new Map(),
    otherPrincipals: new Set(),
  }
  for (const [entryName, fields] of tables.entries('rules')) {
    const subject = parseAclEntryName(entryName)
    for (const [field, value] of fields) {
      const action = parseAclFieldName(field)
      if (subject !== null && action !== null) collectAcl(access, { ...subject, ...action }, value === marker)
    }
    yield
  }
  yield* collectRoles(access, tables, marker)
  return access
}

/** A `LocalAccess` during the scan. */
interface CollectedAccess extends LocalAccess {
  readonly copies: Record<Target['type'], Map<string, Rule[]>>
  readonly others: AclBinding[]
  readonly roles: Map<string, string[]>
  readonly otherPrincipals: Set<string>
}

function collectAcl(access: CollectedAccess, acl: AclBinding, isCopy: boolean): void {
  const { type, name, permission, operation, host } = acl
  if (!isCopy) access.otherPrincipals.add(acl.principal)
  if (type !== 'topic' && type !== 'group') return
  const isPending = acl.principal.startsWith(PENDING_PREFIX)
  if (isCopy) {
    const principal = isPending ? acl.principal.slice(PENDING_PREFIX.length) : acl.principal
    getOrCreate(access.copies[type], name, () => []).push({
      permission,
      operation,
      principal,
      host,
      isPending,
    })
  } else if (!isPending) access.others.push(acl)
}

/** Scans the table twice, because the entry of a member can precede that of its role. */
function* collectRoles(
  { roles, otherPrincipals }: CollectedAccess,
  tables: Pick<SecurityStore, 'entries'>,
  marker: string,
): Steps<void> {
  for (const [entryName, fields] of tables.entries('role')) {
    const role = parseRoleEntryName(entryName)
    if (role !== null && [...fields.values()].includes(marker)) roles.set(role, [])
    else if (role !== null) otherPrincipals.add(principalOfRole(role))
    yield
  }
  for (const [entryName, fields] of tables.entries('role')) {
    const user = parseMemberEntryName(entryName)
    if (user !== null) for (const role of fields.keys()) roles.get(role)?.push(user)
    yield
  }
}

/**
 * Decides the copies of a link's topics and groups, and finds what grants more or less than the source. It has no I/O.
 *
 * The role `R` of the source becomes `R@LINK`. Under its own name, the source could add members to a local role, or a
 * local administrator could give the source's members unrelated permissions by accident.
 */
export class AclPlanner {
  readonly problems: LinkProblem[] = []
  /** The roles whose members are known, by local principal: the link's own, and those that a plan names. */
  readonly roles = new Map<string, RolePlan>()
  readonly local: LocalAccess
  readonly #link: Link
  readonly #source: SourceAccess
  readonly #isAllowedIfNoAcl: boolean
  readonly #sourceAclsOf
  readonly #otherAclsOf
  readonly #roleFlaws = new Map<string, string | null>()
  readonly #reported = new Set<object>()
  readonly #warningCounts = new Map<string, number>()
  #rulesLeft = ACLS_MAX

  /** @param isAllowedIfNoAcl the setting of this cluster */
  constructor(link: Link, source: SourceAccess, local: LocalAccess, isAllowedIfNoAcl: boolean) {
    this.#link = link
    this.#source = source
    this.local = local
    this.#isAllowedIfNoAcl = isAllowedIfNoAcl
    this.#sourceAclsOf = indexAcls(source.acls)
    this.#otherAclsOf = indexAcls(local.others)
    for (const name of local.roles.keys()) this.#addRole(name.slice(0, -`@${link.name}`.length))
  }

  plan(target: Target): TargetPlan {
    const { type, name, sourceName, state } = target
    const current = this.local.copies[type].get(name) ?? []
    const empty = { ...target, current, wanted: [], isTooLarge: false }
    if (state === 'dropped') return empty
    const lists = this.#sourceAclsOf(type, sourceName)
    // An ACL for a principal that no client has turns off `allow.everyone.if.no.acl.found` for the resource.
    const closing: Rule = {
      permission: 'deny',
      operation: 'all',
      principal: `Link:${this.#link.name}`,
      host: '*',
    }
    const inherited = state === 'orphaned' ? current : []
    const ruleCount = sumBy([...lists, inherited], ({ length }) => length)
    const isOpenAtSource = ruleCount === 0 && this.#source.isAllowedIfNoAcl === true
    const closed = this.#isAllowedIfNoAcl && !isOpenAtSource ? [closing] : []
    if (ruleCount > Math.min(RULES_MAX, this.#rulesLeft)) {
      const message = `its ACLs are not copied: a link copies at most ${RULES_MAX} for one name, and ${ACLS_MAX} in total`
      this.problems.push(errorProblem(type, name, message))
      return { ...empty, wanted: [...current.filter(isDeny), ...closed], isTooLarge: true }
    }
    const { rules, missingDenies } = this.#translate(target, lists.flat())
    const safe = withoutLimitedAllows(rules, missingDenies)
    const mayAllow = state === 'orphaned' ? isAmong(inherited) : () => state === 'following'
    const copies = type === 'topic' ? safe.flatMap(withPendingWrite) : safe
    const wanted = [
      ...copies.filter((rule) => isDeny(rule) || mayAllow(rule)),
      ...inherited.filter(isDeny),
      ...closed,
    ]
    assert(
      type === 'group' || wanted.every((rule) => isDeny(rule) || rule.isPending || !coversWrite(rule)),
      'a link must not allow writes to a topic',
    )
    this.#rulesLeft -= wanted.length
    if (!isOpenAtSource) this.#reportLocalAllows(target, state === 'orphaned' ? wanted : safe)
    return { ...empty, wanted }
  }

  /** Warns if the producers of a topic will be denied after its promotion, even when its pending rules are granted. */
  checkProducers({ type, name, wanted, state }: TargetPlan): void {
    if (type !== 'topic' || state === 'planned' || state === 'dropped') return
    const others = this.#otherAclsOf(type, name).flatMap((list) => list.slice(0, RULES_MAX))
    if (this.#isAllowedIfNoAcl && wanted.length + others.length === 0) return
    const owner = principalOfUser(this.#link.owner?.name ?? '')
    const writes = [...wanted, ...others.filter(({ principal }) => principal !== owner)].filter(coversWrite)
    const hitsProducer = overlapsAnyOf(writes.filter(isAllow))
    // An operator may have added it to stop the producers: at the source, or here before a failback.
    const deny = writes.find(
      (rule) => isDeny(rule) && !rule.principal.startsWith('Link:') && hitsProducer(rule),
    )
    if (!writes.some(isAllow))
      this.#warn('producers', type, name, "no ACL allows producers to write to it: see 'millrace acl add'")
    else if (deny !== undefined)
      this.#warn('producers', type, name, `the ACL '${formatRule(deny)}' can lock out its producers`)
  }

  /** Returns the rules that mean the same here as `acls` at the source, and the deny rules that have no equivalent. */
  #translate({ type, name }: Target, acls: readonly SourceAcl[]) {
    const rules: Rule[] = []
    const missingDenies: Rule[] = []
    for (const acl of acls) {
      const { principal, host, operation, permission } = acl
      const role = principal.startsWith('Role:') ? principal.slice('Role:'.length) : null
      const flaw = acl.flaw ?? (role === null ? null : this.#addRole(role))
      const rule = { principal, host, operation, permission }
      if (flaw === null && role !== null)
        rules.push({ ...rule, principal: `${principal}@${this.#link.name}` })
      // A principal of another type matches no client of a Millrace source.
      else if (flaw === null) rules.push(...(principal.startsWith('User:') ? [rule] : []))
      else if (isAllow(rule)) {
        const message = `the source's ACL '${formatRule(rule)}' is not copied, because ${flaw}`
        if (!this.#reported.has(acl)) this.#warn('allow', type, name, message)
        this.#reported.add(acl)
      } else if (missingDenies.push(rule) === 1) {
        const message = `the source's ACL '${formatRule(rule)}' cannot be copied, so neither are the allow rules that it limits: ${flaw}`
        this.problems.push(errorProblem(type, name, message))
      }
    }
    return { rules, missingDenies }
  }

  /** Adds a role of the source to `roles`, or returns why it cannot be copied. */
  #addRole(role: string): string | null {
    if (this.#roleFlaws.has(role)) return this.#roleFlaws.get(role)!
    const name = `${role}@${this.#link.name}`
    const before = this.local.roles.get(name)
    const members = this.#source.membersOf(role)
    let flaw: string | null = null
    if (before === undefined && this.local.otherPrincipals.has(principalOfRole(name)))
      flaw = `this cluster has another role ${name.slice(0, 100)}, or ACLs for it: delete them, or rename the link`
    else if (members === null) flaw = "the source's roles have too many members"
    else if ([principalOfRole(name), ...members].some(({ length }) => length > TEXT_LENGTH_MAX))
      flaw = `the role or one of its members has a name of more than ${TEXT_LENGTH_MAX} characters`
    else this.roles.set(principalOfRole(name), { name, current: before ?? [], wanted: members })
    this.#roleFlaws.set(role, flaw)
    return flaw
  }

  /** Reports each allow rule of this cluster that the source lacks, once. The link never changes a user's ACLs. */
  #reportLocalAllows({ type, name }: Target, copied: readonly Rule[]): void {
    const lists = this.#otherAclsOf(type, name)
    if (lists.length === 0) return
    // A local role has other members than the source's role, so `copied` never has its rules.
    const isCopied = isAmong(copied)
    const owner = principalOfUser(this.#link.owner?.name ?? '')
    for (const list of lists)
      for (const acl of list.slice(0, RULES_MAX)) {
        if (isDeny(acl) || acl.principal === owner || this.#reported.has(acl) || isCopied(acl)) continue
        this.#reported.add(acl)
        const pattern = acl.pattern === 'prefixed' ? acl.name + ACL_WILDCARD : acl.name
        const message = `the local ACL '${formatRule(acl)}' on ${type} '${pattern}' can grant more than the source does`
        this.#warn('local', type, name, message)
      }
  }

  #warn(kind: string, type: Target['type'], name: string, message: string): void {
    addTo(this.#warningCounts, kind, 1)
    const count = this.#warningCounts.get(kind)!
    if (count <= WARNINGS_MAX) this.problems.push(warningProblem(type, name, message))
    else if (count === WARNINGS_MAX + 1)
      this.problems.push(warningProblem(type, name, `${message} (further warnings of this kind are omitted)`))
  }
}
