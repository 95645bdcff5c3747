import type { Environment } from '../../../base/environment.ts'
import { headerText } from '../../../protocol/record-fields.ts'
import type { DecodedRecord } from '../../../protocol/records.ts'
import type { SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../attempts-topic.ts'
import type { Webhook } from '../state/commands.ts'
import { type AttemptState, INSTANCE_HEADER } from '../worker/attempt-record.ts'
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
}

/** An entry in a webhook's history: a delivery attempt or another event. */
export type AttemptLogEntry = { readonly webhook: string; readonly at: string } & (
  | LoggedAttempt
  | { readonly type: (typeof NON_ATTEMPT_EVENT_TYPES)[number] }
)

/** The bounds of a search in the webhook attempts topic. */
interface SearchOptions {
  /** The webhook whose history is searched. Entries of deleted webhooks with the same name are skipped. */
  readonly webhook: Webhook
  /** Entries logged before this time are skipped. Null means no time bound. */
  readonly sinceMs: number | null
  /** The exclusive offset from which the search runs backwards, or null for the end of the topic. */
  readonly beforeOffset: number | null
  /** The time limit for the search. */
  readonly timeoutMs: number
}

/** The number of records that a backward search reads at a time, before it visits them newest first. */
const WINDOW_RECORDS = 2_500

/**
 * Searches a webhook's delivery history, newest first. All webhooks share one topic, so records are filtered
 * by key before they are parsed.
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
    { webhook: { id, instance }, sinceMs, beforeOffset, timeoutMs }: SearchOptions,
    visit: (event: AttemptLogEntry) => boolean,
  ): Promise<number | null> {
    const topic = this.#topics.find(WEBHOOK_ATTEMPTS_TOPIC)
    if (topic === null) return null
    const source = { topicId: topic.topicId, partition: 0 }
    const end = await this.#topics.endOf(source, Number.MAX_SAFE_INTEGER)
    const first = sinceMs === null ? end?.startOffset : await this.#topics.offsetAt(source, sinceMs)
    if (end === null || first === null || first === undefined) throw notReady()
    const key = Buffer.from(id)
    const deadlineMs = this.#environment.monotonicMs() + timeoutMs
    let until = Math.min(beforeOffset ?? end.endOffset, end.endOffset)
    while (until > first) {
      const from = Math.max(first, until - WINDOW_RECORDS)
      const records = await this.#read(source, from, until, key)
      for (const { offset, value, headers } of records.reverse())
        if (
          headerText(headers, INSTANCE_HEADER) === (instance ?? null) &&
          !visit(JSON.parse(String(value)) as AttemptLogEntry)
        )
          return offset > first ? offset : null
      until = from
      if (this.#environment.monotonicMs() > deadlineMs) break
    }
    return until > first ? until : null
  }

  /** Returns the records with `key` in the offset range [`from`, `until`). */
  async #read(source: PartitionId, from: number, until: number, key: Buffer): Promise<DecodedRecord[]> {
    const matches: DecodedRecord[] = []
    for (let nextOffset = from; nextOffset < until; ) {
      const page = await this.#topics.read(source, nextOffset, () => [SERVICE_ACTOR])
      if (page === null) throw notReady()
      for (const record of page.records)
        if (record.offset < until && record.key?.equals(key) === true) matches.push(record)
      // The remaining records are not committed yet.
      if (page.endOffset <= nextOffset) break
      nextOffset = page.endOffset
    }
    return matches
  }
}
