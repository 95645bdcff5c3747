import { AssertionError } from '../base/assert.ts'
import type { Environment, Timer } from '../base/environment.ts'
import { errorFields, type Logger } from '../base/logger.ts'
import type { CommitQueue } from './commit-queue.ts'
import { EventBatcher } from './event-batcher.ts'
import type { HostedDecision, HostedMachine } from './hosted-machine.ts'
import { LeadershipLostError, type MachineLog } from './machine-log.ts'
import { RollingCheckpoint } from './rolling-checkpoint.ts'
import { type EventCodec, SHARED_BATCH_BYTES_MAX } from './state-machine.ts'

/** A state machine's log, and how its events are stored there. */
export interface LogSettings<Event> {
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
}

interface EventWriterOptions<Event> extends LogSettings<Event> {
  readonly machine: HostedMachine<unknown, Event, unknown, unknown>
  /** Receives the events of each decision, with their end offset. */
  readonly subscription: CommitQueue<readonly Event[]> | null
  isWritable(): boolean
  onAppended(): void
  /** Called if the state no longer matches the log. Must unload the state machine and close the writer. */
  onFailed(): void
}

const CHECKPOINT_STEP_MS = 20
/** After this many decisions that overlapped with no other, waiting for more is unlikely to save an fsync. */
const SOLITARY_DECISIONS_MIN = 16
const RESOLVED = Promise.resolve()

/**
 * Writes a state machine's events and checkpoints to its log. All events of one event loop iteration are
 * appended together, so concurrent clients share one batch and one fsync (group commit). While decisions
 * arrive one at a time, each is appended in a microtask. Its disk write then starts an iteration earlier.
 */
export class EventWriter<Event> {
  readonly #options: EventWriterOptions<Event>
  /** The events of the current event loop iteration, which are applied but not yet appended. */
  readonly #batcher: EventBatcher<Event>
  /**
   * Writes snapshots of the state into the state machine's log. Null if the state machine does not support
   * checkpoints.
   */
  readonly #checkpoints: RollingCheckpoint<Event> | null
  #checkpointTimer: Timer | null = null
  #endOffset = 0
  /** The number of consecutive decisions that found all earlier events committed. */
  #solitaryCount = 0
  #isClosed = false

  constructor(options: EventWriterOptions<Event>) {
    const { machine, codec, sliceBytes = SHARED_BATCH_BYTES_MAX } = options
    this.#options = options
    this.#batcher = new EventBatcher(codec, options.batchBytesMax, null, machine.isAtomic, sliceBytes)
    const onError = (error: unknown) =>
      options.logger.error('failed to checkpoint coordinator or service state', errorFields(error))
    const checkpoint = machine.checkpoint?.bind(machine)
    this.#checkpoints = checkpoint
      ? new RollingCheckpoint(checkpoint, onError, machine.checkpointSizes, () => machine.storedValueBytes)
      : null
  }

  /** The end offset that the log will have once all applied events are appended. */
  get endOffset(): number {
    return this.#endOffset
  }

  /** Starts at the end of the log, after a replay of `byteLength` bytes. */
  onLoaded(byteLength: number): void {
    this.#endOffset = this.#options.log.endOffset
    this.#checkpoints?.onLoaded(byteLength)
  }

  /** Encodes one step's events for the next `stage` call. Returns the size of all such steps, in bytes. */
  encode(events: readonly Event[], wallMs: number): number {
    return this.#batcher.write(events, wallMs)
  }

  /**
   * Queues the events for the append at the end of the event loop iteration. Transactional events are
   * appended immediately. Returns false if the state machine was unloaded.
   */
  stage(steps: readonly HostedDecision<unknown, Event, unknown, unknown>[]): boolean {
    const { producer } = steps[0]!
    const events = steps.length === 1 ? steps[0]!.events : steps.flatMap((step) => step.events)
    if (events.length === 0) return true
    if (producer !== undefined) {
      const batches = new EventBatcher(this.#options.codec, this.#options.batchBytesMax, producer)
      batches.add(events, this.#options.environment.wallMs())
      if (!this.appendNow(batches.drain())) return false
    } else {
      const isFirst = this.#batcher.isEmpty
      this.#batcher.endDecision()
      this.#solitaryCount = this.#options.log.highWatermark >= this.#endOffset ? this.#solitaryCount + 1 : 0
      this.#endOffset += events.length
      if (this.#solitaryCount > SOLITARY_DECISIONS_MIN) void RESOLVED.then(this.#flushStaged)
      else if (isFirst) this.#options.environment.defer(this.#flushStaged)
    }
    this.#options.subscription?.add(events, this.#endOffset)
    this.#options.subscription?.onCommitted(this.#options.log.highWatermark)
    return !this.#isClosed
  }

  readonly #flushStaged = (): void => void this.flush()

  /** Appends encoded batches after the buffered events. Returns false if the state machine was unloaded. */
  appendNow(batches: readonly Buffer[]): boolean {
    if (!this.flush()) return false
    const endOffset = this.#append(batches)
    if (endOffset !== null) this.#endOffset = endOffset
    return endOffset !== null
  }

  /**
   * Appends the buffered events, with the next checkpoint slice if one is due. Returns false if the state
   * machine was unloaded.
   */
  flush(isCheckpointStep = false): boolean {
    if (this.#isClosed || (this.#batcher.isEmpty && !isCheckpointStep)) return !this.#isClosed
    if (this.#checkpoints !== null) {
      const wallMs = this.#options.environment.wallMs()
      const sliceEnd = this.#checkpoints.appendSlice(this.#batcher, this.#endOffset, wallMs)
      // A checkpoint changes no state, but the listener must learn where the log ends.
      if (sliceEnd > this.#endOffset) this.#options.subscription?.add([], sliceEnd)
      this.#endOffset = sliceEnd
      if (this.#checkpoints.needsIdleSlices) this.#scheduleCheckpointStep()
    }
    const expected = this.#endOffset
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
      this.#options.onFailed()
      return false
    }
    this.#options.onAppended()
    return !this.#isClosed
  }

  /** Starts a checkpoint that lets the log be trimmed to at least `offset`, unless one has started. */
  checkpoint(offset: number): void {
    if (offset <= this.#options.log.startOffset || offset > this.#endOffset) return
    this.#checkpoints?.request(offset)
    this.#scheduleCheckpointStep()
  }

  #scheduleCheckpointStep(): void {
    this.#checkpointTimer ??= this.#options.environment.setTimer(CHECKPOINT_STEP_MS, () => {
      this.#checkpointTimer = null
      if (this.#options.isWritable()) this.flush(true)
    })
  }

  /**
   * Appends batches and returns the log end offset. If the append fails, the state is ahead of the log, so
   * this unloads the state machine and returns null.
   */
  #append(batches: readonly Buffer[]): number | null {
    try {
      let endOffset = this.#options.log.endOffset
      for (const batch of batches) endOffset = this.#options.log.append(batch)
      return endOffset
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // A leader change between a decision and its append is normal. The pending requests are rejected and
      // can be retried.
      const level = error instanceof LeadershipLostError ? 'debug' : 'error'
      this.#options.logger[level]('coordinator or service unloaded: its log append failed', {
        error: String(error),
      })
      this.#options.onFailed()
      return null
    }
  }

  /** Advances the log start offset if a checkpoint is committed. */
  onCommitted(highWatermark: number): void {
    const startOffset = this.#checkpoints?.onCommitted(highWatermark) ?? null
    if (startOffset !== null) this.#options.log.advanceStart(startOffset)
  }

  close(): void {
    this.#isClosed = true
    this.#checkpointTimer?.cancel()
  }
}
