import type { Environment } from './environment.ts'
import { SerialQueue } from './serial-queue.ts'
import { sleep } from './timing.ts'

/** How long sliced work runs before it yields. Far below the 50 ms limit, because producers wait this long. */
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
 *
 * Use it only for work that can take more than 50 ms (ADR 69).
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

  /** Maps `items` in order, and yields to the event loop whenever the time slice has expired. */
  async map<Item, Result>(items: Iterable<Item>, transform: (item: Item) => Result): Promise<Result[]> {
    const results: Result[] = []
    for (const item of items) {
      results.push(transform(item))
      if (this.isExpired) await this.next()
    }
    return results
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

/**
 * Resumes one waiting caller per event loop iteration, in FIFO order. Concurrent loops that wait for it before each
 * slice of work then delay other requests by one slice, however many loops there are.
 */
export class SliceQueue {
  readonly #environment: Pick<Environment, 'defer'>
  readonly #queue = new SerialQueue()

  constructor(environment: Pick<Environment, 'defer'>) {
    this.#environment = environment
  }

  /** Resolves when the caller may run its next slice. */
  next(): Promise<void> {
    return this.#queue.run(() => new Promise((resolve) => this.#environment.defer(resolve)))
  }
}
