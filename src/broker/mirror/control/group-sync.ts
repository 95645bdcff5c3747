import { getOrCreate } from '../../../base/collections.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { listGroups } from '../../../kafka-client/admin/group-admin.ts'
import { describeMembership, type GroupType } from '../../../kafka-client/admin/group-membership.ts'
import { ClientError, isKafkaError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import {
  type CommittedOffset,
  commitOffsets,
  fetchCommittedOffsets,
} from '../../../kafka-client/consume/committed-offsets.ts'
import { partitionKey, topicsOf } from '../../../kafka-client/topic-partition.ts'
import type { Link } from '../../../model/broker/link.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import { type LinkContext, matchesAny, onTopic, ownerDenial } from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, warningProblem } from './link-problem.ts'
import { checkSize } from './source-session.ts'

const GROUPS_MAX = 20_000
const GROUP_ID_LENGTH_MAX = 1_000

/** A group of the source. `state` is '' if the source is too old to list it. */
interface SourceGroup {
  readonly groupId: string
  readonly state: string
  readonly type: GroupType
}

/** The offsets that a source group has committed in a link's topics, under their local names. */
interface GroupOffsets {
  readonly groupId: string
  readonly offsets: readonly CommittedOffset[]
  readonly hasMembers: boolean
}

/** Lists the source's groups that a link selects, sorted by ID. */
export async function listSourceGroups(link: Link, source: Cluster): Promise<SourceGroup[]> {
  if (link.groups.length === 0) return []
  const slice = new TimeSlice(source.environment)
  const turns = new SerialQueue()
  let count = 0
  const isSelected = ({ groupId }: { readonly groupId: string }): boolean => {
    if (!matchesAny(link.groups, groupId)) return false
    if (++count > GROUPS_MAX)
      throw new LinkError('conflict', `the link selects more than ${GROUPS_MAX} groups`)
    if (groupId.length <= GROUP_ID_LENGTH_MAX) return true
    throw new LinkError(
      'conflict',
      `the link selects a group whose ID has more than ${GROUP_ID_LENGTH_MAX} characters`,
    )
  }
  const groups = await listGroups(checkSize(source), async (listed) => {
    const verdicts = await turns.run(() => slice.map(listed, isSelected))
    return listed.filter((_, index) => verdicts[index])
  })
  // A group whose coordinator is moving can be listed twice.
  return groups.filter(({ groupId }, index) => groupId !== groups[index - 1]?.groupId)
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
  try {
    const hasMembers =
      state === '' && isFinal
        ? (await describeMembership(source, groupId)).members.length > 0
        : !/^(|empty|dead)$/i.test(state)
    // Pending offsets of a running application would delay every attempt.
    const offsets = (await fetchCommittedOffsets(source, groupId, null, isFinal && !hasMembers))
      .map((offset) => ({ ...offset, topic: link.prefix + offset.topic }))
      .filter(({ topic }) => topics.has(topic))
    return { groupId, offsets, hasMembers }
  } catch (error) {
    if (!isKafkaError(error)) throw error
    return errorProblem('group', groupId, `at the source: ${sourceErrorMessage(error)}`)
  }
}

/** Returns the permissions that a client needs to commit these offsets. */
export function commitPermissions({ groupId, offsets }: GroupOffsets): Permission[] {
  return [
    { operation: 'read', type: 'group', name: groupId },
    ...topicsOf(offsets).flatMap((topic) => onTopic(topic, 'read')),
  ]
}

/**
 * Commits the source's offsets to the local groups. An offset moves back only if the link itself committed it,
 * so that the link follows a reset at the source but never undoes the progress of a local consumer.
 */
export class OffsetCopier {
  /** The offsets that the link has committed, by group and partition. A new controller learns them again. */
  readonly #copied = new Map<string, Map<string, number>>()

  retainOnly(groupIds: ReadonlySet<string>): void {
    for (const groupId of this.#copied.keys()) if (!groupIds.has(groupId)) this.#copied.delete(groupId)
  }

  /** `endOffsets` has the local end offset of each partition to copy, by `partitionKey`. */
  async copy(
    context: LinkContext,
    link: Link,
    local: Cluster,
    group: GroupOffsets,
    endOffsets: ReadonlyMap<string, number>,
  ): Promise<LinkProblem | null> {
    const { groupId } = group
    const keyOf = ({ topic, partition }: CommittedOffset) => partitionKey(topic, partition)
    const targets = new Map<string, CommittedOffset>()
    for (const entry of group.offsets) {
      const endOffset = endOffsets.get(keyOf(entry))
      if (endOffset !== undefined)
        targets.set(keyOf(entry), { ...entry, offset: Math.min(entry.offset, endOffset) })
    }
    if (targets.size === 0) return null
    const denial = ownerDenial(context, link, commitPermissions(group))
    if (denial !== null) return errorProblem('group', groupId, denial)
    try {
      const committed = await fetchCommittedOffsets(local, groupId, [...targets.values()], false)
      const current = new Map(committed.map((entry) => [keyOf(entry), entry]))
      const copied = getOrCreate(this.#copied, groupId, () => new Map<string, number>())
      const targetCount = targets.size
      for (const [key, { offset }] of current)
        if (offset > targets.get(key)!.offset && offset !== copied.get(key)) targets.delete(key)
      const changed = [...targets].filter(
        ([key, { offset, metadata }]) =>
          current.get(key)?.offset !== offset || current.get(key)?.metadata !== metadata,
      )
      if (!context.metadata.isActiveController)
        return errorProblem('group', groupId, 'the controller has changed')
      await commitOffsets(
        local,
        groupId,
        changed.map(([, entry]) => entry),
      )
      for (const [key, { offset }] of targets) copied.set(key, offset)
      return targets.size === targetCount
        ? null
        : warningProblem(
            'group',
            groupId,
            "its offsets in this cluster are ahead of the source's, and were kept",
          )
    } catch (error) {
      if (isKafkaError(error, 'UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'REBALANCE_IN_PROGRESS'))
        return warningProblem(
          'group',
          groupId,
          'it has members in this cluster, so its offsets were not copied',
        )
      if (!(error instanceof ClientError)) throw error
      return errorProblem('group', groupId, error.message)
    }
  }
}
