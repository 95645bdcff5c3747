import type { Delivery } from './group-client.ts'

/**
 * Counts the active tasks that process a batch of consumed records. Pauses the batch when all remaining tasks
 * are waiting for a retry delay, and resumes it before any task continues.
 */
export class ActivityTracker {
  readonly #delivery: Delivery
  /** The number of active tasks, plus one until all tasks have started. */
  #activeCount = 1
  #waitingCount = 0
  #resume: (() => Promise<void>) | null = null
  #resumed: Promise<void> | undefined

  constructor(delivery: Delivery) {
    this.#delivery = delivery
  }

  begin(): void {
    this.#activeCount++
  }

  end(): void {
    this.#activeCount--
    if (this.#activeCount === 0 && this.#waitingCount > 0) this.#resume = this.#delivery.pause?.() ?? null
  }

  /** Marks the calling task as waiting until `delay` resolves, then resumes the batch if it was paused. */
  async wait(delay: Promise<void>): Promise<void> {
    this.#waitingCount++
    this.end()
    await delay
    this.#waitingCount--
    this.#activeCount++
    if (this.#resume !== null) this.#resumed = this.#resume()
    this.#resume = null
    await this.#resumed
  }
}
