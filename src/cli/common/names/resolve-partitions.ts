import { findTopic, listTopics } from '../../../kafka-client/admin/topic-admin.ts'
import { isKafkaError, unknownPartitionMessage } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { OngoingReassignment } from '../../../kafka-client/reassignment/reassignments.ts'
import type { TopicMetadata } from '../../../kafka-client/topic-metadata.ts'
import type { TopicPartition } from '../../../kafka-client/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../cli-error.ts'
import type { CliSession } from '../connection/cli-session.ts'

/** A partition's metadata together with its topic name. */
export type ResolvedPartition = TopicPartition & Omit<TopicMetadata['partitions'][number], 'index'>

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
  return toResolved(topic, selected)
}

/** Resolves several `TOPIC` or `TOPIC:PARTITION` arguments. Returns null if there are none. */
export async function resolvePartitionArguments(session: CliSession, args: readonly string[]) {
  if (args.length === 0) return null
  return (await Promise.all(args.map((arg) => resolvePartitions(session, arg)))).flat()
}

function toResolved(topic: string, partitions: TopicMetadata['partitions']): ResolvedPartition[] {
  return partitions.map(({ index, ...entry }) => ({ topic, partition: index, ...entry }))
}

/** Returns the partitions of all topics, optionally including internal topics. */
export async function listAllPartitions(
  { cluster }: CliSession,
  includeInternal: boolean,
): Promise<ResolvedPartition[]> {
  const topics = (await listTopics(cluster)).filter((topic) => includeInternal || !topic.internal)
  return topics.flatMap(({ name, partitions }) => toResolved(name, partitions))
}

/**
 * Returns the broker IDs of a partition's replicas, without the replicas that an ongoing reassignment
 * removes.
 */
export function targetReplicas(
  { topic, partition, replicas }: ResolvedPartition,
  moves: readonly OngoingReassignment[],
): readonly number[] {
  const move = moves.find((entry) => entry.topic === topic && entry.partition === partition)
  return move === undefined ? replicas : replicas.filter((id) => !move.removing.includes(id))
}

/** Returns the partitions of one topic. Throws KafkaError if the topic does not exist. */
export async function listTopicPartitions(cluster: Cluster, topic: string): Promise<TopicPartition[]> {
  return (await findTopic(cluster, topic)).partitions.map(({ index }) => ({ topic, partition: index }))
}
