import type { Environment } from './environment.ts'

/**
 * Runs jobs from several queues, one job of each queue in turn. A job runs at once if no other job is
 * waiting.
 */
export class RoundRobin {
  readonly #environment: Environment
  readonly #timeSliceMs: number
  readonly #isPaused: () => boolean
  /** The non-empty job queues, in the order in which they will be served. */
  readonly #queues = new Map<string, { readonly urgent: (() => void)[]; readonly others: (() => void)[] }>()
  #usedMs = 0
  #isScheduled = false
  #isRunning = false

  /**
   * Creates a round-robin job scheduler. `timeSliceMs` limits the time that jobs may use per event loop
   * iteration. Call `run` whenever `isPaused` may have become false.
   */
  constructor(environment: Environment, timeSliceMs: number, isPaused = () => false) {
    this.#timeSliceMs = timeSliceMs
    this.#environment = environment
    this.#isPaused = isPaused
  }

  /**
   * Adds a job to the queue `name`. Urgent jobs run before the other jobs of that queue. `job` must not
   * throw.
   */
  add(name: string, job: () => void, isUrgent = false): void {
    const queue = this.#queues.get(name) ?? { urgent: [], others: [] }
    this.#queues.set(name, queue)
    queue[isUrgent ? 'urgent' : 'others'].push(job)
    this.run()
  }

  run(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    // Map iteration revisits a queue that is deleted and inserted again.
    for (const [name, queue] of this.#queues) {
      if (this.#usedMs >= this.#timeSliceMs || this.#isPaused()) break
      const job = queue.urgent.shift() ?? queue.others.shift()!
      this.#queues.delete(name)
      if (queue.urgent.length + queue.others.length > 0) this.#queues.set(name, queue)
      const startMs = this.#environment.monotonicMs()
      job()
      this.#usedMs += this.#environment.monotonicMs() - startMs
    }
    this.#isRunning = false
    if (this.#usedMs === 0 || this.#isScheduled) return
    this.#isScheduled = true
    this.#environment.defer(() => {
      this.#isScheduled = false
      this.#usedMs = 0
      this.run()
    })
  }

  clear(): void {
    this.#queues.clear()
  }
}
