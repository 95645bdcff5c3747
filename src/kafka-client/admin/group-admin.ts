import { ignoreClientError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { deleteOffsets, fetchCommittedOffsets } from '../consume/committed-offsets.ts'
import { offsetsAt } from '../consume/offset-lookup.ts'
import { partitionKey, type TopicPartition, topicsOf } from '../topic-partition.ts'
import { describeMembership, type GroupMembership, type GroupType, toGroupType } from './group-membership.ts'
import { deleteShareOffsets, fetchShareOffsets, type GroupOffset } from './share-offsets.ts'

/** An entry of a ListGroups response. */
interface GroupListing {
  readonly groupId: string
  readonly protocolType: string
  readonly state: string
  readonly type: GroupType
}

/**
 * A group's committed offset and lag in one partition. `end` and `lag` are null if the partition is
 * unavailable. In a share group, `committed` is the start offset, and `memberId` is one of the members.
 */
export interface PartitionLag extends TopicPartition {
  readonly committed: number | null
  readonly end: number | null
  readonly lag: number | null
  readonly memberId: string | null
}

/** A group's state, members and lag per partition. */
export interface GroupDescription extends GroupMembership {
  readonly progress: readonly PartitionLag[]
}

/** Lists the groups on all brokers, sorted by group ID. */
export async function listGroups(cluster: Cluster): Promise<GroupListing[]> {
  const responses = await Promise.all(
    cluster.nodeIds.map((nodeId) =>
      cluster.withRetries({}, async () => {
        const response = await cluster.sendToNode(nodeId, 'ListGroups', {})
        throwOnError(response.errorCode, 'list groups')
        return response.groups
      }),
    ),
  )
  return responses
    .flat()
    .map(({ groupId, protocolType, groupState, groupType }) => ({
      groupId,
      protocolType,
      state: groupState,
      type: toGroupType(groupType),
    }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

/**
 * Describes a group of any type, including its lag.
 * @throws KafkaError such as GROUP_ID_NOT_FOUND
 */
export async function describeGroup(cluster: Cluster, groupId: string): Promise<GroupDescription> {
  const group = await describeMembership(cluster, groupId)
  const partitions = groupPartitions(group, await fetchGroupOffsets(cluster, group))
  return { ...group, progress: withLag(partitions, await fetchEndOffsets(cluster, partitions)) }
}

/**
 * Returns the start offsets of a share group, or the committed offsets of any other group. With
 * `requireStable`, waits for pending transactional offset commits.
 */
export function fetchGroupOffsets(
  cluster: Cluster,
  { groupId, type }: Pick<GroupMembership, 'groupId' | 'type'>,
  requireStable = true,
): Promise<GroupOffset[]> {
  return type === 'share'
    ? fetchShareOffsets(cluster, groupId)
    : fetchCommittedOffsets(cluster, groupId, null, requireStable)
}

/**
 * Deletes the offsets of a group of any type in `partitions`.
 * @throws ClientError if the group is active, or if it is a share group and only part of a topic is selected
 */
export function deleteGroupOffsets(
  cluster: Cluster,
  { groupId, type }: GroupMembership,
  partitions: readonly TopicPartition[],
): Promise<void> {
  return (type === 'share' ? deleteShareOffsets : deleteOffsets)(cluster, groupId, partitions)
}

/**
 * Deletes a group and its committed offsets.
 * @throws KafkaError such as NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND
 */
export async function deleteGroup(cluster: Cluster, groupId: string): Promise<void> {
  await cluster.withRetries({ groupId }, async () => {
    const body = { groupsNames: [groupId] }
    const response = await cluster.sendToCoordinator({ groupId }, 'DeleteGroups', body)
    const result = response.results.find((entry) => entry.groupId === groupId)
    if (result === undefined) throw missingEntryError(`group ${groupId}`)
    throwOnError(result.errorCode, `delete group ${groupId}`, null, { kind: 'group', name: groupId })
  })
}

/**
 * Returns the partitions that are assigned to a group or have a committed offset, sorted by topic and
 * partition. `withLag` fills in `end` and `lag`.
 */
export function groupPartitions(
  { type, members }: GroupMembership,
  offsets: readonly GroupOffset[],
): PartitionLag[] {
  const partitions = new Map<string, PartitionLag>()
  const unknown = { committed: null, end: null, lag: null, memberId: null }
  for (const { topic, partition, offset, lag = null } of offsets)
    partitions.set(partitionKey(topic, partition), { topic, partition, ...unknown, committed: offset, lag })
  for (const { memberId, assignment } of members)
    for (const { topic, partition } of assignment) {
      const key = partitionKey(topic, partition)
      // A subtopology can have more tasks than one of its inputs has partitions, but partition 0 always exists.
      if (type === 'streams' && partition > 0 && !partitions.has(key)) continue
      partitions.set(key, { topic, partition, ...unknown, ...partitions.get(key), memberId })
    }
  return [...partitions.values()].sort((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  )
}

/** Computes the lag of a group's partitions from end offsets, which are keyed by `partitionKey`. */
export function withLag(
  partitions: readonly PartitionLag[],
  endOffsets: ReadonlyMap<string, number>,
): PartitionLag[] {
  return partitions.map((entry) => {
    const end = endOffsets.get(partitionKey(entry.topic, entry.partition)) ?? null
    const lag = entry.committed === null || end === null ? null : Math.max(0, end - entry.committed)
    return { ...entry, end, lag: entry.lag ?? lag }
  })
}

/** Returns the sum of the lags that are known. */
export function totalLag(partitions: readonly Pick<PartitionLag, 'lag'>[]): number {
  return partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0)
}

/**
 * Returns the end offsets of the partitions that exist and have a leader. A group can still have offsets for
 * a deleted topic.
 */
async function fetchEndOffsets(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
): Promise<Map<string, number>> {
  const names = topicsOf(partitions)
  const withLeader = new Set<string>()
  for (const topic of names.length > 0 ? await cluster.describeTopics(names) : [])
    for (const { partitionIndex, leaderId } of topic.partitions)
      if (leaderId >= 0) withLeader.add(partitionKey(topic.name ?? '', partitionIndex))
  const online = partitions.filter(({ topic, partition }) => withLeader.has(partitionKey(topic, partition)))
  return (await offsetsAt(cluster, online, { kind: 'latest' }).catch(ignoreClientError)) ?? new Map()
}
