import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { encodeBatch, RecordCursor } from '../../../protocol/records.ts'
import type { FoundRecord, ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { DELAYED_COPIES_TOPIC } from '../manifest.ts'
import { DELAYED_COMPLETED_METRIC } from '../metrics.ts'
import { DelayQueueRegistry, REMOVAL_BATCH_MAX } from './delay-queue.ts'
import { type DelayedEvent, delayedCodec } from './delayed-event.ts'
import { DelayedMachine } from './delayed-machine.ts'
import { COPIES_PER_PASS_MAX } from './record-relocator.ts'
import { CopiesDigest } from './relocated-record.ts'

const QUEUE = { topicId: 'waiting room id ' as Uuid, partition: 3 }
const TARGET = { topicId: 'the target of it' as Uuid, partition: 1 }
const NEXT_PAGE = { queue: QUEUE, startOffset: 0, fromOffset: 0, countMax: 100 }

/** Creates a state machine and records the timers that it sets. */
function createFixture() {
  const timers: [dueMs: number, id: number][] = []
  const machine = new DelayedMachine({ add: (...timer) => void timers.push(timer) })
  const enqueue = (rows: readonly number[], ids: readonly (number | string)[] = []) => {
    const part = { kind: 'pending', queue: QUEUE, topic: 'orders.delay', rows, scheduleIds: ids } as const
    for (const event of machine.consumeDigest([part], fakeServiceContext()).events) machine.apply(event)
  }
  const fireTimer = (index: number, context: ServiceContext, record?: FoundRecord | null) => {
    const decision = machine.due(timers[index]![1], context, record)
    for (const event of decision.events) machine.apply(event)
    return decision
  }
  return { machine, timers, enqueue, fireTimer }
}

const topicIdOf = () => QUEUE.topicId

function foundRecord(offset: number, delayedTarget: string | null = 'orders'): FoundRecord {
  const record = {
    offset,
    leaderEpoch: 1,
    timestamp: 5,
    key: Buffer.from('k'),
    value: Buffer.from('v'),
    headers: [],
  }
  return {
    ...record,
    source: QUEUE,
    topic: 'orders.delay',
    config: { sourceValues: delayedTarget === null ? {} : { 'delayed.target': delayedTarget } },
  }
}

function listPending(machine: DelayedMachine) {
  return machine.query(NEXT_PAGE)
}

it('lists the records that are due first, and sorts a long queue once, in steps', () => {
  const { machine, enqueue } = createFixture()
  enqueue(Array.from({ length: 20_003 }, (_, offset) => [offset, 20_000 - Math.floor(offset / 2)]).flat())
  const query = { ...NEXT_PAGE, countMax: 3, first: { dueMs: 10_000, offset: 20_001 } }
  expect(machine.query(query)).toEqual({ count: 20_003, records: [], nextOffset: 0 })
  expect(machine.query(query)).toMatchObject({
    records: [{ name: '3-20001', offset: 20_001, dueMs: 10_000 }, { offset: 19_998 }, { offset: 19_999 }],
    nextOffset: null,
  })
  // Deliveries keep the order, so each further page takes one query.
  for (let offset = 0; offset < 20_000; offset += 1_000)
    machine.apply({ kind: 'completed', queue: QUEUE, offset })
  expect(machine.query({ ...query, first: { dueMs: 19_999, offset: 0 } })).toMatchObject({
    records: [{ offset: 2 }, { offset: 3 }, { offset: 1 }],
    nextOffset: null,
  })
  // A broker of the previous release pages by offset.
  expect(machine.query({ ...NEXT_PAGE, fromOffset: 1, countMax: 3 })).toMatchObject({
    records: [{ offset: 1 }, { offset: 2 }, { offset: 3 }],
  })
})

/**
 * Checks whether a record with this name is pending. Also asserts that the cancellation always writes an
 * event, so that a deposed leader cannot reply from stale state.
 */
function exists(machine: DelayedMachine, name: string): boolean {
  const { events, replies } = machine.decide({ queue: QUEUE, name }, 1, fakeServiceContext())
  expect(events).toHaveLength(1)
  const { reply } = replies![0]!
  return 'isCancelled' in reply && reply.isCancelled
}

describe('DelayedMachine', () => {
  it('looks up the record for a due timer and delivers it once', () => {
    const { machine, timers, enqueue, fireTimer } = createFixture()
    enqueue([7, 1_000, 9, 500])
    expect(timers.map(([dueMs]) => dueMs)).toEqual([1_000, 500])
    expect(machine.recordFor(timers[1]![1])).toEqual({ source: QUEUE, offset: 9, topicId: QUEUE.topicId })
    const { effects } = fireTimer(1, fakeServiceContext(501, TARGET), foundRecord(9))
    expect(effects).toMatchObject([{ target: TARGET, records: [{ key: Buffer.from('k') }] }])
    expect(machine.recordFor(timers[1]![1])).toBeNull()
    expect(fireTimer(1, fakeServiceContext(502, TARGET), foundRecord(9))).toEqual({ events: [] })
    expect(machine.neededFrom(QUEUE, 0)).toBe(7)
  })

  it('postpones a partition above the limit until another one has no pending records', () => {
    const machine = new DelayedMachine({ add() {} }, undefined, new DelayQueueRegistry(2))
    const pendingIn = (partition: number) =>
      ({
        kind: 'pending',
        queue: { ...QUEUE, partition },
        topic: 'later',
        rows: [7, 1_000],
        scheduleIds: [],
      }) as const
    const fullPartitions = () => [1, 2, 3].filter((partition) => machine.isFull([pendingIn(partition)], null))
    for (const partition of [1, 2]) machine.apply(pendingIn(partition))
    expect(fullPartitions()).toEqual([3])
    machine.apply({ kind: 'completed', queue: pendingIn(2).queue, offset: 7 })
    expect(fullPartitions()).toEqual([])
    machine.apply(pendingIn(3))
    expect(fullPartitions()).toEqual([2])
    expect(listPending(machine)).toMatchObject({ count: 1 })
  })

  it('names timers independently of the order in which delay queues are created', () => {
    const other = {
      kind: 'pending',
      queue: TARGET,
      topic: 'other',
      rows: [7, 1_000],
      scheduleIds: [],
    } as const
    const one = createFixture()
    const another = createFixture()
    one.machine.apply(other)
    for (const { enqueue } of [one, another]) enqueue([7, 1_000])
    another.machine.apply(other)
    const namesOf = ({ machine, timers }: typeof one) => timers.map(([, id]) => machine.timerName(id))
    expect(namesOf(one)).toEqual(namesOf(another).toReversed())
    expect(new Set(namesOf(one)).size).toBe(2)
  })

  it('reschedules a timer if the clock was set back', () => {
    const { timers, enqueue, fireTimer } = createFixture()
    enqueue([7, 1_000])
    expect(fireTimer(0, fakeServiceContext(999, TARGET), foundRecord(7))).toEqual({ events: [] })
    expect(timers[1]).toEqual(timers[0])
  })

  it('keeps only the newest record with a given name, and cancels it by name', () => {
    const { machine, enqueue } = createFixture()
    enqueue([1, 1_000, 2, 1_000], [1, 'tea', 2, 'cake'])
    enqueue([5, 3_000], [5, 'tea', 6, 'cake'])
    expect(listPending(machine)).toEqual({ count: 1, records: [{ name: 'tea', offset: 5, dueMs: 3_000 }] })
    const { events, replies } = machine.decide({ queue: QUEUE, name: 'tea' }, 4, fakeServiceContext())
    expect(replies).toEqual([{ requestId: 4, reply: { isCancelled: true } }])
    for (const event of events) machine.apply(event)
    expect(listPending(machine)).toEqual({ count: 0, records: [] })
    expect(machine.decide({ queue: QUEUE, name: 'tea' }, 5, fakeServiceContext()).replies).toMatchObject([
      { reply: { isCancelled: false } },
    ])
  })

  it('cancels an unnamed record by partition and offset', () => {
    const { machine, enqueue } = createFixture()
    enqueue([1, 1_000, 2, 1_000])
    for (const name of ['3-7', '2-1', '3-01', 'x', '3']) expect(exists(machine, name)).toBe(false)
    expect(machine.decide({ queue: QUEUE, name: '3-2' }, 1, fakeServiceContext()).events).toEqual([
      { kind: 'completed', queue: QUEUE, offset: 2 },
    ])
  })

  it('drops pending records when they or their topic are deleted', () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000, 2, 1_000, 3, 1_000])
    expect(machine.query({ ...NEXT_PAGE, startOffset: 2 })).toMatchObject({ count: 2 })
    for (const event of machine.deletedBefore(QUEUE, 2, false)) machine.apply(event)
    expect(listPending(machine)).toMatchObject({ count: 2 })
    fireTimer(1, fakeServiceContext(1_000, TARGET), null)
    expect(listPending(machine)).toMatchObject({ count: 1 })
    for (const event of machine.topicDeleted(QUEUE.topicId)) machine.apply(event)
    expect(listPending(machine)).toMatchObject({ count: 0 })
  })

  it('drops many deleted records and their names incrementally', () => {
    const { machine, enqueue } = createFixture()
    const offsets = Array.from({ length: 2 * REMOVAL_BATCH_MAX + 1 }, (_, offset) => offset)
    enqueue(
      offsets.flatMap((offset) => [offset, 1_000]),
      offsets.flatMap((offset) => [offset, `name ${offset}`]),
    )
    const left: unknown[] = []
    for (let steps = 0; steps < 3; steps++) {
      for (const event of machine.deletedBefore(QUEUE, 2 * REMOVAL_BATCH_MAX, false)) machine.apply(event)
      left.push(machine.query({ ...NEXT_PAGE, countMax: 1 }))
    }
    const first = (offset: number) => ({ records: [{ name: `name ${offset}`, offset }] })
    expect(left).toMatchObject([
      first(REMOVAL_BATCH_MAX),
      first(2 * REMOVAL_BATCH_MAX),
      first(2 * REMOVAL_BATCH_MAX),
    ])
    expect(exists(machine, 'name 0')).toBe(false)
  })

  it('does not run out of timer IDs as delay queues are created and deleted', () => {
    const { machine, timers } = createFixture()
    for (let count = 0; count <= 2 ** 17; count++) {
      const queue = { ...QUEUE, partition: count }
      machine.apply({ kind: 'pending', queue, topic: 'orders.delay', rows: [7, 1_000], scheduleIds: [] })
      if (count > 0) machine.apply({ kind: 'topic-deleted', queue })
    }
    const first = timers[0]![1]
    const last = timers.at(-1)![1]
    expect(Number.isSafeInteger(last)).toBe(true)
    expect(machine.recordFor(first)).toMatchObject({ source: { partition: 0 }, offset: 7 })
    expect(machine.recordFor(last)).toBeNull()
  })

  it('removes the metrics of a deleted delay topic', () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    fireTimer(0, fakeServiceContext(1_000, TARGET), foundRecord(1))
    expect([...machine.samples(DELAYED_COMPLETED_METRIC)]).toMatchObject([
      { labels: { topic: 'orders.delay' }, value: 1 },
    ])
    for (const event of machine.topicDeleted(QUEUE.topicId)) machine.apply(event)
    expect([...machine.samples(DELAYED_COMPLETED_METRIC)]).toEqual([])
  })

  it('creates the dead-letter topic and sends an undeliverable record there with the reason', () => {
    const { machine, timers, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    expect(fireTimer(0, fakeServiceContext(1_000), foundRecord(1))).toEqual({
      events: [],
      missingTopic: { name: 'orders.delay.dlq' },
    })
    expect(timers).toHaveLength(2)
    const context = fakeServiceContext(1_500)
    const exists = {
      ...context,
      routeOf: (topic: string) => (topic === 'orders' ? 'no-topic' : TARGET),
    } as ServiceContext
    const { effects } = fireTimer(1, exists, foundRecord(1))
    const headers = effects![0]!.records[0]!.headers!.map(({ key, value }) => [key, String(value)])
    expect(Object.fromEntries(headers)).toEqual({
      '__connect.errors.topic': 'orders.delay',
      '__connect.errors.partition': '3',
      '__connect.errors.offset': '1',
      '__connect.errors.exception.message': "the delayed record's target topic orders does not exist",
    })
    expect(listPending(machine)).toMatchObject({ count: 0 })
  })

  it('keeps an in-flight record whose target was deleted until a destination exists', () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    const { effects } = fireTimer(0, fakeServiceContext(1_000, TARGET), foundRecord(1))
    const context = fakeServiceContext(1_100)
    const routeOf = (topic: string) => (topic === 'orders.delay' ? QUEUE : 'no-topic')
    expect(machine.undeliverable(effects![0]!, { ...context, routeOf, topicIdOf } as ServiceContext)).toEqual(
      {
        events: [],
        missingTopic: { name: 'orders.delay.dlq' },
      },
    )
    expect(
      machine.undeliverable(effects![0]!, { ...fakeServiceContext(1_200, TARGET), topicIdOf }),
    ).toMatchObject({
      events: [],
      effects: [{ target: TARGET }],
    })
  })
})

describe('an in-flight dead letter whose topic is deleted', () => {
  it('is sent unchanged to the recreated topic', () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    const context = {
      ...fakeServiceContext(1_000),
      topicIdOf,
      routeOf: (topic: string) => (topic === 'gone' ? 'no-topic' : TARGET),
    }
    const former = [{ key: 'scheduled-in', value: Buffer.from('another/0/8') }]
    const { effects } = fireTimer(0, context as ServiceContext, {
      ...foundRecord(1, 'gone'),
      headers: former,
    })
    const retried = machine.undeliverable(effects![0]!, context as ServiceContext)
    expect(retried).toEqual({ events: [], effects })
  })
})

describe('a record whose dead-letter topic cannot be created', () => {
  const at = (wallMs: number) => {
    const routeOf = (topic: string) => (topic === 'orders.delay' ? QUEUE : 'no-topic')
    return { ...fakeServiceContext(wallMs), monotonicMs: wallMs, routeOf, topicIdOf } as ServiceContext
  }

  it('is retried, with a longer backoff after one minute', () => {
    const { timers, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    for (const [index, wallMs] of [1_000, 60_999, 61_000].entries())
      fireTimer(index, at(wallMs), foundRecord(1))
    expect(timers.slice(1).map(([dueMs]) => dueMs)).toEqual([1_500, 61_499, 661_000])
  })

  it('returns to its delay topic after one minute if its target was deleted during delivery', () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000], [1, 'tea'])
    const { effects } = fireTimer(0, fakeServiceContext(1_000, TARGET), foundRecord(1))
    for (const wallMs of [2_000, 61_999])
      expect(machine.undeliverable(effects![0]!, at(wallMs))).toHaveProperty('missingTopic')
    expect(machine.undeliverable(effects![0]!, at(62_000))).toEqual({
      events: [],
      effects: [
        {
          target: QUEUE,
          records: [
            {
              key: Buffer.from('k'),
              value: Buffer.from('v'),
              headers: [{ key: 'deliver-after', value: Buffer.from('0') }],
            },
          ],
        },
      ],
    })
  })

  it("cannot reach another user's delay topic through forged headers when it is returned twice", () => {
    const { machine, enqueue, fireTimer } = createFixture()
    enqueue([1, 1_000])
    const forged = { topic: 'payments.delay', partition: '0', offset: '0', 'exception.message': '' }
    const headers = Object.entries(forged).map(([name, text]) => ({
      key: `__connect.errors.${name}`,
      value: Buffer.from(text),
    }))
    const { effects } = fireTimer(0, fakeServiceContext(1_000, TARGET), { ...foundRecord(1), headers })
    machine.undeliverable(effects![0]!, at(2_000))
    const returned = machine.undeliverable(effects![0]!, at(62_000)).effects![0]!
    // The record's own delay topic is deleted too, before the record is written there.
    const context = { ...fakeServiceContext(62_000, TARGET), topicIdOf }
    expect(machine.undeliverable(returned, context)).toEqual({ events: [] })
  })
})

describe('a record with a long delay', () => {
  const COPIES = { topicId: 'topic of copies ' as Uuid, partition: 2 }

  /**
   * Creates a fixture in which retention tries to delete 100 records. By default, only the first is pending.
   */
  function afterRetention(rows: readonly number[] = [0, 9_000]) {
    const { machine, timers, enqueue, fireTimer } = createFixture()
    enqueue(rows)
    machine.relocateRecords(QUEUE, 0, 100, fakeServiceContext(50))
    return { machine, timers, fireTimer }
  }

  it('is copied only if few pending records block the deletion of many', () => {
    expect(afterRetention().timers).toHaveLength(2)
    const many = Array.from({ length: 30 }, (_, offset) => [offset, 9_000]).flat()
    expect(afterRetention(many).timers).toHaveLength(30)
  })

  it('is copied once if retention runs again meanwhile, with a limit on copies per pass', () => {
    const rows = Array.from({ length: COPIES_PER_PASS_MAX + 1 }, (_, index) => [10 * index, 9_000]).flat()
    const { machine, timers } = afterRetention(rows)
    const runRetention = (wallMs: number) => {
      const before = timers.length
      machine.relocateRecords(QUEUE, 0, 10 * rows.length, fakeServiceContext(wallMs))
      return timers.length - before
    }
    expect([runRetention(100), runRetention(101), runRetention(1_000_000)]).toEqual([
      COPIES_PER_PASS_MAX,
      0,
      COPIES_PER_PASS_MAX,
    ])
  })

  it('is read from its copy and delivered with its original position', () => {
    const { machine, timers, fireTimer } = afterRetention()
    expect(machine.recordFor(timers[1]![1])).toMatchObject({ source: QUEUE, offset: 0 })
    const userHeader = { key: 'copy-of', value: Buffer.from('a header of its own') }
    const { events, effects } = fireTimer(1, fakeServiceContext(50, COPIES), {
      ...foundRecord(0),
      headers: [userHeader],
    })
    expect(events).toEqual([])
    const batch = encodeBatch({ baseOffset: 7, records: effects![0]!.records })
    const digest = new CopiesDigest(COPIES)
    const cursor = new RecordCursor(batch)
    while (cursor.next()) digest.add(cursor)
    expect(digest.partOf(3)).toBeUndefined()
    for (const event of machine.consumeDigest(digest.partOf(2)!, fakeServiceContext()).events)
      machine.apply(event)
    expect([machine.neededFrom(QUEUE, 0), machine.neededFrom(COPIES, 0)]).toEqual([
      Number.POSITIVE_INFINITY,
      7,
    ])
    expect(machine.recordFor(timers[0]![1])).toMatchObject({ source: COPIES, offset: 7 })
    expect(machine.query({ ...NEXT_PAGE, startOffset: 100 })).toMatchObject({ records: [{ name: '3-0' }] })
    machine.relocateRecords(COPIES, 0, 100, fakeServiceContext(60))
    expect(timers[2]![1]).toBe(timers[1]![1])
    const copied = { source: COPIES, topic: DELAYED_COPIES_TOPIC, headers: effects![0]!.records[0]!.headers! }
    const copy = { ...foundRecord(7), ...copied }
    const headers = fireTimer(0, fakeServiceContext(9_000, TARGET), copy).effects![0]!.records[0]!.headers!
    expect(headers[0]).toEqual(userHeader)
    expect(headers.slice(1).map(({ key }) => key)).toEqual([
      'schedule-id',
      'scheduled-for',
      'scheduled-in',
      'fired-at',
    ])
    expect(String(headers[3]!.value)).toBe('orders.delay/3/0')
    expect(machine.neededFrom(COPIES, 0)).toBe(Number.POSITIVE_INFINITY)
  })
})

it('restores the same pending records from a checkpoint taken at any point', () => {
  const other = { ...QUEUE, partition: 4 }
  const waiting = (
    rows: readonly number[],
    ids: readonly (number | string)[] = [],
    queue = QUEUE,
  ): DelayedEvent => {
    return { kind: 'pending', queue, topic: 'orders.delay', rows, scheduleIds: ids }
  }
  const events: DelayedEvent[] = [
    waiting([1, 10, 2, 20, 5, 5], [2, 'tea']),
    waiting([1, 7], [], other),
    { kind: 'completed', queue: QUEUE, offset: 1 },
    waiting([6, 20, 8, 2 ** 41], [6, 'tea', 8, 'cake']),
    { kind: 'copied', queue: QUEUE, copies: { id: TARGET, offsets: [5, 3, 6, 4] } },
    waiting([], [9, 'cake']),
    { kind: 'copied', queue: QUEUE, copies: { id: TARGET, offsets: [6, 9] } },
    { kind: 'deleted', queue: QUEUE, offset: 6 },
    { kind: 'purged', queue: QUEUE, offset: 6 },
    waiting([12, 30], [12, 'tea']),
    { kind: 'topic-deleted', queue: other },
    { kind: 'completed', queue: QUEUE, offset: 12 },
  ]
  const decoded = events.map((event) => {
    const { key, value } = delayedCodec.encode(event)
    return delayedCodec.decode(key, value)!
  })
  expect(decoded).toEqual(events)
  const createMachine = () => new DelayedMachine({ add: () => {} })
  const observe = (machine: DelayedMachine) =>
    [QUEUE, other].map((queue) => [
      machine.query({ ...NEXT_PAGE, queue }),
      machine.neededFrom(queue, 0),
      machine.neededFrom(TARGET, 0),
    ])
  expectCheckpointEquivalence<DelayedEvent, DelayedMachine>(createMachine, decoded, observe)
})

it("does not apply a deleted delay topic's dead-letter backoff to a new topic with its name", () => {
  const { machine, timers, enqueue, fireTimer } = createFixture()
  enqueue([1, 1_000])
  fireTimer(0, { ...fakeServiceContext(1_000), monotonicMs: 0 }, foundRecord(1))
  machine.apply({ kind: 'topic-deleted', queue: QUEUE })
  enqueue([1, 100_000])
  fireTimer(2, { ...fakeServiceContext(100_000), monotonicMs: 99_000 }, foundRecord(1))
  expect(timers[3]![0]).toBe(100_500)
})
