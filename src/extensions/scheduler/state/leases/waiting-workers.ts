import { getOrCreate } from '../../../../base/collections.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { ReportStatus, TakeRequest } from '../jobs/job-commands.ts'
import type { SchedulerTimer } from '../state-transition-result.ts'

/** The maximum number of waiting workers per worker queue. */
const WAITERS_MAX = 1_000

/** A worker's request for work that has no reply yet. */
export interface Waiter {
  readonly worker: string
  readonly take: TakeRequest
  readonly requestId: number
  /** See `Lease.request`. */
  readonly request: string
  /** The outcomes of the request's reports, or null for a `take` command, which leases only a schedule run. */
  readonly statuses: readonly ReportStatus[] | null
}

/** The long polls of each worker queue, in arrival order. They exist only in the leader's memory. */
export class WaitingWorkers {
  readonly #queues = new Map<string, Map<string, Waiter>>()

  of(worker: string): Iterable<Waiter> {
    return this.#queues.get(worker)?.values() ?? []
  }

  get(worker: string, request: string): Waiter | undefined {
    return this.#queues.get(worker)?.get(request)
  }

  /** Adds a waiter, or returns false if its queue has too many. */
  add(waiter: Waiter): boolean {
    const waiters = getOrCreate(this.#queues, waiter.worker, () => new Map())
    if (waiters.size === WAITERS_MAX) return false
    waiters.set(waiter.request, waiter)
    return true
  }

  remove({ worker, request }: Waiter): void {
    const waiters = this.#queues.get(worker)
    if (waiters?.delete(request) && waiters.size === 0) this.#queues.delete(worker)
  }

  /** Returns a timer that leases work to a queue's waiting workers in a later step, if it has any. */
  offerTimers(worker: string): SchedulerTimer[] {
    if (!this.#queues.has(worker)) return []
    return [{ key: `offer ${worker}`, delayMs: END_OF_ITERATION, command: { kind: 'offer', worker } }]
  }
}
