import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type AddPartitionsToTxnRequestTransaction,
  defaultAddPartitionsToTxnResponse,
} from '../../../protocol/generated/index.ts'
import { PartitionSet } from '../../coordinator/transactions/partition-set.ts'
import { EPOCH_PER_TRANSACTION_SINCE } from '../../coordinator/transactions/transaction-types.ts'
import { OFFSETS_TOPIC } from '../../metadata/internal-topics.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from '../groups/coordinator-error-code.ts'
import { transactionErrorCode } from './error-codes.ts'
import type { TransactionApiPorts } from './handler-dependencies.ts'

const BATCH_SINCE = 4

type RequestedTransaction = AddPartitionsToTxnRequestTransaction
type Topics = RequestedTransaction['topics']
/** Returns the Kafka error code for one partition of an AddPartitionsToTxn request. */
type PartitionErrorLookup = (topic: string, partition: number) => number

/**
 * Handles AddPartitionsToTxn. If any requested partition does not exist, none is added.
 *
 * Versions:
 * - 2: a fenced producer gets PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (G4).
 * - 4: sent by brokers. A request can contain several transactions (G9), and can verify partitions without
 *   adding them (G11).
 */
export function addPartitionsToTxnHandler(ports: TransactionApiPorts): Handler<'AddPartitionsToTxn'> {
  return async (request, { apiVersion }) => {
    const response = defaultAddPartitionsToTxnResponse()
    if (apiVersion < BATCH_SINCE) {
      const transaction: RequestedTransaction = {
        transactionalId: request.v3AndBelowTransactionalId,
        producerId: request.v3AndBelowProducerId,
        producerEpoch: request.v3AndBelowProducerEpoch,
        verifyOnly: false,
        topics: request.v3AndBelowTopics,
      }
      const errorOf = await addPartitions(ports, transaction, apiVersion)
      return { ...response, resultsByTopicV3AndBelow: topicResultsOf(transaction.topics, errorOf) }
    }
    const timeSlice = new TimeSlice(ports.environment)
    const pendingResults = await timeSlice.map(request.transactions, async (transaction) => {
      const errorOf = await (transaction.verifyOnly
        ? verifyPartitions(ports, transaction)
        : addPartitions(ports, transaction, apiVersion))
      return {
        transactionalId: transaction.transactionalId,
        topicResults: topicResultsOf(transaction.topics, errorOf),
      }
    })
    return { ...response, resultsByTransaction: await Promise.all(pendingResults) }
  }
}

/** Returns the AddPartitionsToTxn result of each requested partition. */
export function topicResultsOf(topics: Topics, errorOf: PartitionErrorLookup) {
  return topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: errorOf(name, partitionIndex),
    })),
  }))
}

async function addPartitions(
  ports: TransactionApiPorts,
  transaction: RequestedTransaction,
  apiVersion: number,
): Promise<PartitionErrorLookup> {
  const { transactionalId, producerId, producerEpoch } = transaction
  const exists = (topic: string, partition: number) =>
    partition >= 0 && partition < ports.topics.partitionCountOf(topic)
  if (
    transaction.topics.some(({ name, partitions }) =>
      partitions.some((partition) => !exists(name, partition)),
    )
  )
    return (topic, partition) =>
      exists(topic, partition) ? ERROR_CODES.OPERATION_NOT_ATTEMPTED : ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
  if (transaction.topics.some(({ name }) => ports.topics.isMirror?.(name)))
    return (topic) =>
      ERROR_CODES[ports.topics.isMirror?.(topic) ? 'POLICY_VIOLATION' : 'OPERATION_NOT_ATTEMPTED']
  const reply = await ports.transactions.submit({
    kind: 'add-partitions',
    transactionalId,
    producerId,
    producerEpoch,
    partitions: partitionsOf(transaction.topics),
    clientVersion: apiVersion < BATCH_SINCE ? 0 : EPOCH_PER_TRANSACTION_SINCE,
  })
  const code =
    'rejected' in reply ? coordinatorErrorCode(reply.rejected) : transactionErrorCode(reply.error, apiVersion)
  return () => code
}

async function verifyPartitions(
  ports: TransactionApiPorts,
  transaction: RequestedTransaction,
): Promise<PartitionErrorLookup> {
  const { transactionalId, producerId, producerEpoch } = transaction
  if (transactionalId === '') return () => ERROR_CODES.INVALID_REQUEST
  const reply = await ports.transactions.submit({
    kind: 'verify-partitions',
    transactionalId,
    producerId,
    producerEpoch,
    partitions: partitionsOf(transaction.topics),
  })
  if ('rejected' in reply) return () => coordinatorErrorCode(reply.rejected)
  if (reply.error !== 'NONE') return () => ERROR_CODES[reply.error]
  const missing = new PartitionSet(reply.missing)
  return (topic, partition) =>
    missing.has(topic, partition) ? ERROR_CODES.TRANSACTION_ABORTABLE : ERROR_CODES.NONE
}

function partitionsOf(topics: Topics) {
  return topics.map(({ name, partitions }) => ({ topic: name, partitions }))
}

/** Handles AddOffsetsToTxn: adds the group's partition of the offsets topic to the transaction. */
export function addOffsetsToTxnHandler(ports: TransactionApiPorts): Handler<'AddOffsetsToTxn'> {
  return async (request, { apiVersion }) => {
    const responseOf = (errorCode: number) => ({ throttleTimeMs: 0, errorCode })
    const { transactionalId, producerId, producerEpoch, groupId } = request
    await ports.groups.host.ensureTopic()
    const partition = ports.groups.host.partitionOf(groupId)
    if (partition === null) return responseOf(ERROR_CODES.COORDINATOR_NOT_AVAILABLE)
    const reply = await ports.transactions.submit({
      kind: 'add-partitions',
      transactionalId,
      producerId,
      producerEpoch,
      partitions: [{ topic: OFFSETS_TOPIC, partitions: [partition] }],
      clientVersion: 0,
    })
    if ('rejected' in reply) return responseOf(coordinatorErrorCode(reply.rejected))
    return responseOf(transactionErrorCode(reply.error, apiVersion))
  }
}
