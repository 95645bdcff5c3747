import { defaultDeleteRecordsRequest } from '../../protocol/generated/produce-fetch.ts'
import {
  defaultCreatePartitionsRequest,
  defaultCreatePartitionsRequestTopic,
} from '../../protocol/generated/topics.ts'
import { InvalidResponseError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { sendAtMostOnce } from './topic-admin.ts'
import { groupByTopic, type TopicPartition } from './topic-partition.ts'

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
  const response = await sendAtMostOnce(
    cluster,
    () =>
      cluster.sendToController('CreatePartitions', {
        ...defaultCreatePartitionsRequest(),
        topics: [{ ...defaultCreatePartitionsRequestTopic(), name, count, assignments: null }],
        timeoutMs: TIMEOUT_MS,
        validateOnly: options.validateOnly === true,
      }),
    (response) => response.results.map((topic) => topic.errorCode),
  )
  const result = response.results.find((topic) => topic.name === name)
  if (result === undefined) throw new InvalidResponseError(`the broker's response is missing topic ${name}`)
  throwOnError(result.errorCode, `add partitions to topic ${name}`, result.errorMessage, {
    kind: 'topic',
    name,
  })
  cluster.invalidateTopic(name)
}

/** A partition's requested or resulting log start offset. */
interface LogStart extends TopicPartition {
  readonly offset: number
}

/**
 * Permanently deletes the records before an offset in each partition. Returns the new log start offsets.
 * @throws KafkaError, with OFFSET_OUT_OF_RANGE if an offset is past the end, or POLICY_VIOLATION for a
 * compact-only topic
 */
export async function deleteRecords(cluster: Cluster, targets: readonly LogStart[]): Promise<LogStart[]> {
  const topics = new Set(targets.map(({ topic }) => topic))
  return cluster.withRetries({ topics }, async () => {
    const byNode = new Map<number, LogStart[]>()
    for (const entry of targets) {
      const { nodeId } = await cluster.leader(entry.topic, entry.partition)
      byNode.set(nodeId, [...(byNode.get(nodeId) ?? []), entry])
    }
    const responses = [...byNode].map(([nodeId, entries]) => deleteRecordsOnBroker(cluster, nodeId, entries))
    return (await Promise.all(responses)).flat()
  })
}

async function deleteRecordsOnBroker(
  cluster: Cluster,
  nodeId: number,
  entries: readonly LogStart[],
): Promise<LogStart[]> {
  const response = await cluster.sendToNode(nodeId, 'DeleteRecords', {
    ...defaultDeleteRecordsRequest(),
    timeoutMs: TIMEOUT_MS,
    topics: [...groupByTopic(entries)].map(([name, list]) => ({
      name,
      partitions: list.map(({ partition, offset }) => ({ partitionIndex: partition, offset })),
    })),
  })
  return response.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode, lowWatermark }) => {
      throwOnError(errorCode, `delete records of ${name} [${partitionIndex}]`)
      return { topic: name, partition: partitionIndex, offset: lowWatermark }
    }),
  )
}
