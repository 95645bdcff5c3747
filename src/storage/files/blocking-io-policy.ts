/** A blocking file operation that takes longer than this is assumed to have missed the kernel's cache. */
const SLOW_MS = 0.5
/** How many calls use the thread pool after a slow blocking call, before blocking is tried again. */
const BACKOFF_CALLS = 64

/**
 * Decides whether a small file operation blocks the calling thread or uses the thread pool.
 *
 * A call served from the kernel's cache takes microseconds, and three to four times longer through the pool.
 * That overhead dominates when thousands of logs are opened or closed. So calls block if no requests are
 * being served and recent calls were fast.
 */
export class BlockingIoPolicy {
  #scopeCount = 0
  #backoffRemaining = 0

  /** Allows blocking calls until `work` finishes. The thread must not be serving requests. */
  async allowBlocking<T>(work: () => Promise<T>): Promise<T> {
    this.#scopeCount++
    try {
      return await work()
    } finally {
      this.#scopeCount--
    }
  }

  /**
   * Returns whether the next file operation should be a blocking call. If so, call `recordDuration`
   * afterwards.
   */
  shouldBlock(): boolean {
    if (this.#scopeCount === 0) return false
    if (this.#backoffRemaining === 0) return true
    this.#backoffRemaining--
    return false
  }

  /** Records how long a blocking call took. A slow call switches to the thread pool for a while. */
  recordDuration(durationMs: number): void {
    if (durationMs > SLOW_MS) this.#backoffRemaining = BACKOFF_CALLS
  }
}
