import { Turn } from '../../../base/turn.ts'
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
import { within } from '../deadline.ts'
import { TopicConfigEntries } from './config-entries.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode, TIMED_OUT } from './refusal-codes.ts'
import { readiness, repeated, withinQuota } from './topic-results.ts'

/**
 * The most partitions that one request may create, and the most topics, partitions and configs together. As Kafka's
 * controller has it.
 */
export const PARTITIONS_PER_REQUEST_MAX = 10_000
const FACTS_PER_REQUEST_MAX = 10_000
/** Topics of an answer that tells their configurations; of those beyond it says that it does not, by the code for that. */
const TOLD_TOPICS_MAX = 1000
/** From this version on a client hears by an error that its quota is used up. */
const QUOTA_ERROR_SINCE = 6
/** Topics that are created together; between two such parts, and while one waits for the disk, others are served. */
const TOPICS_AT_ONCE = 100

/**
 * CreateTopics: creates topics, or with `validateOnly` says what would come of it.
 *
 * - A topic is answered for once its creation is durable and its partitions are led, so that what the client sends next
 *   finds them.
 * - −1 partitions or replicas are the broker's default; a topic that is named twice is not created (C10).
 * - What is above a limit of one request is refused as a whole; the configs of many topics are not all told.
 * - Partitions are charged to the controller_mutation_rate of the client (KIP-599).
 */
export function createTopicsHandler(ports: AdminPorts): Handler<'CreateTopics'> {
  return async (request, context) => {
    const { timeoutMs, validateOnly } = request
    const response = defaultCreateTopicsResponse()
    const twice = repeated(request.topics.map(({ name }) => name))
    for (const name of twice)
      response.topics.push(
        refused(name, ERROR_CODES.INVALID_REQUEST, 'The topic name appears more than once in the request'),
      )
    const asked = request.topics.filter(({ name }) => !twice.has(name))
    const excess =
      timeoutMs <= 0 ? { errorCode: ERROR_CODES.REQUEST_TIMED_OUT, message: null } : excessOf(ports, asked)
    if (excess !== null) {
      for (const { name } of asked) response.topics.push(refused(name, excess.errorCode, excess.message))
      return response
    }
    const { granted, denied, throttleTimeMs } = withinQuota(
      validateOnly ? null : ports.quotas.mutationsOf(context, context.apiVersion >= QUOTA_ERROR_SINCE),
      asked,
      (topic) => (ports.metadata.image.topics.has(topic.name) ? 0 : partitionsOf(ports, topic)),
    )
    for (const { name } of denied)
      response.topics.push(refused(name, ERROR_CODES.THROTTLING_QUOTA_EXCEEDED, null))
    const deadlineMs = ports.environment.monotonicMs() + timeoutMs
    const turn = new Turn(ports.environment)
    const owner = ports.ownerOf?.(context.connection)
    for (let from = 0; from < granted.length; from += TOPICS_AT_ONCE) {
      if (from > 0 && turn.isOver) await turn.next()
      const part = granted.slice(from, from + TOPICS_AT_ONCE)
      response.topics.push(...(await createPart(ports, part, validateOnly, deadlineMs, owner)))
      if (from + TOPICS_AT_ONCE > TOLD_TOPICS_MAX) withoutConfigs(response.topics)
    }
    return { ...response, throttleTimeMs }
  }
}

/** Takes the configurations out of topics that are beyond what one answer tells them of. */
function withoutConfigs(topics: CreateTopicsResponseTopic[]): void {
  for (let index = topics.length - 1; index >= TOLD_TOPICS_MAX; index--) {
    const topic = topics[index]!
    if (topic.configs === null) return
    const isMade = topic.errorCode === ERROR_CODES.NONE
    const topicConfigErrorCode = isMade ? ERROR_CODES.POLICY_VIOLATION : ERROR_CODES.NONE
    topics[index] = { ...topic, configs: null, topicConfigErrorCode }
  }
}

async function createPart(
  ports: AdminPorts,
  topics: readonly CreateTopicsRequestTopic[],
  validateOnly: boolean,
  deadlineMs: number,
  owner: string | undefined,
): Promise<readonly CreateTopicsResponseTopic[]> {
  const leftMs = (): number => Math.max(1, deadlineMs - ports.environment.monotonicMs())
  const creations = topics.map((topic) => ({
    ...creationOf(topic),
    ...(owner === undefined ? {} : { owner }),
  }))
  const creation = ports.metadata.createTopics(creations, validateOnly)
  const outcome = await within(ports.environment, leftMs(), creation, TIMED_OUT)
  if ('refused' in outcome) return topics.map(({ name }) => refused(name, refusalCode(outcome.refused), null))
  const entries = new TopicConfigEntries(ports.options, ports.metadata.image.dynamicConfigs)
  const results = outcome.topics.map(async ({ errorCode, message, topic }, position) => {
    const { name } = topics[position]!
    if (topic === null) return refused(name, errorCode, message)
    const late = validateOnly ? ERROR_CODES.NONE : await readiness(ports, topic, leftMs())
    return late === ERROR_CODES.NONE ? created(topic, entries) : refused(name, late, null)
  })
  return await Promise.all(results)
}

/** Why the request as a whole asks for too much, or null. */
function excessOf(
  ports: AdminPorts,
  topics: readonly CreateTopicsRequestTopic[],
): { readonly errorCode: number; readonly message: string } | null {
  let partitions = 0
  let configs = 0
  for (const topic of topics) {
    partitions += partitionsOf(ports, topic)
    configs += topic.configs.length
  }
  const errorCode = ERROR_CODES.POLICY_VIOLATION
  if (partitions > PARTITIONS_PER_REQUEST_MAX)
    return {
      errorCode,
      message: `A request can create at most ${PARTITIONS_PER_REQUEST_MAX} partitions`,
    }
  if (topics.length + partitions + configs > FACTS_PER_REQUEST_MAX)
    return {
      errorCode,
      message: `A request can contain at most ${FACTS_PER_REQUEST_MAX} topics, partitions and configs in total`,
    }
  return null
}

/** The partitions that a topic is to have. */
function partitionsOf({ options }: AdminPorts, topic: CreateTopicsRequestTopic): number {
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

function refused(name: string, errorCode: number, errorMessage: string | null): CreateTopicsResponseTopic {
  return { ...defaultCreateTopicsResponseTopic(), name, errorCode, errorMessage, configs: [] }
}

function created(topic: TopicImage, entries: TopicConfigEntries): CreateTopicsResponseTopic {
  return {
    ...defaultCreateTopicsResponseTopic(),
    name: topic.name,
    topicId: topic.id,
    errorMessage: null,
    numPartitions: topic.partitions.length,
    replicationFactor: topic.partitions[0]!.replicas.length,
    configs: entries.of(topic.configs).map(({ name, value, readOnly, source, sensitive }) => ({
      name,
      value,
      readOnly,
      configSource: source,
      isSensitive: sensitive,
    })),
  }
}
