import { partitionPoint } from '../../../base/collections.ts'
import type { WebhookDelivery } from './partition-progress.ts'

/** While newer records bypass a run of failing ones, at most one of this many requests takes the oldest record. */
const BYPASS_CYCLE = 10
/** Each delivery excuses this many failures of suspects, up to `EXCUSES_MAX`. An outage thus reopens the breaker. */
const EXCUSES_PER_DELIVERY = 10
const EXCUSES_MAX = 100
/** The number of early probes that search the waiting records for one that succeeds. */
const SEARCH_PROBES_MAX = 15

/** The number of deliveries in the ready queues of all webhooks of a worker. */
export interface ReadyTotal {
  count: number
}

/**
 * The deliveries of one webhook that wait for their first attempt. They are sent oldest first, except behind a run
 * of records that a healthy receiver fails.
 *
 * A circuit breaker cannot distinguish such a run from an outage, so it probes with the newest record, and then with
 * records from all over the queue. If a probe succeeds, the waiting records become suspects. If the oldest suspect
 * succeeds too, it was an outage. Otherwise newer records go first, and each success excuses some failures.
 */
export class ReadyQueue {
  readonly #total: ReadyTotal
  #deliveries: WebhookDelivery[] = []
  /** The deliveries that were chosen, and have had their records loaded. They go first. */
  #loaded: WebhookDelivery[] = []
  /** This queue's part of `#total`. */
  #countedSize = 0
  #nextSequence = 0
  /** The deliveries with a lower sequence number are suspects. */
  #suspectsEnd = 0
  /** The number of deliveries taken since the oldest suspect failed, or null if none has. */
  #bypassCount: number | null = null
  #excuseCount = 0
  /** The suspects that were taken as the oldest. Their result shows whether the others are likely to fail. */
  readonly #oldestSuspects = new Set<WebhookDelivery>()
  /** The sequence number of the newest record that was used as a probe. */
  #probedSequence = -1
  /** The number of probes with older records since the receiver last worked. */
  #searchCount = 0

  constructor(total: ReadyTotal) {
    this.#total = total
  }

  /** The deliveries that have not been chosen yet, oldest first. */
  get deliveries(): readonly WebhookDelivery[] {
    return this.#deliveries
  }

  get size(): number {
    return this.#deliveries.length + this.#loaded.length
  }

  /** Whether newer records are being sent ahead of a run of failing records. */
  get isBypassing(): boolean {
    return (
      this.#bypassCount !== null && (this.#deliveries[0]?.sequence ?? this.#suspectsEnd) < this.#suspectsEnd
    )
  }

  /** Whether the next probe might succeed although the last one has failed. */
  get hasPromisingProbe(): boolean {
    return this.#hasUnprobedNewest || (this.size > 0 && this.#searchCount < SEARCH_PROBES_MAX)
  }

  get #hasUnprobedNewest(): boolean {
    return (this.#deliveries.at(-1)?.sequence ?? -1) > this.#probedSequence
  }

  push(delivery: WebhookDelivery): void {
    delivery.sequence = this.#nextSequence++
    this.#deliveries.push(delivery)
    this.#updateTotal()
  }

  /** Returns the next delivery without removing it. `isProbe` means that it will show if the receiver works. */
  peek(isProbe: boolean): WebhookDelivery | undefined {
    if (this.#loaded.length > 0) return this.#loaded[0]
    const deliveries = this.#deliveries
    if (isProbe && !this.#hasUnprobedNewest)
      return deliveries[Math.floor(deliveries.length * vanDerCorput(this.#searchCount + 1))]
    const isOldestDue = this.#oldestSuspects.size === 0 && (this.#bypassCount ?? 0) % BYPASS_CYCLE === 0
    return deliveries.at(isProbe || (this.isBypassing && !isOldestDue) ? -1 : 0)
  }

  /** Removes the delivery that `peek` has returned for the same `isProbe`. */
  take(delivery: WebhookDelivery, isProbe: boolean): void {
    if (delivery === this.#loaded[0]) this.#loaded.shift()
    else {
      if (isProbe && this.#hasUnprobedNewest) this.#probedSequence = delivery.sequence
      else if (isProbe) this.#searchCount++
      if (this.#bypassCount !== null) this.#bypassCount++
      if (delivery !== this.#deliveries[0]) this.#deliveries.splice(this.#indexOf(delivery), 1)
      else {
        this.#deliveries.shift()
        if (delivery.sequence < this.#suspectsEnd) this.#oldestSuspects.add(delivery)
      }
    }
    this.#updateTotal()
  }

  /** Requeues a delivery that was taken but not sent: as one of the next if `isNext`, and otherwise in its place. */
  putBack(delivery: WebhookDelivery, isNext: boolean): void {
    if (isNext) this.#loaded.push(delivery)
    else {
      this.#oldestSuspects.delete(delivery)
      this.#deliveries.splice(this.#indexOf(delivery), 0, delivery)
    }
    this.#updateTotal()
  }

  /** Records that a probe has closed the circuit breaker. A rejected or throttled probe creates no suspects. */
  onBreakerClosed(isDelivered: boolean): void {
    this.#setSuspectsEnd(isDelivered ? this.#nextSequence : 0)
    this.#excuseCount = EXCUSES_PER_DELIVERY
    this.#searchCount = 0
  }

  /** Records the result of a first attempt. Returns true for a failure that must not count against the receiver. */
  onResult(delivery: WebhookDelivery, result: 'delivered' | 'failed' | 'other'): boolean {
    const wasOldest = this.#oldestSuspects.delete(delivery)
    if (result === 'delivered') {
      this.#excuseCount = Math.min(EXCUSES_MAX, this.#excuseCount + EXCUSES_PER_DELIVERY)
      this.#searchCount = 0
      if (wasOldest) this.#setSuspectsEnd(0)
    }
    if (result !== 'failed') return false
    if (wasOldest) this.#bypassCount ??= 1
    const isExcused = delivery.sequence < this.#suspectsEnd && this.#excuseCount > 0
    if (isExcused) this.#excuseCount--
    return isExcused
  }

  /** Removes and returns the deliveries that match. */
  remove(matches: (delivery: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    const removed = [...this.#loaded, ...this.#deliveries].filter(matches)
    this.#loaded = this.#loaded.filter((delivery) => !matches(delivery))
    this.#deliveries = this.#deliveries.filter((delivery) => !matches(delivery))
    this.#updateTotal()
    return removed
  }

  #indexOf(delivery: WebhookDelivery): number {
    return partitionPoint(this.#deliveries, ({ sequence }) => sequence < delivery.sequence)
  }

  #updateTotal(): void {
    this.#total.count += this.size - this.#countedSize
    this.#countedSize = this.size
  }

  #setSuspectsEnd(sequence: number): void {
    this.#suspectsEnd = sequence
    this.#bypassCount = null
    this.#oldestSuspects.clear()
  }
}

/** Returns the `index`th number of the van der Corput sequence 1/2, 1/4, 3/4, 1/8, ..., which fills [0, 1) evenly. */
function vanDerCorput(index: number): number {
  return index === 0 ? 0 : ((index & 1) + vanDerCorput(index >> 1)) / 2
}
