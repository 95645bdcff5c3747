import type { Uuid } from '../../../base/uuid.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { Charged } from '../charged-user.ts'
import type { TopicPartitions } from '../groups/group-types.ts'

/**
 * The commands, events, replies and effects of the transaction state machine (KIP-98, KIP-360, KIP-890),
 * independent of Kafka API versions.
 */

/**
 * The transaction states, indexed by their code in `__transaction_state`. PrepareEpochFence and Dead are
 * never persisted.
 */
export const TRANSACTION_STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'Dead',
  'PrepareEpochFence',
] as const

/** The state of a transaction, as reported by DescribeTransactions. */
export type TransactionState = (typeof TRANSACTION_STATES)[number]

/** A producer ID and its epoch. Both are -1 if there is no producer. */
export interface ProducerIdAndEpoch {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A transactional ID with the ID and epoch of its producer. */
interface TransactionalProducerId extends ProducerIdAndEpoch {
  readonly transactionalId: string
}

/**
 * The transaction version in which a write implicitly adds its partition, and the end of every transaction
 * bumps the producer epoch (KIP-890).
 */
export const EPOCH_PER_TRANSACTION_SINCE = 2

/** The state of a transactional ID, as persisted in `__transaction_state`. */
export interface TransactionRecord extends ProducerIdAndEpoch {
  /**
   * The producer ID before the last update. Differs from `producerId` only if that update replaced an ID
   * whose epochs were exhausted.
   */
  readonly previousProducerId: number
  /**
   * The epoch before the latest bump, with which a producer that missed the response can repeat InitProducerId
   * (KAFKA-20357). It is -1 after a new producer has taken over.
   */
  readonly lastProducerEpoch: number
  /** The producer ID to switch to when the transaction completes, or -1 to keep the current ID. */
  readonly nextProducerId: number
  readonly timeoutMs: number
  readonly state: TransactionState
  /** The partitions that the open transaction has written to, or may write to. */
  readonly partitions: readonly TopicPartitions[]
  /** The wall-clock time of the last update. */
  readonly updatedMs: number
  /**
   * The wall-clock start time of the last transaction, or -1 if there was none since the producer was
   * initialized.
   */
  readonly startedMs: number
  /**
   * The client's `transaction.version`. In version 2, the end of every transaction bumps the producer epoch.
   */
  readonly clientVersion: number
}

/** An update of one transactional ID. A null record is a tombstone. */
export interface TransactionEvent extends Charged {
  readonly transactionalId: string
  readonly record: TransactionRecord | null
}

/**
 * An instruction to write the markers of a prepared transaction, and then to submit a 'markers-written'
 * command.
 */
export interface CompletionEffect extends TransactionalProducerId {
  readonly isCommit: boolean
  readonly partitions: readonly TopicPartitions[]
  readonly clientVersion: number
}

/** InitProducerId with a transactional id. */
export interface InitCommand {
  readonly kind: 'init'
  readonly transactionalId: string
  /** The user whose share of the coordinator's memory is charged for the ID. */
  readonly user?: string
  readonly timeoutMs: number
  /**
   * The producer's current ID and epoch if it is recovering from an error (KIP-360), or null for a new
   * producer instance.
   */
  readonly expected: ProducerIdAndEpoch | null
  /**
   * An unused producer ID, or null on the first attempt. The reply is 'needs-producer-id' if one is required.
   */
  readonly freshProducerId: number | null
}

/**
 * Adds partitions to a transaction: for AddPartitionsToTxn, AddOffsetsToTxn, or the first write to a
 * partition in transaction version 2.
 */
export interface AddPartitionsCommand extends TransactionalProducerId {
  readonly kind: 'add-partitions'
  readonly partitions: readonly TopicPartitions[]
  /** The topic IDs of the partitions, as known to the partition leader. Absent in a client's request. */
  readonly topicIds?: readonly Uuid[]
  readonly clientVersion: number
}

/** Checks whether partitions are part of the producer's open transaction. */
interface VerifyPartitionsCommand extends Omit<AddPartitionsCommand, 'kind' | 'clientVersion'> {
  readonly kind: 'verify-partitions'
}

/** An EndTxn request, which commits or aborts the transaction. */
export interface EndCommand extends TransactionalProducerId {
  readonly kind: 'end'
  /** The user that gets the next producer ID, if the epochs are exhausted. */
  readonly user?: string
  readonly isCommit: boolean
  readonly clientVersion: number
  readonly freshProducerId: number | null
}

/** Reports that all markers of a prepared transaction are written, so that the transaction can complete. */
export interface MarkersWrittenCommand extends TransactionalProducerId {
  readonly kind: 'markers-written'
}

interface DescribeCommand {
  readonly kind: 'describe'
  readonly transactionalId: string
}

export interface ListCommand {
  readonly kind: 'list'
  /** The transaction states to list. An empty set matches all. */
  readonly states: ReadonlySet<TransactionState>
  /** The producer IDs to list. An empty set matches all. */
  readonly producerIds: Pick<ReadonlySet<number>, 'size' | 'has'>
  /** Lists only transactions that started more than this long ago. A negative value matches all. */
  readonly durationMs: number
}

/** The commands that the transaction state machine schedules for itself with timers. */
type TransactionTimerCommand =
  | { readonly kind: 'timeouts-due' }
  | { readonly kind: 'expirations-due' }
  | { readonly kind: 'wait-expired'; readonly transactionalId: string; readonly requestId: number }

/** Any command of the transaction state machine, from a client or a timer. */
export type TransactionCommand =
  | InitCommand
  | AddPartitionsCommand
  | VerifyPartitionsCommand
  | EndCommand
  | MarkersWrittenCommand
  | DescribeCommand
  | ListCommand
  | TransactionTimerCommand

export interface InitReply extends ProducerIdAndEpoch {
  readonly kind: 'init'
  readonly error: ErrorName
}

export interface EndReply extends ProducerIdAndEpoch {
  readonly kind: 'end'
  readonly error: ErrorName
}

/** Indicates that the caller must allocate a producer ID and resubmit the command with it. */
export interface NeedsProducerIdReply {
  readonly kind: 'needs-producer-id'
}

interface AddPartitionsReply {
  readonly kind: 'add-partitions'
  readonly error: ErrorName
}

export interface VerifyPartitionsReply {
  readonly kind: 'verify-partitions'
  /** An error that applies to all partitions, or NONE. */
  readonly error: ErrorName
  /** The partitions that are not part of the transaction. */
  readonly missing: readonly TopicPartitions[]
}

export interface DescribeReply {
  readonly kind: 'describe'
  readonly error: ErrorName
  readonly record: TransactionRecord | null
}

export interface ListedTransaction {
  readonly transactionalId: string
  readonly producerId: number
  readonly state: TransactionState
}

export interface ListReply {
  readonly kind: 'list'
  readonly transactions: readonly ListedTransaction[]
}

interface MarkersWrittenReply {
  readonly kind: 'markers-written'
}

/** Any reply of the transaction state machine. */
export type TransactionReply =
  | InitReply
  | EndReply
  | NeedsProducerIdReply
  | AddPartitionsReply
  | VerifyPartitionsReply
  | DescribeReply
  | ListReply
  | MarkersWrittenReply

/** The final reply to a transaction command of this kind. */
export type TransactionReplyTo<Kind> = Extract<TransactionReply, { kind: Kind }>
