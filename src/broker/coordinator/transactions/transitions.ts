import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { DecisionContext } from '../../../state-machine/state-machine.ts'
import { addPartitions, missingPartitions } from './partition-set.ts'
import {
  type AddPartitionsCommand,
  type EndCommand,
  EPOCH_PER_TRANSACTION_SINCE,
  type InitCommand,
  type NeedsProducerIdReply,
  type ProducerIdAndEpoch,
  type TransactionRecord,
  type VerifyPartitionsReply,
} from './transaction-types.ts'

/** The highest producer epoch that a client receives. The next value is reserved for transaction markers. */
export const PRODUCER_EPOCH_MAX = 32_766

/** A transition that only replies to the request, without changing state. */
interface ReplyOnly {
  readonly kind: 'reply'
  readonly error: ErrorName
}

/** The outcome of a successful transaction request that replaces the transactional ID's stored state. */
interface Write {
  readonly kind: 'write'
  readonly record: TransactionRecord
}

/** A transition that aborts the open transaction. The request is processed again when the abort completes. */
interface AbortFirst {
  readonly kind: 'abort-first'
  readonly record: TransactionRecord
}

/** A transition that delays the request until the previous transaction's markers are written. */
interface Wait {
  readonly kind: 'wait'
}

const NEEDS_PRODUCER_ID: NeedsProducerIdReply = { kind: 'needs-producer-id' }
const WAIT: Wait = { kind: 'wait' }

function write(record: TransactionRecord): Write {
  return { kind: 'write', record }
}

function replyOnly(error: ErrorName): ReplyOnly {
  return { kind: 'reply', error }
}

/**
 * Returns the transition for InitProducerId (G7). A producer that sends its current ID and epoch gets the
 * next epoch, or PRODUCER_FENCED. A producer that sends neither takes over the transactional ID. An open
 * transaction is aborted first. If the epochs are exhausted, a new producer ID is assigned.
 */
export function initProducer(
  record: TransactionRecord | undefined,
  command: InitCommand,
  context: DecisionContext,
): ReplyOnly | Write | AbortFirst | Wait | NeedsProducerIdReply {
  if (record === undefined) return withNewProducerId(null, command, context)
  const { expected } = command
  if (isPrepared(record)) return WAIT
  if (expected !== null && !isSameProducer(record, expected)) return replyOnly('PRODUCER_FENCED')
  if (record.state === 'Ongoing') return { kind: 'abort-first', record: fenceAndAbort(record, context) }
  const isRetry =
    expected !== null &&
    record.lastProducerEpoch !== -1 &&
    record.lastProducerEpoch === expected.producerEpoch
  if (isRetry && record.producerEpoch <= PRODUCER_EPOCH_MAX)
    return reinitialize(record, { previousProducerId: record.previousProducerId }, command, context)
  if (expected !== null && expected.producerEpoch !== record.producerEpoch && !isRetry)
    return replyOnly('PRODUCER_FENCED')
  if (record.producerEpoch >= PRODUCER_EPOCH_MAX) return withNewProducerId(record, command, context)
  return reinitialize(record, { producerEpoch: record.producerEpoch + 1 }, command, context)
}

/**
 * Returns whether `expected` has the current producer ID, or the last epoch of the ID that was replaced when
 * its epochs were exhausted.
 */
function isSameProducer(record: TransactionRecord, expected: ProducerIdAndEpoch): boolean {
  if (expected.producerId === record.producerId) return true
  return expected.producerId === record.previousProducerId && expected.producerEpoch >= PRODUCER_EPOCH_MAX
}

function withNewProducerId(
  record: TransactionRecord | null,
  command: InitCommand,
  context: DecisionContext,
): Write | NeedsProducerIdReply {
  const { freshProducerId } = command
  if (freshProducerId === null) return NEEDS_PRODUCER_ID
  const previousProducerId = record?.producerId ?? freshProducerId
  return write({
    producerId: freshProducerId,
    producerEpoch: 0,
    lastProducerEpoch: command.expected?.producerEpoch ?? -1,
    previousProducerId,
    nextProducerId: -1,
    timeoutMs: command.timeoutMs,
    state: 'Empty',
    partitions: [],
    updatedMs: context.wallMs,
    startedMs: -1,
    clientVersion: record?.clientVersion ?? 0,
  })
}

function reinitialize(
  record: TransactionRecord,
  change: Partial<TransactionRecord>,
  command: InitCommand,
  context: DecisionContext,
): Write {
  return write({
    ...updated(record, context),
    lastProducerEpoch: command.expected?.producerEpoch ?? -1,
    timeoutMs: command.timeoutMs,
    state: 'Empty',
    partitions: [],
    startedMs: -1,
    ...change,
  })
}

/** Returns the next version of a record, with the update time and the producer ID before the update. */
function updated(record: TransactionRecord, { wallMs }: Pick<DecisionContext, 'wallMs'>): TransactionRecord {
  return { ...record, previousProducerId: record.producerId, updatedMs: wallMs }
}

/**
 * Returns the PrepareAbort record for a coordinator-initiated abort. Bumps the epoch to fence the producer.
 */
export function fenceAndAbort(
  record: TransactionRecord,
  context: Pick<DecisionContext, 'wallMs'>,
): TransactionRecord {
  return {
    ...updated(record, context),
    producerEpoch: record.producerEpoch + 1,
    lastProducerEpoch: record.producerEpoch,
    state: 'PrepareAbort',
    clientVersion: EPOCH_PER_TRANSACTION_SINCE,
  }
}

/**
 * Returns the transition that adds partitions to a transaction: for AddPartitionsToTxn, AddOffsetsToTxn, or a
 * write in transaction version 2.
 */
export function addToTransaction(
  record: TransactionRecord | undefined,
  command: AddPartitionsCommand,
  context: DecisionContext,
): ReplyOnly | Write | Wait {
  if (record !== undefined && isPrepared(record)) return WAIT
  const error = validateProducer(record, command)
  if (error !== 'NONE') return replyOnly(error)
  const { state, partitions } = record!
  const merged = addPartitions(state === 'Ongoing' ? partitions : [], command.partitions)
  if (state === 'Ongoing' && merged === partitions) return replyOnly('NONE')
  return write({
    ...updated(record!, context),
    state: 'Ongoing',
    partitions: merged,
    startedMs: state === 'Ongoing' ? record!.startedMs : context.wallMs,
    clientVersion: command.clientVersion,
  })
}

/** Checks that the partitions are part of the producer's open transaction. */
export function verifyInTransaction(
  record: TransactionRecord | undefined,
  command: ProducerIdAndEpoch & { readonly partitions: TransactionRecord['partitions'] },
): VerifyPartitionsReply {
  let error = validateProducer(record, command)
  if (error === 'NONE' && isPrepared(record!)) error = 'CONCURRENT_TRANSACTIONS'
  const missing = error === 'NONE' ? missingPartitions(record!.partitions, command.partitions) : []
  return { kind: 'verify-partitions', error, missing }
}

function validateProducer(record: TransactionRecord | undefined, producer: ProducerIdAndEpoch): ErrorName {
  if (record === undefined || record.producerId !== producer.producerId) return 'INVALID_PRODUCER_ID_MAPPING'
  const isCurrent =
    record.producerEpoch === producer.producerEpoch && record.producerEpoch <= PRODUCER_EPOCH_MAX
  return isCurrent ? 'NONE' : 'PRODUCER_FENCED'
}

/**
 * Returns the transition for EndTxn. The producer keeps its epoch in transaction version 0, and receives a
 * new one in version 2 (G8).
 */
export function endTransaction(
  record: TransactionRecord | undefined,
  command: EndCommand,
  context: DecisionContext,
): ReplyOnly | Write | NeedsProducerIdReply {
  return command.clientVersion >= EPOCH_PER_TRANSACTION_SINCE
    ? endWithNewEpoch(record, command, context)
    : endWithSameEpoch(record, command, context)
}

function endWithSameEpoch(
  record: TransactionRecord | undefined,
  command: EndCommand,
  context: DecisionContext,
): ReplyOnly | Write {
  const error = validateProducer(record, command)
  if (error !== 'NONE') return replyOnly(error)
  if (isPrepared(record!)) return replyOnly('CONCURRENT_TRANSACTIONS')
  const { state } = record!
  if (state === 'Ongoing') return prepareEnd(record!, command, record!.producerEpoch, context)
  if (state === (command.isCommit ? 'CompleteCommit' : 'CompleteAbort')) return replyOnly('NONE')
  return replyOnly('INVALID_TXN_STATE')
}

/**
 * Handles EndTxn in transaction version 2. A retry is recognized because it carries the previous epoch. An
 * abort without an open transaction is processed like any other, because the client cannot know whether the
 * broker has added a partition.
 */
function endWithNewEpoch(
  record: TransactionRecord | undefined,
  command: EndCommand,
  context: DecisionContext,
): ReplyOnly | Write | NeedsProducerIdReply {
  if (record === undefined) return replyOnly('INVALID_PRODUCER_ID_MAPPING')
  if (isPrepared(record)) return replyOnly('CONCURRENT_TRANSACTIONS')
  const { state, producerId, producerEpoch } = record
  const isOverflowRetry =
    command.producerId === record.previousProducerId &&
    command.producerId !== producerId &&
    command.producerEpoch === PRODUCER_EPOCH_MAX &&
    producerEpoch === 0
  if (command.producerId !== producerId && !isOverflowRetry) return replyOnly('INVALID_PRODUCER_ID_MAPPING')
  const isRetry = isOverflowRetry || producerEpoch === command.producerEpoch + 1
  const isComplete = state === 'CompleteCommit' || state === 'CompleteAbort'
  if (isComplete && isRetry) return handleEndRetry(record, command, context)
  if (producerEpoch !== command.producerEpoch || producerEpoch > PRODUCER_EPOCH_MAX)
    return replyOnly('PRODUCER_FENCED')
  if (state !== 'Ongoing' && command.isCommit) return replyOnly('INVALID_TXN_STATE')
  if (producerEpoch >= PRODUCER_EPOCH_MAX && command.freshProducerId === null) return NEEDS_PRODUCER_ID
  const started = state === 'Ongoing' ? record : { ...record, partitions: [], startedMs: context.wallMs }
  return prepareEnd(started, command, producerEpoch + 1, context)
}

/**
 * Handles EndTxn for a completed transaction. If a timeout used up the last epoch, the producer gets a new
 * ID.
 */
function handleEndRetry(
  record: TransactionRecord,
  { isCommit, freshProducerId }: EndCommand,
  context: DecisionContext,
): ReplyOnly | Write | NeedsProducerIdReply {
  if (record.state !== (isCommit ? 'CompleteCommit' : 'CompleteAbort')) return replyOnly('INVALID_TXN_STATE')
  if (record.producerEpoch <= PRODUCER_EPOCH_MAX) return replyOnly('NONE')
  // Only a restore leaves a commit without epochs. The request may be for a later transaction of the old cluster.
  if (isCommit) return replyOnly('PRODUCER_FENCED')
  if (freshProducerId === null) return NEEDS_PRODUCER_ID
  return write({
    ...updated(record, context),
    producerId: freshProducerId,
    producerEpoch: 0,
    lastProducerEpoch: -1,
  })
}

function prepareEnd(
  record: TransactionRecord,
  command: EndCommand,
  producerEpoch: number,
  context: DecisionContext,
): Write {
  return write({
    ...updated(record, context),
    nextProducerId: producerEpoch > PRODUCER_EPOCH_MAX ? command.freshProducerId! : -1,
    producerEpoch,
    lastProducerEpoch:
      producerEpoch === record.producerEpoch ? record.lastProducerEpoch : record.producerEpoch,
    state: command.isCommit ? 'PrepareCommit' : 'PrepareAbort',
    clientVersion: command.clientVersion,
  })
}

/** Returns the CompleteCommit or CompleteAbort record for a transaction whose markers are all written. */
export function toCompletedRecord(record: TransactionRecord, context: DecisionContext): TransactionRecord {
  return {
    ...updated(record, context),
    ...producerAfterCompletion(record),
    nextProducerId: -1,
    state: record.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
    partitions: [],
  }
}

/** Returns the ID and epoch that the producer uses after the transaction completes. */
export function producerAfterCompletion(record: TransactionRecord): ProducerIdAndEpoch {
  if (record.nextProducerId !== -1) return { producerId: record.nextProducerId, producerEpoch: 0 }
  return { producerId: record.producerId, producerEpoch: record.producerEpoch }
}

/**
 * Returns whether the transaction is in PrepareCommit or PrepareAbort, waiting for its markers. The
 * producer's next ID and epoch (`producerAfterCompletion`) are not valid yet, so requests get the retriable
 * CONCURRENT_TRANSACTIONS instead of a fatal ID or epoch error. As in Kafka 4.3, EndTxn before transaction
 * version 2 checks the ID and epoch first.
 */
export function isPrepared(record: TransactionRecord): boolean {
  return record.state === 'PrepareCommit' || record.state === 'PrepareAbort'
}
