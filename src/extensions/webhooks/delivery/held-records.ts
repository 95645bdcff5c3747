import type { MemoryPool } from '../../../machine/system/memory-account.ts'
import type { SourceRecord } from '../../../machine/system/system-machine.ts'
import type { Webhook } from '../webhook-command.ts'
import type { Delivery } from './track.ts'

const OVERHEAD_BYTES = 300
const HEADER_BYTES = 150

type Owned = Pick<Webhook, 'owner'>

/** The records that a worker's deliveries keep in memory. A record for several webhooks is charged once, to the owner of the first. */
export class HeldRecords {
  readonly #holders = new Map<SourceRecord, { count: number; readonly user: string | undefined }>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Whether a webhook may keep another waiting record. Waiting records get half of the owner's share, and the rest are read again later. */
  hasRoom({ owner }: Owned): boolean {
    const { usedBytes, freeBytes } = this.#memory.of(owner?.name)
    return usedBytes < freeBytes
  }

  hasRoomFor(webhook: Owned, record: SourceRecord): boolean {
    return this.hasRoom(webhook) || this.#holders.has(record)
  }

  /** Whether the owner's share is used up. Each of the owner's webhooks then sends one request at a time. */
  isTooMuch({ owner }: Owned): boolean {
    return this.#memory.of(owner?.name).rejection(1) !== null
  }

  hold(delivery: Delivery, record: SourceRecord): void {
    delivery.record = record
    const holders = this.#holders.get(record)
    if (holders !== undefined) {
      holders.count++
      return
    }
    const user = delivery.track.outlet.webhook.owner?.name
    this.#holders.set(record, { count: 1, user })
    this.#memory.of(user).add(bytesOf(record))
  }

  free(delivery: Delivery): void {
    const { record } = delivery
    if (record === null) return
    delivery.record = null
    const holders = this.#holders.get(record)!
    if (--holders.count > 0) return
    this.#holders.delete(record)
    this.#memory.of(holders.user).add(-bytesOf(record))
  }
}

function bytesOf({ key, value, headers }: SourceRecord): number {
  let bytes = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) bytes += HEADER_BYTES + header.key.length + (header.value?.length ?? 0)
  return bytes
}
