import type { Environment } from '../../base/environment.ts'

/** The time in each turn of the event loop that all active queues share. */
const TURN_MS = 1
/** The work that all active queues may start in one turn, however cheap their earlier work was. */
const TURN_UNITS = 1_000
/** A longer slice was probably a garbage collection or a module load, and is not held against the queue. */
const DEBT_MS_MAX = 20
/** The unused time that a queue saves, so that one slow slice does not delay a user who sends little. */
const SAVED_MS_MAX = 20
/** The estimate of the time per unit rises at once, and falls by at most this factor per slice. */
const DECAY = 0.7
/** The jobs that a slice may always start, if it has the units for them. */
const JOBS_MIN = 4
/** A queue that has not been empty for this long is a bulk queue. Others are sparse, as in FQ-CoDel (RFC 8290). */
const BULK_AFTER_MS = 100
/** While a bulk queue yields, it earns this part of the time that passes outside its slices. */
const YIELD_SHARE = 1 / 5

/** Work is estimated in units. One unit is a small Redis command, or this many bytes of a request or response. */
export const UNIT_BYTES = 256
/** The units of an HTTP request or a gRPC call, without its body. */
export const REQUEST_UNITS = 16

/** The state that the queues of all listeners share. */
export interface Scheduler {
  readonly environment: Environment
  /** The number of queues that have a slice in this turn or the next. */
  activeCount: number
  /** The number of connections accepted so far. */
  acceptedCount: number
  /** The monotonic time at which a slice last left its queue empty. */
  sparseSliceMs: number
  /** The total time that sparse queues have used. */
  sparseUsedMs: number
}

interface Job {
  readonly units: number
  readonly run: () => void
  next: Job | null
}

/**
 * The requests of one user on one listener, scheduled by deficit round robin (Shreedhar and Varghese, 1995). Each
 * active queue gets an equal time slice in every turn of the event loop. A queue that overruns its slice skips turns
 * until the debt is paid. Those turns are short if no other queue has work, so a single user still gets all the time.
 */
export class FairQueue {
  readonly #scheduler: Scheduler
  readonly #chargeTime: (ms: number) => number
  #first: Job | null = null
  #last: Job | null = null
  #creditMs = 0
  #msPerUnit = TURN_MS / TURN_UNITS
  #unitsLeft = 0
  /** Twice the jobs of the last slice. Units say little about a new kind of request, so their number must grow slowly. */
  #jobsMax = JOBS_MIN
  #usedUnits = 0
  #usedMs = 0
  #startedMs = 0
  #endedMs = Number.NEGATIVE_INFINITY
  #backlogSinceMs: number | null = null
  #acceptedCount = 0
  #sparseUsedMs = 0
  #hasNewConnection = false
  #isPlanned = false
  #isRunning = false

  /** `chargeTime` receives the time of each slice, and returns how long a quota suspends the queue, in ms. */
  constructor(scheduler: Scheduler, chargeTime: (ms: number) => number) {
    this.#scheduler = scheduler
    this.#chargeTime = chargeTime
    if (chargeTime(0) === 0) this.#unitsLeft = REQUEST_UNITS * 4
  }

  /** Whether the caller runs in a slice of this queue. */
  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Whether a job that is submitted now would wait for other jobs. */
  get hasBacklog(): boolean {
    return this.#first !== null
  }

  /** Calls `run` in a slice of this queue, after all jobs that were submitted before. `run` must not throw. */
  submit(units: number, run: () => void): void {
    const job = { units, run, next: null }
    if (this.#last === null) this.#first = job
    else this.#last.next = job
    this.#last = job
    this.#plan()
  }

  /** Takes one unit for work that the caller does at once. If it returns false, the caller must `submit` instead. */
  take(): boolean {
    if (this.#unitsLeft <= 0 || (this.#first !== null && !this.#isRunning)) return false
    this.spend(1)
    return true
  }

  /** Counts work that turned out to be larger than estimated. */
  spend(units: number): void {
    this.#unitsLeft -= units
    this.#usedUnits += units
  }

  /** Counts the time of work that followed `take`. Must be called after such work. */
  worked(ms: number): void {
    if (this.#isRunning) return
    this.#usedMs += ms
    this.#plan()
  }

  /** Reports a new connection of this user. The user's backlog then yields to connections that wait to be accepted. */
  connected(): void {
    this.#hasNewConnection = true
  }

  /** Two callbacks, because promises and ticks run between them: the time of a slice includes what its jobs await. */
  #plan(): void {
    if (this.#isPlanned) return
    this.#isPlanned = true
    this.#scheduler.activeCount++
    this.#scheduler.environment.afterTurn(this.#startSlice)
    this.#scheduler.environment.afterTurn(this.#endSlice)
  }

  readonly #startSlice = (): void => {
    this.#startedMs = this.#scheduler.environment.monotonicMs()
    this.#isRunning = true
    let jobCount = 0
    for (let job = this.#first; job !== null && this.#unitsLeft > 0; job = this.#first) {
      if (jobCount === this.#jobsMax) break
      jobCount++
      this.#first = job.next
      job.next = null
      if (this.#first === null) this.#last = null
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
    // libuv accepts one connection per turn. Turns must be short while clients connect, or a fleet would need minutes.
    const turnMs = acceptedCount === this.#acceptedCount ? TURN_MS : Math.min(TURN_MS, outsideMs / 2)
    this.#acceptedCount = acceptedCount
    // Only a queue with saved time can use more than its share of a turn.
    const sliceMs = Math.max(turnMs, Number.EPSILON)
    const earnedMs = this.#earn(usedMs, outsideMs) / activeCount
    this.#creditMs = Math.min(SAVED_MS_MAX, Math.max(-DEBT_MS_MAX, this.#creditMs - usedMs) + earnedMs)
    const units = Math.min(Math.min(this.#creditMs, sliceMs) / this.#msPerUnit, TURN_UNITS / activeCount)
    this.#unitsLeft = this.#creditMs > 0 ? Math.ceil(units) : 0
  }

  /**
   * The time to share for the turn that just ended. A request needs several turns, and much of the work that a flood
   * causes runs outside its slices. Bulk queues therefore yield while a sparse queue is in use, which shortens the turns.
   */
  #earn(usedMs: number, outsideMs: number): number {
    const scheduler = this.#scheduler
    const nowMs = this.#endedMs
    const hasNewConnection = this.#hasNewConnection
    this.#hasNewConnection = false
    this.#backlogSinceMs = this.#first === null ? null : (this.#backlogSinceMs ?? nowMs)
    const isBulk = nowMs - (this.#backlogSinceMs ?? nowMs) >= BULK_AFTER_MS
    // A heavy user can keep its queue sparse, so bulk queues yield less the more time sparse queues use.
    const sparseMs = scheduler.sparseUsedMs - this.#sparseUsedMs
    if (!isBulk) scheduler.sparseUsedMs += usedMs
    this.#sparseUsedMs = scheduler.sparseUsedMs
    if (this.#first === null) {
      scheduler.sparseSliceMs = nowMs
      return Math.max(TURN_MS, outsideMs)
    }
    const yieldedMs = Math.min(TURN_MS, outsideMs * YIELD_SHARE + sparseMs)
    if (hasNewConnection) return yieldedMs
    const isYielding = isBulk && nowMs - scheduler.sparseSliceMs < BULK_AFTER_MS
    return isYielding ? Math.max(TURN_MS * YIELD_SHARE, yieldedMs) : TURN_MS
  }

  readonly #continue = (): void => {
    this.#isPlanned = false
    if (this.#first !== null || this.#unitsLeft <= 0) this.#plan()
  }
}
