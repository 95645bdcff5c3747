import type { Environment, Timer } from '../../base/environment.ts'
import { Histogram } from '../../base/histogram.ts'

const SAMPLE_INTERVAL_MS = 100

/** Measures event loop delay by setting a timer ten times per second and recording how late it fires. */
export class EventLoopDelayMonitor {
  readonly delays = new Histogram()
  readonly #environment: Environment
  #timer: Timer | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Starts sampling. Does nothing if sampling has already started. */
  start(): void {
    if (this.#timer === null) this.#scheduleSample()
  }

  #scheduleSample(): void {
    const dueMs = this.#environment.monotonicMs() + SAMPLE_INTERVAL_MS
    this.#timer = this.#environment.setTimer(SAMPLE_INTERVAL_MS, () => {
      this.delays.record(Math.max(0, this.#environment.monotonicMs() - dueMs))
      this.#scheduleSample()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }
}
