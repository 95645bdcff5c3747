import { chunksOf, groupBy } from '../../../base/collections.ts'
import { calendarMs } from '../../../base/environment.ts'
import { parseRfc3339 } from '../../../base/rfc3339.ts'
import { sleep } from '../../../base/timing.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { webhookDeadLetterTopic } from '../dead-letter-topic.ts'
import { ParsedRecord } from '../filter/parsed-record.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { messageIdOf } from '../message/message-id.ts'
import type { PartitionReplay, Webhook, WebhookState } from '../state/commands.ts'
import type { LoggedAttempt } from './attempt-log.ts'
import { badRequest, expectReply, notReady } from './problems.ts'
import {
  listedRange,
  needsAttemptSearch,
  RECORDS_MAX,
  type ReplayRequest,
  replaysOfOffsets,
  SEARCH_TIMEOUT_MS,
  selectAttempts,
  selectRanges,
} from './resolve-replays.ts'
import { type Position, StoredMessages } from './stored-messages.ts'
import type { WebhookFacade } from './webhook-facade.ts'

/** A message ID with the position of its record. */
type Message = Position & { readonly message: string }

/** The position of a dead letter, and the message in it. */
interface Letter extends Position {
  readonly of: Message
  readonly isPending: boolean
}

/** A dead letter is written after its last attempt, but the broker that stamps it can have a slower clock. */
const CLOCK_SKEW_MS = 60_000
/** The dead letter of an attempt that ended this recently may not have reached its topic yet. */
const FRESH_ATTEMPT_MS = 2_000
const WRITE_DELAY_MS = 500
/** An update of the redrive progress has no effect unless all of it fits. */
const MARKED_AT_ONCE_MAX = 500

/**
 * One replay request. A replay and a redrive share their progress: a dead-lettered record is sent from its dead
 * letter, which then counts as redriven.
 */
export class Replay {
  readonly #webhooks: WebhookFacade
  readonly #state: WebhookState
  readonly #webhook: Webhook
  readonly #messages: StoredMessages
  /** The records to send. */
  replays: readonly PartitionReplay[] = []
  /** The dead letters of those records. */
  #letters: readonly Letter[] = []

  constructor(webhooks: WebhookFacade, state: WebhookState) {
    this.#webhooks = webhooks
    this.#state = state
    this.#webhook = state.webhook
    this.#messages = new StoredMessages(webhooks, state.webhook)
  }

  /** Validates a request, and finds its records. */
  async resolve(request: ReplayRequest): Promise<void> {
    const { attemptLog, components } = this.#webhooks
    if (needsAttemptSearch(request))
      return this.#resolveAttempts(await selectAttempts(request, this.#state, attemptLog), request)
    this.replays = await selectRanges(request, this.#state, components.sourceTopics)
    this.#letters = await this.#lettersInRanges(parseRfc3339(request.since) ?? 0)
  }

  /** Even a replay without records ends a pause that the receiver has requested. */
  get hasNoEffect(): boolean {
    return this.replays.length === 0 && !this.#state.status?.throttledUntilMs
  }

  /** Queues the records, marks their dead letters as redriven, and resolves to the number of selected offsets. */
  async submit(request: HttpRequest, scope: { readonly asTenant?: string } = {}): Promise<number> {
    const { replays } = this
    const reply = await this.#webhooks.submit(
      { kind: 'replay', id: this.#webhook.id, replays, ...scope },
      request,
    )
    const { offsetCount } = expectReply(reply, 'replayed')
    for (const letters of byPartition(this.#letters.filter(({ isPending }) => isPending)))
      for (const offsets of chunksOf(
        letters.map(({ offset }) => offset),
        MARKED_AT_ONCE_MAX,
      ))
        await this.#updateProgress(letters[0]!, offsets)
    return offsetCount
  }

  async #resolveAttempts(
    attempts: readonly LoggedAttempt[],
    { status, messages }: ReplayRequest,
  ): Promise<void> {
    const found = await this.#lettersOfAttempts(attempts)
    const isOnce = (attempt: LoggedAttempt): boolean => status === 'failed' && attempt.state === 'dead'
    const replays: PartitionReplay[] = []
    const letters: Letter[] = []
    const fromLetters = attempts.filter((attempt) => found.has(keyOf(attempt)))
    for (const group of groupBy(fromLetters, (attempt) => `${attempt.topic} ${isOnce(attempt)}`).values()) {
      const settings = { topic: group[0]!.topic, isOnce: isOnce(group[0]!) }
      const selected = group
        .map((attempt) => found.get(keyOf(attempt))!)
        .filter(({ isPending }) => isPending || !settings.isOnce)
      letters.push(...selected)
      for (const part of byPartition(selected))
        replays.push({
          source: this.#messages.sourceOf(part[0]!) ?? throwNotReady(),
          ...listedRange(part.map(({ offset }) => offset)),
          deadLetters: { ...settings, deadLetterTopic: part[0]!.topic },
        })
    }
    const others = attempts.filter((attempt) => !found.has(keyOf(attempt)))
    // Compaction can have removed a record, or another can have its offset. Reading all failures would be too slow.
    const stored = messages === undefined ? others : await this.#stillStored(others)
    this.replays = [...replays, ...(await replaysOfOffsets(stored, this.#webhooks.components.sourceTopics))]
    this.#letters = letters
  }

  /** Returns the dead letters of messages by `keyOf`: the one that the last attempt has written, or has sent. */
  async #lettersOfAttempts(attempts: readonly LoggedAttempt[]): Promise<Map<string, Letter>> {
    const { environment } = this.#webhooks.components
    const found = new Map<string, Letter>()
    const sent = attempts.flatMap(({ state, dead_letter }) => (state === 'dead' ? [] : (dead_letter ?? [])))
    for (const positions of byPartition(sent))
      for await (const { offset, record } of this.#messages.deadLetters(positions))
        found.set(keyOf(messageOf(record)), {
          ...positions[0]!,
          offset,
          of: messageOf(record),
          isPending: false,
        })
    const dead = attempts.filter(({ state }) => state === 'dead')
    await this.#findLetters(dead, found)
    const fresh = dead.filter(
      (attempt) =>
        !found.get(keyOf(attempt))?.isPending &&
        Date.parse(attempt.at) + attempt.duration_ms > calendarMs(environment) - FRESH_ATTEMPT_MS,
    )
    if (fresh.length > 0) await sleep(environment, WRITE_DELAY_MS)
    await this.#findLetters(fresh, found)
    return found
  }

  /** Adds the dead letters of `dead` to `found`. Prefers a pending one, because a message can have failed twice. */
  async #findLetters(dead: readonly LoggedAttempt[], found: Map<string, Letter>): Promise<void> {
    if (dead.length === 0) return
    const wanted = new Set(dead.map(keyOf))
    const sinceMs = dead.reduce((min, { at }) => Math.min(min, Date.parse(at)), Number.POSITIVE_INFINITY)
    for await (const letter of this.#scan(
      dead.map(({ topic }) => topic),
      sinceMs,
      false,
    )) {
      if (letter === 'timeout')
        throw badRequest('too many dead letters to search for this webhook replay: set since to a later time')
      const key = keyOf(letter.of)
      if (!wanted.has(key)) continue
      found.set(key, letter)
      if (letter.isPending) wanted.delete(key)
      if (wanted.size === 0) return
    }
  }

  /** Returns the pending dead letters of the records that the ranges will send. Any beyond the limits stay pending. */
  async #lettersInRanges(sinceMs: number): Promise<Letter[]> {
    if (this.replays.length === 0) return []
    const ranges = new Map(this.replays.map((replay) => [partitionKey(replay.source), replay]))
    const letters: Letter[] = []
    for await (const letter of this.#scan(this.#webhook.definition.topics, sinceMs, true)) {
      if (letter === 'timeout' || letters.length === RECORDS_MAX) break
      const source = this.#messages.sourceOf(letter.of)
      const range = source === null ? undefined : ranges.get(partitionKey(source))
      const { offset } = letter.of
      if (letter.isPending && range && offset >= range.startOffset && offset < range.endOffset)
        letters.push(letter)
    }
    const filter = RecordFilter.compile(this.#webhook.definition)
    const matches = (record: SourceRecord) =>
      typeof filter !== 'string' && filter.matches(new ParsedRecord(record))
    const sent = new Set(
      await this.#stillStored(
        letters.map((letter) => letter.of),
        matches,
      ),
    )
    return letters.filter((letter) => sent.has(letter.of))
  }

  /** Yields the webhook's dead letters for `topics` that were written since a time. */
  async *#scan(
    topics: readonly string[],
    sinceMs: number,
    skipsRedriven: boolean,
  ): AsyncIterable<Letter | 'timeout'> {
    if (!this.#webhooks.port.redriveProgress?.isEnabled) return
    const { environment, sourceTopics } = this.#webhooks.components
    const deadlineMs = environment.monotonicMs() + SEARCH_TIMEOUT_MS
    const names = new Set(topics.map((topic) => webhookDeadLetterTopic(this.#webhook.definition, topic)))
    const partitions = [...names].flatMap((topic) =>
      Array.from({ length: sourceTopics.find(topic)?.partitionCount ?? 0 }, (_, partition) => ({
        topic,
        partition,
      })),
    )
    for (const position of partitions) {
      const source = this.#messages.sourceOf(position) ?? throwNotReady()
      const redriven = await this.#updateProgress(position, [])
      const sinceOffset =
        (await sourceTopics.offsetAt(source, Math.max(0, sinceMs - CLOCK_SKEW_MS))) ?? throwNotReady()
      const startOffset = Math.max(sinceOffset, skipsRedriven ? redriven.firstPending : 0)
      for await (const found of this.#messages.scanDeadLetters(source, startOffset))
        if (found !== null)
          yield {
            ...position,
            offset: found.offset,
            of: messageOf(found.record),
            isPending: !redriven.has(found.offset),
          }
        else if (environment.monotonicMs() > deadlineMs) yield 'timeout'
    }
  }

  /** Returns the messages whose records are still in their source topic, and match. */
  async #stillStored(messages: readonly Message[], matches = (_: SourceRecord) => true): Promise<Message[]> {
    const keys = new Set<string>()
    for (const positions of byPartition(messages))
      for await (const { record } of this.#messages.records(positions))
        if (matches(record)) keys.add(keyOf(messageOf(record)))
    return messages.filter((message) => keys.has(keyOf(message)))
  }

  async #updateProgress({ topic, partition }: Omit<Position, 'offset'>, added: readonly number[]) {
    return (await this.#webhooks.port.redriveProgress?.update(topic, partition, added)) ?? throwNotReady()
  }
}

function messageOf(record: SourceRecord): Message {
  const { topic, source, offset } = record
  return { topic, partition: source.partition, offset, message: messageIdOf(record) }
}

function keyOf({ topic, partition, offset, message }: Message): string {
  return `${topic} ${partition} ${offset} ${message}`
}

function byPartition<Item extends Position>(items: readonly Item[]): Iterable<Item[]> {
  return groupBy(items, ({ topic, partition }) => `${topic} ${partition}`).values()
}

function throwNotReady(): never {
  throw notReady()
}
