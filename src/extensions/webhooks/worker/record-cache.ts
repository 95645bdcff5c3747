import { addTo, getOrCreate } from '../../../base/collections.ts'
import { type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import { contentBytes } from '../../../protocol/record-fields.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { Webhook } from '../state/commands.ts'
import type { WebhookDelivery } from './partition-progress.ts'

const OVERHEAD_BYTES = 300
const HEADER_BYTES = 150

type Owned = Pick<Webhook, 'owner'>

/**
 * Accounts for the records that webhook deliveries keep in memory. A record that several webhooks share is
 * charged once to each of their owners.
 */
export class DeliveryRecordCache {
  /** For each user, the number of deliveries that refer to each record. */
  readonly #references = new Map<string, Map<SourceRecord, number>>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /**
   * Returns whether a webhook may keep another waiting record in memory. Waiting records may use half of the
   * owner's memory share. Further records are read again later.
   */
  hasCapacity({ owner }: Owned): boolean {
    const { usedBytes, freeBytes } = this.#memory.of(owner?.name)
    return usedBytes < freeBytes
  }

  canRetain(webhook: Owned, record: SourceRecord): boolean {
    return (
      this.hasCapacity(webhook) || this.#references.get(webhook.owner?.name ?? NO_USER)?.has(record) === true
    )
  }

  /**
   * Returns whether the owner's memory share is used up. Each of the owner's webhooks then sends one request
   * at a time.
   */
  isExhausted({ owner }: Owned): boolean {
    return this.#memory.of(owner?.name).rejection(1) !== null
  }

  retain(delivery: WebhookDelivery, record: SourceRecord): void {
    delivery.record = record
    const user = delivery.progress.dispatcher.webhook.owner?.name ?? NO_USER
    delivery.chargedUser = user
    const counts = getOrCreate(this.#references, user, () => new Map())
    if (!counts.has(record)) this.#memory.of(user).add(bytesOf(record))
    addTo(counts, record, 1)
  }

  release(delivery: WebhookDelivery): void {
    const { record, chargedUser: user = NO_USER } = delivery
    if (record === null) return
    delivery.record = null
    const counts = this.#references.get(user)!
    addTo(counts, record, -1)
    if (!counts.has(record)) this.#memory.of(user).add(-bytesOf(record))
    if (counts.size === 0) this.#references.delete(user)
  }
}

function bytesOf(record: SourceRecord): number {
  return OVERHEAD_BYTES + HEADER_BYTES * record.headers.length + contentBytes(record)
}
