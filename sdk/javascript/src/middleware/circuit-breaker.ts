import type { ClientTime } from '../time.ts'
import { AttemptTimeout } from '../transport/endpoint.ts'

/** How long a timeout counts as evidence of an outage. It is longer than the next check can take. */
const OPEN_MS = 2_000

/**
 * Keeps requests from waiting for brokers that do not respond. The circuit opens when a call times out after an
 * earlier timeout, because failover has not helped then. While it is open, one call at a time is sent.
 */
export class CircuitBreaker {
  readonly #time: ClientTime
  /** The error of the latest call, if that call timed out. */
  #timeout: Error | null = null
  #openUntilMs = 0
  #pendingCount = 0

  constructor(time: ClientTime) {
    this.#time = time
  }

  /** Runs `call`, or rejects at once with the latest timeout. */
  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    const followsTimeout = this.#timeout !== null
    if (followsTimeout && this.#pendingCount > 0 && this.#time.monotonicMs() < this.#openUntilMs)
      throw this.#timeout
    this.#pendingCount++
    try {
      const result = await call()
      this.#timeout = null
      return result
    } catch (error) {
      this.#timeout = error instanceof Error && error.cause instanceof AttemptTimeout ? error : null
      if (followsTimeout) this.#openUntilMs = this.#time.monotonicMs() + OPEN_MS
      throw error
    } finally {
      this.#pendingCount--
    }
  }
}
