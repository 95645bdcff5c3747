import { AssertionError } from '../base/assert.ts'
import { type Environment, expiryMs } from '../base/environment.ts'
import { errorFields } from '../base/logger.ts'
import type { PoolLimits } from '../base/memory-pool.ts'
import type { RoundRobin } from '../base/round-robin.ts'
import { uuidFromRandom, uuidToString } from '../base/uuid.ts'
import { encodeEndTransactionMarker } from '../protocol/control-record.ts'
import { batchNextOffset } from '../protocol/record-batch.ts'
import { CommitQueue } from './commit-queue.ts'
import type { ProducerIdentity } from './event-batcher.ts'
import { EventWriter, type LogSettings } from './event-writer.ts'
import type { Caller, HostedDecision, HostedMachine } from './hosted-machine.ts'
import { decodeEvents, replayBatch } from './log-replay.ts'
import { type MachineLog, TruncatedLogError } from './machine-log.ts'
import { MachineTimers } from './machine-timers.ts'
import { type OverloadCounts, PendingRequests, type Rejected } from './pending-requests.ts'
import { CodecNotLoadedError, type DecisionContext, type Rejection } from './state-machine.ts'

/** The settings of a `CommandProcessor` that stay the same when its state machine is reloaded. */
export interface ProcessorSettings<Event> extends LogSettings<Event> {
  /**
   * The maximum number of requests that wait for a reply or a commit. One client may use an eighth. Further
   * requests are rejected as 'overloaded'.
   */
  readonly pendingMax?: number
  /** The percentage that a user may take of the pending requests that other users leave free. Default: 100. */
  readonly userPercent?: PoolLimits['userPercent'] | undefined
  /** The counters to increment when a request is rejected as 'overloaded'. */
  readonly overloads?: OverloadCounts
  /**
   * How long a reply may wait for its commit. The request is then rejected as 'unavailable', and its outcome
   * is unknown.
   */
  readonly commitTimeoutMs?: number | undefined
  /** Runs the timers that have a `queue`. Set it to let several state machines share one time slice. */
  readonly steps?: RoundRobin
  /**
   * `listener` synchronously receives the events of each committed decision, in log order and before the
   * decision's replies are sent, even if the request has timed out. `endOffset` is the offset after the
   * events. It also receives the replayed events at or after `fromOffset`, which is called on every load.
   */
  readonly commitSubscription?: {
    readonly fromOffset: () => number
    readonly listener: (events: readonly Event[], endOffset: number) => void
  }
}

interface CommandProcessorOptions<Command, Event, Reply, Effect, Query> extends ProcessorSettings<Event> {
  readonly machine: HostedMachine<Command, Event, Reply, Effect, Query>
  /** Performs or starts a side effect of a committed decision. Called synchronously, in decision order. */
  readonly onEffect?: ((effect: Effect) => void) | undefined
  /** Called once if the state machine is unloaded for any reason other than `close()`. */
  readonly onUnloaded?: (rejection: Rejection) => void
}

const PENDING_REQUESTS_MAX = 100_000
const COMMIT_TIMEOUT_MS = 5_000
const RETRY_MS = 100
const TIMER_REQUEST_ID = -1

/**
 * Runs one state machine on a partition that this broker leads: replays the log, then handles commands one at
 * a time.
 *
 * The events of a command are applied before the next command runs. `EventWriter` appends them.
 *
 * A reply, even to a read, is sent only when the high watermark covers the state that it reflects, so a
 * failover cannot undo what a client has seen. If the leadership is lost, the state machine is unloaded and
 * pending requests are rejected.
 */
export class CommandProcessor<Command, Event, Reply, Effect = never, Query = never> {
  readonly #machine: HostedMachine<Command, Event, Reply, Effect, Query>
  readonly #options: CommandProcessorOptions<Command, Event, Reply, Effect, Query>
  readonly #log: MachineLog
  readonly #environment: Environment
  /** Why requests are rejected, or null while the state machine is serving. */
  #rejection: Rejection | null = 'loading'
  #isClosed = false
  readonly #writer: EventWriter<Event>
  readonly #requests: PendingRequests<Reply>
  readonly #effects: CommitQueue<Effect>
  readonly #timers: MachineTimers<Command>
  /** The events that `commitSubscription` receives once they are committed. */
  readonly #subscription: CommitQueue<readonly Event[]> | null

  constructor(options: CommandProcessorOptions<Command, Event, Reply, Effect, Query>) {
    const { machine, commitSubscription, environment, onEffect = () => {} } = options
    this.#machine = machine
    this.#options = options
    this.#log = options.log
    this.#environment = environment
    this.#requests = new PendingRequests({
      environment,
      log: this.#log,
      pendingMax: options.pendingMax ?? PENDING_REQUESTS_MAX,
      userPercent: options.userPercent,
      commitTimeoutMs: options.commitTimeoutMs ?? COMMIT_TIMEOUT_MS,
      overloads: options.overloads ?? { queue: 0, share: 0 },
    })
    this.#effects = new CommitQueue(onEffect)
    this.#timers = new MachineTimers(
      environment,
      (key, command) => this.#onTimer(key, command),
      options.steps,
    )
    this.#subscription = commitSubscription ? new CommitQueue(commitSubscription.listener) : null
    this.#writer = new EventWriter({
      ...options,
      subscription: this.#subscription,
      isWritable: () => this.#checkAvailability() === null,
      onAppended: () => this.#releaseCommitted(),
      onFailed: () => this.#unload('unavailable'),
    })
  }

  /** Why all commands are currently rejected, or null if the state machine is serving. */
  get rejection(): Rejection | null {
    return this.#rejection ?? this.#log.rejection()
  }

  /** Whether the replay has finished and the state machine has not been unloaded since. */
  get isLoaded(): boolean {
    return this.#rejection === null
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
    const { codec, commitSubscription } = this.#options
    const subscribedFrom = commitSubscription?.fromOffset() ?? Number.POSITIVE_INFINITY
    let byteLength = 0
    try {
      await this.#log.replay((batch) => {
        if (this.#isClosed) return
        byteLength += batch.length
        replayBatch(batch, codec, this.#machine)
        const endOffset = batchNextOffset(batch, 0)
        // The listener's position can be inside the batch, if a checkpoint slice follows its last events.
        if (endOffset > subscribedFrom)
          this.#subscription?.add(decodeEvents(batch, codec, subscribedFrom), endOffset)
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
    this.#writer.onLoaded(byteLength)
    this.#log.onCommit(() => this.#onCommit())
    this.#rejection = null
    // No callback was registered during the replay, so a leader change may have gone unnoticed.
    if (this.#checkAvailability() === 'not-leader') return
    this.#subscription?.onCommitted(this.#log.highWatermark)
    this.#runGuarded(() => this.#execute(this.#machine.resume(this.#context())))
    this.#writer.flush()
  }

  /**
   * Runs a command immediately, and resolves when its reply is available and committed. The processor does
   * not retain the command while the reply is deferred.
   */
  submit(command: Command, caller: Caller<Command> | null = null): Promise<Reply | Rejected> {
    const rejection = this.#isStoppedByFence(command) ? 'write-fenced' : this.#checkAvailability()
    if (rejection !== null) return Promise.resolve({ rejected: rejection })
    if (this.#machine.isOverloaded?.(command) === true) return Promise.resolve({ rejected: 'overloaded' })
    if (this.#log.isOutOfSpace && this.#machine.needsDiskSpace?.(command))
      return Promise.resolve({ rejected: 'unavailable' })
    return new Promise((resolve) => {
      const requestId = this.#requests.register(
        resolve,
        caller?.client ?? null,
        this.#machine.userOf?.(command),
      )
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
    return this.#runRequest(
      (requestId) => this.#reply(requestId, this.#machine.query!(query, this.#context())),
      this.#machine.userOf?.(query),
    )
  }

  /** Registers a request that is not a command and passes its ID to `handle`, or rejects the request. */
  #runRequest(handle: (requestId: number) => void, user?: string): Promise<Reply | Rejected> {
    const rejection = this.#checkAvailability()
    if (rejection !== null) return Promise.resolve({ rejected: rejection })
    return new Promise((resolve) => {
      const requestId = this.#requests.register(resolve, null, user)
      if (requestId === null) return resolve({ rejected: 'overloaded' })
      this.#runGuarded(() => handle(requestId))
    })
  }

  /** Reads the time, the feature level and the sources of randomness for one decision. */
  #context(): DecisionContext {
    const environment = this.#environment
    return {
      wallMs: environment.wallMs(),
      leadMs: environment.leadMs?.() ?? 0,
      expiryMs: this.#expiryMs,
      monotonicMs: environment.monotonicMs(),
      featureLevel: this.#log.featureLevel,
      uniqueId: this.#uniqueId,
      random: this.#random,
    }
  }

  readonly #expiryMs = () => (this.#log.isRetentionHeld ? 0 : expiryMs(this.#environment))

  readonly #uniqueId = () => uuidToString(uuidFromRandom(this.#environment.randomBytes(16)))

  readonly #random = () => this.#environment.random()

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
      if (this.#writer.appendNow([marker])) this.#reply(requestId, null as Reply)
    }) as Promise<Rejected | null>
  }

  /** See `EventWriter.checkpoint`. Does nothing unless the state machine is serving. */
  checkpoint(offset: number): void {
    if (this.rejection === null) this.#writer.checkpoint(offset)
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
    if (!this.#isClosed && this.rejection === null) this.#writer.flush()
    this.#stop(rejection)
  }

  #stop(rejection: Rejection): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#rejection = rejection
    this.#timers.close()
    this.#writer.close()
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

  #isStoppedByFence(command: Command): boolean {
    if (this.#log.isWriteFenced !== true) return false
    return this.#machine.isStoppedByFence?.(command, this.#log.isFailingBack === true) === true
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
      this.#apply(step, this.#writer.endOffset + unstagedCount)
      unstagedCount += step.events.length
      steps.push(step)
      const byteLength = step.producer === undefined ? this.#writer.encode(step.events, wallMs) : 0
      const { next, endsAtomicGroup = next === undefined } = step
      if (endsAtomicGroup) {
        if (!this.#writer.stage(steps)) return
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
      this.#reply(requestId, reply, isVolatile === true ? null : this.#writer.endOffset)
    for (const change of decision.timers) this.#timers.set(change)
    if (decision.effects === undefined || decision.effects.length === 0) return
    for (const effect of decision.effects) this.#effects.add(effect, this.#writer.endOffset)
    this.#effects.onCommitted(this.#log.highWatermark)
  }

  #reply(requestId: number, reply: Reply, endOffset: number | null = this.#writer.endOffset): void {
    this.#requests.reply(requestId, reply, endOffset)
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
    this.#writer.onCommitted(highWatermark)
  }

  #onCommit(): void {
    if (this.#isClosed) return
    this.#releaseCommitted()
    if (this.#log.rejection() === 'not-leader') this.#unload('not-leader')
  }

  #onTimer(key: string, command: Command): void {
    if (this.#isStoppedByFence(command)) return
    const canRun = this.#checkAvailability() === null && this.#machine.isOverloaded?.(command) !== true
    if (canRun) this.#decide(command, TIMER_REQUEST_ID)
    else if (!this.#isClosed) this.#timers.set({ key, delayMs: RETRY_MS, command })
  }
}
