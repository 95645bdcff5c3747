import { AssertionError } from '../base/assert.ts'
import type { Environment } from '../base/environment.ts'
import { faultFields, type Logger } from '../base/logger.ts'
import { batchBaseOffset, batchNextOffset } from '../protocol/record-batch.ts'
import { Answers, type OverloadCounts, type Refused } from './answers.ts'
import { CheckpointCycle, type CheckpointSizes } from './checkpoint-cycle.ts'
import {
  type BatchVisitor,
  EventBatches,
  markerBatch,
  type ProducerIdentity,
  visitBatch,
} from './event-batches.ts'
import type { Decision, EventCodec, Machine, Now, Refusal } from './machine.ts'
import { LogLeftError, type MachineLog, TruncatedLogError } from './machine-log.ts'
import { MachineTimers } from './machine-timers.ts'
import { nowOf } from './now.ts'
import { UntilCommitted } from './until-committed.ts'

/** The decision of a hosted machine: effects beside events, replies and timers. */
export interface HostedDecision<Command, Event, Reply, Effect = never>
  extends Decision<Command, Event, Reply> {
  /** Set: the events belong to this producer's transaction, and count when its marker commits it. */
  readonly producer?: ProducerIdentity
  /**
   * Work outside the machine that the new state asks for. Like a reply it leaves when that state is committed; unlike
   * one it may be lost with the leadership, so that `resume` asks again for what is not known to be done.
   */
  readonly effects?: readonly Effect[]
  /**
   * The decision that follows, on the state that this leaves. Its events lie in the same batch, of which `byteLength` is taken by now,
   * unless this one `isWhole`: then a crash may keep what is up to here without what follows.
   */
  readonly next?: (byteLength: number) => HostedDecision<Command, Event, Reply, Effect>
  readonly isWhole?: boolean
}

/** The client that asked for what the machine may park. */
export interface Caller<Command> {
  /** The owner of the share of the queue that its commands take: a connection, a tenant. */
  readonly client: object
  /** Calls back once when it is gone, also where it is already, but later. Returns the way to unsubscribe. */
  onClose(callback: () => void): () => void
  /** The command that is decided when the client is gone and its own is still parked, which is to be answered nevertheless. */
  gone(ticket: number): Command
}

/** A machine as the runtime hosts it. */
export interface HostedMachine<Command, Event, Reply, Effect = never, Query = never>
  extends Machine<Command, Event, Reply> {
  decide(command: Command, ticket: number, now: Now): HostedDecision<Command, Event, Reply, Effect>
  resume(now: Now): HostedDecision<Command, Event, Reply, Effect>
  /** Whether there is no room for what the command would bring: it is refused as 'overloaded', and one of a timer is asked again. */
  refuses?(command: Command): boolean
  /** Events of one decision must not be split over two batches: one with more than fit is a fault. */
  readonly isAtomic?: boolean
  /** Answers a question from the state, and changes nothing. */
  answer?(query: Query, now: Now): Reply
  /**
   * Begins to say the state again: for every key an event that sets its whole value, as that is when the event is asked for
   * (see StateMap.entriesOfNow). Where there is this method, the log begins anew from time to time, and `apply` is to bear it:
   * an event changes a key by what the event says and that key's old value only, and where the key is not there, what would
   * only change it does nothing. null: nothing to say for a while, others may go on. Not for logs in which transactions write.
   * `startOffset` is the offset of the checkpoint's first event.
   */
  checkpoint?(startOffset?: number): Iterator<Event | null, void>
  /** Called after a replay from `startOffset`. Returns false if state from before that offset is missing. */
  isComplete?(startOffset: number): boolean
  readonly checkpointSizes?: CheckpointSizes
  /** An event that a producer's open transaction has written, and the end of one: for logs in which transactions write. */
  applyInTransaction?(event: Event, producerId: number): void
  endTransaction?(producerId: number, isCommit: boolean): void
}

/** The dependencies of a runtime. */
interface MachineRuntimeOptions<Command, Event, Reply, Effect = never, Query = never> {
  readonly machine: HostedMachine<Command, Event, Reply, Effect, Query>
  readonly codec: EventCodec<Event>
  readonly log: MachineLog
  readonly environment: Environment
  readonly logger: Logger
  /** Events of one decision above this are split over several batches; a crash may then keep the first ones only. */
  readonly batchBytesMax: number
  /** Unanswered commands, parked by the machine or held for commit. More are refused as 'overloaded', and so is one client's eighth of them. */
  readonly unansweredMax?: number
  /** The counters of refusals as 'overloaded'. */
  readonly overloads?: OverloadCounts
  /** A reply that was not committed by then is dropped as 'unavailable': whether it happened is not known. */
  readonly commitTimeoutMs?: number
  /** Does, or has done, what the machine asks for; called synchronously, in the order of the decisions. */
  readonly onEffect?: (effect: Effect) => void
  /** Called once, when the instance is dropped for another reason than `close()`. */
  readonly onDropped?: (refusal: Refusal) => void
}

/** The error of a record in a machine's log that the machine does not bear: each replay would meet it again. */
export class ReplayFault extends Error {
  override readonly name = 'ReplayFault'
  /** The offset of the batch that the record is in. */
  readonly offset: number

  constructor(offset: number, cause: unknown) {
    super(`failed to apply log records starting at offset ${offset}: ${String(cause)}`, { cause })
    this.offset = offset
  }
}

const UNANSWERED_MAX = 100_000
const COMMIT_TIMEOUT_MS = 5_000
const RETRY_MS = 100
const TIMER_TICKET = -1

/**
 * The runtime of one machine on one led partition: replays its log, then decides commands one after the other. A command
 * is decided and its events are applied before anything else is looked at; what is decided in one turn of the event loop
 * is appended together at its end, so that fifty clients that ask at a time cost one batch and one sync. Every reply, of
 * a read too, leaves only when the high watermark covers the end offset that the state had when it was made: what a
 * client hears cannot be taken back by another leader. Where the leadership is lost the instance is dropped with all that
 * was not answered.
 */
export class MachineRuntime<Command, Event, Reply, Effect = never, Query = never> {
  readonly #machine: HostedMachine<Command, Event, Reply, Effect, Query>
  readonly #codec: EventCodec<Event>
  readonly #log: MachineLog
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #batchBytesMax: number
  readonly #onDropped: (refusal: Refusal) => void
  /** null: it serves. */
  #refusal: Refusal | null = 'loading'
  #isClosed = false
  /** The end of the log once all is appended that the state knows of. */
  #stateEndOffset = 0
  /** Decided in this turn, and not in the log yet. */
  readonly #decided: EventBatches<Event>
  readonly #answers: Answers<Reply>
  readonly #effects: UntilCommitted<Effect>
  readonly #timers: MachineTimers<Command>
  /** null: the machine can't say its state again. */
  readonly #checkpoints: CheckpointCycle<Event> | null
  /** Events of decisions, for whoever follows what is committed; null: nobody. */
  #followed: UntilCommitted<readonly Event[]> | null = null
  /** The offset from which on replayed events are told too. */
  #toldOffset = Number.POSITIVE_INFINITY
  readonly #visitor: BatchVisitor<Event>

  constructor(options: MachineRuntimeOptions<Command, Event, Reply, Effect, Query>) {
    const { machine, codec, environment, onEffect = () => {} } = options
    this.#machine = machine
    this.#codec = codec
    this.#log = options.log
    this.#environment = environment
    this.#logger = options.logger
    this.#batchBytesMax = options.batchBytesMax
    this.#decided = new EventBatches(codec, options.batchBytesMax, null, machine.isAtomic)
    this.#answers = new Answers({
      environment,
      log: this.#log,
      unansweredMax: options.unansweredMax ?? UNANSWERED_MAX,
      commitTimeoutMs: options.commitTimeoutMs ?? COMMIT_TIMEOUT_MS,
      overloads: options.overloads ?? { queue: 0, share: 0 },
    })
    this.#effects = new UntilCommitted(onEffect)
    this.#timers = new MachineTimers(environment, (key, command) => this.#fire(key, command))
    this.#checkpoints =
      machine.checkpoint === undefined
        ? null
        : new CheckpointCycle(
            (startOffset) => machine.checkpoint!(startOffset),
            (error) =>
              options.logger.error('failed to checkpoint coordinator or service state', faultFields(error)),
            machine.checkpointSizes,
          )
    this.#onDropped = options.onDropped ?? (() => {})
    this.#visitor = {
      event: (event) => machine.apply(event),
      eventInTransaction: (event, producerId) => machine.applyInTransaction?.(event, producerId),
      marker: (producerId, isCommit) => machine.endTransaction?.(producerId, isCommit),
    }
  }

  /**
   * Has `listener` called, synchronously, with the events of each decision once they are committed, in the order of the log
   * and before the reply that goes with them; also where nobody waits for that any more. `endOffset` is where the log goes on
   * behind them. To be called before `start`: of what that replays, the listener hears what lies from `fromOffset` on.
   */
  followCommitted(
    listener: (events: readonly Event[], endOffset: number) => void,
    fromOffset = Number.POSITIVE_INFINITY,
  ): void {
    this.#followed = new UntilCommitted(listener)
    this.#toldOffset = fromOffset
  }

  /** The refusal of all commands; null: they are decided. */
  get refusal(): Refusal | null {
    return this.#refusal ?? this.#log.refusal()
  }

  /** Commands that wait for the machine, or for commit. */
  get unanswered(): number {
    return this.#answers.count
  }

  /**
   * Replays the log, then serves. Rejects where the log can't be read: the instance is then dropped.
   * @throws ReplayFault when the machine can't bear what is there; TruncatedLogError
   */
  async start(): Promise<void> {
    let byteLength = 0
    try {
      await this.#log.replay((batch) => {
        if (this.#isClosed) return
        byteLength += batch.length
        this.#replay(batch)
      })
      const { startOffset } = this.#log
      if (!this.#isClosed && this.#machine.isComplete?.(startOffset) === false)
        throw new TruncatedLogError(startOffset)
    } catch (error) {
      this.#drop(error instanceof TruncatedLogError ? 'truncated' : 'unavailable')
      throw error
    }
    if (this.#isClosed) return
    this.#stateEndOffset = this.#log.endOffset
    this.#checkpoints?.loaded(byteLength)
    this.#log.onCommit(() => this.#committed())
    this.#refusal = null
    // Nobody has been told what became of the leadership meanwhile.
    if (this.#refusalNow() === 'not-leader') return
    this.#followed?.committed(this.#log.highWatermark)
    this.#contained(() => this.#carryOut(this.#machine.resume(nowOf(this.#environment))))
    this.#appendDecided()
  }

  #replay(batch: Buffer): void {
    try {
      visitBatch(batch, this.#codec, this.#visitor)
    } catch (error) {
      if (error instanceof AssertionError) throw error
      throw new ReplayFault(batchBaseOffset(batch, 0), error)
    }
    const endOffset = batchNextOffset(batch, 0)
    if (endOffset <= this.#toldOffset) return
    const events: Event[] = []
    const event = (one: Event) => void events.push(one)
    // What has been told may end within the batch: a part of a checkpoint follows it there.
    const visitor = { event, eventInTransaction: event, marker: () => {} }
    visitBatch(batch, this.#codec, visitor, this.#toldOffset)
    this.#followed?.add(events, endOffset)
  }

  /** Decides now; resolves when the answer is there and may be told. A command that is parked is not kept here. */
  submit(command: Command, caller: Caller<Command> | null = null): Promise<Reply | Refused> {
    const refusal = this.#refusalNow()
    if (refusal !== null) return Promise.resolve({ refused: refusal })
    if (this.#machine.refuses?.(command) === true) return Promise.resolve({ refused: 'overloaded' })
    return new Promise((resolve) => {
      const ticket = this.#answers.take(resolve, caller?.client ?? null)
      if (ticket === null) return resolve({ refused: 'overloaded' })
      this.#decide(command, ticket)
      if (caller !== null && this.#answers.isParked(ticket)) this.#follow(caller, ticket)
    })
  }

  #follow(caller: Caller<Command>, ticket: number): void {
    this.#answers.follow(
      ticket,
      caller.onClose(() => this.#gone(caller, ticket)),
    )
  }

  #gone(caller: Caller<Command>, ticket: number): void {
    if (!this.#answers.isParked(ticket)) return
    if (this.#refusalNow() === null) this.#decide(caller.gone(ticket), TIMER_TICKET)
    else this.#environment.setTimer(RETRY_MS, () => this.#gone(caller, ticket))
  }

  /**
   * Answers a question from the state as it is: no event, nothing written. What is told is committed, and no other leader has
   * come to something newer by the time it was asked (a linearizable read: see Answers).
   */
  query(query: Query): Promise<Reply | Refused> {
    const refusal = this.#refusalNow()
    if (refusal !== null) return Promise.resolve({ refused: refusal })
    return new Promise((resolve) => {
      const ticket = this.#answers.take(resolve, null)
      if (ticket === null) return resolve({ refused: 'overloaded' })
      this.#contained(() => this.#reply(ticket, this.#machine.answer!(query, nowOf(this.#environment))))
    })
  }

  /** Ends a producer's transaction in this log: appends the marker and lets the machine know. null: it is committed. */
  endTransaction(
    producer: ProducerIdentity,
    coordinatorEpoch: number,
    isCommit: boolean,
  ): Promise<Refused | null> {
    const refusal = this.#refusalNow()
    if (refusal !== null) return Promise.resolve({ refused: refusal })
    return new Promise((resolve) => {
      const ticket = this.#answers.take((answer) => resolve(answer as Refused | null), null)
      if (ticket === null) return resolve({ refused: 'overloaded' })
      const batch = markerBatch(producer, coordinatorEpoch, isCommit, this.#environment.wallMs())
      this.#contained(() => {
        this.#machine.endTransaction?.(producer.id, isCommit)
        if (this.#appendNow([batch])) this.#reply(ticket, null as Reply)
      })
    })
  }

  /** Drops the instance, which has lost what it has beside its log, so that another begins from the log. */
  restart(): void {
    this.#drop('unavailable')
  }

  /** Drops the instance: what was not answered is refused, timers are off. What was decided is in the log where that takes it. */
  close(refusal: Refusal = 'not-leader'): void {
    if (!this.#isClosed && this.refusal === null) this.#appendDecided()
    this.#end(refusal)
  }

  #end(refusal: Refusal): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#refusal = refusal
    this.#timers.close()
    this.#effects.clear()
    this.#followed?.clear()
    this.#answers.refuseAll(refusal)
  }

  #drop(refusal: Refusal): void {
    if (this.#isClosed) return
    this.#end(refusal)
    this.#onDropped(refusal)
  }

  /** Looks whether the log takes something now; a lost leadership ends the instance. */
  #refusalNow(): Refusal | null {
    if (this.#refusal !== null) return this.#refusal
    const refusal = this.#log.refusal()
    if (refusal === 'not-leader') this.#drop(refusal)
    return refusal
  }

  #decide(command: Command, ticket: number): void {
    this.#contained(() => this.#carryOut(this.#machine.decide(command, ticket, nowOf(this.#environment))))
  }

  /**
   * Runs `work` and contains what it throws. What nobody foresaw, and a client's command may have caused, has perhaps
   * left the machine half changed: the instance is dropped, so that all begins anew from the log. A broken assertion is
   * left to the process.
   */
  #contained(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#logger.error('internal error in a coordinator or service; reloading state', faultFields(error))
      this.#drop('unavailable')
    }
  }

  #carryOut(decision: HostedDecision<Command, Event, Reply, Effect>): void {
    const wallMs = this.#environment.wallMs()
    let steps: HostedDecision<Command, Event, Reply, Effect>[] = []
    for (let step = decision; ; ) {
      // Applied first: what the machine does not bear must not get into the log, where each replay would meet it.
      this.#apply(step)
      steps.push(step)
      const byteLength = step.producer === undefined ? this.#decided.write(step.events, wallMs) : 0
      const { next, isWhole = next === undefined } = step
      if (isWhole) {
        if (!this.#note(steps)) return
        for (const one of steps) this.#letOut(one)
        steps = []
      }
      if (next === undefined || this.#isClosed) return
      step = next(isWhole ? 0 : byteLength)
    }
  }

  #apply({ events, producer }: HostedDecision<Command, Event, Reply, Effect>): void {
    for (const event of events) {
      if (producer === undefined) this.#machine.apply(event)
      else this.#machine.applyInTransaction?.(event, producer.id)
    }
  }

  /** Tells others of a decision, as soon as it is committed. */
  #letOut(decision: HostedDecision<Command, Event, Reply, Effect>): void {
    for (const { ticket, reply, isVolatile } of decision.replies)
      this.#reply(ticket, reply, isVolatile === true ? null : this.#stateEndOffset)
    for (const change of decision.timers) this.#timers.set(change)
    if (decision.effects === undefined || decision.effects.length === 0) return
    for (const effect of decision.effects) this.#effects.add(effect, this.#stateEndOffset)
    this.#effects.committed(this.#log.highWatermark)
  }

  #reply(ticket: number, reply: Reply, endOffset: number | null = this.#stateEndOffset): void {
    this.#answers.reply(ticket, reply, endOffset)
  }

  /** Brings what was decided to the log: at the end of the turn, but at once where it belongs to a transaction. False: see `#append`. */
  #note(steps: readonly HostedDecision<Command, Event, Reply, Effect>[]): boolean {
    const { producer } = steps[0]!
    const events = steps.length === 1 ? steps[0]!.events : steps.flatMap((step) => step.events)
    if (events.length === 0) return true
    if (producer !== undefined) {
      const batches = new EventBatches(this.#codec, this.#batchBytesMax, producer)
      batches.add(events, this.#environment.wallMs())
      if (!this.#appendNow(batches.take())) return false
    } else {
      const isFirst = this.#decided.isEmpty
      this.#decided.close()
      this.#stateEndOffset += events.length
      if (isFirst) this.#environment.afterTurn(() => this.#appendDecided())
    }
    this.#followed?.add(events, this.#stateEndOffset)
    this.#followed?.committed(this.#log.highWatermark)
    return !this.#isClosed
  }

  #appendNow(batches: readonly Buffer[]): boolean {
    if (!this.#appendDecided()) return false
    const endOffset = this.#append(batches)
    if (endOffset !== null) this.#stateEndOffset = endOffset
    return endOffset !== null
  }

  /** Appends what has been decided since the last time, and a slice of a checkpoint with it. False: see `#append`. */
  #appendDecided(): boolean {
    if (this.#isClosed || this.#decided.isEmpty) return !this.#isClosed
    if (this.#checkpoints !== null) {
      const wallMs = this.#environment.wallMs()
      const sliceEnd = this.#checkpoints.mixInto(this.#decided, this.#stateEndOffset, wallMs)
      // A checkpoint changes no state, but the listener must learn where the log ends.
      if (sliceEnd > this.#stateEndOffset) this.#followed?.add([], sliceEnd)
      this.#stateEndOffset = sliceEnd
    }
    const expected = this.#stateEndOffset
    const endOffset = this.#append(this.#decided.take())
    if (endOffset === null) return false
    if (endOffset !== expected) {
      // Who waits for an offset would wait for another.
      this.#logger.error('unexpected write to the log of a coordinator or built-in service; reloading it', {
        expected,
        endOffset,
      })
      this.#drop('unavailable')
      return false
    }
    this.#tellCommitted()
    return !this.#isClosed
  }

  /** Returns the end of the log. null where the disk refused: the state has run ahead of the log, and the instance is gone. */
  #append(batches: readonly Buffer[]): number | null {
    try {
      let endOffset = this.#log.endOffset
      for (const batch of batches) endOffset = this.#log.append(batch)
      return endOffset
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // That a leader hands over between a decision and its end is no fault: whoever waits is told to ask again.
      const level = error instanceof LogLeftError ? 'debug' : 'error'
      this.#logger[level]('coordinator or service unloaded: its log append failed', { error: String(error) })
      this.#drop('unavailable')
      return null
    }
  }

  /** Lets go what is committed: events to those who follow them, replies, effects; and the log's start where a checkpoint is. */
  #tellCommitted(): void {
    const { highWatermark } = this.#log
    // Whoever tells of a commit has to do with the disk, and would take a fault of ours for one of that.
    this.#contained(() => {
      this.#followed?.committed(highWatermark)
      this.#answers.committed(highWatermark)
      this.#effects.committed(highWatermark)
    })
    const startOffset = this.#checkpoints?.committed(highWatermark) ?? null
    if (startOffset !== null) this.#log.advanceStart(startOffset)
  }

  #committed(): void {
    if (this.#isClosed) return
    this.#tellCommitted()
    if (this.#log.refusal() === 'not-leader') this.#drop('not-leader')
  }

  #fire(key: string, command: Command): void {
    const isTaken = this.#refusalNow() === null && this.#machine.refuses?.(command) !== true
    if (isTaken) this.#decide(command, TIMER_TICKET)
    else if (!this.#isClosed) this.#timers.set({ key, delayMs: RETRY_MS, command })
  }
}
