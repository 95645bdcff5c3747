import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import {
  defaultAddPartitionsToTxnResponse,
  defaultDescribeTransactionsResponseTransactionState,
} from '../../../protocol/generated/index.ts'
import { topicResultsOf } from '../../api/transactions/add-to-transaction.ts'
import { groupOf, partitionErrors } from './group-checks.ts'
import {
  authorizationErrorCode,
  byVersion,
  chainChecks,
  filterResponseList,
  GROUP,
  hasPermission,
  mapResponse,
  type RequestCheck,
  type RequestChecks,
  requireClusterPermission,
  requireForEach,
  requirePermission,
  resolveTopicName,
  TOPIC,
  TRANSACTIONAL_ID,
  unlessClusterPermission,
} from './request-check.ts'

const BATCH_SINCE = 4

const transactionalIdOf = ({ transactionalId }: { readonly transactionalId: string }) => transactionalId

/**
 * Authorizes a client's AddPartitionsToTxn request as a unit. If any topic is denied, the other partitions
 * fail with OPERATION_NOT_ATTEMPTED.
 */
const checkClientAddPartitions: RequestCheck<'AddPartitionsToTxn'> =
  (dependencies) => (request, context, handler) => {
    const { v3AndBelowTopics: topics, v3AndBelowTransactionalId: transactionalId } = request
    const deniedResponse = (errorOf: (topic: string) => number): ResponseOf<'AddPartitionsToTxn'> => ({
      ...defaultAddPartitionsToTxnResponse(),
      resultsByTopicV3AndBelow: topics.flatMap((topic) => {
        // Once per topic, because looking up a very long name is slow (ADR 69).
        const errorCode = errorOf(topic.name)
        return topicResultsOf([topic], () => errorCode)
      }),
    })
    const idError = authorizationErrorCode(dependencies, context, TRANSACTIONAL_ID.write, transactionalId)
    if (idError !== ERROR_CODES.NONE) return deniedResponse(() => idError)
    const errors = new Map(
      topics.map(({ name }) => [name, authorizationErrorCode(dependencies, context, TOPIC.write, name)]),
    )
    if ([...errors.values()].every((error) => error === ERROR_CODES.NONE)) return handler(request, context)
    return deniedResponse((topic) => errors.get(topic) || ERROR_CODES.OPERATION_NOT_ATTEMPTED)
  }

/** Removes the topics that the client may not describe from a DescribeTransactions response. */
const filterTransactionTopics: RequestCheck<'DescribeTransactions'> =
  (dependencies) => (request, context, handler) =>
    mapResponse<'DescribeTransactions'>(handler(request, context), (response) => ({
      ...response,
      transactionStates: response.transactionStates.map((state) => ({
        ...state,
        topics: state.topics.filter(({ topic }) =>
          hasPermission(dependencies, context, TOPIC.describe, topic),
        ),
      })),
    }))

function deniedCommit(errorCode: number, { topics }: RequestOf<'TxnOffsetCommit'>) {
  return { topics: topics.map((topic) => partitionErrors(topic, errorCode)) }
}

/** The authorization checks for the transaction APIs. */
export const TRANSACTION_CHECKS = {
  // The batched form is meant for brokers, which authorize their own clients.
  AddPartitionsToTxn: byVersion(
    BATCH_SINCE,
    checkClientAddPartitions,
    requireClusterPermission('cluster-action'),
  ),
  AddOffsetsToTxn: chainChecks(
    requirePermission(TRANSACTIONAL_ID.write, transactionalIdOf),
    requirePermission(GROUP.read, groupOf),
  ),
  EndTxn: requirePermission(TRANSACTIONAL_ID.write, transactionalIdOf),
  TxnOffsetCommit: chainChecks(
    requirePermission(TRANSACTIONAL_ID.write, transactionalIdOf, deniedCommit),
    requirePermission(GROUP.read, groupOf, deniedCommit),
    requireForEach(['topics', 'topics'], TOPIC.read, resolveTopicName, partitionErrors),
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
    TOPIC.read,
    resolveTopicName,
    ({ name, partitionIndexes }, errorCode) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({
        partitionIndex,
        ...standardError(errorCode),
        activeProducers: [],
      })),
    }),
  ),
  DescribeTransactions: chainChecks(
    filterTransactionTopics,
    requireForEach(
      ['transactionalIds', 'transactionStates'],
      TRANSACTIONAL_ID.describe,
      (id) => id,
      (transactionalId, errorCode) => ({
        ...defaultDescribeTransactionsResponseTransactionState(),
        transactionalId,
        errorCode,
      }),
    ),
  ),
  ListTransactions: filterResponseList('transactionStates', TRANSACTIONAL_ID.describe, transactionalIdOf),
} satisfies RequestChecks
