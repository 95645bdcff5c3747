import type { Environment } from './environment.ts'
import { sleep } from './timing.ts'

/** How long a task may block the event loop before it yields. */
const TIME_SLICE_MS = 4

/** A computation that yields wherever it can be paused. Run it with `TimeSlice.run` or `runSteps`. */
export type Steps<Result> = Generator<void, Result, void>

/** Runs a computation without pausing. */
export function runSteps<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

/**
 * Lets a long-running loop yield to the event loop. After each item, run `if (timeSlice.isExpired) await
 * timeSlice.next()`. Any shared state may have changed when `next` resolves.
 */
export class TimeSlice {
  readonly #environment: Environment
  #startMs: number

  constructor(environment: Environment) {
    this.#environment = environment
    this.#startMs = environment.monotonicMs()
  }

  get isExpired(): boolean {
    return this.#environment.monotonicMs() - this.#startMs > TIME_SLICE_MS
  }

  /** Runs a computation, and yields to the event loop whenever the time slice has expired. */
  async run<Result>(steps: Steps<Result>): Promise<Result> {
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
      if (this.isExpired) await this.next()
    }
  }

  /** Yields to the event loop, and then starts a new time slice. */
  async next(): Promise<void> {
    await sleep(this.#environment, 0)
    this.#startMs = this.#environment.monotonicMs()
  }
}
