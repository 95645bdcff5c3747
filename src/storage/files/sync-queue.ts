import type { Environment } from '../../base/environment.ts'

/** Two queues leave half of the thread pool to the write-ahead log, the journal and reads. */
const RUNNING_MAX = 4
/** A task that takes longer gives up its turn, so that a hung file does not stop the others. */
const HUNG_MS = 1000

/**
 * Runs a few tasks that sync files at a time, in FIFO order. Many logs can need a sync at the same moment, and every other
 * disk request would then wait behind all of them. A task must not wait for another task of its queue.
 */
export class SyncQueue {
  readonly #environment: Environment
  readonly #onHung: () => void
  readonly #waiters = new Set<() => void>()
  #runningCount = 0
  #hungCount = 0

  /** @param onHung called when a task has run for `HUNG_MS` */
  constructor(environment: Environment, onHung: () => void = () => {}) {
    this.#environment = environment
    this.#onHung = onHung
  }

  /** Whether a task has been running for more than `HUNG_MS`. */
  get isHung(): boolean {
    return this.#hungCount > 0
  }

  /** Runs `task` in its turn, and returns its result. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#runningCount < RUNNING_MAX) this.#runningCount++
    else await new Promise<void>((resolve) => this.#waiters.add(resolve))
    let isHung = false
    const timer = this.#environment.setTimer(HUNG_MS, () => {
      isHung = true
      this.#hungCount++
      this.#passTurn()
      this.#onHung()
    })
    try {
      return await task()
    } finally {
      timer.cancel()
      if (isHung) this.#hungCount--
      else this.#passTurn()
    }
  }

  #passTurn(): void {
    const [next] = this.#waiters
    if (next === undefined) this.#runningCount--
    else if (this.#waiters.delete(next)) next()
  }
}
