import type { Uuid } from '../../../base/uuid.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'

/**
 * The commands, events, replies and effects of the transaction machine (KIP-98, KIP-360, KIP-890). Nothing here knows a
 * wire version.
 */

/** The states of a transaction, in the order of their codes in the log. PrepareEpochFence and Dead are never written down. */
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

/** The state of a transaction, as DescribeTransactions prints it. */
export type TransactionState = (typeof TRANSACTION_STATES)[number]

export interface TopicPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** The id and epoch of a producer: -1 and -1 where there is none. */
export interface ProducerEpoch {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A transactional id as the log keeps it. */
export interface TransactionRecord extends ProducerEpoch {
  /** The producer id before the last change: another one only where that replaced an id whose epochs were used up. */
  readonly previousProducerId: number
  /** The producer id that counts when the transaction is complete; -1: it stays. */
  readonly nextProducerId: number
  readonly timeoutMs: number
  readonly state: TransactionState
  /** The partitions that the open transaction has written to, or may write to. */
  readonly partitions: readonly TopicPartitions[]
  /** Wall clock, ms. */
  readonly updatedMs: number
  /** Wall clock, ms, of the start of the last transaction; -1: there was none since the producer was initialized. */
  readonly startedMs: number
  /** transaction.version that the client speaks: with 2 every transaction ends with an epoch of its own. */
  readonly clientVersion: number
}

/** A change of one transactional id; a record of null means that it is forgotten. */
export interface TransactionEvent {
  readonly transactionalId: string
  readonly record: TransactionRecord | null
}

/** The effect of a decided transaction: its markers are to be written, then 'markers-written' is to be submitted. */
export interface CompletionEffect extends ProducerEpoch {
  readonly transactionalId: string
  readonly isCommit: boolean
  readonly partitions: readonly TopicPartitions[]
  readonly clientVersion: number
}

/** InitProducerId with a transactional id. */
export interface InitCommand {
  readonly kind: 'init'
  readonly transactionalId: string
  readonly timeoutMs: number
  /** The id and epoch that the producer had until now, where it goes on after an error (KIP-360). */
  readonly expected: ProducerEpoch | null
  /** A producer id that nobody has; null where the caller hopes that none is needed. */
  readonly freshProducerId: number | null
}

/** AddPartitionsToTxn, AddOffsetsToTxn, or a first write of version 2. */
export interface AddPartitionsCommand extends ProducerEpoch {
  readonly kind: 'add-partitions'
  readonly transactionalId: string
  readonly partitions: readonly TopicPartitions[]
  /** See `TransactionWrite.topicIds`. Absent in a client's request. */
  readonly topicIds?: readonly Uuid[]
  readonly clientVersion: number
}

/** Whether partitions are part of the producer's transaction. */
interface VerifyPartitionsCommand extends ProducerEpoch {
  readonly kind: 'verify-partitions'
  readonly transactionalId: string
  readonly partitions: readonly TopicPartitions[]
  /** See `TransactionWrite.topicIds`. Absent in a client's request. */
  readonly topicIds?: readonly Uuid[]
}

/** EndTxn. */
/** EndTxn: commits or aborts what the transaction has written. */
export interface EndCommand extends ProducerEpoch {
  readonly kind: 'end'
  readonly transactionalId: string
  readonly isCommit: boolean
  readonly clientVersion: number
  readonly freshProducerId: number | null
}

/** The notice that all markers are written, from whoever carries out a CompletionEffect. */
export interface MarkersWrittenCommand extends ProducerEpoch {
  readonly kind: 'markers-written'
  readonly transactionalId: string
}

interface DescribeCommand {
  readonly kind: 'describe'
  readonly transactionalId: string
}

export interface ListCommand {
  readonly kind: 'list'
  /** Empty: all. */
  readonly states: ReadonlySet<TransactionState>
  /** Empty: all. */
  readonly producerIds: ReadonlySet<number>
  /** Selects transactions that began longer ago; negative: all. */
  readonly durationMs: number
}

/** The machine's own alarms. */
type TransactionTimerCommand =
  | { readonly kind: 'timeouts-due' }
  | { readonly kind: 'expirations-due' }
  | { readonly kind: 'wait-over'; readonly transactionalId: string; readonly ticket: number }

/** Everything that the machine can be asked. */
/** Every command of the transaction machine, by clients and by its timers. */
export type TransactionCommand =
  | InitCommand
  | AddPartitionsCommand
  | VerifyPartitionsCommand
  | EndCommand
  | MarkersWrittenCommand
  | DescribeCommand
  | ListCommand
  | TransactionTimerCommand

export interface InitReply extends ProducerEpoch {
  readonly kind: 'init'
  readonly error: ErrorName
}

export interface EndReply extends ProducerEpoch {
  readonly kind: 'end'
  readonly error: ErrorName
}

/** The reply that asks for the command to be submitted again with a fresh producer id. */
export interface NeedsProducerIdReply {
  readonly kind: 'needs-producer-id'
}

interface AddPartitionsReply {
  readonly kind: 'add-partitions'
  readonly error: ErrorName
}

export interface VerifyPartitionsReply {
  readonly kind: 'verify-partitions'
  /** The error of all partitions, when not NONE. */
  readonly error: ErrorName
  /** The partitions that are no part of the transaction. */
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

/** Everything that the machine can answer. */
/** Every reply of the machine, one kind a kind of command. */
export type TransactionReply =
  | InitReply
  | EndReply
  | NeedsProducerIdReply
  | AddPartitionsReply
  | VerifyPartitionsReply
  | DescribeReply
  | ListReply
  | MarkersWrittenReply

/** The commands that concern one id, and what each is answered with. */
export interface TransactionRequests {
  readonly init: { readonly command: InitCommand; readonly reply: InitReply | NeedsProducerIdReply }
  readonly end: { readonly command: EndCommand; readonly reply: EndReply | NeedsProducerIdReply }
  readonly 'add-partitions': { readonly command: AddPartitionsCommand; readonly reply: AddPartitionsReply }
  readonly 'verify-partitions': {
    readonly command: VerifyPartitionsCommand
    readonly reply: VerifyPartitionsReply
  }
  readonly 'markers-written': {
    readonly command: MarkersWrittenCommand
    readonly reply: MarkersWrittenReply
  }
  readonly describe: { readonly command: DescribeCommand; readonly reply: DescribeReply }
}
