import { assert } from '../../../base/assert.ts'

/** When requests to a webhook are held back. As `BREAKER` shapes it. */
export interface BreakerSettings {
  /** The share of failures among the last outcomes at which it opens; 0.5 if not said. */
  readonly failure_ratio?: number
  /** The number of last outcomes that are looked at; 20 if not said. */
  readonly window?: number
  /** The outcomes that there have to be before it opens; 10 if not said. */
  readonly min_requests?: number
  /** The pause before a probe; 30 seconds if not said. */
  readonly open_ms?: number
}

type BreakerState = 'closed' | 'open' | 'half_open'
/** A change of state that is to be told. */
export type Transition = 'opened' | 'half_opened' | 'closed'

/** A request that has begun, to be given back with its outcome. */
export interface BegunRequest {
  readonly generation: number
  /** `half_opened` where it is a probe. */
  readonly transition: Transition | null
}

/**
 * How much a failure counts against the receiver. `strong` counts toward the failure ratio and the consecutive failures,
 * `weak` only toward the consecutive failures, and `none` toward neither.
 */
export type Evidence = 'strong' | 'weak' | 'none'

/** The longest pause before a probe, in first ones. */
const PAUSE_GROWTH_MAX = 10

/**
 * A circuit breaker: keeps requests from a receiver that fails. It opens when enough of the last outcomes are failures, or `min_requests` one
 * after the other. After a pause one request, the probe, may begin: it closes the breaker or opens it again, for twice the time. Once closed it
 * lets one request through at a time, and one more with each success, so that they double from round to round.
 *
 * Each request is told by `began`, and then by `succeeded` or `failed`, whatever became of it: nothing else begins before a probe has an
 * outcome. Times are of a clock that does not jump.
 */
export class Breaker {
  readonly #failureRatio: number
  readonly #requestsMin: number
  readonly #openMs: number
  /** The last outcomes, 1 for a failure, in a ring. */
  readonly #outcomes: Uint8Array
  #outcomeCount = 0
  #failureCount = 0
  #failuresInRow = 0
  #state: BreakerState = 'closed'
  /** Grows with each change of state: outcomes of requests that began before it tell nothing of the state now. */
  #generation = 0
  #pauseMs: number
  #probeAtMs = 0
  /** The requests that may be under way together; infinity where there was no outage. */
  #allowed = Number.POSITIVE_INFINITY

  constructor(settings: BreakerSettings) {
    const { failure_ratio: failureRatio = 0.5, window = 20, min_requests: requests = 10 } = settings
    this.#failureRatio = failureRatio
    this.#requestsMin = Math.min(requests, window)
    this.#openMs = settings.open_ms ?? 30_000
    this.#pauseMs = this.#openMs
    this.#outcomes = new Uint8Array(window)
  }

  get state(): BreakerState {
    return this.#state
  }

  /** The concurrency limit while the breaker ramps up after an outage; otherwise infinity. */
  get allowed(): number {
    return this.#allowed
  }

  /** How many requests may begin now, where `inFlight` are under way and `most` may be. */
  room(inFlight: number, most: number, nowMs: number): number {
    if (this.#state === 'half_open' || (this.#state === 'open' && nowMs < this.#probeAtMs)) return 0
    // Requests from before an outage may hang for long: they do not keep the probe from beginning.
    if (this.#state === 'open') return inFlight < most ? 1 : 0
    return Math.max(0, Math.min(most, this.#allowed) - inFlight)
  }

  /** The time from which `room` may be more than 0 though no request ends; infinity: there is none. Past: requests under way are too many. */
  nextMs(): number {
    return this.#state === 'open' ? this.#probeAtMs : Number.POSITIVE_INFINITY
  }

  /** Notes that a request begins, for which there was room. */
  began(): BegunRequest {
    assert(
      this.#state !== 'half_open',
      'a half-open webhook circuit breaker must have only one probe request in flight',
    )
    if (this.#state === 'closed') return { generation: this.#generation, transition: null }
    this.#change('half_open')
    return { generation: this.#generation, transition: 'half_opened' }
  }

  /** Notes that a receiver has answered as it should, or that it wants fewer requests: it is there. */
  succeeded({ generation }: BegunRequest): Transition | null {
    if (generation !== this.#generation) return null
    if (this.#state === 'closed') {
      this.#allowed++
      this.#note(0)
      return null
    }
    this.#change('closed')
    this.#pauseMs = this.#openMs
    this.#allowed = 1
    this.#outcomeCount = 0
    this.#failureCount = 0
    this.#failuresInRow = 0
    return 'closed'
  }

  /** Records a failed request. A failed probe reopens the breaker, and doubles the wait unless its evidence is `none`. */
  failed({ generation }: BegunRequest, nowMs: number, evidence: Evidence = 'strong'): Transition | null {
    if (generation !== this.#generation) return null
    if (this.#state === 'closed') {
      if (evidence === 'none') return null
      if (evidence === 'strong') this.#note(1)
      else this.#failuresInRow++
      if (!this.#isFailing()) return null
    } else if (evidence !== 'none')
      this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_GROWTH_MAX * this.#openMs)
    this.#change('open')
    this.#probeAtMs = nowMs + this.#pauseMs
    return 'opened'
  }

  #change(state: BreakerState): void {
    this.#state = state
    this.#generation++
  }

  #note(failure: 0 | 1): void {
    const outcomes = this.#outcomes
    const at = this.#outcomeCount++ % outcomes.length
    if (this.#outcomeCount > outcomes.length) this.#failureCount -= outcomes[at]!
    outcomes[at] = failure
    this.#failureCount += failure
    this.#failuresInRow = failure === 1 ? this.#failuresInRow + 1 : 0
  }

  #isFailing(): boolean {
    const count = Math.min(this.#outcomeCount, this.#outcomes.length)
    if (this.#failuresInRow >= this.#requestsMin) return true
    return count >= this.#requestsMin && this.#failureCount >= this.#failureRatio * count
  }
}
