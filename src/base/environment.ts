import { randomBytes } from 'node:crypto'

/** A pending timer. Cancelling it after it has fired has no effect. */
export interface Timer {
  cancel(): void
}

/** The source of time, timers and randomness. Tests replace it to run deterministically. */
export interface Environment {
  /**
   * Returns the wall-clock time in epoch ms. It can jump, so use it only for timestamps. Inside a broker,
   * this is the cluster time (ADR 38).
   */
  wallMs(): number
  /**
   * Returns the time against which stored data is expired, in epoch ms. See the function `expiryMs`. Default:
   * `wallMs`.
   */
  expiryMs?(): number
  /**
   * Returns the time for record timestamps, in epoch ms. See the function `appendTimeMs`. Default: `wallMs`.
   */
  appendTimeMs?(producerMs: number): number
  /** Returns how far `wallMs` is ahead of the function `calendarMs`. Default: 0. */
  leadMs?(): number
  /** Returns monotonic time in fractional ms from an arbitrary origin. Use it to measure all durations. */
  monotonicMs(): number
  /**
   * Calls `callback` once, after at least `delayMs`. The timer keeps the process alive only if `delayMs` is
   * 0, because the caller is then yielding in the middle of its work. If `isPeriodic`, the timer may fire up
   * to 10% early, so that it shares a wake-up of the process with other periodic timers.
   */
  setTimer(delayMs: number, callback: () => void, isPeriodic?: boolean): Timer
  /** Calls `callback` after pending I/O events are handled, before the event loop waits for more. */
  defer(callback: () => void): void
  /** Returns `count` cryptographically secure random bytes. */
  randomBytes(count: number): Buffer
  /** Returns a uniform random number in [0, 1). Suitable for jitter, but not for secrets. */
  random(): number
}

/**
 * The time against which stored data is expired, in ms since 1970. Use it for every deletion by age. It is
 * earlier than `wallMs` while any broker's clock is behind, and 0 while this broker's clock is wrong or
 * unconfirmed.
 */
export function expiryMs(environment: Environment): number {
  return environment.expiryMs?.() ?? environment.wallMs()
}

/**
 * The time with which a producer's batch is stamped and validated, in ms since 1970. It differs from `wallMs`
 * only while the brokers have never agreed on the time. The batch's own timestamp, `producerMs`, then selects
 * one of their clocks (ADR 38).
 */
export function appendTimeMs(environment: Environment, producerMs: number): number {
  return environment.appendTimeMs?.(producerMs) ?? environment.wallMs()
}

/**
 * The time to compare with dates from outside the broker, such as a cron pattern or the expiry of a JWT. It is
 * earlier than `wallMs` only while a single broker ignores a backward step of its clock (ADR 75). Never
 * measure a delay or a window with it.
 */
export function calendarMs(environment: Pick<Environment, 'wallMs' | 'leadMs'>): number {
  return environment.wallMs() - (environment.leadMs?.() ?? 0)
}

/** The longest delay that `setTimeout` supports. A longer delay fires immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** The interval between the wake-ups that periodic timers share. */
const WAKEUP_INTERVAL_MS = 100

/** Reads the clock of Node's timers, which counts whole milliseconds. */
// tidy: allow process: no other API reads this clock with the origin that the timers use
const timerClockMs = (): number => Number(process.hrtime.bigint() / 1_000_000n)
/** Gives each process its own wake-ups, so that brokers on one host do not start elections simultaneously. */
const FIRST_WAKEUP_MS = timerClockMs()

/** Shortens a delay by up to 10%, toward the preceding shared wake-up. A periodic timer soon reaches it. */
function alignedDelayMs(delayMs: number): number {
  const excessMs = (timerClockMs() + delayMs - FIRST_WAKEUP_MS) % WAKEUP_INTERVAL_MS
  return delayMs - Math.min(excessMs, Math.floor(delayMs / 10))
}

/** The real clocks, timers and random source of the operating system. */
export const systemEnvironment: Environment = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback, isPeriodic = false) {
    if (delayMs <= 0) {
      const handle = setTimeout(callback, 0)
      return { cancel: () => clearTimeout(handle) }
    }
    if (isPeriodic && delayMs >= WAKEUP_INTERVAL_MS && delayMs <= TIMER_MS_MAX) {
      const handle = setTimeout(callback, alignedDelayMs(delayMs)).unref()
      return { cancel: () => clearTimeout(handle) }
    }
    const dueMs = performance.now() + delayMs
    let handle: NodeJS.Timeout
    // Node.js measures delays from the start of the event loop iteration, so a timer can fire early.
    // Reschedule it then, and also if the delay exceeds the limit of `setTimeout`.
    const fire = (): void => {
      if (performance.now() < dueMs) schedule()
      else callback()
    }
    const schedule = (): void => {
      handle = setTimeout(fire, Math.min(TIMER_MS_MAX, Math.ceil(dueMs - performance.now()))).unref()
    }
    schedule()
    return { cancel: () => clearTimeout(handle) }
  },
  defer: (callback) => {
    setImmediate(callback)
  },
  randomBytes: (count) => randomBytes(count),
  random: () => Math.random(),
}

/**
 * Keeps the process alive until the returned function is called. Needed because `Environment` timers are
 * unreferenced.
 */
export function keepProcessAlive(): () => void {
  const interval = setInterval(() => {}, TIMER_MS_MAX)
  return () => clearInterval(interval)
}

interface ManualTimer {
  readonly dueMs: number
  readonly callback: () => void
}

/**
 * A deterministic environment for tests and simulations. Time moves only in `advance`, and timers fire in
 * order of their due time.
 */
export class ManualEnvironment implements Environment {
  #nowMs: number
  readonly #wallStartMs: number
  #seed: number
  readonly #timers = new Set<ManualTimer>()
  #deferred: (() => void)[] | null = null

  constructor(options: { wallMs?: number; seed?: number } = {}) {
    this.#nowMs = 0
    this.#wallStartMs = options.wallMs ?? 1_700_000_000_000
    this.#seed = options.seed ?? 1
  }

  wallMs(): number {
    return this.#wallStartMs + Math.floor(this.#nowMs)
  }

  monotonicMs(): number {
    return this.#nowMs
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + Math.max(0, delayMs), callback }
    this.#timers.add(timer)
    return { cancel: () => this.#timers.delete(timer) }
  }

  /**
   * Runs `callback` immediately, because each step counts as its own event loop iteration. Inside
   * `inOneIteration`, runs it at the end.
   */
  defer(callback: () => void): void {
    if (this.#deferred === null) callback()
    else this.#deferred.push(callback)
  }

  /** Runs `work` as one simulated event loop iteration, followed by the callbacks that it deferred. */
  inOneIteration(work: () => void): void {
    const deferred: (() => void)[] = []
    this.#deferred = deferred
    work()
    this.#deferred = null
    for (const callback of deferred) callback()
  }

  randomBytes(count: number): Buffer {
    const bytes = Buffer.alloc(count)
    for (let index = 0; index < count; index++) bytes[index] = Math.floor(this.random() * 256)
    return bytes
  }

  /** Returns the next value of a seeded mulberry32 generator, which is sufficient for test schedules. */
  random(): number {
    this.#seed = (this.#seed + 0x6d2b79f5) | 0
    let t = Math.imul(this.#seed ^ (this.#seed >>> 15), 1 | this.#seed)
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296
  }

  /** The number of timers that have neither fired nor been cancelled. */
  get pendingTimers(): number {
    return this.#timers.size
  }

  /** Advances the wall and monotonic clocks by `byMs`, firing each timer at its due time. */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs
    for (;;) {
      let next: ManualTimer | null = null
      // The set is in insertion order, so the older of two simultaneous timers fires first.
      for (const timer of this.#timers)
        if (timer.dueMs <= endMs && (next === null || timer.dueMs < next.dueMs)) next = timer
      if (next === null) break
      this.#timers.delete(next)
      this.#nowMs = Math.max(this.#nowMs, next.dueMs)
      next.callback()
    }
    this.#nowMs = endMs
  }
}
