import type { HeldRecords } from './held-records.ts'
import type { RecordLoader } from './record-loader.ts'
import type { Delivery } from './track.ts'

const AHEAD_MAX = 100

/**
 * Reads the records of deliveries whose turn comes next along with one that is due. After a crash there may be hundreds that were not over, and
 * one look-up for each would take the time of as many questions to the leader of their partition.
 */
export class ReadAhead {
  readonly #loader: RecordLoader
  readonly #records: HeldRecords
  readonly #loading = new Set<Delivery>()
  #isClosed = false

  constructor(loader: RecordLoader, records: HeldRecords) {
    this.#loader = loader
    this.#records = records
  }

  /** Holds nothing of what is read from now on. */
  close(): void {
    this.#isClosed = true
  }

  /** Begins with the first of these. */
  begin(deliveries: readonly Delivery[]): void {
    if (deliveries.length === 0 || !this.#records.hasRoom(deliveries[0]!.track.outlet.webhook)) return
    for (const delivery of deliveries.slice(0, AHEAD_MAX))
      if (delivery.record === null && !this.#loading.has(delivery)) void this.#load(delivery)
  }

  async #load(delivery: Delivery): Promise<void> {
    const { track, offset } = delivery
    this.#loading.add(delivery)
    const record = await this.#loader.load(delivery)
    this.#loading.delete(delivery)
    const isAwaited = !this.#isClosed && !track.isGone && track.deliveries.get(offset) === delivery
    if (
      isAwaited &&
      record !== null &&
      delivery.record === null &&
      this.#records.hasRoom(track.outlet.webhook)
    )
      this.#records.hold(delivery, record)
  }
}
