import { TimeSlice } from '../../base/time-slice.ts'
import { type GroupPosition, lagAt } from '../../model/broker/lag.ts'
import { ignoreClientError } from '../client-error.ts'
import { comparePartitions, partitionKey, type TopicPartition, topicsOf } from '../topic-partition.ts'
import { describeConfigs } from './config-admin.ts'
import type { GroupMembership } from './group-membership.ts'
import type { PartitionReader } from './partition-reader.ts'
import type { GroupOffset } from './share-offsets.ts'

/**
 * A group's committed offset and lag in one partition. `end` and `lag` are null if the partition is
 * unavailable. In a share group, `committed` is the start offset, and `memberId` is one of the members.
 */
export interface PartitionLag extends TopicPartition {
  readonly committed: number | null
  readonly end: number | null
  readonly lag: number | null
  /** The number of offsets that were deleted before the group committed them. Omitted if there are none. */
  readonly lost?: number
  readonly memberId: string | null
}

/** A group's state, members and lag per partition. */
export interface GroupDescription extends GroupMembership {
  readonly progress: readonly PartitionLag[]
}

/** A group with its committed offsets, or with the start offsets of a share group. */
export interface GroupWithOffsets {
  readonly group: GroupMembership
  readonly offsets: readonly GroupOffset[]
}

/** Adds the lag in every partition of the topics that each group consumes. The groups share their requests. */
export async function measureLags(
  reader: PartitionReader,
  groups: readonly GroupWithOffsets[],
): Promise<GroupDescription[]> {
  const timeSlice = new TimeSlice(reader.cluster.environment)
  const topics = await reader.topics([...new Set(groups.flatMap(consumedTopics))])
  const counts = new Map(topics.map(({ name, partitions }) => [name, partitions.length]))
  const rows = await timeSlice.map(groups, (group) => partitionsOf(group, counts))
  const all = rows.flat()
  const starts = await reader.offsets(all, 'earliest')
  const ends = await reader.offsets(all, 'latest')
  const described: GroupDescription[] = []
  for (const [index, { group }] of groups.entries()) {
    const initial = rows[index]!.some(hasNoCommit) ? await initialPosition(reader, group) : null
    const progress = await timeSlice.map(rows[index]!, (row) => {
      const key = partitionKey(row.topic, row.partition)
      const bounds = { startOffset: starts.get(key), endOffset: ends.get(key) }
      const lost = row.committed === null ? 0 : (bounds.startOffset ?? 0) - row.committed
      return {
        ...row,
        ...(lost > 0 && { lost }),
        end: bounds.endOffset ?? null,
        lag: row.lag ?? lagAt(row.committed ?? initial, bounds),
      }
    })
    described.push({ ...group, progress })
  }
  return described
}

function hasNoCommit({ committed }: PartitionLag): boolean {
  return committed === null
}

function consumedTopics({ group: { members, topology = [] }, offsets }: GroupWithOffsets): string[] {
  const assigned = members.flatMap(({ assignment, targetAssignment = [] }) =>
    assignment.concat(targetAssignment),
  )
  return [...topicsOf(assigned.concat(offsets)), ...topology.flatMap(({ sources }) => sources)]
}

/** Returns a group's partitions without their end offsets, sorted by topic and partition. */
function partitionsOf(entry: GroupWithOffsets, partitionCounts: ReadonlyMap<string, number>): PartitionLag[] {
  const rows = new Map<string, PartitionLag>()
  const unknown = { committed: null, end: null, lag: null, memberId: null }
  for (const topic of new Set(consumedTopics(entry)))
    for (let partition = 0; partition < (partitionCounts.get(topic) ?? 0); partition++)
      rows.set(partitionKey(topic, partition), { topic, partition, ...unknown })
  for (const { topic, partition, offset, lag = null } of entry.offsets)
    if (offset >= 0)
      rows.set(partitionKey(topic, partition), { topic, partition, ...unknown, committed: offset, lag })
  // An assignment can name partitions that do not exist, such as the inputs of some streams tasks.
  for (const { memberId, assignment } of entry.group.members)
    for (const { topic, partition } of assignment) {
      const row = rows.get(partitionKey(topic, partition))
      if (row !== undefined) rows.set(partitionKey(topic, partition), { ...row, memberId })
    }
  return [...rows.values()].sort(comparePartitions)
}

/** Returns where a group starts without a commit. Only a share group stores its reset policy on the broker. */
async function initialPosition(
  { cluster }: PartitionReader,
  { type, groupId }: GroupMembership,
): Promise<GroupPosition> {
  if (type !== 'share') return 'earliest'
  const resource = { kind: 'group', name: groupId } as const
  const configs = await describeConfigs(cluster, resource, ['share.auto.offset.reset']).catch(
    ignoreClientError,
  )
  const policy = configs?.[0]?.value
  if (!policy) return null
  return policy === 'latest' ? policy : 'earliest'
}
