import type { MetadataResponseTopic } from '../../protocol/generated/metadata.ts'
import type { Cluster } from '../cluster.ts'
import type { TopicPartition } from '../topic-partition.ts'

/**
 * The maximum number of partitions per admin request. Keeps each response small enough to decode in a few
 * milliseconds.
 */
export const PARTITIONS_PER_REQUEST = 500

/** The brokers that hold a partition. `leaderId` is -1 if there is no leader. */
export interface Placement extends TopicPartition {
  readonly internal: boolean
  readonly leaderId: number
  /**
   * The broker IDs of the partition's replicas, with the preferred leader first. Includes the replicas that a
   * reassignment adds or removes.
   */
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
  readonly offline: readonly number[]
}

/** Returns the placement of every partition that the user may describe, sorted by topic and partition. */
export async function listPlacements(cluster: Cluster): Promise<Placement[]> {
  const topics = await cluster.withRetries({}, () => cluster.describeTopics(null))
  return topics.toSorted((a, b) => (a.name! < b.name! ? -1 : 1)).flatMap(placementsOf)
}

/**
 * Like `listPlacements`, but reads small pages (KIP-966), so that a large cluster does not block the event loop.
 * @param names the topics to read. Default: all.
 * @param brokerId the broker whose view to read. Default: any.
 */
export async function scanPlacements(
  cluster: Cluster,
  names?: readonly string[],
  brokerId?: number,
): Promise<Placement[]> {
  if (names?.length === 0) return []
  const request = {
    topics: names?.map((name) => ({ name })) ?? [],
    responsePartitionLimit: PARTITIONS_PER_REQUEST,
  }
  const placements: Placement[] = []
  const fetchPage = (cursor: { topicName: string; partitionIndex: number } | null) =>
    brokerId === undefined
      ? cluster.sendToAny('DescribeTopicPartitions', { ...request, cursor })
      : cluster.sendToNode(brokerId, 'DescribeTopicPartitions', { ...request, cursor })
  let page = await fetchPage(null)
  for (;;) {
    placements.push(...page.topics.flatMap(placementsOf))
    if (page.nextCursor === null) return placements
    page = await fetchPage(page.nextCursor)
  }
}

/** Converts a topic of a Metadata or DescribeTopicPartitions response. */
export function placementsOf({ name, isInternal, partitions }: MetadataResponseTopic): Placement[] {
  return partitions
    .map(({ partitionIndex, leaderId, replicaNodes, isrNodes, offlineReplicas }) => ({
      topic: name ?? '',
      partition: partitionIndex,
      internal: isInternal,
      leaderId,
      replicas: replicaNodes,
      inSync: isrNodes,
      offline: offlineReplicas,
    }))
    .sort((a, b) => a.partition - b.partition)
}

/** Counts the partitions that a broker leads, its replicas, and those of its replicas that are in sync. */
export function countReplicas(placements: readonly Placement[], brokerId: number) {
  const counts = { leaderCount: 0, replicas: 0, inSync: 0 }
  for (const { leaderId, replicas, inSync } of placements) {
    if (!replicas.includes(brokerId)) continue
    counts.replicas++
    if (leaderId === brokerId) counts.leaderCount++
    if (inSync.includes(brokerId)) counts.inSync++
  }
  return counts
}
