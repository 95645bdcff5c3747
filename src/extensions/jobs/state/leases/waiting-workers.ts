import { getOrCreate } from '../../../../base/collections.ts'
import { type PoolLimits, SlotPool } from '../../../../base/memory-pool.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { JobTimer, ReportStatus, TakeRequest } from '../job-commands.ts'

/** The maximum number of waiting workers per worker queue. Each user gets a share. */
const WAITERS_MAX = 1_000

/** A worker's request for work that has no reply yet. */
export interface Waiter {
  readonly queue: string
  readonly user: string | null
  readonly take: TakeRequest
  /** `take.names` as a set. Null if the worker takes all jobs. */
  readonly names: ReadonlySet<string | null> | null
  readonly requestId: number
  /** See `Lease.request`. */
  readonly request: string
  /** The outcomes of the request's reports. */
  readonly statuses: readonly ReportStatus[]
}

/** The long polls of each worker queue, in arrival order. They exist only in the leader's memory. */
export class WaitingWorkers {
  readonly #queues = new Map<string, { readonly waiters: Map<string, Waiter>; readonly slots: SlotPool }>()
  readonly #userPercent: PoolLimits['userPercent']

  constructor(userPercent: PoolLimits['userPercent']) {
    this.#userPercent = userPercent
  }

  of(queue: string): Iterable<Waiter> {
    return this.#queues.get(queue)?.waiters.values() ?? []
  }

  get(queue: string, request: string): Waiter | undefined {
    return this.#queues.get(queue)?.waiters.get(request)
  }

  /** Adds a waiter, or returns false if its user has too many in the queue. */
  add(waiter: Waiter): boolean {
    const { waiters, slots } = getOrCreate(this.#queues, waiter.queue, () => ({
      waiters: new Map(),
      slots: new SlotPool(WAITERS_MAX, this.#userPercent),
    }))
    if (!slots.hasSlotFor(waiter.user)) return false
    slots.of(waiter.user).add(1)
    waiters.set(waiter.request, waiter)
    return true
  }

  remove({ queue, request, user }: Waiter): void {
    const waiting = this.#queues.get(queue)
    if (!waiting?.waiters.delete(request)) return
    waiting.slots.of(user).add(-1)
    if (waiting.waiters.size === 0) this.#queues.delete(queue)
  }

  /** Returns a timer that leases work to a queue's waiting workers in a later step, if it has any. */
  offerTimers(queue: string): JobTimer[] {
    if (!this.#queues.has(queue)) return []
    return [{ key: `offer ${queue}`, delayMs: END_OF_ITERATION, command: { kind: 'offer', queue } }]
  }
}
