import type { WebhookDelivery } from './partition-progress.ts'

/** While newer records bypass a run of failing ones, one of this many requests still takes the oldest record. */
const BYPASS_CYCLE = 10

/**
 * The deliveries of one webhook that wait for their first attempt. They are sent oldest first, except behind a run
 * of records that a healthy receiver fails.
 *
 * A circuit breaker cannot distinguish such a run from an outage, so it probes with the newest record. If the probe
 * succeeds, the older records become suspects, whose failures do not count against the receiver. If the oldest
 * suspect then succeeds, it was an outage. Otherwise newer records go first, until no suspects are left.
 */
export class ReadyQueue {
  #deliveries: WebhookDelivery[] = []
  #hasSuspects = false
  /** The number of requests since the oldest suspect failed, or null if none has. */
  #bypassCount: number | null = null
  /** The last suspect that was taken from the front, whose result decides whether the others are suspects. */
  #oldestSuspect: WebhookDelivery | null = null

  /** The deliveries, oldest first. */
  get deliveries(): readonly WebhookDelivery[] {
    return this.#deliveries
  }

  get size(): number {
    return this.#deliveries.length
  }

  /** Whether newer records are being sent ahead of a run of failing records. */
  get isBypassing(): boolean {
    return this.#bypassCount !== null
  }

  push(delivery: WebhookDelivery): void {
    this.#deliveries.push(delivery)
  }

  /** Returns the next delivery without removing it. `isProbing` selects the newest. */
  peek(isProbing: boolean): WebhookDelivery | undefined {
    return this.#deliveries.at(this.#takesNewest(isProbing) ? -1 : 0)
  }

  /** Removes the delivery that `peek` has returned. */
  take(delivery: WebhookDelivery): void {
    const isOldest = delivery === this.#deliveries[0]
    if (isOldest) this.#deliveries.shift()
    else this.#deliveries.pop()
    delivery.isSuspect &&= this.#hasSuspects
    if (isOldest && delivery.isSuspect) this.#oldestSuspect = delivery
    if (this.#hasSuspects && this.#deliveries[0]?.isSuspect !== true) this.#clearSuspects()
  }

  /** Requeues a delivery that was taken but not sent, so that it is the next one. */
  putBack(delivery: WebhookDelivery, isProbing: boolean): void {
    if (this.#takesNewest(isProbing)) this.#deliveries.push(delivery)
    else this.#deliveries.unshift(delivery)
  }

  onSent(): void {
    if (this.#bypassCount !== null) this.#bypassCount++
  }

  /** Records that a probe has closed the circuit breaker. */
  onBreakerClosed(): void {
    this.#clearSuspects()
    for (const delivery of this.#deliveries) delivery.isSuspect = true
    this.#hasSuspects = this.size > 0
  }

  /** Records the result of a delivery's first attempt. */
  onResult(delivery: WebhookDelivery, isDelivered: boolean): void {
    if (delivery !== this.#oldestSuspect) return
    if (isDelivered) this.#clearSuspects()
    else this.#bypassCount ??= 1
  }

  /** Removes and returns the deliveries that match. */
  remove(matches: (delivery: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    const removed = this.#deliveries.filter(matches)
    this.#deliveries = this.#deliveries.filter((delivery) => !matches(delivery))
    return removed
  }

  #takesNewest(isProbing: boolean): boolean {
    return isProbing || (this.#bypassCount !== null && this.#bypassCount % BYPASS_CYCLE !== 0)
  }

  #clearSuspects(): void {
    this.#hasSuspects = false
    this.#bypassCount = null
    this.#oldestSuspect = null
  }
}
