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
import { alterShareOffsets, type GroupOffset } from './share-offsets.ts'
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
  /** The number of stored offsets that the group skips, or repeats if negative. No commit counts as the log start. */
  readonly skipped: number
  /** The commit metadata of the source group, if it has any. */
  readonly metadata?: string
}

/** The group that an offset reset changes, and its new offsets. The reset fails unless `memberCount` is 0. */
interface ResetPlan {
  readonly groupId: string
  readonly type: GroupType
  readonly memberCount: number
  readonly resets: readonly OffsetReset[]
  /** Describes the state of the source group that is not copied. */
  readonly warnings: string[]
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
  const source = target.kind === 'group' ? await findGroup(cluster, target.groupId, 'classic') : null
  const targets = await resolveTarget(
    cluster,
    request,
    source ? await fetchGroupOffsets(cluster, source) : committed,
  )
  const [starts, ends] = await resolveOffsetRanges(cluster, targets)
  const resets = targets.map(({ topic, partition, offset, metadata }) => {
    const key = partitionKey(topic, partition)
    const end = ends.get(key)!
    const clamp = (position: number) => Math.min(end, Math.max(starts.get(key)!, position))
    const after = clamp(offset)
    return {
      topic,
      partition,
      before: before.get(key) ?? null,
      after,
      end,
      skipped: after - clamp(before.get(key) ?? 0),
      ...(source && metadata && { metadata }),
    }
  })
  return { ...group, resets, warnings: source ? copyWarnings(source.type, targets, group.type) : [] }
}

/** Describes the state that is lost if a group's offsets are copied to another group or to a file. */
export function copyWarnings(
  source: GroupType,
  offsets: readonly GroupOffset[],
  destination: GroupType | 'file',
): string[] {
  if (source === 'share')
    return [
      'only the start offsets of the share group are copied, without later acknowledgements, delivery counts, pending dead letters or group configs',
      ...(destination === 'share' || destination === 'file'
        ? []
        : [`the destination is a ${destination} group, which share consumers cannot join`]),
    ]
  const keepsMetadata = destination !== 'share' && destination !== 'file'
  return keepsMetadata || offsets.every(({ metadata }) => !metadata)
    ? []
    : ['the metadata of the committed offsets is not copied']
}

/** Commits the result of `planOffsetReset`. */
export function applyOffsetReset(cluster: Cluster, { groupId, type, resets }: ResetPlan): Promise<void> {
  const offsets = resets.map((reset) => ({ ...reset, offset: reset.after }))
  return (type === 'share' ? alterShareOffsets : commitOffsets)(cluster, groupId, offsets)
}

/** @param committed the offsets of the source group of a copy, and otherwise those of the group itself */
async function resolveTarget(
  cluster: Cluster,
  { target, selections }: ResetRequest,
  committed: readonly GroupOffset[],
): Promise<GroupOffset[]> {
  const isSelected = ({ topic, partition }: TopicPartition) =>
    isPartitionSelected(selections, topic, partition)
  if (target.kind === 'group') return committed.filter(isSelected)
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
