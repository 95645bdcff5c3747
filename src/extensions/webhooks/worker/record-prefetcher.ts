import type { WebhookDelivery } from './partition-progress.ts'
import type { DeliveryRecordCache } from './record-cache.ts'
import type { RecordLoader } from './record-loader.ts'

const PREFETCH_MAX = 100

/**
 * Loads the records of upcoming deliveries together with the record that is due. After a crash, hundreds can
 * be unfinished, and loading them singly would cost one round trip each to the partition leader.
 */
export class RecordPrefetcher {
  readonly #loader: RecordLoader
  readonly #records: DeliveryRecordCache
  readonly #loading = new Set<WebhookDelivery>()
  #isClosed = false

  constructor(loader: RecordLoader, records: DeliveryRecordCache) {
    this.#loader = loader
    this.#records = records
  }

  /** Discards the results of reads that finish from now on. */
  close(): void {
    this.#isClosed = true
  }

  /** Starts loading the records of the first `PREFETCH_MAX` deliveries, if memory allows. */
  prefetch(deliveries: readonly WebhookDelivery[]): void {
    if (deliveries.length === 0 || !this.#records.hasCapacity(deliveries[0]!.progress.dispatcher.webhook))
      return
    for (const delivery of deliveries.slice(0, PREFETCH_MAX))
      if (delivery.record === null && !this.#loading.has(delivery)) void this.#load(delivery)
  }

  async #load(delivery: WebhookDelivery): Promise<void> {
    const { progress, offset } = delivery
    this.#loading.add(delivery)
    const record = await this.#loader.load(delivery)
    this.#loading.delete(delivery)
    const isStillNeeded =
      !this.#isClosed && !progress.isRemoved && progress.deliveries.get(offset) === delivery
    if (
      isStillNeeded &&
      record !== null &&
      delivery.record === null &&
      this.#records.hasCapacity(progress.dispatcher.webhook)
    )
      this.#records.retain(delivery, record)
  }
}
