import { missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { deleteOffsets, fetchCommittedOffsets } from '../consume/committed-offsets.ts'
import type { RetryPolicy } from '../retry.ts'
import type { TopicPartition } from '../topic-partition.ts'
import { type GroupDescription, measureLags } from './group-lag.ts'
import { describeMembership, type GroupMembership, type GroupType, toGroupType } from './group-membership.ts'
import { PartitionReader } from './partition-reader.ts'
import { deleteShareOffsets, fetchShareOffsets, type GroupOffset } from './share-offsets.ts'

const LEADER_TIMEOUT_MS = 10_000

/** An entry of a ListGroups response. */
interface GroupListing {
  readonly groupId: string
  readonly protocolType: string
  readonly state: string
  readonly type: GroupType
}

/** Lists the groups on all brokers, sorted by group ID. `select` filters each broker's response. */
export async function listGroups(
  cluster: Cluster,
  select?: <Group extends { readonly groupId: string }>(groups: readonly Group[]) => Promise<Group[]>,
  retry?: RetryPolicy,
): Promise<GroupListing[]> {
  const responses = await Promise.all(
    cluster.nodeIds.map((nodeId) =>
      cluster.withRetries(
        {},
        async () => {
          const response = await cluster.sendToNode(nodeId, 'ListGroups', {})
          throwOnError(response.errorCode, 'list groups')
          return select?.(response.groups) ?? response.groups
        },
        retry,
      ),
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
 * Describes a group of any type, including its lag. Does not wait for open transactions or unavailable partitions.
 * @throws KafkaError such as GROUP_ID_NOT_FOUND
 */
export async function describeGroup(
  cluster: Cluster,
  groupId: string,
  reader = new PartitionReader(cluster, [], LEADER_TIMEOUT_MS),
): Promise<GroupDescription> {
  const group = await describeMembership(cluster, groupId)
  const offsets = await (group.type === 'share'
    ? fetchShareOffsets(cluster, groupId)
    : fetchCommittedOffsets(cluster, groupId, null, false))
  return (await measureLags(reader, [{ group, offsets }]))[0]!
}

/**
 * Returns the start offsets of a share group, or the committed offsets of any other group. Waits for pending
 * transactional offset commits.
 */
export async function fetchGroupOffsets(
  cluster: Cluster,
  { groupId, type }: Pick<GroupMembership, 'groupId' | 'type'>,
): Promise<GroupOffset[]> {
  if (type !== 'share') return fetchCommittedOffsets(cluster, groupId)
  return (await fetchShareOffsets(cluster, groupId)).filter(({ offset }) => offset >= 0)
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
