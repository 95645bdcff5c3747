import { sendAtMostOnce } from '../admin/send-at-most-once.ts'
import { ignoreClientError, KafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import {
  groupByTopic,
  indexesByTopic,
  isSamePartition,
  partitionKey,
  type TopicPartition,
} from '../topic-partition.ts'

const TIMEOUT_MS = 30_000

/**
 * The target replicas of a partition, with the preferred leader first. Null `replicas` cancels the
 * reassignment.
 */
interface ReassignmentTarget extends TopicPartition {
  readonly replicas: readonly number[] | null
}

/** The controller's result for one partition. `error` is null if the reassignment was accepted. */
interface ReassignmentResult extends TopicPartition {
  readonly error: KafkaError | null
}

/** A partition reassignment that is in progress. */
export interface OngoingReassignment extends TopicPartition {
  /** The broker IDs of all replicas, including those in `adding` and `removing`. */
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

/**
 * Starts or cancels partition reassignments. Retries a newly created partition until it has had a leader.
 * Resolves when the controller has accepted or rejected each partition, without waiting for replication.
 * @throws KafkaError if the entire request fails
 */
export async function reassign(
  cluster: Cluster,
  targets: readonly ReassignmentTarget[],
): Promise<ReassignmentResult[]> {
  const finalResults: ReassignmentResult[] = []
  let remaining = targets
  let retriable: readonly ReassignmentResult[] = []
  try {
    await cluster.withRetries({}, async () => {
      const results = await sendReassignments(cluster, remaining)
      retriable = results.filter(
        ({ error }) => error?.retriable === true && error.name !== 'UNKNOWN_TOPIC_OR_PARTITION',
      )
      finalResults.push(...results.filter((entry) => !retriable.includes(entry)))
      remaining = remaining.filter((entry) => retriable.some((result) => isSamePartition(entry, result)))
      if (retriable.length > 0) throw retriable[0]!.error
    })
    return finalResults
  } catch (error) {
    if (retriable.every((entry) => entry.error !== error)) throw error
    return [...finalResults, ...retriable]
  }
}

async function sendReassignments(
  cluster: Cluster,
  targets: readonly ReassignmentTarget[],
): Promise<ReassignmentResult[]> {
  const topics = [...groupByTopic(targets)].map(([name, list]) => ({
    name,
    partitions: list.map(({ partition, replicas }) => ({
      partitionIndex: partition,
      replicas: replicas === null ? null : [...replicas],
    })),
  }))
  const response = await sendAtMostOnce(cluster, 'AlterPartitionReassignments', { topics })
  throwOnError(response.errorCode, 'reassign partitions', response.errorMessage)
  return response.responses.flatMap(({ name: topic, partitions }) => {
    cluster.invalidateTopic(topic)
    return partitions.map(({ partitionIndex: partition, errorCode, errorMessage }) => {
      const details = { brokerMessage: errorMessage, subject: { kind: 'topic', name: topic } as const }
      const operation = `reassign ${topic} [${partition}]`
      return {
        topic,
        partition,
        error: errorCode === 0 ? null : new KafkaError(errorCode, operation, details),
      }
    })
  })
}

/** Lists the reassignments that are in progress for `selected`. Default: all partitions. */
export function listOngoingReassignments(
  cluster: Cluster,
  selected?: readonly TopicPartition[],
): Promise<OngoingReassignment[]> {
  const topics =
    selected &&
    indexesByTopic(selected).map(({ topic, partitions }) => ({ name: topic, partitionIndexes: partitions }))
  const request = { timeoutMs: TIMEOUT_MS, topics: topics ?? null }
  return cluster.withRetries({}, async () => {
    const response = await cluster.sendToController('ListPartitionReassignments', request)
    throwOnError(response.errorCode, 'list partition reassignments', response.errorMessage)
    return response.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, replicas, addingReplicas, removingReplicas }) => {
        return { topic, partition, replicas, adding: addingReplicas, removing: removingReplicas }
      }),
    )
  })
}

/**
 * Returns the progress of each reassignment from 0 to 1, in input order: the fraction of the partition's
 * bytes on its slowest new replica. Unreachable brokers count as empty.
 */
export async function fetchReassignmentProgress(
  cluster: Cluster,
  reassignments: readonly OngoingReassignment[],
): Promise<number[]> {
  const sizes = new Map<number, Map<string, number>>()
  const topics = indexesByTopic(reassignments)
  const fetchSizes = async (nodeId: number): Promise<void> => {
    const { results } = await cluster.sendToNode(nodeId, 'DescribeLogDirs', { topics })
    const entries = results.flatMap((directory) =>
      directory.topics.flatMap(({ name, partitions }) =>
        partitions.map((entry) => [partitionKey(name, entry.partitionIndex), entry.partitionSize] as const),
      ),
    )
    sizes.set(nodeId, new Map(entries))
  }
  const isInMetadata = (nodeId: number): boolean => cluster.nodeIds.includes(nodeId)
  const nodeIds = [...new Set(reassignments.flatMap(({ replicas }) => replicas))].filter(isInMetadata)
  await Promise.all(nodeIds.map((nodeId) => fetchSizes(nodeId).catch(ignoreClientError)))
  return reassignments.map(({ topic, partition, replicas, adding }) => {
    const bytesOn = (nodeId: number): number => sizes.get(nodeId)?.get(partitionKey(topic, partition)) ?? 0
    const totalBytes = Math.max(...replicas.filter((id) => !adding.includes(id)).map(bytesOn), 0)
    const copiedBytes = Math.min(...adding.map(bytesOn), totalBytes)
    return totalBytes === 0 ? 0 : copiedBytes / totalBytes
  })
}
