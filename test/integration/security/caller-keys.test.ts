import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { callRoute } from '../../support/clients/route-calls.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const authorization = `Basic ${btoa(`admin:${passwordOf('admin')}`)}`
const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
let api: AdminApi

async function start(brokerCount: number, settings = {}): Promise<void> {
  api = await AdminApi.start({
    brokerCount,
    isSecured: true,
    settings,
    // Each service's memory depends on the weights of all others.
    services: await Promise.all(SERVICES.map(({ load }) => load())),
  })
}

async function call(request: string, body: object | string = {}, key?: string) {
  const [method, path] = request.split(' ') as [string, string]
  const response = await fetch(`${api.httpUrl}/v1/${path}`, {
    method,
    headers: { authorization, 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  })
  return { ...JSON.parse(await response.text()), status: response.status }
}

async function usageRatio(service: string): Promise<number> {
  const metrics = await (await fetch(`${api.httpUrl}/metrics`, { headers: { authorization } })).text()
  return Number(new RegExp(`key_usage_ratio\\{service="${service}"\\} (.*)`).exec(metrics)![1])
}

describe("a caller's key on three brokers", () => {
  beforeAll(async () => {
    await start(3)
    await call('PUT queues/mail')
  })
  afterAll(() => api.stop())

  it('recognizes a retry from another trace, with another order of members', async () => {
    const enqueue = (body: object | string) => call('POST queues/mail/jobs', body, 'order')
    const first = await enqueue({ name: 'x', payload: { a: 1, b: 2 }, traceparent, tracestate: 'a=b' })
    expect(first.status).toBe(200)
    expect(await enqueue('{"payload": {"b": 2, "a": 1}, "name": "x"}')).toEqual(first)
    for (const payload of [{ a: 2, b: 1 }, { a: 1, b: 2, traceparent }, 1])
      expect((await enqueue({ name: 'x', payload })).status).toBe(422)
  })

  it('returns the same IDs and duplicates for a batch', async () => {
    const jobs = Array.from({ length: 1_000 }, (_, payload) => ({
      payload,
      deduplication_id: `${payload % 900}`,
    }))
    const first = await call('POST queues/mail/job-batches', { jobs }, 'batch')
    expect(first.jobs[900]).toEqual({ id: first.jobs[0].id, duplicate: true })
    const traced = jobs.map((job) => ({ ...job, traceparent }))
    expect(await call('POST queues/mail/job-batches', { jobs: traced }, 'batch')).toEqual(first)
  })

  it('applies to each queue, and is not used up by a rejection', async () => {
    const enqueue = (queue: string) => call(`POST queues/${queue}/jobs`, { payload: 1 }, 'invoice-17')
    expect([(await enqueue('mail')).status, (await enqueue('late')).status]).toEqual([200, 404])
    await call('PUT queues/late')
    const { id } = await enqueue('late')
    expect((await call('POST queues/late/take')).jobs).toMatchObject([{ id }])
  })

  it.each([
    ['jobs', { payload: 1 }],
    ['job-batches', { jobs: [{ payload: 1 }] }],
  ])('of POST %s survives a change of its queue, but not a deletion', async (route, body) => {
    const queue = `queues/deleted-${route}`
    const enqueue = () => call(`POST ${queue}/${route}`, body, 'invoice-17')
    await call(`PUT ${queue}`)
    const first = await enqueue()
    expect((await call(`PUT ${queue}`, { concurrency: 5 })).status).toBe(200)
    expect(await enqueue()).toEqual(first)
    await api.call('DELETE', `/v1/${queue}`)
    expect((await enqueue()).status).toBe(404)
    await call(`PUT ${queue}`)
    const second = await enqueue()
    expect(await enqueue()).toEqual(second)
    expect((await call(`POST ${queue}/take`)).jobs).toMatchObject([{ id: (second.jobs?.[0] ?? second).id }])
    expect((await call(`POST ${queue}/take`)).jobs).toEqual([])
  })

  it('ends with its topic', async () => {
    for (const value of ['first', 'second']) {
      await call('POST topics', { name: 'deleted', partition_count: 1 })
      await expect
        .poll(() => call('POST topics/deleted/records', { value }, 'invoice-17'))
        .toMatchObject({ status: 200, records: [{ offset: 0 }] })
      await api.call('DELETE', '/v1/topics/deleted')
    }
  })

  it("does not count again what a counter's deletion has returned", async () => {
    const add = () => call('POST counters/billed', { name: 'acme', by: 5 }, 'invoice-17')
    await add()
    expect(await call('DELETE counters/billed/acme')).toMatchObject({ value: '5' })
    expect((await add()).status).toBe(200)
    expect((await call('POST counters/billed', { name: 'acme', get: true })).value).toBe('1')
  })

  it('applies to each counter, however the increments are batched', async () => {
    const add = (body: object) => call('POST counters/usage', body, 'invoice-17')
    const all = Array.from({ length: 1_000 }, (_, index) => ({ name: `c${index}`, get: true }))
    for (const one of all.slice(0, 8)) expect((await add(one)).value).toBe('1')
    for (const batch of [all, all.toReversed()])
      expect((await add(batch)).results).toEqual(batch.map(({ name }) => ({ name, value: '1' })))
    expect((await add({ name: 'c0', by: 2 })).status).toBe(422)
  })

  it.each(['0', '-129', '128', `${2 ** 47 - 1}`, `${2 ** 47}`, '-9223372036854775808'])(
    'returns the first value %s after further increments',
    async (by) => {
      const add = () => call('POST counters/values', { name: by, by, get: true }, 'once')
      await add()
      await call('POST counters/values', { name: by })
      expect((await add()).value).toBe(by)
    },
  )

  it('repeats only the increments of a batch that were rejected', async () => {
    const add = () =>
      call(
        'POST counters/full',
        ['a', 'b'].map((name) => ({ name, get: true })),
        'once',
      )
    await call('POST counters/full', { name: 'a', by: '9223372036854775807' })
    expect((await add()).results).toMatchObject([{ error: expect.any(String) }, { value: '1' }])
    await api.call('DELETE', '/v1/counters/full/a')
    expect((await add()).results).toMatchObject([{ value: '1' }, { value: '1' }])
  })
})

it('names the limit, at which retries, slots and workers still work', async () => {
  await start(1, { 'service.memory.bytes': `${2 * 2 ** 20}` })
  onTestFinished(() => api.stop())
  await call('PUT queues/mail')
  const jobs = Array.from({ length: 1_000 }, () => ({ payload: 1, deduplication_id: 'same' }))
  const enqueue = (key: string) => call('POST queues/mail/job-batches', { jobs }, key)
  for (let key = 0; key < 1_000 && (await enqueue(`${key}`)).status === 200; key++);
  expect(await enqueue('new')).toMatchObject({
    status: 503,
    detail: expect.stringContaining('raise service.memory.bytes'),
  })
  expect(await usageRatio('jobs')).toBe(1)
  expect((await enqueue('0')).status).toBe(200)
  expect((await call('POST queues/mail/jobs', { payload: 2 }, 'millrace-slot:a:1')).status).toBe(200)
  expect((await call('POST queues/mail/take')).jobs).toHaveLength(1)
})

it.each([
  ['jobs', 'queues/mail/jobs', { payload: 1 }],
  ['counters', 'counters/usage', { name: 'acme', by: 100 }],
])("12,000 keys for %s take under 0.2 percent of a user's default capacity", async (name, path, body) => {
  const clone = vi.spyOn(name === 'jobs' ? jobService : counterService, 'clone')
  await start(1)
  onTestFinished(() => api.stop())
  await call('PUT queues/mail')
  await call(`POST ${path}`, body)
  const service = clone.mock.results[0]!.value
  for (let round = 0; round < 60; round++) {
    const send = (_: unknown, index: number) =>
      callRoute(service, { method: 'POST', path, body, idempotencyKey: `${round}-${index}` })
    const replies = await Promise.all(Array.from({ length: 200 }, send))
    expect(replies.filter(({ status }) => status !== 200)).toEqual([])
  }
  expect(await usageRatio(name)).toSatisfy((ratio: number) => ratio > 0.0001 && ratio < 0.002)
})
