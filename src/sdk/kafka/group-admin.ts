import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ConsumerGroupDescribeResponseGroup } from '../../protocol/generated/consumer-groups.ts'
import type { DescribeGroupsResponseGroup } from '../../protocol/generated/groups.ts'
import { ignoreClientError, missingEntryError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { fetchCommittedOffsets } from './committed-offsets.ts'
import { CONSUMER_PROTOCOL, decodeAssignment } from './consumer-protocol.ts'
import { resolveOffsets } from './offset-lookup.ts'
import { type PartitionOffset, partitionKey, type TopicPartition } from './topic-partition.ts'

/**
 * An entry of a ListGroups response. `type` is `classic`, `consumer`, `share` or `streams`, or empty if the
 * broker is too old to report it.
 */
interface GroupListing {
  readonly groupId: string
  readonly protocolType: string
  readonly state: string
  readonly type: string
}

/** A group member and its assigned partitions. */
interface MemberDescription {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly assignment: readonly TopicPartition[]
}

/**
 * A group's committed offset and lag in one partition. `end` and `lag` are null if the partition is
 * unavailable.
 */
export interface PartitionLag extends TopicPartition {
  readonly committed: number | null
  readonly end: number | null
  readonly lag: number | null
  readonly memberId: string | null
}

/** A consumer group's state, members and lag per partition. */
export interface GroupDescription {
  readonly groupId: string
  readonly state: string
  readonly type: string
  readonly assignor: string
  readonly members: readonly MemberDescription[]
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
      type: groupType,
    }))
    .sort((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

/**
 * Describes a group that uses the classic or the consumer protocol, including its lag.
 * @throws KafkaError such as GROUP_ID_NOT_FOUND
 */
export async function describeGroup(cluster: Cluster, groupId: string): Promise<GroupDescription> {
  const group = await describeMembership(cluster, groupId)
  const partitions = groupPartitions(group.members, await fetchCommittedOffsets(cluster, groupId))
  return { ...group, progress: withLag(partitions, await fetchEndOffsets(cluster, partitions)) }
}

/** Returns a consumer group's state and members. Unlike `describeGroup`, omits offsets and lag. */
export async function describeMembership(cluster: Cluster, groupId: string): Promise<GroupMembership> {
  return (await describeConsumerGroup(cluster, groupId)) ?? describeClassicGroup(cluster, groupId)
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

type GroupMembership = Omit<GroupDescription, 'progress'>

/**
 * Describes a group with ConsumerGroupDescribe. Returns null if the broker does not support that API or has
 * no consumer-protocol group with this ID.
 */
async function describeConsumerGroup(cluster: Cluster, groupId: string): Promise<GroupMembership | null> {
  return cluster.withRetries({ groupId }, async () => {
    const connection = await cluster.connection(await cluster.coordinator(groupId), 'main')
    if (!connection.supports('ConsumerGroupDescribe')) return null
    const body = { groupIds: [groupId] }
    const response = await connection.request('ConsumerGroupDescribe', body)
    const group = response.groups.find((entry) => entry.groupId === groupId)
    if (group === undefined || group.errorCode === ERROR_CODES.GROUP_ID_NOT_FOUND) return null
    throwOnDescribeError(groupId, group.errorCode, group.errorMessage)
    return fromConsumerGroup(group)
  })
}

function fromConsumerGroup(group: ConsumerGroupDescribeResponseGroup): GroupMembership {
  return {
    groupId: group.groupId,
    state: group.groupState,
    type: 'consumer',
    assignor: group.assignorName,
    members: group.members.map(({ memberId, instanceId, clientId, clientHost, assignment }) => ({
      memberId,
      instanceId,
      clientId,
      clientHost,
      assignment: assignment.topicPartitions.flatMap(({ topicName, partitions }) =>
        partitions.map((partition) => ({ topic: topicName, partition })),
      ),
    })),
  }
}

async function describeClassicGroup(cluster: Cluster, groupId: string): Promise<GroupMembership> {
  return cluster.withRetries({ groupId }, async () => {
    const body = { groups: [groupId] }
    const response = await cluster.sendToCoordinator({ groupId }, 'DescribeGroups', body)
    const group = response.groups.find((entry) => entry.groupId === groupId)
    if (group === undefined) throw missingEntryError(`group ${groupId}`)
    throwOnDescribeError(groupId, group.errorCode, group.errorMessage)
    if (group.groupState === 'Dead') throwOnDescribeError(groupId, ERROR_CODES.GROUP_ID_NOT_FOUND, null)
    return fromClassicGroup(group)
  })
}

/** Converts an entry of a DescribeGroups response. A malformed assignment counts as empty. */
export function fromClassicGroup(group: DescribeGroupsResponseGroup): GroupMembership {
  return {
    groupId: group.groupId,
    state: group.groupState,
    type: 'classic',
    assignor: group.protocolData,
    members: group.members.map(({ memberId, groupInstanceId, clientId, clientHost, memberAssignment }) => ({
      memberId,
      instanceId: groupInstanceId,
      clientId,
      clientHost,
      assignment: group.protocolType === CONSUMER_PROTOCOL ? assignmentOrEmpty(memberAssignment) : [],
    })),
  }
}

/** Decodes a consumer's assignment. The group leader supplies the bytes, so they may be malformed. */
export function assignmentOrEmpty(bytes: Buffer): TopicPartition[] {
  try {
    return decodeAssignment(bytes)
  } catch (error) {
    return ignoreClientError(error) ?? []
  }
}

/**
 * Returns the partitions that are assigned to a group or have a committed offset, sorted by topic and
 * partition. `withLag` fills in `end` and `lag`.
 */
export function groupPartitions(
  members: readonly MemberDescription[],
  offsets: readonly PartitionOffset[],
): PartitionLag[] {
  const partitions = new Map<string, PartitionLag>()
  const add = ({ topic, partition }: TopicPartition, offset: number | null, memberId: string | null) => {
    const key = partitionKey(topic, partition)
    const committed = offset ?? partitions.get(key)?.committed ?? null
    partitions.set(key, { topic, partition, committed, end: null, lag: null, memberId })
  }
  for (const entry of offsets) add(entry, entry.offset, null)
  for (const { memberId, assignment } of members) for (const entry of assignment) add(entry, null, memberId)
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
    return { ...entry, end, lag }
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
  const names = [...new Set(partitions.map(({ topic }) => topic))]
  const withLeader = new Set<string>()
  for (const topic of names.length > 0 ? await cluster.describeTopics(names) : [])
    for (const { partitionIndex, leaderId } of topic.partitions)
      if (leaderId >= 0) withLeader.add(partitionKey(topic.name ?? '', partitionIndex))
  const queries = partitions
    .filter(({ topic, partition }) => withLeader.has(partitionKey(topic, partition)))
    .map(({ topic, partition }) => ({ topic, partition, start: { kind: 'latest' as const } }))
  return (await resolveOffsets(cluster, queries).catch(ignoreClientError)) ?? new Map()
}

function throwOnDescribeError(name: string, errorCode: number, message: string | null): void {
  throwOnError(errorCode, `describe group ${name}`, message, { kind: 'group', name })
}
