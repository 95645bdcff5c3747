import { precondition } from './assert.ts'

/**
 * A memory limit that provides backpressure, like a semaphore that counts bytes. Callers reserve bytes before
 * allocating them and release them afterwards. If the budget is exhausted, callers wait in FIFO order and
 * stop reading input.
 */
export class ByteBudget {
  readonly capacityBytes: number
  #usedBytes = 0
  readonly #waiters: { bytes: number; onGranted: () => void }[] = []

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  get waitingCount(): number {
    return this.#waiters.length
  }

  /**
   * Reserves `bytes` and returns true if they fit and no caller is waiting. Otherwise returns false, and
   * calls `onGranted` once the bytes are reserved. A request above the capacity is granted when nothing else
   * is reserved, so it cannot wait forever.
   */
  acquire(bytes: number, onGranted: () => void): boolean {
    if (this.#waiters.length === 0 && this.#fits(bytes)) {
      this.#usedBytes += bytes
      return true
    }
    this.#waiters.push({ bytes, onGranted })
    return false
  }

  /** Resolves when `bytes` are reserved. */
  reserve(bytes: number): Promise<void> {
    return new Promise((granted) => this.acquire(bytes, granted) && granted())
  }

  /** Waits for `bytes`, and keeps them reserved until `work` settles. */
  async run<Result>(bytes: number, work: () => Promise<Result>): Promise<Result> {
    await this.reserve(bytes)
    try {
      return await work()
    } finally {
      this.release(bytes)
    }
  }

  /**
   * Accounts for bytes that are already allocated, even beyond the capacity. Queued callers then wait longer.
   */
  charge(bytes: number): void {
    this.#usedBytes += bytes
  }

  /** Cancels a queued `acquire`, identified by its callback. Returns whether it was still queued. */
  cancel(onGranted: () => void): boolean {
    const index = this.#waiters.findIndex((entry) => entry.onGranted === onGranted)
    if (index < 0) return false
    this.#waiters.splice(index, 1)
    this.#grantWaiters()
    return true
  }

  /** Releases reserved bytes, and grants the queued requests that now fit. */
  release(bytes: number): void {
    this.#usedBytes -= bytes
    precondition(this.#usedBytes >= 0, 'more bytes were released from a memory budget than were reserved')
    this.#grantWaiters()
  }

  #fits(bytes: number): boolean {
    return this.#usedBytes + bytes <= this.capacityBytes || this.#usedBytes === 0
  }

  #grantWaiters(): void {
    while (this.#waiters.length > 0 && this.#fits(this.#waiters[0]!.bytes)) {
      const entry = this.#waiters.shift()!
      this.#usedBytes += entry.bytes
      entry.onGranted()
    }
  }
}
