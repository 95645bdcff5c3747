import { uuidToString } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultCreateTopicsRequestTopic,
  defaultDeleteTopicsRequestTopic,
} from '../../protocol/generated/topics.ts'
import {
  InvalidOperationError,
  ignoreClientError,
  isKafkaError,
  KafkaError,
  missingEntryError,
  throwOnError,
} from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { resolveOffsetRanges } from '../consume/offset-lookup.ts'
import { type TopicMetadata, toTopicMetadata } from '../topic-metadata.ts'
import { partitionKey } from '../topic-partition.ts'
import { configValue, differingConfigs, fetchConfigs } from './config-admin.ts'
import { sendAtMostOnce } from './send-at-most-once.ts'
import type { TopicSpecification } from './topic-specification.ts'

/** The result of creating a topic. The counts are -1 if the broker is too old to report them. */
interface CreatedTopic {
  readonly partitions: number
  readonly replicationFactor: number
  /**
   * Whether acks=all requires a majority of the replicas. True on Millrace, which is detected by its
   * `durability` topic config, and false on Apache Kafka.
   */
  readonly needsMajority: boolean
}

/**
 * A partition's replicas and offset range. `start` is inclusive and `end` is exclusive. Both are null if
 * there is no leader.
 */
interface PartitionDescription extends Omit<TopicMetadata['partitions'][number], 'index'> {
  readonly partition: number
  readonly start: number | null
  readonly end: number | null
}

/** A topic with its partitions and config overrides. */
export interface TopicDescription {
  readonly name: string
  readonly id: string
  readonly internal: boolean
  readonly partitions: readonly PartitionDescription[]
  readonly configs: Readonly<Record<string, string | null>>
}

const MILLRACE_ONLY_CONFIG = 'durability'

/**
 * Creates a topic. `validateOnly` performs a dry run.
 * @throws KafkaError such as TOPIC_ALREADY_EXISTS or INVALID_REPLICATION_FACTOR
 */
export async function createTopic(
  cluster: Cluster,
  specification: TopicSpecification,
  options: { validateOnly?: boolean } = {},
): Promise<CreatedTopic> {
  const { name, partitions, replicationFactor, configs } = specification
  const response = await sendAtMostOnce(cluster, 'CreateTopics', {
    validateOnly: options.validateOnly === true,
    topics: [
      {
        ...defaultCreateTopicsRequestTopic(),
        name,
        numPartitions: partitions ?? -1,
        replicationFactor: replicationFactor ?? -1,
        configs: Object.entries(configs ?? {}).map(([key, value]) => ({
          name: key,
          value: configValue(key, value),
        })),
      },
    ],
  })
  const created = response.topics.find((topic) => topic.name === name)
  if (created === undefined) throw missingEntryError(`topic ${name}`)
  throwOnError(created.errorCode, `create topic ${name}`, created.errorMessage)
  cluster.invalidateTopic(name)
  return {
    partitions: created.numPartitions,
    replicationFactor: created.replicationFactor,
    needsMajority: created.configs?.some((config) => config.name === MILLRACE_ONLY_CONFIG) === true,
  }
}

/**
 * Deletes a topic and all its records.
 * @throws KafkaError such as UNKNOWN_TOPIC_OR_PARTITION
 */
export async function deleteTopic(cluster: Cluster, name: string): Promise<void> {
  const response = await sendAtMostOnce(cluster, 'DeleteTopics', {
    topics: [{ ...defaultDeleteTopicsRequestTopic(), name }],
    topicNames: [name],
  })
  const deleted = response.responses.find((topic) => topic.name === name)
  if (deleted === undefined) throw missingEntryError(`topic ${name}`)
  throwOnError(deleted.errorCode, `delete topic ${name}`, deleted.errorMessage, { kind: 'topic', name })
  cluster.invalidateTopic(name)
}

/** Lists the topics that the user may describe, sorted by name. */
export async function listTopics(cluster: Cluster): Promise<TopicMetadata[]> {
  const topics = await cluster.withRetries({}, () => cluster.describeTopics(null))
  return topics
    .filter((topic) => topic.errorCode === 0)
    .map(toTopicMetadata)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Fetches a topic's current metadata, without caching or retries.
 * @throws KafkaError such as UNKNOWN_TOPIC_OR_PARTITION
 */
export async function findTopic(cluster: Cluster, name: string): Promise<TopicMetadata> {
  const [topic] = await cluster.describeTopics([name])
  if (topic === undefined) throw missingEntryError(`topic ${name}`)
  return toTopicMetadata(topic)
}

/**
 * Describes a topic's partitions, offset ranges and config overrides.
 * @throws KafkaError if a request fails
 */
export async function describeTopic(cluster: Cluster, name: string): Promise<TopicDescription> {
  const metadata = await findTopic(cluster, name)
  const withLeader = metadata.partitions.filter(({ leaderId }) => leaderId >= 0)
  const queried = withLeader.map(({ index }) => ({ topic: name, partition: index }))
  const [[starts, ends], configs] = await Promise.all([
    resolveOffsetRanges(cluster, queried),
    fetchTopicOverrides(cluster, name),
  ])
  const partitions = metadata.partitions.map(({ index, ...replication }) => ({
    partition: index,
    ...replication,
    start: starts.get(partitionKey(name, index)) ?? null,
    end: ends.get(partitionKey(name, index)) ?? null,
  }))
  return { name, id: uuidToString(metadata.id), internal: metadata.internal, partitions, configs }
}

/** Returns the configs that are set on the topic itself rather than inherited from the broker. */
async function fetchTopicOverrides(cluster: Cluster, name: string): Promise<Record<string, string | null>> {
  const configs = await fetchConfigs(cluster, { kind: 'topic', name }, null)
  const overrides = configs.filter(({ own }) => own)
  return Object.fromEntries(overrides.map((entry) => [entry.name, entry.value]))
}

/**
 * Fetches a topic's metadata, and lets the broker create the topic if auto-creation is enabled.
 * @throws KafkaError with UNKNOWN_TOPIC_OR_PARTITION if the topic does not exist yet, or LEADER_NOT_AVAILABLE
 * if no partition has a leader
 */
export async function findOrAutoCreateTopic(cluster: Cluster, name: string): Promise<TopicMetadata> {
  const [topic] = await cluster.describeTopics([name], { createOnDemand: true })
  if (topic === undefined) throw missingEntryError(`topic ${name}`)
  const metadata = toTopicMetadata(topic)
  if (metadata.partitions.every(({ leaderId }) => leaderId < 0))
    throw new KafkaError(ERROR_CODES.LEADER_NOT_AVAILABLE, `reach topic ${name}`)
  return metadata
}

/**
 * Creates a topic unless it exists.
 * @param required The configs without which an existing topic does not work. They are checked if the user may read them.
 * @throws InvalidOperationError if one of them differs
 */
export async function ensureTopic(
  cluster: Cluster,
  topic: TopicSpecification,
  required: Readonly<Record<string, string>> = {},
): Promise<void> {
  try {
    await createTopic(cluster, { ...topic, configs: { ...topic.configs, ...required } })
  } catch (error) {
    if (!isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    const { name } = topic
    const differing = await differingConfigs(cluster, { kind: 'topic', name }, required).catch(
      ignoreClientError,
    )
    const pairs = differing?.map((config) => `${config.name}=${required[config.name]}`).join(' ')
    if (pairs)
      throw new InvalidOperationError(
        `topic ${name} exists without ${pairs}: run 'millrace config set topic ${name} ${pairs}'`,
      )
  }
}
