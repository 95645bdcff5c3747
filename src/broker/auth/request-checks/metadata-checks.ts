import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultDescribeTopicPartitionsResponse,
  defaultDescribeTopicPartitionsResponseTopic,
  defaultMetadataResponseTopic,
} from '../../../protocol/generated/index.ts'
import type { RequestContext } from '../../net/handler.ts'
import {
  authorizationErrorCode,
  CLUSTER,
  chainChecks,
  filterAuthorized,
  filterAuthorizedOperations,
  hasPermission,
  mapResponse,
  type RequestCheck,
  type RequestCheckDependencies,
  requireForEach,
  TOPIC,
} from './request-check.ts'

const NULL_MEANS_ALL_SINCE = 1

type RequestedTopic = NonNullable<RequestOf<'Metadata'>['topics']>[number]

/**
 * Authorizes Metadata, which requires Describe on each topic, and also Create if the request would
 * auto-create the topic.
 *
 * A denied topic gets the same error whether or not it exists, and is omitted if the client requests all
 * topics. Every client can see the brokers.
 */
export const checkMetadataRequest: RequestCheck<'Metadata'> = (dependencies, api) => {
  const guard = chainChecks<'Metadata'>(filterMetadataOperations, checkRequestedTopics)(dependencies, api)
  return async (request, context, handler) => {
    const isAllTopics =
      request.topics === null || (request.topics.length === 0 && context.apiVersion < NULL_MEANS_ALL_SINCE)
    if (!isAllTopics) return guard(request, context, handler)
    const names = await visibleTopicNames(dependencies, context)
    const topics = names.map((name) => ({ name, topicId: ZERO_UUID }))
    const outcome = guard({ ...request, topics, allowAutoTopicCreation: false }, context, handler)
    // In version 0, the handler treats an empty list as a request for all topics.
    return topics.length > 0 ? outcome : mapResponse<'Metadata'>(outcome, withoutTopics)
  }
}

function withoutTopics(response: ResponseOf<'Metadata'>): ResponseOf<'Metadata'> {
  return { ...response, topics: [] }
}

const checkRequestedTopics: RequestCheck<'Metadata'> = (dependencies) => (request, context, handler) => {
  const topics: RequestedTopic[] = []
  const denied: ResponseOf<'Metadata'>['topics'] = []
  for (const topic of request.topics ?? []) {
    const errorCode = topicErrorCode(dependencies, request, context, topic)
    if (errorCode === ERROR_CODES.NONE) topics.push(topic)
    else denied.push({ ...defaultMetadataResponseTopic(), errorCode, ...topic })
  }
  if (denied.length === 0) return handler(request, context)
  return mapResponse<'Metadata'>(handler({ ...request, topics }, context), (response) => ({
    ...response,
    topics: topics.length === 0 ? denied : [...response.topics, ...denied],
  }))
}

function topicErrorCode(
  dependencies: RequestCheckDependencies,
  { allowAutoTopicCreation }: RequestOf<'Metadata'>,
  context: RequestContext,
  topic: RequestedTopic,
): number {
  // If the request has both a name and an ID, the ID wins.
  const name = topic.topicId === ZERO_UUID ? topic.name : dependencies.topics.nameOf(topic.topicId)
  if (name === null) return ERROR_CODES.NONE
  const isAutoCreated =
    allowAutoTopicCreation && dependencies.isAutoCreateEnabled() && dependencies.topics.idOf(name) === null
  const errorCode = authorizationErrorCode(dependencies, context, TOPIC.describe, name)
  if (errorCode !== ERROR_CODES.NONE || !isAutoCreated) return errorCode
  return hasPermission(dependencies, context, CLUSTER.create, CLUSTER_RESOURCE_NAME)
    ? ERROR_CODES.NONE
    : authorizationErrorCode(dependencies, context, TOPIC.create, name)
}

/**
 * Limits the authorized-operations fields of a Metadata response to the operations that the client may
 * perform.
 */
const filterMetadataOperations: RequestCheck<'Metadata'> = (dependencies) => (request, context, handler) => {
  const outcome = handler(request, context)
  if (!request.includeTopicAuthorizedOperations && !request.includeClusterAuthorizedOperations) return outcome
  return mapResponse<'Metadata'>(outcome, async (response) => ({
    ...filterClusterOperations(dependencies, context, response),
    topics: await filterTopicOperations(dependencies, context, response.topics),
  }))
}

function filterTopicOperations<
  Topic extends { readonly name: string | null; readonly topicAuthorizedOperations: number },
>(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  topics: readonly Topic[],
): Promise<Topic[]> {
  return new TimeSlice(dependencies.environment).map(topics, (topic) => {
    const { name, topicAuthorizedOperations: bits } = topic
    const allowed = filterAuthorizedOperations(dependencies, context, 'topic', name ?? '', bits)
    return { ...topic, topicAuthorizedOperations: allowed }
  })
}

/** Limits a response's cluster operations to those that the client may perform: none without Describe. */
function filterClusterOperations<Response extends { readonly clusterAuthorizedOperations: number }>(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  response: Response,
): Response {
  const bits = response.clusterAuthorizedOperations
  const allowed = filterAuthorizedOperations(dependencies, context, 'cluster', CLUSTER_RESOURCE_NAME, bits)
  const isVisible =
    allowed < 0 || hasPermission(dependencies, context, CLUSTER.describe, CLUSTER_RESOURCE_NAME)
  return { ...response, clusterAuthorizedOperations: isVisible ? allowed : 0 }
}

/**
 * Allows DescribeCluster for every client, and limits `clusterAuthorizedOperations` to the operations that
 * the client may perform.
 */
export const checkDescribeCluster: RequestCheck<'DescribeCluster'> =
  (dependencies) => (request, context, handler) =>
    mapResponse<'DescribeCluster'>(handler(request, context), (response) =>
      filterClusterOperations(dependencies, context, response),
    )

const checkDescribedTopics = requireForEach<'DescribeTopicPartitions', 'topics', 'topics'>(
  ['topics', 'topics'],
  TOPIC.describe,
  ({ name }) => name,
  ({ name }, errorCode) => ({ ...defaultDescribeTopicPartitionsResponseTopic(), name, errorCode }),
)

/**
 * Authorizes DescribeTopicPartitions, which requires Describe on each topic. Topics are filtered before
 * pagination, so that a cursor never reveals an unauthorized topic.
 */
export const checkDescribeTopicPartitions: RequestCheck<'DescribeTopicPartitions'> = (dependencies, api) => {
  const guard = checkDescribedTopics(dependencies, api)
  return async (request, context, handler) => {
    const pageRequest =
      request.topics.length > 0
        ? dropTopicsBeforeCursor(request)
        : await expandToVisibleTopics(dependencies, request, context)
    if (pageRequest.topics.length === 0) return defaultDescribeTopicPartitionsResponse()
    return mapResponse<'DescribeTopicPartitions'>(guard(pageRequest, context, handler), async (response) => ({
      ...response,
      topics: await filterTopicOperations(dependencies, context, response.topics),
    }))
  }
}

/** Removes the topics of earlier pages from the request, so that each denied topic is reported only once. */
function dropTopicsBeforeCursor(
  request: RequestOf<'DescribeTopicPartitions'>,
): RequestOf<'DescribeTopicPartitions'> {
  const { cursor } = request
  if (cursor === null) return request
  const topics = request.topics.filter(({ name }) => name >= cursor.topicName)
  return topics.length === 0 ? request : { ...request, topics }
}

/**
 * Rewrites a request for all topics into a request for the topics that the client may describe, starting at
 * the cursor.
 */
async function expandToVisibleTopics(
  dependencies: RequestCheckDependencies,
  request: RequestOf<'DescribeTopicPartitions'>,
  context: RequestContext,
): Promise<RequestOf<'DescribeTopicPartitions'>> {
  const { cursor } = request
  const visibleNames = await visibleTopicNames(dependencies, context, cursor?.topicName)
  const isCursorVisible = cursor === null || visibleNames.includes(cursor.topicName)
  return {
    ...request,
    topics: visibleNames.map((name) => ({ name })),
    cursor: isCursorVisible ? cursor : null,
  }
}

/**
 * Resolves to the names of the topics that the client may describe, without those that sort before `from`.
 */
function visibleTopicNames(dependencies: RequestCheckDependencies, context: RequestContext, from = '') {
  const names = dependencies.topics.names()
  return filterAuthorized(dependencies, context, TOPIC.describe, names, (name) => (name < from ? null : name))
}
