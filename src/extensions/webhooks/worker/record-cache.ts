import { addTo, getOrCreate } from '../../../base/collections.ts'
import { type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import { contentBytes } from '../../../protocol/record-fields.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { Webhook } from '../state/commands.ts'
import type { WebhookDelivery } from './partition-progress.ts'

const OVERHEAD_BYTES = 300
const HEADER_BYTES = 150
/** The part of the owner's free memory that one tenant may take for requests, and for waiting records. */
const TENANT_SHARE = 1 / 2
const TENANT_WAITING_SHARE = 1 / 4

type Owned = Pick<Webhook, 'owner'> & { readonly definition?: Pick<Webhook['definition'], 'tenant'> }

/** The records in memory of one tenant of an owner, or of an owner's webhooks without a tenant. */
interface Holder {
  readonly user: string
  /** The number of deliveries that refer to each record. */
  readonly counts: Map<SourceRecord, number>
  bytes: number
}

/**
 * Accounts for the records that webhook deliveries keep in memory. A record that several webhooks share is
 * charged once to each of their owners and tenants.
 */
export class DeliveryRecordCache {
  readonly #holders = new Map<string, Holder>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /**
   * Returns whether a webhook may keep another waiting record in memory. Waiting records may use half of the
   * owner's memory share. Further records are read again later.
   */
  hasCapacity(webhook: Owned): boolean {
    const { usedBytes, freeBytes } = this.#memory.of(webhook.owner?.name)
    return usedBytes < freeBytes && this.#tenantBytes(webhook) < freeBytes * TENANT_WAITING_SHARE
  }

  canRetain(webhook: Owned, record: SourceRecord): boolean {
    return this.hasCapacity(webhook) || this.#holders.get(holderKeyOf(webhook))?.counts.has(record) === true
  }

  /**
   * Returns whether the memory share of the owner or tenant is used up. Each of its webhooks then sends one
   * request at a time.
   */
  isExhausted(webhook: Owned): boolean {
    const account = this.#memory.of(webhook.owner?.name)
    return account.rejection(1) !== null || this.#tenantBytes(webhook) > account.freeBytes * TENANT_SHARE
  }

  #tenantBytes(webhook: Owned): number {
    return webhook.definition?.tenant === undefined
      ? 0
      : (this.#holders.get(holderKeyOf(webhook))?.bytes ?? 0)
  }

  retain(delivery: WebhookDelivery, record: SourceRecord): void {
    const { webhook } = delivery.progress.dispatcher
    delivery.record = record
    delivery.holderKey = holderKeyOf(webhook)
    const user = webhook.owner?.name ?? NO_USER
    const holder = getOrCreate(this.#holders, delivery.holderKey, () => ({
      user,
      counts: new Map(),
      bytes: 0,
    }))
    if (!holder.counts.has(record)) this.#charge(holder, bytesOf(record))
    addTo(holder.counts, record, 1)
  }

  release(delivery: WebhookDelivery): void {
    const { record, holderKey = '' } = delivery
    if (record === null) return
    delivery.record = null
    const holder = this.#holders.get(holderKey)!
    addTo(holder.counts, record, -1)
    if (!holder.counts.has(record)) this.#charge(holder, -bytesOf(record))
    if (holder.counts.size === 0) this.#holders.delete(holderKey)
  }

  #charge(holder: Holder, bytes: number): void {
    holder.bytes += bytes
    this.#memory.of(holder.user).add(bytes)
  }
}

/** A tenant's name has no space, so the keys are unique. */
function holderKeyOf({ owner, definition }: Owned): string {
  return `${definition?.tenant ?? ''} ${owner?.name ?? NO_USER}`
}

function bytesOf(record: SourceRecord): number {
  return OVERHEAD_BYTES + HEADER_BYTES * record.headers.length + contentBytes(record)
}
