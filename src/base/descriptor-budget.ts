import { assert } from './assert.ts'

/**
 * The use of a file descriptor: `log` for log files, `connection` for client sockets, and `other` for
 * short-lived uses (files read or written once, threads, HTTP).
 */
export type DescriptorKind = 'log' | 'connection' | 'other'

type DescriptorShares = { readonly [Kind in DescriptorKind]: number }

interface Waiter {
  readonly onGranted: () => void
}

/**
 * Caps on the descriptors reserved for logs and for other uses. Under a high open file limit, the rest is
 * shared.
 */
const LOG_SHARE_MAX = 4096
const OTHER_SHARE_MAX = 256

/**
 * Divides the process's open file limit among logs, connections and other uses, so that none can starve
 * another. Each kind has a reserved share, and the remainder is first come, first served.
 *
 * Acquire a descriptor before opening a file or admitting a client, and release it after closing. If none is
 * available, close an idle descriptor and retry, wait with `acquireOrWait`, or reject the request.
 */
export class DescriptorBudget {
  readonly capacity: number
  readonly shares: DescriptorShares
  readonly #used: { [Kind in DescriptorKind]: number } = { log: 0, connection: 0, other: 0 }
  readonly #waiters: { readonly [Kind in DescriptorKind]: Waiter[] } = { log: [], connection: [], other: [] }

  /** The sum of `shares` must not exceed `capacity`. */
  constructor(capacity: number, shares: DescriptorShares) {
    assert(
      shares.log + shares.connection + shares.other <= capacity,
      'the file descriptors reserved for logs, connections and other uses must not exceed the open file limit',
    )
    this.capacity = capacity
    this.shares = shares
  }

  /**
   * Creates a broker's budget. Logs have priority, because a log that cannot open a file fails, whereas a
   * client reconnects.
   */
  static withDefaultShares(capacity: number): DescriptorBudget {
    return new DescriptorBudget(capacity, {
      log: Math.min(LOG_SHARE_MAX, Math.floor(capacity / 2)),
      connection: Math.floor(Math.min(capacity, Number.MAX_SAFE_INTEGER) / 4),
      other: Math.min(OTHER_SHARE_MAX, Math.floor(capacity / 8)),
    })
  }

  used(kind: DescriptorKind): number {
    return this.#used[kind]
  }

  /** Returns the number of callers that are waiting for a descriptor of this kind. */
  waitingCount(kind: DescriptorKind): number {
    return this.#waiters[kind].length
  }

  /** Returns how many more descriptors of this kind can be acquired now. */
  available(kind: DescriptorKind): number {
    const reserved = Math.max(0, this.shares[kind] - this.#used[kind])
    return reserved + Math.max(0, this.#unreservedCount())
  }

  /**
   * Returns the total number of descriptors that this kind could hold, given the current usage of the other
   * kinds.
   */
  limit(kind: DescriptorKind): number {
    return this.#used[kind] + this.available(kind)
  }

  /**
   * Acquires a descriptor if one is available and no caller of this kind is waiting. Returns whether it
   * succeeded.
   */
  tryAcquire(kind: DescriptorKind): boolean {
    if (this.#waiters[kind].length > 0 || this.available(kind) < 1) return false
    this.#used[kind]++
    return true
  }

  /**
   * Acquires a descriptor and returns null if one is available. Otherwise queues the request (FIFO per kind),
   * and calls `onGranted` once the descriptor is acquired. In that case it returns a cancel function, which
   * has no effect after the grant.
   */
  acquireOrWait(kind: DescriptorKind, onGranted: () => void): (() => void) | null {
    if (this.tryAcquire(kind)) return null
    const queue = this.#waiters[kind]
    const entry = { onGranted }
    queue.push(entry)
    return () => {
      const index = queue.indexOf(entry)
      if (index >= 0) queue.splice(index, 1)
    }
  }

  /** Returns a closed descriptor to the budget and wakes waiting callers. */
  release(kind: DescriptorKind): void {
    assert(this.#used[kind] > 0, 'a file descriptor must not be released twice')
    this.#used[kind]--
    this.#grantWaiters(kind)
    for (const other of Object.keys(this.#waiters) as DescriptorKind[])
      if (other !== kind) this.#grantWaiters(other)
  }

  /** Returns the number of free descriptors outside the reserved shares. */
  #unreservedCount(): number {
    let remaining = this.capacity
    for (const kind of Object.keys(this.#used) as DescriptorKind[])
      remaining -= Math.max(this.#used[kind], this.shares[kind])
    return remaining
  }

  #grantWaiters(kind: DescriptorKind): void {
    const queue = this.#waiters[kind]
    while (queue.length > 0 && this.available(kind) >= 1) {
      this.#used[kind]++
      queue.shift()!.onGranted()
    }
  }
}
