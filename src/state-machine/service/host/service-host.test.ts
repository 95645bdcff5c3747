import { describe, expect, test } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { recordingLogger } from '../../../../test/support/fakes/recording-logger.ts'
import {
  type DigestedWords,
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
} from '../../../../test/support/fakes/word-count.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { type Logger, silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import {
  batchBaseSequence,
  batchLastSequence,
  batchProducerEpoch,
  batchProducerId,
} from '../../../protocol/record-batch.ts'
import { decodeRecords } from '../../../protocol/records.ts'
import { END_OF_ITERATION } from '../../state-machine.ts'
import type { TimerQueue } from '../../timers/timer-queue.ts'
import { TimerService } from '../../timers/timer-service.ts'
import type { RecordLookups } from '../input/source-topics.ts'
import type { EffectTargets, OutputProduceResult } from '../output-buffer/output-sender.ts'
import { UNRESTRICTED_ACCESS } from '../service-access.ts'
import type { Effect, PartitionId, ServiceContext } from '../service-machine.ts'
import { ServiceHost } from './service-host.ts'
import { DEFAULT_SERVICE_SIZES, type ServiceSizes } from './service-size-limits.ts'

const NO_LOOKUPS = { find: async () => null, passBarrier: async () => true, configOf: () => null }
const OUTPUT = 'output-topic-id!' as Uuid
const SOURCE: PartitionId = { topicId: 'source-topic-id!' as Uuid, partition: 0 }

/**
 * A fake partition that validates producer epochs and sequence numbers as Kafka does. Tests can override its
 * results.
 */
class FakeTarget implements EffectTargets {
  readonly values: string[] = []
  readonly batches: { base: number; last: number; epoch: number }[] = []
  /** Overrides for the next deliveries, in order. */
  readonly nextResults: (OutputProduceResult | 'append-without-ack')[] = []
  /** If set, the result of every delivery. */
  fixedResult: OutputProduceResult | null = null
  deliveryCount = 0
  #last: number | null = null
  #epoch = 0
  #nextId = 7

  async newProducerId(): Promise<number> {
    return this.#nextId++
  }

  loseProducerState(): void {
    this.#last = null
  }

  async deliver(_target: PartitionId, batch: Buffer): Promise<OutputProduceResult> {
    expect(batchProducerId(batch, 0)).toBe(7)
    this.deliveryCount++
    if (this.fixedResult !== null) return this.fixedResult
    const result = this.nextResults.shift()
    if (typeof result === 'object') return result
    const base = batchBaseSequence(batch, 0)
    const last = batchLastSequence(batch, 0)
    const epoch = batchProducerEpoch(batch, 0)
    const expected = this.#last === null || epoch > this.#epoch ? 0 : this.#last + 1
    if (base !== expected) return { kind: 'out-of-order', lastSequence: this.#last }
    this.#last = last
    this.#epoch = epoch
    this.batches.push({ base, last, epoch })
    for (const { value } of decodeRecords(batch)) this.values.push(String(value))
    return result === undefined ? { kind: 'committed' } : { kind: 'unavailable' }
  }
}

/**
 * Throws on 'poison' in a command or source record, on 'hidden poison' in `apply`, and on 'lost poison' in an
 * undeliverable effect.
 */
class PoisonedMachine extends WordCount {
  override decide(command: WordCommand, requestId: number, context: ServiceContext) {
    if (command.word === 'poison') throw new TypeError('no such word')
    return super.decide(command, requestId, context)
  }

  override undeliverable(effect: Effect, context: ServiceContext) {
    if (String(effect.records[0]!.key) === 'lost poison') throw new TypeError('no such effect')
    return super.undeliverable(effect, context)
  }

  override consumeDigest(digest: DigestedWords, context: ServiceContext) {
    if (digest.records.some(({ word }) => word === 'poison')) throw new TypeError('no such word')
    return super.consumeDigest(digest, context)
  }

  override apply(event: WordEvent): void {
    if (event.kind === 'count' && event.word === 'hidden poison') throw new TypeError('no such count')
    super.apply(event)
  }
}

/** Sets a timer whose command throws. */
class PoisonedTimerMachine extends PoisonedMachine {
  resume() {
    const command: WordCommand = { kind: 'add', word: 'poison', by: 1 }
    return { events: [], timers: [{ key: 'poison', delayMs: 5_000, command }] }
  }
}

/** Defers each command to the end of the current event loop iteration. */
class DeferringMachine extends PoisonedMachine {
  #pending: { readonly command: WordCommand; readonly ticket: number } | null = null

  override decide(command: WordCommand, requestId: number, context: ServiceContext) {
    const pending = this.#pending
    if (requestId < 0 && pending !== null) return super.decide(pending.command, pending.ticket, context)
    this.#pending = { command, ticket: requestId }
    return { events: [], replies: [], timers: [{ key: 'settle', delayMs: END_OF_ITERATION, command }] }
  }
}

/** Counts the word 'tick' and emits an effect ten times per second. */
class TickingMachine extends WordCount {
  override decide(command: WordCommand, requestId: number, context: ServiceContext) {
    const decision = super.decide(command, requestId, context)
    return requestId < 0 ? { ...decision, replies: [], timers: this.resume().timers } : decision
  }

  resume() {
    const command: WordCommand = { kind: 'add', word: 'tick', by: 1 }
    return { events: [], timers: [{ key: 'tick', delayMs: 100, command }] }
  }
}

interface FixtureOptions {
  log?: MemoryMachineLog
  target?: FakeTarget
  batchBytesMax?: number
  Machine?: typeof WordCount
  logger?: Logger
  sizes?: ServiceSizes
  lookups?: RecordLookups
  isDeleted?: () => Promise<boolean | null>
}

function createFixture(options: FixtureOptions = {}) {
  const { batchBytesMax = 1_000_000, Machine = WordCount, logger = silentLogger } = options
  const { log = new MemoryMachineLog(), target = new FakeTarget() } = options
  const environment = new ManualEnvironment()
  const machines: WordCount[] = []
  const host = new ServiceHost<WordCommand, WordEvent, WordReply, WordQuery>({
    name: 'word count',
    topic: { ensure: async () => true, partitionCount: () => 1 },
    codec: wordCodec,
    cancellationOf: (command) => command,
    createMachine: (timerQueue) => {
      const machine = new Machine(timerQueue, 'output')
      machines.push(machine)
      return machine
    },
    access: UNRESTRICTED_ACCESS,
    routeOf: () => ({ topicId: OUTPUT, partition: 0 }),
    targets: target,
    isDeleted: options.isDeleted ?? (async () => false),
    timerService: new TimerService({ environment, logger: silentLogger, blocks: null }),
    environment,
    logger,
    batchBytesMax,
    ...(options.sizes === undefined ? {} : { sizes: options.sizes }),
    ...(options.lookups === undefined ? {} : { lookups: options.lookups }),
  })
  const add = (word: string, by = 1) => host.port.submit(word, { kind: 'add', word, by })
  return { log, target, environment, host, add, machine: () => machines.at(-1)! }
}

async function settled(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
}

describe('an effect', () => {
  test('is sent only after its decision is committed', async () => {
    const { host, log, add, target } = createFixture({
      log: new MemoryMachineLog({ isAutoCommitting: false }),
    })
    await host.partitions.lead(0, log)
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
    const { host, log, add, target, machine, environment } = createFixture({
      isDeleted: async () => isCurrent || null,
    })
    await host.partitions.lead(0, log)
    target.fixedResult = { kind: 'unavailable' }
    await add('a')
    await host.topicDeleted(OUTPUT)
    expect(machine().returned).toEqual([])
    isCurrent = true
    environment.advance(5_000)
    await settled()
    expect(machine().returned).toHaveLength(1)
  })

  test('is not duplicated after a failover', async () => {
    const first = createFixture()
    await first.host.partitions.lead(0, first.log)
    await first.add('a')
    await first.add('a')
    await settled()
    first.host.close()
    const second = createFixture({ log: first.log, target: first.target })
    await second.host.partitions.lead(0, second.log)
    await second.add('a')
    await settled()
    expect(first.target.values).toEqual(['command 1', 'command 2', 'command 3'])
  })

  test('is retried without duplication if its acknowledgement is lost', async () => {
    const { host, log, add, target, environment } = createFixture()
    await host.partitions.lead(0, log)
    target.nextResults.push('append-without-ack')
    await add('a')
    await settled()
    await add('b')
    environment.advance(100)
    await settled()
    expect(target.values).toEqual(['command 1', 'command 1'])
    expect(target.batches.map(({ base }) => base)).toEqual([0, 1])
  })

  test('for a deleted topic is returned to the state machine and does not block later effects', async () => {
    const { host, log, add, target, machine } = createFixture()
    await host.partitions.lead(0, log)
    target.nextResults.push({ kind: 'topic-deleted' })
    await add('a')
    await settled()
    expect(machine().returned.map(({ records }) => String(records[0]!.value))).toEqual(['command 1'])
    await add('b')
    await settled()
    expect(target.values).toEqual(['command 1'])
  })

  test('for a deleted topic is retained until the fallback topic exists', async () => {
    const createdTopics: string[] = []
    class MissingTopicMachine extends WordCount {
      override undeliverable(effect: Effect, context: ServiceContext) {
        const isMissing = createdTopics.length < 2 && String(effect.records[0]!.key) === 'b'
        return isMissing
          ? { events: [], missingTopic: { name: 'letters', actor: undefined } }
          : super.undeliverable(effect, context)
      }
    }
    const lookups = { ...NO_LOOKUPS, createTopic: (name: string) => createdTopics.push(name) }
    const { host, log, add, target, machine, environment } = createFixture({
      Machine: MissingTopicMachine,
      lookups,
    })
    await host.partitions.lead(0, log)
    target.fixedResult = { kind: 'topic-deleted' }
    await Promise.all(['a', 'b', 'c'].map((word) => add(word)))
    await settled()
    const returned = () => machine().returned.map(({ records }) => String(records[0]!.key))
    expect([returned(), createdTopics]).toEqual([['a'], ['letters', 'letters']])
    environment.advance(1_000)
    await settled()
    expect(returned()).toEqual(['a', 'b', 'c'])
  })

  test('blocks only the effects behind it if the undeliverable handler keeps throwing', async () => {
    const { logger, lines } = recordingLogger('error')
    const { host, log, add, target, machine, environment } = createFixture({
      Machine: PoisonedMachine,
      logger,
    })
    await host.partitions.lead(0, log)
    await add('a')
    await settled()
    target.fixedResult = { kind: 'topic-deleted' }
    for (const word of ['lost poison', 'c']) await add(word)
    for (let round = 0; round < 20; round++) {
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

  test('is sent with a new epoch if the target lost its producer state', async () => {
    const { host, log, add, target, environment } = createFixture()
    await host.partitions.lead(0, log)
    await add('a')
    await settled()
    target.loseProducerState()
    await add('a')
    await settled()
    environment.advance(100)
    await settled()
    expect(target.values).toEqual(['command 1', 'command 2'])
    expect(target.batches.at(-1)).toEqual({ base: 0, last: 0, epoch: 1 })
  })
})

describe('a source record', () => {
  const slice = (fromOffset: number, endOffset: number, ...words: string[]) => ({
    source: SOURCE,
    fromOffset,
    endOffset,
    startOffset: 0,
    digest: { records: words.map((word) => ({ word, why: 'record' })) },
  })

  test('is consumed once even if it is delivered repeatedly', async () => {
    const { host, log } = createFixture()
    await host.partitions.lead(0, log)
    await host.input.consume(0, slice(0, 2, 'a', 'a'))
    await host.input.consume(0, slice(0, 2, 'a', 'a'))
    await host.input.consume(0, slice(0, 3, 'a', 'a', 'b'))
    await host.input.consume(0, slice(2, 3, 'b'))
    expect(await host.port.query('a', { word: 'a' })).toEqual({ count: 2 })
    expect(await host.port.query('b', { word: 'b' })).toEqual({ count: 1 })
    expect(await host.input.positionOf(0, SOURCE)).toMatchObject({ offset: 3, missed: 0 })
  })

  test('is processed against the state left by the previous digest', async () => {
    const { host, log, machine } = createFixture()
    await host.partitions.lead(0, log)
    await Promise.all([host.input.consume(0, slice(0, 1, 'a')), host.input.consume(0, slice(1, 3, 'a', 'a'))])
    const replayed = createFixture({ log })
    await replayed.host.partitions.lead(0, log)
    expect(replayed.machine().describe()).toBe(machine().describe())
    expect(await replayed.host.port.query('a', { word: 'a' })).toEqual({ count: 3 })
  })

  test.each(['poison', 'hidden poison'])(
    'blocks only its own source if the state machine throws on it twice (%s)',
    async (word) => {
      const { logger, lines } = recordingLogger('error')
      const { host, log, add, environment } = createFixture({ Machine: PoisonedMachine, logger })
      await host.partitions.lead(0, log)
      await host.input.consume(0, slice(0, 1, 'a'))
      for (let round = 0; round < 2; round++) {
        expect(await host.input.consume(0, slice(1, 3, word, 'a'))).toEqual({ rejected: 'unavailable' })
        environment.advance(1_000)
        await settled()
      }
      expect(lines.filter((line) => line.includes('same input'))).toEqual([
        expect.stringContaining('offset=1'),
      ])
      expect(await host.input.consume(0, slice(0, 3, 'a', word, 'a'))).toMatchObject({ offset: 1 })
      expect(await host.input.consume(0, slice(1, 3, word, 'a'))).toMatchObject({ offset: 1 })
      expect(await add('a')).toEqual({ count: 2 })
    },
  )

  test('blocks only its own source if its events exceed the batch size', async () => {
    const { host, log, add } = createFixture({ batchBytesMax: 20_000 })
    await host.partitions.lead(0, log)
    await host.input.consume(0, slice(0, 1, 'a'))
    const records = slice(1, 3, 'x'.repeat(10_000), 'a')
    for (let round = 0; round < 2; round++) {
      expect(await host.input.consume(0, records)).toEqual({ rejected: 'unavailable' })
      await host.partitions.lead(0, log)
    }
    expect(await host.input.consume(0, records)).toMatchObject({ offset: 1 })
    expect(await add('a')).toEqual({ count: 2 })
  })

  test('is not consumed after a gap, unless the missing records were deleted', async () => {
    const { host, log } = createFixture()
    await host.partitions.lead(0, log)
    await host.input.consume(0, slice(0, 1, 'a'))
    expect(await host.input.consume(0, slice(5, 6, 'a'))).toMatchObject({ offset: 1 })
    const later = { ...slice(5, 6, 'a'), startOffset: 5 }
    expect(await host.input.consume(0, later)).toMatchObject({ offset: 6, missed: 4 })
    expect(await host.port.query('a', { word: 'a' })).toEqual({ count: 2 })
  })

  test('stays consistent with the source position if a crash keeps only some batches', async () => {
    const { host, log } = createFixture({ batchBytesMax: 2_000 })
    await host.partitions.lead(0, log)
    const slices = Array.from({ length: 30 }, (_, offset) => slice(offset, offset + 1, 'a'))
    const positions = await Promise.all(slices.map((one) => host.input.consume(0, one)))
    expect(positions.at(-1)).toMatchObject({ offset: 30 })
    expect(log.batches.length).toBeGreaterThan(2)
    for (let batchCount = 1; batchCount <= log.batches.length; batchCount++) {
      const recovered = createFixture({
        log: new MemoryMachineLog({ batches: log.batches.slice(0, batchCount) }),
      })
      await recovered.host.partitions.lead(0, recovered.log)
      const { count } = (await recovered.host.port.query('a', { word: 'a' })) as WordReply
      expect(await recovered.host.input.positionOf(0, SOURCE)).toMatchObject({ offset: count })
    }
  })
})

test('a timer can produce half a batch of events regardless of the preceding timers', async () => {
  for (let length = 9_000; length < 9_900; length += 10) {
    const { host, log, environment } = createFixture({ batchBytesMax: 20_000 })
    await host.partitions.lead(0, log)
    // The word appears in both the event and the effect.
    const word = 'x'.repeat(length / 2)
    for (let count = 0; count < 3; count++)
      await host.port.submit(word, { kind: 'later', word, dueMs: environment.wallMs() + 10 })
    environment.advance(1_000)
    await settled()
    expect(await host.port.query(word, { word }), `${length} bytes`).toEqual({ count: 3 })
  }
})

test('skips a timer whose command throws twice and keeps serving commands', async () => {
  const { logger, lines } = recordingLogger('error')
  const { host, log, add, environment } = createFixture({ Machine: PoisonedTimerMachine, logger })
  await host.partitions.lead(0, log)
  for (let round = 0; round < 30; round++) {
    environment.advance(1_000)
    await settled()
  }
  expect(lines.filter((line) => line.includes('same input'))).toEqual([
    expect.stringContaining('timer=poison'),
  ])
  expect(lines.filter((line) => line.includes('no such word'))).toHaveLength(2)
  expect(await add('a')).toEqual({ count: 1 })
})

test('skips a wall-clock timer that throws twice, even if its ID changes between instances', async () => {
  let instanceCount = 0
  /** Uses different timer IDs in each instance. */
  class RenumberingMachine extends WordCount {
    readonly #shift: number

    constructor(timerQueue: TimerQueue) {
      const shift = 100 * instanceCount++
      super({ add: (dueMs, id) => timerQueue.add(dueMs, id + shift) })
      this.#shift = shift
    }

    override timerName(id: number) {
      return `the ${id - this.#shift}th`
    }

    override due(id: number, context: ServiceContext) {
      const decision = super.due(id - this.#shift, context)
      if (decision.events.some((event) => 'word' in event && event.word === 'poison'))
        throw new TypeError('no such word')
      return decision
    }
  }
  const { logger, lines } = recordingLogger('error')
  const { host, log, environment } = createFixture({ Machine: RenumberingMachine, logger })
  await host.partitions.lead(0, log)
  for (const word of ['poison', 'a'])
    await host.port.submit(word, { kind: 'later', word, dueMs: environment.wallMs() + 10 })
  for (let round = 0; round < 30; round++) {
    environment.advance(1_000)
    await settled()
  }
  expect(lines.filter((line) => line.includes('same input'))).toEqual([expect.stringContaining('the 0th')])
  expect(await host.port.query('a', { word: 'a' })).toEqual({ count: 1 })
})

test('rejects a deferred command that throws without disabling later deferred commands', async () => {
  const { host, log, add, environment } = createFixture({ Machine: DeferringMachine })
  await host.partitions.lead(0, log)
  for (let round = 0; round < 3; round++) {
    expect(await add('poison')).toEqual({ rejected: 'unavailable' })
    environment.advance(1_000)
    await settled()
  }
  expect(await add('a')).toEqual({ count: 1 })
})

test('pauses timers and commands while the output buffer is full, and resumes when it drains', async () => {
  const target = new FakeTarget()
  target.fixedResult = { kind: 'unavailable' }
  const sizes = { ...DEFAULT_SERVICE_SIZES, outputBytesMax: 1_000, effectBatchBytesMax: 1_000 }
  const { host, log, add, environment, machine } = createFixture({ Machine: TickingMachine, target, sizes })
  await host.partitions.lead(0, log)
  const advance = async (seconds: number) => {
    for (let round = 0; round < seconds * 10; round++) {
      environment.advance(100)
      await settled()
    }
  }
  await advance(5)
  const { count } = machine().query({ word: 'tick' })
  expect(count).toBeLessThan(15)
  expect(await add('a')).toEqual({ rejected: 'overloaded' })
  target.fixedResult = null
  await advance(10)
  expect(machine().query({ word: 'tick' }).count).toBeGreaterThan(count + 30)
  expect(await add('a')).toEqual({ count: 1 })
})

test('retries a due timer with a delay while the log rejects writes', async () => {
  const { host, log, environment } = createFixture()
  await host.partitions.lead(0, log)
  await host.port.submit('a', { kind: 'later', word: 'a', dueMs: environment.wallMs() + 10 })
  log.setRejection('unavailable')
  environment.advance(10)
  let attemptCount = 0
  log.rejection = () => {
    attemptCount++
    return 'unavailable'
  }
  for (let turn = 0; turn < 100; turn++) {
    await settled()
    environment.advance(1)
  }
  expect(attemptCount).toBeLessThan(5)
  log.rejection = () => null
  for (let turn = 0; turn < 100; turn++) {
    await settled()
    environment.advance(10)
  }
  expect(await host.port.query('a', { word: 'a' })).toEqual({ count: 1 })
})

test('a forwarded command is cancelled as its user if the forwarding broker disconnects', async () => {
  const users: (string | null)[] = []
  class Machine extends WordCount {
    override decide(command: WordCommand, requestId: number, context: ServiceContext) {
      users.push(context.principal)
      return super.decide(command, requestId, context)
    }
  }
  const { host, log } = createFixture({ Machine })
  await host.partitions.lead(0, log)
  const command = { kind: 'command', principal: 'ann', command: { kind: 'add', word: 'a', by: 1 } }
  const onClose = (cancel: () => void) => {
    queueMicrotask(cancel)
    return () => {}
  }
  await host.partitions.handleForwarded(0, { command }, { onClose })
  expect(users).toEqual(['ann', 'ann'])
})
