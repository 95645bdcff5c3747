import type { Environment, Timer } from '../../base/environment.ts'

/** Kafka uses the largest int32 to mean "no limit". */
const UNLIMITED = 2 ** 31 - 1

/**
 * Limits the rate of new connections (max.connection.creation.rate). Excess connections wait in FIFO order,
 * as in Kafka's acceptor. The burst size is one second's worth of connections. Listeners that share a limit
 * share one instance.
 */
export class AcceptRateLimiter {
  readonly #environment: Environment
  readonly #perSecondMax: () => number
  readonly #waiting = new Set<() => void>()
  #tokens = Number.POSITIVE_INFINITY
  #lastRefillMs: number
  #timer: Timer | null = null

  /**
   * Creates a rate limiter for new connections. `perSecondMax` may change at any time. Values below 1 count
   * as 1, so that an operator can still connect to raise the limit.
   */
  constructor(environment: Environment, perSecondMax: () => number) {
    this.#environment = environment
    this.#perSecondMax = perSecondMax
    this.#lastRefillMs = environment.monotonicMs()
  }

  /** The number of connections that are waiting to be admitted. */
  get waitingCount(): number {
    return this.#waiting.size
  }

  /** Calls `onAdmitted` once, as soon as the rate limit allows. The call may be synchronous. */
  admit(onAdmitted: () => void): void {
    this.#waiting.add(onAdmitted)
    if (this.#timer === null) this.#admitWaiting()
  }

  /** Removes a waiting connection from the queue. Does nothing if the connection was already admitted. */
  cancel(onAdmitted: () => void): void {
    this.#waiting.delete(onAdmitted)
    if (this.#waiting.size > 0) return
    this.#timer?.cancel()
    this.#timer = null
  }

  #admitWaiting(): void {
    const perSecond = Math.max(1, this.#perSecondMax())
    const nowMs = this.#environment.monotonicMs()
    const newTokens = ((nowMs - this.#lastRefillMs) / 1000) * perSecond
    this.#tokens = Math.min(perSecond, this.#tokens + newTokens)
    this.#lastRefillMs = nowMs
    for (const onAdmitted of this.#waiting) {
      if (perSecond < UNLIMITED && this.#tokens < 1) break
      this.#tokens--
      this.#waiting.delete(onAdmitted)
      onAdmitted()
    }
    if (this.#waiting.size === 0) return
    const waitMs = Math.max(1, Math.ceil(((1 - this.#tokens) / perSecond) * 1000))
    this.#timer = this.#environment.setTimer(waitMs, () => {
      this.#timer = null
      this.#admitWaiting()
    })
  }
}
