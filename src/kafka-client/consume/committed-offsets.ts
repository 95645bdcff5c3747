import { ZERO_UUID } from '../../base/uuid.ts'
import { COPIED_OFFSET_EPOCH } from '../../model/broker/link.ts'
import type { TxnOffsetCommitResponse } from '../../protocol/generated/index.ts'
import { defaultOffsetFetchRequestGroup } from '../../protocol/generated/offsets.ts'
import { throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import {
  groupByTopic,
  indexesByTopic,
  type PartitionOffset,
  type TopicPartition,
} from '../topic-partition.ts'

/** A group's committed offset in a partition: the offset of the next record to process. */
export interface CommittedOffset extends TopicPartition {
  readonly offset: number
  readonly metadata: string
  /** Set if a link has committed the offset. Only a link's own client gets this field. */
  readonly isCopied?: true
}

/**
 * The group member identity sent with an offset commit. A non-member has no ID or generation, and can commit
 * only while the group is empty.
 */
export interface Committer {
  readonly memberId: string
  readonly generation: number
}

const NON_MEMBER_COMMITTER: Committer = { memberId: '', generation: -1 }

/** The last OffsetCommit version that identifies topics by name. */
const COMMIT_BY_NAME_VERSION_MAX = 9
/** The last OffsetCommit version with a retention time field. */
const COMMIT_RETENTION_VERSION_MAX = 4
/** The last OffsetFetch version that identifies topics by name. */
export const FETCH_BY_NAME_VERSION_MAX = 9
const REQUIRE_STABLE_SINCE = 7
const BATCHED_FETCH_SINCE = 8

/**
 * Fetches a group's committed offsets for `partitions`, or for all partitions if null. Partitions without a
 * commit are omitted. With `requireStable`, waits for pending transactional offset commits.
 */
export async function fetchCommittedOffsets(
  cluster: Cluster,
  groupId: string,
  partitions: readonly TopicPartition[] | null = null,
  requireStable = true,
): Promise<CommittedOffset[]> {
  return cluster.withRetries({ groupId }, async () => {
    const connection = await cluster.connection(await cluster.coordinator(groupId), 'main')
    const version = connection.versionOf('OffsetFetch', FETCH_BY_NAME_VERSION_MAX)
    const isBatched = version >= BATCHED_FETCH_SINCE
    const topics =
      partitions &&
      indexesByTopic(partitions).map(({ topic, partitions }) => ({
        name: topic,
        topicId: ZERO_UUID,
        partitionIndexes: partitions,
      }))
    const request = {
      ...(isBatched
        ? { groups: [{ ...defaultOffsetFetchRequestGroup(), groupId, topics }] }
        : { groupId, topics }),
      requireStable: requireStable && version >= REQUIRE_STABLE_SINCE,
    }
    const response = await connection.request('OffsetFetch', request, { versionMax: version })
    const found = isBatched ? response.groups.find((entry) => entry.groupId === groupId) : response
    throwOnError(found?.errorCode ?? 0, `read the offsets of group ${groupId}`)
    const offsets: CommittedOffset[] = []
    for (const { name: topic, partitions: list } of found?.topics ?? [])
      for (const { partitionIndex, committedOffset, committedLeaderEpoch, metadata, errorCode } of list) {
        throwOnError(errorCode, `read the offset of group ${groupId} in ${topic} [${partitionIndex}]`)
        if (committedOffset >= 0)
          offsets.push({
            topic,
            partition: partitionIndex,
            offset: committedOffset,
            metadata: metadata ?? '',
            ...(committedLeaderEpoch === COPIED_OFFSET_EPOCH && { isCopied: true }),
          })
      }
    return offsets
  })
}

/**
 * Commits offsets for a group. `retentionMs` is how long they are retained if the group has no consumers, and
 * defaults to the broker's setting.
 * @throws KafkaError if an offset was not committed: REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION or
 * UNKNOWN_MEMBER_ID if the committer is not a current member
 */
export async function commitOffsets(
  cluster: Cluster,
  groupId: string,
  offsets: readonly (PartitionOffset & Partial<CommittedOffset>)[],
  committer: Committer = NON_MEMBER_COMMITTER,
  retentionMs?: number,
): Promise<void> {
  if (offsets.length === 0) return
  const request = {
    groupId,
    generationIdOrMemberEpoch: committer.generation,
    memberId: committer.memberId,
    retentionTimeMs: retentionMs ?? -1,
    topics: toCommitTopics(offsets),
  }
  const versionMax = retentionMs === undefined ? COMMIT_BY_NAME_VERSION_MAX : COMMIT_RETENTION_VERSION_MAX
  const options = { channel: `group:${groupId}`, versionMax } as const
  await cluster.withRetries({ groupId }, async () =>
    checkCommitResponse(
      groupId,
      await cluster.sendToCoordinator({ groupId }, 'OffsetCommit', request, options),
    ),
  )
}

/** Builds the topics of an OffsetCommit or TxnOffsetCommit request. */
export function toCommitTopics(offsets: readonly (PartitionOffset & Partial<CommittedOffset>)[]) {
  return [...groupByTopic(offsets)].map(([name, list]) => ({
    name,
    topicId: ZERO_UUID,
    partitions: list.map(({ partition, offset, metadata = '', isCopied }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedLeaderEpoch: isCopied ? COPIED_OFFSET_EPOCH : -1,
      committedMetadata: metadata,
    })),
  }))
}

/** Throws the first partition error of an OffsetCommit or TxnOffsetCommit response. */
export function checkCommitResponse(groupId: string, { topics }: TxnOffsetCommitResponse): void {
  for (const { name, partitions } of topics)
    for (const { partitionIndex, errorCode } of partitions)
      throwOnError(errorCode, `commit the offset of group ${groupId} in ${name} [${partitionIndex}]`)
}

/**
 * Deletes a group's committed offsets for `partitions`.
 * @throws KafkaError such as GROUP_ID_NOT_FOUND, or GROUP_SUBSCRIBED_TO_TOPIC if members still consume the
 * topic
 */
export async function deleteOffsets(
  cluster: Cluster,
  groupId: string,
  partitions: readonly TopicPartition[],
): Promise<void> {
  await cluster.withRetries({ groupId }, async () => {
    const response = await cluster.sendToCoordinator({ groupId }, 'OffsetDelete', {
      groupId,
      topics: [...groupByTopic(partitions)].map(([name, list]) => ({
        name,
        partitions: list.map(({ partition }) => ({ partitionIndex: partition })),
      })),
    })
    throwOnError(response.errorCode, `delete offsets of group ${groupId}`, null, {
      kind: 'group',
      name: groupId,
    })
    for (const { name, partitions: list } of response.topics)
      for (const { partitionIndex, errorCode } of list)
        throwOnError(errorCode, `delete the offset of group ${groupId} in ${name} [${partitionIndex}]`)
  })
}
