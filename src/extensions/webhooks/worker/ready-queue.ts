import { partitionPoint } from '../../../base/collections.ts'
import type { WebhookDelivery } from './partition-progress.ts'

/** While newer records bypass a run of failing ones, at most one of this many requests takes the oldest record. */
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
  #nextSequence = 0
  /** The deliveries with a lower sequence number are suspects. */
  #suspectsEnd = 0
  /** The number of deliveries taken since the oldest suspect failed, or null if none has. */
  #bypassCount: number | null = null
  /** The suspects that were taken as the oldest. Their result shows whether the others are likely to fail. */
  readonly #oldestSuspects = new Set<WebhookDelivery>()

  /** The deliveries, oldest first. */
  get deliveries(): readonly WebhookDelivery[] {
    return this.#deliveries
  }

  get size(): number {
    return this.#deliveries.length
  }

  /** Whether newer records are being sent ahead of a run of failing records. */
  get isBypassing(): boolean {
    return this.#bypassCount !== null && this.size > 0 && this.isSuspect(this.#deliveries[0]!)
  }

  /** Returns whether a newer record was delivered while this one waited behind the circuit breaker. */
  isSuspect({ sequence }: WebhookDelivery): boolean {
    return sequence < this.#suspectsEnd
  }

  push(delivery: WebhookDelivery): void {
    delivery.sequence = this.#nextSequence++
    this.#deliveries.push(delivery)
  }

  /** Returns the next delivery without removing it. `isProbing` selects the newest. */
  peek(isProbing: boolean): WebhookDelivery | undefined {
    const isOldestDue = this.#oldestSuspects.size === 0 && (this.#bypassCount ?? 0) % BYPASS_CYCLE === 0
    const takesNewest = isProbing || (this.isBypassing && !isOldestDue)
    return this.#deliveries.at(takesNewest ? -1 : 0)
  }

  /** Removes the delivery that `peek` has returned. */
  take(delivery: WebhookDelivery): void {
    if (this.#bypassCount !== null) this.#bypassCount++
    if (delivery !== this.#deliveries[0]) this.#deliveries.pop()
    else {
      this.#deliveries.shift()
      if (this.isSuspect(delivery)) this.#oldestSuspects.add(delivery)
    }
  }

  /** Returns a delivery that was taken, but not sent, to its place in the queue. */
  putBack(delivery: WebhookDelivery): void {
    this.#oldestSuspects.delete(delivery)
    const index = partitionPoint(this.#deliveries, ({ sequence }) => sequence < delivery.sequence)
    this.#deliveries.splice(index, 0, delivery)
  }

  /** Records that a probe has closed the circuit breaker. */
  onBreakerClosed(): void {
    this.#setSuspectsEnd(this.#nextSequence)
  }

  /** Records the result of a delivery's first attempt. */
  onResult(delivery: WebhookDelivery, hasFailed: boolean): void {
    if (!this.#oldestSuspects.delete(delivery)) return
    if (hasFailed) this.#bypassCount ??= 1
    else this.#setSuspectsEnd(0)
  }

  /** Removes and returns the deliveries that match. */
  remove(matches: (delivery: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    const removed = this.#deliveries.filter(matches)
    this.#deliveries = this.#deliveries.filter((delivery) => !matches(delivery))
    return removed
  }

  #setSuspectsEnd(sequence: number): void {
    this.#suspectsEnd = sequence
    this.#bypassCount = null
    this.#oldestSuspects.clear()
  }
}
