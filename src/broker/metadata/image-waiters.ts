import type { Environment } from '../../base/environment.ts'

interface Waiter {
  readonly endOffset: number
  settle(isReached: boolean): void
}

/** Callers that wait until the metadata image has applied the log up to an offset. */
export class ImageWaiters {
  readonly #environment: Environment
  readonly #waiters = new Set<Waiter>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Resolves to true when `advanceTo` reports `endOffset` or more, and to false after the timeout or
   * `cancelAll`.
   */
  wait(endOffset: number, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const settle = (isReached: boolean): void => {
        timer.cancel()
        this.#waiters.delete(waiter)
        resolve(isReached)
      }
      const waiter = { endOffset, settle }
      const timer = this.#environment.setTimer(timeoutMs, () => settle(false))
      this.#waiters.add(waiter)
    })
  }

  advanceTo(endOffset: number): void {
    for (const waiter of this.#waiters) if (waiter.endOffset <= endOffset) waiter.settle(true)
  }

  cancelAll(): void {
    for (const waiter of this.#waiters) waiter.settle(false)
  }
}
