import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  InvalidOperationError,
  KafkaError,
  missingEntryError,
  throwOnError,
  unknownPartitionMessage,
} from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ProducerIdentity } from '../produce/producer-batch.ts'
import { flattenTopics, type TopicPartition } from '../topic-partition.ts'
import { findTopic } from './topic-admin.ts'

/** An entry of a ListTransactions response, with the broker ID of its coordinator. */
export interface TransactionListing {
  readonly transactionalId: string
  readonly producerId: number
  readonly state: string
  readonly coordinatorId: number
}

/** The detailed state of a transactional ID. `startMs` is null if no transaction is open. */
interface TransactionDescription extends TransactionListing {
  readonly producerEpoch: number
  readonly timeoutMs: number
  readonly startMs: number | null
  readonly partitions: readonly TopicPartition[]
}

interface TransactionFilter {
  readonly states?: readonly string[]
  readonly openLongerThanMs?: number
}

const FENCING_TIMEOUT_MS = 60_000
const DURATION_FILTER_SINCE = 1

/**
 * Lists the transactional IDs on all brokers in sorted order, optionally filtered by state and by how long
 * the transaction has been open.
 */
export async function listTransactions(
  cluster: Cluster,
  filter: TransactionFilter = {},
): Promise<TransactionListing[]> {
  const responses = await Promise.all(
    cluster.nodeIds.map((coordinatorId) =>
      cluster.withRetries({}, () => listTransactionsOn(cluster, coordinatorId, filter)),
    ),
  )
  return responses.flat().sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1))
}

/** Lists the transactional IDs of one coordinator. Does not retry. */
export async function listTransactionsOn(
  cluster: Cluster,
  coordinatorId: number,
  filter: TransactionFilter,
): Promise<TransactionListing[]> {
  const connection = await cluster.connection(coordinatorId, 'main')
  if (
    filter.openLongerThanMs !== undefined &&
    connection.versionOf('ListTransactions') < DURATION_FILTER_SINCE
  )
    throw new InvalidOperationError(`broker ${coordinatorId} is too old to filter transactions by duration`)
  const response = await connection.request('ListTransactions', {
    stateFilters: [...(filter.states ?? [])],
    durationFilter: filter.openLongerThanMs ?? -1,
  })
  throwOnError(response.errorCode, 'list transactions')
  const [unknownState] = response.unknownStateFilters
  if (unknownState !== undefined)
    throw new InvalidOperationError(
      `broker ${coordinatorId} does not recognize transaction state '${unknownState}'`,
    )
  return response.transactionStates.map(({ transactionalId, producerId, transactionState }) => ({
    transactionalId,
    producerId,
    state: transactionState,
    coordinatorId,
  }))
}

/**
 * Describes the state of a transactional ID.
 * @throws KafkaError such as TRANSACTIONAL_ID_NOT_FOUND
 */
export async function describeTransaction(
  cluster: Cluster,
  transactionalId: string,
): Promise<TransactionDescription> {
  return cluster.withRetries({ transactionalId }, async () => {
    const coordinatorId = await cluster.transactionCoordinator(transactionalId)
    const response = await cluster.sendToNode(coordinatorId, 'DescribeTransactions', {
      transactionalIds: [transactionalId],
    })
    const found = response.transactionStates.find((entry) => entry.transactionalId === transactionalId)
    if (found === undefined) throw missingEntryError(`transactional id ${transactionalId}`)
    throwOnError(found.errorCode, `describe transaction ${transactionalId}`, null, {
      kind: 'transaction',
      name: transactionalId,
    })
    return {
      transactionalId,
      coordinatorId,
      producerId: found.producerId,
      producerEpoch: found.producerEpoch,
      state: found.transactionState,
      timeoutMs: found.transactionTimeoutMs,
      startMs: found.transactionStartTimeMs < 0 ? null : found.transactionStartTimeMs,
      partitions: flattenTopics(found.topics),
    }
  })
}

/**
 * Fences a transactional ID's producer by bumping its epoch, which aborts any open transaction (KIP-664,
 * fenceProducers). Creates the ID if it does not exist.
 */
async function fenceProducer(cluster: Cluster, transactionalId: string): Promise<void> {
  await initTransactionalId(cluster, transactionalId, FENCING_TIMEOUT_MS, 'fence the producer of transaction')
}

/** Aborts the open transaction of an ID, if it has one, by fencing its producer. Returns the previous state. */
export async function abortTransaction(cluster: Cluster, transactionalId: string) {
  const { state } = await describeTransaction(cluster, transactionalId)
  const isOpen = state === 'Ongoing'
  if (isOpen) await fenceProducer(cluster, transactionalId)
  return { state, isOpen }
}

/** Gets the next producer epoch of a transactional ID. `operation` precedes the ID in an error message. */
export function initTransactionalId(
  cluster: Cluster,
  transactionalId: string,
  transactionTimeoutMs: number,
  operation: string,
): Promise<ProducerIdentity> {
  return cluster.withRetries({ transactionalId }, async () => {
    const request = { transactionalId, transactionTimeoutMs }
    const response = await cluster.sendToCoordinator({ transactionalId }, 'InitProducerId', request)
    throwOnError(response.errorCode, `${operation} ${transactionalId}`)
    return { producerId: response.producerId, producerEpoch: response.producerEpoch }
  })
}

/**
 * A producer's state in one partition. `transactionStart` is the first offset of its open transaction, or
 * null if there is none.
 */
interface PartitionProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly lastSequence: number
  readonly lastTimestampMs: number
  readonly transactionStart: number | null
}

/**
 * Fetches a partition's active producers from its leader.
 * @throws KafkaError if the request fails
 */
export async function describeProducers(
  cluster: Cluster,
  { topic, partition }: TopicPartition,
): Promise<PartitionProducer[]> {
  // Fail immediately instead of retrying if the topic or partition does not exist.
  const { partitions } = await findTopic(cluster, topic)
  const operation = `list the producers of ${topic} [${partition}]`
  if (partitions[partition] === undefined)
    throw new KafkaError(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, operation, {
      hint: unknownPartitionMessage(topic, partitions.length, partition),
    })
  return cluster.withRetries({ topics: [topic] }, async () => {
    const nodeId = await cluster.leader(topic, partition)
    const response = await cluster.sendToNode(nodeId, 'DescribeProducers', {
      topics: [{ name: topic, partitionIndexes: [partition] }],
    })
    const found = response.topics.find(({ name }) => name === topic)?.partitions[0]
    if (found === undefined) throw missingEntryError(`${topic} [${partition}]`)
    throwOnError(found.errorCode, operation, found.errorMessage)
    return found.activeProducers.map((producer) => ({
      producerId: producer.producerId,
      producerEpoch: producer.producerEpoch,
      coordinatorEpoch: producer.coordinatorEpoch,
      lastSequence: producer.lastSequence,
      lastTimestampMs: producer.lastTimestamp,
      transactionStart: producer.currentTxnStartOffset < 0 ? null : producer.currentTxnStartOffset,
    }))
  })
}

/**
 * Aborts the hanging transaction that begins at `startOffset`, by writing an abort marker to that partition.
 * Returns its producer.
 * @throws InvalidOperationError if no open transaction begins at that offset
 * @throws KafkaError if a request fails
 */
export async function abortHangingTransaction(
  cluster: Cluster,
  target: TopicPartition & { readonly startOffset: number },
): Promise<PartitionProducer> {
  const { topic, partition, startOffset } = target
  const producers = await describeProducers(cluster, target)
  const producer = producers.find(({ transactionStart }) => transactionStart === startOffset)
  if (producer === undefined)
    throw new InvalidOperationError(
      `no open transaction begins at offset ${startOffset} of ${topic} [${partition}]`,
    )
  const nodeId = await cluster.leader(topic, partition)
  const { producerId, producerEpoch, coordinatorEpoch } = producer
  const response = await cluster.sendToNode(nodeId, 'WriteTxnMarkers', {
    markers: [
      {
        producerId,
        producerEpoch,
        transactionResult: false,
        topics: [{ name: topic, partitionIndexes: [partition] }],
        coordinatorEpoch: Math.max(0, coordinatorEpoch),
        transactionVersion: 0,
      },
    ],
  })
  const result = response.markers[0]?.topics[0]?.partitions[0]
  if (result === undefined) throw missingEntryError(`${topic} [${partition}]`)
  throwOnError(result.errorCode, `abort the transaction at offset ${startOffset} of ${topic} [${partition}]`)
  return producer
}
