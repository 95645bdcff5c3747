import { getOrCreate } from '../../../../base/collections.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { ReportStatus, TakeRequest } from '../job-commands.ts'
import type { JobTimer } from '../job-decision.ts'

/** The maximum number of waiting workers per worker queue. */
const WAITERS_MAX = 1_000

/** A worker's request for work that has no reply yet. */
export interface Waiter {
  readonly queue: string
  readonly take: TakeRequest
  readonly requestId: number
  /** See `Lease.request`. */
  readonly request: string
  /** The outcomes of the request's reports. */
  readonly statuses: readonly ReportStatus[]
}

/** The long polls of each worker queue, in arrival order. They exist only in the leader's memory. */
export class WaitingWorkers {
  readonly #queues = new Map<string, Map<string, Waiter>>()

  of(queue: string): Iterable<Waiter> {
    return this.#queues.get(queue)?.values() ?? []
  }

  get(queue: string, request: string): Waiter | undefined {
    return this.#queues.get(queue)?.get(request)
  }

  /** Adds a waiter, or returns false if its queue has too many. */
  add(waiter: Waiter): boolean {
    const waiters = getOrCreate(this.#queues, waiter.queue, () => new Map())
    if (waiters.size === WAITERS_MAX) return false
    waiters.set(waiter.request, waiter)
    return true
  }

  remove({ queue, request }: Waiter): void {
    const waiters = this.#queues.get(queue)
    if (waiters?.delete(request) && waiters.size === 0) this.#queues.delete(queue)
  }

  /** Returns a timer that leases work to a queue's waiting workers in a later step, if it has any. */
  offerTimers(queue: string): JobTimer[] {
    if (!this.#queues.has(queue)) return []
    return [{ key: `offer ${queue}`, delayMs: END_OF_ITERATION, command: { kind: 'offer', queue } }]
  }
}
