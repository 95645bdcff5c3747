import type { Environment } from '../../base/environment.ts'

/** Two queues leave half of the thread pool to the write-ahead log, the journal and reads. */
const RUNNING_MAX = 4
/**
 * The limit of a queue that is behind. A sync ends in a later event loop iteration, and those are long while a broker
 * catches up, so four at a time may not keep up even on a fast disk.
 */
const BEHIND_RUNNING_MAX = 10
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
  readonly #isBehind: () => boolean
  #runningCount = 0
  #hungCount = 0

  /**
   * @param onHung called when a task has run for `HUNG_MS`
   * @param isBehind returns whether writes will soon have to wait for the queued tasks
   */
  constructor(environment: Environment, onHung: () => void = () => {}, isBehind = () => false) {
    this.#isBehind = isBehind
    this.#environment = environment
    this.#onHung = onHung
  }

  /** Whether a task has been running for more than `HUNG_MS`. */
  get isHung(): boolean {
    return this.#hungCount > 0
  }

  /** Runs `task` in its turn, and returns its result. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.#waiters.size === 0 && this.#hasTurn) this.#runningCount++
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

  get #hasTurn(): boolean {
    return this.#runningCount < (this.#isBehind() ? BEHIND_RUNNING_MAX : RUNNING_MAX)
  }

  #passTurn(): void {
    this.#runningCount--
    for (const next of this.#waiters) {
      if (!this.#hasTurn) return
      this.#runningCount++
      this.#waiters.delete(next)
      next()
    }
  }
}
