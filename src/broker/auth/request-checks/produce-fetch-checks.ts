import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { defaultInitProducerIdResponse, defaultProduceResponse } from '../../../protocol/generated/index.ts'
import { BATCH_HEADER_BYTES, batchIsTransactional } from '../../../protocol/record-batch.ts'
import { TOPIC_IDS_SINCE } from '../../api/data/produce/produce-plan.ts'
import { createPartitionResponse } from '../../api/data/produce/produce-response-builder.ts'
import { CLOSE_CONNECTION } from '../../net/handler.ts'
import {
  authorizationErrorCode,
  CLUSTER,
  chainChecks,
  hasPermission,
  mapResponse,
  passThrough,
  type RequestCheck,
  type RequestChecks,
  requireForEach,
  resolveTopicIdSince,
  resolveTopicName,
  TOPIC,
  TRANSACTIONAL_ID,
  unlessClusterPermission,
  withoutAudit,
} from './request-check.ts'

type ProducedTopic = RequestOf<'Produce'>['topicData'][number]

/**
 * Requires Write on the transactional ID if any batch is transactional. The batch headers decide this, not
 * the request's fields (CVE-2018-17196).
 */
const checkTransactionalBatches: RequestCheck<'Produce'> = (dependencies) => (request, context, handler) => {
  if (!hasTransactionalBatch(request)) return handler(request, context)
  const errorCode =
    request.transactionalId === null
      ? ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
      : authorizationErrorCode(dependencies, context, TRANSACTIONAL_ID.write, request.transactionalId)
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
    ...createPartitionResponse(index),
    errorCode,
  }))
  return { name, topicId, partitionResponses }
}

/**
 * Authorizes InitProducerId. A transactional producer needs Write on its transactional ID. Any other producer
 * needs IdempotentWrite on the cluster or Write on at least one topic (KIP-679).
 */
const checkInitProducerId: RequestCheck<'InitProducerId'> = (dependencies) => (request, context, handler) => {
  const { transactionalId } = request
  const denied = (errorCode: number) => ({ ...defaultInitProducerIdResponse(), errorCode, producerEpoch: -1 })
  if (transactionalId !== null) {
    const errorCode = authorizationErrorCode(dependencies, context, TRANSACTIONAL_ID.write, transactionalId)
    return errorCode === ERROR_CODES.NONE ? handler(request, context) : denied(errorCode)
  }
  const isAllowed =
    hasPermission(dependencies, context, CLUSTER['idempotent-write'], CLUSTER_RESOURCE_NAME) ||
    withoutAudit(dependencies).authorizer.allowsAny(context.connection, 'write', 'topic')
  return isAllowed ? handler(request, context) : denied(ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED)
}

/** The authorization checks for the APIs that produce, fetch and delete records. */
export const DATA_CHECKS = {
  Produce: chainChecks(
    closeIfDeniedWithoutAcks,
    checkTransactionalBatches,
    requireForEach(
      ['topicData', 'responses'],
      TOPIC.write,
      resolveTopicIdSince(TOPIC_IDS_SINCE),
      deniedProduceTopic,
    ),
  ),
  // The handler authorizes each partition on every read, because the partitions of a fetch session are not in
  // the request.
  Fetch: passThrough(),
  ListOffsets: requireForEach(
    ['topics', 'topics'],
    TOPIC.describe,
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
  ),
  OffsetForLeaderEpoch: unlessClusterPermission(
    'cluster-action',
    requireForEach(
      ['topics', 'topics'],
      TOPIC.describe,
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
    ),
  ),
  InitProducerId: checkInitProducerId,
  DeleteRecords: requireForEach(
    ['topics', 'topics'],
    TOPIC.delete,
    resolveTopicName,
    ({ name, partitions }, errorCode) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode, lowWatermark: -1 })),
    }),
  ),
} satisfies RequestChecks
