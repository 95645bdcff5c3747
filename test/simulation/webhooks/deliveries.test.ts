import { describe, expect, it } from 'vitest'
import type { OutboundResponse } from '../../../src/base/http-sender.ts'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { DeliveryFixture, FAILED, OK } from './fixture.ts'
import { simulate } from './simulation.ts'

describe('a failing record', () => {
  it('is retried after 1, 2, 4, 8 and 16 s, then dead-lettered', async () => {
    const fixture = new DeliveryFixture(() => FAILED)
    fixture.put('a')
    fixture.write()
    await fixture.advance(60)
    expect(fixture.requestTimes.get('a')).toEqual([0, 1, 3, 7, 15, 31])
    const { id } = fixture.topics.logsOf('orders.dlq')[0]!
    expect(fixture.effects.filter(({ target }) => target === id)).toHaveLength(1)
  })

  it('keeps its attempt count across a failover', async () => {
    const fixture = new DeliveryFixture(() => FAILED)
    fixture.put('a')
    fixture.write()
    await fixture.advance(2)
    await Promise.all([fixture.leader.failOver(), fixture.advance(1.1)])
    await fixture.advance(60)
    expect(fixture.requestTimes.get('a')).toHaveLength(6)
  })

  it('blocks later records only in a webhook with key ordering', async () => {
    const fixture = new DeliveryFixture((_request, count) => (count < 3 ? FAILED : OK))
    fixture.put('a', { ordering: 'key' })
    fixture.put('b')
    fixture.write(3)
    await fixture.advance(60)
    expect(fixture.requestTimes.get('a')).toEqual([0, 1, 3, 3, 3])
    expect(fixture.requestTimes.get('b')).toEqual([0, 0, 0, 1, 1])
  })
})

it('a recreated webhook does not inherit the progress of the deleted one', async () => {
  const fixture = new DeliveryFixture(({ url }, count) => (url === 'later' && count <= 3 ? null : OK))
  fixture.put('a')
  fixture.write(3)
  await fixture.advance(0.01)
  fixture.leader.command({ kind: 'delete', id: 'a' })
  fixture.put('a', { url: 'later' })
  await fixture.advance(0.1)
  await Promise.all([fixture.leader.failOver(), fixture.advance(5)])
  expect(fixture.requestTimes.get('a')).toHaveLength(3)
  expect(fixture.requestTimes.get('later')).toHaveLength(6)
})

it('frees the retry slots of a deleted topic', async () => {
  const fixture = new DeliveryFixture(() => ({ ...FAILED, headers: { 'retry-after': '3600' } }))
  fixture.put('a', { max_parked: 1, when_parked_full: 'wait' })
  fixture.write()
  await fixture.advance(1)
  fixture.topics.create('orders', 1)
  fixture.write()
  await fixture.advance(60)
  expect(fixture.requestTimes.get('a')).toHaveLength(2)
})

it('deletes the progress of a topic when its last webhook is deleted', async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.put('a')
  fixture.put('b')
  fixture.write()
  await fixture.advance(5)
  const { id } = fixture.topics.logsOf('orders')[0]!
  fixture.leader.command({ kind: 'delete', id: 'a' })
  await fixture.advance(1)
  expect(fixture.leader.machine.store.sharedOffsetOf(id)).toBe(1)
  fixture.leader.command({ kind: 'delete', id: 'b' })
  await fixture.advance(1)
  expect(fixture.leader.machine.store.sharedOffsetOf(id)).toBeUndefined()
  fixture.put('c', { url: 'new' })
  fixture.write()
  await fixture.advance(1)
  expect(fixture.requestTimes.get('new')).toHaveLength(2)
})

it('keeps the position of a webhook if the new leader has stale topic metadata', async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.put('a')
  await fixture.advance(0.6)
  fixture.write(3)
  await fixture.advance(0.2)
  const topic = fixture.topics.byName.get('orders')!
  fixture.topics.byName.delete('orders')
  fixture.topics.isStale = true
  await Promise.all([fixture.leader.failOver(), fixture.advance(70)])
  fixture.topics.byName.set('orders', topic)
  fixture.topics.isStale = false
  fixture.write()
  await fixture.advance(5)
  expect(fixture.requestTimes.get('a')).toHaveLength(4)
})

it('continues delivery if a topic is deleted while a record is reloaded for a retry', async () => {
  const fixture = new DeliveryFixture((_request, count) => (count === 1 ? FAILED : OK))
  fixture.put('a', { concurrency: 1 })
  await fixture.advance(0.3)
  fixture.write()
  await fixture.advance(0.8)
  fixture.topics.byName.delete('orders')
  await fixture.advance(2)
  fixture.topics.create('orders', 1)
  fixture.write()
  await fixture.advance(5)
  expect(fixture.requestTimes.get('a')).toHaveLength(2)
})

it('keeps rate limit usage when an unrelated setting changes', async () => {
  const fixture = new DeliveryFixture(() => OK)
  const limit = { rate_limit: { algorithm: 'sliding_log', limit: 1, window: '10s' } } as const
  fixture.put('a', limit)
  fixture.write(4)
  await fixture.advance(15)
  fixture.put('a', { ...limit, description: 'changed' })
  await fixture.advance(30)
  expect(fixture.requestTimes.get('a')).toEqual([0, 10, 20, 30])
})

it.each([
  ['1m', 'exhausted', 5],
  ['1d', 'reset', 6],
])(
  'a new webhook can use its full rate limit per %s, and after a failover the limit is %s',
  async (window, _what, count) => {
    const fixture = new DeliveryFixture(() => OK)
    fixture.put('a', { rate_limit: { algorithm: 'sliding_log', limit: 5, window } })
    fixture.write(5)
    await fixture.advance(1)
    expect(fixture.requestTimes.get('a')).toHaveLength(5)
    await Promise.all([fixture.leader.failOver(), fixture.advance(10)])
    fixture.write()
    await fixture.advance(30)
    expect(fixture.requestTimes.get('a')).toHaveLength(count)
  },
)

it.each<[string, (count: number) => OutboundResponse | null, Partial<WebhookDefinition>]>([
  ['sent a long Retry-After', () => ({ status: 429, headers: { 'retry-after': '80000' }, body: '' }), {}],
  ['opened the circuit breaker', () => FAILED, { breaker: { min_requests: 1, open_ms: 3_600_000 } }],
  // The request times out after the URL has changed.
  ['failed for longer than disable_after_ms', () => null, { disable_after_ms: 0 }],
])('delivers to a new URL although the previous receiver %s', async (_, respond, overrides) => {
  const fixture = new DeliveryFixture(({ url }, count) => (url === 'former' ? respond(count) : OK))
  fixture.put('a', { url: 'former', ...overrides })
  fixture.write()
  await fixture.advance(1)
  fixture.put('a', { url: 'next', ...overrides })
  await fixture.advance(20)
  expect(fixture.requestTimes.get('former')).toHaveLength(1)
  expect(fixture.requestTimes.get('next')).toHaveLength(1)
})

it('backs off after a 429 with Retry-After: 0', async () => {
  const fixture = new DeliveryFixture(() => ({ status: 429, headers: { 'retry-after': '0' }, body: '' }))
  fixture.put('a')
  fixture.write()
  await fixture.advance(4.5)
  expect(fixture.requestTimes.get('a')).toEqual([0, 1, 3])
})

it('stops sending after a 410, even while the pause cannot be committed', async () => {
  const fixture = new DeliveryFixture(() => ({ status: 410, headers: {}, body: '' }))
  fixture.put('a')
  fixture.leader.rejection = 'overloaded'
  fixture.write()
  await fixture.advance(30)
  fixture.leader.rejection = null
  await fixture.advance(30)
  expect(fixture.requestTimes.get('a')).toEqual([0])
  fixture.leader.command({ kind: 'resume', id: 'a' })
  await fixture.advance(30)
  expect(fixture.requestTimes.get('a')).toEqual([0, 60])
})

it('dead-letters only as many keys as needed to stay within max_parked', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  fixture.put('a', { ordering: 'key', max_parked: 12, when_parked_full: 'dead_letter' })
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
    fixture.write(1, key)
  await fixture.advance(0.5)
  for (let count = 0; count < 4; count++) fixture.write(1, `more ${count}`)
  await fixture.advance(0.2)
  const { id } = fixture.topics.logsOf('orders.dlq')[0]!
  const deadLetters = fixture.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(deadLetters.map(({ key }) => String(key))).toEqual(Array.from({ length: 5 }, () => 'one'))
})

it('a hanging receiver does not delay other webhooks', async () => {
  const fixture = new DeliveryFixture(({ url }) => (url === 'hanging' ? null : OK))
  fixture.put('hanging', { max_parked: 1 })
  fixture.put('well')
  for (let second = 0; second < 30; second++) {
    fixture.write(20)
    await fixture.advance(1)
    expect(fixture.requestTimes.get('well')).toHaveLength(20 * (second + 1))
  }
})

it('limits pending dead letters while the dead letter topic cannot be created', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  fixture.topics.byName.delete('orders.dlq')
  fixture.topics.isFull = true
  fixture.put('a', { retry: { schedule_ms: [] }, max_parked: 10 })
  fixture.write(1_000)
  await fixture.advance(100)
  // This many records were already queued when the first ones failed.
  expect(fixture.requestTimes.get('a')!.length).toBeLessThanOrEqual(210)
  fixture.topics.isFull = false
  await fixture.advance(100)
  expect(fixture.requestTimes.get('a')).toHaveLength(1_000)
})

it('dead letters wait while their topic has filled its share of the output buffer, and other webhooks continue', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  const { topicId } = fixture.topics.logsOf('orders.dlq')[0]!.id
  const letterCount = () =>
    fixture.effects.filter(({ target }) => target.topicId === topicId).flatMap(({ records }) => records)
      .length
  fixture.leader.saturatedTopics.add(topicId)
  fixture.topics.create('other.dlq', 1)
  fixture.put('a', { retry: { schedule_ms: [] } })
  fixture.put('b', { retry: { schedule_ms: [] }, dead_letter: 'other.dlq' })
  fixture.write(5)
  await fixture.advance(5)
  const other = fixture.topics.logsOf('other.dlq')[0]!.id
  expect(
    fixture.effects.filter(({ target }) => target === other).flatMap(({ records }) => records),
  ).toHaveLength(5)
  expect(letterCount()).toBe(0)
  fixture.leader.saturatedTopics.clear()
  await fixture.advance(5)
  expect(letterCount()).toBe(5)
})

it('limits the decision size after stalled commits, even with long response bodies', async () => {
  const fixture = new DeliveryFixture(() => ({ ...FAILED, body: '\u0001'.repeat(1_024) }))
  for (let index = 0; index < 10; index++) fixture.put(`${index}`, { concurrency: 1_000 })
  fixture.write()
  await fixture.advance(0.01)
  fixture.leader.isStalled = true
  fixture.write(1_500)
  await fixture.advance(4)
  fixture.leader.isStalled = false
  await fixture.advance(0.5)
  expect(fixture.leader.decisionBytesMax).toBeGreaterThan(1_000_000)
  expect(fixture.leader.decisionBytesMax).toBeLessThan(8_000_000)
})

it('commits the parked records of many webhooks in several batches', async () => {
  const fixture = new DeliveryFixture(() => null)
  for (let index = 0; index < 60; index++) fixture.put(`${index}`, { ordering: 'partition' })
  fixture.write(10_300)
  await fixture.advance(10)
  expect(fixture.leader.decisionBytesMax).toBeGreaterThan(1_000_000)
  expect(fixture.leader.decisionBytesMax).toBeLessThan(2_500_000)
  expect(fixture.leader.machine.store.sharedOffsetOf(fixture.topics.logsOf('orders')[0]!.id)).toBeGreaterThan(
    10_000,
  )
})

it('does not copy a record to the dead letter topic if it is too large for one decision', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  fixture.put('a', { retry: { schedule_ms: [] }, body: 'as_is' })
  for (const megabytes of [5, 1, 5, 7, 1, 50]) fixture.write(1, 'key', Buffer.alloc(megabytes * 1_000_000))
  await fixture.advance(10)
  expect(fixture.leader.decisionBytesMax).toBeLessThan(7_000_000)
  const { id } = fixture.topics.logsOf('orders.dlq')[0]!
  const deadLetters = fixture.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(deadLetters.map(({ value }) => value!.length / 1_000_000)).toEqual([5, 1, 5, 1])
  const attempts = fixture.effects.flatMap(({ records }) => records).filter(({ key }) => String(key) === 'a')
  const types = attempts.map(({ value }) => JSON.parse(String(value)).type)
  expect(types.toSorted()).toEqual([...Array(6).fill('attempt'), 'missed'])
})

it('delivers or dead-letters every record once and in order under random faults', async () => {
  for (let seed = 1; seed <= sized(6, 20); seed++)
    await expect(
      simulate(seed, 100),
      `npm run harness -- webhooks --runs 1 --seed ${seed}`,
    ).resolves.toBeUndefined()
})

it('dead-letters a key whose waiting records all arrived before its first failure', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  const retry = { schedule_ms: [1_000_000] }
  fixture.put('a', { ordering: 'key', max_parked: 12, when_parked_full: 'dead_letter', retry })
  for (let count = 0; count < 15; count++) fixture.write(1, count % 3 === 1 ? 'two' : 'one')
  await fixture.advance(2)
  const { id } = fixture.topics.logsOf('orders.dlq')[0]!
  const deadLetters = fixture.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
  expect(deadLetters.map(({ key }) => String(key))).toEqual(Array.from({ length: 10 }, () => 'one'))
})
