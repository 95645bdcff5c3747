import { chunksOf, isSameJson } from '../../../base/collections.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { listGroups } from '../../../kafka-client/admin/group-admin.ts'
import { describeMembership, type GroupType } from '../../../kafka-client/admin/group-membership.ts'
import { ClientError, ignoreClientError, isKafkaError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  type CommittedOffset,
  commitOffsets,
  deleteOffsets,
  fetchCommittedOffsets,
} from '../../../kafka-client/consume/committed-offsets.ts'
import type { RetryPolicy } from '../../../kafka-client/retry.ts'
import { partitionKey, topicsOf } from '../../../kafka-client/topic-partition.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { OFFSETS_TOPIC } from '../../metadata/internal-topics.ts'
import { selectsGroup } from '../../metadata/link-selection.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import {
  auditAsOwner,
  type LinkAccess,
  type LinkContext,
  mapInChunks,
  onTopic,
  ownerDenial,
} from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'
import { checkSize, ITEM_TIMEOUT_MS } from './source-session.ts'

const GROUPS_MAX = 20_000
const GROUP_ID_LENGTH_MAX = 1_000
const GROUPS_PER_DESCRIPTION_MAX = 100

/** A group of the source. `state` is '' if the source is too old to list it. */
export interface SourceGroup {
  readonly groupId: string
  readonly state: string
  readonly type: GroupType
}

/** The offsets that a source group has committed in a link's topics, under their local names. */
export interface GroupOffsets {
  readonly groupId: string
  readonly offsets: readonly CommittedOffset[]
  readonly hasMembers: boolean
}

/** Lists the source's groups that a link selects, sorted by ID. Adds those that it skips to `problems` instead. */
export async function listSourceGroups(
  link: Link,
  source: Cluster,
  problems: LinkProblem[],
  retry?: RetryPolicy,
): Promise<SourceGroup[]> {
  if (link.groups.length === 0) return []
  const slice = new TimeSlice(source.environment)
  const turns = new SerialQueue()
  let count = 0
  const isSelected = ({ groupId }: { readonly groupId: string }): boolean => {
    if (!selectsGroup(link, groupId)) return false
    if (++count > GROUPS_MAX)
      throw new LinkError('conflict', `the link selects more than ${GROUPS_MAX} groups`)
    if (groupId.length <= GROUP_ID_LENGTH_MAX) return true
    problems.push(
      warningProblem(
        'group',
        groupId,
        `it is skipped, because its ID has more than ${GROUP_ID_LENGTH_MAX} characters`,
      ),
    )
    return false
  }
  const select = async <Group extends { readonly groupId: string }>(listed: readonly Group[]) => {
    const verdicts = await turns.run(() => slice.map(listed, isSelected))
    return listed.filter((_, index) => verdicts[index])
  }
  const groups = await listGroups(checkSize(source), select, retry)
  // A group whose coordinator is moving can be listed twice.
  return groups.filter(({ groupId }, index) => groupId !== groups[index - 1]?.groupId)
}

/**
 * Like `listSourceGroups`, but proves that the list is complete. Each broker lists only the groups that it coordinates at
 * that moment, so a group is missed without an error if it has no coordinator, or if that moves between two responses.
 *
 * It adds a warning if the source's user may not see the coordinators. A promotion then still waits for the groups that have
 * copies, because it requests their offsets by name: see `listOrphanedGroups`.
 * @throws LinkError if the list can be incomplete
 */
export async function listAllSourceGroups(link: Link, source: Cluster, problems: LinkProblem[]) {
  if (link.groups.length === 0) return []
  const [before] = await source.describeTopics([OFFSETS_TOPIC])
  const groups = await listSourceGroups(link, source, problems)
  const [after] = await source.describeTopics([OFFSETS_TOPIC])
  const leadersOf = (topic: typeof after) =>
    topic?.partitions.map((one) => `${one.partitionIndex} ${one.leaderId} ${one.leaderEpoch}`).sort()
  if (after?.partitions.some(({ leaderId }) => leaderId < 0))
    throw new LinkError('conflict', `some groups have no coordinator: check ${OFFSETS_TOPIC} at the source`)
  if (!isSameJson(leadersOf(before), leadersOf(after)))
    throw new LinkError('unavailable', 'a group coordinator of the source has just moved: try again')
  const message = `a group that has no coordinator and was never copied would be missed: allow the source's user to describe the topic ${OFFSETS_TOPIC}`
  if (after?.errorCode === ERROR_CODES.TOPIC_AUTHORIZATION_FAILED)
    problems.push(warningProblem('link', link.name, message))
  return groups
}

/**
 * Reads a source group's offsets in the local topics `topics`, or returns why the source rejected the request.
 * `isFinal` waits for the offsets of open transactions.
 */
export async function readGroupOffsets(
  link: Link,
  source: Cluster,
  { groupId, state }: SourceGroup,
  topics: ReadonlySet<string>,
  isFinal: boolean,
): Promise<GroupOffsets | LinkProblem> {
  const read = async () => {
    const hasMembers =
      state === '' && isFinal
        ? (await describeMembership(source, groupId)).members.length > 0
        : !/^(|empty|dead)$/i.test(state)
    // Pending offsets of a running application would delay every attempt.
    const offsets = (await fetchCommittedOffsets(source, groupId, null, isFinal && !hasMembers))
      .map((offset) => ({ ...offset, topic: link.prefix + offset.topic }))
      .filter(({ topic }) => topics.has(topic))
    return { groupId, offsets, hasMembers }
  }
  try {
    const late = errorProblem('group', groupId, 'the source did not return its offsets in time')
    return await withTimeout(source.environment, ITEM_TIMEOUT_MS, read(), late)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    return errorProblem('group', groupId, `at the source: ${sourceErrorMessage(error)}`)
  }
}

/**
 * Resolves to an error for each source group, of any type, with a member that is assigned one of the local topics `topics`.
 * Such a member may never have committed an offset.
 */
export async function memberProblems(
  link: Link,
  access: LinkAccess,
  groups: readonly SourceGroup[],
  topics: ReadonlySet<string>,
): Promise<LinkProblem[]> {
  const check = async (source: Cluster, groupId: string) => {
    try {
      const { members } = await describeMembership(source, groupId)
      const assigned = members.flatMap(({ assignment }) => assignment)
      const found = assigned.find(({ topic }) => topics.has(link.prefix + topic))
      const message = `it still has members at the source that read ${found?.topic}: stop them, or wait for their session timeout`
      return found ? errorProblem('group', groupId, message) : []
    } catch (error) {
      if (isKafkaError(error, 'GROUP_ID_NOT_FOUND')) return []
      if (!(error instanceof ClientError)) throw error
      return errorProblem('group', groupId, `at the source: ${sourceErrorMessage(error)}`)
    }
  }
  const problems: LinkProblem[] = []
  const active = groups.filter(({ state }) => !/^(empty|dead)$/i.test(state))
  for (const chunk of chunksOf(active, GROUPS_PER_DESCRIPTION_MAX)) {
    const found = await access.read(link, (source) => mapInChunks(chunk, (one) => check(source, one.groupId)))
    problems.push(...found.flat())
  }
  return problems
}

/** Returns the warning for a share group of the source. */
export function shareGroupWarning(groupId: string): LinkProblem {
  return warningProblem(
    'group',
    groupId,
    "the state of a share group is not copied: set it with 'millrace group reset-offsets --share'",
  )
}

/** Returns the permissions that a client needs to commit these offsets. */
export function commitPermissions({ groupId, offsets }: GroupOffsets): Permission[] {
  return [
    { operation: 'read', type: 'group', name: groupId },
    ...topicsOf(offsets).flatMap((topic) => onTopic(topic, 'read')),
  ]
}

/** The changes to the offsets of one local group. */
interface OffsetPlan {
  readonly commits: CommittedOffset[]
  /** The offsets of local consumers that `commits` moves forward. */
  readonly moved: CommittedOffset[]
  /** The offsets of local consumers that are ahead of the source's. They stay. */
  readonly ahead: CommittedOffset[]
  /** The offsets of local consumers that equal the source's, as copies. Unless they become copies, they can expire. */
  readonly equal: CommittedOffset[]
  /** The copies of offsets that the source no longer has. */
  readonly stale: CommittedOffset[]
}

const keyOf = ({ topic, partition }: CommittedOffset) => partitionKey(topic, partition)

/**
 * Compares a group's offsets in both clusters. The link's own copies follow the source in both directions. The progress of
 * a local consumer is never undone.
 * @param endOffsets By `partitionKey`, the local end offset of each partition to copy.
 */
export function planOffsets(
  source: readonly CommittedOffset[],
  local: readonly CommittedOffset[],
  endOffsets: ReadonlyMap<string, number>,
): OffsetPlan {
  const plan: OffsetPlan = { commits: [], moved: [], ahead: [], equal: [], stale: [] }
  const unmatched = new Map(local.map((entry) => [keyOf(entry), entry]))
  for (const entry of source) {
    const current = unmatched.get(keyOf(entry))
    const endOffset = endOffsets.get(keyOf(entry))
    unmatched.delete(keyOf(entry))
    if (endOffset === undefined) continue
    const offset = Math.min(entry.offset, endOffset)
    const isLocal = current !== undefined && !current.isCopied
    const isEqual = current?.offset === offset && current.metadata === entry.metadata
    // A local offset that only equals the end of a lagging mirror stays local, so that its later move is reported.
    if (isEqual && isLocal && offset === entry.offset) plan.equal.push({ ...current, isCopied: true })
    if (isEqual) continue
    if (isLocal && current.offset > offset) plan.ahead.push(current)
    else plan.commits.push({ ...entry, offset, isCopied: true })
    if (isLocal && current.offset <= offset) plan.moved.push(current)
  }
  for (const [key, entry] of unmatched) if (entry.isCopied && endOffsets.has(key)) plan.stale.push(entry)
  return plan
}

function formatOffsets(offsets: readonly CommittedOffset[]): string {
  const listed = offsets
    .slice(0, 3)
    .map(({ topic, partition, offset }) => `${topic} [${partition}] at ${offset}`)
  return (
    listed.join(', ') + (offsets.length > listed.length ? `, and ${offsets.length - listed.length} more` : '')
  )
}

/** Returns a warning if offsets are beyond the final ends, as after a truncation of the source. */
function limitedOffsetsWarning({ groupId, offsets }: GroupOffsets, endOffsets: ReadonlyMap<string, number>) {
  const beyond = offsets.filter((entry) => entry.offset > endOffsets.get(keyOf(entry))!)
  const message = `its offsets at the source are beyond the end of the log (${formatOffsets(beyond)}), so it continues at the end`
  return beyond.length === 0 ? null : warningProblem('group', groupId, message)
}

/** How strictly a round works. `check` and `final` report what would differ after a promotion as errors. */
export type RoundKind = 'periodic' | 'check' | 'final'

/** Commits the source's offsets to the local groups. */
export class OffsetCopier {
  /** By group, the report of the latest move of a local consumer's offsets. It lasts until the controller changes. */
  readonly notices = new Map<string, LinkProblem>()

  retainOnly(groupIds: ReadonlySet<string>): void {
    for (const groupId of this.notices.keys()) if (!groupIds.has(groupId)) this.notices.delete(groupId)
  }

  /** See `planOffsets` for `endOffsets`. */
  async copy(
    context: LinkContext,
    link: Link,
    local: Cluster,
    group: GroupOffsets,
    endOffsets: ReadonlyMap<string, number>,
    kind: RoundKind,
  ): Promise<LinkProblem | null> {
    const { groupId } = group
    // Until a promotion, copies outlive their originals, which the source also deletes with an accidentally deleted topic.
    if (kind !== 'final' && !group.offsets.some((entry) => endOffsets.has(keyOf(entry)))) return null
    const denial = group.offsets.length === 0 ? null : ownerDenial(context, link, commitPermissions(group))
    if (denial !== null) return errorProblem('group', groupId, denial)
    const conflict = kind === 'periodic' ? warningProblem : errorProblem
    const exclusion = `run 'millrace link alter ${link.name} --exclude-groups' to keep them`
    try {
      const committed = await fetchCommittedOffsets(local, groupId, null, false)
      const { commits, moved, ahead, equal, stale } = planOffsets(group.offsets, committed, endOffsets)
      if (!context.metadata.isActiveController)
        return errorProblem('group', groupId, 'the controller has changed')
      await commitOffsets(local, groupId, commits)
      // A group with members rejects this, and then its offsets do not expire anyway.
      await commitOffsets(local, groupId, equal).catch(ignoreClientError)
      if (moved.length > 0) this.#reportMove(context, link, groupId, formatOffsets(moved))
      if (kind === 'final' && stale.length > 0) await deleteOffsets(local, groupId, stale)
      if (ahead.length === 0) return kind === 'final' ? limitedOffsetsWarning(group, endOffsets) : null
      return conflict(
        'group',
        groupId,
        `its offsets in this cluster are ahead of the source's, and were kept (${formatOffsets(ahead)}): delete them here with 'millrace group delete', or ${exclusion}`,
      )
    } catch (error) {
      if (
        isKafkaError(
          error,
          'UNKNOWN_MEMBER_ID',
          'ILLEGAL_GENERATION',
          'REBALANCE_IN_PROGRESS',
          'GROUP_SUBSCRIBED_TO_TOPIC',
        )
      )
        return conflict(
          'group',
          groupId,
          `it has members in this cluster, so its offsets were not copied: stop the members, or ${exclusion}`,
        )
      if (!(error instanceof ClientError)) throw error
      // The owner cannot have copied any offsets to a group that it may not describe.
      if (
        group.offsets.length === 0 &&
        isKafkaError(error, 'GROUP_AUTHORIZATION_FAILED') &&
        ownerDenial(context, link, commitPermissions(group)) !== null
      )
        return null
      return errorProblem('group', groupId, error.message)
    }
  }

  #reportMove(context: LinkContext, link: Link, groupId: string, from: string): void {
    const message = `the link moved offsets that were committed in this cluster to those of the source: ${from}`
    this.notices.set(groupId, warningProblem('group', groupId, message))
    context.logger.warn('link moved the offsets of a local group', { link: link.name, group: groupId, from })
    auditAsOwner(context, link, 'MoveGroupOffsets', [groupId])
  }
}

/** Lists the local groups that have copied offsets in these topics, and are not among the source's `groups`. */
export async function listOrphanedGroups(
  link: Link,
  local: Cluster,
  groups: readonly SourceGroup[],
  topics: ReadonlySet<string>,
): Promise<SourceGroup[]> {
  const known = new Set(groups.map(({ groupId }) => groupId))
  const candidates = (await listGroups(local)).filter(
    ({ groupId, type }) => type !== 'share' && !known.has(groupId) && selectsGroup(link, groupId),
  )
  const found = await mapInChunks(candidates, async ({ groupId, type }) => {
    const offsets = await fetchCommittedOffsets(local, groupId, null, false)
    return offsets.some(({ topic, isCopied }) => isCopied && topics.has(topic))
      ? [{ groupId, type, state: 'dead' }]
      : []
  })
  return found.flat()
}
