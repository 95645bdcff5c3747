import type { Environment, Timer } from './environment.ts'

type Timers = Pick<Environment, 'setTimer'>

/** The part of `AbortSignal` that `sleep` uses. */
interface AbortSource {
  readonly aborted: boolean
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/** Resolves after `delayMs`, or as soon as `signal` is aborted. Never rejects. */
export function sleep(timers: Timers, delayMs: number, signal?: AbortSource): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve()
    const wake = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', wake)
      resolve()
    }
    const timer = timers.setTimer(delayMs, wake)
    signal?.addEventListener('abort', wake)
  })
}

/** Settles as `work` does, or resolves to `fallback` after `timeoutMs`. A timeout does not cancel `work`. */
export function withTimeout<Result, Fallback>(
  timers: Timers,
  timeoutMs: number,
  work: Promise<Result>,
  fallback: Fallback,
): Promise<Result | Fallback> {
  return new Promise((resolve, reject) => {
    const timer = timers.setTimer(timeoutMs, () => resolve(fallback))
    const cancel = (): void => timer.cancel()
    work.then(cancel, cancel)
    work.then(resolve, reject)
  })
}

/**
 * A condition variable for one waiter. A `wake` without a waiter has no effect, so check your condition before
 * each wait.
 */
export class Wakeup {
  #resolve: (() => void) | null = null
  #timer: Timer | null = null

  /** Resolves at the next `wake`. */
  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  /** Resolves at the next `wake`, or after `timeoutMs`. */
  waitAtMost(timers: Timers, timeoutMs: number): Promise<void> {
    this.#timer = timers.setTimer(timeoutMs, () => this.wake())
    return this.wait()
  }

  wake(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#resolve?.()
    this.#resolve = null
  }
}

/**
 * Runs a function repeatedly, with a fixed delay between the end of one run and the start of the next. Runs
 * never overlap. The function must handle its own errors: an exception is uncaught and ends the task.
 */
export class PeriodicTask {
  readonly #timers: Timers
  readonly #intervalMs: number | (() => number)
  readonly #run: () => unknown
  #timer: Timer | null = null
  #state: 'stopped' | 'started' | 'closed' = 'stopped'
  #isRunning = false

  /**
   * Creates a stopped task. If `intervalMs` is a function, it is called before each wait. A constant interval
   * may be shortened by up to 10%, so that an idle process runs all its tasks in few wake-ups.
   */
  constructor(timers: Timers, intervalMs: number | (() => number), run: () => unknown) {
    this.#timers = timers
    this.#intervalMs = intervalMs
    this.#run = run
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  /** Schedules the first run after one interval. Has no effect if the task is already started, or closed. */
  start(): this {
    if (this.#state !== 'stopped') return this
    this.#state = 'started'
    if (!this.#isRunning) this.#schedule()
    return this
  }

  /** Cancels further runs until `start` is called again. A run in progress continues. */
  stop(): void {
    if (this.#state === 'started') this.#state = 'stopped'
    this.#timer?.cancel()
  }

  /** Cancels further runs permanently. A run in progress continues. */
  close(): void {
    this.stop()
    this.#state = 'closed'
  }

  readonly #schedule = (): void => {
    this.#isRunning = false
    if (this.#state !== 'started') return
    const delayMs = typeof this.#intervalMs === 'number' ? this.#intervalMs : this.#intervalMs()
    this.#timer = this.#timers.setTimer(delayMs, this.#fire, typeof this.#intervalMs === 'number')
  }

  readonly #fire = (): void => {
    this.#isRunning = true
    const result = this.#run()
    if (result instanceof Promise) void result.then(this.#schedule)
    else this.#schedule()
  }
}
