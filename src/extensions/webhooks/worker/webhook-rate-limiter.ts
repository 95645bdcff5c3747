import type { Environment } from '../../../base/environment.ts'
import { createMeter, type LimitDefinition, windowMsOf } from '../../../base/rate/limit-definition.ts'
import { createEmptyRow, type Meter, type MeterRow } from '../../../base/rate/meter.ts'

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

  /** `isNew` means that the webhook has sent nothing yet. */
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
