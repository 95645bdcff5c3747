import { precondition } from './assert.ts'

/**
 * The use of a file descriptor: `log` for log files, `connection` for client sockets, and `other` for
 * short-lived uses (files read or written once, threads, HTTP).
 */
export type DescriptorKind = 'log' | 'connection' | 'other'

type DescriptorShares = { readonly [Kind in DescriptorKind]: number }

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
 * available, close an idle descriptor and retry, or reject the request.
 */
export class DescriptorBudget {
  readonly capacity: number
  readonly shares: DescriptorShares
  readonly #used: { [Kind in DescriptorKind]: number } = { log: 0, connection: 0, other: 0 }

  /**
   * Creates a budget of `capacity` file descriptors. `shares` reserves some for each kind of use, and its sum
   * must not exceed `capacity`.
   */
  constructor(capacity: number, shares: DescriptorShares) {
    precondition(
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

  /** Acquires a descriptor if one is available. Returns whether it succeeded. */
  tryAcquire(kind: DescriptorKind): boolean {
    if (this.available(kind) < 1) return false
    this.#used[kind]++
    return true
  }

  /** Returns a closed descriptor to the budget. */
  release(kind: DescriptorKind): void {
    precondition(this.#used[kind] > 0, 'a file descriptor must not be released twice')
    this.#used[kind]--
  }

  /** Returns the number of free descriptors outside the reserved shares. */
  #unreservedCount(): number {
    let remaining = this.capacity
    for (const kind of Object.keys(this.#used) as DescriptorKind[])
      remaining -= Math.max(this.#used[kind], this.shares[kind])
    return remaining
  }
}
