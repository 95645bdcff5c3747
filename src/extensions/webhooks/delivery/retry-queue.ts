import type { Environment, Timer } from '../../../base/environment.ts'
import type { Delivery } from './track.ts'

/** The deliveries of one webhook that wait for another attempt. They are kept apart from new records so that they cannot crowd those out. */
export class RetryQueue {
  readonly #environment: Environment
  readonly #onDue: () => void
  readonly #timers = new Map<Delivery, Timer>()
  /** In the order in which they became due. */
  #due: Delivery[] = []
  /** The keys of `#timers` that `hasten` may choose, oldest first. */
  readonly #expendable = new Set<Delivery>()
  /** Deliveries that were made due early and whose attempt has not ended. */
  readonly #hastened = new Set<Delivery>()

  constructor(environment: Environment, onDue: () => void) {
    this.#environment = environment
    this.#onDue = onDue
  }

  get size(): number {
    return this.#timers.size + this.#due.length
  }

  get due(): readonly Delivery[] {
    return this.#due
  }

  /** Returns whether a delivery is queued and not yet due. */
  isWaiting(delivery: Delivery): boolean {
    return this.#timers.has(delivery)
  }

  /** Adds a delivery that becomes due at its `waitsUntilMs`. If `isExpendable`, `hasten` may end the wait early. */
  add(delivery: Delivery, isExpendable: boolean): void {
    const delayMs = delivery.waitsUntilMs - this.#environment.monotonicMs()
    if (delayMs <= 0) {
      this.#due.push(delivery)
      return
    }
    const timer = this.#environment.setTimer(delayMs, () => {
      this.#makeDue(delivery)
      this.#onDue()
    })
    this.#timers.set(delivery, timer)
    if (isExpendable) this.#expendable.add(delivery)
  }

  /** Removes the first due delivery. */
  shift(): void {
    this.#due.shift()
  }

  /** Reverses `shift`. */
  putBack(delivery: Delivery): void {
    this.#due.unshift(delivery)
  }

  /** Records the end of an attempt. Returns whether `hasten` caused it. */
  ended(delivery: Delivery): boolean {
    return this.#hastened.delete(delivery)
  }

  /** Makes the oldest expendable deliveries due now, until `count` of them are queued or in flight. */
  hasten(count: number): void {
    for (const delivery of this.#expendable) {
      if (this.#hastened.size >= count) return
      this.#makeDue(delivery)
      this.#hastened.add(delivery)
    }
  }

  /** Removes and returns the deliveries that match. */
  remove(matches: (delivery: Delivery) => boolean): readonly Delivery[] {
    const removed = [...this.#timers.keys(), ...this.#due].filter(matches)
    for (const delivery of removed) this.cancel(delivery)
    for (const delivery of this.#hastened) if (matches(delivery)) this.#hastened.delete(delivery)
    this.#due = this.#due.filter((delivery) => !matches(delivery))
    return removed
  }

  #makeDue(delivery: Delivery): void {
    this.cancel(delivery)
    this.#due.push(delivery)
  }

  /** Removes a delivery that is not yet due. */
  cancel(delivery: Delivery): void {
    this.#timers.get(delivery)?.cancel()
    this.#timers.delete(delivery)
    this.#expendable.delete(delivery)
  }
}
