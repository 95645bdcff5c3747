import type { Environment, Timer } from '../../../base/environment.ts'
import type { WebhookDelivery } from './partition-progress.ts'

/**
 * The deliveries of one webhook that wait for another attempt. They are kept apart from new records so that
 * they cannot crowd those out.
 */
export class RetryQueue {
  readonly #environment: Environment
  readonly #onDue: () => void
  readonly #timers = new Map<WebhookDelivery, Timer>()
  /** The deliveries whose backoff has ended, in the order in which they became due. */
  #due: WebhookDelivery[] = []
  /** The waiting deliveries that `expedite` may retry early, oldest first. */
  readonly #expeditable = new Set<WebhookDelivery>()
  /** Deliveries that were made due early and whose attempt has not ended. */
  readonly #expedited = new Set<WebhookDelivery>()

  constructor(environment: Environment, onDue: () => void) {
    this.#environment = environment
    this.#onDue = onDue
  }

  get size(): number {
    return this.#timers.size + this.#due.length
  }

  get due(): readonly WebhookDelivery[] {
    return this.#due
  }

  /** Returns whether a delivery is queued and not yet due. */
  isWaiting(delivery: WebhookDelivery): boolean {
    return this.#timers.has(delivery)
  }

  /**
   * Adds a delivery that becomes due at its `dueMonotonicMs`. If `canExpedite`, `expedite` may end the wait
   * early.
   */
  add(delivery: WebhookDelivery, canExpedite: boolean): void {
    const delayMs = delivery.dueMonotonicMs - this.#environment.monotonicMs()
    if (delayMs <= 0) {
      this.#due.push(delivery)
      return
    }
    const timer = this.#environment.setTimer(delayMs, () => {
      this.#markDue(delivery)
      this.#onDue()
    })
    this.#timers.set(delivery, timer)
    if (canExpedite) this.#expeditable.add(delivery)
  }

  /** Removes the first due delivery. */
  shift(): void {
    this.#due.shift()
  }

  /** Puts a delivery back at the front of the due deliveries. */
  putBack(delivery: WebhookDelivery): void {
    this.#due.unshift(delivery)
  }

  /** Records the end of an attempt. Returns whether `expedite` started it early. */
  endAttempt(delivery: WebhookDelivery): boolean {
    return this.#expedited.delete(delivery)
  }

  /**
   * Ends the backoff of the oldest eligible deliveries, until `count` expedited deliveries are queued or in
   * flight.
   */
  expedite(count: number): void {
    for (const delivery of this.#expeditable) {
      if (this.#expedited.size >= count) return
      this.#markDue(delivery)
      this.#expedited.add(delivery)
    }
  }

  /** Takes back the delays that the receiver has requested. Those of the retry schedule stay. */
  cancelRequestedDelays(): void {
    for (const delivery of [...this.#timers.keys()]) {
      const { dueMonotonicMs, plannedMonotonicMs = dueMonotonicMs } = delivery
      if (plannedMonotonicMs >= dueMonotonicMs) continue
      this.cancel(delivery)
      delivery.dueMonotonicMs = plannedMonotonicMs
      this.add(delivery, false)
    }
  }

  /** Removes and returns the deliveries that match. */
  remove(matches: (delivery: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    const removed = [...this.#timers.keys(), ...this.#due].filter(matches)
    for (const delivery of removed) this.cancel(delivery)
    for (const delivery of this.#expedited) if (matches(delivery)) this.#expedited.delete(delivery)
    this.#due = this.#due.filter((delivery) => !matches(delivery))
    return removed
  }

  /** Removes a delivery, whether it is due or not. Returns false if it is not queued. */
  delete(delivery: WebhookDelivery): boolean {
    const isWaiting = this.isWaiting(delivery)
    const index = isWaiting ? -1 : this.#due.indexOf(delivery)
    if (index >= 0) this.#due.splice(index, 1)
    this.cancel(delivery)
    return isWaiting || index >= 0
  }

  #markDue(delivery: WebhookDelivery): void {
    this.cancel(delivery)
    this.#due.push(delivery)
  }

  /** Removes a delivery that is not yet due. */
  cancel(delivery: WebhookDelivery): void {
    this.#timers.get(delivery)?.cancel()
    this.#timers.delete(delivery)
    this.#expeditable.delete(delivery)
  }
}
