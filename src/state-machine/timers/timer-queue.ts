import { assert } from '../../base/assert.ts'
import { calendarMs, type Environment } from '../../base/environment.ts'
import { SpilledTimers } from './spilled-timers.ts'
import type { TimerBlockStore } from './timer-block-store.ts'
import { TimerTable } from './timer-table.ts'
import { TimingWheel } from './timing-wheel.ts'

/** The wall-clock timers of one state machine instance. */
export interface TimerQueue {
  /**
   * Schedules a timer that fires at or after the calendar time `dueMs`. `id` is a safe integer chosen by
   * the state machine. Timers cannot be cancelled, so the machine must ignore obsolete IDs when they fire.
   */
  add(dueMs: number, id: number): void
}

/** Receives the notifications of a timer queue. The callbacks run asynchronously, never during `add`. */
export interface TimerListener {
  /**
   * Receives the IDs of up to 1,000 due timers, ordered by due time and then by insertion. Return false to
   * have them redelivered shortly.
   */
  onDue(ids: readonly number[]): boolean
  /**
   * Called if timers that were spilled to disk cannot be read back. The queue is now empty, and all pending
   * timers must be added again.
   */
  onLost(): void
}

/** A timer queue with the lifecycle methods that the state machine's host uses. */
export interface TimerQueueHandle extends TimerQueue {
  /** Starts firing timers. Call it once the state machine is loaded. */
  start(): void
  /** Discards all timers. Call it when the state machine is unloaded. */
  close(): void
  readonly pending: number
}

const DUE_IDS_MAX = 1_000
const RETRY_MS = 100
/** The latest due time that a JavaScript number represents exactly. */
const DUE_MS_MAX = Number.MAX_SAFE_INTEGER

interface WheelTimerQueueOptions {
  readonly listener: TimerListener
  readonly environment: Environment
  readonly blocks: TimerBlockStore | null
  /** Called when the queue may need to be polled earlier than `waitMs` last reported. */
  onReschedule(): void
  onLost(): void
  onClose(): void
}

/**
 * A timer queue backed by timing wheels and polled by `TimerService`. It allocates no wheel until the first
 * timer is added.
 */
export class WheelTimerQueue implements TimerQueueHandle {
  readonly #options: WheelTimerQueueOptions
  #rows = new TimerTable()
  /**
   * The first wheel follows the wall clock. A timer that is earlier than that wheel's time (because it is
   * overdue, or the clock jumped backward) goes to an extra wheel that starts at zero. All timers in a wheel
   * are due before those in the preceding wheels.
   */
  #wheels: TimingWheel[] = []
  #spilled: SpilledTimers | null = null
  /** Due timers that were removed from the wheels and that the listener has not accepted yet. */
  #dueIds: readonly number[] | null = null
  /** The monotonic time at which to redeliver `#dueIds`. */
  #retryAtMs = 0
  /** The earliest wall-clock time at which the queue may have work. */
  #nextMs = Number.POSITIVE_INFINITY
  #isMemoryOnly: boolean
  #isStarted = false
  #isClosed = false

  constructor(options: WheelTimerQueueOptions) {
    this.#options = options
    this.#isMemoryOnly = options.blocks === null
  }

  get pending(): number {
    let count = (this.#spilled?.count ?? 0) + (this.#dueIds?.length ?? 0)
    for (const wheel of this.#wheels) count += wheel.count
    return count
  }

  add(dueMs: number, id: number): void {
    assert(
      Number.isSafeInteger(id) && !Number.isNaN(dueMs),
      'a timer must have a valid due time and a safe integer id',
    )
    if (this.#isClosed) return
    const roundedMs = Math.min(DUE_MS_MAX, Math.max(0, Math.ceil(dueMs)))
    const wheel = this.#wheelFor(roundedMs)
    wheel.add(roundedMs, id)
    if (wheel.hasFullBlock) this.#spilled?.transfer()
    if (roundedMs >= this.#nextMs) return
    this.#nextMs = roundedMs
    if (this.#isStarted) this.#options.onReschedule()
  }

  start(): void {
    this.#isStarted = true
    this.#options.onReschedule()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#clear()
    this.#options.onClose()
  }

  /**
   * Returns the time until the next `poll` is needed, or infinity if the queue is idle until it calls
   * `onReschedule`.
   */
  waitMs(wallMs: number, monotonicMs: number): number {
    if (!this.#isStarted) return Number.POSITIVE_INFINITY
    return this.#dueIds === null ? this.#nextMs - wallMs : this.#retryAtMs - monotonicMs
  }

  /** Does a bounded amount of work and delivers at most one batch of due timers to the listener. */
  poll(): void {
    const { environment, listener } = this.#options
    this.#spilled?.transfer()
    this.#dueIds ??= this.#takeDue(calendarMs(environment))
    if (this.#dueIds === null) return
    if (listener.onDue(this.#dueIds)) this.#dueIds = null
    else this.#retryAtMs = environment.monotonicMs() + RETRY_MS
  }

  #takeDue(wallMs: number): readonly number[] | null {
    const ids: number[] = []
    while (this.#wheels.length > 0) {
      const wheel = this.#wheels.at(-1)!
      const isFirst = this.#wheels.length === 1
      const untilMs =
        isFirst && this.#spilled !== null ? Math.min(wallMs, this.#spilled.loadedUntilMs) : wallMs
      // The wheel has more work, which the next poll continues.
      if (!wheel.takeDue(untilMs, ids, DUE_IDS_MAX)) break
      if (isFirst || wheel.count > 0) {
        this.#updateNextMs()
        break
      }
      this.#wheels.pop()
    }
    return ids.length > 0 ? ids : null
  }

  #updateNextMs(): void {
    const nextMs = this.#wheels.at(-1)!.nextMs
    const isWaitingForDisk =
      this.#spilled !== null && this.#wheels.length === 1 && nextMs > this.#spilled.loadedUntilMs
    this.#nextMs = Math.min(
      isWaitingForDisk ? Number.POSITIVE_INFINITY : nextMs,
      this.#spilled?.wakeMs ?? Number.POSITIVE_INFINITY,
    )
  }

  #wheelFor(dueMs: number): TimingWheel {
    if (this.#wheels.length === 0) {
      const first = new TimingWheel(this.#rows, calendarMs(this.#options.environment))
      this.#wheels.push(first)
      if (!this.#isMemoryOnly) this.#spilled = this.#createSpilledTimers(first)
    }
    for (const wheel of this.#wheels) if (wheel.nowMs <= dueMs) return wheel
    const overdueWheel = new TimingWheel(this.#rows, 0)
    this.#wheels.push(overdueWheel)
    return overdueWheel
  }

  #createSpilledTimers(wheel: TimingWheel): SpilledTimers {
    const { environment, blocks } = this.#options
    return new SpilledTimers({
      wheel,
      blocks: blocks!,
      environment,
      onTransferred: () => {
        this.#updateNextMs()
        this.#options.onReschedule()
      },
      onLost: () => this.#onSpillLost(),
    })
  }

  /**
   * Discards all timers and disables spilling, because a disk that lost timers once is likely to lose them
   * again.
   */
  #onSpillLost(): void {
    this.#isMemoryOnly = true
    this.#clear()
    this.#options.onLost()
    this.#options.listener.onLost()
  }

  #clear(): void {
    this.#spilled?.close()
    this.#spilled = null
    this.#rows = new TimerTable()
    this.#wheels = []
    this.#dueIds = null
    this.#nextMs = Number.POSITIVE_INFINITY
  }
}
