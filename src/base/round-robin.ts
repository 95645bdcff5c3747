import type { Environment } from './environment.ts'

/** Runs jobs from several queues, one job of each queue in turn. A job runs at once if no other job is waiting. */
export class RoundRobin {
  readonly #environment: Environment
  readonly #turnMs: number
  readonly #isPaused: () => boolean
  /** The next queue comes first. */
  readonly #queues = new Map<string, { readonly urgent: (() => void)[]; readonly others: (() => void)[] }>()
  #usedMs = 0
  #isPlanned = false
  #isRunning = false

  /** `turnMs`: the time that the jobs may take in one turn of the event loop. Call `run` when a pause may have ended. */
  constructor(environment: Environment, turnMs: number, isPaused = () => false) {
    this.#turnMs = turnMs
    this.#environment = environment
    this.#isPaused = isPaused
  }

  /** Urgent jobs run before the other jobs of their queue. `job` must not throw. */
  add(name: string, job: () => void, isUrgent = false): void {
    const queue = this.#queues.get(name) ?? { urgent: [], others: [] }
    this.#queues.set(name, queue)
    queue[isUrgent ? 'urgent' : 'others'].push(job)
    this.run()
  }

  run(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    // A queue that is set again is visited again.
    for (const [name, queue] of this.#queues) {
      if (this.#usedMs >= this.#turnMs || this.#isPaused()) break
      const job = queue.urgent.shift() ?? queue.others.shift()!
      this.#queues.delete(name)
      if (queue.urgent.length + queue.others.length > 0) this.#queues.set(name, queue)
      const startMs = this.#environment.monotonicMs()
      job()
      this.#usedMs += this.#environment.monotonicMs() - startMs
    }
    this.#isRunning = false
    if (this.#usedMs === 0 || this.#isPlanned) return
    this.#isPlanned = true
    this.#environment.afterTurn(() => {
      this.#isPlanned = false
      this.#usedMs = 0
      this.run()
    })
  }

  clear(): void {
    this.#queues.clear()
  }
}
