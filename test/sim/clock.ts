import type { Environment, Timer } from '../../src/base/environment.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { Violation } from './violation.ts'

/** After so many steps the real event loop turns once, so that rejections that nobody handles are heard of. */
const STEPS_WITHOUT_TURN = 4096
/** So many timers within so little time are a loop that never ends. */
const AT_ONCE_MAX = 200_000
const STILL_MS = 0.001
/** The wall clock at the beginning of each world. */
const WALL_START_MS = 1_700_000_000_000

/** Queues a microtask more cheaply than queueMicrotask, which creates an async resource each time. */
const RESOLVED = Promise.resolve()

/** A timer in the heap. Without a callback it was cancelled. */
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
 * The time of a simulated world: one queue of timers for all that live in it. Between two timers everything happens that waits for
 * nothing but promises, so that the same seed gives the same order of all things.
 */
export class SimulatedClock {
  nowMs = 0
  /** Timers that have fired. */
  firedCount = 0
  /** A time since which next to none has passed, and the timers that had fired by then. */
  #stillMs = 0
  #firedBefore = 0
  readonly #heap: SimulatedTimer[] = []
  #sequence = 0

  add(process: SimulatedProcess, dueMs: number, callback: () => void): Timer {
    const timer = new SimulatedTimer(dueMs, this.#sequence++, process, callback)
    this.#push(timer)
    return timer
  }

  /** Lets time pass until `endMs`, or until `isOver`. Rejects with what a timer throws. */
  run(endMs: number, isOver: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      let steps = 0
      const next = (): void => {
        // A tick comes only when no promise has anything left to do.
        if (++steps % STEPS_WITHOUT_TURN === 0) setImmediate(step)
        else void RESOLVED.then(tick)
      }
      const tick = (): void => process.nextTick(step)
      const step = (): void => {
        try {
          if (isOver() || !this.#fire(endMs)) resolve()
          else next()
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)))
        }
      }
      setImmediate(step)
    })
  }

  /** Fires the next timer that is due by `endMs`. Returns false where there is none, and it is `endMs`. */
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
      if (process.standsUntilMs > timer.dueMs) {
        timer.dueMs = process.standsUntilMs
        this.#push(timer)
        continue
      }
      if (timer.dueMs > this.#stillMs + STILL_MS) {
        this.#stillMs = timer.dueMs
        this.#firedBefore = this.firedCount
      }
      this.nowMs = Math.max(this.nowMs, timer.dueMs)
      this.firedCount++
      if (this.firedCount - this.#firedBefore > AT_ONCE_MAX)
        throw new Violation(`timers keep time from going on: ${callback}`.slice(0, 500))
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

/** The time and chance of one process in a simulated world. It can stand still, and when it has ended none of its timers fires. */
export class SimulatedProcess implements Environment {
  readonly clock: SimulatedClock
  readonly #random: () => number
  isAlive = true
  standsUntilMs = 0
  /** How far its wall clock is ahead. */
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

  afterTurn(callback: () => void): void {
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
