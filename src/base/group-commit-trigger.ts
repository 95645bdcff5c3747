import type { Environment, Timer } from './environment.ts'

/**
 * How long a group commit waits for more operations, as a fraction of the previous commit's duration. Waits
 * below the timer resolution are skipped.
 */
const LINGER_FRACTION = 1 / 4
const LINGER_MS_MIN = 1
const LINGER_MS_MAX = 5
/**
 * The number of event loop iterations without a new operation after which the queue is flushed, unless a
 * linger timer is running.
 */
const IDLE_ITERATIONS_MAX = 3

/** The operations that wait for a group commit. */
interface GroupQueue {
  /** The queue length at which a group starts without waiting. */
  readonly countMax: number
  count(): number
  /** Commits operations from the queue, and resolves to the number that completed. */
  commit(): Promise<number>
}

/**
 * Decides when a group commit starts. One group is in flight at a time.
 *
 * Clients often send their next command right after a reply, and would miss a group that was sent
 * immediately. The next group therefore waits for as many operations as there were before, as long as more
 * keep arriving. After a slow commit, it lingers for a fraction of that commit's duration.
 *
 * If a group could not take all queued operations, the next one starts immediately. New input is then read
 * during its fsync, instead of before it.
 */
export class GroupCommitTrigger {
  readonly #environment: Environment
  readonly #queue: GroupQueue
  #isCheckScheduled = false
  #isInFlight = false
  /** The number of operations expected in the next group commit. */
  #expectedCount = 0
  /** The queue length at the end of the previous event loop iteration. */
  #lastCount = 0
  #idleIterations = 0
  #lingerTimer: Timer | null = null

  constructor(environment: Environment, queue: GroupQueue) {
    this.#environment = environment
    this.#queue = queue
  }

  /** Checks the queue at the end of the event loop iteration. Call it after adding an operation. */
  schedule(): void {
    if (this.#isCheckScheduled || this.#isInFlight) return
    this.#isCheckScheduled = true
    this.#environment.defer(() => {
      this.#isCheckScheduled = false
      this.#flushIfReady()
    })
  }

  #flushIfReady(): void {
    const count = this.#queue.count()
    this.#idleIterations = count === this.#lastCount ? this.#idleIterations + 1 : 0
    this.#lastCount = count
    const isIdle = this.#idleIterations >= IDLE_ITERATIONS_MAX
    if (count >= this.#expectedCount || (isIdle && this.#lingerTimer === null)) void this.#flush()
    else if (!isIdle) this.schedule()
  }

  async #flush(): Promise<void> {
    this.#lingerTimer?.cancel()
    this.#lingerTimer = null
    this.#lastCount = 0
    const queuedCount = this.#queue.count()
    if (this.#isInFlight || queuedCount === 0) return
    this.#isInFlight = true
    const startedMs = this.#environment.monotonicMs()
    // A group of reads can complete without yielding, and a series of such groups would block the event loop.
    let hasYielded = false
    // A single operation leaves no backlog, so it does not pay for an iteration to find out.
    if (queuedCount > 1)
      this.#environment.defer(() => {
        hasYielded = true
      })
    const count = await this.#queue.commit()
    this.#isInFlight = false
    this.#expectedCount = Math.min(this.#queue.countMax, count + this.#queue.count())
    const lingerMs = Math.min(LINGER_MS_MAX, LINGER_FRACTION * (this.#environment.monotonicMs() - startedMs))
    this.#idleIterations = 0
    if (hasYielded && count > 0 && count < queuedCount) return void this.#flush()
    if (lingerMs >= LINGER_MS_MIN)
      this.#lingerTimer = this.#environment.setTimer(lingerMs, () => {
        this.#lingerTimer = null
        // Otherwise, a trickle of new operations would delay the queued ones until the group is full.
        if (this.#queue.count() > 0) this.#expectedCount = 0
        this.schedule()
      })
    if (this.#queue.count() > 0) this.schedule()
  }
}
