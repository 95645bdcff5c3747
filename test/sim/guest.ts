import type { Environment, Timer } from '../../src/base/environment.ts'
import type { SimulatedProcess } from './clock.ts'

/** A timer that rounding has left a little early waits for so long. */
const LEAST_MS = 0.001

/**
 * The environment of a process on a virtual machine. While that is suspended the monotonic clock stands still too, so that the process can't
 * tell afterwards that time has passed.
 */
export class GuestEnvironment implements Environment {
  readonly #process: SimulatedProcess
  #missedMs = 0
  /** When it was suspended, by the clock of the world; null: it has run since. */
  #suspendedMs: number | null = null

  constructor(process: SimulatedProcess) {
    this.#process = process
  }

  /** The time until the process runs next is not counted. */
  suspend(): void {
    this.#suspendedMs ??= this.#process.monotonicMs()
  }

  monotonicMs(): number {
    const nowMs = this.#process.monotonicMs()
    this.#missedMs += Math.floor(nowMs - (this.#suspendedMs ?? nowMs))
    this.#suspendedMs = null
    return nowMs - this.#missedMs
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const dueMs = this.monotonicMs() + delayMs
    const ring = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) timer = this.#process.setTimer(Math.max(leftMs, LEAST_MS), ring)
      else callback()
    }
    let timer = this.#process.setTimer(delayMs, ring)
    return { cancel: () => timer.cancel() }
  }

  afterTurn(callback: () => void): void {
    this.#process.afterTurn(callback)
  }

  wallMs(): number {
    return this.#process.wallMs()
  }

  randomBytes(count: number): Buffer {
    return this.#process.randomBytes(count)
  }

  random(): number {
    return this.#process.random()
  }
}
