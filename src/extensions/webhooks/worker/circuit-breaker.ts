import { assert } from '../../../base/assert.ts'
import { exactObject, integer, type JsonOf, number } from '../../../endpoint/json-schemas.ts'

const HOUR_MS = 3_600_000
export const CIRCUIT_BREAKER_SCHEMA = exactObject('WebhookBreaker', {
  description:
    'The circuit breaker stops requests to a failing webhook receiver. While it is open, records wait without using up their retries.',
  properties: {
    failure_ratio: number(
      'The fraction of recent webhook requests that must fail with a timeout, a connection error or status 408, 502, 503 or 504 to open the circuit breaker. Default: 0.5.',
      { minimum: 0.01, maximum: 1 },
    ),
    window: integer(
      'The number of recent webhook requests from which the circuit breaker calculates the failure ratio. Default: 20.',
      { minimum: 1, maximum: 1_000 },
    ),
    min_requests: integer(
      'The minimum number of webhook requests before the circuit breaker can open. It also opens when this many different records fail in a row, unless the receiver rejects them with a status such as 400 or 422. Capped at `window`, the number of recent requests it tracks. Default: 10.',
      { minimum: 1, maximum: 1_000 },
    ),
    open_ms: integer(
      "How long the webhook's circuit breaker stays open before a probe request, in milliseconds. The time doubles after each failed probe, up to ten times this value. A new record is tried sooner, unless the connection failed. Default: 30 seconds.",
      { minimum: 100, maximum: HOUR_MS },
    ),
  },
  required: [],
})

/** The settings of a webhook's circuit breaker. The schema is `CIRCUIT_BREAKER_SCHEMA`. */
export type CircuitBreakerSettings = JsonOf<typeof CIRCUIT_BREAKER_SCHEMA>

type BreakerState = 'closed' | 'open' | 'half_open'
/** A state change of a circuit breaker, returned so that the caller can log it. */
export type BreakerTransition = 'opened' | 'closed'

/**
 * Represents a request that the circuit breaker has admitted. Pass it to `recordSuccess` or `recordFailure`.
 */
export interface BreakerPermit {
  readonly generation: number
}

/**
 * How much a failure counts against the receiver. `strong` counts toward the failure ratio and the
 * consecutive failures, `weak` only toward the consecutive failures, and `none` toward neither.
 */
export type FailureEvidence = 'strong' | 'weak' | 'none'

/** The longest time that the circuit breaker stays open, as a multiple of `open_ms`. */
const OPEN_DURATION_FACTOR_MAX = 10
/** The shortest time between two early probes. */
const EARLY_PROBE_MS_MIN = 1_000

/**
 * Stops requests to a failing receiver. The breaker opens when the failure ratio is reached, or after
 * `min_requests` consecutive failures. After a delay it admits one probe request, which closes it or reopens
 * it for twice as long. After closing, the concurrency limit starts at 1 and grows by 1 per success, so it
 * doubles with each round trip.
 *
 * Every `acquire` must be followed by `recordSuccess` or `recordFailure`, because no request starts while a
 * probe is outstanding. Times come from a monotonic clock.
 */
export class CircuitBreaker {
  readonly #failureRatio: number
  readonly #requestsMin: number
  readonly #openMs: number
  /** A ring buffer of recent outcomes: 1 for a failure and 0 for a success. */
  readonly #outcomes: Uint8Array
  #outcomeCount = 0
  #failureCount = 0
  #consecutiveFailures = 0
  #state: BreakerState = 'closed'
  /** Incremented on every state change, so that outcomes of requests from an earlier state are ignored. */
  #generation = 0
  #currentOpenMs: number
  #probeAtMs = 0
  /** When the breaker last opened after being closed, and when it last opened for any reason. */
  #openedMs = 0
  #reopenedMs = 0
  #isProbeEarly = false
  #concurrencyLimit = Number.POSITIVE_INFINITY

  constructor(settings: CircuitBreakerSettings) {
    const { failure_ratio: failureRatio = 0.5, window = 20, min_requests: requests = 10 } = settings
    this.#failureRatio = failureRatio
    this.#requestsMin = Math.min(requests, window)
    this.#openMs = settings.open_ms ?? 30_000
    this.#currentOpenMs = this.#openMs
    this.#outcomes = new Uint8Array(window)
  }

  get state(): BreakerState {
    return this.#state
  }

  /**
   * The number of concurrent requests that the circuit breaker allows while it ramps up after an outage;
   * otherwise infinity.
   */
  get concurrencyLimit(): number {
    return this.#concurrencyLimit
  }

  /** Returns how many more requests may start now. */
  availablePermits(inFlight: number, inFlightMax: number, nowMs: number): number {
    if (this.#state === 'half_open' || (this.#state === 'open' && nowMs < this.#probeAtMs)) return 0
    // Requests from before an outage can hang for a long time, and must not block the probe.
    if (this.#state === 'open') return inFlight < inFlightMax ? 1 : 0
    return Math.max(0, Math.min(inFlightMax, this.#concurrencyLimit) - inFlight)
  }

  /**
   * Returns the monotonic time at which a probe is allowed, or infinity if the breaker is not open. A past
   * time means that the probe waits only for a free request slot.
   */
  nextProbeMs(): number {
    return this.#state === 'open' ? this.#probeAtMs : Number.POSITIVE_INFINITY
  }

  /**
   * Shortens the wait of an open breaker, because a record that may succeed is available. The probe follows the last
   * failure by as long as the breaker had been open then, but by at least a second and at most `open_ms`.
   */
  probeEarly(): void {
    const waitMs = Math.min(this.#openMs, Math.max(EARLY_PROBE_MS_MIN, this.#reopenedMs - this.#openedMs))
    this.#shortenWait(waitMs)
  }

  /** Ends the wait of an open breaker, because a user has requested deliveries. */
  probeNow(): void {
    this.#shortenWait(EARLY_PROBE_MS_MIN)
  }

  #shortenWait(waitMs: number): void {
    if (this.#state !== 'open' || this.#reopenedMs + waitMs >= this.#probeAtMs) return
    this.#probeAtMs = this.#reopenedMs + waitMs
    this.#isProbeEarly = true
  }

  /** Records the start of a request. Call it only if `availablePermits` is positive. */
  acquire(): BreakerPermit {
    assert(
      this.#state !== 'half_open',
      'a half-open webhook circuit breaker must have only one probe request in flight',
    )
    if (this.#state === 'open') this.#transitionTo('half_open')
    return { generation: this.#generation }
  }

  /**
   * Records a response that shows that the receiver is up, including a throttling response. Returns the state
   * change, if any.
   */
  recordSuccess({ generation }: BreakerPermit): BreakerTransition | null {
    if (generation !== this.#generation) return null
    if (this.#state === 'closed') {
      this.#concurrencyLimit++
      this.#recordOutcome(0)
      return null
    }
    this.#transitionTo('closed')
    this.#currentOpenMs = this.#openMs
    this.#concurrencyLimit = 1
    this.#outcomeCount = 0
    this.#failureCount = 0
    this.#consecutiveFailures = 0
    return 'closed'
  }

  /**
   * Records a failed request. A failed probe reopens the breaker, and doubles the wait unless it was early or its
   * evidence is `none`.
   */
  recordFailure(
    { generation }: BreakerPermit,
    nowMs: number,
    evidence: FailureEvidence = 'strong',
  ): BreakerTransition | null {
    if (generation !== this.#generation) return null
    if (this.#state === 'closed') {
      if (evidence === 'none') return null
      if (evidence === 'strong') this.#recordOutcome(1)
      else this.#consecutiveFailures++
      if (!this.#isFailing()) return null
      this.#openedMs = nowMs
    } else if (evidence !== 'none' && !this.#isProbeEarly)
      this.#currentOpenMs = Math.min(2 * this.#currentOpenMs, OPEN_DURATION_FACTOR_MAX * this.#openMs)
    this.#transitionTo('open')
    this.#reopenedMs = nowMs
    this.#isProbeEarly = false
    this.#probeAtMs = nowMs + this.#currentOpenMs
    return 'opened'
  }

  #transitionTo(state: BreakerState): void {
    this.#state = state
    this.#generation++
  }

  #recordOutcome(failure: 0 | 1): void {
    const outcomes = this.#outcomes
    const index = this.#outcomeCount++ % outcomes.length
    if (this.#outcomeCount > outcomes.length) this.#failureCount -= outcomes[index]!
    outcomes[index] = failure
    this.#failureCount += failure
    this.#consecutiveFailures = failure === 1 ? this.#consecutiveFailures + 1 : 0
  }

  #isFailing(): boolean {
    const count = Math.min(this.#outcomeCount, this.#outcomes.length)
    if (this.#consecutiveFailures >= this.#requestsMin) return true
    return count >= this.#requestsMin && this.#failureCount >= this.#failureRatio * count
  }
}
