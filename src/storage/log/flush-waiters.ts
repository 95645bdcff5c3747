import type { StorageError } from '../files/storage-error.ts'

interface FlushWaiter {
  endOffset: number
  readonly resolve: () => void
  readonly reject: (error: StorageError) => void
}

/** Pending flush requests, each waiting for a log to become durable up to an offset. */
export class FlushWaiters {
  #waiters: FlushWaiter[] = []

  get count(): number {
    return this.#waiters.length
  }

  add(endOffset: number): Promise<void> {
    return new Promise((resolve, reject) => void this.#waiters.push({ endOffset, resolve, reject }))
  }

  /** Caps the offset of every waiter at `endOffset`, because the log was truncated there. */
  truncateTo(endOffset: number): void {
    for (const waiter of this.#waiters) waiter.endOffset = Math.min(waiter.endOffset, endOffset)
  }

  /** Resolves the waiters whose offset is at or below `durableEnd`. Returns true if no waiters remain. */
  resolveUpTo(durableEnd: number): boolean {
    if (this.#waiters.length === 0) return true
    const done = this.#waiters.filter((waiter) => waiter.endOffset <= durableEnd)
    this.#waiters = this.#waiters.filter((waiter) => waiter.endOffset > durableEnd)
    for (const waiter of done) waiter.resolve()
    return this.#waiters.length === 0
  }

  rejectAll(error: StorageError): void {
    for (const waiter of this.#waiters.splice(0)) waiter.reject(error)
  }
}
