import { calendarMs, type Environment, type Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { ClockJumpDetector } from './clock-jump-detector.ts'
import type { TimerBlockStore } from './timer-block-store.ts'
import { type TimerListener, type TimerQueueHandle, WheelTimerQueue } from './timer-queue.ts'

/**
 * How often the wall clock is polled, because a forward jump raises no event. The slow interval applies if no
 * timer is due within a day.
 */
const POLL_INTERVAL_MS = 1_000
const SLOW_POLL_INTERVAL_MS = 60_000
const SLOW_POLL_THRESHOLD_MS = 24 * 60 * 60_000

interface TimerServiceOptions {
  readonly environment: Environment
  readonly logger: Logger
  /** The disk storage for far-future timers, or null to keep all timers in memory. */
  readonly blocks: TimerBlockStore | null
}

/**
 * Fires the wall-clock timers of all state machines on a broker. It uses one system timer, and none while
 * idle. Timers are not durable: a state machine adds its timers again each time it is loaded.
 */
export class TimerService {
  readonly #options: TimerServiceOptions
  readonly #queues = new Set<WheelTimerQueue>()
  readonly #jumpDetector = new ClockJumpDetector()
  #timer: Timer | null = null
  /** True if a call to `#reschedule` is already queued, or will follow the current poll. */
  #isReschedulePending = false
  #isClosed = false

  constructor(options: TimerServiceOptions) {
    this.#options = options
  }

  open(listener: TimerListener): TimerQueueHandle {
    const { environment, blocks, logger } = this.#options
    const queue: WheelTimerQueue = new WheelTimerQueue({
      listener,
      environment,
      blocks,
      onReschedule: () => this.#requestReschedule(),
      onLost: () =>
        logger.warn(
          'failed to read timers (such as due times of schedules and delayed records) from disk; rebuilding them',
        ),
      onClose: () => this.#queues.delete(queue),
    })
    this.#queues.add(queue)
    return queue
  }

  /** Closes all timer queues. Resolves when their disk I/O has finished. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const queue of [...this.#queues]) queue.close()
    await this.#options.blocks?.close()
  }

  /**
   * Reschedules the system timer once, at the end of the event loop iteration, however many timers were
   * added.
   */
  #requestReschedule(): void {
    if (this.#isReschedulePending) return
    this.#isReschedulePending = true
    this.#options.environment.defer(() => this.#reschedule())
  }

  #reschedule(): void {
    this.#isReschedulePending = false
    this.#timer?.cancel()
    this.#timer = null
    this.#checkClock()
    const waitMs = this.#waitMs()
    if (this.#isClosed || waitMs === Number.POSITIVE_INFINITY) return
    const intervalMs = waitMs > SLOW_POLL_THRESHOLD_MS ? SLOW_POLL_INTERVAL_MS : POLL_INTERVAL_MS
    this.#timer = this.#options.environment.setTimer(Math.min(Math.max(0, waitMs), intervalMs), () => {
      this.#isReschedulePending = true
      void this.#pollQueues()
    })
  }

  #checkClock(): void {
    const { environment, logger } = this.#options
    const jump = this.#jumpDetector.check({
      wallMs: calendarMs(environment),
      monotonicMs: environment.monotonicMs(),
    })
    if (jump !== null)
      logger.warn('the system clock jumped backward; schedules and delayed records will run later', {
        byMs: Math.round(jump.byMs),
      })
  }

  #waitMs(): number {
    const wallMs = calendarMs(this.#options.environment)
    const monotonicMs = this.#options.environment.monotonicMs()
    let waitMs = Number.POSITIVE_INFINITY
    for (const queue of this.#queues) waitMs = Math.min(waitMs, queue.waitMs(wallMs, monotonicMs))
    return waitMs
  }

  /** Polls the timer queues in rotation until none has due work. */
  async #pollQueues(): Promise<void> {
    const { environment } = this.#options
    const timeSlice = new TimeSlice(environment)
    while (this.#waitMs() <= 0) {
      for (const queue of [...this.#queues]) {
        if (queue.waitMs(calendarMs(environment), environment.monotonicMs()) <= 0) queue.poll()
        if (timeSlice.isExpired) await timeSlice.next()
      }
    }
    this.#reschedule()
  }
}
