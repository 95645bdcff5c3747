import { findDuplicates, sumBy } from '../../../base/collections.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreateTopicsRequestTopic,
  type CreateTopicsResponseTopic,
  defaultCreateTopicsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { BROKER_DEFAULT, type TopicCreation } from '../../metadata/metadata-command.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { Handler } from '../../net/handler.ts'
import { TopicConfigEntries } from './config-entries.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import {
  applyMutationQuota,
  DUPLICATE_TOPIC,
  QUOTA_EXCEEDED,
  submitTopicChunks,
  validatePartitionCreation,
} from './topic-mutations.ts'

/** The maximum total of topics, partitions and configs in one request, as in Kafka's controller. */
export const METADATA_RECORDS_PER_REQUEST_MAX = 10_000
/**
 * The maximum number of topics whose configs a response includes. Further topics get a `topicConfigErrorCode`
 * instead.
 */
const TOPICS_WITH_CONFIGS_MAX = 1000
/** The first CreateTopics version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 6

/**
 * Handles CreateTopics. With `validateOnly`, it returns the results without creating anything.
 *
 * - A topic succeeds once its creation is durable and its partitions have leaders, so the client's next
 *   request finds them.
 * - A partition count or replication factor of -1 selects the broker's default. Duplicate topics are not
 *   created (C10).
 * - A request that exceeds a size limit is rejected entirely. Configs are returned for a limited number of
 *   topics.
 * - Partitions count against the client's controller_mutation_rate (KIP-599).
 */
export function createTopicsHandler(ports: AdminPorts): Handler<'CreateTopics'> {
  return async (request, context) => {
    const { timeoutMs, validateOnly } = request
    const duplicates = findDuplicates(request.topics.map(({ name }) => name))
    const topics = Array.from(duplicates, (name) => errorResult(name, DUPLICATE_TOPIC))
    const requested = request.topics.filter(({ name }) => !duplicates.has(name))
    const requestError = validateRequest(ports, requested, timeoutMs)
    if (requestError !== null) {
      for (const { name } of requested) topics.push(errorResult(name, requestError))
      return { throttleTimeMs: 0, topics }
    }
    const { granted, denied, throttleTimeMs } = applyMutationQuota(
      validateOnly ? null : ports.quotas.mutationQuotaFor(context, context.apiVersion >= QUOTA_ERROR_SINCE),
      requested,
      (topic) => (ports.metadata.image.topics.has(topic.name) ? 0 : partitionCountOf(ports, topic)),
    )
    for (const { name } of denied) topics.push(errorResult(name, QUOTA_EXCEEDED))
    const creations = granted.map((topic) => {
      const owner = ports.ownerOf?.(context.connection, topic.name, topic.configs)
      return { ...creationOf(topic), ...(owner !== undefined && { owner }) }
    })
    const chunks = submitTopicChunks(
      ports,
      creations,
      { timeoutMs, waitsForLeaders: !validateOnly },
      (chunk) => ports.metadata.createTopics(chunk, validateOnly),
    )
    const rejectedCount = topics.length
    for await (const chunk of chunks) {
      const entries = new TopicConfigEntries(ports.options, ports.metadata.image.dynamicConfigs)
      for (const { requested, topic, error } of chunk) {
        const isCreated = topic !== null && error.errorCode === ERROR_CODES.NONE
        topics.push(isCreated ? successResult(topic, entries) : errorResult(requested.name, error))
      }
      if (topics.length - rejectedCount > TOPICS_WITH_CONFIGS_MAX) dropExcessConfigs(topics)
    }
    return { throttleTimeMs, topics }
  }
}

/** Removes the configs from the results after the first `TOPICS_WITH_CONFIGS_MAX`, in place. */
function dropExcessConfigs(topics: CreateTopicsResponseTopic[]): void {
  for (let index = topics.length - 1; index >= TOPICS_WITH_CONFIGS_MAX; index--) {
    const topic = topics[index]!
    if (topic.configs === null) return
    const isCreated = topic.errorCode === ERROR_CODES.NONE
    const topicConfigErrorCode = isCreated ? ERROR_CODES.POLICY_VIOLATION : ERROR_CODES.NONE
    topics[index] = { ...topic, configs: null, topicConfigErrorCode }
  }
}

/** Returns an error if the request has timed out, or has too many topics, partitions or configs. */
function validateRequest(ports: AdminPorts, topics: readonly CreateTopicsRequestTopic[], timeoutMs: number) {
  const partitions = sumBy(topics, (topic) => partitionCountOf(ports, topic))
  const configs = sumBy(topics, (topic) => topic.configs.length)
  const error = validatePartitionCreation(timeoutMs, partitions)
  if (error !== null || topics.length + partitions + configs <= METADATA_RECORDS_PER_REQUEST_MAX) return error
  const message = `A request can contain at most ${METADATA_RECORDS_PER_REQUEST_MAX} topics, partitions and configs in total`
  return apiError('POLICY_VIOLATION', message)
}

/** Returns the number of partitions that the requested topic would have. */
function partitionCountOf({ options }: AdminPorts, topic: CreateTopicsRequestTopic): number {
  if (topic.assignments.length > 0) return topic.assignments.length
  return topic.numPartitions === BROKER_DEFAULT
    ? options.get('num.partitions')
    : Math.max(0, topic.numPartitions)
}

function creationOf(topic: CreateTopicsRequestTopic): TopicCreation {
  return {
    name: topic.name,
    partitionCount: topic.numPartitions,
    replicationFactor: topic.replicationFactor,
    assignment:
      topic.assignments.length === 0
        ? null
        : topic.assignments.map(({ partitionIndex, brokerIds }) => ({
            index: partitionIndex,
            replicas: brokerIds,
          })),
    configs: topic.configs.map(({ name, value }) => [name, value] as const),
  }
}

function errorResult(name: string, error: ApiError): CreateTopicsResponseTopic {
  return { ...defaultCreateTopicsResponseTopic(), name, ...error, configs: [] }
}

function successResult(topic: TopicImage, entries: TopicConfigEntries): CreateTopicsResponseTopic {
  return {
    ...defaultCreateTopicsResponseTopic(),
    name: topic.name,
    topicId: topic.id,
    errorMessage: null,
    numPartitions: topic.partitions.length,
    replicationFactor: topic.partitions[0]!.replicas.length,
    configs: [...entries.withOverrides(topic.configs)],
  }
}
