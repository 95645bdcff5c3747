import { AssertionError } from '../base/assert.ts'
import { type Environment, expiryMs, type Timer } from '../base/environment.ts'
import { errorFields, type Logger } from '../base/logger.ts'
import type { RoundRobin } from '../base/round-robin.ts'
import { uuidFromRandom, uuidToString } from '../base/uuid.ts'
import { encodeEndTransactionMarker } from '../protocol/control-record.ts'
import { batchBaseOffset, batchNextOffset } from '../protocol/record-batch.ts'
import { CommitQueue } from './commit-queue.ts'
import {
  EventBatcher,
  type EventBatchVisitor,
  type ProducerIdentity,
  visitEventBatch,
} from './event-batcher.ts'
import { LeadershipLostError, type MachineLog, TruncatedLogError } from './machine-log.ts'
import { MachineTimers } from './machine-timers.ts'
import { type OverloadCounts, PendingRequests, type Rejected } from './pending-requests.ts'
import { type CheckpointSizes, RollingCheckpoint } from './rolling-checkpoint.ts'
import {
  CodecNotLoadedError,
  type Decision,
  type DecisionContext,
  type EventCodec,
  type Rejection,
  type StateMachine,
} from './state-machine.ts'

/**
 * A state machine decision that can also request side effects, write in a transaction, or continue in further
 * steps.
 */
export interface HostedDecision<Command, Event, Reply, Effect = never>
  extends Decision<Command, Event, Reply> {
  /**
   * If set, the events belong to this producer's transaction and take effect only when the transaction
   * commits.
   */
  readonly producer?: ProducerIdentity
  /**
   * Side effects to perform once the decision is committed. A leader change can lose them, so `resume` must
   * request again every effect that is not known to be complete.
   */
  readonly effects?: readonly Effect[]
  /**
   * Computes the next step of the decision, after this step's events are applied. Both steps are written to
   * one batch, of which `byteLength` bytes are already used. If `endsAtomicGroup` is set, a crash may instead
   * preserve this step without the next.
   */
  readonly next?: (byteLength: number) => HostedDecision<Command, Event, Reply, Effect>
  readonly endsAtomicGroup?: boolean
}

/** The client behind a command whose reply the state machine may defer. */
export interface Caller<Command> {
  /** Identifies the connection or tenant for the per-client limit on pending requests. */
  readonly client: object
  /**
   * Registers a callback that runs once when the client disconnects, or asynchronously if it already has.
   * Returns a function that unsubscribes.
   */
  onClose(callback: () => void): () => void
  /**
   * Returns the command to run if the client disconnects while its request is pending. The state machine must
   * still reply to that request.
   */
  disconnectCommand(requestId: number): Command
}

/**
 * A state machine with the optional features that `MachineRuntime` supports: queries, effects, backpressure,
 * checkpoints and transactions.
 */
export interface HostedMachine<Command, Event, Reply, Effect = never, Query = never>
  extends StateMachine<Command, Event, Reply> {
  decide(
    command: Command,
    requestId: number,
    context: DecisionContext,
  ): HostedDecision<Command, Event, Reply, Effect>
  /** Applies an event. `offset` is the offset of its record in the log. */
  apply(event: Event, offset?: number): void
  resume(context: DecisionContext): HostedDecision<Command, Event, Reply, Effect>
  /**
   * Returns true if the state machine has no capacity for the command. A request is then rejected as
   * 'overloaded', and a timer is retried.
   */
  isOverloaded?(command: Command): boolean
  /**
   * If true, the events of one decision are never split across batches, and a decision that exceeds one batch
   * is an error.
   */
  readonly isAtomic?: boolean
  /** Computes the reply to a query. Must not change the state. */
  query?(query: Query, context: DecisionContext): Reply
  /**
   * Yields a snapshot of the state: for each key, an event that sets the full value that the key has when the
   * event is yielded (see `StateMap.checkpointEntries`). Yield null to let other work run. `startOffset` is
   * the offset of the checkpoint's first event.
   *
   * If this method exists, the log is trimmed periodically, which `apply` must tolerate. A key's new value
   * may depend only on the event and that key's old value, and an update of a missing key must do nothing.
   * Not supported for logs with transactional writes.
   */
  checkpoint?(startOffset?: number): Iterator<Event | null, void>
  /** Called after a replay from `startOffset`. Returns false if state from before that offset is missing. */
  isComplete?(startOffset: number): boolean
  readonly checkpointSizes?: CheckpointSizes | undefined
  /**
   * The size of the live values that the state machine keeps only in its log, if it stores values. Such a log
   * can be large, so its checkpoints continue while there are no commands.
   */
  readonly storedValueBytes?: number | undefined
  /**
   * Applies an event of an open transaction, which `endTransaction` later commits or aborts. Needed only for
   * logs with transactional writes.
   */
  applyInTransaction?(event: Event, producerId: number): void
  endTransaction?(producerId: number, isCommit: boolean): void
}

/** The settings of a `MachineRuntime` that stay the same when its state machine is reloaded. */
export interface RuntimeSettings<Event> {
  readonly codec: EventCodec<Event>
  readonly log: MachineLog
  readonly environment: Environment
  readonly logger: Logger
  /**
   * The maximum batch size. A larger decision is split across batches, and a crash may then preserve only the
   * first of them.
   */
  readonly batchBytesMax: number
  /**
   * For events that are expensive to apply: the bytes to replay per event loop iteration. Decisions share a
   * batch only up to this size.
   */
  readonly sliceBytes?: number
  /**
   * The maximum number of requests that wait for a reply or a commit. One client may use an eighth. Further
   * requests are rejected as 'overloaded'.
   */
  readonly pendingMax?: number
  /** The counters to increment when a request is rejected as 'overloaded'. */
  readonly overloads?: OverloadCounts
  /**
   * How long a reply may wait for its commit. The request is then rejected as 'unavailable', and its outcome
   * is unknown.
   */
  readonly commitTimeoutMs?: number | undefined
  /** Runs the timers that have a `queue`. Set it to let several state machines share one time slice. */
  readonly steps?: RoundRobin
}

interface MachineRuntimeOptions<Command, Event, Reply, Effect, Query> extends RuntimeSettings<Event> {
  readonly machine: HostedMachine<Command, Event, Reply, Effect, Query>
  /** Performs or starts a side effect of a committed decision. Called synchronously, in decision order. */
  readonly onEffect?: ((effect: Effect) => void) | undefined
  /** Called once if the state machine is unloaded for any reason other than `close()`. */
  readonly onUnloaded?: (rejection: Rejection) => void
}

/**
 * Thrown if a state machine fails to decode or apply a record of its log. Every later replay would reach the
 * same record.
 */
export class ReplayError extends Error {
  override readonly name = 'ReplayError'
  /** The base offset of the batch that contains the record. */
  readonly offset: number

  constructor(offset: number, cause: unknown) {
    super(`failed to apply log records starting at offset ${offset}: ${String(cause)}`, { cause })
    this.offset = offset
  }
}

const PENDING_REQUESTS_MAX = 100_000
const COMMIT_TIMEOUT_MS = 5_000
const CHECKPOINT_STEP_MS = 20
const RETRY_MS = 100
const TIMER_REQUEST_ID = -1

/**
 * Runs one state machine on a partition that this broker leads: replays the log, then handles commands one at
 * a time.
 *
 * The events of a command are applied before the next command runs. All events of one event loop iteration
 * are appended together, so concurrent clients share one batch and one fsync (group commit).
 *
 * A reply, even to a read, is sent only when the high watermark covers the state that it reflects, so a
 * failover cannot undo what a client has seen. If the leadership is lost, the state machine is unloaded and
 * pending requests are rejected.
 */
export class MachineRuntime<Command, Event, Reply, Effect = never, Query = never> {
  readonly #machine: HostedMachine<Command, Event, Reply, Effect, Query>
  readonly #options: MachineRuntimeOptions<Command, Event, Reply, Effect, Query>
  readonly #log: MachineLog
  readonly #environment: Environment
  /** Why requests are rejected, or null while the state machine is serving. */
  #rejection: Rejection | null = 'loading'
  #isClosed = false
  /** The end offset that the log will have once all applied events are appended. */
  #stateEndOffset = 0
  /** The events of the current event loop iteration, which are applied but not yet appended. */
  readonly #batcher: EventBatcher<Event>
  readonly #requests: PendingRequests<Reply>
  readonly #effects: CommitQueue<Effect>
  readonly #timers: MachineTimers<Command>
  /**
   * Writes snapshots of the state into the state machine's log. Null if the state machine does not support
   * checkpoints.
   */
  readonly #checkpoints: RollingCheckpoint<Event> | null
  /**
   * Events to pass to the `subscribeCommitted` listener once they are committed. Null if there is no
   * listener.
   */
  #subscription: CommitQueue<readonly Event[]> | null = null
  /** The first offset whose replayed events are also passed to the `subscribeCommitted` listener. */
  #subscribedFromOffset = Number.POSITIVE_INFINITY
  #checkpointTimer: Timer | null = null
  readonly #visitor: EventBatchVisitor<Event>

  constructor(options: MachineRuntimeOptions<Command, Event, Reply, Effect, Query>) {
    const { machine, codec, environment, onEffect = () => {} } = options
    this.#machine = machine
    this.#options = options
    this.#log = options.log
    this.#environment = environment
    this.#batcher = new EventBatcher(codec, options.batchBytesMax, null, machine.isAtomic, options.sliceBytes)
    this.#requests = new PendingRequests({
      environment,
      log: this.#log,
      pendingMax: options.pendingMax ?? PENDING_REQUESTS_MAX,
      commitTimeoutMs: options.commitTimeoutMs ?? COMMIT_TIMEOUT_MS,
      overloads: options.overloads ?? { queue: 0, share: 0 },
    })
    this.#effects = new CommitQueue(onEffect)
    this.#timers = new MachineTimers(
      environment,
      (key, command) => this.#onTimer(key, command),
      options.steps,
    )
    const onError = (error: unknown) =>
      options.logger.error('failed to checkpoint coordinator or service state', errorFields(error))
    const checkpoint = machine.checkpoint?.bind(machine)
    this.#checkpoints = checkpoint
      ? new RollingCheckpoint(checkpoint, onError, machine.checkpointSizes, () => machine.storedValueBytes)
      : null
    this.#visitor = {
      event: (event, offset) => machine.apply(event, offset),
      eventInTransaction: (event, producerId) => machine.applyInTransaction?.(event, producerId),
      marker: (producerId, isCommit) => machine.endTransaction?.(producerId, isCommit),
    }
  }

  /**
   * Registers a listener that synchronously receives the events of each committed decision, in log order and
   * before the decision's replies are sent. The listener runs even if the request has timed out. `endOffset`
   * is the offset after the events.
   *
   * Must be called before `start`. The listener also receives the replayed events at or after `fromOffset`.
   */
  subscribeCommitted(
    listener: (events: readonly Event[], endOffset: number) => void,
    fromOffset = Number.POSITIVE_INFINITY,
  ): void {
    this.#subscription = new CommitQueue(listener)
    this.#subscribedFromOffset = fromOffset
  }

  /** Why all commands are currently rejected, or null if the state machine is serving. */
  get rejection(): Rejection | null {
    return this.#rejection ?? this.#log.rejection()
  }

  /** The number of requests that wait for a reply or a commit. */
  get pendingCount(): number {
    return this.#requests.count
  }

  /**
   * Replays the log and starts serving. If the replay fails, the state machine is unloaded.
   * @throws ReplayError if a record cannot be applied
   * @throws TruncatedLogError if the start of the log is missing
   */
  async start(): Promise<void> {
    let byteLength = 0
    try {
      await this.#log.replay((batch) => {
        if (this.#isClosed) return
        byteLength += batch.length
        this.#replay(batch)
      }, this.#options.sliceBytes)
      const { startOffset } = this.#log
      if (!this.#isClosed && this.#machine.isComplete?.(startOffset) === false)
        throw new TruncatedLogError(startOffset)
    } catch (error) {
      if (error instanceof CodecNotLoadedError) this.#stop('loading')
      else this.#unload(error instanceof TruncatedLogError ? 'truncated' : 'unavailable')
      throw error
    }
    if (this.#isClosed) return
    this.#stateEndOffset = this.#log.endOffset
    this.#checkpoints?.onLoaded(byteLength)
    this.#log.onCommit(() => this.#onCommit())
    this.#rejection = null
    // No callback was registered during the replay, so a leader change may have gone unnoticed.
    if (this.#checkAvailability() === 'not-leader') return
    this.#subscription?.onCommitted(this.#log.highWatermark)
    this.#runGuarded(() => this.#execute(this.#machine.resume(this.#context())))
    this.#flush()
  }

  #replay(batch: Buffer): void {
    try {
      visitEventBatch(batch, this.#options.codec, this.#visitor)
    } catch (error) {
      if (error instanceof AssertionError || error instanceof CodecNotLoadedError) throw error
      throw new ReplayError(batchBaseOffset(batch, 0), error)
    }
    const endOffset = batchNextOffset(batch, 0)
    if (endOffset <= this.#subscribedFromOffset) return
    const events: Event[] = []
    const event = (decoded: Event) => void events.push(decoded)
    // The listener's position can be inside the batch, if a checkpoint slice follows the events that it has
    // received.
    const visitor = { event, eventInTransaction: event, marker: () => {} }
    visitEventBatch(batch, this.#options.codec, visitor, this.#subscribedFromOffset)
    this.#subscription?.add(events, endOffset)
  }

  /**
   * Runs a command immediately, and resolves when its reply is available and committed. The runtime does not
   * retain the command while the reply is deferred.
   */
  submit(command: Command, caller: Caller<Command> | null = null): Promise<Reply | Rejected> {
    const rejection = this.#checkAvailability()
    if (rejection !== null) return Promise.resolve({ rejected: rejection })
    if (this.#machine.isOverloaded?.(command) === true) return Promise.resolve({ rejected: 'overloaded' })
    return new Promise((resolve) => {
      const requestId = this.#requests.register(resolve, caller?.client ?? null)
      if (requestId === null) return resolve({ rejected: 'overloaded' })
      this.#decide(command, requestId)
      if (caller !== null && this.#requests.isAwaitingReply(requestId))
        this.#watchDisconnect(caller, requestId)
    })
  }

  #watchDisconnect(caller: Caller<Command>, requestId: number): void {
    const unsubscribe = caller.onClose(() => this.#onDisconnect(caller, requestId))
    this.#requests.onComplete(requestId, unsubscribe)
  }

  #onDisconnect(caller: Caller<Command>, requestId: number): void {
    if (!this.#requests.isAwaitingReply(requestId)) return
    if (this.#checkAvailability() === null)
      this.#decide(caller.disconnectCommand(requestId), TIMER_REQUEST_ID)
    else this.#environment.setTimer(RETRY_MS, () => this.#onDisconnect(caller, requestId))
  }

  /**
   * Runs a linearizable read without writing to the log. The reply reflects committed state, and no other
   * leader had newer state when the query arrived (see `PendingRequests`).
   */
  query(query: Query): Promise<Reply | Rejected> {
    return this.#runRequest((requestId) =>
      this.#reply(requestId, this.#machine.query!(query, this.#context())),
    )
  }

  /** Registers a request that is not a command and passes its ID to `handle`, or rejects the request. */
  #runRequest(handle: (requestId: number) => void): Promise<Reply | Rejected> {
    const rejection = this.#checkAvailability()
    if (rejection !== null) return Promise.resolve({ rejected: rejection })
    return new Promise((resolve) => {
      const requestId = this.#requests.register(resolve, null)
      if (requestId === null) return resolve({ rejected: 'overloaded' })
      this.#runGuarded(() => handle(requestId))
    })
  }

  /** Reads the time and the sources of randomness for one decision. */
  #context(): DecisionContext {
    const environment = this.#environment
    return {
      wallMs: environment.wallMs(),
      expiryMs: () => expiryMs(environment),
      monotonicMs: environment.monotonicMs(),
      uniqueId: () => uuidToString(uuidFromRandom(environment.randomBytes(16))),
      random: () => environment.random(),
    }
  }

  /**
   * Commits or aborts a producer's transaction in the state machine and appends the transaction marker.
   * Resolves to null once the marker is committed (E12).
   */
  endTransaction(
    producer: ProducerIdentity,
    coordinatorEpoch: number,
    isCommit: boolean,
  ): Promise<Rejected | null> {
    return this.#runRequest((requestId) => {
      const marker = encodeEndTransactionMarker({
        committed: isCommit,
        coordinatorEpoch,
        producerId: producer.id,
        producerEpoch: producer.epoch,
        timestamp: this.#environment.wallMs(),
      })
      this.#machine.endTransaction?.(producer.id, isCommit)
      if (this.#appendNow([marker])) this.#reply(requestId, null as Reply)
    }) as Promise<Rejected | null>
  }

  /**
   * Unloads the state machine so that it is rebuilt from its log. Used after derived state, such as its
   * timers, was lost.
   */
  restart(): void {
    this.#unload('unavailable')
  }

  /**
   * Stops the state machine: appends buffered events if the log is still writable, cancels timers and rejects
   * pending requests.
   */
  close(rejection: Rejection = 'not-leader'): void {
    if (!this.#isClosed && this.rejection === null) this.#flush()
    this.#stop(rejection)
  }

  #stop(rejection: Rejection): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#rejection = rejection
    this.#timers.close()
    this.#checkpointTimer?.cancel()
    this.#effects.clear()
    this.#subscription?.clear()
    this.#requests.rejectAll(rejection)
  }

  #unload(rejection: Rejection): void {
    if (this.#isClosed) return
    this.#stop(rejection)
    this.#options.onUnloaded?.(rejection)
  }

  /**
   * Returns why requests must be rejected, or null if the log is writable. Unloads the state machine if the
   * leadership was lost.
   */
  #checkAvailability(): Rejection | null {
    if (this.#rejection !== null) return this.#rejection
    const rejection = this.#log.rejection()
    if (rejection === 'not-leader') this.#unload(rejection)
    return rejection
  }

  #decide(command: Command, requestId: number): void {
    this.#runGuarded(() => this.#execute(this.#machine.decide(command, requestId, this.#context())))
  }

  /**
   * Runs `work` and unloads the state machine if it throws. An unexpected error, possibly caused by a
   * client's command, may leave the state half updated, so the state is rebuilt from the log. An
   * AssertionError is rethrown as fatal.
   */
  #runGuarded(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#options.logger.error(
        'internal error in a coordinator or service; reloading state',
        errorFields(error),
      )
      this.#unload('unavailable')
    }
  }

  #execute(decision: HostedDecision<Command, Event, Reply, Effect>): void {
    const wallMs = this.#environment.wallMs()
    let steps: HostedDecision<Command, Event, Reply, Effect>[] = []
    let unstagedCount = 0
    for (let step = decision; ; ) {
      // Apply before appending: an event that throws must not reach the log, or every replay would fail on
      // it.
      this.#apply(step, this.#stateEndOffset + unstagedCount)
      unstagedCount += step.events.length
      steps.push(step)
      const byteLength = step.producer === undefined ? this.#batcher.write(step.events, wallMs) : 0
      const { next, endsAtomicGroup = next === undefined } = step
      if (endsAtomicGroup) {
        if (!this.#stageEvents(steps)) return
        for (const staged of steps) this.#dispatch(staged)
        steps = []
        unstagedCount = 0
      }
      if (next === undefined || this.#isClosed) return
      step = next(endsAtomicGroup ? 0 : byteLength)
    }
  }

  #apply({ events, producer }: HostedDecision<Command, Event, Reply, Effect>, baseOffset: number): void {
    let offset = baseOffset
    for (const event of events) {
      if (producer === undefined) this.#machine.apply(event, offset++)
      else this.#machine.applyInTransaction?.(event, producer.id)
    }
  }

  /** Sets a decision's timers, and queues its replies and effects until the decision is committed. */
  #dispatch(decision: HostedDecision<Command, Event, Reply, Effect>): void {
    for (const { requestId, reply, isVolatile } of decision.replies)
      this.#reply(requestId, reply, isVolatile === true ? null : this.#stateEndOffset)
    for (const change of decision.timers) this.#timers.set(change)
    if (decision.effects === undefined || decision.effects.length === 0) return
    for (const effect of decision.effects) this.#effects.add(effect, this.#stateEndOffset)
    this.#effects.onCommitted(this.#log.highWatermark)
  }

  #reply(requestId: number, reply: Reply, endOffset: number | null = this.#stateEndOffset): void {
    this.#requests.reply(requestId, reply, endOffset)
  }

  /**
   * Queues the events for the append at the end of the event loop iteration. Transactional events are
   * appended immediately. Returns false if the state machine was unloaded.
   */
  #stageEvents(steps: readonly HostedDecision<Command, Event, Reply, Effect>[]): boolean {
    const { producer } = steps[0]!
    const events = steps.length === 1 ? steps[0]!.events : steps.flatMap((step) => step.events)
    if (events.length === 0) return true
    if (producer !== undefined) {
      const batches = new EventBatcher(this.#options.codec, this.#options.batchBytesMax, producer)
      batches.add(events, this.#environment.wallMs())
      if (!this.#appendNow(batches.drain())) return false
    } else {
      const isFirst = this.#batcher.isEmpty
      this.#batcher.endDecision()
      this.#stateEndOffset += events.length
      if (isFirst) this.#environment.defer(() => this.#flush())
    }
    this.#subscription?.add(events, this.#stateEndOffset)
    this.#subscription?.onCommitted(this.#log.highWatermark)
    return !this.#isClosed
  }

  #appendNow(batches: readonly Buffer[]): boolean {
    if (!this.#flush()) return false
    const endOffset = this.#append(batches)
    if (endOffset !== null) this.#stateEndOffset = endOffset
    return endOffset !== null
  }

  /**
   * Appends the buffered events, with the next checkpoint slice if one is due. Returns false if the state
   * machine was unloaded.
   */
  #flush(isCheckpointStep = false): boolean {
    if (this.#isClosed || (this.#batcher.isEmpty && !isCheckpointStep)) return !this.#isClosed
    if (this.#checkpoints !== null) {
      const wallMs = this.#environment.wallMs()
      const sliceEnd = this.#checkpoints.appendSlice(this.#batcher, this.#stateEndOffset, wallMs)
      // A checkpoint changes no state, but the listener must learn where the log ends.
      if (sliceEnd > this.#stateEndOffset) this.#subscription?.add([], sliceEnd)
      this.#stateEndOffset = sliceEnd
      if (this.#checkpoints.needsIdleSlices) this.#scheduleCheckpointStep()
    }
    const expected = this.#stateEndOffset
    const endOffset = this.#append(this.#batcher.drain())
    if (endOffset === null) return false
    if (endOffset !== expected) {
      // Pending replies and effects would wait for the wrong offsets.
      this.#options.logger.error(
        'unexpected write to the log of a coordinator or built-in service; reloading it',
        {
          expected,
          endOffset,
        },
      )
      this.#unload('unavailable')
      return false
    }
    this.#releaseCommitted()
    return !this.#isClosed
  }

  #scheduleCheckpointStep(): void {
    this.#checkpointTimer ??= this.#environment.setTimer(CHECKPOINT_STEP_MS, () => {
      this.#checkpointTimer = null
      if (this.#checkAvailability() === null) this.#flush(true)
    })
  }

  /**
   * Appends batches and returns the log end offset. If the append fails, the state is ahead of the log, so
   * this unloads the state machine and returns null.
   */
  #append(batches: readonly Buffer[]): number | null {
    try {
      let endOffset = this.#log.endOffset
      for (const batch of batches) endOffset = this.#log.append(batch)
      return endOffset
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // A leader change between a decision and its append is normal. The pending requests are rejected and
      // can be retried.
      const level = error instanceof LeadershipLostError ? 'debug' : 'error'
      this.#options.logger[level]('coordinator or service unloaded: its log append failed', {
        error: String(error),
      })
      this.#unload('unavailable')
      return null
    }
  }

  /**
   * Releases the events, replies and effects that the high watermark covers. Advances the log start offset if
   * a checkpoint is committed.
   */
  #releaseCommitted(): void {
    const { highWatermark } = this.#log
    // The storage layer calls this method and would mistake an exception for a disk error.
    this.#runGuarded(() => {
      this.#subscription?.onCommitted(highWatermark)
      this.#requests.onCommitted(highWatermark)
      this.#effects.onCommitted(highWatermark)
    })
    const startOffset = this.#checkpoints?.onCommitted(highWatermark) ?? null
    if (startOffset !== null) this.#log.advanceStart(startOffset)
  }

  #onCommit(): void {
    if (this.#isClosed) return
    this.#releaseCommitted()
    if (this.#log.rejection() === 'not-leader') this.#unload('not-leader')
  }

  #onTimer(key: string, command: Command): void {
    const canRun = this.#checkAvailability() === null && this.#machine.isOverloaded?.(command) !== true
    if (canRun) this.#decide(command, TIMER_REQUEST_ID)
    else if (!this.#isClosed) this.#timers.set({ key, delayMs: RETRY_MS, command })
  }
}
