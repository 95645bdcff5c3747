import { ERROR_CODES, type ErrorName } from '../../../../protocol/error-codes.ts'
import {
  batchIsTransactional,
  batchProducerEpoch,
  batchProducerId,
} from '../../../../protocol/record-batch.ts'
import { COORDINATOR_ERRORS } from '../../../coordinator/transaction-coordinator.ts'
import { PartitionSet } from '../../../coordinator/transactions/partition-set.ts'
import type { TransactionVerifier } from '../../../coordinator/transactions/transaction-verifier.ts'
import { WRITE_FENCED } from '../../../metadata/write-fence.ts'
import { NO_EPOCH } from '../../../partition/replica.ts'
import type { PartitionWrite, ProduceRejection } from './partition-write.ts'
import type { ProducePlan } from './produce-plan.ts'

/** The first Produce version whose clients understand TRANSACTION_ABORTABLE. */
const ABORTABLE_SINCE = 11
/** The first Produce version in which a write implicitly adds its partition to the transaction (KIP-890). */
const IMPLICIT_ADD_SINCE = 12

/**
 * Returns the writes that would begin a transaction in their partition. Call this after all earlier requests
 * have been appended.
 */
export function writesNeedingVerification({
  transactionalId,
  writes,
}: ProducePlan): readonly PartitionWrite[] {
  return transactionalId === null ? NO_WRITES : writes.filter(beginsTransaction)
}

const NO_WRITES: readonly PartitionWrite[] = []

function beginsTransaction({ isRejected, partition, batch }: PartitionWrite): boolean {
  if (isRejected || !batchIsTransactional(batch, 0) || partition.replica.checkLeader(NO_EPOCH) !== 0)
    return false
  return !partition.producers.isInTransaction(batchProducerId(batch, 0), batchProducerEpoch(batch, 0))
}

/**
 * Verifies with the transaction coordinator that the partitions of `unverified` belong to the transaction,
 * rejects the writes that fail, then calls `append` (G11). `unverified` must not be empty.
 */
export async function verifyAndAppend(
  verifier: TransactionVerifier,
  { apiVersion, transactionalId }: ProducePlan,
  unverified: readonly PartitionWrite[],
  append: () => Promise<void>,
): Promise<void> {
  const { batch } = unverified[0]!
  const producer = { producerId: batchProducerId(batch, 0), producerEpoch: batchProducerEpoch(batch, 0) }
  const addsPartitions = apiVersion >= IMPLICIT_ADD_SINCE
  const partitions = new Set(unverified.map(({ partition }) => partition))
  const admissions = new Map(
    [...partitions].map((partition) => [
      partition,
      partition.admissions.acquire(producer.producerId, producer.producerEpoch, addsPartitions),
    ]),
  )
  try {
    const { error, missing } = await verifier.admit({
      transactionalId: transactionalId!,
      ...producer,
      partitions: new PartitionSet(
        Array.from(partitions, ({ topic, index }) => ({ topic, partitions: [index] })),
      ).list(),
      topicIds: [...new Set(Array.from(partitions, ({ topicId }) => topicId))],
      addsPartitions,
    })
    const missingPartitions = new PartitionSet(missing)
    for (const write of unverified) {
      const { topic, index } = write.partition
      const rejection = rejectionOf(
        missingPartitions.has(topic, index) ? 'TRANSACTION_ABORTABLE' : error,
        apiVersion,
      )
      if (rejection === null) write.admission = admissions.get(write.partition)!
      else write.reject(rejection)
    }
    await append()
  } finally {
    for (const [partition, admission] of admissions) partition.admissions.release(admission)
  }
}

/**
 * Maps a transaction coordinator error to one that clients of this Produce version understand, as Kafka does.
 * Returns null for NONE.
 */
function rejectionOf(error: ErrorName, apiVersion: number): ProduceRejection | null {
  if (error === 'NONE') return null
  if (error === 'TRANSACTION_ABORTABLE' && apiVersion < ABORTABLE_SINCE)
    return {
      errorCode: ERROR_CODES.INVALID_TXN_STATE,
      message: 'the partition was not added to the transaction',
    }
  if (error === 'PRODUCER_FENCED') return { errorCode: ERROR_CODES.INVALID_PRODUCER_EPOCH, message: null }
  if (error === COORDINATOR_ERRORS['write-fenced']) return WRITE_FENCED
  const isTransient =
    Object.values(COORDINATOR_ERRORS).includes(error) ||
    (error === 'CONCURRENT_TRANSACTIONS' && apiVersion < IMPLICIT_ADD_SINCE)
  if (isTransient)
    return {
      errorCode: ERROR_CODES.NOT_ENOUGH_REPLICAS,
      message: `failed to verify with the transaction coordinator that the partition is in the transaction: ${error}`,
    }
  return { errorCode: ERROR_CODES[error], message: null }
}
