import { getOrCreate } from '../../../../base/collections.ts'
import { type PoolLimits, SlotPool } from '../../../../base/memory-pool.ts'
import type { ReportStatus, TakeRequest } from '../job-commands.ts'
import type { HandlerList } from './handler-lists.ts'

/** The maximum number of waiting workers per worker queue. Each user gets a share. */
const WAITERS_MAX = 10_000

/** A worker's request for work that has no reply yet. */
export interface Waiter {
  readonly queue: string
  readonly user: string | null
  readonly take: Omit<TakeRequest, 'names'>
  /** Null if the worker takes all jobs. */
  readonly handlers: HandlerList | null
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

  has(queue: string): boolean {
    return this.#queues.has(queue)
  }

  of(queue: string): Iterable<Waiter> {
    return this.#queues.get(queue)?.waiters.values() ?? []
  }

  get(queue: string, request: string): Waiter | undefined {
    return this.#queues.get(queue)?.waiters.get(request)
  }

  /** Adds a waiter, or returns why its user cannot have it. */
  add(waiter: Waiter): string | null {
    if (waiter.handlers?.retain() === false)
      return `cannot wait for jobs in queue ${waiter.queue}: the job names of this user's workers exceed its share of memory: give the workers equal or shorter lists of names`
    const { waiters, slots } = getOrCreate(this.#queues, waiter.queue, () => ({
      waiters: new Map(),
      slots: new SlotPool(WAITERS_MAX, this.#userPercent),
    }))
    if (!slots.hasSlotFor(waiter.user)) {
      waiter.handlers?.release()
      return `too many workers are waiting for jobs in queue ${waiter.queue}: try again later`
    }
    slots.of(waiter.user).add(1)
    waiters.set(waiter.request, waiter)
    return null
  }

  remove({ queue, request, user, handlers }: Waiter): void {
    const waiting = this.#queues.get(queue)
    if (!waiting?.waiters.delete(request)) return
    handlers?.release()
    waiting.slots.of(user).add(-1)
    if (waiting.waiters.size === 0) this.#queues.delete(queue)
  }
}
