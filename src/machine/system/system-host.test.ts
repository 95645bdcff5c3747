import { describe, expect, test } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { MemoryMachineLog } from '../../../test/support/memory-machine-log.ts'
import {
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
} from '../../../test/support/word-count.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { type Logger, silentLogger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import {
  batchBaseSequence,
  batchLastSequence,
  batchProducerEpoch,
  batchProducerId,
} from '../../protocol/record-batch.ts'
import { decodeRecords } from '../../protocol/records.ts'
import { END_OF_TURN } from '../machine.ts'
import type { Agenda } from '../moments/agenda.ts'
import { MomentService } from '../moments/moment-service.ts'
import type { RecordLookups } from './record-lookups.ts'
import type { Delivery, EffectTargets } from './sender.ts'
import { OPEN_ACCESS } from './service-access.ts'
import { SystemHost } from './system-host.ts'
import type { Effect, PartitionId, SourceRecord, SystemNow } from './system-machine.ts'
import { SYSTEM_SIZES, type SystemSizes } from './system-sizes.ts'

const NO_LOOKUPS = { find: async () => null, passBarrier: async () => true, configOf: () => null }
const OUTPUT = 'output-topic-id!' as Uuid
const SOURCE: PartitionId = { topicId: 'source-topic-id!' as Uuid, partition: 0 }

/** A partition that knows producers as Kafka's do, and answers when it is told to. */
class Target implements EffectTargets {
  readonly values: string[] = []
  readonly batches: { base: number; last: number; epoch: number }[] = []
  /** The next answers, instead of taking the batch. */
  readonly answers: (Delivery | 'take, and say nothing')[] = []
  /** The answer to everything, where there is one. */
  answer: Delivery | null = null
  deliveryCount = 0
  #last: number | null = null
  #epoch = 0
  #nextId = 7

  async newProducerId(): Promise<number> {
    return this.#nextId++
  }

  forget(): void {
    this.#last = null
  }

  async deliver(_target: PartitionId, batch: Buffer): Promise<Delivery> {
    expect(batchProducerId(batch, 0)).toBe(7)
    this.deliveryCount++
    if (this.answer !== null) return this.answer
    const answer = this.answers.shift()
    if (typeof answer === 'object') return answer
    const base = batchBaseSequence(batch, 0)
    const last = batchLastSequence(batch, 0)
    const epoch = batchProducerEpoch(batch, 0)
    const expected = this.#last === null || epoch > this.#epoch ? 0 : this.#last + 1
    if (base !== expected) return { kind: 'out-of-order', lastSequence: this.#last }
    this.#last = last
    this.#epoch = epoch
    this.batches.push({ base, last, epoch })
    for (const { value } of decodeRecords(batch)) this.values.push(String(value))
    return answer === undefined ? { kind: 'committed' } : { kind: 'unavailable' }
  }
}

/** Throws at the word `poison`: when it is asked about it, or when it applies what it said. */
class Weak extends WordCount {
  override decide(command: WordCommand, ticket: number, now: SystemNow) {
    if (command.word === 'poison') throw new TypeError('no such word')
    return super.decide(command, ticket, now)
  }

  override undeliverable(effect: Effect, now: SystemNow) {
    if (String(effect.records[0]!.key) === 'lost poison') throw new TypeError('no such effect')
    return super.undeliverable(effect, now)
  }

  override take(record: SourceRecord, now: SystemNow) {
    if (String(record.key) === 'poison') throw new TypeError('no such word')
    return super.take(record, now)
  }

  override apply(event: WordEvent): void {
    if (event.kind === 'count' && event.word === 'hidden poison') throw new TypeError('no such count')
    super.apply(event)
  }
}

/** Sets a timer whose command is about the word `poison`. */
class WeakInTime extends Weak {
  resume() {
    const command: WordCommand = { kind: 'add', word: 'poison', by: 1 }
    return { events: [], timers: [{ key: 'poison', delayMs: 5_000, command }] }
  }
}

/** Decides about words at the end of the turn in which they come. */
class Patient extends Weak {
  #asked: { readonly command: WordCommand; readonly ticket: number } | null = null

  override decide(command: WordCommand, ticket: number, now: SystemNow) {
    const asked = this.#asked
    if (ticket < 0 && asked !== null) return super.decide(asked.command, asked.ticket, now)
    this.#asked = { command, ticket }
    return { events: [], replies: [], timers: [{ key: 'settle', delayMs: END_OF_TURN, command }] }
  }
}

/** Counts the word `tick`, and says so, ten times a second. */
class Clock extends WordCount {
  override decide(command: WordCommand, ticket: number, now: SystemNow) {
    const decision = super.decide(command, ticket, now)
    return ticket < 0 ? { ...decision, replies: [], timers: this.resume().timers } : decision
  }

  resume() {
    const command: WordCommand = { kind: 'add', word: 'tick', by: 1 }
    return { events: [], timers: [{ key: 'tick', delayMs: 100, command }] }
  }
}

interface RigOptions {
  log?: MemoryMachineLog
  target?: Target
  batchBytesMax?: number
  Machine?: typeof WordCount
  logger?: Logger
  sizes?: SystemSizes
  lookups?: RecordLookups
  isDeleted?: () => Promise<boolean | null>
}

function rig(options: RigOptions = {}) {
  const { batchBytesMax = 1_000_000, Machine = WordCount, logger = silentLogger } = options
  const { log = new MemoryMachineLog(), target = new Target() } = options
  const environment = new ManualEnvironment()
  const machines: WordCount[] = []
  const host = new SystemHost<WordCommand, WordEvent, WordReply, WordQuery>({
    name: 'word count',
    topic: { ensure: async () => true, partitionCount: () => 1 },
    codec: wordCodec,
    begin: (agenda) => {
      const machine = new Machine(agenda, 'output')
      machines.push(machine)
      return machine
    },
    access: OPEN_ACCESS,
    routeOf: () => ({ topicId: OUTPUT, partition: 0 }),
    targets: target,
    isDeleted: options.isDeleted ?? (async () => false),
    agendas: new MomentService({ environment, logger: silentLogger, blocks: null }),
    environment,
    logger,
    batchBytesMax,
    ...(options.sizes === undefined ? {} : { sizes: options.sizes }),
    ...(options.lookups === undefined ? {} : { lookups: options.lookups }),
  })
  const add = (word: string, by = 1) => host.submit(word, { kind: 'add', word, by })
  return { log, target, environment, host, add, machine: () => machines.at(-1)! }
}

async function settled(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
}

function sourceRecord(offset: number, word: string): SourceRecord {
  const value = Buffer.from(`record ${offset}`)
  return { source: SOURCE, topic: 'words', offset, timestamp: 0, key: Buffer.from(word), value, headers: [] }
}

describe('an effect', () => {
  test('is sent when its decision is committed, not before', async () => {
    const { host, log, add, target } = rig({ log: new MemoryMachineLog({ isAutoCommitting: false }) })
    await host.lead(0, log)
    void add('a')
    await settled()
    expect(target.values).toEqual([])
    log.commitTo()
    await settled()
    log.commitTo()
    await settled()
    expect(target.values).toEqual(['command 1'])
  })

  test('for a deleted topic is returned only after the metadata read barrier has passed', async () => {
    let isCurrent = false
    const { host, log, add, target, machine, environment } = rig({ isDeleted: async () => isCurrent || null })
    await host.lead(0, log)
    target.answer = { kind: 'unavailable' }
    await add('a')
    await host.topicDeleted(OUTPUT)
    expect(machine().returned).toEqual([])
    isCurrent = true
    environment.advance(5_000)
    await settled()
    expect(machine().returned).toHaveLength(1)
  })

  test('that was sent by an instance before is not there twice', async () => {
    const first = rig()
    await first.host.lead(0, first.log)
    await first.add('a')
    await first.add('a')
    await settled()
    first.host.close()
    const second = rig({ log: first.log, target: first.target })
    await second.host.lead(0, second.log)
    await second.add('a')
    await settled()
    expect(first.target.values).toEqual(['command 1', 'command 2', 'command 3'])
  })

  test('is sent again where nothing was said, and is there once', async () => {
    const { host, log, add, target, environment } = rig()
    await host.lead(0, log)
    target.answers.push('take, and say nothing')
    await add('a')
    await settled()
    await add('b')
    environment.advance(100)
    await settled()
    expect(target.values).toEqual(['command 1', 'command 1'])
    expect(target.batches.map(({ base }) => base)).toEqual([0, 1])
  })

  test('for a topic that is gone is handed back, and nothing waits behind it', async () => {
    const { host, log, add, target, machine } = rig()
    await host.lead(0, log)
    target.answers.push({ kind: 'gone' })
    await add('a')
    await settled()
    expect(machine().returned.map(({ records }) => String(records[0]!.value))).toEqual(['command 1'])
    await add('b')
    await settled()
    expect(target.values).toEqual(['command 1'])
  })

  test('for a topic that is gone is kept while the machine misses another topic for it', async () => {
    const made: string[] = []
    class Missing extends WordCount {
      override undeliverable(effect: Effect, now: SystemNow) {
        const isMissed = made.length < 2 && String(effect.records[0]!.key) === 'b'
        return isMissed
          ? { events: [], missingTopic: { name: 'letters', actor: undefined } }
          : super.undeliverable(effect, now)
      }
    }
    const lookups = { ...NO_LOOKUPS, makeTopic: (name: string) => made.push(name) }
    const { host, log, add, target, machine, environment } = rig({ Machine: Missing, lookups })
    await host.lead(0, log)
    target.answer = { kind: 'gone' }
    await Promise.all(['a', 'b', 'c'].map((word) => add(word)))
    await settled()
    const returned = () => machine().returned.map(({ records }) => String(records[0]!.key))
    expect([returned(), made]).toEqual([['a'], ['letters', 'letters']])
    environment.advance(1_000)
    await settled()
    expect(returned()).toEqual(['a', 'b', 'c'])
  })

  test("that the machine can't take back is left alone, and the records behind it with it, but nothing else", async () => {
    const { logger, lines } = keptLog('error')
    const { host, log, add, target, machine, environment } = rig({ Machine: Weak, logger })
    await host.lead(0, log)
    await add('a')
    await settled()
    target.answer = { kind: 'gone' }
    for (const word of ['lost poison', 'c']) await add(word)
    for (let time = 0; time < 20; time++) {
      await settled()
      environment.advance(1_000)
    }
    expect(lines.filter((line) => line.includes('same input'))).toEqual([
      expect.stringContaining('sequence=1'),
    ])
    const deliveries = target.deliveryCount
    environment.advance(1_000)
    await settled()
    expect(target.deliveryCount - deliveries).toBeLessThan(2)
    expect(machine().returned.map(({ records }) => String(records[0]!.key))).not.toContain('c')
    expect(await add('a')).toEqual({ count: 2 })
  })

  test('goes on under a new epoch where a target has lost what it knew', async () => {
    const { host, log, add, target, environment } = rig()
    await host.lead(0, log)
    await add('a')
    await settled()
    target.forget()
    await add('a')
    await settled()
    environment.advance(100)
    await settled()
    expect(target.values).toEqual(['command 1', 'command 2'])
    expect(target.batches.at(-1)).toEqual({ base: 0, last: 0, epoch: 1 })
  })
})

describe('a source record', () => {
  const slice = (fromOffset: number, endOffset: number, ...records: SourceRecord[]) => ({
    source: SOURCE,
    fromOffset,
    endOffset,
    startOffset: 0,
    records,
  })

  test('counts once, however often it is handed over', async () => {
    const { host, log } = rig()
    await host.lead(0, log)
    await host.take(0, slice(0, 2, sourceRecord(0, 'a'), sourceRecord(1, 'a')))
    await host.take(0, slice(0, 3, sourceRecord(0, 'a'), sourceRecord(1, 'a'), sourceRecord(2, 'b')))
    expect(await host.query('a', { word: 'a' })).toEqual({ count: 2 })
    expect(await host.query('b', { word: 'b' })).toEqual({ count: 1 })
    expect(await host.positionOf(0, SOURCE)).toMatchObject({ offset: 3, missed: 0 })
  })

  test('is decided on what the one before it has come to', async () => {
    const { host, log, machine } = rig()
    await host.lead(0, log)
    await host.take(0, slice(0, 3, sourceRecord(0, 'a'), sourceRecord(1, 'a'), sourceRecord(2, 'a')))
    const replayed = rig({ log })
    await replayed.host.lead(0, log)
    expect(replayed.machine().describe()).toBe(machine().describe())
    expect(await replayed.host.query('a', { word: 'a' })).toEqual({ count: 3 })
  })

  test.each(['poison', 'hidden poison'])(
    'at which the machine throws twice (%s) stops its source there, and nothing else',
    async (word) => {
      const { logger, lines } = keptLog('error')
      const { host, log, add, environment } = rig({ Machine: Weak, logger })
      await host.lead(0, log)
      const records = [sourceRecord(0, 'a'), sourceRecord(1, word), sourceRecord(2, 'a')]
      for (let time = 0; time < 2; time++) {
        expect(await host.take(0, slice(0, 3, ...records))).toEqual({ refused: 'unavailable' })
        environment.advance(1_000)
        await settled()
      }
      expect(lines.filter((line) => line.includes('same input'))).toEqual([
        expect.stringContaining('offset=1'),
      ])
      expect(await host.take(0, slice(0, 3, ...records))).toMatchObject({ offset: 1 })
      expect(await host.take(0, slice(1, 3, ...records.slice(1)))).toMatchObject({ offset: 1 })
      expect(await add('a')).toEqual({ count: 2 })
    },
  )

  test('of which more comes than a batch has room for stops its source there, and nothing else', async () => {
    const { host, log, add } = rig({ batchBytesMax: 20_000 })
    await host.lead(0, log)
    const large = { ...sourceRecord(1, 'a'), value: Buffer.alloc(20_000) }
    const records = slice(0, 3, sourceRecord(0, 'a'), large, sourceRecord(2, 'a'))
    for (let time = 0; time < 2; time++) {
      expect(await host.take(0, records)).toEqual({ refused: 'unavailable' })
      await host.lead(0, log)
    }
    expect(await host.take(0, records)).toMatchObject({ offset: 1 })
    expect(await add('a')).toEqual({ count: 2 })
  })

  test('is not taken where others before it are missing, unless they are gone for good', async () => {
    const { host, log } = rig()
    await host.lead(0, log)
    await host.take(0, slice(0, 1, sourceRecord(0, 'a')))
    expect(await host.take(0, slice(5, 6, sourceRecord(5, 'a')))).toMatchObject({ offset: 1 })
    const later = { ...slice(5, 6, sourceRecord(5, 'a')), startOffset: 5 }
    expect(await host.take(0, later)).toMatchObject({ offset: 6, missed: 4 })
    expect(await host.query('a', { word: 'a' })).toEqual({ count: 2 })
  })

  test('is kept with how far its source was taken, whatever a crash keeps of a slice that fills several batches', async () => {
    const { host, log } = rig({ batchBytesMax: 2_000 })
    await host.lead(0, log)
    const records = Array.from({ length: 30 }, (_, offset) => sourceRecord(offset, 'a'))
    expect(await host.take(0, slice(0, 30, ...records))).toMatchObject({ offset: 30 })
    expect(log.batches.length).toBeGreaterThan(2)
    for (let kept = 1; kept <= log.batches.length; kept++) {
      const left = rig({ log: new MemoryMachineLog({ batches: log.batches.slice(0, kept) }) })
      await left.host.lead(0, left.log)
      const { count } = (await left.host.query('a', { word: 'a' })) as WordReply
      expect(await left.host.positionOf(0, SOURCE)).toMatchObject({ offset: count })
    }
  })

  test('may bring half a batch, whatever the records before it have brought', async () => {
    for (let length = 9_000; length < 9_900; length += 10) {
      const { host, log } = rig({ batchBytesMax: 20_000 })
      await host.lead(0, log)
      const records = [0, 1, 2].map((offset) => ({
        ...sourceRecord(offset, 'a'),
        value: Buffer.alloc(length),
      }))
      expect(await host.take(0, slice(0, 3, ...records)), `${length} bytes`).toMatchObject({ offset: 3 })
    }
  })
})

test('a timer at which the machine throws twice is left alone, and nothing else', async () => {
  const { logger, lines } = keptLog('error')
  const { host, log, add, environment } = rig({ Machine: WeakInTime, logger })
  await host.lead(0, log)
  for (let time = 0; time < 30; time++) {
    environment.advance(1_000)
    await settled()
  }
  expect(lines.filter((line) => line.includes('same input'))).toEqual([
    expect.stringContaining('timer=poison'),
  ])
  expect(lines.filter((line) => line.includes('no such word'))).toHaveLength(2)
  expect(await add('a')).toEqual({ count: 1 })
})

test('a moment at which the machine throws twice is left alone, whatever number it has each time', async () => {
  let begunCount = 0
  /** Numbers its moments anew in each instance. */
  class Renumbering extends WordCount {
    readonly #shift: number

    constructor(agenda: Agenda) {
      const shift = 100 * begunCount++
      super({ add: (dueMs, id) => agenda.add(dueMs, id + shift) })
      this.#shift = shift
    }

    nameOf(id: number) {
      return `the ${id - this.#shift}th`
    }

    override due(id: number, now: SystemNow) {
      const decision = super.due(id - this.#shift, now)
      if (decision.events.some((event) => 'word' in event && event.word === 'poison'))
        throw new TypeError('no such word')
      return decision
    }
  }
  const { logger, lines } = keptLog('error')
  const { host, log, environment } = rig({ Machine: Renumbering, logger })
  await host.lead(0, log)
  for (const word of ['poison', 'a'])
    await host.submit(word, { kind: 'later', word, dueMs: environment.wallMs() + 10 })
  for (let time = 0; time < 30; time++) {
    environment.advance(1_000)
    await settled()
  }
  expect(lines.filter((line) => line.includes('same input'))).toEqual([expect.stringContaining('the 0th')])
  expect(await host.query('a', { word: 'a' })).toEqual({ count: 1 })
})

test('what a client asks for at the end of a turn is refused where the machine throws at it, and nothing else', async () => {
  const { host, log, add, environment } = rig({ Machine: Patient })
  await host.lead(0, log)
  for (let time = 0; time < 3; time++) {
    expect(await add('poison')).toEqual({ refused: 'unavailable' })
    environment.advance(1_000)
    await settled()
  }
  expect(await add('a')).toEqual({ count: 1 })
})

test('timers wait like commands while too much is owed to others, and go on after that', async () => {
  const target = new Target()
  target.answer = { kind: 'unavailable' }
  const sizes = { ...SYSTEM_SIZES, outboxBytesMax: 1_000, effectBatchBytesMax: 1_000 }
  const { host, log, add, environment, machine } = rig({ Machine: Clock, target, sizes })
  await host.lead(0, log)
  const pass = async (seconds: number) => {
    for (let time = 0; time < seconds * 10; time++) {
      environment.advance(100)
      await settled()
    }
  }
  await pass(5)
  const { count } = machine().answer({ word: 'tick' })
  expect(count).toBeLessThan(15)
  expect(await add('a')).toEqual({ refused: 'overloaded' })
  target.answer = null
  await pass(10)
  expect(machine().answer({ word: 'tick' }).count).toBeGreaterThan(count + 30)
  expect(await add('a')).toEqual({ count: 1 })
})

test('a moment that has come while the log takes nothing is told later, and not all the time until then', async () => {
  const { host, log, environment } = rig()
  await host.lead(0, log)
  await host.submit('a', { kind: 'later', word: 'a', dueMs: environment.wallMs() + 10 })
  log.refuse('unavailable')
  environment.advance(10)
  let askedCount = 0
  log.refusal = () => {
    askedCount++
    return 'unavailable'
  }
  for (let turn = 0; turn < 100; turn++) {
    await settled()
    environment.advance(1)
  }
  expect(askedCount).toBeLessThan(5)
  log.refusal = () => null
  for (let turn = 0; turn < 100; turn++) {
    await settled()
    environment.advance(10)
  }
  expect(await host.query('a', { word: 'a' })).toEqual({ count: 1 })
})
