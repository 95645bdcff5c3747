import type { Environment } from '../../base/environment.ts'
import { SERVICE } from '../../machine/system/service-access.ts'
import type { SourceTopics } from '../../machine/system/source-topics.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../protocol/webhook-attempts-topic.ts'
import { type AttemptState, INSTANCE_HEADER } from './attempt-record.ts'
import { headerText } from './message/record-text.ts'
import type { Webhook } from './webhook-command.ts'

/** The kinds of events in the topic beside attempts; attempt-record.ts writes them. */
export const OTHER_EVENTS = ['missed', 'breaker', 'disabled'] as const

/** An attempt as the topic of attempts tells it. */
interface ToldAttempt {
  readonly type: 'attempt'
  readonly message: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly state: AttemptState
  readonly at: string
}

/** An attempt, or another event of a webhook. */
export type ToldEvent = ToldAttempt | { readonly type: (typeof OTHER_EVENTS)[number]; readonly at: string }

/** The part of the topic that is searched. */
interface Search {
  /** The attempts of deleted webhooks that had the same name are left out. */
  readonly webhook: Webhook
  /** The attempts that are told before this time are left out; null: none is. */
  readonly sinceMs: number | null
  /** The offset before which it begins; null: the end. */
  readonly before: number | null
  /** The time after which it is left off. */
  readonly lookMs: number
}

/** So many records are read before they are looked at in their turn, which is from the last to the first. */
const WINDOW = 2_500

/**
 * The attempts to deliver, newest first. Those of all webhooks are in one topic: of the others only the keys are looked at.
 */
export class AttemptLog {
  readonly #topics: SourceTopics
  readonly #environment: Environment

  constructor(topics: SourceTopics, environment: Environment) {
    this.#topics = topics
    this.#environment = environment
  }

  /**
   * Shows the attempts of a webhook to `look`, until that returns false, there are no more, or the time is over. Resolves to the offset before which
   * it can be gone on; null: there are no more. Undefined: the topic can't be read now.
   */
  async search(
    { webhook: { id, instance }, sinceMs, before, lookMs }: Search,
    look: (event: ToldEvent) => boolean,
  ): Promise<number | null | undefined> {
    const topic = this.#topics.find(WEBHOOK_ATTEMPTS_TOPIC)
    if (topic === null) return null
    const source = { topicId: topic.topicId, partition: 0 }
    const end = await this.#topics.endOf(source, Number.MAX_SAFE_INTEGER)
    const first = sinceMs === null ? end?.startOffset : await this.#topics.offsetAt(source, sinceMs)
    if (end === null || first === null || first === undefined) return undefined
    const key = Buffer.from(id)
    const overMs = this.#environment.monotonicMs() + lookMs
    let until = Math.min(before ?? end.endOffset, end.endOffset)
    while (until > first) {
      const from = Math.max(first, until - WINDOW)
      const records = await this.#read(source, from, until, key)
      if (records === null) return undefined
      for (const { offset, value, headers } of records.reverse())
        if (
          headerText(headers, INSTANCE_HEADER) === (instance ?? null) &&
          !look(JSON.parse(String(value)) as ToldEvent)
        )
          return offset > first ? offset : null
      until = from
      if (this.#environment.monotonicMs() > overMs) break
    }
    return until > first ? until : null
  }

  /** The records with a key in a part of the topic; null: it can't be read now. */
  async #read(
    source: PartitionId,
    from: number,
    until: number,
    key: Buffer,
  ): Promise<DecodedRecord[] | null> {
    const found: DecodedRecord[] = []
    for (let at = from; at < until; ) {
      const page = await this.#topics.read(source, at, () => [SERVICE])
      if (page === null) return null
      for (const record of page.records)
        if (record.offset < until && record.key?.equals(key) === true) found.push(record)
      // What is not committed yet comes last.
      if (page.endOffset <= at) break
      at = page.endOffset
    }
    return found
  }
}
