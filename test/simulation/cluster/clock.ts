import type { Environment, Timer } from '../../../src/base/environment.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { Violation } from './violation.ts'

/** The clock yields to the real event loop at this interval, so that unhandled rejections are reported. */
const STEPS_PER_YIELD = 4096
/** More timers than this within `INSTANT_MS` indicate a livelock. */
const INSTANT_TIMERS_MAX = 200_000
const INSTANT_MS = 0.001
/** The wall-clock time at the start of every run. */
const WALL_START_MS = 1_700_000_000_000

/** Queues a microtask more cheaply than queueMicrotask, which creates an async resource each time. */
const RESOLVED = Promise.resolve()

/** A timer in the heap. Its callback is null once it is cancelled. */
class SimulatedTimer implements Timer {
  dueMs: number
  readonly sequence: number
  readonly process: SimulatedProcess
  callback: (() => void) | null

  constructor(dueMs: number, sequence: number, process: SimulatedProcess, callback: () => void) {
    this.dueMs = dueMs
    this.sequence = sequence
    this.process = process
    this.callback = callback
  }

  cancel(): void {
    this.callback = null
  }

  isBefore(other: SimulatedTimer): boolean {
    return this.dueMs < other.dueMs || (this.dueMs === other.dueMs && this.sequence < other.sequence)
  }
}

/**
 * Simulated time, with one timer queue for all processes. All microtasks run between two timers, so the same
 * seed always gives the same order of events.
 */
export class SimulatedClock {
  nowMs = 0
  /** The number of timers that have fired. */
  firedCount = 0
  /** When time last advanced noticeably, and `firedCount` at that point. */
  #instantStartMs = 0
  #firedBefore = 0
  readonly #heap: SimulatedTimer[] = []
  #sequence = 0
  /** Resolves when time may advance again, or is null. */
  #frozen: Promise<unknown> | null = null

  add(process: SimulatedProcess, dueMs: number, callback: () => void): Timer {
    const timer = new SimulatedTimer(dueMs, this.#sequence++, process, callback)
    this.#push(timer)
    return timer
  }

  /** Stops time during work that takes real time, such as an offline command. The work must not wait for a timer. */
  freezeDuring<Result>(work: Promise<Result>): Promise<Result> {
    const thaw = (): void => {
      this.#frozen = null
    }
    this.#frozen = work.then(thaw, thaw)
    return work
  }

  /** Advances time until `endMs`, or until `isFinished` returns true. Rejects if a timer throws. */
  run(endMs: number, isFinished: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      let steps = 0
      const next = (): void => {
        // A nextTick callback queued from a microtask runs only after all microtasks.
        if (++steps % STEPS_PER_YIELD === 0) setImmediate(step)
        else void RESOLVED.then(tick)
      }
      const tick = (): void => process.nextTick(step)
      const step = (): void => {
        try {
          if (this.#frozen !== null) void this.#frozen.then(tick)
          else if (isFinished() || !this.#fire(endMs)) resolve()
          else next()
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)))
        }
      }
      setImmediate(step)
    })
  }

  /** Fires the next timer that is due by `endMs`. If there is none, advances to `endMs` and returns false. */
  #fire(endMs: number): boolean {
    for (;;) {
      const timer = this.#heap[0]
      if (timer === undefined || timer.dueMs > endMs) {
        this.nowMs = Math.max(this.nowMs, endMs)
        return false
      }
      this.#pop()
      const { callback, process } = timer
      if (callback === null || !process.isAlive) continue
      if (process.pausedUntilMs > timer.dueMs) {
        timer.dueMs = process.pausedUntilMs
        this.#push(timer)
        continue
      }
      if (timer.dueMs > this.#instantStartMs + INSTANT_MS) {
        this.#instantStartMs = timer.dueMs
        this.#firedBefore = this.firedCount
      }
      this.nowMs = Math.max(this.nowMs, timer.dueMs)
      this.firedCount++
      if (this.firedCount - this.#firedBefore > INSTANT_TIMERS_MAX)
        throw new Violation(`timer livelock: ${callback}`.slice(0, 500))
      callback()
      return true
    }
  }

  #push(timer: SimulatedTimer): void {
    const heap = this.#heap
    let at = heap.length
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!timer.isBefore(heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = timer
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop()!
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && heap[child + 1]!.isBefore(heap[child]!)) child++
      if (!heap[child]!.isBefore(last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
  }
}

/**
 * The clocks and randomness of one simulated process. It can be paused, and its timers never fire after it
 * exits.
 */
export class SimulatedProcess implements Environment {
  readonly clock: SimulatedClock
  readonly #random: () => number
  isAlive = true
  pausedUntilMs = 0
  /** The skew of the process's wall clock. */
  wallAheadMs = 0

  constructor(clock: SimulatedClock, seed: number) {
    this.clock = clock
    this.#random = seededRandom(seed)
  }

  wallMs(): number {
    return WALL_START_MS + Math.floor(this.clock.nowMs + this.wallAheadMs)
  }

  monotonicMs(): number {
    return this.clock.nowMs
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.clock.add(this, this.clock.nowMs + Math.max(0, delayMs), callback)
  }

  defer(callback: () => void): void {
    this.setTimer(0, callback)
  }

  randomBytes(count: number): Buffer {
    const bytes = Buffer.alloc(count)
    for (let index = 0; index < count; index++) bytes[index] = Math.floor(this.#random() * 256)
    return bytes
  }

  random(): number {
    return this.#random()
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.setTimer(delayMs, resolve))
  }
}
