import { findTopic, listTopics } from '../../../kafka-client/admin/topic-admin.ts'
import { isKafkaError, unknownPartitionMessage } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { type IsolationLevel, resolveOffsets } from '../../../kafka-client/consume/offset-lookup.ts'
import type { OngoingReassignment } from '../../../kafka-client/reassignment/reassignments.ts'
import type { TopicMetadata } from '../../../kafka-client/topic-metadata.ts'
import type { StartPosition, TopicPartition } from '../../../kafka-client/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../cli-error.ts'
import type { CliSession } from '../connection/cli-session.ts'

/** A partition's metadata together with its topic name. */
export type ResolvedPartition = TopicMetadata['partitions'][number] & { readonly topic: string }

/**
 * Resolves a `TOPIC` or `TOPIC:PARTITION` argument to partition metadata.
 * @throws KafkaError or CliError if the topic or partition does not exist
 */
export async function resolvePartitions({ cluster }: CliSession, arg: string): Promise<ResolvedPartition[]> {
  const [, topic, index] = /^(.+?)(?::(\d{1,9}))?$/.exec(arg) ?? []
  if (topic === undefined || topic.endsWith(':'))
    throw usageError(`invalid partition '${arg}': expected TOPIC:PARTITION, such as orders:0`)
  const { partitions } = await findTopic(cluster, topic).catch((error: unknown) => {
    if (!/^\d+$/.test(arg) || !isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    throw new CliError(
      `topic ${arg} does not exist: to refer to partition ${arg} of a topic, write TOPIC:${arg}`,
      EXIT_NOT_FOUND,
    )
  })
  const selected = partitions.filter((partition) => index === undefined || partition.index === Number(index))
  if (selected.length === 0)
    throw new CliError(unknownPartitionMessage(topic, partitions.length, Number(index)), EXIT_NOT_FOUND)
  return selected.map((partition) => ({ topic, ...partition }))
}

/** Returns the partitions of all topics, optionally including internal topics. */
export async function listAllPartitions(
  { cluster }: CliSession,
  includeInternal: boolean,
): Promise<ResolvedPartition[]> {
  const topics = (await listTopics(cluster)).filter((topic) => includeInternal || !topic.internal)
  return topics.flatMap(({ name, partitions }) => partitions.map((entry) => ({ topic: name, ...entry })))
}

/**
 * Returns the broker IDs of a partition's replicas, without the replicas that an ongoing reassignment
 * removes.
 */
export function targetReplicas(
  { topic, index, replicas }: ResolvedPartition,
  moves: readonly OngoingReassignment[],
): readonly number[] {
  const move = moves.find((entry) => entry.topic === topic && entry.partition === index)
  return move === undefined ? replicas : replicas.filter((id) => !move.removing.includes(id))
}

/** Returns the partitions of one topic. Throws KafkaError if the topic does not exist. */
export async function listTopicPartitions(cluster: Cluster, topic: string): Promise<TopicPartition[]> {
  return (await findTopic(cluster, topic)).partitions.map(({ index }) => ({ topic, partition: index }))
}

/**
 * Resolves a position, such as the end or a timestamp, to an offset in each of the partitions. The result is
 * keyed by `partitionKey`.
 */
export function offsetsAt(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
  start: StartPosition,
  isolationLevel?: IsolationLevel,
): Promise<Map<string, number>> {
  const queries = partitions.map(({ topic, partition }) => ({ topic, partition, start }))
  return resolveOffsets(cluster, queries, isolationLevel)
}
