import type { MemoryPool } from '../../../base/memory-pool.ts'
import { contentBytes } from '../../../protocol/record-fields.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { Webhook } from '../state/commands.ts'
import type { WebhookDelivery } from './partition-progress.ts'

const OVERHEAD_BYTES = 300
const HEADER_BYTES = 150

type Owned = Pick<Webhook, 'owner'>

/**
 * Accounts for the records that webhook deliveries keep in memory. A record that several webhooks share is
 * charged once, to the owner of the first.
 */
export class DeliveryRecordCache {
  readonly #references = new Map<SourceRecord, { count: number; readonly user: string | undefined }>()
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
    return this.hasCapacity(webhook) || this.#references.has(record)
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
    const references = this.#references.get(record)
    if (references !== undefined) {
      references.count++
      return
    }
    const user = delivery.progress.dispatcher.webhook.owner?.name
    this.#references.set(record, { count: 1, user })
    this.#memory.of(user).add(bytesOf(record))
  }

  release(delivery: WebhookDelivery): void {
    const { record } = delivery
    if (record === null) return
    delivery.record = null
    const references = this.#references.get(record)!
    if (--references.count > 0) return
    this.#references.delete(record)
    this.#memory.of(references.user).add(-bytesOf(record))
  }
}

function bytesOf(record: SourceRecord): number {
  return OVERHEAD_BYTES + HEADER_BYTES * record.headers.length + contentBytes(record)
}
