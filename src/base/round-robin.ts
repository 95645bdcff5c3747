import { getOrCreate } from './collections.ts'
import type { Environment } from './environment.ts'

type JobQueue = Readonly<Record<'urgent' | 'others', (() => void)[]>>

/**
 * Runs jobs from several queues, one job of each queue in turn. A job runs at once if no other job is
 * waiting.
 */
export class RoundRobin {
  readonly #environment: Environment
  readonly #timeSliceMs: number
  readonly #isPaused: () => boolean
  /** The non-empty job queues, in the order in which they will be served. */
  readonly #queues = new Map<string, JobQueue>()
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
    if (this.#queues.size === 0 && !this.#isRunning && this.#hasTime) this.#runTimed(job)
    else getOrCreate(this.#queues, name, createQueue)[isUrgent ? 'urgent' : 'others'].push(job)
    this.run()
  }

  run(): void {
    if (this.#isRunning) return
    // Map iteration revisits a queue that is deleted and inserted again.
    for (const [name, queue] of this.#queues) {
      if (!this.#hasTime) break
      const job = queue.urgent.shift() ?? queue.others.shift()!
      this.#queues.delete(name)
      if (queue.urgent.length + queue.others.length > 0) this.#queues.set(name, queue)
      this.#runTimed(job)
    }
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

  get #hasTime(): boolean {
    return this.#usedMs < this.#timeSliceMs && !this.#isPaused()
  }

  #runTimed(job: () => void): void {
    const startMs = this.#environment.monotonicMs()
    this.#isRunning = true
    job()
    this.#isRunning = false
    this.#usedMs += this.#environment.monotonicMs() - startMs
  }
}

function createQueue(): JobQueue {
  return { urgent: [], others: [] }
}
