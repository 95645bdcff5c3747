import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../test/support/memory-limits.ts'
import fc from '../../../test/support/property.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { PartitionMemory } from '../../machine/system/memory-budget.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { Definition } from './definition.ts'
import { WebhookMachine } from './machine.ts'
import type { Progress, WebhookCommand, WebhookEvent, WebhookReply } from './webhook-command.ts'

const DAY_MS = 86_400_000
const TOPIC = 'topic of orders ' as Uuid
const SOURCES = [0, 1].map((partition) => ({ topicId: TOPIC, partition }))
const IDS = ['a', 'b', 'c']
const DEFINITION: Definition = { url: 'https://example.com/', topics: ['orders'] }
const NOTHING: Progress = {
  kind: 'progress',
  moves: [],
  dropped: [],
  seen: [],
  forgotten: [],
  halts: [],
  failing: [],
  told: [],
  letters: [],
}
const LETTERS = { topicId: 'topic of letters' as Uuid, partition: 0 }

/** A machine, and all events that it has made. */
class Life {
  readonly machine: WebhookMachine
  readonly events: WebhookEvent[] = []
  readonly effects: unknown[] = []
  wallMs = DAY_MS
  /** Whether topics are there for what is written. */
  hasTopics = true
  #names = 0

  constructor(memory?: PartitionMemory) {
    this.machine = new WebhookMachine(memory)
  }

  do(command: WebhookCommand): WebhookReply {
    const now = {
      ...systemNow(this.wallMs, this.hasTopics ? LETTERS : null),
      uniqueId: () => `${this.#names++}`,
    }
    const { events, replies = [], effects = [] } = this.machine.decide(command, 1, now)
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
    this.effects.push(...effects)
    return replies[0]!.reply
  }

  put(id: string, more: Partial<Extract<WebhookCommand, { kind: 'put' }>> = {}): WebhookReply {
    return this.do({ kind: 'put', id, definition: DEFINITION, secret: null, starts: [], ...more })
  }

  note(progress: Partial<Progress>): WebhookReply {
    return this.do({ ...NOTHING, ...progress })
  }

  /** A webhook as it is shown. */
  state(id: string) {
    const reply = this.machine.answer({ kind: 'show', id }, systemNow())
    if (reply.kind !== 'webhook') throw new Error(`there is no ${id}`)
    return reply.state
  }
}

describe('a webhook', () => {
  it('gets a secret where it has none, which is told by that command alone', () => {
    const life = new Life()
    const secrets = [{ secret: 'spare', untilMs: null }]
    expect(life.put('a', { spareSecret: 'spare' })).toMatchObject({
      secret: 'spare',
      state: { webhook: { secrets } },
    })
    const again = life.put('a', { spareSecret: 'another' })
    expect(again).toMatchObject({ state: { webhook: { secrets } } })
    expect(again).not.toHaveProperty('secret')
    expect(life.put('a', { secret: 'own' })).toMatchObject({ secret: 'own' })
    expect(life.do({ kind: 'rotate', id: 'a', secret: 'next', graceMs: 5 })).toMatchObject({ secret: 'next' })
  })

  it('takes no more replays than it can hold', () => {
    const life = new Life()
    life.put('a')
    const source = { topicId: 'a topic of a test' as Uuid, partition: 0 }
    const replays = Array.from({ length: 600 }, () => ({ source, from: 0, until: 1, offsets: [] }))
    expect(life.do({ kind: 'replay', id: 'a', replays })).toEqual({ kind: 'replayed', offsetCount: 600 })
    expect(life.do({ kind: 'replay', id: 'a', replays })).toEqual({ kind: 'too-many-replays' })
  })

  it('has a version that each change of a client raises, and is changed only where that is the one that was meant', () => {
    const life = new Life()
    const [first, second] = [DAY_MS, DAY_MS + 1]
    expect(life.put('a')).toMatchObject({ isNew: true, state: { webhook: { version: first } } })
    expect(life.put('a', { condition: { match: `"${second}"` } })).toMatchObject({ kind: 'changed' })
    const definition = { ...DEFINITION, concurrency: 2 }
    const changed = { state: { webhook: { version: second } } }
    expect(life.put('a', { definition, condition: { match: `"${first}"` } })).toMatchObject(changed)
    // As it is already.
    expect(life.put('a', { definition })).toMatchObject(changed)
    expect(life.put('a', { condition: { noneMatch: '*' } })).toMatchObject({ kind: 'changed' })
    expect(life.do({ kind: 'delete', id: 'a', condition: { match: `"${first}"` } })).toMatchObject({
      kind: 'changed',
    })
    expect(life.state('a').webhook.version).toBe(second)
  })

  it('goes on where it is when two clients make it at a time', () => {
    const life = new Life()
    const start = { source: { topicId: TOPIC, partition: 0 }, offset: 5, isAtEnd: true }
    life.put('a', { starts: [start] })
    life.put('a', { starts: [{ ...start, offset: 9 }] })
    expect(life.state('a').positions).toMatchObject([{ offset: 5 }])
  })

  it('is refused where there are too many, and changed all the same', () => {
    const life = new Life(limitedMemory(12_000))
    for (const id of ['a', 'b']) life.put(id)
    expect(life.put('c')).toEqual({
      kind: 'too-many',
      limit: expect.stringContaining('service.memory.bytes'),
    })
    expect(life.put('a')).toMatchObject({ kind: 'webhook' })
    life.do({ kind: 'delete', id: 'b' })
    expect(life.put('c')).toMatchObject({ isNew: true })
  })

  it('is not there for whoever changes one that nobody made', () => {
    const life = new Life()
    for (const kind of ['delete', 'pause', 'resume'] as const)
      expect(life.do({ kind, id: 'a' })).toEqual({ kind: 'unknown' })
    expect(life.events).toEqual([])
  })

  it('is signed by a former secret until that ends, which a later change does not put off', () => {
    const life = new Life()
    life.put('a', { secret: 'first' })
    life.do({ kind: 'rotate', id: 'a', secret: 'second', graceMs: DAY_MS })
    life.wallMs += 1_000
    life.do({ kind: 'rotate', id: 'a', secret: 'third', graceMs: DAY_MS })
    expect(life.state('a').webhook.secrets).toEqual([
      { secret: 'third', untilMs: null },
      { secret: 'second', untilMs: 2 * DAY_MS + 1_000 },
      { secret: 'first', untilMs: 2 * DAY_MS },
    ])
    life.wallMs = 3 * DAY_MS
    life.do({ kind: 'rotate', id: 'a', secret: 'fourth', graceMs: 0 })
    expect(life.state('a').webhook.secrets).toEqual([{ secret: 'fourth', untilMs: null }])
  })

  it('stays halted for the first reason until a client has it go on', () => {
    const life = new Life()
    life.put('a')
    life.note({ halts: [{ id: 'a', reason: 'gone' }] })
    life.note({ halts: [{ id: 'a', reason: 'failing' }] })
    expect(life.state('a').webhook.halt).toEqual({ reason: 'gone', atMs: DAY_MS })
    life.do({ kind: 'resume', id: 'a' })
    expect(life.state('a').webhook.halt).toBeNull()
  })
})

describe('the progress of a worker', () => {
  const letter = { topic: 'dead', record: { key: null, value: null }, origin: SOURCES[0]! }

  it('is noted whole or not at all: where a topic is missing, its name is told', () => {
    const life = new Life()
    life.put('a')
    life.hasTopics = false
    const failing = [{ id: 'a', sinceMs: 5 }]
    expect(life.note({ failing, letters: [letter] })).toEqual({ kind: 'missing', topics: ['dead'] })
    expect(life.machine.book.hasNoted).toBe(false)
    expect(life.state('a').webhook.failingSinceMs).toBeNull()
    life.hasTopics = true
    expect(life.note({ failing, letters: [letter] })).toEqual({ kind: 'noted' })
    expect(life.machine.book.hasNoted).toBe(true)
    expect(life.effects).toEqual([{ target: LETTERS, records: [letter.record] }])
  })

  it('does not bring back a webhook that is gone', () => {
    const life = new Life()
    const [source] = SOURCES
    const move = {
      id: 'a',
      cursor: 'x',
      source: source!,
      next: 5,
      until: null,
      isApart: false,
      closed: [],
      opened: [],
    }
    life.note({ moves: [move], failing: [{ id: 'a', sinceMs: 5 }], halts: [{ id: 'a', reason: 'gone' }] })
    expect(life.events).toEqual([])
  })

  it('holds back the records that a webhook may still ask for', () => {
    const life = new Life()
    const [source] = SOURCES
    life.put('a', { starts: [{ source: source!, offset: 10, isAtEnd: true }] })
    const cursor = partitionKey(source!)
    const move = { id: 'a', cursor, source: source!, next: 20, until: null, isApart: false, closed: [] }
    life.note({ moves: [{ ...move, opened: [[12, 1, 0]] }], seen: [{ source: source!, offset: 30 }] })
    expect(life.machine.neededFrom(source!)).toBe(12)
    life.note({ moves: [{ ...move, closed: [12], opened: [] }] })
    expect(life.machine.neededFrom(source!)).toBe(30)
    expect(life.machine.neededFrom(SOURCES[1]!)).toBe(Number.POSITIVE_INFINITY)
    const replay = { source: source!, from: 5, until: 8, offsets: [] }
    life.do({ kind: 'replay', id: 'a', replays: [replay, { ...replay, source: SOURCES[1]!, from: 2 }] })
    expect(SOURCES.slice(0, 2).map((one) => life.machine.neededFrom(one))).toEqual([5, 2])
    const [again] = life.machine.book.get('a')!.replays
    life.note({ dropped: [{ id: 'a', cursor: again! }] })
    expect(life.machine.neededFrom(source!)).toBe(30)
  })

  it('does not have the worker look at a webhook for what that has told itself', () => {
    const life = new Life()
    life.put('a')
    const heard: string[] = []
    life.machine.book.onChange = (id) => heard.push(id)
    life.note({ failing: [{ id: 'a', sinceMs: 5 }] })
    expect(life.machine.book.get('a')!.webhook.failingSinceMs).toBe(5)
    expect(heard).toEqual([])
  })
})

const id = fc.constantFrom(...IDS)
const source = fc.constantFrom(...SOURCES)
const offset = fc.nat(9)
const opened = fc.array(fc.tuple(offset, fc.nat(3), fc.nat(3)), { maxLength: 3 })
const move = fc
  .record({
    id,
    source,
    next: offset,
    until: fc.constantFrom(null, 5),
    isApart: fc.boolean(),
    closed: fc.array(offset, { maxLength: 5 }),
    opened,
    name: fc.constantFrom('', 'replay 0', 'replay 1'),
  })
  .map(({ name, ...rest }) => ({ ...rest, cursor: name || partitionKey(rest.source) }))
const start = fc.record({ source, offset, isAtEnd: fc.boolean() })
const replay = fc.record({ source, from: offset, until: offset, offsets: fc.array(offset, { maxLength: 2 }) })
const command: fc.Arbitrary<WebhookCommand> = fc.oneof(
  fc
    .record({ id, starts: fc.array(start, { maxLength: 2 }), secret: fc.constantFrom(null, 'secret') })
    .map((put): WebhookCommand => ({ kind: 'put', definition: DEFINITION, ...put })),
  fc.record({ kind: fc.constantFrom('delete', 'pause', 'resume'), id }) as fc.Arbitrary<WebhookCommand>,
  fc
    .record({ id })
    .map(({ id: of }): WebhookCommand => ({ kind: 'rotate', id: of, secret: 'new', graceMs: 5 })),
  fc
    .record({ id, replays: fc.array(replay, { maxLength: 2 }) })
    .map((again): WebhookCommand => ({ kind: 'replay', ...again })),
  fc
    .record({
      moves: fc.array(move, { maxLength: 3 }),
      dropped: fc.array(fc.record({ id, cursor: fc.constantFrom('replay 0', partitionKey(SOURCES[0]!)) }), {
        maxLength: 1,
      }),
      seen: fc.array(fc.record({ source, offset }), { maxLength: 1 }),
      forgotten: fc.array(source, { maxLength: 1 }),
      halts: fc.array(fc.record({ id, reason: fc.constantFrom('gone' as const, 'failing' as const) }), {
        maxLength: 1,
      }),
      failing: fc.array(fc.record({ id, sinceMs: fc.constantFrom(null, 7) }), { maxLength: 1 }),
    })
    .map((progress): WebhookCommand => ({ ...NOTHING, ...progress })),
)

/** All that can be seen of a machine, and the cursors with which a worker begins. */
function look(machine: WebhookMachine) {
  const cursorsOf = (of: string) =>
    [...(machine.book.get(of)?.cursors ?? [])].map(([name, cursor]) => ({ name, ...cursor }))
  return {
    webhooks: IDS.map((of) => machine.answer({ kind: 'show', id: of }, systemNow())).map((reply) =>
      reply.kind === 'webhook' ? { ...reply.state, positions: [] } : reply,
    ),
    cursors: IDS.map((of) => cursorsOf(of).sort((one, other) => (one.name < other.name ? -1 : 1))),
    seen: SOURCES.map((of) => machine.book.seenOf(of)),
    needed: SOURCES.map((of) => machine.neededFrom(of)),
  }
}

it('webhooks take so much memory and no more, and give it back', () => {
  const life = new Life(limitedMemory(128 * 1024 * 1024))
  const definition = { ...DEFINITION, headers: { 'x-long': 'x'.repeat(90_000) } }
  const starts = SOURCES.map((source) => ({ source, offset: 0, isAtEnd: true }))
  let count = 0
  while (count < 1_000 && life.put(`w${count}`, { definition, starts }).kind === 'webhook') count++
  expect(count).toBeGreaterThan(500)
  expect(count).toBeLessThan(1_000)
  expect(life.put('w0', { definition: DEFINITION }).kind).toBe('webhook')
  expect(life.put('other', { definition }).kind).toBe('webhook')
  for (let index = 0; index < count; index++) life.do({ kind: 'delete', id: `w${index}` })
  life.do({ kind: 'delete', id: 'other' })
  expect(life.machine.book.memory.state.usedBytes).toBe(0)
})

it('webhooks are the same wherever their log begins anew', () => {
  const lives = fc.array(command, { minLength: 5, maxLength: 14 })
  fc.assert(
    fc.property(lives, (commands) => {
      const life = new Life()
      for (const one of commands) life.do(one)
      expectCheckpointLaw<WebhookEvent, WebhookMachine>(() => new WebhookMachine(), life.events, look)
    }),
    { numRuns: 1_000 },
  )
})
