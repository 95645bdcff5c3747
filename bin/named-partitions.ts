import { isKafkaError } from '../src/client/client-error.ts'
import type { TopicMetadata } from '../src/client/metadata-cache.ts'
import { noSuchPartition } from '../src/client/partition-range.ts'
import type { TopicPartition } from '../src/client/position.ts'
import type { Move } from '../src/client/reassignments.ts'
import { findTopic, listTopics } from '../src/client/topic-admin.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_USAGE } from './exit-code.ts'
import type { Session } from './session.ts'

/** The most partitions that one line names. */
const NAMED_MAX = 5

/** A partition as the brokers describe it, with its topic. */
export type PartitionOf = TopicMetadata['partitions'][number] & { readonly topic: string }

/** The partitions that `TOPIC` or `TOPIC:PARTITION` name. Throws KafkaError and CliError where there is none. */
export async function partitionsOf({ cluster }: Session, word: string): Promise<PartitionOf[]> {
  const [, topic, index] = /^(.+?)(?::(\d{1,9}))?$/.exec(word) ?? []
  if (topic === undefined || topic.endsWith(':'))
    throw new CliError(`invalid partition '${word}': expected TOPIC:PARTITION, such as orders:0`, EXIT_USAGE)
  const { partitions } = await findTopic(cluster, topic).catch((error: unknown) => {
    if (!/^\d+$/.test(word) || !isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    throw new CliError(
      `topic ${word} does not exist: to refer to partition ${word} of a topic, write TOPIC:${word}`,
      EXIT_NOT_FOUND,
    )
  })
  const named = partitions.filter((partition) => index === undefined || partition.index === Number(index))
  if (named.length === 0)
    throw new CliError(noSuchPartition(topic, partitions.length, Number(index)), EXIT_NOT_FOUND)
  return named.map((partition) => ({ topic, ...partition }))
}

/** The partitions of all topics, of internal ones only if `internal`. */
export async function everyPartition({ cluster }: Session, internal: boolean): Promise<PartitionOf[]> {
  const topics = (await listTopics(cluster)).filter((topic) => internal || !topic.internal)
  return topics.flatMap(({ name, partitions }) => partitions.map((one) => ({ topic: name, ...one })))
}

/** The brokers that are to have the replicas of a partition: without those that it is leaving. */
export function wantedReplicas(
  { topic, index, replicas }: PartitionOf,
  moves: readonly Move[],
): readonly number[] {
  const move = moves.find((one) => one.topic === topic && one.partition === index)
  return move === undefined ? replicas : replicas.filter((id) => !move.removing.includes(id))
}

/** Partitions in a sentence: the first, and how many more there are. */
export function namesOf(partitions: readonly TopicPartition[]): string {
  const names = partitions.slice(0, NAMED_MAX).map(({ topic, partition }) => `${topic} [${partition}]`)
  const more = partitions.length > NAMED_MAX ? `, and ${partitions.length - NAMED_MAX} more` : ''
  return `${names.join(', ')}${more}`
}
