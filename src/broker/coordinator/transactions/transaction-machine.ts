import { unreachable } from '../../../base/assert.ts'
import { getOrCreate } from '../../../base/collections.ts'
import { ClaimableAccount, fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { HostedDecision, HostedMachine } from '../../../state-machine/hosted-machine.ts'
import type { DecisionContext, RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import { withUser } from '../charged-user.ts'
import type { TransactionConfig } from './transaction-config.ts'
import { transactionBytes } from './transaction-memory.ts'
import type {
  AddPartitionsCommand,
  CompletionEffect,
  DescribeReply,
  EndCommand,
  InitCommand,
  InitReply,
  ListCommand,
  ListReply,
  MarkersWrittenCommand,
  ProducerIdAndEpoch,
  TransactionCommand,
  TransactionEvent,
  TransactionRecord,
  TransactionReply,
} from './transaction-types.ts'
import {
  addToTransaction,
  endTransaction,
  fenceAndAbort,
  initProducer,
  isPrepared,
  producerAfterCompletion,
  toCompletedRecord,
  verifyInTransaction,
} from './transitions.ts'

type TransactionDecision = HostedDecision<
  TransactionCommand,
  TransactionEvent,
  TransactionReply,
  CompletionEffect
>
/** The commands that can wait for the previous transaction's markers to be written. */
type WaitingCommand = InitCommand | AddPartitionsCommand

interface Waiter {
  readonly requestId: number
  readonly command: WaitingCommand
}

/** Collects the events, replies, timer changes and effects that one command produces. */
class TransactionDecisionBuilder {
  /** The records written so far, by transactional ID, so that later steps of the same command see them. */
  readonly records = new Map<string, TransactionRecord>()
  readonly events: TransactionEvent[] = []
  readonly replies: RequestReply<TransactionReply>[] = []
  readonly timers: TimerChange<TransactionCommand>[] = []
  readonly effects: CompletionEffect[] = []
  readonly context: DecisionContext

  constructor(context: DecisionContext) {
    this.context = context
  }
}

const TIMEOUTS_TIMER = 'timeouts'
const EXPIRATIONS_TIMER = 'expirations'
/**
 * The maximum number of transactions that one command aborts, or transactional IDs that it expires. A broker
 * can run 50 state machines, one per `__transaction_state` partition, whose timers may all fire in one event
 * loop iteration.
 */
const EXPIRY_BATCH_SIZE = 25
/**
 * The delay between batches of aborts or expirations, in which the work caused by the previous batch can run.
 */
const EXPIRY_BATCH_DELAY_MS = 20

/**
 * The state machine for the transactional IDs of one `__transaction_state` partition. Behaves like the
 * coordinator of Kafka 4.3 (KIP-98, KIP-360, KIP-890).
 *
 * A transaction's outcome is final once its Prepare record is committed. The state machine then emits a
 * `CompletionEffect` to have the markers written, and emits it again after every restart until they are.
 *
 * Unlike in Kafka, a request that arrives while markers are being written waits briefly before it fails with
 * CONCURRENT_TRANSACTIONS.
 */
export class TransactionMachine
  implements HostedMachine<TransactionCommand, TransactionEvent, TransactionReply, CompletionEffect>
{
  readonly #config: TransactionConfig
  readonly #records = new Map<string, TransactionRecord>()
  /**
   * The start time of each open transaction on the monotonic clock, so that a wall-clock jump does not abort
   * it. Null for a transaction loaded from the log, until the next timeout check derives the time from its
   * timestamp.
   */
  readonly #ongoingStartMs = new Map<string, number | null>()
  /** The clock readings of the most recent command, or null while the log is being replayed. */
  #lastContext: DecisionContext | null = null
  readonly #waiters = new Map<string, Waiter[]>()
  readonly #memory: MemoryPool
  /** The memory of each transactional ID. */
  readonly #accounts = new Map<string, ClaimableAccount>()
  readonly #isKnownTopic: (topicId: Uuid) => boolean
  /**
   * The transactional IDs whose transaction may have written to a topic that this broker's metadata does not
   * list yet.
   */
  readonly #idsNeedingBarrier = new Set<string>()

  /**
   * Creates the state machine of one `__transaction_state` partition.
   * @param shares The memory that all transaction state machines of a broker share.
   * @param isKnownTopic Returns whether a topic is in this broker's metadata image.
   */
  constructor(
    config: TransactionConfig,
    memory = new MemoryPool(fixedLimits(config.memoryBytesMax, config.userMemoryPercent)),
    isKnownTopic: (topicId: Uuid) => boolean = () => true,
  ) {
    this.#isKnownTopic = isKnownTopic
    this.#config = config
    this.#memory = memory
  }

  /** Releases this state machine's share of the transaction memory account. */
  close(): void {
    for (const account of this.#accounts.values()) account.clear()
  }

  /**
   * A fenced cluster still aborts transactions and completes those that were committed, as a restore of its backup
   * does. Otherwise they would block read_committed consumers.
   */
  isStoppedByFence(command: TransactionCommand): boolean {
    const { kind } = command
    return kind === 'init' || kind === 'add-partitions' || (kind === 'end' && command.isCommit)
  }

  needsDiskSpace({ kind }: TransactionCommand): boolean {
    return kind === 'init' || kind === 'add-partitions'
  }

  decide(command: TransactionCommand, requestId: number, context: DecisionContext): TransactionDecision {
    this.#lastContext = context
    const decision = new TransactionDecisionBuilder(context)
    const reply = this.#decide(command, requestId, decision)
    // A reply that waited for its commit could time out. The retry could then complete the producer's next
    // transaction.
    const isVolatile = command.kind === 'markers-written'
    if (reply !== null) decision.replies.push({ requestId, reply, isVolatile })
    return decision
  }

  apply({ transactionalId, record, user }: TransactionEvent): void {
    this.#assignUser(transactionalId, user)
    const growthBytes = this.#growthBytes(transactionalId, record ?? undefined)
    this.#accountOf(transactionalId).add(growthBytes)
    if (record === null) {
      this.#accounts.delete(transactionalId)
      this.#records.delete(transactionalId)
      this.#ongoingStartMs.delete(transactionalId)
      this.#idsNeedingBarrier.delete(transactionalId)
      return
    }
    this.#records.set(transactionalId, record)
    if (record.state !== 'Ongoing') this.#ongoingStartMs.delete(transactionalId)
    else if (!this.#ongoingStartMs.has(transactionalId))
      this.#ongoingStartMs.set(
        transactionalId,
        this.#lastContext && monotonicStartMs(record, this.#lastContext),
      )
  }

  resume(context: DecisionContext): TransactionDecision {
    const decision = new TransactionDecisionBuilder(context)
    for (const [transactionalId, record] of this.#records) {
      if (record.state === 'Ongoing' || isPrepared(record)) this.#idsNeedingBarrier.add(transactionalId)
      if (isPrepared(record)) decision.effects.push(completionEffectOf(transactionalId, record))
    }
    this.#setTimeoutsTimer(decision)
    this.#setExpirationsTimer(decision)
    return decision
  }

  /** The persisted state of each transactional ID. Replays of the same log give equal results. */
  get records(): ReadonlyMap<string, TransactionRecord> {
    return this.#records
  }

  /**
   * Returns whether a transaction may have written to a topic that is missing from this broker's metadata
   * image. The log stores only topic names, so this is true of every transaction loaded from the log.
   */
  needsBarrier(transactionalId: string): boolean {
    return this.#idsNeedingBarrier.has(transactionalId)
  }

  #checkTopics(transactionalId: string, topicIds: readonly Uuid[] = []): void {
    if (this.#records.has(transactionalId) && !topicIds.every(this.#isKnownTopic))
      this.#idsNeedingBarrier.add(transactionalId)
  }

  /**
   * Dispatches a command. Returns its reply, or null if the reply is delayed or the command came from a
   * timer.
   */
  #decide(
    command: TransactionCommand,
    requestId: number,
    decision: TransactionDecisionBuilder,
  ): TransactionReply | null {
    switch (command.kind) {
      case 'init':
        return this.#init(command, requestId, decision)
      case 'add-partitions':
        this.#checkTopics(command.transactionalId, command.topicIds)
        return this.#addPartitions(command, requestId, decision)
      case 'end':
        return this.#end(command, decision)
      case 'verify-partitions':
        this.#checkTopics(command.transactionalId, command.topicIds)
        return verifyInTransaction(this.#recordOf(command.transactionalId, decision), command)
      case 'markers-written':
        this.#complete(command, decision)
        return { kind: 'markers-written' }
      case 'describe':
        return this.#describe(command.transactionalId)
      case 'list':
        return this.#list(command, decision.context)
      case 'timeouts-due':
        this.#abortTimedOut(decision)
        return null
      case 'expirations-due':
        this.#removeExpiredIds(decision)
        return null
      case 'wait-expired':
        this.#expireWaiter(command.transactionalId, command.requestId, decision)
        return null
      default:
        return unreachable(command)
    }
  }

  #init(
    command: InitCommand,
    requestId: number,
    decision: TransactionDecisionBuilder,
  ): TransactionReply | null {
    const { transactionalId, timeoutMs } = command
    if (transactionalId === '') return initReply('INVALID_REQUEST')
    if (timeoutMs <= 0 || timeoutMs > this.#config.timeoutMsMax)
      return initReply('INVALID_TRANSACTION_TIMEOUT')
    const record = this.#recordOf(transactionalId, decision)
    const transition = initProducer(record, command, decision.context)
    switch (transition.kind) {
      case 'reply':
        return initReply(transition.error)
      case 'needs-producer-id':
        return { kind: 'needs-producer-id' }
      case 'wait':
        return this.#wait(command, requestId, decision)
      case 'abort-first':
        this.#write(transactionalId, transition.record, decision)
        return this.#wait(command, requestId, decision)
      case 'write':
        if (!this.#hasMemoryFor(transactionalId, transition.record, command.user))
          return initReply('COORDINATOR_NOT_AVAILABLE')
        this.#assignUser(transactionalId, command.user)
        this.#write(transactionalId, transition.record, decision)
        return initReply('NONE', transition.record)
    }
  }

  #addPartitions(
    command: AddPartitionsCommand,
    requestId: number,
    decision: TransactionDecisionBuilder,
  ): TransactionReply | null {
    const { kind, transactionalId } = command
    if (transactionalId === '') return { kind, error: 'INVALID_REQUEST' }
    const transition = addToTransaction(this.#recordOf(transactionalId, decision), command, decision.context)
    if (transition.kind === 'wait') return this.#wait(command, requestId, decision)
    if (transition.kind === 'reply') return { kind, error: transition.error }
    if (!this.#hasMemoryFor(transactionalId, transition.record))
      return { kind, error: 'COORDINATOR_NOT_AVAILABLE' }
    this.#write(transactionalId, transition.record, decision)
    return { kind, error: 'NONE' }
  }

  #end(command: EndCommand, decision: TransactionDecisionBuilder): TransactionReply {
    const { kind, transactionalId } = command
    if (transactionalId === '') return { kind, error: 'INVALID_REQUEST', ...NO_PRODUCER }
    const record = this.#records.get(transactionalId)
    const transition = endTransaction(record, command, decision.context)
    if (transition.kind === 'needs-producer-id') return transition
    if (transition.kind === 'reply') {
      const { error } = transition
      return { kind, error, ...(error === 'NONE' ? producerAfterCompletion(record!) : NO_PRODUCER) }
    }
    this.#write(transactionalId, transition.record, decision)
    return { kind, error: 'NONE', ...producerAfterCompletion(transition.record) }
  }

  /**
   * Completes a transaction whose markers are written. Must run only once per transaction: before KIP-890,
   * consecutive transactions have the same producer ID and epoch.
   */
  #complete(command: MarkersWrittenCommand, decision: TransactionDecisionBuilder): void {
    const { transactionalId, producerId, producerEpoch } = command
    const record = this.#records.get(transactionalId)
    if (record === undefined || !isPrepared(record)) return
    if (record.producerId !== producerId || record.producerEpoch !== producerEpoch) return
    this.#write(transactionalId, toCompletedRecord(record, decision.context), decision)
    this.#idsNeedingBarrier.delete(transactionalId)
    this.#resumeWaiters(transactionalId, decision)
  }

  /**
   * Returns whether the new record fits in the memory limit. A record that does not grow always fits, so
   * transactions can always end.
   */
  #hasMemoryFor(transactionalId: string, record: TransactionRecord, newUser?: string): boolean {
    const bytes = this.#growthBytes(transactionalId, record)
    const account = this.#accounts.get(transactionalId) ?? new ClaimableAccount(this.#memory)
    return account.fits(bytes, newUser)
  }

  /** Charges a transactional ID's current and future memory to the first user that initializes it. */
  #assignUser(transactionalId: string, user: string | undefined): void {
    if (user !== undefined) this.#accountOf(transactionalId).chargeTo(user)
  }

  #accountOf(transactionalId: string): ClaimableAccount {
    return getOrCreate(this.#accounts, transactionalId, () => new ClaimableAccount(this.#memory))
  }

  #growthBytes(id: string, record: TransactionRecord | undefined): number {
    return transactionBytes(id, record) - transactionBytes(id, this.#records.get(id))
  }

  #recordOf(transactionalId: string, decision: TransactionDecisionBuilder): TransactionRecord | undefined {
    return decision.records.get(transactionalId) ?? this.#records.get(transactionalId)
  }

  #write(transactionalId: string, record: TransactionRecord, decision: TransactionDecisionBuilder): void {
    decision.records.set(transactionalId, record)
    const { user } = this.#accountOf(transactionalId)
    decision.events.push(withUser<TransactionEvent>({ transactionalId, record }, user, this.#memory))
    if (isPrepared(record)) decision.effects.push(completionEffectOf(transactionalId, record))
  }

  #describe(transactionalId: string): DescribeReply {
    if (transactionalId === '') return { kind: 'describe', error: 'INVALID_REQUEST', record: null }
    const record = this.#records.get(transactionalId)
    if (record === undefined) return { kind: 'describe', error: 'TRANSACTIONAL_ID_NOT_FOUND', record: null }
    return { kind: 'describe', error: 'NONE', record }
  }

  #list({ states, producerIds, durationMs }: ListCommand, context: DecisionContext): ListReply {
    const transactions: ListReply['transactions'][number][] = []
    for (const [transactionalId, { state, producerId, startedMs }] of this.#records) {
      if (states.size > 0 && !states.has(state)) continue
      if (producerIds.size > 0 && !producerIds.has(producerId)) continue
      if (durationMs >= 0 && context.wallMs - startedMs <= durationMs) continue
      transactions.push({ transactionalId, producerId, state })
    }
    return { kind: 'list', transactions }
  }

  #abortTimedOut(decision: TransactionDecisionBuilder): void {
    const { context } = decision
    let count = 0
    for (const [transactionalId, cachedStartMs] of this.#ongoingStartMs) {
      const record = this.#records.get(transactionalId)!
      const startMs = cachedStartMs ?? monotonicStartMs(record, context)
      if (cachedStartMs === null) this.#ongoingStartMs.set(transactionalId, startMs)
      if (context.monotonicMs - startMs <= record.timeoutMs) continue
      if (count++ === EXPIRY_BATCH_SIZE) break
      this.#write(transactionalId, fenceAndAbort(record, context), decision)
    }
    this.#setTimeoutsTimer(decision, count > EXPIRY_BATCH_SIZE)
  }

  #removeExpiredIds(decision: TransactionDecisionBuilder): void {
    const { context } = decision
    const nowMs = context.expiryMs?.() ?? context.wallMs
    let count = 0
    for (const [transactionalId, record] of this.#records) {
      if (record.state === 'Ongoing' || isPrepared(record)) continue
      if (record.updatedMs + this.#config.idExpirationMs > nowMs) continue
      if (count++ === EXPIRY_BATCH_SIZE) break
      decision.events.push({ transactionalId, record: null })
    }
    this.#setExpirationsTimer(decision, count > EXPIRY_BATCH_SIZE)
  }

  #wait(command: WaitingCommand, requestId: number, decision: TransactionDecisionBuilder): null {
    const { transactionalId } = command
    getOrCreate(this.#waiters, transactionalId, () => []).push({ requestId, command })
    decision.timers.push({
      key: waitTimerKey(requestId),
      delayMs: this.#config.completionWaitMs,
      command: { kind: 'wait-expired', transactionalId, requestId },
    })
    return null
  }

  /** Processes the requests that were waiting for the transaction to complete, in arrival order. */
  #resumeWaiters(transactionalId: string, decision: TransactionDecisionBuilder): void {
    const waiters = this.#waiters.get(transactionalId) ?? []
    this.#waiters.delete(transactionalId)
    for (const { command, requestId } of waiters) {
      decision.timers.push({ key: waitTimerKey(requestId), delayMs: null })
      const reply = this.#decide(command, requestId, decision)
      if (reply !== null) decision.replies.push({ requestId, reply })
    }
  }

  #expireWaiter(transactionalId: string, requestId: number, decision: TransactionDecisionBuilder): void {
    const waiters = this.#waiters.get(transactionalId) ?? []
    const waiter = waiters.find((candidate) => candidate.requestId === requestId)
    if (waiter === undefined) return
    const remaining = waiters.filter((candidate) => candidate !== waiter)
    if (remaining.length === 0) this.#waiters.delete(transactionalId)
    else this.#waiters.set(transactionalId, remaining)
    const error = 'CONCURRENT_TRANSACTIONS'
    const { kind } = waiter.command
    decision.replies.push({ requestId, reply: kind === 'init' ? initReply(error) : { kind, error } })
  }

  /** Schedules the next check for timed-out transactions. `hasMore` means that some are already overdue. */
  #setTimeoutsTimer(decision: TransactionDecisionBuilder, hasMore = false): void {
    const command: TransactionCommand = { kind: 'timeouts-due' }
    const delayMs = hasMore ? EXPIRY_BATCH_DELAY_MS : this.#config.timeoutCheckMs
    decision.timers.push({ key: TIMEOUTS_TIMER, delayMs, command })
  }

  #setExpirationsTimer(decision: TransactionDecisionBuilder, hasMore = false): void {
    const command: TransactionCommand = { kind: 'expirations-due' }
    const delayMs = hasMore ? EXPIRY_BATCH_DELAY_MS : this.#config.expirationCheckMs
    decision.timers.push({ key: EXPIRATIONS_TIMER, delayMs, command })
  }
}

const NO_PRODUCER: ProducerIdAndEpoch = { producerId: -1, producerEpoch: -1 }

function initReply(
  error: ErrorName,
  { producerId, producerEpoch }: ProducerIdAndEpoch = NO_PRODUCER,
): InitReply {
  return { kind: 'init', error, producerId, producerEpoch }
}

function waitTimerKey(requestId: number): string {
  return `wait ${requestId}`
}

function completionEffectOf(transactionalId: string, record: TransactionRecord): CompletionEffect {
  const { producerId, producerEpoch, state, partitions, clientVersion } = record
  const isCommit = state === 'PrepareCommit'
  return { transactionalId, producerId, producerEpoch, isCommit, partitions, clientVersion }
}

/** Converts the start of a transaction to the monotonic clock. A start in the future counts as now. */
function monotonicStartMs({ startedMs }: TransactionRecord, context: DecisionContext): number {
  return context.monotonicMs - Math.max(0, context.wallMs - startedMs)
}
