import { ERROR_CODES, type ErrorName } from '../../../../protocol/error-codes.ts'
import {
  batchIsTransactional,
  batchProducerEpoch,
  batchProducerId,
} from '../../../../protocol/record-batch.ts'
import { PartitionSet } from '../../../coordinator/transactions/topic-partitions.ts'
import {
  isCoordinatorAway,
  type TransactionGate,
} from '../../../coordinator/transactions/transaction-gate.ts'
import type { TopicPartitions } from '../../../coordinator/transactions/transaction-types.ts'
import type { Partition } from '../../../partition/partition.ts'
import { NO_EPOCH } from '../../../partition/replica.ts'
import type { PartitionWrite, ProduceRefusal } from './partition-write.ts'
import type { ProducePlan } from './produce-plan.ts'

/** First version of Produce whose clients know that a transaction must be aborted (TRANSACTION_ABORTABLE). */
const ABORTABLE_SINCE = 11
/** First version of Produce in which the broker makes a partition part of the transaction when it is written to (KIP-890). */
const IMPLICIT_ADD_SINCE = 12

/**
 * The batches of a request that would begin a transaction in their partition. To be asked when all requests before it
 * have been appended.
 */
export function beginningWrites({ transactionalId, writes }: ProducePlan): readonly PartitionWrite[] {
  return transactionalId === null ? NO_WRITES : writes.filter(begins)
}

const NO_WRITES: readonly PartitionWrite[] = []

function begins({ isRefused, partition, batch }: PartitionWrite): boolean {
  if (isRefused || !batchIsTransactional(batch, 0) || partition.replica.checkLeader(NO_EPOCH) !== 0)
    return false
  return !partition.producers.isInTransaction(batchProducerId(batch, 0), batchProducerEpoch(batch, 0))
}

/**
 * Transaction verification: asks the coordinator whether the partitions of `beginning`, of which there are some, are part
 * of the transaction, and appends the request with what it says (G11): those that it does not admit are refused.
 */
export async function appendAdmitted(
  gate: TransactionGate,
  { apiVersion, transactionalId }: ProducePlan,
  beginning: readonly PartitionWrite[],
  append: () => Promise<void>,
): Promise<void> {
  const { batch } = beginning[0]!
  const producer = { producerId: batchProducerId(batch, 0), producerEpoch: batchProducerEpoch(batch, 0) }
  const adds = apiVersion >= IMPLICIT_ADD_SINCE
  const partitions = new Set(beginning.map(({ partition }) => partition))
  const admissions = new Map(
    [...partitions].map((partition) => [
      partition,
      partition.admissions.begin(producer.producerId, producer.producerEpoch, adds),
    ]),
  )
  try {
    const { error, missing } = await gate.admit({
      transactionalId: transactionalId!,
      ...producer,
      partitions: byTopic(partitions),
      topicIds: [...new Set(Array.from(partitions, ({ topicId }) => topicId))],
      adds,
    })
    const absent = new PartitionSet(missing)
    for (const write of beginning) {
      const { topic, index } = write.partition
      const refusal = refusalOf(absent.has(topic, index) ? 'TRANSACTION_ABORTABLE' : error, apiVersion)
      if (refusal === null) write.admission = admissions.get(write.partition)!
      else write.refuse(refusal)
    }
    await append()
  } finally {
    for (const [partition, admission] of admissions) partition.admissions.end(admission)
  }
}

/** The refusal for an error of the coordinator; null: the producer may write. As Kafka's, by what clients understand. */
function refusalOf(error: ErrorName, apiVersion: number): ProduceRefusal | null {
  if (error === 'NONE') return null
  if (error === 'TRANSACTION_ABORTABLE' && apiVersion < ABORTABLE_SINCE)
    return {
      errorCode: ERROR_CODES.INVALID_TXN_STATE,
      message: 'the partition was not added to the transaction',
    }
  if (error === 'PRODUCER_FENCED') return { errorCode: ERROR_CODES.INVALID_PRODUCER_EPOCH, message: null }
  const passes =
    isCoordinatorAway(error) || (error === 'CONCURRENT_TRANSACTIONS' && apiVersion < IMPLICIT_ADD_SINCE)
  if (passes)
    return {
      errorCode: ERROR_CODES.NOT_ENOUGH_REPLICAS,
      message: `failed to verify with the transaction coordinator that the partition is in the transaction: ${error}`,
    }
  return { errorCode: ERROR_CODES[error], message: null }
}

function byTopic(partitions: Iterable<Partition>): readonly TopicPartitions[] {
  const topics = new Map<string, number[]>()
  for (const { topic, index } of partitions) {
    const indexes = topics.get(topic)
    if (indexes === undefined) topics.set(topic, [index])
    else indexes.push(index)
  }
  return [...topics].map(([topic, indexes]) => ({ topic, partitions: indexes }))
}
