import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { FoundRecord, SystemNow } from '../../machine/system/system-machine.ts'
import { encodeBatch, RecordCursor } from '../../protocol/records.ts'
import { COPIES_TOPIC, CopiesDigest } from './copied-record.ts'
import { type DelayedEvent, delayedCodec } from './delayed-event.ts'
import { ENDED } from './delayed-metrics.ts'
import { COPIES_MAX } from './long-waits.ts'
import { DelayedMachine } from './machine.ts'
import { ENDED_MAX } from './room.ts'

const ROOM = { topicId: 'waiting room id ' as Uuid, partition: 3 }
const TARGET = { topicId: 'the target of it' as Uuid, partition: 1 }
const NEXT_PAGE = { room: ROOM, startOffset: 0, fromOffset: 0, countMax: 100 }

/** A machine, and the moments that it waits for. */
function begun() {
  const moments: [dueMs: number, id: number][] = []
  const machine = new DelayedMachine({ add: (...moment) => void moments.push(moment) })
  const wait = (rows: readonly number[], ids: readonly (number | string)[] = []) => {
    const part = { kind: 'waiting', room: ROOM, topic: 'orders.delay', rows, ids } as const
    for (const event of machine.takeDigest([part], systemNow())) machine.apply(event)
  }
  const due = (index: number, now: SystemNow, record?: FoundRecord | null) => {
    const decision = machine.due(moments[index]![1], now, record)
    for (const event of decision.events) machine.apply(event)
    return decision
  }
  return { machine, moments, wait, due }
}

const positionsOf: SystemNow['positionsOf'] = () => ({ topicId: ROOM.topicId, offsets: [] })

function foundRecord(offset: number, delayedTarget: string | null = 'orders'): FoundRecord {
  const record = { offset, timestamp: 5, key: Buffer.from('k'), value: Buffer.from('v'), headers: [] }
  return { ...record, source: ROOM, topic: 'orders.delay', config: { isCounted: false, delayedTarget } }
}

function waitingIn(machine: DelayedMachine) {
  return machine.answer(NEXT_PAGE)
}

/** Whether a record waits under a name. The answer is in the log in any case: whoever has been replaced as the leader may not know better. */
function isThere(machine: DelayedMachine, name: string): boolean {
  const { events, replies } = machine.decide({ room: ROOM, name }, 1, systemNow())
  expect(events).toHaveLength(1)
  const { reply } = replies![0]!
  return 'isCancelled' in reply && reply.isCancelled
}

describe('a machine of delayed records', () => {
  it('asks for the record of a moment, and delivers it once', () => {
    const { machine, moments, wait, due } = begun()
    wait([7, 1_000, 9, 500])
    expect(moments.map(([dueMs]) => dueMs)).toEqual([1_000, 500])
    expect(machine.recordFor(moments[1]![1])).toEqual({ source: ROOM, offset: 9, topicId: ROOM.topicId })
    const { effects } = due(1, systemNow(501, TARGET), foundRecord(9))
    expect(effects).toMatchObject([{ target: TARGET, records: [{ key: Buffer.from('k') }] }])
    expect(machine.recordFor(moments[1]![1])).toBeNull()
    expect(due(1, systemNow(502, TARGET), foundRecord(9))).toEqual({ events: [] })
    expect(machine.neededFrom(ROOM, 0)).toBe(7)
  })

  it('calls a moment the same where its rooms come in another order', () => {
    const other = { kind: 'waiting', room: TARGET, topic: 'other', rows: [7, 1_000], ids: [] } as const
    const [one, another] = [begun(), begun()]
    one.machine.apply(other)
    for (const { wait } of [one, another]) wait([7, 1_000])
    another.machine.apply(other)
    const namesOf = ({ machine, moments }: typeof one) => moments.map(([, id]) => machine.nameOf(id))
    expect(namesOf(one)).toEqual(namesOf(another).toReversed())
    expect(new Set(namesOf(one)).size).toBe(2)
  })

  it('waits on where the clock has stepped back', () => {
    const { moments, wait, due } = begun()
    wait([7, 1_000])
    expect(due(0, systemNow(999, TARGET), foundRecord(7))).toEqual({ events: [] })
    expect(moments[1]).toEqual(moments[0])
  })

  it('takes the newest record of a name, and takes one back by it', () => {
    const { machine, wait } = begun()
    wait([1, 1_000, 2, 1_000], [1, 'tea', 2, 'cake'])
    wait([5, 3_000], [5, 'tea', 6, 'cake'])
    expect(waitingIn(machine)).toEqual({ count: 1, records: [{ name: 'tea', offset: 5, dueMs: 3_000 }] })
    const { events, replies } = machine.decide({ room: ROOM, name: 'tea' }, 4, systemNow())
    expect(replies).toEqual([{ ticket: 4, reply: { isCancelled: true } }])
    for (const event of events) machine.apply(event)
    expect(waitingIn(machine)).toEqual({ count: 0, records: [] })
    expect(machine.decide({ room: ROOM, name: 'tea' }, 5, systemNow()).replies).toMatchObject([
      { reply: { isCancelled: false } },
    ])
  })

  it('takes a record without a name back by its place', () => {
    const { machine, wait } = begun()
    wait([1, 1_000, 2, 1_000])
    for (const name of ['3-7', '2-1', '3-01', 'x', '3']) expect(isThere(machine, name)).toBe(false)
    expect(machine.decide({ room: ROOM, name: '3-2' }, 1, systemNow()).events).toEqual([
      { kind: 'ended', room: ROOM, offset: 2 },
    ])
  })

  it('forgets what was deleted, by itself or with its topic', () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000, 2, 1_000, 3, 1_000])
    expect(machine.answer({ ...NEXT_PAGE, startOffset: 2 })).toMatchObject({ count: 2 })
    for (const event of machine.deletedBefore(ROOM, 2, false)) machine.apply(event)
    expect(waitingIn(machine)).toMatchObject({ count: 2 })
    due(1, systemNow(1_000, TARGET), null)
    expect(waitingIn(machine)).toMatchObject({ count: 1 })
    for (const event of machine.topicGone(ROOM.topicId)) machine.apply(event)
    expect(waitingIn(machine)).toMatchObject({ count: 0 })
  })

  it('forgets very many that were deleted a part at a time, with their names', () => {
    const { machine, wait } = begun()
    const offsets = Array.from({ length: 2 * ENDED_MAX + 1 }, (_, offset) => offset)
    wait(
      offsets.flatMap((offset) => [offset, 1_000]),
      offsets.flatMap((offset) => [offset, `name ${offset}`]),
    )
    const left: unknown[] = []
    for (let steps = 0; steps < 3; steps++) {
      for (const event of machine.deletedBefore(ROOM, 2 * ENDED_MAX, false)) machine.apply(event)
      left.push(machine.answer({ ...NEXT_PAGE, countMax: 1 }))
    }
    const first = (offset: number) => ({ records: [{ name: `name ${offset}`, offset }] })
    expect(left).toMatchObject([first(ENDED_MAX), first(2 * ENDED_MAX), first(2 * ENDED_MAX)])
    expect(isThere(machine, 'name 0')).toBe(false)
  })

  it('goes on however many waiting rooms come and go', () => {
    const { machine, moments } = begun()
    for (let count = 0; count <= 2 ** 17; count++) {
      const room = { ...ROOM, partition: count }
      machine.apply({ kind: 'waiting', room, topic: 'orders.delay', rows: [7, 1_000], ids: [] })
      if (count > 0) machine.apply({ kind: 'gone', room })
    }
    const [first, last] = [moments[0]![1], moments.at(-1)![1]]
    expect(Number.isSafeInteger(last)).toBe(true)
    expect(machine.recordFor(first)).toMatchObject({ source: { partition: 0 }, offset: 7 })
    expect(machine.recordFor(last)).toBeNull()
  })

  it('tells nothing more of a waiting room that is deleted', () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000])
    due(0, systemNow(1_000, TARGET), foundRecord(1))
    expect([...machine.samples(ENDED)]).toMatchObject([{ labels: { topic: 'orders.delay' }, value: 1 }])
    for (const event of machine.topicGone(ROOM.topicId)) machine.apply(event)
    expect([...machine.samples(ENDED)]).toEqual([])
  })

  it('has a topic made for what it can not deliver, and sends it there with the reason', () => {
    const { machine, moments, wait, due } = begun()
    wait([1, 1_000])
    expect(due(0, systemNow(1_000), foundRecord(1))).toEqual({
      events: [],
      missingTopic: { name: 'orders.delay.dlq' },
    })
    expect(moments).toHaveLength(2)
    const now = systemNow(1_500)
    const isThere = {
      ...now,
      routeOf: (topic: string) => (topic === 'orders' ? 'no-topic' : TARGET),
    } as SystemNow
    const { effects } = due(1, isThere, foundRecord(1))
    const headers = effects![0]!.records[0]!.headers!.map(({ key, value }) => [key, String(value)])
    expect(Object.fromEntries(headers)).toEqual({
      '__connect.errors.topic': 'orders.delay',
      '__connect.errors.partition': '3',
      '__connect.errors.offset': '1',
      '__connect.errors.exception.message': "the delayed record's target topic orders does not exist",
    })
    expect(waitingIn(machine)).toMatchObject({ count: 0 })
  })

  it('leaves a record owed that was delivered to a topic which is gone, until there is one for it', () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000])
    const { effects } = due(0, systemNow(1_000, TARGET), foundRecord(1))
    const now = systemNow(1_100)
    const routeOf = (topic: string) => (topic === 'orders.delay' ? ROOM : 'no-topic')
    expect(machine.undeliverable(effects![0]!, { ...now, routeOf, positionsOf } as SystemNow)).toEqual({
      events: [],
      missingTopic: { name: 'orders.delay.dlq' },
    })
    expect(machine.undeliverable(effects![0]!, { ...systemNow(1_200, TARGET), positionsOf })).toMatchObject({
      events: [],
      effects: [{ target: TARGET }],
    })
  })
})

describe('a dead letter whose topic is deleted before it is there', () => {
  it('goes to the next one of that name, as it was', () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000])
    const letters = {
      ...systemNow(1_000),
      positionsOf,
      routeOf: (topic: string) => (topic === 'gone' ? 'no-topic' : TARGET),
    }
    const former = [{ key: 'scheduled-in', value: Buffer.from('another/0/8') }]
    const { effects } = due(0, letters as SystemNow, { ...foundRecord(1, 'gone'), headers: former })
    const again = machine.undeliverable(effects![0]!, letters as SystemNow)
    expect(again).toEqual({ events: [], effects })
  })
})

describe('a record for which there can be no topic of dead letters', () => {
  const at = (wallMs: number) => {
    const routeOf = (topic: string) => (topic === 'orders.delay' ? ROOM : 'no-topic')
    return { ...systemNow(wallMs), monotonicMs: wallMs, routeOf, positionsOf } as SystemNow
  }

  it('is tried again and again, and seldom after a minute', () => {
    const { moments, wait, due } = begun()
    wait([1, 1_000])
    for (const [index, wallMs] of [1_000, 60_999, 61_000].entries()) due(index, at(wallMs), foundRecord(1))
    expect(moments.slice(1).map(([dueMs]) => dueMs)).toEqual([1_500, 61_499, 661_000])
  })

  it('goes back to its waiting room after a minute where it was on its way to a topic that is gone', () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000], [1, 'tea'])
    const { effects } = due(0, systemNow(1_000, TARGET), foundRecord(1))
    for (const wallMs of [2_000, 61_999])
      expect(machine.undeliverable(effects![0]!, at(wallMs))).toHaveProperty('missingTopic')
    expect(machine.undeliverable(effects![0]!, at(62_000))).toEqual({
      events: [],
      effects: [{ target: ROOM, records: [{ key: Buffer.from('k'), value: Buffer.from('v'), headers: [] }] }],
    })
  })

  it("cannot name another user's delay topic in its headers when it comes back a second time", () => {
    const { machine, wait, due } = begun()
    wait([1, 1_000])
    const forged = { topic: 'payments.delay', partition: '0', offset: '0', 'exception.message': '' }
    const headers = Object.entries(forged).map(([name, text]) => ({
      key: `__connect.errors.${name}`,
      value: Buffer.from(text),
    }))
    const { effects } = due(0, systemNow(1_000, TARGET), { ...foundRecord(1), headers })
    machine.undeliverable(effects![0]!, at(2_000))
    const returned = machine.undeliverable(effects![0]!, at(62_000)).effects![0]!
    // The record's own delay topic is deleted too, before the record is written there.
    const now = { ...systemNow(62_000, TARGET), positionsOf: () => positionsOf('orders.delay') }
    expect(machine.undeliverable(returned, now)).toEqual({ events: [] })
  })
})

describe('a record that waits for long', () => {
  const COPIES = { topicId: 'topic of copies ' as Uuid, partition: 2 }

  /** A machine that is told of a room whose first record is all that waits of a hundred. */
  function crowded(rows: readonly number[] = [0, 9_000]) {
    const { machine, moments, wait, due } = begun()
    wait(rows)
    machine.makeRoom(ROOM, 0, 100, systemNow(50))
    return { machine, moments, due }
  }

  it('is copied where it is little that holds back much, and not where it is much', () => {
    expect(crowded().moments).toHaveLength(2)
    const many = Array.from({ length: 30 }, (_, offset) => [offset, 9_000]).flat()
    expect(crowded(many).moments).toHaveLength(30)
  })

  it('is copied once where retention comes again before that is over, and very many in several passes', () => {
    const rows = Array.from({ length: COPIES_MAX + 1 }, (_, index) => [10 * index, 9_000]).flat()
    const { machine, moments } = crowded(rows)
    const pass = (wallMs: number) => {
      const before = moments.length
      machine.makeRoom(ROOM, 0, 10 * rows.length, systemNow(wallMs))
      return moments.length - before
    }
    expect([pass(100), pass(101), pass(1_000_000)]).toEqual([COPIES_MAX, 0, COPIES_MAX])
  })

  it('is read where its copy is from then on, and delivered as if from where it was', () => {
    const { machine, moments, due } = crowded()
    expect(machine.recordFor(moments[1]![1])).toMatchObject({ source: ROOM, offset: 0 })
    const own = { key: 'copy-of', value: Buffer.from('a header of its own') }
    const { events, effects } = due(1, systemNow(50, COPIES), { ...foundRecord(0), headers: [own] })
    expect(events).toEqual([])
    const batch = encodeBatch({ baseOffset: 7, records: effects![0]!.records })
    const digest = new CopiesDigest(COPIES)
    const cursor = new RecordCursor(batch)
    while (cursor.next()) digest.add(cursor)
    expect(digest.partOf(3)).toBeUndefined()
    for (const event of machine.takeDigest(digest.partOf(2)!, systemNow())) machine.apply(event)
    expect([machine.neededFrom(ROOM, 0), machine.neededFrom(COPIES, 0)]).toEqual([
      Number.POSITIVE_INFINITY,
      7,
    ])
    expect(machine.recordFor(moments[0]![1])).toMatchObject({ source: COPIES, offset: 7 })
    expect(machine.answer({ ...NEXT_PAGE, startOffset: 100 })).toMatchObject({ records: [{ name: '3-0' }] })
    machine.makeRoom(COPIES, 0, 100, systemNow(60))
    expect(moments[2]![1]).toBe(moments[1]![1])
    const copied = { source: COPIES, topic: COPIES_TOPIC, headers: effects![0]!.records[0]!.headers! }
    const copy = { ...foundRecord(7), ...copied }
    const headers = due(0, systemNow(9_000, TARGET), copy).effects![0]!.records[0]!.headers!
    expect(headers[0]).toEqual(own)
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

it('what waits is the same wherever the log begins anew', () => {
  const other = { ...ROOM, partition: 4 }
  const waiting = (
    rows: readonly number[],
    ids: readonly (number | string)[] = [],
    room = ROOM,
  ): DelayedEvent => {
    return { kind: 'waiting', room, topic: 'orders.delay', rows, ids }
  }
  const events: DelayedEvent[] = [
    waiting([1, 10, 2, 20, 5, 5], [2, 'tea']),
    waiting([1, 7], [], other),
    { kind: 'ended', room: ROOM, offset: 1 },
    waiting([6, 20, 8, 2 ** 41], [6, 'tea', 8, 'cake']),
    { kind: 'copied', room: ROOM, copies: { id: TARGET, offsets: [5, 3, 6, 4] } },
    waiting([], [9, 'cake']),
    { kind: 'copied', room: ROOM, copies: { id: TARGET, offsets: [6, 9] } },
    { kind: 'deleted', room: ROOM, offset: 6 },
    { kind: 'taken-back', room: ROOM, offset: 6 },
    waiting([12, 30], [12, 'tea']),
    { kind: 'gone', room: other },
    { kind: 'ended', room: ROOM, offset: 12 },
  ]
  const said = events.map((event) => {
    const { key, value } = delayedCodec.encode(event)
    return delayedCodec.decode(key, value)!
  })
  expect(said).toEqual(events)
  const begin = () => new DelayedMachine({ add: () => {} })
  const look = (machine: DelayedMachine) =>
    [ROOM, other].map((room) => [
      machine.answer({ ...NEXT_PAGE, room }),
      machine.neededFrom(room, 0),
      machine.neededFrom(TARGET, 0),
    ])
  expectCheckpointLaw<DelayedEvent, DelayedMachine>(begin, said, look)
})
