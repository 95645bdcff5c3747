import { isSameJson } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { createMeter, type LimitDefinition, windowMsOf } from '../../../base/rate/limit-definition.ts'
import { createEmptyRow, type Meter, type MeterRow } from '../../../base/rate/meter.ts'
import { WEBHOOK_DEFAULTS, type WebhookDefinition } from '../definition.ts'
import type { Webhook } from '../state/commands.ts'
import { webhookStatus } from '../state/webhook-store.ts'
import { type AttemptOutcome, failureFields } from './attempt-record.ts'
import {
  type BreakerPermit,
  type BreakerTransition,
  CircuitBreaker,
  type FailureEvidence,
} from './circuit-breaker.ts'
import type { ProgressCommitter } from './progress-committer.ts'
import {
  type AttemptResult,
  type FailureCause,
  throttleBackoffMs,
  webhookRetryDelayMs,
} from './retry-policy.ts'

interface ReceiverDependencies {
  readonly environment: Environment
  readonly committer: Pick<
    ProgressCommitter,
    'recordBreakerChange' | 'setFailingSince' | 'disableWebhook' | 'reportStatus'
  >
}

/** A handle for a request in flight, to be passed to `recordOutcome`. */
interface StartedRequest {
  readonly url: string
  /** Numbers the webhook's requests in the order in which they start, from 1. */
  readonly sequence: number
  readonly breaker: CircuitBreaker | null
  readonly permit: BreakerPermit | undefined
}

/** The result of one request. */
interface RequestOutcome {
  readonly result: AttemptResult
  /** The probable cause of the failure, or null unless `result` is `failed`. */
  readonly cause: FailureCause | null
  /** Whether the record has failed or been throttled before. */
  readonly isRetry: boolean
  /** Whether the failure is probably one of a run of failing records. See `ReadyQueue`. */
  readonly isExcused: boolean
  /** Whether the receiver rejected this record, or has accepted another since this one first failed. */
  readonly isRecordSpecific: boolean
  /** Whether this was the record's last attempt. */
  readonly isLast: boolean
  readonly response: AttemptOutcome
  /** The delay in the response's Retry-After header, or null. */
  readonly requestedDelayMs: number | null
}

/**
 * The shortest pause of a webhook's requests after a 429 response. Only Retry-After can extend a pause beyond
 * `THROTTLE_MS_MAX`.
 */
const THROTTLE_MS_MIN = 1_000
const THROTTLE_MS_MAX = 60_000
/** A webhook is reported as failing after this many failed requests in a row, over at least this time. */
const REPORTED_FAILURES_MIN = 5
const REPORTED_FAILING_MS_MIN = 30_000

/**
 * Tracks the health of a webhook's HTTP endpoint. Decides when the next request may start (circuit breaker,
 * rate limit, 429 backoff) and when to disable the webhook.
 */
export class ReceiverState {
  readonly #dependencies: ReceiverDependencies
  #webhook: Webhook
  #breaker: CircuitBreaker | null
  #rateLimiter: WebhookRateLimiter | null
  /** The monotonic time until which the receiver has throttled all requests. */
  #throttledUntilMs = 0
  /** When the latest pause that the receiver has requested ends, in Unix milliseconds. */
  #requestedUntilMs: number | null = null
  /** The monotonic time of the receiver's first throttling response since the last delivery. */
  #throttledSinceMs: number | null = null
  /**
   * The number of pauses for 429 responses since the last delivery, and the last request that started before
   * the latest one.
   */
  #backoff = { count: 0, sequence: 0 }
  #sequence = 0
  #deliveredSequence = 0
  /**
   * Whether the receiver has returned 410. Blocks requests until the webhook's disabled state is committed.
   */
  #isGone = false
  /** When the current failure streak began, or null if there is none. The value may not be committed yet. */
  #failingSinceMs: number | null
  #failureCount = 0
  /** Whether `endpoint.recovered` is due after the next delivery. */
  #isReportedFailing: boolean
  /** Whether the latest failure may have been caused by its record. */
  #mayBeRecordFault = false

  /**
   * Starts tracking the health of a webhook's HTTP endpoint. `isNew` means that the webhook has never sent a
   * request.
   */
  constructor(webhook: Webhook, isNew: boolean, dependencies: ReceiverDependencies) {
    this.#dependencies = dependencies
    this.#webhook = webhook
    this.#failingSinceMs = webhook.failingSinceMs
    this.#isReportedFailing = webhook.isReportedFailing === true
    this.#breaker = createBreaker(webhook.definition)
    this.#rateLimiter = this.#createRateLimiter(isNew)
  }

  #createRateLimiter(isNew: boolean): WebhookRateLimiter | null {
    const { rate_limit: limit } = this.#webhook.definition
    return limit === undefined ? null : new WebhookRateLimiter(limit, isNew, this.#dependencies.environment)
  }

  get breakerState(): CircuitBreaker['state'] {
    return this.#breaker?.state ?? 'closed'
  }

  /** The current limit on concurrent requests. */
  get concurrency(): number {
    const { concurrency = WEBHOOK_DEFAULTS.concurrency } = this.#webhook.definition
    return Math.min(concurrency, this.#breaker?.concurrencyLimit ?? concurrency)
  }

  /** Whether the next request will show if the receiver has recovered. */
  get isProbing(): boolean {
    return this.breakerState !== 'closed' || this.#backoff.count > 0
  }

  /** Whether the circuit breaker has opened for failures that other records might not have. */
  get needsNewerRecords(): boolean {
    return this.#mayBeRecordFault && this.breakerState !== 'closed'
  }

  /** Lets an open circuit breaker probe early with an untried record, unless a failure would dead-letter it. */
  probeEarly(): void {
    const { retry = {} } = this.#webhook.definition
    if (this.needsNewerRecords && webhookRetryDelayMs(retry, 1, 0) !== null) this.#breaker!.probeEarly()
  }

  /** Ends the receiver's pause and the wait of an open circuit breaker, because a user has requested deliveries. */
  restart(): void {
    this.#throttledUntilMs = 0
    this.#breaker?.probeNow()
    // A resume has ended the stored failure streak, so the next failure must start another.
    if (this.#webhook.failingSinceMs === null) this.#setFailingSince(null)
  }

  /** The end of the pause that the receiver has requested, in Unix milliseconds, or null if there is none. */
  get requestedUntilMs(): number | null {
    return this.#throttledUntilMs > this.#dependencies.environment.monotonicMs()
      ? this.#requestedUntilMs
      : null
  }

  /** The sequence number of the last request that has started. */
  get sequence(): number {
    return this.#sequence
  }

  /** Returns whether a request that started after the one with this sequence number has succeeded. */
  hasDeliveredAfter(sequence: number): boolean {
    return this.#deliveredSequence > sequence
  }

  /** Applies a change to the webhook. The receiver's health state is reset if the URL has changed. */
  update(webhook: Webhook): void {
    const { definition: previous, pause, version } = this.#webhook
    const { definition } = webhook
    this.#webhook = webhook
    if (webhook.version !== version) this.#isGone = false
    // The state machine reports a disabled webhook itself.
    if (isDisabled(webhook)) this.#isReportedFailing = true
    if (pause !== null && webhook.pause === null) this.#breaker?.probeNow()
    const hasUrlChanged = definition.url !== previous.url
    if (hasUrlChanged) {
      this.#throttledSinceMs = null
      this.#backoff = { count: 0, sequence: 0 }
    }
    // A resumed webhook gets the full `disable_after_ms` again.
    if (hasUrlChanged || (pause !== null && webhook.pause === null)) this.#setFailingSince(null)
    if (hasUrlChanged || !isSameJson(definition.breaker, previous.breaker)) {
      if (this.breakerState !== 'closed') this.#logTransition('closed')
      this.#breaker = createBreaker(definition)
    }
    if (!isSameJson(definition.rate_limit, previous.rate_limit))
      this.#rateLimiter = this.#createRateLimiter(false)
  }

  /**
   * Returns the time until another request may start: 0 for now, or infinity if a request must finish first
   * or the receiver has returned 410.
   */
  waitMs(inFlight: number, retriesInFlight: number): number {
    if (this.#isGone) return Number.POSITIVE_INFINITY
    const { concurrency = WEBHOOK_DEFAULTS.concurrency } = this.#webhook.definition
    const nowMs = this.#dependencies.environment.monotonicMs()
    // Retries that hang must not use up the few requests that are allowed after an outage.
    const permits =
      this.#breaker?.availablePermits(inFlight - retriesInFlight, concurrency - retriesInFlight, nowMs) ??
      concurrency - inFlight
    const waitMs = Math.max(0, this.#throttledUntilMs - nowMs, this.#rateLimiter?.waitMs() ?? 0)
    if (permits > 0) return waitMs
    const probeMs = (this.#breaker?.nextProbeMs() ?? Number.POSITIVE_INFINITY) - nowMs
    return probeMs > 0 ? Math.max(waitMs, probeMs) : Number.POSITIVE_INFINITY
  }

  /** Records the start of a request. Call it only if `waitMs` returns 0. */
  startRequest(): StartedRequest {
    this.#rateLimiter?.consume()
    const permit = this.#breaker?.acquire()
    return { url: this.#webhook.definition.url, sequence: ++this.#sequence, breaker: this.#breaker, permit }
  }

  /** Records the result of a request. Returns how it has changed the circuit breaker, if at all. */
  recordOutcome(
    { url, sequence, breaker, permit }: StartedRequest,
    outcome: RequestOutcome,
  ): BreakerTransition | null {
    // Ignore a response from the webhook's previous URL.
    if (url !== this.#webhook.definition.url) return null
    const { environment, committer } = this.#dependencies
    const { result, cause, isRetry, isExcused } = outcome
    const nowMs = environment.monotonicMs()
    const throttleMs = this.#nextThrottleMs(sequence, outcome)
    if (this.#throttledUntilMs <= nowMs) this.#requestedUntilMs = null
    this.#throttledUntilMs = Math.max(this.#throttledUntilMs, nowMs + throttleMs)
    if (result === 'delivered') {
      this.#throttledSinceMs = null
      this.#deliveredSequence = Math.max(this.#deliveredSequence, sequence)
      if (sequence > this.#backoff.sequence) this.#backoff.count = 0
    }
    if (result === 'throttled' && 'status' in outcome.response) {
      this.#throttledSinceMs ??= nowMs
      this.#requestedUntilMs = environment.wallMs() + Math.round(this.#throttledUntilMs - nowMs)
    }
    if (result === 'gone') {
      this.#isGone = true
      committer.disableWebhook(this.#webhook.id, 'gone')
    } else if (this.#affectsHealth(outcome, nowMs)) {
      this.#updateFailureStreak(result === 'delivered')
      this.#reportHealth(outcome)
    }
    if (cause !== null) this.#mayBeRecordFault = cause !== 'connection'
    if (permit === undefined || breaker !== this.#breaker) return null
    // A receiver that throttles or rejects a record is up.
    if (cause === null || cause === 'record') return this.#logTransition(breaker!.recordSuccess(permit))
    return this.#logTransition(breaker!.recordFailure(permit, nowMs, evidenceOf(cause, isRetry || isExcused)))
  }

  /**
   * Returns whether a result starts, continues or ends the failure streak. Throttling is a failure only if the pause
   * is long or has been repeated for long. A request that was in flight when a long pause began does not end it.
   */
  #affectsHealth(outcome: RequestOutcome, nowMs: number): boolean {
    const { result, response, isRecordSpecific, requestedDelayMs } = outcome
    const isLongPause = Math.round(this.#throttledUntilMs - nowMs) > THROTTLE_MS_MAX
    if (result !== 'throttled') return result === 'failed' || !isLongPause
    if ('error' in response || (isRecordSpecific && requestedDelayMs === null)) return false
    return isLongPause || nowMs - this.#throttledSinceMs! >= REPORTED_FAILING_MS_MIN
  }

  /** Reports when a webhook starts to fail persistently, and its first delivery after that. */
  #reportHealth({ result, isLast, response }: RequestOutcome): void {
    const { committer, environment } = this.#dependencies
    const isDelivered = result === 'delivered'
    // A request that was in flight when the webhook was disabled does not end that state.
    if (this.#isGone || isDisabled(this.#webhook)) return
    this.#failureCount = isDelivered ? 0 : this.#failureCount + 1
    const isLong = environment.wallMs() - (this.#failingSinceMs ?? 0) >= REPORTED_FAILING_MS_MIN
    // A short retry schedule can end sooner.
    const isPersistent =
      result === 'throttled' ||
      (isLong && this.#failureCount >= REPORTED_FAILURES_MIN) ||
      (isLast && this.#failureCount > 1)
    if (this.#isReportedFailing ? !isDelivered : !isPersistent) return
    this.#isReportedFailing = !isDelivered
    if (isDelivered) committer.reportStatus(this.#webhook, 'endpoint.recovered')
    else {
      const data = {
        failing_since: new Date(this.#failingSinceMs!).toISOString(),
        ...failureFields(response),
      }
      committer.reportStatus(this.#webhook, 'endpoint.failing', data)
    }
  }

  /** Returns how long all requests pause after this result, and advances the backoff. */
  #nextThrottleMs(sequence: number, { result, isRetry, requestedDelayMs }: RequestOutcome): number {
    if (result !== 'throttled' && result !== 'gone') return 0
    if (requestedDelayMs !== null || result === 'gone')
      return Math.max(THROTTLE_MS_MIN, requestedDelayMs ?? 0)
    // If a retry is throttled, the receiver may be throttling only that record, which has its own backoff.
    if (isRetry) return 0
    // Requests that were in flight together count once.
    if (sequence > this.#backoff.sequence)
      this.#backoff = { count: this.#backoff.count + 1, sequence: this.#sequence }
    const { retry = {} } = this.#webhook.definition
    const random = this.#dependencies.environment.random()
    return throttleBackoffMs(retry, Math.max(1, this.#backoff.count), THROTTLE_MS_MAX, random)
  }

  #logTransition(transition: BreakerTransition | null): BreakerTransition | null {
    if (transition !== null) this.#dependencies.committer.recordBreakerChange(this.#webhook, transition)
    return transition
  }

  /**
   * Starts or ends the failure streak, and disables the webhook once the streak has lasted
   * `disable_after_ms`.
   */
  #updateFailureStreak(isDelivered: boolean): void {
    const { definition, pause, id } = this.#webhook
    const nowMs = this.#dependencies.environment.wallMs()
    const sinceMs = isDelivered ? null : (this.#failingSinceMs ?? nowMs)
    this.#setFailingSince(sinceMs)
    const { disable_after_ms: afterMs = WEBHOOK_DEFAULTS.disableAfterMs } = definition
    if (sinceMs === null || afterMs === null || pause !== null) return
    if (nowMs - sinceMs >= afterMs) this.#dependencies.committer.disableWebhook(id, 'failing')
  }

  #setFailingSince(sinceMs: number | null): void {
    if (sinceMs === this.#failingSinceMs) return
    this.#failingSinceMs = sinceMs
    this.#dependencies.committer.setFailingSince(this.#webhook.id, sinceMs)
  }
}

/**
 * Returns how much a failure counts toward opening the circuit breaker. The failure of a retried or excused record does not
 * count, unless the connection itself failed.
 */
function evidenceOf(cause: Exclude<FailureCause, 'record'>, isDoubted: boolean): FailureEvidence {
  if (cause === 'connection') return 'strong'
  if (isDoubted) return 'none'
  return cause === 'overload' ? 'strong' : 'weak'
}

function isDisabled(webhook: Webhook): boolean {
  return webhookStatus(webhook, false) === 'disabled'
}

function createBreaker({ breaker }: WebhookDefinition): CircuitBreaker | null {
  return breaker === null ? null : new CircuitBreaker(breaker ?? {})
}

/**
 * After a failover or a change of the limit, a rate limit with a window up to this long starts exhausted. A
 * longer window starts unused.
 */
const SHORT_WINDOW_MS_MAX = 60_000

/** Limits the request rate of one webhook, using the algorithms of the rate limiter service. */
export class WebhookRateLimiter {
  readonly #environment: Environment
  readonly #meter: Meter
  readonly #row: MeterRow

  /**
   * Creates the rate limiter for a webhook's requests. `isNew` means that the webhook has sent nothing yet;
   * otherwise a short window starts exhausted.
   */
  constructor(definition: LimitDefinition, isNew: boolean, environment: Environment) {
    this.#environment = environment
    this.#meter = createMeter(definition)
    this.#row = createEmptyRow(this.#meter)
    // Recent usage by the previous leader or under the previous limit is unknown. Assume that a short window
    // is used up, but not a long one such as a day.
    const isShort = (windowMsOf(definition) ?? Number.POSITIVE_INFINITY) <= SHORT_WINDOW_MS_MAX
    if (!isNew && isShort) this.#meter.charge(this.#row, this.#meter.limit, environment.wallMs())
  }

  /** Returns the time until the rate limit allows another request. */
  waitMs(): number {
    const nowMs = this.#environment.wallMs()
    this.#meter.advance(this.#row, nowMs)
    return this.#meter.waitMs(this.#row, 1, nowMs)
  }

  consume(): void {
    this.#meter.charge(this.#row, 1, this.#environment.wallMs())
  }
}
