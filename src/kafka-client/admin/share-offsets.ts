import type { DescribeShareGroupOffsetsResponseGroup } from '../../protocol/generated/share-groups.ts'
import { InvalidOperationError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import {
  groupByTopic,
  indexesByTopic,
  isPartitionSelected,
  type PartitionOffset,
  type TopicPartition,
} from '../topic-partition.ts'

/**
 * A group's position in a partition. Only a share group has a `lag`, which the broker computes because records
 * after the start offset may already be acknowledged (KIP-1226).
 */
export interface GroupOffset extends PartitionOffset {
  readonly lag?: number
  readonly metadata?: string
}

/** Fetches a share group's start offsets and lags. The offset is -1 in a partition that was never read. */
export function fetchShareOffsets(cluster: Cluster, groupId: string): Promise<GroupOffset[]> {
  return cluster.withRetries({ groupId }, async () => {
    const body = { groups: [{ groupId, topics: null }] }
    const [group] = (await cluster.sendToCoordinator({ groupId }, 'DescribeShareGroupOffsets', body)).groups
    if (group === undefined) throw missingEntryError(`group ${groupId}`)
    throwOnError(group.errorCode, `read the offsets of group ${groupId}`, group.errorMessage)
    return toShareOffsets(group)
  })
}

/** Returns the start offsets in an entry of a DescribeShareGroupOffsets response. */
export function toShareOffsets({ topics }: DescribeShareGroupOffsetsResponseGroup): GroupOffset[] {
  return topics.flatMap(({ topicName: topic, partitions }) =>
    partitions.map(({ partitionIndex, startOffset, lag }) => ({
      topic,
      partition: partitionIndex,
      offset: startOffset,
      ...(lag >= 0 && { lag }),
    })),
  )
}

/**
 * Sets a share group's start offsets, which discards its acknowledgements and delivery counts in those
 * partitions. Creates the group if it does not exist.
 * @throws KafkaError such as NON_EMPTY_GROUP
 */
export function alterShareOffsets(
  cluster: Cluster,
  groupId: string,
  offsets: readonly PartitionOffset[],
): Promise<void> {
  const topics = Array.from(groupByTopic(offsets), ([topicName, list]) => ({
    topicName,
    partitions: list.map(({ partition, offset }) => ({ partitionIndex: partition, startOffset: offset })),
  }))
  const operation = `reset the offsets of group ${groupId}`
  return cluster.withRetries({ groupId }, async () => {
    const response = await cluster.sendToCoordinator({ groupId }, 'AlterShareGroupOffsets', {
      groupId,
      topics,
    })
    throwOnError(response.errorCode, operation, response.errorMessage)
    for (const { topicName, partitions } of response.responses)
      for (const { partitionIndex, errorCode, errorMessage } of partitions)
        throwOnError(errorCode, `${operation} in ${topicName} [${partitionIndex}]`, errorMessage)
  })
}

/**
 * Deletes a share group's delivery state in whole topics.
 * @throws ClientError if the group has members, or has state in another partition of a selected topic
 */
export async function deleteShareOffsets(
  cluster: Cluster,
  groupId: string,
  partitions: readonly TopicPartition[],
): Promise<void> {
  const operation = `delete the offsets of share group ${groupId}`
  const selections = indexesByTopic(partitions)
  const stored = groupByTopic(await fetchShareOffsets(cluster, groupId))
  for (const { topic } of selections)
    if (
      stored
        .get(topic)
        ?.some(({ partition, offset }) => offset >= 0 && !isPartitionSelected(selections, topic, partition))
    )
      throw new InvalidOperationError(`cannot ${operation} in part of ${topic}: select all of its partitions`)
  const body = { groupId, topics: selections.map(({ topic }) => ({ topicName: topic })) }
  const { responses } = await cluster.withRetries({ groupId }, async () => {
    const response = await cluster.sendToCoordinator({ groupId }, 'DeleteShareGroupOffsets', body)
    throwOnError(response.errorCode, operation, response.errorMessage)
    return response
  })
  for (const { topicName, errorCode, errorMessage } of responses)
    throwOnError(errorCode, `${operation} in ${topicName}`, errorMessage)
}
