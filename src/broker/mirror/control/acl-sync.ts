import { groupBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Link } from '../../../model/broker/link.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import type { SecurityTable } from '../../../security/security-store.ts'
import { AclPlanner, markerOf, readLocalAccess, type Target, type TargetPlan } from './acl-plan.ts'
import { formatRule } from './acl-rules.ts'
import { ACL_STEPS, AclUpdate, type FieldChange } from './acl-steps.ts'
import { copiesGroup, type SelectedTopic, type Selection, targetsOf } from './acl-targets.ts'
import {
  auditAsOwner,
  type LinkAccess,
  type LinkContext,
  mirrorTopicsOf,
  ownerDenial,
} from './link-context.ts'
import { errorProblem, failureOf, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'
import { readSourceAccess, type SourceAccess } from './source-acls.ts'
import { listSourceTopics } from './source-topics.ts'

export const ALTER_CLUSTER: Permission = { operation: 'alter', type: 'cluster', name: CLUSTER_RESOURCE_NAME }

/**
 * Gives each mirror topic and selected group the ACLs that apply to it at the source, as literal ACLs, and copies the
 * roles that they name (ADR 110). It only reads and writes: `targetsOf`, `AclPlanner` and `AclUpdate` decide.
 */
export class AclCopier {
  readonly #context: LinkContext
  readonly #sync: LinkAccess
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

  /** @throws ClientError or LinkError if the ACLs were not or only partly copied */
  async run(link: Link, selection: Selection, problems: LinkProblem[]): Promise<void> {
    if (link.copiesAcls) await this.#copy(link, selection, problems)
  }

  /** Resolves to the names of the topics that have all their deny rules. */
  async #copy(link: Link, selection: Selection, problems: LinkProblem[]): Promise<Set<string>> {
    const context = this.#context
    const source = await this.#sync.read(link, readSourceAccess)
    // In this order, a topic that still has its ID had it when the ACLs were read.
    const listed = await this.#sync.read(link, (cluster) => listSourceTopics(context, link, cluster, []))
    return this.#sync.change(link, async () => {
      const denial = ownerDenial(context, link, [ALTER_CLUSTER])
      if (denial !== null) throw new LinkError('conflict', denial)
      const slice = new TimeSlice(context.environment)
      const planner = await plannerOf(context, link, source)
      const topics = {
        local: context.metadata.image.topics,
        mirrors: mirrorTopicsOf(context, link.name),
        listed,
      }
      const plans = await slice.map(targetsOf(link, topics, source, planner.local, selection), (target) => {
        const plan = planner.plan(target)
        if (selection.isFinal) planner.checkProducers(plan)
        return plan
      })
      for (const problem of planner.problems) problems.push(problem)
      const failed = await storePlans(context, link, new AclUpdate(plans, planner, markerOf(link)), problems)
      const ready = plans.filter((plan) => plan.state !== 'dropped' && !plan.isTooLarge && !failed.has(plan))
      const namesOf = (type: Target['type']) =>
        new Set(ready.flatMap((plan) => (plan.type === type ? plan.name : [])))
      this.#protectedGroups = namesOf('group')
      return namesOf('topic')
    })
  }
}

async function plannerOf(context: LinkContext, link: Link, source: SourceAccess): Promise<AclPlanner> {
  const local = await new TimeSlice(context.environment).run(readLocalAccess(context.security.tables, link))
  return new AclPlanner(link, source, local, context.options.get('allow.everyone.if.no.acl.found'))
}

/**
 * Runs the steps of an update, and resolves to the plans that lack a deny rule.
 * @throws LinkError if a permission could not be revoked
 */
async function storePlans(
  context: LinkContext,
  link: Link,
  update: AclUpdate,
  problems: LinkProblem[],
): Promise<ReadonlyMap<TargetPlan, unknown>> {
  const slice = new TimeSlice(context.environment)
  let lastError: string | null = null
  for (const { step, table, api } of ACL_STEPS) {
    const changes = await slice.run(update.changesOf(step, context.security.tables.entries('rules')))
    // The store forwards changes to the controller, whose own rounds may already have newer data.
    if (!context.metadata.isActiveController) throw new LinkError('unavailable', 'the controller has changed')
    const { stored, rejected, error } = await writeFields(context, table, changes)
    auditAsOwner(
      context,
      link,
      api,
      stored.map(({ label }) => label),
    )
    lastError = error ?? lastError
    if (!update.endStep(step, rejected)) throw new LinkError('conflict', error!)
  }
  for (const [{ type, name }, [deny]] of update.missingDenies) {
    const message = `the ACL '${formatRule(deny!)}' was not stored, so neither are the allow rules that it limits`
    problems.push(errorProblem(type, name, message))
  }
  if (lastError !== null)
    problems.push(errorProblem('link', link.name, `failed to store ACLs or roles: ${lastError}`))
  return update.missingDenies
}

/** Stores changes. Those of one entry are stored or rejected together. */
async function writeFields({ security }: LinkContext, table: SecurityTable, changes: readonly FieldChange[]) {
  const entries = [...groupBy(changes, ({ entry }) => entry)]
  const errors = await security.tables.change(
    entries.map(([name, list]) => ({
      table,
      name,
      fields: [...new Map(list.map(({ field, value }) => [field, value]))],
    })),
  )
  const select = (isStored: boolean) =>
    entries.flatMap(([, list], index) => ((errors[index] === null) === isStored ? list : []))
  return { stored: select(true), rejected: select(false), error: errors.find((error) => error !== null) }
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
  const planner = await plannerOf(context, link, await readSourceAccess(cluster))
  const targets = [
    ...selection.topics.map(({ name, sourceName }) => ({ type: 'topic', name, sourceName }) as const),
    ...selection.groupIds.map((name) => ({ type: 'group', name, sourceName: name }) as const),
  ]
  await new TimeSlice(context.environment).map(targets, (target) =>
    planner.checkProducers(planner.plan({ ...target, state: 'following' })),
  )
  return planner.problems.map(({ type, name, message }) => warningProblem(type, name, message))
}
