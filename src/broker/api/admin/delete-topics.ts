import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type DeleteTopicsResponseResponse,
  defaultDeleteTopicsResponse,
} from '../../../protocol/generated/index.ts'
import type { TopicReference } from '../../metadata/metadata-command.ts'
import type { Handler } from '../../net/handler.ts'
import { controllerErrorCode, TIMED_OUT } from './controller-error-code.ts'
import type { AdminPorts } from './ports.ts'
import { applyMutationQuota } from './topic-mutations.ts'

interface RequestedTopic {
  readonly name: string | null
  readonly topicId: Uuid
}

const TOPIC_IDS_SINCE = 6
const DISABLED_CODE_SINCE = 3
/** The first DeleteTopics version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 5
/**
 * The number of topics per metadata command. Other requests are served between chunks and during disk writes.
 */
const TOPICS_PER_CHUNK = 100

/**
 * Handles DeleteTopics.
 *
 * - The response is sent after the deletion is durable and metadata subscribers are notified, so fetches that
 *   wait on the topics have been woken (C15).
 * - A topic that appears twice, by name or by ID, is not deleted.
 * - Partitions count against the client's controller_mutation_rate (KIP-599).
 *
 * Versions:
 * - 3: returns TOPIC_DELETION_DISABLED instead of INVALID_REQUEST if deletion is disabled.
 * - 6: topics are identified by name or by ID.
 */
export function deleteTopicsHandler(ports: AdminPorts): Handler<'DeleteTopics'> {
  return async (request, context) => {
    const { apiVersion } = context
    const response = defaultDeleteTopicsResponse()
    const topics = topicsOf(request, apiVersion)
    const requestError = validateRequest(ports, request.timeoutMs, apiVersion)
    if (requestError !== null) {
      for (const topic of topics)
        response.responses.push(topicResult(topic, requestError.errorCode, requestError.message))
      return response
    }
    const { rejections, deletable } = await validateTopics(ports, topics)
    for (const rejection of rejections) response.responses.push(rejection)
    const credit = ports.quotas.mutationQuotaFor(context, apiVersion >= QUOTA_ERROR_SINCE)
    const { topics: topicsByName, topicsById } = ports.metadata.image
    const { granted, denied, throttleTimeMs } = applyMutationQuota(credit, deletable, ({ name, topicId }) => {
      const topic = name === null ? topicsById.get(topicId) : topicsByName.get(name)
      return topic?.partitions.length ?? 0
    })
    for (const topic of denied)
      response.responses.push(topicResult(topic, ERROR_CODES.THROTTLING_QUOTA_EXCEEDED, null))
    const deadlineMs = ports.environment.monotonicMs() + request.timeoutMs
    const timeSlice = new TimeSlice(ports.environment)
    for (let from = 0; from < granted.length; from += TOPICS_PER_CHUNK) {
      if (from > 0 && timeSlice.isExpired) await timeSlice.next()
      const chunk = granted.slice(from, from + TOPICS_PER_CHUNK)
      for (const deleted of await deleteChunk(ports, chunk, deadlineMs)) response.responses.push(deleted)
    }
    return { ...response, throttleTimeMs }
  }
}

async function deleteChunk(
  ports: AdminPorts,
  topics: readonly RequestedTopic[],
  deadlineMs: number,
): Promise<readonly DeleteTopicsResponseResponse[]> {
  const { environment, metadata } = ports
  const remainingMs = Math.max(1, deadlineMs - environment.monotonicMs())
  const deletion = metadata.submit({ kind: 'delete-topics', topics: topics.map(referenceTo) })
  const outcome = await withTimeout(environment, remainingMs, deletion, TIMED_OUT)
  if ('rejected' in outcome) {
    const errorCode = controllerErrorCode(outcome.rejected)
    return topics.map((topic) => topicResult(topic, errorCode, null))
  }
  return outcome.topics.map(({ errorCode, message, topic }, position) => {
    const identity = topic === null ? topics[position]! : { name: topic.name, topicId: topic.id }
    return topicResult(identity, errorCode, message)
  })
}

function topicsOf(request: RequestOf<'DeleteTopics'>, apiVersion: number): readonly RequestedTopic[] {
  if (apiVersion >= TOPIC_IDS_SINCE) return request.topics
  return request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }))
}

function validateRequest(
  { options }: AdminPorts,
  timeoutMs: number,
  apiVersion: number,
): { readonly errorCode: number; readonly message: string | null } | null {
  if (!options.get('delete.topic.enable'))
    return {
      errorCode:
        apiVersion < DISABLED_CODE_SINCE ? ERROR_CODES.INVALID_REQUEST : ERROR_CODES.TOPIC_DELETION_DISABLED,
      message: 'Topics cannot be deleted: delete.topic.enable is false',
    }
  return timeoutMs <= 0 ? { errorCode: ERROR_CODES.REQUEST_TIMED_OUT, message: null } : null
}

/** Splits the requested topics into those to delete, and error results for malformed or duplicate entries. */
async function validateTopics(
  { metadata, environment }: AdminPorts,
  topics: readonly RequestedTopic[],
): Promise<{ readonly rejections: DeleteTopicsResponseResponse[]; readonly deletable: RequestedTopic[] }> {
  const timeSlice = new TimeSlice(environment)
  const rejections: DeleteTopicsResponseResponse[] = []
  const groups = new Map<string, RequestedTopic[]>()
  for (const topic of topics) {
    const { name, topicId } = topic
    if (name !== null && topicId !== ZERO_UUID)
      rejections.push(
        topicResult(topic, ERROR_CODES.INVALID_REQUEST, 'Specify a topic by name or by id, not both'),
      )
    else if (name === null && topicId === ZERO_UUID)
      rejections.push(topicResult(topic, ERROR_CODES.INVALID_REQUEST, 'Specify a topic name or a topic id'))
    else {
      const id = name === null ? topicId : metadata.image.topics.get(name)?.id
      const key = id === undefined ? `name ${name}` : `id ${id}`
      const group = groups.get(key)
      if (group === undefined) groups.set(key, [topic])
      else group.push(topic)
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
  const deletable: RequestedTopic[] = []
  for (const group of groups.values()) {
    if (group.length === 1) deletable.push(group[0]!)
    else
      rejections.push(
        topicResult(
          group[0]!,
          ERROR_CODES.INVALID_REQUEST,
          'The topic appears more than once in the request',
        ),
      )
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return { rejections, deletable }
}

function referenceTo({ name, topicId }: RequestedTopic): TopicReference {
  return name === null ? { id: topicId } : { name }
}

function topicResult(
  { name, topicId }: RequestedTopic,
  errorCode: number,
  errorMessage: string | null,
): DeleteTopicsResponseResponse {
  return { name, topicId, errorCode, errorMessage }
}
