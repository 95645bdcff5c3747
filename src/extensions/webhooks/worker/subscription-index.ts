import { getOrCreate } from '../../../base/collections.ts'
import { WEBHOOK_ENDPOINT_HEADER } from '../../../model/formats/service-records.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { ParsedRecord } from '../filter/parsed-record.ts'
import type { RecordFilter } from '../filter/record-filter.ts'
import type { PartitionProgress } from './partition-progress.ts'

/**
 * The webhooks that subscribe to a partition scan, indexed by the header values that their filters require.
 * Thousands of webhooks may read one topic, one per customer, and the index avoids evaluating every filter
 * for each record.
 */
export class SubscriptionIndex {
  /** The filter under which each subscriber was indexed. */
  readonly #filters = new Map<PartitionProgress, RecordFilter>()
  /** The subscribers by webhook name. A webhook subscribes to a scan at most once. */
  readonly #byWebhookId = new Map<string, PartitionProgress>()
  readonly #unindexed = new Set<PartitionProgress>()
  /** The subscribers by required header name and value. */
  readonly #byHeader = new Map<string, Map<string, Set<PartitionProgress>>>()

  get size(): number {
    return this.#filters.size
  }

  subscribers(): IterableIterator<PartitionProgress> {
    return this.#filters.keys()
  }

  has(progress: PartitionProgress): boolean {
    return this.#filters.has(progress)
  }

  add(progress: PartitionProgress): void {
    const { filter } = progress.dispatcher
    this.#filters.set(progress, filter)
    this.#byWebhookId.set(progress.dispatcher.id, progress)
    if (filter.headerKey === null) {
      this.#unindexed.add(progress)
      return
    }
    const { name, values } = filter.headerKey
    const byValue = getOrCreate(this.#byHeader, name, () => new Map())
    for (const value of values) getOrCreate(byValue, value, () => new Set()).add(progress)
  }

  delete(progress: PartitionProgress): void {
    const filter = this.#filters.get(progress)
    this.#filters.delete(progress)
    if (this.#byWebhookId.get(progress.dispatcher.id) === progress)
      this.#byWebhookId.delete(progress.dispatcher.id)
    this.#unindexed.delete(progress)
    const key = filter?.headerKey ?? null
    if (key === null) return
    const byValue = this.#byHeader.get(key.name)!
    for (const value of key.values) {
      const subscribers = byValue.get(value)
      subscribers?.delete(progress)
      if (subscribers?.size === 0) byValue.delete(value)
    }
    if (byValue.size === 0) this.#byHeader.delete(key.name)
  }

  /** Yields the subscribers that `isWaiting` selects and that get a record. */
  *recipientsOf(
    record: SourceRecord,
    isWaiting: (progress: PartitionProgress) => boolean,
  ): Iterable<PartitionProgress> {
    const parsed = new ParsedRecord(record)
    const targetId = parsed.header(WEBHOOK_ENDPOINT_HEADER)
    if (targetId !== undefined) {
      // A record that is addressed to one webhook bypasses that webhook's filter.
      const target = this.#byWebhookId.get(targetId)
      if (target !== undefined && isWaiting(target)) yield target
    } else
      for (const progress of this.#candidatesFor(parsed))
        if (isWaiting(progress) && this.#filters.get(progress)!.matches(parsed)) yield progress
  }

  /** Yields the subscribers whose filters may match a record. */
  *#candidatesFor(record: ParsedRecord): Generator<PartitionProgress, void, undefined> {
    yield* this.#unindexed
    for (const [name, byValue] of this.#byHeader) {
      const value = record.header(name)
      const subscribers = value === undefined ? undefined : byValue.get(value)
      if (subscribers !== undefined) yield* subscribers
    }
  }
}
