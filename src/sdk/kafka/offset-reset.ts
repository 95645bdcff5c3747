import { groupBy } from '../../base/collections.ts'
import { InvalidOperationError, isKafkaError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { commitOffsets, fetchCommittedOffsets } from './committed-offsets.ts'
import { describeMembership } from './group-admin.ts'
import { resolveOffsetRanges, resolveOffsets } from './offset-lookup.ts'
import { findTopic } from './topic-admin.ts'
import {
  indexesByTopic,
  isPartitionSelected,
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  type TopicPartition,
  type TopicSelection,
} from './topic-partition.ts'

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
}

interface OffsetReset extends TopicPartition {
  readonly before: number | null
  readonly after: number
  readonly end: number
}

/**
 * Returns the number of group members, which must be 0 for a reset because members commit their own offsets.
 * @throws KafkaError with GROUP_ID_NOT_FOUND, unless the request names the partitions for a new group
 */
export async function countMembers(
  cluster: Cluster,
  { groupId, target, selections }: ResetRequest,
): Promise<number> {
  try {
    return (await describeMembership(cluster, groupId)).members.length
  } catch (error) {
    const canCreate = selections !== null || target.kind === 'group' || target.kind === 'offsets'
    if (canCreate && isKafkaError(error, 'GROUP_ID_NOT_FOUND')) return 0
    throw error
  }
}

/**
 * Returns the new offset of each selected partition, clamped to the log's range. Changes nothing.
 * @throws InvalidOperationError if a partition does not exist
 */
export async function planOffsetReset(cluster: Cluster, request: ResetRequest): Promise<OffsetReset[]> {
  const committed = await fetchCommittedOffsets(cluster, request.groupId)
  const before = new Map(committed.map((entry) => [keyOf(entry), entry.offset]))
  const targets = await resolveTarget(cluster, request, committed)
  const [starts, ends] = await resolveOffsetRanges(cluster, targets)
  return targets.map(({ topic, partition, offset }) => {
    const key = partitionKey(topic, partition)
    const end = ends.get(key)!
    const after = Math.min(end, Math.max(starts.get(key)!, offset))
    return { topic, partition, before: before.get(key) ?? null, after, end }
  })
}

/** Commits the result of `planOffsetReset`. */
export function applyOffsetReset(
  cluster: Cluster,
  groupId: string,
  plan: readonly OffsetReset[],
): Promise<void> {
  const offsets = plan.map(({ topic, partition, after }) => ({ topic, partition, offset: after }))
  return commitOffsets(cluster, groupId, offsets)
}

async function resolveTarget(
  cluster: Cluster,
  { target, selections }: ResetRequest,
  committed: readonly PartitionOffset[],
): Promise<PartitionOffset[]> {
  const isSelected = ({ topic, partition }: TopicPartition) =>
    isPartitionSelected(selections, topic, partition)
  if (target.kind === 'group')
    return (await fetchCommittedOffsets(cluster, target.groupId)).filter(isSelected)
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
  const queries = partitions.map((entry) => ({ ...entry, start: target }))
  const offsets = await resolveOffsets(cluster, queries)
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
