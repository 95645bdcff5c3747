import { getOrCreate } from '../../../base/collections.ts'
import { type MemoryPool, SlotPool } from '../../../base/memory-pool.ts'
import { type AcquireRequest, isSameAcquisition, lockRequestBytes } from './lock-command.ts'

/** A request that waits for a lock. */
export interface LockWaiter {
  readonly request: AcquireRequest
  /** The ID of the pending request to reply to, or null while waiting for it to be resubmitted. */
  readonly requestId: number | null
  /** The monotonic time at which the request stops waiting for the lock. */
  readonly deadlineMs: number
  /**
   * Set if the lock request has an Idempotency-Key. Its grant cannot be withdrawn, because a retry gets the
   * stored response. When the lock becomes available, the request keeps its position and must be resubmitted,
   * so that its broker rechecks the permission before the grant.
   */
  readonly mustConfirm: boolean
}

/**
 * A FIFO queue of waiting requests for each lock. The queues are in memory only; after a failover, brokers
 * resubmit the requests to the new leader.
 */
export class LockWaitQueues {
  readonly #queues = new Map<string, LockWaiter[]>()
  readonly #memory: MemoryPool
  #count = 0

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** The total number of waiting requests across all locks. */
  get count(): number {
    return this.#count
  }

  waitersOf(name: string): readonly LockWaiter[] {
    return this.#queues.get(name) ?? []
  }

  /** Returns whether a request's user is within its share of the `slotCount` places in the lock's queue. */
  hasSlotFor({ name, user }: AcquireRequest, slotCount: number): boolean {
    const queue = this.#queues.get(name)
    if (queue === undefined) return true
    const slots = new SlotPool(slotCount, this.#memory.limits.userPercent)
    for (const { request } of queue) slots.of(request.user).add(1)
    return slots.hasSlotFor(user)
  }

  find(name: string, id: string): LockWaiter | undefined {
    return this.waitersOf(name).find(({ request }) => request.id === id)
  }

  /** Appends a request to its lock's queue, or updates it in place if it is already queued. */
  put(waiter: LockWaiter): void {
    const { name } = waiter.request
    const queue = getOrCreate(this.#queues, name, () => [])
    const index = queue.findIndex(({ request }) => isSameAcquisition(request, waiter.request))
    this.#charge(waiter, 1)
    if (index >= 0) {
      this.#charge(queue[index]!, -1)
      queue[index] = waiter
      return
    }
    queue.push(waiter)
    this.#count++
  }

  remove({ request: { name, id } }: LockWaiter): void {
    const queue = this.#queues.get(name)!
    const index = queue.findIndex(({ request }) => request.id === id)
    this.#charge(queue.splice(index, 1)[0]!, -1)
    this.#count--
    if (queue.length === 0) this.#queues.delete(name)
  }

  #charge({ request }: LockWaiter, sign: 1 | -1): void {
    this.#memory.of(request.user).add(sign * lockRequestBytes(request))
  }
}
