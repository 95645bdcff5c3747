import { TimeSlice } from '../../../base/time-slice.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultMetadataResponse,
  defaultMetadataResponseTopic,
  type MetadataResponseTopic,
  type MetadataResponseTopicPartition,
} from '../../../protocol/generated/index.ts'
import { isInternalTopic } from '../../metadata/internal-topics.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import { validateTopicName } from '../../metadata/topic-name.ts'
import type { ConnectionInfo, Handler, RequestContext } from '../../net/handler.ts'
import { mapTimeSliced } from '../time-sliced.ts'
import {
  AUTHORIZED_OPERATIONS_OMITTED,
  CLUSTER_OPERATIONS,
  TOPIC_OPERATIONS,
} from './authorized-operations.ts'
import { partitionLeaderOf, type ReachableBroker, reachableBrokers, replicaStatesOf } from './cluster-view.ts'
import type { AdminPorts } from './ports.ts'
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
    const missing = request.allowAutoTopicCreation
      ? requestedNames(request).filter((name) => autoCreator.canCreate(name))
      : []
    if (missing.length === 0) return buildResponse(ports, request, context)
    const { connection, apiVersion } = context
    const credit = ports.quotas.mutationQuotaFor(context, false)
    credit?.tryAcquire(
      Math.min(missing.length, AUTO_CREATED_TOPICS_MAX) * ports.options.get('num.partitions'),
    )
    const throttleTimeMs = credit?.applyThrottle() ?? 0
    return autoCreator.create(missing).then(async () => {
      const response = await buildResponse(ports, request, { connection, apiVersion })
      return { ...response, throttleTimeMs }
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
  const describer = new TopicDescriber(
    ports,
    brokers,
    context.apiVersion,
    request.includeTopicAuthorizedOperations,
  )
  const isAllTopics =
    request.topics === null || (context.apiVersion < NULL_MEANS_ALL_SINCE && request.topics.length === 0)
  return {
    ...defaultMetadataResponse(),
    brokers,
    clusterId: image.clusterId,
    controllerId: image.nodeId,
    topics: isAllTopics
      ? await mapTimeSliced(timeSlice, [...image.topics.values()], (topic) => describer.describe(topic))
      : await describeRequestedTopics(request, describer, timeSlice),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? CLUSTER_OPERATIONS
      : AUTHORIZED_OPERATIONS_OMITTED,
  }
}

async function describeRequestedTopics(
  request: MetadataRequest,
  describer: TopicDescriber,
  timeSlice: TimeSlice,
): Promise<MetadataResponseTopic[]> {
  const entries = new Map<string, MetadataResponseTopic>()
  for (const { name, topicId } of request.topics ?? []) {
    const key = topicId === ZERO_UUID ? `name ${name}` : `id ${topicId}`
    if (entries.has(key)) continue
    entries.set(
      key,
      topicId === ZERO_UUID ? describer.describeByName(name!) : describer.describeById(topicId),
    )
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return [...entries.values()]
}

/** Builds the topic entries of one Metadata response. */
class TopicDescriber {
  readonly #ports: AdminPorts
  readonly #reachableBrokerIds: ReadonlySet<number>
  readonly #operations: number
  readonly #unreachableCode: number

  constructor(
    ports: AdminPorts,
    brokers: readonly ReachableBroker[],
    apiVersion: number,
    withOperations: boolean,
  ) {
    this.#ports = ports
    this.#reachableBrokerIds = new Set(brokers.map(({ nodeId }) => nodeId))
    this.#operations = withOperations ? TOPIC_OPERATIONS : AUTHORIZED_OPERATIONS_OMITTED
    this.#unreachableCode =
      apiVersion < LISTENER_NOT_FOUND_SINCE
        ? ERROR_CODES.LEADER_NOT_AVAILABLE
        : ERROR_CODES.LISTENER_NOT_FOUND
  }

  describeByName(name: string): MetadataResponseTopic {
    const topic = this.#ports.metadata.image.topics.get(name)
    if (topic !== undefined) return this.describe(topic)
    const errorCode =
      validateTopicName(name) === null
        ? ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
        : ERROR_CODES.INVALID_TOPIC_EXCEPTION
    return {
      ...defaultMetadataResponseTopic(),
      errorCode,
      name,
      isInternal: isInternalTopic(name),
      topicAuthorizedOperations: this.#operations,
    }
  }

  describeById(topicId: Uuid): MetadataResponseTopic {
    const topic = this.#ports.metadata.image.topicsById.get(topicId)
    if (topic !== undefined) return this.describe(topic)
    return {
      ...defaultMetadataResponseTopic(),
      errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID,
      name: null,
      topicId,
    }
  }

  describe(topic: TopicImage): MetadataResponseTopic {
    return {
      errorCode: ERROR_CODES.NONE,
      name: topic.name,
      topicId: topic.id,
      isInternal: topic.internal,
      partitions: topic.partitions.map((partition) => this.#describePartition(topic, partition)),
      topicAuthorizedOperations: this.#operations,
    }
  }

  #describePartition(
    topic: TopicImage,
    partition: TopicImage['partitions'][number],
  ): MetadataResponseTopicPartition {
    const { leaderId, leaderEpoch, hasLeader } = partitionLeaderOf(this.#ports, topic, partition)
    const isReachable = hasLeader && this.#reachableBrokerIds.has(leaderId)
    return {
      errorCode: isReachable
        ? ERROR_CODES.NONE
        : hasLeader
          ? this.#unreachableCode
          : ERROR_CODES.LEADER_NOT_AVAILABLE,
      partitionIndex: partition.index,
      leaderId: isReachable ? leaderId : -1,
      leaderEpoch,
      ...replicaStatesOf(this.#ports, topic, partition),
    }
  }
}
