import { groupBy } from '../../base/collections.ts'
import { InvalidOperationError, isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { commitOffsets } from '../consume/committed-offsets.ts'
import { offsetsAt, resolveOffsetRanges } from '../consume/offset-lookup.ts'
import {
  indexesByTopic,
  isPartitionSelected,
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  type TopicPartition,
  type TopicSelection,
} from '../topic-partition.ts'
import { fetchGroupOffsets } from './group-admin.ts'
import { describeMembership, type GroupType } from './group-membership.ts'
import { alterShareOffsets } from './share-offsets.ts'
import { findTopic } from './topic-admin.ts'

/** The new offsets of a group: a log position, its own offsets shifted, another group's offsets, or a list. */
export type ResetTarget =
  | StartPosition
  | { readonly kind: 'committed'; readonly shift: number }
  | { readonly kind: 'group'; readonly groupId: string }
  | { readonly kind: 'offsets'; readonly offsets: readonly PartitionOffset[] }

interface ResetRequest {
  readonly groupId: string
  readonly target: ResetTarget
  /**
   * The topics and partitions whose group offsets are reset. Null selects the partitions that the reset
   * target lists, or else all topics with committed offsets.
   */
  readonly selections: readonly TopicSelection[] | null
  /** Requires a share group, and creates a missing group as one. Default: a missing group becomes classic. */
  readonly share?: boolean | undefined
}

interface OffsetReset extends TopicPartition {
  readonly before: number | null
  readonly after: number
  readonly end: number
}

/** The group that an offset reset changes, and its new offsets. The reset fails unless `memberCount` is 0. */
interface ResetPlan {
  readonly groupId: string
  readonly type: GroupType
  readonly memberCount: number
  readonly resets: readonly OffsetReset[]
}

/** Looks up a group. A missing group counts as an empty one of `missingType`, or is an error if that is null. */
async function findGroup(cluster: Cluster, groupId: string, missingType: GroupType | null) {
  try {
    const { type, members } = await describeMembership(cluster, groupId)
    return { groupId, type, memberCount: members.length }
  } catch (error) {
    if (missingType === null || !isKafkaError(error, 'GROUP_ID_NOT_FOUND')) throw error
    return { groupId, type: missingType, memberCount: 0 }
  }
}

/**
 * Returns the new offset of each selected partition, clamped to the log's range. Changes nothing.
 * @throws InvalidOperationError if a partition does not exist
 * @throws KafkaError with GROUP_ID_NOT_FOUND, unless the request names the partitions for a new group
 */
export async function planOffsetReset(cluster: Cluster, request: ResetRequest): Promise<ResetPlan> {
  const { groupId, target, selections, share } = request
  const canCreate = selections !== null || target.kind === 'group' || target.kind === 'offsets'
  const group = await findGroup(cluster, groupId, canCreate ? (share ? 'share' : 'classic') : null)
  if (share && group.type !== 'share')
    throw new InvalidOperationError(
      `${groupId} is a ${group.type} group: choose another ID for the share group`,
    )
  const committed = await fetchGroupOffsets(cluster, group)
  const before = new Map(committed.map((entry) => [keyOf(entry), entry.offset]))
  const targets = await resolveTarget(cluster, request, committed)
  const [starts, ends] = await resolveOffsetRanges(cluster, targets)
  const resets = targets.map(({ topic, partition, offset }) => {
    const key = partitionKey(topic, partition)
    const end = ends.get(key)!
    const after = Math.min(end, Math.max(starts.get(key)!, offset))
    return { topic, partition, before: before.get(key) ?? null, after, end }
  })
  return { ...group, resets }
}

/** Commits the result of `planOffsetReset`. */
export function applyOffsetReset(cluster: Cluster, { groupId, type, resets }: ResetPlan): Promise<void> {
  const offsets = resets.map(({ topic, partition, after }) => ({ topic, partition, offset: after }))
  return (type === 'share' ? alterShareOffsets : commitOffsets)(cluster, groupId, offsets)
}

async function resolveTarget(
  cluster: Cluster,
  { target, selections }: ResetRequest,
  committed: readonly PartitionOffset[],
): Promise<PartitionOffset[]> {
  const isSelected = ({ topic, partition }: TopicPartition) =>
    isPartitionSelected(selections, topic, partition)
  if (target.kind === 'group')
    return (await fetchGroupOffsets(cluster, await findGroup(cluster, target.groupId, 'classic'))).filter(
      isSelected,
    )
  if (target.kind === 'offsets') {
    const offsets = target.offsets.filter(isSelected)
    // An offset lookup would retry an unknown partition until its timeout.
    await expandSelections(cluster, indexesByTopic(offsets))
    return offsets
  }
  const partitions = await expandSelections(
    cluster,
    selections ?? indexesByTopic(committed).map(({ topic }) => ({ topic, partitions: null })),
  )
  if (target.kind === 'committed')
    return committed.filter(isSelected).map((entry) => ({ ...entry, offset: entry.offset + target.shift }))
  const offsets = await offsetsAt(cluster, partitions, target)
  return partitions.map((entry) => ({ ...entry, offset: offsets.get(keyOf(entry))! }))
}

/** Returns the selected partitions, sorted. Throws a `ClientError` if a topic or partition does not exist. */
export async function expandSelections(
  cluster: Cluster,
  selections: readonly TopicSelection[],
): Promise<TopicPartition[]> {
  const byTopic = groupBy(selections, ({ topic }) => topic)
  const selected: TopicPartition[] = []
  for (const topic of [...byTopic.keys()].sort()) {
    const ofTopic = byTopic.get(topic)!
    const { partitions } = await findTopic(cluster, topic)
    const missing = ofTopic
      .flatMap((each) => each.partitions ?? [])
      .find((index) => index >= partitions.length)
    if (missing !== undefined) throw new InvalidOperationError(`topic ${topic} has no partition ${missing}`)
    for (const { index } of partitions)
      if (isPartitionSelected(ofTopic, topic, index)) selected.push({ topic, partition: index })
  }
  return selected
}

function keyOf({ topic, partition }: TopicPartition): string {
  return partitionKey(topic, partition)
}
