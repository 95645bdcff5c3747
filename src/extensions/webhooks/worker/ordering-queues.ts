import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { WebhookDefinition } from '../definition.ts'
import type { PartitionProgress, WebhookDelivery } from './partition-progress.ts'

/**
 * Returns the key shared by records that must be delivered in order, or null if the record can be sent
 * independently.
 */
export function orderingKeyOf(
  { ordering = 'none' }: WebhookDefinition,
  progress: PartitionProgress,
  { key }: SourceRecord,
): string | null {
  if (ordering === 'none' || (ordering === 'key' && key === null)) return null
  return ordering === 'partition' ? progress.lane : `${progress.lane} ${key!.toString('latin1')}`
}

/**
 * Enforces a webhook's delivery order with one FIFO queue per record key or partition. Only the head of a
 * queue can be sent, and the other deliveries are parked behind it.
 */
export class OrderingQueues {
  readonly #queues = new Map<string, WebhookDelivery[]>()
  #parkedCount = 0

  get parkedCount(): number {
    return this.#parkedCount
  }

  /** Adds a delivery to its ordering queue. Returns true if no earlier delivery blocks it. */
  enqueue(delivery: WebhookDelivery): boolean {
    if (delivery.orderingKey === null) return true
    const queue = this.#queues.get(delivery.orderingKey)
    if (queue === undefined) this.#queues.set(delivery.orderingKey, [delivery])
    else {
      queue.push(delivery)
      this.#parkedCount++
    }
    return queue === undefined
  }

  /** Returns the deliveries with the same ordering key, in order. */
  queueOf({ orderingKey }: WebhookDelivery): readonly WebhookDelivery[] {
    return orderingKey === null ? [] : (this.#queues.get(orderingKey) ?? [])
  }

  /** Removes a finished delivery. Returns the delivery that this unblocks, or null. */
  dequeue(delivery: WebhookDelivery): WebhookDelivery | null {
    const queue = this.queueOf(delivery) as WebhookDelivery[]
    // The queue may have been dead-lettered, or may now belong to a recreated topic with the same name.
    if (queue[0] !== delivery) return null
    queue.shift()
    const next = queue[0]
    if (next === undefined) this.#queues.delete(delivery.orderingKey!)
    else this.#parkedCount--
    return next ?? null
  }

  /**
   * Removes the queues of one partition, or all queues if `progress` is null. Returns the deliveries that
   * were waiting behind the heads.
   */
  clear(progress: PartitionProgress | null): readonly WebhookDelivery[] {
    const parked: WebhookDelivery[] = []
    for (const [orderingKey, queue] of this.#queues) {
      if (progress !== null && queue[0]!.progress !== progress) continue
      this.#queues.delete(orderingKey)
      for (const delivery of queue.slice(1)) parked.push(delivery)
    }
    this.#parkedCount -= parked.length
    return parked
  }

  /** Removes and returns the deliveries that match and that wait behind another. */
  removeParked(matches: (delivery: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    const removed: WebhookDelivery[] = []
    for (const queue of this.#queues.values())
      for (const delivery of queue.splice(1)) (matches(delivery) ? removed : queue).push(delivery)
    this.#parkedCount -= removed.length
    return removed
  }

  /**
   * Removes and returns the longest queue that has deliveries waiting behind a blocked head. Returns an empty
   * array if there is none.
   */
  removeLongest(isBlocked: (first: WebhookDelivery) => boolean): readonly WebhookDelivery[] {
    let longest: readonly WebhookDelivery[] = []
    for (const queue of this.#queues.values())
      if (queue.length > Math.max(1, longest.length) && isBlocked(queue[0]!)) longest = queue
    if (longest.length === 0) return longest
    this.#queues.delete(longest[0]!.orderingKey!)
    this.#parkedCount -= longest.length - 1
    return longest
  }
}
