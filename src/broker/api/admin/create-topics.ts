import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type CreateTopicsRequestTopic,
  type CreateTopicsResponseTopic,
  defaultCreateTopicsResponse,
  defaultCreateTopicsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { BROKER_DEFAULT, type TopicCreation } from '../../metadata/metadata-command.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { Handler } from '../../net/handler.ts'
import { TopicConfigEntries } from './config-entries.ts'
import { controllerErrorCode, TIMED_OUT } from './controller-error-code.ts'
import type { AdminPorts } from './ports.ts'
import { applyMutationQuota, findDuplicates, waitForTopicReady } from './topic-mutations.ts'

/** The maximum number of partitions that one request may create, as in Kafka's controller. */
export const PARTITIONS_PER_REQUEST_MAX = 10_000
/** The maximum total of topics, partitions and configs in one request, as in Kafka's controller. */
const METADATA_RECORDS_PER_REQUEST_MAX = 10_000
/**
 * The maximum number of topics whose configs a response includes. Further topics get a `topicConfigErrorCode`
 * instead.
 */
const TOPICS_WITH_CONFIGS_MAX = 1000
/** The first CreateTopics version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 6
/**
 * The number of topics per metadata command. Other requests are served between chunks and during disk writes.
 */
const TOPICS_PER_CHUNK = 100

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
    const response = defaultCreateTopicsResponse()
    const duplicates = findDuplicates(request.topics.map(({ name }) => name))
    for (const name of duplicates)
      response.topics.push(
        errorResult(
          name,
          ERROR_CODES.INVALID_REQUEST,
          'The topic name appears more than once in the request',
        ),
      )
    const requested = request.topics.filter(({ name }) => !duplicates.has(name))
    const requestError =
      timeoutMs <= 0
        ? { errorCode: ERROR_CODES.REQUEST_TIMED_OUT, message: null }
        : validateRequestSize(ports, requested)
    if (requestError !== null) {
      for (const { name } of requested)
        response.topics.push(errorResult(name, requestError.errorCode, requestError.message))
      return response
    }
    const { granted, denied, throttleTimeMs } = applyMutationQuota(
      validateOnly ? null : ports.quotas.mutationQuotaFor(context, context.apiVersion >= QUOTA_ERROR_SINCE),
      requested,
      (topic) => (ports.metadata.image.topics.has(topic.name) ? 0 : partitionCountOf(ports, topic)),
    )
    for (const { name } of denied)
      response.topics.push(errorResult(name, ERROR_CODES.THROTTLING_QUOTA_EXCEEDED, null))
    const deadlineMs = ports.environment.monotonicMs() + timeoutMs
    const timeSlice = new TimeSlice(ports.environment)
    const owner = ports.ownerOf?.(context.connection)
    for (let from = 0; from < granted.length; from += TOPICS_PER_CHUNK) {
      if (from > 0 && timeSlice.isExpired) await timeSlice.next()
      const chunk = granted.slice(from, from + TOPICS_PER_CHUNK)
      response.topics.push(...(await createChunk(ports, chunk, validateOnly, deadlineMs, owner)))
      if (from + TOPICS_PER_CHUNK > TOPICS_WITH_CONFIGS_MAX) dropExcessConfigs(response.topics)
    }
    return { ...response, throttleTimeMs }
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

async function createChunk(
  ports: AdminPorts,
  topics: readonly CreateTopicsRequestTopic[],
  validateOnly: boolean,
  deadlineMs: number,
  owner: string | undefined,
): Promise<readonly CreateTopicsResponseTopic[]> {
  const remainingMs = (): number => Math.max(1, deadlineMs - ports.environment.monotonicMs())
  const creations = topics.map((topic) => ({
    ...creationOf(topic),
    ...(owner === undefined ? {} : { owner }),
  }))
  const creation = ports.metadata.createTopics(creations, validateOnly)
  const outcome = await withTimeout(ports.environment, remainingMs(), creation, TIMED_OUT)
  if ('rejected' in outcome)
    return topics.map(({ name }) => errorResult(name, controllerErrorCode(outcome.rejected), null))
  const entries = new TopicConfigEntries(ports.options, ports.metadata.image.dynamicConfigs)
  const results = outcome.topics.map(async ({ errorCode, message, topic }, position) => {
    const { name } = topics[position]!
    if (topic === null) return errorResult(name, errorCode, message)
    const readinessCode = validateOnly
      ? ERROR_CODES.NONE
      : await waitForTopicReady(ports, topic, remainingMs())
    return readinessCode === ERROR_CODES.NONE
      ? successResult(topic, entries)
      : errorResult(name, readinessCode, null)
  })
  return await Promise.all(results)
}

/**
 * Returns a POLICY_VIOLATION error if the request has too many topics, partitions or configs, or else null.
 */
function validateRequestSize(
  ports: AdminPorts,
  topics: readonly CreateTopicsRequestTopic[],
): { readonly errorCode: number; readonly message: string } | null {
  let partitions = 0
  let configs = 0
  for (const topic of topics) {
    partitions += partitionCountOf(ports, topic)
    configs += topic.configs.length
  }
  const errorCode = ERROR_CODES.POLICY_VIOLATION
  if (partitions > PARTITIONS_PER_REQUEST_MAX)
    return {
      errorCode,
      message: `A request can create at most ${PARTITIONS_PER_REQUEST_MAX} partitions`,
    }
  if (topics.length + partitions + configs > METADATA_RECORDS_PER_REQUEST_MAX)
    return {
      errorCode,
      message: `A request can contain at most ${METADATA_RECORDS_PER_REQUEST_MAX} topics, partitions and configs in total`,
    }
  return null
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

function errorResult(
  name: string,
  errorCode: number,
  errorMessage: string | null,
): CreateTopicsResponseTopic {
  return { ...defaultCreateTopicsResponseTopic(), name, errorCode, errorMessage, configs: [] }
}

function successResult(topic: TopicImage, entries: TopicConfigEntries): CreateTopicsResponseTopic {
  return {
    ...defaultCreateTopicsResponseTopic(),
    name: topic.name,
    topicId: topic.id,
    errorMessage: null,
    numPartitions: topic.partitions.length,
    replicationFactor: topic.partitions[0]!.replicas.length,
    configs: entries.withOverrides(topic.configs).map(({ name, value, readOnly, source, sensitive }) => ({
      name,
      value,
      readOnly,
      configSource: source,
      isSensitive: sensitive,
    })),
  }
}
