/**
 * The maximum number of queued requests per host. More could not be served within the authentication timeout.
 */
const WAITERS_PER_HOST_MAX = 2_000

/**
 * A semaphore that limits concurrent expensive work. Permits are granted round-robin by client host, so a
 * host that sends many requests delays only itself.
 */
export class FairSemaphore {
  readonly #permitsMax: number
  /** The queued requests by host. The first host in the map gets the next permit. */
  readonly #waitersByHost = new Map<string, ((isAcquired: boolean) => void)[]>()
  #acquiredCount = 0

  constructor(permitsMax: number) {
    this.#permitsMax = permitsMax
  }

  /**
   * Resolves to true once a permit is acquired, which the caller must `release`. Resolves to false if the
   * host's queue is full.
   */
  acquire(host: string): Promise<boolean> {
    if (this.#acquiredCount < this.#permitsMax) {
      this.#acquiredCount++
      return Promise.resolve(true)
    }
    const waiters = this.#waitersByHost.get(host) ?? []
    if (waiters.length >= WAITERS_PER_HOST_MAX) return Promise.resolve(false)
    this.#waitersByHost.set(host, waiters)
    return new Promise((resolve) => waiters.push(resolve))
  }

  release(): void {
    for (const [host, waiters] of this.#waitersByHost) {
      const next = waiters.shift()!
      this.#waitersByHost.delete(host)
      if (waiters.length > 0) this.#waitersByHost.set(host, waiters)
      next(true)
      return
    }
    this.#acquiredCount--
  }
}
