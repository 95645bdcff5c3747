import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { sized } from '../../../../test/support/runtime/test-size.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { WebhookDefinition } from '../definition.ts'
import type { ProgressCommand, WebhookCommand, WebhookEvent, WebhookReply } from './commands.ts'
import { WebhookMachine } from './webhook-machine.ts'

const DAY_MS = 86_400_000
const TOPIC = 'topic of orders ' as Uuid
const SOURCES = [0, 1].map((partition) => ({ topicId: TOPIC, partition }))
const IDS = ['a', 'b', 'c']
const DEFINITION: WebhookDefinition = { url: 'https://example.com/', topics: ['orders'] }
const EMPTY_PROGRESS: ProgressCommand = {
  kind: 'progress',
  cursorUpdates: [],
  droppedCursors: [],
  sharedOffsets: [],
  removedSources: [],
  pauses: [],
  failing: [],
  historyRecords: [],
  deadLetters: [],
  statusEvents: [],
}
const DEAD_LETTER_PARTITION = { topicId: 'topic of letters' as Uuid, partition: 0 }

/** A webhook state machine that records its events and effects. */
class MachineFixture {
  readonly machine: WebhookMachine
  readonly events: WebhookEvent[] = []
  readonly effects: unknown[] = []
  wallMs = DAY_MS
  /** Whether the target topics of effects exist. */
  hasTopics = true
  #nextId = 0

  constructor(memory?: PartitionMemory) {
    this.machine = new WebhookMachine(memory)
  }

  execute(command: WebhookCommand): WebhookReply {
    const context = {
      ...fakeServiceContext(this.wallMs, this.hasTopics ? DEAD_LETTER_PARTITION : null),
      uniqueId: () => `${this.#nextId++}`,
    }
    const { events, replies = [], effects = [] } = this.machine.decide(command, 1, context)
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
    this.effects.push(...effects)
    return replies[0]!.reply
  }

  put(id: string, overrides: Partial<Extract<WebhookCommand, { kind: 'put' }>> = {}): WebhookReply {
    return this.execute({ kind: 'put', id, definition: DEFINITION, secret: null, starts: [], ...overrides })
  }

  commitProgress(progress: Partial<ProgressCommand>): WebhookReply {
    return this.execute({ ...EMPTY_PROGRESS, ...progress })
  }

  /** Returns the webhook's state from a `show` query. */
  state(id: string) {
    const reply = this.machine.query({ kind: 'show', id }, fakeServiceContext())
    if (reply.kind !== 'webhook') throw new Error(`webhook ${id} does not exist`)
    return reply.state
  }
}

describe('a webhook', () => {
  it('gets a generated secret if it has none, and returns it only once', () => {
    const fixture = new MachineFixture()
    const secrets = [{ secret: 'spare', untilMs: null }]
    expect(fixture.put('a', { fallbackSecret: 'spare' })).toMatchObject({
      secret: 'spare',
      state: { webhook: { secrets } },
    })
    const again = fixture.put('a', { fallbackSecret: 'another' })
    expect(again).toMatchObject({ state: { webhook: { secrets } } })
    expect(again).not.toHaveProperty('secret')
    expect(fixture.put('a', { secret: 'own' })).toMatchObject({ secret: 'own' })
    expect(fixture.execute({ kind: 'rotate', id: 'a', secret: 'next', graceMs: 5 })).toMatchObject({
      secret: 'next',
    })
  })

  it('starts at the end of a partition that is shorter than the shared offset of deleted webhooks', () => {
    const fixture = new MachineFixture()
    const source = SOURCES[0]!
    fixture.commitProgress({ sharedOffsets: [{ source, offset: 5 }] })
    fixture.put('a', { starts: [{ source, offset: 1, isAtEnd: true }] })
    expect(fixture.state('a').positions).toMatchObject([{ offset: 1 }])
  })

  it('limits the number of pending replays', () => {
    const fixture = new MachineFixture()
    fixture.put('a')
    const source = { topicId: 'a topic of a test' as Uuid, partition: 0 }
    const replayFrom = (first: number) => {
      const replays = Array.from({ length: 600 }, (_, index) => first + index).map((offset) => ({
        source,
        startOffset: offset,
        endOffset: offset + 1,
        offsets: [],
      }))
      return fixture.execute({ kind: 'replay', id: 'a', replays })
    }
    expect(replayFrom(0)).toEqual({ kind: 'replayed', offsetCount: 600 })
    expect(replayFrom(600)).toEqual({ kind: 'too-many-replays' })
  })

  it('queues each offset once, however replays overlap', () => {
    const source = { topicId: 'a topic of a test' as Uuid, partition: 0 }
    const range = fc.tuple(fc.nat(20), fc.integer({ min: 1, max: 10 })).map(([start, length]) => ({
      source,
      startOffset: start,
      endOffset: start + length,
      offsets: [] as number[],
    }))
    const list = fc
      .uniqueArray(fc.nat(30), { minLength: 1 })
      .map((offsets) => ({ source, startOffset: 0, endOffset: 0, offsets }))
    const offsetsOf = (start: number, end: number, listed: Iterable<number>) => [
      ...listed,
      ...Array.from({ length: end - start }, (_, index) => start + index),
    ]
    fc.assert(
      fc.property(fc.array(fc.oneof(range, list), { maxLength: 8 }), (replays) => {
        const fixture = new MachineFixture()
        fixture.put('a')
        for (const replay of replays) fixture.execute({ kind: 'replay', id: 'a', replays: [replay] })
        const queued = [...fixture.machine.store.get('a')!.cursors.values()].flatMap((cursor) =>
          offsetsOf(cursor.nextOffset, cursor.endOffset!, cursor.unfinished.keys()),
        )
        const requested = replays.flatMap((replay) =>
          offsetsOf(replay.startOffset, replay.endOffset, replay.offsets),
        )
        expect(queued.sort()).toEqual([...new Set(requested)].sort())
      }),
    )
  })

  it('gets a new version on each change and enforces version preconditions', () => {
    const fixture = new MachineFixture()
    expect(fixture.put('a')).toMatchObject({ isNew: true })
    const first = fixture.state('a').webhook.version
    expect(fixture.put('a', { condition: { match: '"other"' } })).toMatchObject({
      kind: 'version-conflict',
    })
    const definition = { ...DEFINITION, concurrency: 2 }
    const reply = fixture.put('a', { definition, condition: { match: `"${first}"` } })
    const second = fixture.state('a').webhook.version
    const changed = { state: { webhook: { version: second } } }
    expect(reply).toMatchObject(changed)
    expect(second).not.toBe(first)
    // An identical definition does not change the version.
    expect(fixture.put('a', { definition })).toMatchObject(changed)
    expect(fixture.put('a', { condition: { noneMatch: '*' } })).toMatchObject({ kind: 'version-conflict' })
    expect(fixture.execute({ kind: 'delete', id: 'a', condition: { match: `"${first}"` } })).toMatchObject({
      kind: 'version-conflict',
    })
    expect(fixture.state('a').webhook.version).toBe(second)
  })

  it('keeps the first start position when two clients create it concurrently', () => {
    const fixture = new MachineFixture()
    const start = { source: { topicId: TOPIC, partition: 0 }, offset: 5, isAtEnd: true }
    fixture.put('a', { starts: [start] })
    fixture.put('a', { starts: [{ ...start, offset: 9 }] })
    expect(fixture.state('a').positions).toMatchObject([{ offset: 5 }])
  })

  it('can be updated but not created when the memory budget is exhausted', () => {
    const fixture = new MachineFixture(limitedMemory(20_000))
    for (const id of ['a', 'b']) fixture.put(id)
    expect(fixture.put('c')).toEqual({
      kind: 'too-many',
      limit: expect.stringContaining('service.memory.bytes'),
    })
    expect(fixture.put('a')).toMatchObject({ kind: 'webhook' })
    fixture.execute({ kind: 'delete', id: 'b' })
    expect(fixture.put('c')).toMatchObject({ isNew: true })
  })

  it('cannot be deleted, paused or resumed if it does not exist', () => {
    const fixture = new MachineFixture()
    for (const kind of ['delete', 'pause', 'resume'] as const)
      expect(fixture.execute({ kind, id: 'a' })).toEqual({ kind: 'unknown' })
    expect(fixture.events).toEqual([])
  })

  it('keeps a rotated secret for its grace period, which later rotations do not extend', () => {
    const fixture = new MachineFixture()
    fixture.put('a', { secret: 'first' })
    fixture.execute({ kind: 'rotate', id: 'a', secret: 'second', graceMs: DAY_MS })
    fixture.wallMs += 1_000
    fixture.execute({ kind: 'rotate', id: 'a', secret: 'third', graceMs: DAY_MS })
    expect(fixture.state('a').webhook.secrets).toEqual([
      { secret: 'third', untilMs: null },
      { secret: 'second', untilMs: 2 * DAY_MS + 1_000 },
      { secret: 'first', untilMs: 2 * DAY_MS },
    ])
    fixture.wallMs = 3 * DAY_MS
    fixture.execute({ kind: 'rotate', id: 'a', secret: 'fourth', graceMs: 0 })
    expect(fixture.state('a').webhook.secrets).toEqual([{ secret: 'fourth', untilMs: null }])
  })

  it('keeps its first pause reason until it is resumed', () => {
    const fixture = new MachineFixture()
    fixture.put('a')
    fixture.commitProgress({ pauses: [{ id: 'a', reason: 'gone' }] })
    fixture.commitProgress({ pauses: [{ id: 'a', reason: 'failing' }] })
    expect(fixture.state('a').webhook.pause).toEqual({ reason: 'gone', atMs: DAY_MS })
    fixture.execute({ kind: 'resume', id: 'a' })
    expect(fixture.state('a').webhook.pause).toBeNull()
  })
})

describe('delivery progress', () => {
  const deadLetter = { topic: 'dead', record: { key: null, value: null }, origin: SOURCES[0]! }

  it('is committed atomically, or rejected with the names of missing topics', () => {
    const fixture = new MachineFixture()
    fixture.put('a')
    fixture.hasTopics = false
    const failing = [{ id: 'a', sinceMs: 5 }]
    expect(fixture.commitProgress({ failing, deadLetters: [deadLetter] })).toEqual({
      kind: 'missing-topics',
      topics: ['dead'],
    })
    expect(fixture.state('a').webhook.failingSinceMs).toBeNull()
    fixture.hasTopics = true
    expect(fixture.commitProgress({ failing, deadLetters: [deadLetter] })).toEqual({
      kind: 'accepted',
      droppedEventCount: 0,
    })
    expect(fixture.effects).toEqual([{ target: DEAD_LETTER_PARTITION, records: [deadLetter.record] }])
  })

  it('does not resurrect a deleted webhook', () => {
    const fixture = new MachineFixture()
    const [source] = SOURCES
    const move = {
      id: 'a',
      cursor: 'x',
      source: source!,
      nextOffset: 5,
      endOffset: null,
      isDetached: false,
      finished: [],
      upserted: [],
    }
    fixture.commitProgress({
      cursorUpdates: [move],
      failing: [{ id: 'a', sinceMs: 5 }],
      pauses: [{ id: 'a', reason: 'gone' }],
    })
    expect(fixture.events).toEqual([])
  })

  it('holds back retention for records that a webhook may still need', () => {
    const fixture = new MachineFixture()
    const [source] = SOURCES
    fixture.put('a', { starts: [{ source: source!, offset: 10, isAtEnd: true }] })
    const cursor = partitionKey(source!)
    const move = {
      id: 'a',
      cursor,
      source: source!,
      nextOffset: 20,
      endOffset: null,
      isDetached: false,
      finished: [],
    }
    fixture.commitProgress({
      cursorUpdates: [{ ...move, upserted: [[12, 1, 0]] }],
      sharedOffsets: [{ source: source!, offset: 30 }],
    })
    expect(fixture.machine.neededFrom(source!)).toBe(12)
    fixture.commitProgress({ cursorUpdates: [{ ...move, finished: [12], upserted: [] }] })
    expect(fixture.machine.neededFrom(source!)).toBe(30)
    expect(fixture.machine.neededFrom(SOURCES[1]!)).toBe(Number.POSITIVE_INFINITY)
    const replay = { source: source!, startOffset: 5, endOffset: 8, offsets: [] }
    fixture.execute({
      kind: 'replay',
      id: 'a',
      replays: [replay, { ...replay, source: SOURCES[1]!, startOffset: 2 }],
    })
    expect(SOURCES.slice(0, 2).map((one) => fixture.machine.neededFrom(one))).toEqual([5, 2])
    const [again] = fixture.machine.store.get('a')!.replays
    fixture.commitProgress({ droppedCursors: [{ id: 'a', cursor: again! }] })
    expect(fixture.machine.neededFrom(source!)).toBe(30)
  })

  it('does not notify the worker of its own changes', () => {
    const fixture = new MachineFixture()
    fixture.put('a')
    const notified: string[] = []
    fixture.machine.store.onChange = (id) => notified.push(id)
    fixture.commitProgress({ failing: [{ id: 'a', sinceMs: 5 }] })
    expect(fixture.machine.store.get('a')!.webhook.failingSinceMs).toBe(5)
    expect(notified).toEqual([])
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
    nextOffset: offset,
    endOffset: fc.constantFrom(null, 5),
    isDetached: fc.boolean(),
    finished: fc.array(offset, { maxLength: 5 }),
    upserted: opened,
    name: fc.constantFrom('', 'replay 0', 'replay 1'),
  })
  .map(({ name, ...rest }) => ({ ...rest, cursor: name || partitionKey(rest.source) }))
const start = fc.record({ source, offset, isAtEnd: fc.boolean() })
const replay = fc.record({
  source,
  startOffset: offset,
  endOffset: offset,
  offsets: fc.array(offset, { maxLength: 2 }),
})
const command: fc.Arbitrary<WebhookCommand> = fc.oneof(
  fc
    .record({ id, starts: fc.array(start, { maxLength: 2 }), secret: fc.constantFrom(null, 'secret') })
    .map((put): WebhookCommand => ({ kind: 'put', definition: DEFINITION, ...put })),
  fc.record({ kind: fc.constantFrom('delete', 'pause', 'resume'), id }) as fc.Arbitrary<WebhookCommand>,
  fc
    .record({ id })
    .map(({ id: key }): WebhookCommand => ({ kind: 'rotate', id: key, secret: 'new', graceMs: 5 })),
  fc
    .record({ id, replays: fc.array(replay, { maxLength: 2 }) })
    .map((again): WebhookCommand => ({ kind: 'replay', ...again })),
  fc
    .record({
      cursorUpdates: fc.array(move, { maxLength: 3 }),
      droppedCursors: fc.array(
        fc.record({ id, cursor: fc.constantFrom('replay 0', partitionKey(SOURCES[0]!)) }),
        {
          maxLength: 1,
        },
      ),
      sharedOffsets: fc.array(fc.record({ source, offset }), { maxLength: 1 }),
      removedSources: fc.array(source, { maxLength: 1 }),
      pauses: fc.array(fc.record({ id, reason: fc.constantFrom('gone' as const, 'failing' as const) }), {
        maxLength: 1,
      }),
      failing: fc.array(fc.record({ id, sinceMs: fc.constantFrom(null, 7) }), { maxLength: 1 }),
    })
    .map((progress): WebhookCommand => ({ ...EMPTY_PROGRESS, ...progress })),
)

/** Returns the observable state, including the cursors from which a new worker would start. */
function observe(machine: WebhookMachine) {
  const cursorsOf = (key: string) =>
    [...(machine.store.get(key)?.cursors ?? [])].map(([name, cursor]) => ({ name, ...cursor }))
  return {
    webhooks: IDS.map((key) => machine.query({ kind: 'show', id: key }, fakeServiceContext())).map((reply) =>
      reply.kind === 'webhook' ? { ...reply.state, positions: [] } : reply,
    ),
    cursors: IDS.map((key) => cursorsOf(key).sort((a, b) => (a.name < b.name ? -1 : 1))),
    seen: SOURCES.map((key) => machine.store.sharedOffsetOf(key)),
    needed: SOURCES.map((key) => machine.neededFrom(key)),
  }
}

it('keeps webhooks within the memory budget and frees memory on deletion', () => {
  const fixture = new MachineFixture(limitedMemory(128 * 1024 * 1024))
  const definition = { ...DEFINITION, headers: { 'x-long': 'x'.repeat(90_000) } }
  const starts = SOURCES.map((source) => ({ source, offset: 0, isAtEnd: true }))
  let count = 0
  while (count < 1_000 && fixture.put(`w${count}`, { definition, starts }).kind === 'webhook') count++
  expect(count).toBeGreaterThan(500)
  expect(count).toBeLessThan(1_000)
  expect(fixture.put('w0', { definition: DEFINITION }).kind).toBe('webhook')
  expect(fixture.put('other', { definition }).kind).toBe('webhook')
  for (let index = 0; index < count; index++) fixture.execute({ kind: 'delete', id: `w${index}` })
  fixture.execute({ kind: 'delete', id: 'other' })
  expect(fixture.machine.store.memory.state.usedBytes).toBe(0)
})

it('restores the same webhooks from a checkpoint taken at any point', () => {
  const histories = fc.array(command, { minLength: 5, maxLength: 14 })
  fc.assert(
    fc.property(histories, (commands) => {
      const fixture = new MachineFixture()
      for (const one of commands) fixture.execute(one)
      expectCheckpointEquivalence<WebhookEvent, WebhookMachine>(
        () => new WebhookMachine(),
        fixture.events,
        observe,
      )
    }),
    { numRuns: sized(250, 1_000) },
  )
})
