import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { sleep } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import type { AuthorizedLookups } from '../../../state-machine/service/input/authorized-topics.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { withoutForgedHeaders } from './broker-headers.ts'
import { restoreDeadLetter } from './dead-letter.ts'
import type { PartitionProgress, WebhookDelivery } from './partition-progress.ts'
import type { DeliveryRecordCache } from './record-cache.ts'

/** A delivery whose record is being read, and the function that receives the record, or null if it was deleted. */
interface Waiter {
  readonly delivery: WebhookDelivery
  resolve(record: SourceRecord | null): void
}

interface PendingReads {
  readonly source: PartitionId
  readonly waiters: Map<number, Waiter[]>
  /** The webhook subscriptions that have requested records, on whose behalf the read is authorized. */
  readonly requesters: Set<PartitionProgress>
}

const OFFSETS_PER_READ_MAX = 1_000
const RETRY_DELAY_MS = 200

/**
 * Reloads the records of deliveries that no longer have them in memory, such as retries. Reads are batched
 * per partition.
 */
export class RecordLoader {
  readonly #lookups: AuthorizedLookups
  readonly #environment: Environment
  readonly #keyring: Keyring
  readonly #pending = new Map<string, PendingReads>()
  #isClosed = false

  constructor(lookups: AuthorizedLookups, environment: Environment, keyring: Keyring) {
    this.#lookups = lookups
    this.#environment = environment
    this.#keyring = keyring
  }

  close(): void {
    this.#isClosed = true
  }

  /** Resolves all pending reads of a deleted or unsubscribed topic with null. */
  cancelTopic(topicId: Uuid): void {
    for (const { source, waiters } of this.#pending.values())
      if (source.topicId === topicId) resolveAsDeleted(waiters)
  }

  /**
   * Returns a delivery's record, or null if the record was deleted. Retries until the partition is readable.
   */
  load(delivery: WebhookDelivery): Promise<SourceRecord | null> {
    const { progress, offset } = delivery
    const { source } = progress
    const key = partitionKey(source)
    const isReading = this.#pending.has(key)
    const pending = getOrCreate(this.#pending, key, () => ({
      source,
      waiters: new Map(),
      requesters: new Set<PartitionProgress>(),
    }))
    pending.requesters.add(progress)
    return new Promise((resolve) => {
      getOrCreate(pending.waiters, offset, () => []).push({ delivery, resolve })
      // This comes last, because `ManualEnvironment` runs the callback immediately.
      if (!isReading) this.#environment.defer(() => void this.#read(key, pending))
    })
  }

  async #read(key: string, { source, waiters, requesters }: PendingReads): Promise<void> {
    const actors = () => Array.from(requesters, (progress) => progress.actor)
    while (waiters.size > 0 && !this.#isClosed) {
      const offsets = [...waiters.keys()].sort((a, b) => a - b).slice(0, OFFSETS_PER_READ_MAX)
      const found = await this.#lookups.find(source, offsets, actors)
      if (found === null) {
        // The lookup can be denied forever, such as for a webhook that was deleted while it was paused.
        resolveAsDeleted(
          waiters,
          ({ progress, offset }) => progress.isRemoved || offset < progress.abandonedOffset,
        )
        await sleep(this.#environment, RETRY_DELAY_MS)
        continue
      }
      const records = new Map(found.records.map((stored) => [stored.offset, stored]))
      for (const offset of offsets) {
        if (offset >= found.endOffset) break
        const stored = records.get(offset)
        const record = stored === undefined ? null : withoutForgedHeaders(stored, this.#keyring)
        for (const { delivery, resolve } of waiters.get(offset) ?? [])
          resolve(stored && delivery.progress.deadLetters ? restore(delivery, stored) : record)
        waiters.delete(offset)
      }
    }
    this.#pending.delete(key)
  }
}

/** Returns the record of a delivery's dead letter, and notes its position in the delivery. */
function restore(delivery: WebhookDelivery, letter: SourceRecord): SourceRecord | null {
  const { dispatcher, topic, deadLetters } = delivery.progress
  const record = restoreDeadLetter(letter, dispatcher.id, (name) =>
    name === topic ? deadLetters?.topicId : undefined,
  )
  if (record !== null) delivery.origin = { partition: record.source.partition, offset: record.offset }
  return record
}

function resolveAsDeleted(waiters: PendingReads['waiters'], isSelected = (_: WebhookDelivery) => true): void {
  for (const [offset, all] of waiters) {
    const kept: Waiter[] = []
    for (const waiter of all)
      if (isSelected(waiter.delivery)) waiter.resolve(null)
      else kept.push(waiter)
    if (kept.length === 0) waiters.delete(offset)
    else waiters.set(offset, kept)
  }
}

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
