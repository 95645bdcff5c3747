import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import type { StoredRecord } from '../../../protocol/records.ts'
import { DEAD_LETTER_READER, type Reader } from '../../../state-machine/service/input/source-topics.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { subscribedTopics } from '../definition.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import type { Webhook } from '../state/commands.ts'
import { isSigned, withoutForgedHeaders } from '../worker/broker-headers.ts'
import { restoreDeadLetter } from '../worker/dead-letter.ts'
import { notReady } from './problems.ts'
import type { WebhookFacade } from './webhook-facade.ts'

/** The position of a record or dead letter. */
export interface Position {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** A record of a webhook, and the offset at which it or its dead letter was read. */
interface StoredMessage {
  readonly offset: number
  readonly record: SourceRecord
}

/**
 * Reads the records of one webhook from its topics, or from the dead letters that a broker wrote for it. Every
 * method throws a `WebhookError` if a partition is unavailable.
 */
export class StoredMessages {
  readonly #webhooks: WebhookFacade
  readonly #webhook: Webhook
  readonly #filter: RecordFilter | string
  readonly #timeSlice: TimeSlice

  constructor(webhooks: WebhookFacade, webhook: Webhook) {
    this.#webhooks = webhooks
    this.#webhook = webhook
    this.#filter = RecordFilter.compile(webhook.definition)
    this.#timeSlice = new TimeSlice(webhooks.components.environment)
  }

  /** Returns null if the partition does not exist. */
  sourceOf({ topic, partition }: Omit<Position, 'offset'>): PartitionId | null {
    const found = this.#webhooks.components.sourceTopics.find(topic)
    return found !== null && partition >= 0 && partition < found.partitionCount
      ? { topicId: found.topicId, partition }
      : null
  }

  /** Yields the records that still exist at `positions`, which are in one partition. Reads as the webhook's owner. */
  async *records(positions: readonly Position[]): AsyncIterable<StoredMessage> {
    const { topic } = positions[0]!
    const source = this.sourceOf(positions[0]!)
    // The owner is authorized only for the webhook's current topics.
    if (source === null || !subscribedTopics(this.#webhook.definition).includes(topic)) return
    const actor = topic === WEBHOOK_CALLS_TOPIC ? SERVICE_ACTOR : this.#webhook.owner
    for await (const stored of this.#readAt(source, positions, actor))
      yield {
        offset: stored.offset,
        record: withoutForgedHeaders({ source, topic, ...stored }, this.#webhooks.port.keyring),
      }
  }

  /** Yields the webhook's dead letters at `positions`, which are in one partition. */
  async *deadLetters(positions: readonly Position[]): AsyncIterable<StoredMessage> {
    const source = this.sourceOf(positions[0]!)
    if (source === null) return
    for await (const letter of this.#readAt(source, positions, DEAD_LETTER_READER))
      yield* this.#verify(letter)
  }

  /** Yields the webhook's dead letters from `startOffset` on. Yields null after each page, to let the caller stop. */
  async *scanDeadLetters(source: PartitionId, startOffset: number): AsyncIterable<StoredMessage | null> {
    const end = await this.#webhooks.components.sourceTopics.endOf(source, Number.MAX_SAFE_INTEGER)
    if (end === null) throw notReady()
    for (let offset = startOffset; offset < end.endOffset; ) {
      const page = await this.#read(source, offset, DEAD_LETTER_READER)
      for (const letter of page.records) yield* this.#verify(letter)
      if (page.endOffset <= offset) return
      offset = page.endOffset
      yield null
    }
  }

  /**
   * The owner may not read the dead-letter topic, so this passes only what the broker copied there for the webhook.
   * It omits the records of other tenants: the worker would withhold them after they were marked as redriven.
   */
  *#verify(letter: StoredRecord): Iterable<StoredMessage> {
    const { id, definition } = this.#webhook
    const { components, port } = this.#webhooks
    const record = restoreDeadLetter(letter, id, (topic) =>
      subscribedTopics(definition).includes(topic)
        ? (components.sourceTopics.find(topic)?.topicId ?? ZERO_UUID)
        : undefined,
    )
    if (record === null || typeof this.#filter === 'string' || this.#filter.isForeign(record)) return
    if (isSigned(record, port.keyring)) yield { offset: letter.offset, record }
  }

  async *#readAt(
    source: PartitionId,
    positions: readonly Position[],
    actor: Reader,
  ): AsyncIterable<StoredRecord> {
    const wanted = new Set(positions.map(({ offset }) => offset))
    let endOffset = 0
    for (const offset of [...wanted].sort((a, b) => a - b)) {
      if (offset < endOffset) continue
      const page = await this.#read(source, offset, actor)
      yield* page.records.filter((record) => wanted.has(record.offset))
      endOffset = page.endOffset
    }
  }

  async #read(source: PartitionId, offset: number, actor: Reader) {
    if (this.#timeSlice.isExpired) await this.#timeSlice.next()
    const page = await this.#webhooks.components.sourceTopics.read(source, offset, () => [actor])
    if (page === null) throw notReady()
    return page
  }
}
