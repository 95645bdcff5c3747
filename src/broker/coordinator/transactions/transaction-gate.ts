import type { Uuid } from '../../../base/uuid.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { ProducerEpoch, TopicPartitions } from './transaction-types.ts'

/** The question whether a producer may write to partitions that its transaction has not written to yet. */
export interface TransactionWrite extends ProducerEpoch {
  readonly transactionalId: string
  readonly partitions: readonly TopicPartitions[]
  /** The IDs that the partitions' topics have on their leader. */
  readonly topicIds: readonly Uuid[]
  /** They are made part of the transaction (KIP-890, version 2), instead of being expected to be. */
  readonly adds: boolean
}

export interface AdmittedWrite {
  /** The error of all partitions, when not NONE. */
  readonly error: ErrorName
  /** The partitions that are no part of the transaction. */
  readonly missing: readonly TopicPartitions[]
}

/** The way to ask the coordinator of a transactional id, wherever it is. What it says is committed. Never rejects. */
export interface TransactionGate {
  admit(write: TransactionWrite): Promise<AdmittedWrite>
}

/** A coordinator that can't be asked: to the one who writes it passes. */
const COORDINATOR_AWAY: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
  'NOT_COORDINATOR',
])

export function isCoordinatorAway(error: ErrorName): boolean {
  return COORDINATOR_AWAY.has(error)
}
