import type { Environment, Timer } from '../../../src/base/environment.ts'
import type { SimulatedProcess } from './clock.ts'

/** The minimum delay for a timer that fired early because of rounding. */
const DELAY_MS_MIN = 0.001

/**
 * The environment of a process in a virtual machine. Suspension also stops the monotonic clock, so the
 * process cannot detect that time has passed.
 */
export class SuspendableEnvironment implements Environment {
  readonly #process: SimulatedProcess
  #missedMs = 0
  /** The simulation time of the suspension, or null if the process has run since. */
  #suspendedMs: number | null = null

  constructor(process: SimulatedProcess) {
    this.#process = process
  }

  /** Stops the monotonic clock until the process next runs. */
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
    const fire = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) timer = this.#process.setTimer(Math.max(leftMs, DELAY_MS_MIN), fire)
      else callback()
    }
    let timer = this.#process.setTimer(delayMs, fire)
    return { cancel: () => timer.cancel() }
  }

  defer(callback: () => void): void {
    this.#process.defer(callback)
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
