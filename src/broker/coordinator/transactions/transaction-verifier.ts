import type { Uuid } from '../../../base/uuid.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { TopicPartitions } from '../groups/group-types.ts'
import type { ProducerIdAndEpoch } from './transaction-types.ts'

/**
 * A request to the transaction coordinator to verify a producer's first transactional write to some
 * partitions (KIP-890).
 */
export interface TransactionAdmissionRequest extends ProducerIdAndEpoch {
  readonly transactionalId: string
  readonly partitions: readonly TopicPartitions[]
  /** The topic IDs of the partitions, as known to the partition leader. */
  readonly topicIds: readonly Uuid[]
  /**
   * If true, the partitions are added to the transaction (KIP-890, version 2). Otherwise they must already be
   * part of it.
   */
  readonly addsPartitions: boolean
}

export interface TransactionAdmissionResult {
  /** An error that applies to all partitions, or NONE. */
  readonly error: ErrorName
  /** The partitions that are not part of the transaction. */
  readonly missing: readonly TopicPartitions[]
}

/**
 * Verifies transactional writes with the transaction coordinator, which may be on another broker. Results
 * reflect committed state. Never rejects.
 */
export interface TransactionVerifier {
  admit(write: TransactionAdmissionRequest): Promise<TransactionAdmissionResult>
}
