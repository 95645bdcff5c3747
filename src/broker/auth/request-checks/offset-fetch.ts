import { ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { defaultOffsetFetchResponse } from '../../../protocol/generated/index.ts'
import { noOffsets, TOPIC_IDS_SINCE } from '../../api/groups/offset-fetch.ts'
import type { Guard, RequestContext } from '../../net/handler.ts'
import {
  authorizationErrorCode,
  byVersion,
  GROUP,
  mapResponse,
  type RequestCheckDependencies,
  resolveTopicIdSince,
  TOPIC,
  withoutAudit,
} from './request-check.ts'

const GROUP_ERROR_SINCE = 2
const GROUP_LIST_SINCE = 8
const resolveTopic = resolveTopicIdSince(TOPIC_IDS_SINCE)

type ResponseGroup = ResponseOf<'OffsetFetch'>['groups'][number]
type ResponseTopic = ResponseGroup['topics'][number]
type NamedTopic = Pick<ResponseTopic, 'name'> & Partial<Pick<ResponseTopic, 'topicId'>>

/**
 * Authorizes OffsetFetch, which requires Describe on each group and topic. If the client requests all topics
 * of a group, unauthorized topics are omitted.
 */
export const checkOffsetFetch = byVersion(GROUP_LIST_SINCE, createSingleGroupGuard, createMultiGroupGuard)

function createMultiGroupGuard(dependencies: RequestCheckDependencies): Guard<'OffsetFetch'> {
  return (request, context, handler) => {
    const deniedGroups = new Map<string, ResponseGroup>()
    const deniedTopics = new Map<string, ResponseTopic[]>()
    const groups: RequestOf<'OffsetFetch'>['groups'] = []
    for (const group of request.groups) {
      const { groupId } = group
      const errorCode = authorizationErrorCode(dependencies, context, GROUP.describe, groupId)
      if (errorCode !== ERROR_CODES.NONE) {
        deniedGroups.set(groupId, { groupId, topics: [], errorCode })
        continue
      }
      const { allowed, denied } = splitTopics(dependencies, context, group.topics)
      groups.push({ ...group, topics: allowed })
      deniedTopics.set(groupId, [...(deniedTopics.get(groupId) ?? []), ...denied])
    }
    return mapResponse<'OffsetFetch'>(handler({ ...request, groups }, context), (response) => {
      const allowedGroups = response.groups.map((group) => ({
        ...group,
        topics: [
          ...filterVisibleTopics(dependencies, context, group.topics),
          ...(deniedTopics.get(group.groupId) ?? []),
        ],
      }))
      return { ...response, groups: [...allowedGroups, ...deniedGroups.values()] }
    })
  }
}

function createSingleGroupGuard(dependencies: RequestCheckDependencies): Guard<'OffsetFetch'> {
  return (request, context, handler) => {
    const errorCode = authorizationErrorCode(dependencies, context, GROUP.describe, request.groupId)
    if (errorCode !== ERROR_CODES.NONE) {
      const hasTopLevelError = context.apiVersion >= GROUP_ERROR_SINCE
      const topics = hasTopLevelError
        ? []
        : (request.topics ?? []).map((topic) => deniedTopic(topic, errorCode))
      return { ...defaultOffsetFetchResponse(), errorCode, topics }
    }
    const { allowed, denied } = splitTopics(dependencies, context, request.topics)
    return mapResponse<'OffsetFetch'>(handler({ ...request, topics: allowed }, context), (response) => ({
      ...response,
      topics: [...filterVisibleTopics(dependencies, context, response.topics), ...denied],
    }))
  }
}

/** Splits the requested topics into those that the client may describe and error results for the rest. */
function splitTopics<Topic extends NamedTopic & { readonly partitionIndexes: readonly number[] }>(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  topics: readonly Topic[] | null,
): { readonly allowed: Topic[] | null; readonly denied: readonly ResponseTopic[] } {
  if (topics === null) return { allowed: null, denied: [] }
  const allowed: Topic[] = []
  const denied: ResponseTopic[] = []
  for (const topic of topics) {
    const errorCode = topicErrorCode(dependencies, context, topic)
    if (errorCode === ERROR_CODES.NONE) allowed.push(topic)
    else denied.push(deniedTopic(topic, errorCode))
  }
  return { allowed, denied }
}

function filterVisibleTopics<Topic extends NamedTopic>(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  topics: readonly Topic[],
): Topic[] {
  const unaudited = withoutAudit(dependencies)
  return topics.filter((topic) => topicErrorCode(unaudited, context, topic) === ERROR_CODES.NONE)
}

/**
 * Returns the authorization error code for a topic, or NONE if the client may describe the topic or its ID is
 * unknown.
 */
function topicErrorCode(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  topic: NamedTopic,
): number {
  const name = resolveTopic(topic, dependencies, context)
  return name === null
    ? ERROR_CODES.NONE
    : authorizationErrorCode(dependencies, context, TOPIC.describe, name)
}

function deniedTopic(
  topic: NamedTopic & { readonly partitionIndexes: readonly number[] },
  errorCode: number,
): ResponseTopic {
  return {
    name: topic.name,
    topicId: topic.topicId ?? ZERO_UUID,
    partitions: noOffsets(topic.partitionIndexes, errorCode),
  }
}
