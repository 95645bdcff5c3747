import { expect, it } from 'vitest'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../../src/extensions/webhooks/attempts-topic.ts'
import { textHeader } from '../../../src/protocol/record-fields.ts'
import { DeliveryFixture, FAILED, OK } from './fixture.ts'

const DAY_MS = 86_400_000
const LONG_RETRY = { schedule_ms: [3_600_000] }

/** Tells the service that the records before `offset` have expired, and returns the offset that it needs later. */
async function expire(fixture: DeliveryFixture, offset: number): Promise<number> {
  const { id } = fixture.topics.logsOf('orders')[0]!
  fixture.leader.machine.expire(id, offset)
  await fixture.advance(4)
  return fixture.leader.machine.neededFrom(id)
}

/** Moves the worker's monotonic clock on by a day, without running the timers of that day. */
async function passDay(fixture: DeliveryFixture): Promise<void> {
  await fixture.advance(6)
  const { process } = fixture.leader
  const monotonicMs = process.monotonicMs.bind(process)
  process.monotonicMs = () => monotonicMs() + DAY_MS
}

function recordsOf(fixture: DeliveryFixture, topic: string) {
  const { id } = fixture.topics.logsOf(topic)[0]!
  return fixture.effects.filter(({ target }) => target === id).flatMap(({ records }) => records)
}

function deadLetterOffsets(fixture: DeliveryFixture, id: string): number[] {
  return recordsOf(fixture, 'orders.dlq')
    .map(({ headers }) => Object.fromEntries(headers!.map(({ key, value }) => [key, String(value)])))
    .filter((headers) => headers['webhook-endpoint'] === id)
    .map((headers) => Number(headers['__connect.errors.offset']))
}

const range = (count: number) => Array.from({ length: count }, (_, index) => index)
const webhookOf = ({ leader }: DeliveryFixture, id: string) => leader.machine.store.get(id)!.webhook
const warningsOf = ({ leader }: DeliveryFixture) =>
  [...leader.machine.healthWarnings()].flatMap((item) => (item ? `${item.name} ${item.condition.kind}` : []))

it('dead-letters expired records once and in order, whatever has kept a webhook from delivering them', async () => {
  const fixture = new DeliveryFixture(({ url }) => {
    if (url === 'gone') return { ...FAILED, status: 410 }
    return url === 'healthy' || url === 'lagging' ? OK : { ...FAILED, status: 503 }
  })
  fixture.put('healthy')
  fixture.put('gone')
  fixture.put('paused')
  fixture.put('open', { breaker: {}, retry: LONG_RETRY })
  fixture.put('ordered', { ordering: 'key', retry: LONG_RETRY, max_parked: 50 })
  fixture.put('lagging', { rate_limit: { limit: 1, window: '1h' } })
  await fixture.advance(1)
  fixture.leader.command({ kind: 'pause', id: 'paused' })
  await fixture.advance(1)
  fixture.write(705)
  await fixture.advance(5)
  expect(await expire(fixture, 700)).toBe(700)
  void fixture.leader.failOver()
  await fixture.advance(3)
  expect(await expire(fixture, 700)).toBe(700)
  for (const id of ['gone', 'paused', 'open', 'ordered'])
    expect(deadLetterOffsets(fixture, id), id).toEqual(range(700))
  expect(deadLetterOffsets(fixture, 'lagging')).toEqual(range(700).slice(1))
  expect(deadLetterOffsets(fixture, 'healthy')).toEqual([])
  expect(fixture.requestTimes.get('paused')).toBeUndefined()
  fixture.leader.command({ kind: 'resume', id: 'paused' })
  await fixture.advance(0.5)
  expect(fixture.requestTimes.get('paused')).toHaveLength(5)
})

it('keeps expired records and warns while the dead-letter topic cannot be created', async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.topics.isFull = true
  fixture.put('blocked', { dead_letter: 'failures' })
  fixture.put('other')
  for (const id of ['blocked', 'other']) fixture.leader.command({ kind: 'pause', id })
  fixture.write(600)
  await fixture.advance(1)
  expect(await expire(fixture, 600)).toBe(0)
  expect(deadLetterOffsets(fixture, 'other')).toHaveLength(600)
  expect(warningsOf(fixture)).toEqual(['blocked webhook-dead-letters-blocked'])
  fixture.topics.isFull = false
  expect(await expire(fixture, 600)).toBe(600)
  expect(recordsOf(fixture, 'failures')).toHaveLength(600)
  expect(warningsOf(fixture)).toEqual([])
})

it('misses expired records after a day without its dead-letter topic', async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.topics.isFull = true
  fixture.put('blocked', { dead_letter: 'failures' })
  fixture.leader.command({ kind: 'pause', id: 'blocked' })
  fixture.write(605)
  await fixture.advance(1)
  expect(await expire(fixture, 600)).toBe(0)
  await passDay(fixture)
  expect(await expire(fixture, 600)).toBe(600)
  expect(webhookOf(fixture, 'blocked').missed).toMatchObject({ count: 0, unreadCount: 600 })
})

it.each([
  ['another webhook may read them', 0],
  ['every read is denied', 1],
])(
  'misses expired records after a day without a permission, and copies none if %s',
  async (_, failureRate) => {
    const fixture = new DeliveryFixture(() => FAILED)
    fixture.put('denied', { retry: { schedule_ms: [2 * DAY_MS], jitter: 0 } })
    fixture.write(3)
    await fixture.advance(3)
    const { access } = fixture.leader
    access.denialOf = () => 'no permission'
    access.version++
    await fixture.advance(3)
    fixture.write(7)
    fixture.topics.faults = { ...fixture.topics.faults, failureRate }
    expect(await expire(fixture, 8)).toBe(0)
    expect(warningsOf(fixture)).toEqual(['denied webhook-dead-letters-blocked'])
    await passDay(fixture)
    expect(await expire(fixture, 8)).toBe(8)
    const { count, unreadCount } = webhookOf(fixture, 'denied').missed!
    expect([count + unreadCount, fixture.deadLetterCount]).toEqual([8, 0])

    fixture.topics.faults = { ...fixture.topics.faults, failureRate: 0 }
    access.denialOf = () => null
    access.version++
    await fixture.advance(3)
    expect([fixture.requestTimes.get('denied')!.length, fixture.deadLetterCount]).toEqual([3 + 2, 0])
  },
)

it('needs the unread records of a partition in which a full webhook has no cursor', async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.put('slow', { rate_limit: { limit: 1, window: '1h' } })
  fixture.write(500)
  await fixture.advance(3)
  fixture.topics.grow('orders', 2)
  await fixture.advance(3)
  expect(fixture.leader.machine.neededFrom(fixture.topics.logsOf('orders')[1]!.id)).toBe(0)
})

it('warns, then disables only the webhook whose dead letters are at the limit, and counts what it misses', async () => {
  const fixture = new DeliveryFixture(({ url }) => (url === 'healthy' ? OK : FAILED))
  fixture.topics.deadLetterBytesMax = 1_000_000
  fixture.put('dead', { retry: LONG_RETRY })
  fixture.put('healthy')
  fixture.write(200, 'key', Buffer.alloc(10_000))
  await fixture.advance(3)
  await expire(fixture, 85)
  expect([warningsOf(fixture), webhookOf(fixture, 'dead').pause]).toEqual([
    ['dead webhook-dead-letters-high'],
    null,
  ])
  expect(await expire(fixture, 200)).toBe(200)
  void fixture.leader.failOver()
  await fixture.advance(3)
  const keptCount = fixture.deadLetterCount
  expect(keptCount).toBeGreaterThan(90)
  expect(keptCount).toBeLessThanOrEqual(100)
  expect(webhookOf(fixture, 'dead')).toMatchObject({
    pause: { reason: 'dead_letters_full' },
    missed: { count: 200 - keptCount, firstMs: 0, lastMs: 0, unreadCount: 0 },
  })
  const events = recordsOf(fixture, WEBHOOK_ATTEMPTS_TOPIC).map(({ value }) => JSON.parse(String(value)))
  const missed = events.filter(({ type }) => type === 'missed')
  expect([missed[0].offset, missed.at(-1).last_offset]).toEqual([keptCount, 199])
  expect(warningsOf(fixture)).toEqual(['dead webhook-dead-letters-full'])
  expect([webhookOf(fixture, 'healthy').pause, fixture.requestTimes.get('healthy')!.length]).toEqual([
    null,
    200,
  ])

  await fixture.advance(30)
  expect(warningsOf(fixture)).toHaveLength(1)
  fixture.topics.pendingAgeMs = 0
  await fixture.advance(6)
  expect(warningsOf(fixture)).toEqual([])
})

it.each([
  [1, 'failing'],
  [2, 'dead_letters_full'],
])('at feature level %i, rejected records disable a webhook at the limit as %s', async (level, reason) => {
  const fixture = new DeliveryFixture(() => ({ ...FAILED, status: 400 }))
  fixture.leader.featureLevel = level
  fixture.topics.deadLetterBytesMax = 10_000
  fixture.put('rejecting', { retry: { schedule_ms: [] } })
  fixture.write(20, 'key', Buffer.alloc(1_000))
  await fixture.advance(1)
  expect(webhookOf(fixture, 'rejecting').pause?.reason).toBe(reason)
})

it("limits a tenant's dead letters in all, without affecting another tenant of the topic", async () => {
  const fixture = new DeliveryFixture(() => OK)
  fixture.topics.deadLetterBytesMax = 100_000
  const ids = [...range(10).map((index) => `a${index}`), 'b0']
  for (const id of ids) {
    fixture.put(id, { tenant: id[0]! })
    fixture.leader.command({ kind: 'pause', id })
  }
  await fixture.advance(1)
  for (let round = 1; round <= 7; round++) {
    for (const tenant of ['a', 'b'])
      fixture.write(1, 'key', Buffer.alloc(10_000), [textHeader('tenant', tenant)])
    expect(await expire(fixture, 2 * round)).toBe(2 * round)
  }
  expect(deadLetterOffsets(fixture, 'b0')).toEqual([1, 3, 5, 7, 9, 11, 13])
  expect(webhookOf(fixture, 'b0').missed).toBeUndefined()
  expect(deadLetterOffsets(fixture, 'a0')).toEqual([0, 2, 4, 6])
  expect(webhookOf(fixture, 'a0').missed?.count).toBe(3)
})

it('shows the pending retries of a topic as missed if the topic is removed from the webhook', async () => {
  const fixture = new DeliveryFixture(() => FAILED)
  fixture.put('shop', { retry: LONG_RETRY, ordering: 'none' })
  await fixture.advance(1)
  fixture.write(3)
  await fixture.advance(4)
  expect(webhookOf(fixture, 'shop').missed).toBeUndefined()
  fixture.put('shop', { retry: LONG_RETRY, ordering: 'none', topics: ['refunds'] })
  await fixture.advance(4)
  expect(webhookOf(fixture, 'shop').missed).toMatchObject({ unreadCount: 3 })
})
