import { randomBytes } from 'node:crypto'

/** A pending timer. Cancelling it after it has fired has no effect. */
export interface Timer {
  cancel(): void
}

/** The source of time, timers and randomness. Tests replace it to run deterministically. */
export interface Environment {
  /** Wall clock, ms since 1970. May jump. For timestamps only. Inside a broker, it is the cluster time (ADR 38). */
  wallMs(): number
  /** See the function `expiryMs`. Default: `wallMs`. */
  expiryMs?(): number
  /** See the function `latestWallMs`. Default: `wallMs`. */
  latestWallMs?(): number
  /** Monotonic clock, ms (fractions allowed) from an arbitrary start. For every interval. */
  monotonicMs(): number
  /**
   * Calls `callback` once, after at least `delayMs`. The timer keeps the process alive only if `delayMs` is 0,
   * because the caller is then yielding in the middle of its work.
   */
  setTimer(delayMs: number, callback: () => void): Timer
  /** Calls `callback` after pending I/O events are handled, before the event loop waits for more. */
  afterTurn(callback: () => void): void
  /** `count` unpredictable bytes. */
  randomBytes(count: number): Buffer
  /** Uniform in [0, 1): jitter and the like, not secrets. */
  random(): number
}

/**
 * The time against which stored data is expired, in ms since 1970. Use it for every deletion by age. It is earlier
 * than `wallMs` while any broker's clock is behind, and 0 while this broker's clock is wrong or unconfirmed.
 */
export function expiryMs(environment: Environment): number {
  return environment.expiryMs?.() ?? environment.wallMs()
}

/**
 * The time with which records are stamped and validated, in ms since 1970. It is later than `wallMs` only while the
 * brokers have never agreed on the time, because a timestamp that is too early would let retention delete the record.
 */
export function latestWallMs(environment: Environment): number {
  return environment.latestWallMs?.() ?? environment.wallMs()
}

/** Node takes no longer delay: what is above fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** A timer beyond what Node takes, which is 24.8 days: one behind the other. */
function longTimer(delayMs: number, callback: () => void): Timer {
  let current: Timer
  const wait = (leftMs: number): void => {
    const isLast = leftMs <= TIMER_MS_MAX
    current = systemEnvironment.setTimer(
      isLast ? leftMs : TIMER_MS_MAX,
      isLast ? callback : () => wait(leftMs - TIMER_MS_MAX),
    )
  }
  wait(delayMs)
  return { cancel: () => current.cancel() }
}

/** The machine's own clock, timers and random source. */
export const systemEnvironment: Environment = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback) {
    if (delayMs > TIMER_MS_MAX) return longTimer(delayMs, callback)
    if (delayMs <= 0) {
      const handle = setTimeout(callback, 0)
      return { cancel: () => clearTimeout(handle) }
    }
    const dueMs = performance.now() + delayMs
    let handle: NodeJS.Timeout
    // Node counts from the beginning of the turn, and so calls back too early: then it is waited again.
    const fire = (): void => {
      if (performance.now() < dueMs) wait()
      else callback()
    }
    const wait = (): void => {
      handle = setTimeout(fire, Math.ceil(dueMs - performance.now())).unref()
    }
    wait()
    return { cancel: () => clearTimeout(handle) }
  },
  afterTurn: (callback) => {
    setImmediate(callback)
  },
  randomBytes: (count) => randomBytes(count),
  random: () => Math.random(),
}

/** A hold on the process, which timers of the environment do not keep alive: it does not end before the function that is returned was called. */
export function holdProcess(): () => void {
  const hold = setInterval(() => {}, TIMER_MS_MAX)
  return () => clearInterval(hold)
}

interface ManualTimer {
  readonly dueMs: number
  readonly sequence: number
  readonly callback: () => void
}

/** A clock that moves only when told to, for tests and simulation: timers fire in order of their due time. */
export class ManualEnvironment implements Environment {
  #nowMs: number
  readonly #wallStartMs: number
  #sequence = 0
  #seed: number
  readonly #timers = new Set<ManualTimer>()
  #turn: (() => void)[] | null = null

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
    const timer = { dueMs: this.#nowMs + Math.max(0, delayMs), sequence: this.#sequence++, callback }
    this.#timers.add(timer)
    return { cancel: () => this.#timers.delete(timer) }
  }

  /** Runs `callback` at once, since every step is a turn of its own, or else at the end of `inOneTurn`. */
  afterTurn(callback: () => void): void {
    if (this.#turn === null) callback()
    else this.#turn.push(callback)
  }

  /** Does `work` as if all of it came in one turn of the event loop. */
  inOneTurn(work: () => void): void {
    const ended: (() => void)[] = []
    this.#turn = ended
    work()
    this.#turn = null
    for (const callback of ended) callback()
  }

  randomBytes(count: number): Buffer {
    const bytes = Buffer.alloc(count)
    for (let index = 0; index < count; index++) bytes[index] = Math.floor(this.random() * 256)
    return bytes
  }

  /** mulberry32: small, seeded, good enough for schedules. */
  random(): number {
    this.#seed = (this.#seed + 0x6d2b79f5) | 0
    let t = Math.imul(this.#seed ^ (this.#seed >>> 15), 1 | this.#seed)
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296
  }

  /** Timers that are set and have not fired. */
  get pendingTimers(): number {
    return this.#timers.size
  }

  /** Moves both clocks and fires what falls due, each at its own time. */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs
    for (;;) {
      let next: ManualTimer | null = null
      for (const timer of this.#timers) {
        if (timer.dueMs > endMs) continue
        if (
          next === null ||
          timer.dueMs < next.dueMs ||
          (timer.dueMs === next.dueMs && timer.sequence < next.sequence)
        )
          next = timer
      }
      if (next === null) break
      this.#timers.delete(next)
      this.#nowMs = Math.max(this.#nowMs, next.dueMs)
      next.callback()
    }
    this.#nowMs = endMs
  }
}
