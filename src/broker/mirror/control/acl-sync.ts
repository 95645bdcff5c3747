import { getOrCreate, groupBy, sumBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Link } from '../../../model/broker/link.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import {
  ACL_WILDCARD,
  type AclBinding,
  aclEntryName,
  aclFieldName,
  aclIdOf,
} from '../../../security/acl/acl-binding.ts'
import { memberEntryName, ROLE_EXISTS_FIELD, roleEntryName } from '../../../security/acl/role-entries.ts'
import type { SecurityTable } from '../../../security/security-store.ts'
import { selectsGroup } from '../../metadata/link-selection.ts'
import {
  AclPlanner,
  type LocalAccess,
  markerOf,
  readLocalAccess,
  type Target,
  type TargetPlan,
} from './acl-plan.ts'
import { formatRule, isAllow, isAmong, isDeny, type Rule, withoutLimitedAllows } from './acl-rules.ts'
import {
  auditAsOwner,
  type LinkAccess,
  type LinkContext,
  mirrorTopicsOf,
  ownerDenial,
  partitionStatusOf,
} from './link-context.ts'
import { errorProblem, failureOf, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'
import { readSourceAccess, type SourceAccess, TEXT_LENGTH_MAX } from './source-acls.ts'
import { listSourceTopics } from './source-topics.ts'

export const ALTER_CLUSTER: Permission = { operation: 'alter', type: 'cluster', name: CLUSTER_RESOURCE_NAME }

/** How long an operator has for revoking `write` from all producers of a topic, while some of them still write. */
export const WRITE_HOLD_MS = 15 * 60_000

/** A topic that a link selects, by its local name and its name at the source. */
type SelectedTopic = { readonly name: string; readonly sourceName: string }

/** The topics and groups that a round has found at the source. */
interface Selection {
  readonly topics: readonly SelectedTopic[]
  readonly groupIds: readonly string[]
  /** Set for the last round before a promotion. */
  readonly isFinal?: boolean
  /** Set if `topics` exist, and are about to become mirrors. */
  readonly attaches?: boolean
}

/** The revocations of `write` that a topic holds back. Times are monotonic. */
interface Hold {
  readonly plan: TargetPlan
  readonly sinceMs: number
  /** The sum of the source's end offsets in the latest round since the revocation. */
  polled?: { readonly endOffset: number; readonly atMs: number }
  /** Set if the source has accepted a record since the revocation, and at least this much later. */
  usedAfterMs?: number
}

/**
 * Gives each mirror topic and selected group the ACLs that apply to it at the source, as literal ACLs, and copies the
 * roles that they name (ADR 110).
 */
export class AclCopier {
  readonly #context: LinkContext
  readonly #sync: LinkAccess
  /** By topic name. A new controller starts the durations again, so it holds a revocation longer, but never shorter. */
  #holds = new Map<string, Hold>()
  /** The groups that had all their deny rules when the ACLs were last copied. */
  #protectedGroups = new Set<string>()

  constructor(context: LinkContext, sync: LinkAccess) {
    this.#context = context
    this.#sync = sync
  }

  /**
   * Stores the deny rules of the topics that are no mirrors yet, and resolves to `topics` without those for which that
   * failed. Call it before topics are created or attached: a local ACL would expose their records to denied users.
   */
  async protect<Topic extends SelectedTopic>(
    link: Link,
    topics: readonly Topic[],
    problems: LinkProblem[],
    attaches = false,
  ): Promise<readonly Topic[]> {
    const isMirror = ({ name }: Topic) => !attaches && this.#context.metadata.image.topics.has(name)
    if (!link.copiesAcls || topics.every(isMirror)) return topics
    // `run` follows, and reports the reasons.
    const ready = await this.#copy(link, { topics, groupIds: [], attaches }, []).catch(failureOf)
    const message = `it can be ${attaches ? 'attached' : 'created'} when its deny rules have been copied`
    return topics.filter((topic) => {
      if (isMirror(topic) || (ready instanceof Set && ready.has(topic.name))) return true
      problems.push(errorProblem('topic', topic.name, message))
      return false
    })
  }

  /** Returns why a group must not get offsets, which a local ACL would expose to denied users, or null. Call it after `run`. */
  groupObstacle(link: Link, groupId: string): LinkProblem | null {
    if (!link.copiesAcls || this.#protectedGroups.has(groupId)) return null
    return copiesGroup(link, groupId)
      ? errorProblem('group', groupId, 'its offsets can be copied when its deny rules have been copied')
      : warningProblem('group', groupId, 'it is skipped, because no ACL can name only this group')
  }

  /**
   * Before a failover, applies the revocations of the topics that have stayed in use, and resolves to their names. It needs
   * no source. Call it from a task of `LinkSync.changes`.
   */
  async release(link: Link, names: readonly string[]): Promise<string[]> {
    if (!link.copiesAcls || ownerDenial(this.#context, link, [ALTER_CLUSTER]) !== null) return []
    const plans = names.flatMap((name) => {
      const hold = this.#holds.get(name)
      if (hold?.usedAfterMs === undefined) return []
      // Only the difference applies, because an operator can have removed other copies since the last round.
      const { wanted, released } = hold.plan
      return { ...hold.plan, current: without(wanted, released), wanted: without(released, wanted), kept: [] }
    })
    const failed = await new AclWriter(this.#context, link, []).apply(plans, null).catch(failureOf)
    return plans.filter((plan) => failed instanceof Set && !failed.has(plan)).map(({ name }) => name)
  }

  /** @throws ClientError or LinkError if the ACLs were not or only partly copied */
  async run(link: Link, selection: Selection, problems: LinkProblem[]): Promise<void> {
    if (link.copiesAcls) await this.#copy(link, selection, problems)
    else this.#holds.clear()
  }

  /** Resolves to the names of the topics that have all their deny rules. */
  async #copy(link: Link, selection: Selection, problems: LinkProblem[]): Promise<Set<string>> {
    const context = this.#context
    await this.#pollHolds()
    const source = await this.#sync.read(link, readSourceAccess)
    // In this order, a topic that still has its ID had it when the ACLs were read.
    const listed = await this.#sync.read(link, (cluster) => listSourceTopics(context, link, cluster, []))
    const topicIds = new Map(listed.map(({ name, topicId }) => [name, topicId]))
    return this.#sync.change(link, async () => {
      const denial = ownerDenial(context, link, [ALTER_CLUSTER])
      if (denial !== null) throw new LinkError('conflict', denial)
      const slice = new TimeSlice(context.environment)
      const local = await slice.run(readLocalAccess(context.security.tables, link))
      const planner = new AclPlanner(link, source, local, isAllowedIfNoAcl(context))
      const holds = new Map<string, Hold>()
      const targets = await targetsOf(context, link, source, topicIds, local, selection)
      const plans = await slice.map(targets, (target) => {
        const previous = target.type === 'topic' ? this.#holds.get(target.name) : undefined
        const isDue = (previous?.usedAfterMs ?? 0) > WRITE_HOLD_MS
        const plan = planner.plan(target, isDue ? previous!.plan.heldKey! : undefined)
        if (selection.isFinal) planner.checkProducers(plan)
        if (plan.heldKey === null) return plan
        const isSame = previous?.plan.heldKey === plan.heldKey
        holds.set(target.name, { sinceMs: context.environment.monotonicMs(), ...(isSame && previous), plan })
        return plan
      })
      for (const problem of planner.problems) problems.push(problem)
      const failed = await new AclWriter(context, link, problems).apply(plans, planner)
      this.#holds = holds
      const ready = plans.filter((plan) => plan.state !== 'dropped' && !plan.isTooLarge && !failed.has(plan))
      const namesOf = (type: Target['type']) =>
        new Set(ready.flatMap((plan) => (plan.type === type ? plan.name : [])))
      this.#protectedGroups = namesOf('group')
      return namesOf('topic')
    })
  }

  /** Finds the topics that are still in use at the source, which shows that a revocation did not prepare a switch. */
  async #pollHolds(): Promise<void> {
    const atMs = this.#context.environment.monotonicMs()
    const topics = Array.from(this.#holds.values(), ({ plan }) => plan)
    for (const [name, partitions] of groupBy(
      await partitionStatusOf(this.#context, topics),
      ({ topic }) => topic,
    )) {
      if (partitions.some(({ sourceEndOffset }) => sourceEndOffset === null)) continue
      const endOffset = sumBy(partitions, ({ sourceEndOffset }) => sourceEndOffset!)
      const hold = this.#holds.get(name)!
      if (hold.polled && endOffset > hold.polled.endOffset) hold.usedAfterMs = hold.polled.atMs - hold.sinceMs
      hold.polled = { endOffset, atMs }
    }
  }
}

function isAllowedIfNoAcl({ options }: LinkContext): boolean {
  return options.get('allow.everyone.if.no.acl.found')
}

/** Returns the topics and groups whose copies a link manages now. */
async function targetsOf(
  context: LinkContext,
  link: Link,
  source: SourceAccess,
  topicIds: ReadonlyMap<string, string>,
  { copies }: LocalAccess,
  selection: Selection,
): Promise<Target[]> {
  const exists = (name: string) => context.metadata.image.topics.has(name)
  const promoted = new Set(link.promotedTopics?.map((name) => link.prefix + name))
  const topics = new Map<string, Target>()
  const add = (name: string, sourceName: string, state: Target['state']) => {
    // The ACLs of a topic are the operator's from the decision to promote it, also while it is being sealed.
    if (!promoted.has(name) && !topics.has(name)) topics.set(name, { type: 'topic', name, sourceName, state })
  }
  for (const { name, mirror } of mirrorTopicsOf(context, link.name))
    if (mirror.phase === 'mirroring')
      add(name, mirror.topic, topicIds.get(name) === mirror.topicId ? 'holding' : 'orphaned')
  for (const { name, sourceName } of selection.topics)
    if (selection.attaches || !exists(name)) add(name, sourceName, exists(name) ? 'following' : 'planned')
  // Otherwise, a local topic that takes the name of a deleted mirror would be open to the source's users.
  for (const name of copies.topic.keys()) if (!exists(name)) add(name, name, 'dropped')
  const named = source.acls.flatMap(({ type, pattern, name }) =>
    type === 'group' && pattern === 'literal' ? name : [],
  )
  const groups = await new TimeSlice(context.environment).map(
    // The groups that have copies come first, so that new ones cannot take their share of the limit.
    new Set([...copies.group.keys(), ...selection.groupIds, ...named]),
    (name): Target => ({
      type: 'group',
      name,
      sourceName: name,
      state: copiesGroup(link, name) ? 'following' : 'dropped',
    }),
  )
  return [...topics.values(), ...groups]
}

function copiesGroup(link: Link, name: string): boolean {
  // A literal ACL for the name * would apply to all groups.
  if (name === ACL_WILDCARD || name === '' || name.length > TEXT_LENGTH_MAX) return false
  return selectsGroup(link, name)
}

/** One field of a security table to set or delete. `label` is its name in the audit log. */
interface FieldChange {
  readonly entry: string
  readonly field: string
  readonly value: string | null
  readonly label: string
}

/** Stores the plans of one round. */
class AclWriter {
  readonly #context: LinkContext
  readonly #link: Link
  readonly #problems: LinkProblem[]
  readonly #slice: TimeSlice
  /** The deny rules that are not in force, because the metadata has rejected them or their role's members. */
  readonly #missingDenies = new Map<TargetPlan, Rule[]>()
  #error: string | null = null

  constructor(context: LinkContext, link: Link, problems: LinkProblem[]) {
    this.#context = context
    this.#link = link
    this.#problems = problems
    this.#slice = new TimeSlice(context.environment)
  }

  /**
   * Resolves to the plans that lack a deny rule. The steps first restrict, then change the roles, and then grant. If
   * they end anywhere, each user has at most the old or the new permissions.
   * @param planner Null leaves the roles unchanged.
   * @throws LinkError if a permission could not be revoked
   */
  async apply(plans: readonly TargetPlan[], planner: AclPlanner | null): Promise<Set<TargetPlan>> {
    await this.#add(plans, ({ wanted }) => wanted.filter(isDeny))
    await this.#add(plans, (plan) => plan.kept.filter(isAmong(this.#allowsOf(plan))))
    await this.#removeStaleAllows(plans)
    const failedRoles = planner === null ? new Set() : await this.#changeRoles(plans, planner)
    if (failedRoles.size > 0) {
      for (const plan of plans)
        for (const rule of plan.wanted)
          if (isDeny(rule) && failedRoles.has(rule.principal)) this.#recordMissing(plan, rule)
      await this.#removeStaleAllows(plans)
    }
    await this.#add(plans, (plan) =>
      this.#allowsOf(plan).filter(({ principal }) => !failedRoles.has(principal)),
    )
    // An old deny rule stays while the one that replaces it is missing.
    const complete = plans.filter((plan) => !this.#missingDenies.has(plan))
    await this.#remove(complete, ({ current, wanted }) => without(current.filter(isDeny), wanted))
    if (this.#error !== null)
      this.#problems.push(
        errorProblem('link', this.#link.name, `failed to store ACLs or roles: ${this.#error}`),
      )
    return new Set(this.#missingDenies.keys())
  }

  #allowsOf(plan: TargetPlan): Rule[] {
    return withoutLimitedAllows(plan.wanted.filter(isAllow), this.#missingDenies.get(plan) ?? [])
  }

  #removeStaleAllows(plans: readonly TargetPlan[]): Promise<void> {
    return this.#remove(plans, (plan) =>
      without([...plan.current, ...plan.kept].filter(isAllow), this.#allowsOf(plan)),
    )
  }

  #recordMissing(plan: TargetPlan, deny: Rule): void {
    if (getOrCreate(this.#missingDenies, plan, () => []).push(deny) > 1) return
    const message = `the ACL '${formatRule(deny)}' was not stored, so neither are the allow rules that it limits`
    this.#problems.push(errorProblem(plan.type, plan.name, message))
  }

  async #add(plans: readonly TargetPlan[], rulesOf: (plan: TargetPlan) => readonly Rule[]): Promise<void> {
    const changes = await this.#aclChanges(plans, rulesOf, undefined, markerOf(this.#link))
    for (const { plan, acl } of await this.#write('rules', 'CreateAcls', changes))
      if (isDeny(acl)) this.#recordMissing(plan, acl)
  }

  async #remove(plans: readonly TargetPlan[], rulesOf: (plan: TargetPlan) => readonly Rule[]): Promise<void> {
    const changes = await this.#aclChanges(plans, rulesOf, markerOf(this.#link), null)
    if ((await this.#write('rules', 'DeleteAcls', changes)).length > 0)
      throw new LinkError('conflict', this.#error!)
  }

  /** Returns the changes of the ACLs that have the value `from`, so that the link never takes or deletes a user's. */
  async #aclChanges(
    plans: readonly TargetPlan[],
    rulesOf: (plan: TargetPlan) => readonly Rule[],
    from: string | undefined,
    value: string | null,
  ) {
    const stored = this.#context.security.tables.entries('rules')
    const changes = await this.#slice.map(plans, (plan) =>
      rulesOf(plan).flatMap((rule) => {
        const acl: AclBinding = { ...rule, type: plan.type, pattern: 'literal', name: plan.name }
        const entry = aclEntryName(acl)
        const field = aclFieldName(acl)
        return stored.get(entry)?.get(field) === from
          ? { plan, acl, entry, field, value, label: aclIdOf(acl) }
          : []
      }),
    )
    return changes.flat()
  }

  /** Gives the roles that ACLs name their members, and deletes the others. Resolves to the principals of the incomplete ones. */
  async #changeRoles(plans: readonly TargetPlan[], { roles, local }: AclPlanner): Promise<Set<string>> {
    // The ACLs of a promoted topic and those that a user has added keep their roles too.
    const named = new Set(local.otherPrincipals)
    const managed = new Set(plans.map(({ current }) => current))
    for (const rules of [
      ...local.copies.topic.values(),
      ...plans.flatMap((plan) => [plan.wanted, plan.released]),
    ])
      if (!managed.has(rules)) for (const { principal } of rules) named.add(principal)
    const entryChange = (principal: string, name: string, value: string | null) => ({
      principal,
      entry: roleEntryName(name),
      field: ROLE_EXISTS_FIELD,
      value,
      label: name,
    })
    const created = [...roles].flatMap(([principal, { name }]) =>
      named.has(principal) && !local.roles.has(name)
        ? entryChange(principal, name, markerOf(this.#link))
        : [],
    )
    const failed = new Set(
      (await this.#write('role', 'createRole', created)).map(({ principal }) => principal),
    )
    const memberships = await this.#slice.map(roles, ([principal, { name, before, after, left }]) => {
      const change = (value: string | null) => (user: string) => ({
        principal,
        entry: memberEntryName(user),
        field: name,
        value,
        label: `${value === null ? 'revoke' : 'grant'} ${name} ${user}`,
      })
      if (!named.has(principal) || failed.has(principal)) return before.map(change(null))
      const members = new Set(before)
      return [...left.map(change(null)), ...[...after].filter((user) => !members.has(user)).map(change(''))]
    })
    // The roles of a user are one entry, so the user never has a new allowing role without a new denying one.
    const rejected = await this.#write('role', 'changeRoleMembers', memberships.flat())
    if (rejected.some(({ value }) => value === null)) throw new LinkError('conflict', this.#error!)
    for (const { principal } of rejected) failed.add(principal)
    const unused = [...roles].flatMap(([principal, { name }]) =>
      !named.has(principal) && local.roles.has(name) ? entryChange(principal, name, null) : [],
    )
    await this.#write('role', 'deleteRole', unused)
    return failed
  }

  /** Resolves to the changes that were rejected. */
  async #write<Change extends FieldChange>(
    table: SecurityTable,
    api: string,
    changes: readonly Change[],
  ): Promise<Change[]> {
    if (changes.length === 0) return []
    const context = this.#context
    // The store forwards changes to the controller, whose own rounds may already have newer data.
    if (!context.metadata.isActiveController) throw new LinkError('unavailable', 'the controller has changed')
    const entries = [...groupBy(changes, ({ entry }) => entry)]
    const errors = await context.security.tables.change(
      entries.map(([name, list]) => ({
        table,
        name,
        fields: [...new Map(list.map(({ field, value }) => [field, value]))],
      })),
    )
    this.#error = errors.find((message) => message !== null) ?? this.#error
    const select = (isStored: boolean) =>
      entries.flatMap(([, list], index) => ((errors[index] === null) === isStored ? list : []))
    auditAsOwner(
      context,
      this.#link,
      api,
      select(true).map(({ label }) => label),
    )
    return select(false)
  }
}

function without(rules: readonly Rule[], others: readonly Rule[]): Rule[] {
  const isOther = isAmong(others)
  return rules.filter((rule) => !isOther(rule))
}

/**
 * Returns what a link would not copy, or would grant in addition. Each is a warning, because it affects only one name.
 * @throws ClientError or LinkError if the source's ACLs cannot be read
 */
export async function checkAcls(
  context: LinkContext,
  link: Link,
  cluster: Cluster,
  selection: Selection,
): Promise<LinkProblem[]> {
  const source = await readSourceAccess(cluster)
  const slice = new TimeSlice(context.environment)
  const local = await slice.run(readLocalAccess(context.security.tables, link))
  const planner = new AclPlanner(link, source, local, isAllowedIfNoAcl(context))
  const targets = [
    ...selection.topics.map(({ name, sourceName }) => ({ type: 'topic', name, sourceName }) as const),
    ...selection.groupIds.map((name) => ({ type: 'group', name, sourceName: name }) as const),
  ]
  await slice.map(targets, (target) =>
    planner.checkProducers(planner.plan({ ...target, state: 'following' })),
  )
  return planner.problems.map(({ type, name, message }) => warningProblem(type, name, message))
}
