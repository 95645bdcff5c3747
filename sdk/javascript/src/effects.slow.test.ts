import { createHash } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { createClient, FakeMillrace, InvalidRequestError, Millrace } from './node-client.ts'

let broker: MemoryBroker
let real: Millrace
beforeAll(async () => {
  broker = await MemoryBroker.withServices(
    ...[counterService, jobService, lockService, rateLimiterService, scheduler].map((service) =>
      service.clone(),
    ),
  )
  real = new Millrace(broker.httpUrl)
  for (const queue of ['a', 'b']) await real.queues.set(queue)
  await real.limits.set('a', { limit: 5, window: '1h' })
})
afterAll(async () => {
  await real.close()
  await broker.stop()
})

const EVENT = { tenant: 7, type: 'paid', payload: 1 }
const LONG = 'x'.repeat(300)
const withEach = (first: unknown[], lasts: unknown[]) => lasts.map((last) => [...first, last])

const WRONG_ARGUMENTS: Record<string, unknown[][]> = {
  'jobs.enqueue': [
    ['', 1],
    [undefined, 1],
    [LONG, 1],
    ...withEach(
      ['a'],
      [new Map(), () => {}, 'x'.repeat(2 ** 26), JSON.parse('['.repeat(129) + ']'.repeat(129))],
    ),
    ...withEach(
      ['a', 1],
      [
        5,
        { priority: 256 },
        { priority: '1' },
        { delayMs: '1' },
        { delayMs: Number.POSITIVE_INFINITY },
        { delayMs: Number.NaN },
        { runAt: new Date(Number.NaN) },
        { runAt: 1_800_000_000_000 },
        { runAt: '2020-01-01T00:00:00' },
        { runAt: '2020-13-01T00:00:00Z' },
        { runAt: '9999-01-01T00:00:00Z' },
        { runAt: new Date(0), delayMs: 1 },
        { name: '' },
        { name: 'a\n' },
        { group: 2 ** 53 },
        { group: '\ud800' },
        { deduplicationId: LONG },
        { debounce: true },
        { retry: 3 },
        { retry: { attempts: 0 } },
        { dependsOn: 'a' },
        { dependsOn: ['#0'] },
        { idempotencyKey: '' },
        { idempotencyKey: {} },
      ],
    ),
  ],
  'jobs.enqueueMany': withEach(
    ['a'],
    [[1], [{ payload: 1, dependsOn: ['#0'] }], Array(1001).fill({ payload: 1 })],
  ),
  'counters.increment': [
    ['a b', 'a'],
    ['a'],
    ['a', ''],
    ['a', 0.5],
    ...withEach(['a', 'a'], [0.5, 2 ** 53, 2n ** 63n, 'x', null, { idempotencyKey: 1 }]),
  ],
  'counters.get': [
    ['a b', 'a'],
    ['a', '\n'],
  ],
  'records.publish': [
    ['a b', 1],
    ['a'],
    ['a', new Map()],
    ...withEach(['a', 1], [{ key: {} }, { headers: [] }, { headers: { a: true } }]),
  ],
  'webhooks.send': [{ tenant: 0.5 }, { type: '' }, { id: 'a.b' }, { id: '' }, { topic: 'a b' }].map(
    (change) => [{ ...EVENT, ...change }],
  ),
  'limits.check': [
    [],
    ['a b'],
    ['a', LONG],
    ['a', {}],
    ...withEach(['a', 'a'], [{ cost: -1 }, { domain: 'a b' }]),
  ],
  'limits.checkDescriptor': [[{ 'a b': 'a' }], [{ a: true }], ['a']],
  'limits.block': [
    ['a', 'a', 'long'],
    ['a', 'a'],
  ],
  'limits.set': withEach(
    ['b'],
    [undefined, {}, { limit: 1, window: '1 minute' }, { limit: 1, algorithm: 'x' }],
  ),
  'locks.acquire': [['a b'], ['a', { ttlMs: 1 }]],
  'queues.set': [['a b'], ['a', { concurrency: 0 }]],
  'schedules.set': [['a', { pattern: '@daily' }]],
}

it.each(Object.entries(WRONG_ARGUMENTS))(
  '%s rejects the same arguments with a broker, the fake and the outbox',
  async (name, rows) => {
    const [service, method] = name.split('.') as [string, string]
    const targets = [real, new FakeMillrace(), real.outbox(async () => {})].map((client) =>
      Reflect.get(client, service),
    )
    for (const [index, args] of rows.entries()) {
      const calls = targets.filter((target) => target?.[method]).map((target) => target[method](...args))
      const [expected, ...others] = await Promise.all(
        calls.map((call) => call.catch((error: Error) => error)),
      )
      expect.soft(expected, `row ${index}`).toBeInstanceOf(InvalidRequestError)
      for (const error of others) expect.soft(error?.name, `row ${index}: ${expected}`).toBe(expected.name)
    }
  },
)

describe.each([
  ['the real client', () => real],
  ['the fake', () => new FakeMillrace()],
])('%s', (_, connect) => {
  const options = { idempotencyKey: 17 }
  it.each<[string, (client: Millrace, target: string, value: number) => Promise<unknown>]>([
    ['job', ({ jobs }, queue, payload) => jobs.enqueue(queue, payload, options)],
    ['batch', ({ jobs }, queue, payload) => jobs.enqueueMany(queue, [{ payload }], { idempotencyKey: 'é' })],
    ['increment', ({ counters }, name, by) => counters.increment('keyed', name, by, options)],
    ['record', ({ records }, topic, value) => records.publish(topic, value, options)],
    ['event', ({ webhooks }, tenant, payload) => webhooks.send({ ...EVENT, tenant, payload, ...options })],
    [
      'event with an ID',
      ({ webhooks }, tenant, payload) => webhooks.send({ ...EVENT, tenant, payload, id: 'e1' }),
    ],
  ])('applies one %s for each target and idempotency key', async (_, send) => {
    const client = connect()
    expect(await send(client, 'a', 1)).toEqual(await send(client, 'a', 1))
    await expect(send(client, 'a', 2)).rejects.toMatchObject({ type: 'idempotency-key-reused' })
    await send(client, 'b', 2)
  })

  it('deduplicates and debounces jobs', async () => {
    const { jobs } = connect()
    const { id } = await jobs.enqueue('a', 1, { deduplicationId: 7 })
    for (const debounce of [false, true])
      expect(await jobs.enqueue('a', 2, { deduplicationId: '7', debounce })).toEqual({ id, duplicate: true })
  })

  it('reads a missing counter as 0, and returns a bigint only if a number would be rounded', async () => {
    const { counters } = connect()
    expect(await counters.get('sizes', 7)).toBe(0)
    expect(await counters.increment('sizes', 7, 2 ** 53 - 1)).toBe(2 ** 53 - 1)
    expect(await counters.increment('sizes', '7', 2)).toBe(2n ** 53n + 1n)
  })
})

it('bills a retried job once', async () => {
  const { queues, jobs, counters } = real
  await queues.set('billing', { retry: { delayMs: 0 } })
  const { id } = await jobs.enqueue('billing', null)
  jobs.worker(
    'billing',
    async (job) => {
      await counters.increment('usage', 'acme', 1, { idempotencyKey: job.id })
      if (job.attempt === 1) throw new Error('failed after billing')
    },
    { onOutcome() {} },
  )
  expect(await jobs.waitFor('billing', id)).toMatchObject({ state: 'completed', attempt: 2 })
  expect(await counters.get('usage', 'acme')).toBe(1)
})

it('publishes text, JSON, bytes, tombstones, and events with their ID', async () => {
  const topic = 'published'
  for (const value of ['text', { a_b: 1 }, Buffer.of(255), null])
    await real.records.publish(topic, value, { key: 7, headers: { traceId: 'a', absent: undefined } })
  const { id } = await real.webhooks.send({ ...EVENT, topic, idempotencyKey: 'k' })
  expect(id).toBe(`msg_${createHash('sha256').update('7\nk').digest('hex').slice(0, 32)}`)
  const { data } = await createClient(broker.httpUrl).GET('/v1/topics/{topic}/records', {
    params: { path: { topic } },
  })
  expect(data.records.map(({ value }) => value)).toEqual(['text', '{"a_b":1}', { base64: '/w==' }, null, '1'])
  expect(data.records[0]).toMatchObject({ key: '7', headers: [{ key: 'traceId', value: 'a' }] })
  expect(data.records[4]!.headers).toContainEqual({ key: 'webhook-id', value: id })
})

it('uses camelCase, accepts integers as keys, and never renames user data', async () => {
  const { queues, jobs, schedules, limits } = real
  const data = { timeout_ms: '1', delayMs: '2' }
  const queue = await queues.set('names', { timeoutMs: 60_000 })
  expect(await queues.set('names', queue)).toMatchObject({ timeoutMs: 60_000, status: { recentlyFailed: 0 } })
  const target = { queue: 'names', payload: data, retry: { delayMs: 1 } }
  const schedule = await schedules.set('names', { pattern: '@yearly', target: { ...target, group: 7 } })
  expect(await schedules.set('names', schedule)).toMatchObject({ target: { ...target, group: '7' } })
  const { id } = await jobs.enqueue('names', data, { deduplicationId: 7n, timeoutMs: 60_000 })
  jobs.worker('names', (job) => ({ ...job }))
  const result = { payload: data, deduplicationId: '7', timeoutMs: 60_000 }
  expect(await jobs.waitFor('names', id)).toMatchObject({
    ...result,
    result,
    attempts: [{ errorType: null }],
  })
  expect(await jobs.find('names', 7)).toMatchObject({ id })
  const limit = { limit: 1, window: '1h', match: data, onError: 'deny' } as const
  expect(await limits.set('names', limit)).toMatchObject(limit)
  expect(await limits.checkDescriptor({ ...data, delayMs: 2 }, { cost: 2 })).toMatchObject({
    rejectedBy: ['names'],
  })
  await limits.setOverride('a', 7, { limit: 9 })
  await limits.penalty('a', 7)
  expect(await limits.check('a', 7)).toMatchObject({ remaining: 7 })
})
