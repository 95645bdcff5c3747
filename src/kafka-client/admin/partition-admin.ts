import {
  InvalidOperationError,
  missingEntryError,
  throwOnError,
  unknownPartitionMessage,
} from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { resolveOffsetRanges, resolveOffsets } from '../consume/offset-lookup.ts'
import {
  groupByTopic,
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  topicsOf,
} from '../topic-partition.ts'
import { sendAtMostOnce } from './send-at-most-once.ts'
import { findTopic } from './topic-admin.ts'

const TIMEOUT_MS = 30_000

/**
 * Increases a topic's partition count to `count`.
 * @throws KafkaError, with INVALID_PARTITIONS if the topic already has at least that many
 */
export async function addPartitions(
  cluster: Cluster,
  name: string,
  count: number,
  options: { validateOnly?: boolean } = {},
): Promise<void> {
  const response = await sendAtMostOnce(cluster, 'CreatePartitions', {
    topics: [{ name, count, assignments: null }],
    validateOnly: options.validateOnly === true,
  })
  const result = response.results.find((topic) => topic.name === name)
  if (result === undefined) throw missingEntryError(`topic ${name}`)
  throwOnError(result.errorCode, `add partitions to topic ${name}`, result.errorMessage, {
    kind: 'topic',
    name,
  })
  cluster.invalidateTopic(name)
}

/**
 * Permanently deletes the records before a position, in one partition of a topic or in all. Returns the old
 * and the new offset range of each partition. `validateOnly` performs a dry run.
 */
export async function deleteRecordsBefore(
  cluster: Cluster,
  topic: string,
  before: StartPosition,
  options: { partition?: number | undefined; validateOnly: boolean },
) {
  const { partitions } = await findTopic(cluster, topic)
  const queries = partitions
    .filter(({ index }) => index === (options.partition ?? index))
    .map(({ index }) => ({ topic, partition: index, start: before }))
  if (options.partition !== undefined && queries.length === 0)
    throw new InvalidOperationError(unknownPartitionMessage(topic, partitions.length, options.partition))
  const [targets, [starts, ends]] = await Promise.all([
    resolveOffsets(cluster, queries),
    resolveOffsetRanges(cluster, queries),
  ])
  const plan = queries.map(({ partition }) => {
    const key = partitionKey(topic, partition)
    const start = starts.get(key)!
    const end = ends.get(key)!
    return { partition, start, newStart: Math.min(end, Math.max(start, targets.get(key)!)), end }
  })
  const deletions = plan
    .filter(({ start, newStart }) => newStart > start)
    .map(({ partition, newStart }) => ({ topic, partition, offset: newStart }))
  if (!options.validateOnly) await deleteRecords(cluster, deletions)
  return plan
}

/**
 * Permanently deletes the records before an offset in each partition.
 * @throws KafkaError, with OFFSET_OUT_OF_RANGE if an offset is past the end, or POLICY_VIOLATION for a
 * compact-only topic
 */
export function deleteRecords(cluster: Cluster, targets: readonly PartitionOffset[]): Promise<void> {
  return cluster.withRetries({ topics: topicsOf(targets) }, async () => {
    const byNode = await cluster.groupByLeader(targets)
    await Promise.all([...byNode].map(([nodeId, entries]) => deleteRecordsOnBroker(cluster, nodeId, entries)))
  })
}

async function deleteRecordsOnBroker(
  cluster: Cluster,
  nodeId: number,
  entries: readonly PartitionOffset[],
): Promise<void> {
  const response = await cluster.sendToNode(nodeId, 'DeleteRecords', {
    timeoutMs: TIMEOUT_MS,
    topics: [...groupByTopic(entries)].map(([name, list]) => ({
      name,
      partitions: list.map(({ partition, offset }) => ({ partitionIndex: partition, offset })),
    })),
  })
  for (const { name, partitions } of response.topics)
    for (const { partitionIndex, errorCode } of partitions)
      throwOnError(errorCode, `delete records of ${name} [${partitionIndex}]`)
}
