import { getOrCreate } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { type ApiError, apiError, invalidRequest } from '../../../protocol/error-codes.ts'
import type {
  DeleteTopicsRequestTopic,
  DeleteTopicsResponseResponse,
} from '../../../protocol/generated/index.ts'
import type { TopicReference } from '../../metadata/metadata-command.ts'
import type { Handler } from '../../net/handler.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { applyMutationQuota, QUOTA_EXCEEDED, submitTopicChunks } from './topic-mutations.ts'

const TOPIC_IDS_SINCE = 6
const DISABLED_CODE_SINCE = 3
/** The first DeleteTopics version that returns THROTTLING_QUOTA_EXCEEDED. */
const QUOTA_ERROR_SINCE = 5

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
    const { timeoutMs } = request
    const topics = topicsOf(request, apiVersion)
    const requestError = validateRequest(ports, timeoutMs, apiVersion)
    if (requestError !== null)
      return { throttleTimeMs: 0, responses: topics.map((topic) => ({ ...topic, ...requestError })) }
    const { rejections: responses, deletable } = await validateTopics(ports, topics)
    const credit = ports.quotas.mutationQuotaFor(context, apiVersion >= QUOTA_ERROR_SINCE)
    const { topics: topicsByName, topicsById } = ports.metadata.image
    const { granted, denied, throttleTimeMs } = applyMutationQuota(credit, deletable, ({ name, topicId }) => {
      const topic = name === null ? topicsById.get(topicId) : topicsByName.get(name)
      return topic?.partitions.length ?? 0
    })
    for (const topic of denied) responses.push({ ...topic, ...QUOTA_EXCEEDED })
    const chunks = submitTopicChunks(ports, granted, { timeoutMs, waitsForLeaders: false }, (chunk) =>
      ports.metadata.submit({ kind: 'delete-topics', topics: chunk.map(referenceTo) }),
    )
    for await (const chunk of chunks)
      for (const { requested, topic, error } of chunk)
        responses.push({
          ...(topic === null ? requested : { name: topic.name, topicId: topic.id }),
          ...error,
        })
    return { throttleTimeMs, responses }
  }
}

function topicsOf(
  request: RequestOf<'DeleteTopics'>,
  apiVersion: number,
): readonly DeleteTopicsRequestTopic[] {
  if (apiVersion >= TOPIC_IDS_SINCE) return request.topics
  return request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }))
}

function validateRequest({ options }: AdminPorts, timeoutMs: number, apiVersion: number): ApiError | null {
  if (options.get('delete.topic.enable')) return timeoutMs <= 0 ? apiError('REQUEST_TIMED_OUT') : null
  const error = apiVersion < DISABLED_CODE_SINCE ? 'INVALID_REQUEST' : 'TOPIC_DELETION_DISABLED'
  return apiError(error, 'Topics cannot be deleted: delete.topic.enable is false')
}

/** Splits the requested topics into those to delete, and error results for malformed or duplicate entries. */
async function validateTopics(
  { metadata, environment }: AdminPorts,
  topics: readonly DeleteTopicsRequestTopic[],
) {
  const timeSlice = new TimeSlice(environment)
  const rejections: DeleteTopicsResponseResponse[] = []
  const reject = (topic: DeleteTopicsRequestTopic, message: string) =>
    rejections.push({ ...topic, ...invalidRequest(message) })
  const groups = new Map<string, DeleteTopicsRequestTopic[]>()
  for (const topic of topics) {
    const { name, topicId } = topic
    if (name !== null && topicId !== ZERO_UUID) reject(topic, 'Specify a topic by name or by id, not both')
    else if (name === null && topicId === ZERO_UUID) reject(topic, 'Specify a topic name or a topic id')
    else {
      const id = name === null ? topicId : metadata.image.topics.get(name)?.id
      const key = id === undefined ? `name ${name}` : `id ${id}`
      getOrCreate(groups, key, () => []).push(topic)
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
  const deletable: DeleteTopicsRequestTopic[] = []
  for (const group of groups.values()) {
    if (group.length === 1) deletable.push(group[0]!)
    else reject(group[0]!, 'The topic appears more than once in the request')
  }
  return { rejections, deletable }
}

function referenceTo({ name, topicId }: DeleteTopicsRequestTopic): TopicReference {
  return name === null ? { id: topicId } : { name }
}
