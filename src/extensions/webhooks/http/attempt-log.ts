import type { Environment } from '../../../base/environment.ts'
import { headerText } from '../../../protocol/record-fields.ts'
import type { DecodedRecord } from '../../../protocol/records.ts'
import {
  KEY_SEARCH_RECORDS_MAX,
  type KeySearch,
  type SourceTopics,
} from '../../../state-machine/service/input/source-topics.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../attempts-topic.ts'
import type { Webhook } from '../state/commands.ts'
import { INSTANCE_HEADER } from '../status-events.ts'
import type { AttemptState } from '../worker/attempt-record.ts'
import { notReady } from './problems.ts'

/** The event types in the webhook attempts topic other than delivery attempts. See attempt-record.ts. */
export const NON_ATTEMPT_EVENT_TYPES = ['missed', 'breaker', 'disabled'] as const

/** A delivery attempt as it is stored in the webhook attempts topic. */
export interface LoggedAttempt {
  readonly type: 'attempt'
  readonly message: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly state: AttemptState
  readonly next: string | null
  readonly at: string
  readonly duration_ms: number
  /** Set if the record was read from its dead letter. */
  readonly dead_letter?: { readonly topic: string; readonly partition: number; readonly offset: number }
}

/** An entry in a webhook's history: a delivery attempt or another event. `id` is its offset in the topic. */
export type AttemptLogEntry = { readonly id: string; readonly webhook: string; readonly at: string } & (
  | LoggedAttempt
  | { readonly type: (typeof NON_ATTEMPT_EVENT_TYPES)[number] }
)

/** The bounds of a search in the webhook attempts topic. */
interface SearchOptions {
  /** The webhooks whose history is searched. Entries of deleted webhooks with the same name are skipped. */
  readonly webhooks: readonly Webhook[]
  /** Entries logged before this time are skipped. Null means no time bound. */
  readonly sinceMs: number | null
  /** The exclusive offset from which the search runs backwards, or null for the end of the topic. */
  readonly beforeOffset: number | null
  /** The time limit for the search. */
  readonly timeoutMs: number
  /** The number of entries that the caller expects to need. Default: many. */
  readonly expectedCount?: number
}

/**
 * Searches the delivery history of some webhooks, newest first. All webhooks share one topic, whose leader has an
 * index of the record keys.
 */
export class AttemptLog {
  readonly #topics: SourceTopics
  readonly #environment: Environment

  constructor(topics: SourceTopics, environment: Environment) {
    this.#topics = topics
    this.#environment = environment
  }

  /**
   * Calls `visit` for each history entry until it returns false, the entries end or the search times out.
   *
   * @returns the `beforeOffset` to continue with, or null if no entries remain
   * @throws WebhookError if the topic is unavailable
   */
  async search(
    { webhooks, sinceMs, beforeOffset, timeoutMs, expectedCount = KEY_SEARCH_RECORDS_MAX }: SearchOptions,
    visit: (event: AttemptLogEntry) => boolean,
  ): Promise<number | null> {
    const source = this.#source
    if (source === null) return null
    const end = await this.#topics.endOf(source, Number.MAX_SAFE_INTEGER)
    const startOffset = sinceMs === null ? end?.startOffset : await this.#topics.offsetAt(source, sinceMs)
    if (end === null || startOffset === null || startOffset === undefined) throw notReady()
    const byName = new Map(webhooks.map((webhook) => [webhook.id, webhook]))
    const keys = [...byName.keys()]
    const deadlineMs = this.#environment.monotonicMs() + timeoutMs
    let limit = Math.min(expectedCount, KEY_SEARCH_RECORDS_MAX)
    let endOffset: number | null = Math.min(beforeOffset ?? end.endOffset, end.endOffset)
    do {
      const search: KeySearch = { keys, startOffset, endOffset, limit }
      const found = await this.#topics.findByKeys(source, search, () => [SERVICE_ACTOR])
      if (found === null) throw notReady()
      for (const record of found.records) {
        const entry = entryOf(record, byName.get(String(record.key))!)
        if (entry !== null && !visit(entry)) return record.offset > startOffset ? record.offset : null
      }
      endOffset = found.nextOffset
      limit = KEY_SEARCH_RECORDS_MAX
    } while (endOffset !== null && this.#environment.monotonicMs() <= deadlineMs)
    return endOffset
  }

  /** Returns the entry with this ID, or null if the webhook has none. */
  async get(webhook: Webhook, id: number): Promise<AttemptLogEntry | null> {
    const source = this.#source
    if (source === null) return null
    const search = { keys: [webhook.id], startOffset: id, endOffset: id + 1, limit: 1 }
    const found = await this.#topics.findByKeys(source, search, () => [SERVICE_ACTOR])
    if (found === null) throw notReady()
    return found.records[0] === undefined ? null : entryOf(found.records[0], webhook)
  }

  get #source(): PartitionId | null {
    const topic = this.#topics.find(WEBHOOK_ATTEMPTS_TOPIC)
    return topic && { topicId: topic.topicId, partition: 0 }
  }
}

/** Parses a record of the attempts topic. Returns null if it belongs to a deleted webhook of the same name. */
function entryOf({ offset, value, headers }: DecodedRecord, { instance }: Webhook): AttemptLogEntry | null {
  if (headerText(headers, INSTANCE_HEADER) !== (instance ?? null)) return null
  return { id: String(offset), ...JSON.parse(String(value)) }
}
