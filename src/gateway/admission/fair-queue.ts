import type { Environment } from '../../base/environment.ts'

/** The run time that all active per-user request queues share in each event loop iteration. */
const ITERATION_BUDGET_MS = 1
/**
 * The run time per iteration of a queue that has the broker to itself. Requests that go through each step together
 * find its code in the CPU caches, and share commands and writes.
 */
const SOLE_BUDGET_MS = 5
/**
 * The maximum work units that all active queues may start in one event loop iteration, however cheap their
 * earlier work was.
 */
const ITERATION_UNITS_MAX = 1_000
/**
 * The maximum time debt of a queue. A longer overrun was probably caused by garbage collection or a module
 * load, and is not charged.
 */
const DEBT_MS_MAX = 20
/**
 * The maximum unused time that a queue accumulates. This credit keeps one slow time slice from delaying a
 * user with little traffic.
 */
const CREDIT_MS_MAX = 20
/** The estimated time per work unit rises immediately, and decays by at most this factor per time slice. */
const DECAY = 0.7
/**
 * The number of jobs that a user's request queue may always start in one time slice, provided their estimated
 * cost fits.
 */
const JOBS_MIN = 4
/**
 * A queue that has not been empty for this long is a bulk queue. Others are sparse, as in FQ-CoDel (RFC
 * 8290).
 */
const BULK_AFTER_MS = 100
/**
 * The fraction of the time outside its own slices that a backlogged (bulk) queue earns as credit while it
 * yields to other queues.
 */
const YIELD_SHARE = 1 / 5

/**
 * The number of request or response bytes in one unit of work. `FairQueue` estimates cost in these units; a
 * small Redis command costs one.
 */
export const UNIT_BYTES = 256
/** The estimated scheduling cost of an HTTP request or gRPC call in work units, excluding its body. */
export const REQUEST_UNITS = 16

/** The scheduling state shared by the per-user queues of all listeners. */
export interface FairQueueScheduler {
  readonly environment: Environment
  /** The number of queues with a time slice in the current or next event loop iteration. */
  activeCount: number
  /** The number of connections accepted so far. */
  acceptedCount: number
  /** The monotonic time at which a time slice last ended with its queue empty. */
  lastSparseSliceMs: number
  /** The total time used by sparse queues, which are those without a lasting backlog. */
  sparseUsedMs: number
  /** Records a time slice of `queue`. Returns whether no other client has used the broker lately. */
  recordSlice(queue: FairQueue, nowMs: number): boolean
}

interface Job {
  readonly units: number
  readonly run: () => void
  next: Job | null
}

/**
 * The request queue of one user on one listener, scheduled by deficit round robin (Shreedhar and Varghese,
 * 1995). Each active queue gets an equal time slice in every event loop iteration. A queue that overruns its
 * slice skips iterations until the debt is paid. Those iterations are short if no other queue has work, so a
 * single user still gets all the time.
 */
export class FairQueue {
  readonly #scheduler: FairQueueScheduler
  readonly #chargeTime: (ms: number) => number
  #head: Job | null = null
  #tail: Job | null = null
  #creditMs = 0
  #msPerUnit = ITERATION_BUDGET_MS / ITERATION_UNITS_MAX
  #unitsLeft = 0
  /**
   * The job limit of the next time slice: twice the number of jobs in the last one. Cost estimates are
   * unreliable for a new kind of request, so the count must grow gradually.
   */
  #jobsMax = JOBS_MIN
  #usedUnits = 0
  #usedMs = 0
  #startedMs = 0
  #endedMs = Number.NEGATIVE_INFINITY
  #backlogSinceMs: number | null = null
  #acceptedCount = 0
  #sparseUsedMs = 0
  #hasNewConnection = false
  #isScheduled = false
  #isRunning = false

  /**
   * Creates the fairly scheduled request queue of one user on one listener.
   * @param chargeTime Receives the duration of each time slice, and returns how long a client quota suspends
   * the queue. Both are in ms.
   */
  constructor(scheduler: FairQueueScheduler, chargeTime: (ms: number) => number) {
    this.#scheduler = scheduler
    this.#chargeTime = chargeTime
    if (chargeTime(0) === 0) this.#unitsLeft = REQUEST_UNITS * 4
  }

  /** Whether the caller is running inside a time slice of this queue. */
  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Queues `run` for a time slice, in FIFO order. `units` is its estimated cost. `run` must not throw. */
  submit(units: number, run: () => void): void {
    const job = { units, run, next: null }
    if (this.#tail === null) this.#head = job
    else this.#tail.next = job
    this.#tail = job
    this.#schedule()
  }

  /**
   * Acquires one work unit so that the caller can run immediately. If this returns false, the caller must use
   * `submit` instead.
   */
  tryAcquire(): boolean {
    if (this.#unitsLeft <= 0 || (this.#head !== null && !this.#isRunning)) return false
    this.spend(1)
    return true
  }

  /** Charges additional work units, for work that was larger than estimated. */
  spend(units: number): void {
    this.#unitsLeft -= units
    this.#usedUnits += units
  }

  /**
   * Charges the duration of work that ran after a successful `tryAcquire`. Must be called after such work.
   */
  recordWorkTime(ms: number): void {
    if (this.#isRunning) return
    this.#usedMs += ms
    this.#schedule()
  }

  /**
   * Reports a new connection of this user. The user's backlog then yields to connections that wait to be
   * accepted.
   */
  onConnection(): void {
    this.#hasNewConnection = true
  }

  /**
   * Schedules the next time slice. Start and end are separate callbacks, so that microtasks and `nextTick`
   * callbacks run between them and count toward the slice.
   */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#scheduler.activeCount++
    this.#scheduler.environment.defer(this.#startSlice)
    this.#scheduler.environment.defer(this.#endSlice)
  }

  readonly #startSlice = (): void => {
    this.#startedMs = this.#scheduler.environment.monotonicMs()
    this.#isRunning = true
    let jobCount = 0
    for (let job = this.#head; job !== null && this.#unitsLeft > 0; job = this.#head) {
      if (jobCount === this.#jobsMax) break
      jobCount++
      this.#head = job.next
      job.next = null
      if (this.#head === null) this.#tail = null
      this.spend(job.units)
      job.run()
    }
    if (jobCount > 0) this.#jobsMax = Math.max(JOBS_MIN, 2 * jobCount)
  }

  readonly #endSlice = (): void => {
    const { environment } = this.#scheduler
    const outsideMs = this.#startedMs - this.#endedMs
    this.#endedMs = environment.monotonicMs()
    const usedMs = this.#usedMs + this.#endedMs - this.#startedMs
    if (this.#usedUnits > 0) this.#msPerUnit = Math.max(usedMs / this.#usedUnits, this.#msPerUnit * DECAY)
    const delayMs = this.#chargeTime(usedMs)
    this.#refill(this.#usedUnits > 0 ? usedMs : 0, outsideMs)
    this.#isRunning = false
    this.#usedUnits = 0
    this.#usedMs = 0
    this.#scheduler.activeCount--
    if (delayMs > 0) this.#unitsLeft = 0
    if (delayMs > 0) environment.setTimer(delayMs, this.#continue)
    else this.#continue()
  }

  #refill(usedMs: number, outsideMs: number): void {
    const { activeCount, acceptedCount } = this.#scheduler
    const fullMs = this.#scheduler.recordSlice(this, this.#endedMs) ? SOLE_BUDGET_MS : ITERATION_BUDGET_MS
    // libuv accepts one connection per event loop iteration. Iterations must be short while clients connect,
    // or a large fleet would need minutes.
    const budgetMs =
      acceptedCount === this.#acceptedCount ? fullMs : Math.min(ITERATION_BUDGET_MS, outsideMs / 2)
    this.#acceptedCount = acceptedCount
    // Only a queue with accumulated credit can use more than its share of an iteration.
    const sliceMs = Math.max(budgetMs, Number.EPSILON)
    const earnedMs = this.#earnCredit(usedMs, outsideMs) / activeCount + fullMs - ITERATION_BUDGET_MS
    this.#creditMs = Math.min(CREDIT_MS_MAX, Math.max(-DEBT_MS_MAX, this.#creditMs - usedMs) + earnedMs)
    const units = Math.min(
      Math.min(this.#creditMs, sliceMs) / this.#msPerUnit,
      ITERATION_UNITS_MAX / activeCount,
    )
    this.#unitsLeft = this.#creditMs > 0 ? Math.ceil(units) : 0
  }

  /**
   * Returns the run time, in ms, that the active queues earned in the last event loop iteration. Backlogged
   * queues earn less while a queue without a backlog is in use. This keeps iterations short for light
   * clients, whose requests each take several iterations.
   */
  #earnCredit(usedMs: number, outsideMs: number): number {
    const scheduler = this.#scheduler
    const nowMs = this.#endedMs
    const hasNewConnection = this.#hasNewConnection
    this.#hasNewConnection = false
    this.#backlogSinceMs = this.#head === null ? null : (this.#backlogSinceMs ?? nowMs)
    const isBulk = nowMs - (this.#backlogSinceMs ?? nowMs) >= BULK_AFTER_MS
    // A heavy user can keep its queue sparse, so bulk queues yield less the more time sparse queues use.
    const sparseMs = scheduler.sparseUsedMs - this.#sparseUsedMs
    if (!isBulk) scheduler.sparseUsedMs += usedMs
    this.#sparseUsedMs = scheduler.sparseUsedMs
    if (this.#head === null) {
      scheduler.lastSparseSliceMs = nowMs
      return Math.max(ITERATION_BUDGET_MS, outsideMs)
    }
    const yieldedMs = Math.min(ITERATION_BUDGET_MS, outsideMs * YIELD_SHARE + sparseMs)
    if (hasNewConnection) return yieldedMs
    // A short backlog earns the time that it has waited. Long iterations would otherwise turn it into a bulk queue.
    if (!isBulk && this.#backlogSinceMs !== nowMs) return Math.max(ITERATION_BUDGET_MS, outsideMs)
    const isYielding = isBulk && nowMs - scheduler.lastSparseSliceMs < BULK_AFTER_MS
    return isYielding ? Math.max(ITERATION_BUDGET_MS * YIELD_SHARE, yieldedMs) : ITERATION_BUDGET_MS
  }

  readonly #continue = (): void => {
    this.#isScheduled = false
    if (this.#head !== null || this.#unitsLeft <= 0) this.#schedule()
  }
}
