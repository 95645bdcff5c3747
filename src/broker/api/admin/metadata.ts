import { getOrCreate } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultMetadataResponse,
  defaultMetadataResponseTopic,
  type MetadataRequestTopic,
  type MetadataResponseTopic,
} from '../../../protocol/generated/index.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import type { PartitionImage } from '../../metadata/partition-image.ts'
import type { ConnectionInfo, Handler, RequestContext } from '../../net/handler.ts'
import {
  AUTHORIZED_OPERATIONS_OMITTED,
  CLUSTER_OPERATIONS,
  TOPIC_OPERATIONS,
} from './authorized-operations.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { FIRST_LEADERS_WAIT_MS, isElecting, whenElected, whenServed } from './new-topics.ts'
import {
  partitionLeaderOf,
  reachableBrokers,
  replicaStatesOf,
  unknownTopicResult,
} from './reachable-brokers.ts'
import { AUTO_CREATED_TOPICS_MAX, TopicAutoCreator } from './topic-auto-creator.ts'

type MetadataRequest = RequestOf<'Metadata'>
type MetadataResponse = ResponseOf<'Metadata'>

const NULL_MEANS_ALL_SINCE = 1
const IDS_ALLOWED_SINCE = 12
const LISTENER_NOT_FOUND_SINCE = 6

/**
 * Handles Metadata: returns topics, partition leaders and broker addresses.
 *
 * - A missing topic is created if both the client and the broker allow it (C2). This counts against the
 *   controller mutation quota (KIP-599).
 * - A request that names a topic with new partitions waits for their first leaders. If they are late, it gets
 *   provisional ones (see `partitionLeaderOf`).
 * - This broker reports itself as the controller, with its address on the client's listener (C3, C4).
 * - A partition is reported as leaderless if its leader has no address on that listener (C9).
 * - A topic that is requested repeatedly appears once in the response (E18).
 *
 * Versions:
 * - 1: null selects all topics. In version 0, an empty list does (C1).
 * - 6: a leader without an address yields LISTENER_NOT_FOUND instead of LEADER_NOT_AVAILABLE.
 * - 12: topics can be requested by ID (C8).
 */
export function metadataHandler(ports: AdminPorts): Handler<'Metadata'> {
  const autoCreator = new TopicAutoCreator(ports)
  return (request, context) => {
    const errorResponse = validateRequest(request, context)
    if (errorResponse !== null) return errorResponse
    const names = requestedNames(request)
    const missing = request.allowAutoTopicCreation ? names.filter((name) => autoCreator.canCreate(name)) : []
    if (missing.length === 0 && !names.some((name) => isElecting(ports, name)))
      return buildResponse(ports, request, context)
    const deadlineMs = ports.environment.monotonicMs() + FIRST_LEADERS_WAIT_MS
    const { connection, apiVersion } = context
    const credit = missing.length === 0 ? null : ports.quotas.mutationQuotaFor(context, false)
    credit?.tryAcquire(
      Math.min(missing.length, AUTO_CREATED_TOPICS_MAX) * ports.options.get('num.partitions'),
    )
    const throttleTimeMs = credit?.applyThrottle() ?? 0
    return autoCreator.create(missing).then(async () => {
      await whenElected(ports, names, deadlineMs)
      await whenServed(ports, missing, deadlineMs)
      return { ...(await buildResponse(ports, request, { connection, apiVersion })), throttleTimeMs }
    })
  }
}

/**
 * Returns a response with INVALID_REQUEST for every topic if any topic reference is invalid, or else null.
 * Topic IDs and null names require version 12 (C8).
 */
function validateRequest(request: MetadataRequest, context: RequestContext): MetadataResponse | null {
  const topics = request.topics ?? []
  const requiresNames = context.apiVersion < IDS_ALLOWED_SINCE
  const isInvalid = requiresNames
    ? topics.some(({ name, topicId }) => name === null || topicId !== ZERO_UUID)
    : topics.some(({ name, topicId }) => name === null && topicId === ZERO_UUID)
  if (!isInvalid) return null
  return {
    ...defaultMetadataResponse(),
    topics: topics.map(({ name, topicId }) => ({
      ...defaultMetadataResponseTopic(),
      errorCode: ERROR_CODES.INVALID_REQUEST,
      name: name ?? '',
      topicId,
    })),
  }
}

function requestedNames({ topics }: MetadataRequest): string[] {
  const names = new Set<string>()
  for (const { name, topicId } of topics ?? []) if (name !== null && topicId === ZERO_UUID) names.add(name)
  return [...names]
}

async function buildResponse(
  ports: AdminPorts,
  request: MetadataRequest,
  context: { readonly connection: ConnectionInfo; readonly apiVersion: number },
): Promise<MetadataResponse> {
  const timeSlice = new TimeSlice(ports.environment)
  const { image } = ports.metadata
  const brokers = reachableBrokers(ports, context.connection)
  const reachableIds = new Set(brokers.map(({ nodeId }) => nodeId))
  const operations = request.includeTopicAuthorizedOperations
    ? TOPIC_OPERATIONS
    : AUTHORIZED_OPERATIONS_OMITTED
  const describePartition = (topic: TopicImage, partition: PartitionImage) => {
    const { leaderId, leaderEpoch, hasLeader } = partitionLeaderOf(ports, topic, partition)
    const isReachable = hasLeader && reachableIds.has(leaderId)
    const isListenerError = hasLeader && context.apiVersion >= LISTENER_NOT_FOUND_SINCE
    const unreachableCode = isListenerError
      ? ERROR_CODES.LISTENER_NOT_FOUND
      : ERROR_CODES.LEADER_NOT_AVAILABLE
    return {
      errorCode: isReachable ? ERROR_CODES.NONE : unreachableCode,
      partitionIndex: partition.index,
      leaderId: isReachable ? leaderId : -1,
      leaderEpoch,
      ...replicaStatesOf(ports, topic, partition),
    }
  }
  const describe = (topic: TopicImage): MetadataResponseTopic => ({
    errorCode: ERROR_CODES.NONE,
    name: topic.name,
    topicId: topic.id,
    isInternal: topic.internal,
    partitions: topic.partitions.map((partition) => describePartition(topic, partition)),
    topicAuthorizedOperations: operations,
  })
  const lookUp = ({ name, topicId }: MetadataRequestTopic): MetadataResponseTopic => {
    const topic = topicId === ZERO_UUID ? image.topics.get(name!) : image.topicsById.get(topicId)
    if (topic !== undefined) return describe(topic)
    if (topicId === ZERO_UUID) return unknownTopicResult(name!, operations)
    return { ...defaultMetadataResponseTopic(), errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID, name: null, topicId }
  }
  const requested = new Map<string, MetadataResponseTopic>()
  for (const topic of request.topics ?? []) {
    const key = topic.topicId === ZERO_UUID ? `name ${topic.name}` : `id ${topic.topicId}`
    getOrCreate(requested, key, () => lookUp(topic))
    if (timeSlice.isExpired) await timeSlice.next()
  }
  const isAllTopics =
    request.topics === null || (context.apiVersion < NULL_MEANS_ALL_SINCE && request.topics.length === 0)
  return {
    ...defaultMetadataResponse(),
    brokers,
    clusterId: image.clusterId,
    controllerId: image.nodeId,
    topics: isAllTopics ? await timeSlice.map([...image.topics.values()], describe) : [...requested.values()],
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? CLUSTER_OPERATIONS
      : AUTHORIZED_OPERATIONS_OMITTED,
  }
}
