import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, errorMessage } from '../../../protocol/error-codes.ts'
import {
  defaultAddOffsetsToTxnResponse,
  defaultAddPartitionsToTxnResponse,
  defaultDescribeProducersResponse,
  defaultDescribeTransactionsResponse,
  defaultDescribeTransactionsResponseTransactionState,
  defaultEndTxnResponse,
  defaultTxnOffsetCommitResponse,
} from '../../../protocol/generated/index.ts'
import {
  authorizationErrorCode,
  chainChecks,
  filterResponseList,
  mapResponse,
  type RequestCheck,
  type RequestChecks,
  type RequiredPermission,
  requireClusterPermission,
  requireForEach,
  requirePermission,
  resolveTopicName,
  topLevelError,
  unlessClusterPermission,
  withoutAudit,
} from './request-check.ts'

const WRITE: RequiredPermission = { operation: 'write', type: 'transactional-id' }
const DESCRIBE: RequiredPermission = { operation: 'describe', type: 'transactional-id' }
const READ_GROUP: RequiredPermission = { operation: 'read', type: 'group' }
const READ_TOPIC: RequiredPermission = { operation: 'read', type: 'topic' }
const WRITE_TOPIC: RequiredPermission = { operation: 'write', type: 'topic' }
const DESCRIBE_TOPIC: RequiredPermission = { operation: 'describe', type: 'topic' }

const BATCH_SINCE = 4

const transactionalIdOf = ({ transactionalId }: { readonly transactionalId: string }) => transactionalId
const groupOf = ({ groupId }: { readonly groupId: string }) => groupId

type TopicResult = ResponseOf<'AddPartitionsToTxn'>['resultsByTopicV3AndBelow'][number]

/**
 * Authorizes a client's AddPartitionsToTxn request as a unit. If any topic is denied, the other partitions
 * fail with OPERATION_NOT_ATTEMPTED.
 */
const checkClientAddPartitions: RequestCheck<'AddPartitionsToTxn'> =
  (dependencies) => (request, context, handler) => {
    const topics = request.v3AndBelowTopics
    const deniedResponse = (errorOf: (topic: string) => number): ResponseOf<'AddPartitionsToTxn'> => ({
      ...defaultAddPartitionsToTxnResponse(),
      resultsByTopicV3AndBelow: topics.map(({ name, partitions }): TopicResult => {
        const partitionErrorCode = errorOf(name)
        const resultsByPartition = partitions.map((partitionIndex) => ({
          partitionIndex,
          partitionErrorCode,
        }))
        return { name, resultsByPartition }
      }),
    })
    const idError = authorizationErrorCode(dependencies, context, WRITE, request.v3AndBelowTransactionalId)
    if (idError !== ERROR_CODES.NONE) return deniedResponse(() => idError)
    const errors = new Map(
      topics.map(({ name }) => [name, authorizationErrorCode(dependencies, context, WRITE_TOPIC, name)]),
    )
    if ([...errors.values()].every((error) => error === ERROR_CODES.NONE)) return handler(request, context)
    return deniedResponse((topic) => errors.get(topic) || ERROR_CODES.OPERATION_NOT_ATTEMPTED)
  }

/**
 * Authorizes AddPartitionsToTxn. The batched form (version 4 and later) requires ClusterAction: it is meant
 * for brokers, which authorize their own clients.
 */
const checkAddPartitionsToTxn: RequestCheck<'AddPartitionsToTxn'> = (dependencies) => {
  const clientGuard = checkClientAddPartitions(dependencies)
  const brokerGuard = requireClusterPermission<'AddPartitionsToTxn'>(
    'cluster-action',
    topLevelError(defaultAddPartitionsToTxnResponse),
  )(dependencies)
  return (request, context, handler) =>
    (context.apiVersion < BATCH_SINCE ? clientGuard : brokerGuard)(request, context, handler)
}

/** Removes the topics that the client may not describe from a DescribeTransactions response. */
const filterTransactionTopics: RequestCheck<'DescribeTransactions'> =
  (dependencies) => (request, context, handler) =>
    mapResponse<'DescribeTransactions'>(handler(request, context), (response) => ({
      ...response,
      transactionStates: response.transactionStates.map((state) => ({
        ...state,
        topics: state.topics.filter(
          ({ topic }) =>
            authorizationErrorCode(withoutAudit(dependencies), context, DESCRIBE_TOPIC, topic) ===
            ERROR_CODES.NONE,
        ),
      })),
    }))

function deniedCommit(
  errorCode: number,
  { topics }: Pick<RequestOf<'TxnOffsetCommit'>, 'topics'>,
): ResponseOf<'TxnOffsetCommit'> {
  return {
    ...defaultTxnOffsetCommitResponse(),
    topics: topics.map((topic) => deniedOffsets(topic, errorCode)),
  }
}

function deniedOffsets(
  { name, partitions }: RequestOf<'TxnOffsetCommit'>['topics'][number],
  errorCode: number,
) {
  return { name, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })) }
}

/** The authorization checks for the transaction APIs. */
export const TRANSACTION_CHECKS = {
  AddPartitionsToTxn: checkAddPartitionsToTxn,
  AddOffsetsToTxn: chainChecks(
    requirePermission(WRITE, transactionalIdOf, topLevelError(defaultAddOffsetsToTxnResponse)),
    requirePermission(READ_GROUP, groupOf, topLevelError(defaultAddOffsetsToTxnResponse)),
  ),
  EndTxn: requirePermission(WRITE, transactionalIdOf, topLevelError(defaultEndTxnResponse)),
  TxnOffsetCommit: chainChecks(
    requirePermission(WRITE, transactionalIdOf, deniedCommit),
    requirePermission(READ_GROUP, groupOf, deniedCommit),
    requireForEach(
      ['topics', 'topics'],
      READ_TOPIC,
      resolveTopicName,
      deniedOffsets,
      defaultTxnOffsetCommitResponse,
    ),
  ),
  WriteTxnMarkers: unlessClusterPermission(
    'alter',
    requireClusterPermission('cluster-action', (errorCode, { markers }) => ({
      markers: markers.map(({ producerId, topics }) => ({
        producerId,
        topics: topics.map(({ name, partitionIndexes }) => ({
          name,
          partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
        })),
      })),
    })),
  ),
  DescribeProducers: requireForEach(
    ['topics', 'topics'],
    READ_TOPIC,
    resolveTopicName,
    ({ name, partitionIndexes }, errorCode) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({
        partitionIndex,
        errorCode,
        errorMessage: errorMessage(errorCode),
        activeProducers: [],
      })),
    }),
    defaultDescribeProducersResponse,
  ),
  DescribeTransactions: chainChecks(
    filterTransactionTopics,
    requireForEach(
      ['transactionalIds', 'transactionStates'],
      DESCRIBE,
      (id) => id,
      (transactionalId, errorCode) => ({
        ...defaultDescribeTransactionsResponseTransactionState(),
        transactionalId,
        errorCode,
      }),
      defaultDescribeTransactionsResponse,
    ),
  ),
  ListTransactions: filterResponseList('transactionStates', DESCRIBE, transactionalIdOf),
} satisfies RequestChecks
