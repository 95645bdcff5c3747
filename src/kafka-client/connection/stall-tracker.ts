import type { Environment } from '../../base/environment.ts'

/** A pending request or retry that a client operation is waiting for. */
interface Stall {
  /** A user-facing description of the wait. */
  readonly text: string
  /** The monotonic time at which the wait started. */
  readonly sinceMs: number
}

/**
 * Tracks the pending requests and retries that a client is waiting for. These throw no error until they time
 * out, so a user interface can use the tracker to explain a delay.
 */
export class StallTracker {
  readonly #environment: Environment
  readonly #stalls = new Map<object, Stall>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Records why `operation` is waiting. If it was already waiting, replaces the text and keeps the start
   * time.
   */
  record(operation: object, text: string): void {
    const sinceMs = this.#stalls.get(operation)?.sinceMs ?? this.#environment.monotonicMs()
    this.#stalls.set(operation, { text, sinceMs })
  }

  /** Removes the entry of an operation that has succeeded or failed. */
  clear(operation: object): void {
    this.#stalls.delete(operation)
  }

  /** The longest-running wait, or null if no operation is waiting. */
  get oldest(): Stall | null {
    let oldest: Stall | null = null
    for (const stall of this.#stalls.values())
      if (oldest === null || stall.sinceMs < oldest.sinceMs) oldest = stall
    return oldest
  }
}
