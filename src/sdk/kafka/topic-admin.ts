import { uuidToString } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultDescribeConfigsRequest,
  defaultDescribeConfigsRequestResource,
} from '../../protocol/generated/configs.ts'
import {
  defaultCreateTopicsRequest,
  defaultCreateTopicsRequestTopic,
  defaultDeleteTopicsRequest,
  defaultDeleteTopicsRequestTopic,
} from '../../protocol/generated/topics.ts'
import {
  ClientError,
  ConnectionError,
  InvalidResponseError,
  KafkaError,
  throwOnError,
} from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { type TopicMetadata, toTopicMetadata } from './metadata-cache.ts'
import { resolveOffsets } from './offset-lookup.ts'
import { partitionKey } from './topic-partition.ts'
import type { TopicSpecification } from './topic-specification.ts'

/** The result of creating a topic. The counts are -1 if the broker is too old to report them. */
interface CreatedTopic {
  readonly name: string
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
interface PartitionDescription {
  readonly partition: number
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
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

const TIMEOUT_MS = 30_000
const RESOURCE_TOPIC = 2
const SOURCE_TOPIC = 1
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
  const response = await sendAtMostOnce(
    cluster,
    () =>
      cluster.sendToController('CreateTopics', {
        ...defaultCreateTopicsRequest(),
        timeoutMs: TIMEOUT_MS,
        validateOnly: options.validateOnly === true,
        topics: [
          {
            ...defaultCreateTopicsRequestTopic(),
            name,
            numPartitions: partitions ?? -1,
            replicationFactor: replicationFactor ?? -1,
            configs: Object.entries(configs ?? {}).map(([key, value]) => ({ name: key, value })),
          },
        ],
      }),
    (response) => response.topics.map((topic) => topic.errorCode),
  )
  const created = response.topics.find((topic) => topic.name === name)
  if (created === undefined) throw new InvalidResponseError(`the broker's response is missing topic ${name}`)
  throwOnError(created.errorCode, `create topic ${name}`, created.errorMessage)
  cluster.invalidateTopic(name)
  return {
    name,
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
  const response = await sendAtMostOnce(
    cluster,
    () =>
      cluster.sendToController('DeleteTopics', {
        ...defaultDeleteTopicsRequest(),
        topics: [{ ...defaultDeleteTopicsRequestTopic(), name }],
        topicNames: [name],
        timeoutMs: TIMEOUT_MS,
      }),
    (response) => response.responses.map((topic) => topic.errorCode),
  )
  const deleted = response.responses.find((topic) => topic.name === name)
  if (deleted === undefined) throw new InvalidResponseError(`the broker's response is missing topic ${name}`)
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
  if (topic === undefined) throw new InvalidResponseError(`the broker's response is missing topic ${name}`)
  return toTopicMetadata(topic)
}

/**
 * Describes a topic's partitions, offset ranges and config overrides.
 * @throws KafkaError if a request fails
 */
export async function describeTopic(cluster: Cluster, name: string): Promise<TopicDescription> {
  const metadata = await findTopic(cluster, name)
  const withLeader = metadata.partitions.filter(({ leaderId }) => leaderId >= 0)
  const fetchOffsets = (kind: 'earliest' | 'latest'): Promise<Map<string, number>> =>
    resolveOffsets(
      cluster,
      withLeader.map(({ index }) => ({ topic: name, partition: index, start: { kind } })),
    )
  const [starts, ends, configs] = await Promise.all([
    fetchOffsets('earliest'),
    fetchOffsets('latest'),
    fetchTopicOverrides(cluster, name),
  ])
  const partitions = metadata.partitions.map(({ index, leaderId, leaderEpoch, replicas, inSync }) => ({
    partition: index,
    leaderId,
    leaderEpoch,
    replicas,
    inSync,
    start: starts.get(partitionKey(name, index)) ?? null,
    end: ends.get(partitionKey(name, index)) ?? null,
  }))
  return { name, id: uuidToString(metadata.id), internal: metadata.internal, partitions, configs }
}

/** Returns the configs that are set on the topic itself rather than inherited from the broker. */
async function fetchTopicOverrides(cluster: Cluster, name: string): Promise<Record<string, string | null>> {
  const response = await cluster.sendToAny('DescribeConfigs', {
    ...defaultDescribeConfigsRequest(),
    resources: [
      {
        ...defaultDescribeConfigsRequestResource(),
        resourceType: RESOURCE_TOPIC,
        resourceName: name,
        configurationKeys: null,
      },
    ],
  })
  const [result] = response.results
  throwOnError(result?.errorCode ?? 0, `read the configuration of topic ${name}`, result?.errorMessage)
  const overrides = result?.configs.filter(({ configSource }) => configSource === SOURCE_TOPIC) ?? []
  return Object.fromEntries(overrides.map((entry) => [entry.name, entry.value]))
}

/**
 * Sends a non-idempotent request. Retries only if it cannot have been applied: it was never sent, or the
 * broker returned NOT_CONTROLLER.
 * @throws UnknownOutcomeError if the request was sent but no response arrived
 */
export async function sendAtMostOnce<Result>(
  cluster: Cluster,
  send: () => Promise<Result>,
  errorCodesOf: (response: Result) => readonly number[],
): Promise<Result> {
  return cluster.withRetries({}, async () => {
    try {
      const response = await send()
      if (errorCodesOf(response).includes(ERROR_CODES.NOT_CONTROLLER))
        throw new KafkaError(ERROR_CODES.NOT_CONTROLLER, 'reach the controller')
      return response
    } catch (error) {
      const isUnsent = error instanceof ConnectionError && !error.sent
      const isRejected = error instanceof KafkaError
      if (error instanceof ClientError && error.retriable && !isUnsent && !isRejected)
        throw new UnknownOutcomeError(error)
      throw error
    }
  })
}

/** Thrown if a request was sent but no response arrived, so it may or may not have been applied. */
class UnknownOutcomeError extends ClientError {
  override readonly name = 'UncertainError'
  readonly retriable = false

  constructor(cause: ClientError) {
    super(`${cause.message}; the change may or may not have been applied, so check before retrying`, {
      cause,
    })
  }
}

/**
 * Fetches a topic's metadata, and lets the broker create the topic if auto-creation is enabled.
 * @throws KafkaError with UNKNOWN_TOPIC_OR_PARTITION if the topic does not exist yet, or LEADER_NOT_AVAILABLE
 * if no partition has a leader
 */
export async function findOrAutoCreateTopic(cluster: Cluster, name: string): Promise<TopicMetadata> {
  const [topic] = await cluster.describeTopics([name], { createOnDemand: true })
  if (topic === undefined) throw new InvalidResponseError(`the broker's response is missing topic ${name}`)
  const metadata = toTopicMetadata(topic)
  if (metadata.partitions.every(({ leaderId }) => leaderId < 0))
    throw new KafkaError(ERROR_CODES.LEADER_NOT_AVAILABLE, `reach topic ${name}`)
  return metadata
}
