import type { Agenda } from '../../src/machine/moments/agenda.ts'
import { StateMap } from '../../src/machine/state-map.ts'
import { packedEvents } from '../../src/machine/system/packed-events.ts'
import type {
  Effect,
  SourceRecord,
  SystemDecision,
  SystemMachine,
  SystemNow,
} from '../../src/machine/system/system-machine.ts'

export type WordCommand =
  | { readonly kind: 'add'; readonly word: string; readonly by: number; readonly why?: string }
  /** Gives all that a word has to another one. */
  | { readonly kind: 'move'; readonly word: string; readonly to: string }
  /** Adds one when the time has come. */
  | { readonly kind: 'later'; readonly word: string; readonly dueMs: number }
export type WordQuery = { readonly word: string }
export type WordReply = { readonly count: number }

/** The events of WordCount: the first is a whole value, the second a change of one. A count that comes to 0 is gone. */
export type WordEvent =
  | { readonly kind: 'count'; readonly word: string; readonly count: number }
  | { readonly kind: 'changed'; readonly word: string; readonly by: number }
  | { readonly kind: 'waiting'; readonly id: number; readonly word: string; readonly dueMs: number }
  | { readonly kind: 'due'; readonly id: number }
  | { readonly kind: 'next-id'; readonly id: number }

type Decision = SystemDecision<WordCommand, WordEvent, WordReply>

/**
 * A small system with everything that one can have, for tests: counts words, from commands and from the records of sources (the
 * key is the word), and tells each change in a topic, if it was given one. Words that begin with '-' count downwards.
 */
export class WordCount implements SystemMachine<WordCommand, WordEvent, WordReply, WordQuery> {
  readonly counts = new StateMap<string, number>()
  readonly #waiting = new StateMap<number, { readonly word: string; readonly dueMs: number }>()
  readonly #agenda: Agenda
  readonly #output: string | null
  #nextId = 0
  /** Effects that had nowhere to go any more. */
  readonly returned: Effect[] = []

  constructor(agenda: Agenda, output: string | null = null) {
    this.#agenda = agenda
    this.#output = output
  }

  decide(command: WordCommand, ticket: number, now: SystemNow): Decision {
    if (command.kind === 'add') {
      const count = (this.counts.get(command.word) ?? 0) + command.by
      const changed = this.#changed(command.word, command.by, command.why ?? `command ${count}`, now)
      return { ...changed, replies: ticket < 0 ? [] : [{ ticket, reply: { count } }] }
    }
    if (command.kind === 'move') {
      const count = this.counts.get(command.word) ?? 0
      const events = count === 0 ? [] : [this.#event(command.word, -count), this.#event(command.to, count)]
      return { events, replies: [{ ticket, reply: { count } }], timers: [] }
    }
    const { word, dueMs } = command
    const reply = { count: this.counts.get(word) ?? 0 }
    const events: WordEvent[] = [{ kind: 'waiting', id: this.#nextId, word, dueMs }]
    return { events, replies: [{ ticket, reply }], timers: [] }
  }

  take(record: SourceRecord, now: SystemNow): Decision {
    const word = String(record.key)
    return this.#changed(word, word.startsWith('-') ? -1 : 1, String(record.value), now)
  }

  due(id: number, now: SystemNow): Decision {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined || waiting.dueMs > now.wallMs) return { events: [], replies: [], timers: [] }
    const changed = this.#changed(waiting.word, 1, `due ${id}`, now)
    return { ...changed, events: [...changed.events, { kind: 'due', id }] }
  }

  answer({ word }: WordQuery): WordReply {
    return { count: this.counts.get(word) ?? 0 }
  }

  #changed(word: string, by: number, why: string, now: SystemNow): Decision {
    const effects: Effect[] = []
    if (this.#output !== null) {
      const record = { key: Buffer.from(word), value: Buffer.from(why) }
      const target = now.routeOf(this.#output, record, undefined)
      if (typeof target === 'object') effects.push({ target, records: [record] })
    }
    return { events: [this.#event(word, by)], replies: [], timers: [], effects }
  }

  #event(word: string, by: number): WordEvent {
    return this.counts.has(word) ? { kind: 'changed', word, by } : { kind: 'count', word, count: by }
  }

  undeliverable(effect: Effect, _now: SystemNow): Decision {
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
        this.#agenda.add(dueMs, id)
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
    for (const [word, count] of this.counts.entriesOfNow()) yield { kind: 'count', word, count }
    for (const [id, waiting] of this.#waiting.entriesOfNow()) yield { kind: 'waiting', id, ...waiting }
  }

  /** The state as a text, to be compared. */
  describe(): string {
    const counts = [...this.counts.entries()].sort(([one], [other]) => (one < other ? -1 : 1))
    const waiting = [...this.#waiting.entries()].sort(([one], [other]) => one - other)
    return JSON.stringify({ counts, waiting })
  }
}

export const wordCodec = packedEvents<WordEvent>()
