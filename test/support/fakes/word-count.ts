import { groupBy } from '../../../src/base/collections.ts'
import { readRecord } from '../../../src/protocol/records.ts'
import type { SourceDigest } from '../../../src/state-machine/service/input/source-digest.ts'
import { messagePackCodec } from '../../../src/state-machine/service/message-pack-codec.ts'
import type {
  Effect,
  InputCapability,
  InputDecision,
  OutputCapability,
  ServiceContext,
  ServiceDecision,
  ServiceMachine,
  TimerCapability,
} from '../../../src/state-machine/service/service-machine.ts'
import { StateMap } from '../../../src/state-machine/state-map.ts'
import type { TimerQueue } from '../../../src/state-machine/timers/timer-queue.ts'

export type WordCommand =
  | { readonly kind: 'add'; readonly word: string; readonly by: number; readonly why?: string }
  /** Moves a word's entire count to another word. */
  | { readonly kind: 'move'; readonly word: string; readonly to: string }
  /** A command that adds one to the word's count at `dueMs`. */
  | { readonly kind: 'later'; readonly word: string; readonly dueMs: number }
export type WordQuery = { readonly word: string }
export type WordReply = { readonly count: number }

/**
 * An event of the word-count test service. `count` sets an absolute value, and `changed` applies a delta. A
 * count that reaches 0 is deleted.
 */
export type WordEvent =
  | { readonly kind: 'count'; readonly word: string; readonly count: number }
  | { readonly kind: 'changed'; readonly word: string; readonly by: number }
  | { readonly kind: 'waiting'; readonly id: number; readonly word: string; readonly dueMs: number }
  | { readonly kind: 'due'; readonly id: number }
  | { readonly kind: 'next-id'; readonly id: number }

type Decision = ServiceDecision<WordCommand, WordEvent, WordReply>

/**
 * A small test service that uses every feature of the service framework. It counts words from commands and
 * from the keys of source records, and writes each change to an optional output topic. Source words that
 * start with '-' count down.
 */
export class WordCount implements ServiceMachine<WordCommand, WordEvent, WordReply, WordQuery> {
  readonly timers: TimerCapability<WordCommand, WordEvent, WordReply> = this
  readonly input: InputCapability<WordEvent> = this
  readonly output: OutputCapability<WordCommand, WordEvent, WordReply> = this
  readonly counts = new StateMap<string, number>()
  readonly #waiting = new StateMap<number, { readonly word: string; readonly dueMs: number }>()
  readonly #timerQueue: TimerQueue
  readonly #output: string | null
  #nextId = 0
  /** The service's output records (effects) that were reported as undeliverable. */
  readonly returned: Effect[] = []

  constructor(timerQueue: TimerQueue, output: string | null = null) {
    this.#timerQueue = timerQueue
    this.#output = output
  }

  decide(command: WordCommand, requestId: number, context: ServiceContext): Decision {
    if (command.kind === 'add') {
      const count = (this.counts.get(command.word) ?? 0) + command.by
      const changed = this.#changed(command.word, command.by, command.why ?? `command ${count}`, context)
      return { ...changed, replies: requestId < 0 ? [] : [{ requestId, reply: { count } }] }
    }
    if (command.kind === 'move') {
      const count = this.counts.get(command.word) ?? 0
      const events = count === 0 ? [] : [this.#event(command.word, -count), this.#event(command.to, count)]
      return { events, replies: [{ requestId, reply: { count } }], timers: [] }
    }
    const { word, dueMs } = command
    const reply = { count: this.counts.get(word) ?? 0 }
    const events: WordEvent[] = [{ kind: 'waiting', id: this.#nextId, word, dueMs }]
    return { events, replies: [{ requestId, reply }], timers: [] }
  }

  consumeDigest({ records }: DigestedWords, context: ServiceContext): InputDecision<WordEvent> | null {
    const events = Array.from(
      groupBy(records, ({ word }) => word),
      ([word, { length }]) => this.#event(word, word.startsWith('-') ? -length : length),
    )
    return { events, effects: records.flatMap(({ word, why }) => this.#effects(word, why, context)) }
  }

  isFull(): boolean {
    return false
  }

  timerName(id: number): string {
    return String(id)
  }

  due(id: number, context: ServiceContext): Decision {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined || waiting.dueMs > context.wallMs)
      return { events: [], replies: [], timers: [] }
    const changed = this.#changed(waiting.word, 1, `due ${id}`, context)
    return { ...changed, events: [...changed.events, { kind: 'due', id }] }
  }

  query({ word }: WordQuery): WordReply {
    return { count: this.counts.get(word) ?? 0 }
  }

  #changed(word: string, by: number, why: string, context: ServiceContext): Decision {
    return {
      events: [this.#event(word, by)],
      replies: [],
      timers: [],
      effects: this.#effects(word, why, context),
    }
  }

  #effects(word: string, why: string, context: ServiceContext): Effect[] {
    if (this.#output === null) return []
    const record = { key: Buffer.from(word), value: Buffer.from(why) }
    const target = context.routeOf(this.#output, record, undefined)
    return typeof target === 'object' ? [{ target, records: [record] }] : []
  }

  #event(word: string, by: number): WordEvent {
    return this.counts.has(word) ? { kind: 'changed', word, by } : { kind: 'count', word, count: by }
  }

  undeliverable(effect: Effect, _context: ServiceContext): Decision {
    this.returned.push(effect)
    return { events: [], replies: [], timers: [] }
  }

  apply(event: WordEvent): void {
    switch (event.kind) {
      case 'count':
        this.counts.set(event.word, event.count)
        return
      case 'changed': {
        const count = this.counts.get(event.word)
        if (count === undefined) return
        if (count + event.by === 0) this.counts.delete(event.word)
        else this.counts.set(event.word, count + event.by)
        return
      }
      case 'waiting': {
        const { id, word, dueMs } = event
        this.#waiting.set(id, { word, dueMs })
        this.#nextId = Math.max(this.#nextId, id + 1)
        this.#timerQueue.add(dueMs, id)
        return
      }
      case 'due':
        this.#waiting.delete(event.id)
        return
      case 'next-id':
        this.#nextId = event.id
        return
    }
  }

  *checkpoint(): Generator<WordEvent, void, undefined> {
    yield { kind: 'next-id', id: this.#nextId }
    for (const [word, count] of this.counts.checkpointEntries()) yield { kind: 'count', word, count }
    for (const [id, waiting] of this.#waiting.checkpointEntries()) yield { kind: 'waiting', id, ...waiting }
  }

  /** Serializes the state for comparison. */
  describe(): string {
    const counts = [...this.counts.entries()].sort(([a], [b]) => (a < b ? -1 : 1))
    const waiting = [...this.#waiting.entries()].sort(([a], [b]) => a - b)
    return JSON.stringify({ counts, waiting })
  }
}

export const wordCodec = messagePackCodec<WordEvent>()

/** One state machine's input records, in order. `word` is a record's key, and `why` is its value. */
export interface DigestedWords {
  readonly isFineGrained: boolean
  readonly records: readonly { readonly word: string; readonly why: string }[]
}

/** Creates a digest that lists up to `recordsMax` keyed records. */
export function wordDigest(
  partitionOf: (word: string) => number,
  isFineGrained: boolean,
  recordsMax = 250,
): SourceDigest {
  const all: DigestedWords['records'][number][] = []
  return {
    add(cursor) {
      if (all.length === recordsMax) return false
      const { key, value } = readRecord(cursor)
      if (key !== null) all.push({ word: String(key), why: String(value) })
      return true
    },
    partOf(partition): DigestedWords | undefined {
      const records = all.filter(({ word }) => partitionOf(word) === partition)
      return records.length === 0 ? undefined : { isFineGrained, records }
    },
  }
}
