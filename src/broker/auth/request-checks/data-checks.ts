import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultDeleteRecordsResponse,
  defaultInitProducerIdResponse,
  defaultListOffsetsResponse,
  defaultOffsetForLeaderEpochResponse,
  defaultProduceResponse,
  defaultProduceResponseResponsePartitionResponse,
} from '../../../protocol/generated/index.ts'
import { BATCH_HEADER_BYTES, batchIsTransactional } from '../../../protocol/record-batch.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../security/model/access-control.ts'
import { CLOSE_CONNECTION } from '../../net/handler.ts'
import {
  authorizationErrorCode,
  chainChecks,
  mapResponse,
  passThrough,
  type RequestCheck,
  type RequestChecks,
  type RequiredPermission,
  requireForEach,
  resolveTopicName,
  topLevelError,
  unlessClusterPermission,
  withoutAudit,
} from './request-check.ts'

const WRITE: RequiredPermission = { operation: 'write', type: 'topic' }
const DESCRIBE: RequiredPermission = { operation: 'describe', type: 'topic' }
const DELETE: RequiredPermission = { operation: 'delete', type: 'topic' }
const WRITE_TRANSACTIONAL_ID: RequiredPermission = { operation: 'write', type: 'transactional-id' }

type ProducedTopic = RequestOf<'Produce'>['topicData'][number]

/** Requires Write on each topic of a Produce request. Every partition of a denied topic gets an error. */
const checkProduceTopics = requireForEach<'Produce', 'topicData', 'responses'>(
  ['topicData', 'responses'],
  WRITE,
  resolveTopicName,
  deniedProduceTopic,
  defaultProduceResponse,
)

/**
 * Requires Write on the transactional ID if any batch is transactional. The batch headers decide this, not
 * the request's fields (CVE-2018-17196).
 */
const checkTransactionalBatches: RequestCheck<'Produce'> = (dependencies) => (request, context, handler) => {
  if (!hasTransactionalBatch(request)) return handler(request, context)
  const errorCode =
    request.transactionalId === null
      ? ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
      : authorizationErrorCode(dependencies, context, WRITE_TRANSACTIONAL_ID, request.transactionalId)
  if (errorCode === ERROR_CODES.NONE) return handler(request, context)
  const responses = request.topicData.map((topic) => deniedProduceTopic(topic, errorCode))
  return { ...defaultProduceResponse(), responses }
}

/**
 * Closes the connection if an `acks=0` Produce request is denied, because there is no response to carry the
 * error.
 */
const closeIfDeniedWithoutAcks: RequestCheck<'Produce'> = () => (request, context, handler) => {
  const outcome = handler(request, context)
  return request.acks === 0 ? mapResponse<'Produce'>(outcome, () => CLOSE_CONNECTION) : outcome
}

function hasTransactionalBatch({ topicData }: RequestOf<'Produce'>): boolean {
  for (const { partitionData } of topicData)
    for (const { records } of partitionData)
      if (records !== null && records.length >= BATCH_HEADER_BYTES && batchIsTransactional(records, 0))
        return true
  return false
}

function deniedProduceTopic({ name, topicId, partitionData }: ProducedTopic, errorCode: number) {
  const partitionResponses = partitionData.map(({ index }) => ({
    ...defaultProduceResponseResponsePartitionResponse(),
    index,
    errorCode,
    baseOffset: -1,
  }))
  return { name, topicId, partitionResponses }
}

/**
 * Authorizes InitProducerId. A transactional producer needs Write on its transactional ID. Any other producer
 * needs IdempotentWrite on the cluster or Write on at least one topic (KIP-679).
 */
const checkInitProducerId: RequestCheck<'InitProducerId'> = (dependencies) => (request, context, handler) => {
  const { connection } = context
  if (request.transactionalId !== null) {
    const errorCode = authorizationErrorCode(
      dependencies,
      context,
      WRITE_TRANSACTIONAL_ID,
      request.transactionalId,
    )
    return errorCode === ERROR_CODES.NONE ? handler(request, context) : deniedInitProducerId(errorCode)
  }
  const { authorizer } = withoutAudit(dependencies)
  return authorizer.allows(connection, 'idempotent-write', 'cluster', CLUSTER_RESOURCE_NAME) ||
    authorizer.allowsAny(connection, 'write', 'topic')
    ? handler(request, context)
    : deniedInitProducerId(ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED)
}
const deniedInitProducerId = topLevelError(() => ({ ...defaultInitProducerIdResponse(), producerEpoch: -1 }))

/** The authorization checks for the APIs that produce, fetch and delete records. */
export const DATA_CHECKS = {
  Produce: chainChecks(closeIfDeniedWithoutAcks, checkTransactionalBatches, checkProduceTopics),
  // The handler authorizes each partition on every read, because the partitions of a fetch session are not in
  // the request.
  Fetch: passThrough(),
  ListOffsets: requireForEach(
    ['topics', 'topics'],
    DESCRIBE,
    resolveTopicName,
    ({ name, partitions }, errorCode) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode,
        timestamp: -1,
        offset: -1,
        leaderEpoch: -1,
      })),
    }),
    defaultListOffsetsResponse,
  ),
  OffsetForLeaderEpoch: unlessClusterPermission(
    'cluster-action',
    requireForEach(
      ['topics', 'topics'],
      DESCRIBE,
      ({ topic }) => topic,
      ({ topic, partitions }, errorCode) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({
          partition,
          errorCode,
          leaderEpoch: -1,
          endOffset: -1,
        })),
      }),
      defaultOffsetForLeaderEpochResponse,
    ),
  ),
  InitProducerId: checkInitProducerId,
  DeleteRecords: requireForEach(
    ['topics', 'topics'],
    DELETE,
    resolveTopicName,
    ({ name, partitions }, errorCode) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode, lowWatermark: -1 })),
    }),
    defaultDeleteRecordsResponse,
  ),
} satisfies RequestChecks
