import { describe, expect, it } from 'vitest'
import type { SentAnswer } from '../../src/base/http-sender.ts'
import type { Definition } from '../../src/extensions/webhooks/definition.ts'
import { FAILED, OK, Rig } from './rig.ts'
import { simulate } from './simulation.ts'

describe('a record that fails', () => {
  it('is sent again after 1, 2, 4, 8 and 16 s, and is a dead letter then', async () => {
    const rig = new Rig(() => FAILED)
    rig.put('a')
    rig.write()
    await rig.pass(60)
    expect(rig.times.get('a')).toEqual([0, 1, 3, 7, 15, 31])
    const { id } = rig.topics.logsOf('orders.dlq')[0]!
    expect(rig.effects.filter(({ target }) => target === id)).toHaveLength(1)
  })

  it('goes on with its attempts where another broker does', async () => {
    const rig = new Rig(() => FAILED)
    rig.put('a')
    rig.write()
    await rig.pass(2)
    await Promise.all([rig.led.leadAnew(), rig.pass(1.1)])
    await rig.pass(60)
    expect(rig.times.get('a')).toHaveLength(6)
  })

  it('has others of its key wait, and no others', async () => {
    const rig = new Rig((_request, count) => (count < 3 ? FAILED : OK))
    rig.put('a', { ordering: 'key' })
    rig.put('b')
    rig.write(3)
    await rig.pass(60)
    expect(rig.times.get('a')).toEqual([0, 1, 3, 3, 3])
    expect(rig.times.get('b')).toEqual([0, 0, 0, 1, 1])
  })
})

it('a webhook that is made again gets everything, also where the former one of its name had it', async () => {
  const rig = new Rig(({ url }, count) => (url === 'later' && count <= 3 ? null : OK))
  rig.put('a')
  rig.write(3)
  await rig.pass(0.01)
  rig.led.command({ kind: 'delete', id: 'a' })
  rig.put('a', { url: 'later' })
  await rig.pass(0.1)
  await Promise.all([rig.led.leadAnew(), rig.pass(5)])
  expect(rig.times.get('a')).toHaveLength(3)
  expect(rig.times.get('later')).toHaveLength(6)
})

it('nothing is kept of a topic that no webhook has any more', async () => {
  const rig = new Rig(() => OK)
  rig.put('a')
  rig.put('b')
  rig.write()
  await rig.pass(5)
  const { id } = rig.topics.logsOf('orders')[0]!
  rig.led.command({ kind: 'delete', id: 'a' })
  await rig.pass(1)
  expect(rig.led.machine.book.seenOf(id)).toBe(1)
  rig.led.command({ kind: 'delete', id: 'b' })
  await rig.pass(1)
  expect(rig.led.machine.book.seenOf(id)).toBeUndefined()
  rig.put('c', { url: 'new' })
  rig.write()
  await rig.pass(1)
  expect(rig.times.get('new')).toHaveLength(2)
})

it('a webhook goes on from where it was where its next leader hears of the topic late', async () => {
  const rig = new Rig(() => OK)
  rig.put('a')
  await rig.pass(0.6)
  rig.write(3)
  await rig.pass(0.2)
  const known = rig.topics.byName.get('orders')!
  rig.topics.byName.delete('orders')
  rig.topics.isStale = true
  await Promise.all([rig.led.leadAnew(), rig.pass(70)])
  rig.topics.byName.set('orders', known)
  rig.topics.isStale = false
  rig.write()
  await rig.pass(5)
  expect(rig.times.get('a')).toHaveLength(4)
})

it('a webhook goes on where a topic is deleted while a record of it is read again', async () => {
  const rig = new Rig((_request, count) => (count === 1 ? FAILED : OK))
  rig.put('a', { concurrency: 1 })
  await rig.pass(0.3)
  rig.write()
  await rig.pass(0.8)
  rig.topics.byName.delete('orders')
  await rig.pass(2)
  rig.topics.make('orders', 1)
  rig.write()
  await rig.pass(5)
  expect(rig.times.get('a')).toHaveLength(2)
})

it('the pace of a webhook stays when something else is changed', async () => {
  const rig = new Rig(() => OK)
  const limit = { rate_limit: { algorithm: 'sliding_log', limit: 1, window: '10s' } } as const
  rig.put('a', limit)
  rig.write(4)
  await rig.pass(15)
  rig.put('a', { ...limit, description: 'changed' })
  await rig.pass(30)
  expect(rig.times.get('a')).toEqual([0, 10, 20, 30])
})

it.each([
  ['1m', 'used up', 5],
  ['1d', 'new', 6],
])(
  'a webhook may use its whole limit for %s when it is new; where another broker goes on with it, that is %s',
  async (window, _what, count) => {
    const rig = new Rig(() => OK)
    rig.put('a', { rate_limit: { algorithm: 'sliding_log', limit: 5, window } })
    rig.write(5)
    await rig.pass(1)
    expect(rig.times.get('a')).toHaveLength(5)
    await Promise.all([rig.led.leadAnew(), rig.pass(10)])
    rig.write()
    await rig.pass(30)
    expect(rig.times.get('a')).toHaveLength(count)
  },
)

it.each<[string, (count: number) => SentAnswer | null, Partial<Definition>]>([
  ['has asked for quiet', () => ({ status: 429, headers: { 'retry-after': '80000' }, body: '' }), {}],
  ['is left alone', () => FAILED, { breaker: { min_requests: 1, open_ms: 3_600_000 } }],
  // The request is over when the webhook has its new URL.
  ['has failed for too long', () => null, { disable_after_ms: 0 }],
])('what a receiver gets does not depend on the one before it, which %s', async (_, answer, more) => {
  const rig = new Rig(({ url }, count) => (url === 'former' ? answer(count) : OK))
  rig.put('a', { url: 'former', ...more })
  rig.write()
  await rig.pass(1)
  rig.put('a', { url: 'next', ...more })
  await rig.pass(20)
  expect(rig.times.get('former')).toHaveLength(1)
  expect(rig.times.get('next')).toHaveLength(1)
})

it('a receiver that wants fewer requests gets fewer, also where it says to wait for no time', async () => {
  const rig = new Rig(() => ({ status: 429, headers: { 'retry-after': '0' }, body: '' }))
  rig.put('a')
  rig.write()
  await rig.pass(4.5)
  expect(rig.times.get('a')).toEqual([0, 1, 3])
})

it('a receiver that is gone is not asked again, also where nobody can note that for a while', async () => {
  const rig = new Rig(() => ({ status: 410, headers: {}, body: '' }))
  rig.put('a')
  rig.led.refusal = 'overloaded'
  rig.write()
  await rig.pass(30)
  rig.led.refusal = null
  await rig.pass(30)
  expect(rig.times.get('a')).toEqual([0])
  rig.led.command({ kind: 'resume', id: 'a' })
  await rig.pass(30)
  expect(rig.times.get('a')).toEqual([0, 60])
})

it('no more keys are given up than there has to be room for', async () => {
  const rig = new Rig(() => FAILED)
  rig.put('a', { ordering: 'key', parked_max: 12, when_parked_full: 'dead_letter' })
  for (const key of [
    'one',
    'two',
    'three',
    'one',
    'one',
    'one',
    'one',
    'two',
    'two',
    'two',
    'three',
    'three',
  ])
    rig.write(1, key)
  await rig.pass(0.5)
  for (let count = 0; count < 4; count++) rig.write(1, `more ${count}`)
  await rig.pass(0.2)
  const { id } = rig.topics.logsOf('orders.dlq')[0]!
  const letters = rig.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(letters.map(({ key }) => String(key))).toEqual(Array.from({ length: 5 }, () => 'one'))
})

it('a webhook that hangs holds up nobody', async () => {
  const rig = new Rig(({ url }) => (url === 'hanging' ? null : OK))
  rig.put('hanging', { parked_max: 1 })
  rig.put('well')
  for (let second = 0; second < 30; second++) {
    rig.write(20)
    await rig.pass(1)
    expect(rig.times.get('well')).toHaveLength(20 * (second + 1))
  }
})

it('no more is given up than there is room for while a topic for dead letters can not be made', async () => {
  const rig = new Rig(() => FAILED)
  rig.topics.byName.delete('orders.dlq')
  rig.topics.isFull = true
  rig.put('a', { retry: { schedule_ms: [] }, parked_max: 10 })
  rig.write(1_000)
  await rig.pass(100)
  // So many were about to be sent when the first ones failed.
  expect(rig.times.get('a')!.length).toBeLessThanOrEqual(210)
  rig.topics.isFull = false
  await rig.pass(100)
  expect(rig.times.get('a')).toHaveLength(1_000)
})

it('dead letters wait while their topic has filled its share of the outbox, and other webhooks continue', async () => {
  const rig = new Rig(() => FAILED)
  const { topicId } = rig.topics.logsOf('orders.dlq')[0]!.id
  const letterCount = () =>
    rig.effects.filter(({ target }) => target.topicId === topicId).flatMap(({ records }) => records).length
  rig.led.saturatedTopics.add(topicId)
  rig.topics.make('other.dlq', 1)
  rig.put('a', { retry: { schedule_ms: [] } })
  rig.put('b', { retry: { schedule_ms: [] }, dead_letter: 'other.dlq' })
  rig.write(5)
  await rig.pass(5)
  const other = rig.topics.logsOf('other.dlq')[0]!.id
  expect(rig.effects.filter(({ target }) => target === other).flatMap(({ records }) => records)).toHaveLength(
    5,
  )
  expect(letterCount()).toBe(0)
  rig.led.saturatedTopics.clear()
  await rig.pass(5)
  expect(letterCount()).toBe(5)
})

it('what comes while nothing is committed fits in one decision, however long the answers are', async () => {
  const rig = new Rig(() => ({ ...FAILED, body: '\u0001'.repeat(1_024) }))
  for (let index = 0; index < 10; index++) rig.put(`${index}`, { concurrency: 1_000 })
  rig.write()
  await rig.pass(0.01)
  rig.led.isStalled = true
  rig.write(1_500)
  await rig.pass(4)
  rig.led.isStalled = false
  await rig.pass(0.5)
  expect(rig.led.decisionBytesMax).toBeGreaterThan(1_000_000)
  expect(rig.led.decisionBytesMax).toBeLessThan(8_000_000)
})

it('what many webhooks have parked is noted some at a time', async () => {
  const rig = new Rig(() => null)
  for (let index = 0; index < 60; index++) rig.put(`${index}`, { ordering: 'partition' })
  rig.write(10_300)
  await rig.pass(10)
  expect(rig.led.decisionBytesMax).toBeGreaterThan(1_000_000)
  expect(rig.led.decisionBytesMax).toBeLessThan(2_500_000)
  expect(rig.led.machine.book.seenOf(rig.topics.logsOf('orders')[0]!.id)).toBeGreaterThan(10_000)
})

it('a record that is given up fits in a decision, or stays where it is', async () => {
  const rig = new Rig(() => FAILED)
  rig.put('a', { retry: { schedule_ms: [] }, body: 'as_is' })
  for (const megabytes of [5, 1, 5, 7, 1, 50]) rig.write(1, 'key', Buffer.alloc(megabytes * 1_000_000))
  await rig.pass(10)
  expect(rig.led.decisionBytesMax).toBeLessThan(7_000_000)
  const { id } = rig.topics.logsOf('orders.dlq')[0]!
  const letters = rig.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(letters.map(({ value }) => value!.length / 1_000_000)).toEqual([5, 1, 5, 1])
  const tried = rig.effects.flatMap(({ records }) => records).filter(({ key }) => String(key) === 'a')
  expect(tried).toHaveLength(6)
})

it('every record is delivered or given up, in order and once, whatever fails', async () => {
  for (let seed = 1; seed <= 20; seed++)
    await expect(
      simulate(seed, 100),
      `npm run deliveries -- --seeds 1 --seed ${seed}`,
    ).resolves.toBeUndefined()
})

it('a key is given up also where all that wait for it came before it had failed', async () => {
  const rig = new Rig(() => FAILED)
  const retry = { schedule_ms: [1_000_000] }
  rig.put('a', { ordering: 'key', parked_max: 12, when_parked_full: 'dead_letter', retry })
  for (let count = 0; count < 15; count++) rig.write(1, count % 3 === 1 ? 'two' : 'one')
  await rig.pass(2)
  const { id } = rig.topics.logsOf('orders.dlq')[0]!
  const letters = rig.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(letters.map(({ key }) => String(key))).toEqual(Array.from({ length: 10 }, () => 'one'))
})
