import { afterAll, beforeAll, expect, it } from 'vitest'
import type { LeasedJob } from '../../../sdk/javascript/src/generated/paths.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const TRACEPARENT = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'

const fetch = openApiFetch()
let api: AdminApi
let requestCount = 0
beforeAll(async () => {
  api = await AdminApi.start({ brokerCount: 3, services: [jobService] })
})
afterAll(() => api.stop())

/** Sends each request to the next broker. A string body is sent as it is. */
async function call(request: string, body?: object | string, headers = {}) {
  const [method, path] = request.split(' ') as [string, string]
  const response = await fetch(`${api.brokers[requestCount++ % 3]!.httpUrl}/v1/queues${path}`, {
    method,
    headers: { ...(body && { 'content-type': 'application/json' }), ...headers },
    body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
  })
  return JSON.parse(await response.text())
}

/** Creates a queue whose jobs have the payloads `job 0`, `job 1` and so on. */
async function createQueue(queue: string, length: number): Promise<void> {
  await call(`PUT /${queue}`, { retry: { attempts: 1 } })
  const jobs = Array.from({ length }, (_, index) => ({ payload: `job ${index}` }))
  await call(`POST /${queue}/job-batches`, { jobs })
}

async function failAll(queue: string, fieldsOf: (index: number) => object): Promise<void> {
  const { jobs } = await call(`POST /${queue}/take`, { max_jobs: 1_000, lease_ms: 600_000 })
  const reports = jobs.map(({ id, token }: LeasedJob, index: number) => ({
    id,
    token,
    action: 'fail',
    ...fieldsOf(index),
  }))
  await call(`POST /${queue}/reports`, { reports })
}

async function payloadsOf(queue: string, query: string, cursor = ''): Promise<unknown[]> {
  const { jobs, next } = await call(`GET /${queue}/jobs?${query}&cursor=${cursor}`)
  const payloads = jobs.map(({ payload }: LeasedJob) => payload)
  return next === null ? payloads : [...payloads, ...(await payloadsOf(queue, query, next))]
}

it('searches a payload with a very long key without parsing it', async () => {
  await createQueue('long-key', 1)
  await call('POST /long-key/jobs', `{"payload":{"${'k'.repeat(17_000)}":"M\\u00fcller"}}`)
  expect(await payloadsOf('long-key', 'search=u00fcller')).toHaveLength(1)
  expect(await payloadsOf('long-key', 'search=M%C3%BCller')).toHaveLength(1)
})

it('finds jobs by ID, text and time, newest first', async () => {
  await createQueue('search', 700)
  const { id } = await call(
    'POST /search/jobs',
    `{"payload":"M\\u00fcller","group":"acme","traceparent":"${TRACEPARENT}"}`,
  )
  await failAll('search', (index) => (index === 3 ? { error_cause: 'ECONNREFUSED' } : {}))
  for (const query of [
    `id=${id}`,
    'search=M%C3%9CLLER',
    'search=acme',
    'search=0af7651916cd43dd',
    'limit=1&state=failed&search=ller',
  ])
    expect(await payloadsOf('search', query)).toEqual(['Müller'])
  expect(await payloadsOf('search', 'search=econnrefused')).toEqual(['job 3'])
  expect(await payloadsOf('search', 'search=99&limit=2')).toEqual(
    [699, 599, 499, 399, 299, 199, 99].map((n) => `job ${n}`),
  )
  expect(await payloadsOf('search', 'since=2000-01-01T00:00:00Z&limit=300')).toHaveLength(701)
  expect(await payloadsOf('search', 'until=2000-01-01T00:00:00Z')).toEqual([])
  expect(await call('GET /search/jobs?since=yesterday')).toMatchObject({ status: 400 })
})

it('retries the failed jobs of one error type in steps, each of which is safe to repeat', async () => {
  await createQueue('bulk', 900)
  await failAll('bulk', (index) => ({
    error: 'no paper',
    error_type: index % 3 === 0 ? 'RangeError' : 'TypeError',
  }))
  expect(await call('GET /bulk/job-errors')).toMatchObject({
    errors: [
      { error_type: 'TypeError', count: 600, messages: [{ error: 'no paper', count: 600 }] },
      { error_type: 'RangeError', count: 300 },
    ],
    other: 0,
    truncated: false,
  })
  const action = { action: 'retry', state: 'failed', error_type: 'TypeError' }
  const first = await call('POST /bulk/job-actions', action, { 'idempotency-key': 'step-1' })
  expect(first).toMatchObject({ changed: 500, remaining: 150 })
  expect(await call('POST /bulk/job-actions', action, { 'idempotency-key': 'step-1' })).toEqual(first)
  expect(await call('POST /bulk/job-actions', { ...action, cursor: first.next })).toMatchObject({
    changed: 100,
    next: null,
  })
  expect((await call('GET /bulk')).counts).toMatchObject({ waiting: 600, failed: 300 })
})

it('lists and retries exactly the jobs that it counts for one message', async () => {
  const errorOf = (index: number) =>
    [`mailbox ${index} is full`, 'status code 503', 'status code 404', 'no paper', 'no ink'][index % 5]
  await createQueue('messages', 20)
  await failAll('messages', (index) => ({
    error: errorOf(index),
    error_type: index < 15 ? 'Error' : 'Other',
  }))
  const { messages } = (await call('GET /messages/job-errors')).errors[0]
  expect(messages).toMatchObject(Array(5).fill({ count: 3 }))
  const { fingerprint } = messages.find(({ error }: { error: string }) => error.startsWith('mailbox'))
  const expected = ['job 10', 'job 5', 'job 0']
  expect(await payloadsOf('messages', `error_fingerprint=${fingerprint}`)).toEqual(expected)
  await call('POST /messages/job-actions', { action: 'retry', error_fingerprint: fingerprint })
  expect(await payloadsOf('messages', 'state=waiting')).toEqual(expected)
})

it('does not apply a bulk action to jobs that are enqueued after its first step', async () => {
  await createQueue('late', 600)
  const { next: cursor } = await call('POST /late/job-actions', { action: 'delete' })
  await call('POST /late/jobs', { payload: 'late' })
  expect(await call('POST /late/job-actions', { action: 'delete', cursor })).toMatchObject({
    changed: 100,
    next: null,
  })
  expect(await payloadsOf('late', '')).toEqual(['late'])
})

it('deletes dependents before their dependencies, so that none of them fails', async () => {
  await call('PUT /chain', {})
  const jobs = Array.from({ length: 600 }, (_, index) => ({
    payload: 1,
    depends_on: index === 0 ? [] : [`#${index - 1}`],
  }))
  await call('POST /chain/job-batches', { jobs })
  const action = { action: 'delete', state: 'blocked' }
  const { next: cursor } = await call('POST /chain/job-actions', action)
  await call('POST /chain/job-actions', { ...action, cursor })
  expect((await call('GET /chain')).counts).toMatchObject({ waiting: 1, blocked: 0, failed: 0 })
})

it('truncates a huge error and log', async () => {
  await createQueue('huge', 1)
  const text = `${'x'.repeat(150_000)}end`
  await failAll('huge', () => ({
    error: text,
    error_type: text,
    error_cause: text,
    error_stack: text,
    log: text,
  }))
  const { jobs } = await call('GET /huge/jobs')
  expect((await call(`GET /huge/jobs/${jobs[0].id}`)).attempts).toMatchObject([
    {
      error: text.slice(0, 10_000),
      error_type: text.slice(0, 200),
      error_cause: text.slice(0, 4_000),
      error_stack: text.slice(0, 8_000),
      log: text.slice(-4_000),
    },
  ])
})

it('rejects a rate limit that the rate limiter would reject', async () => {
  for (const limit of [{ window: '400d' }, { window: '1s', burst: 2 }])
    expect(await call('PUT /invalid', { group_rate_limit: { limit: 1, ...limit } })).toMatchObject({
      status: 400,
      detail: expect.stringContaining('in group_rate_limit'),
    })
})

it('retries cancelled jobs only if the filter names them, and counts without a change', async () => {
  await createQueue('retry-all', 3)
  await call('POST /retry-all/job-actions', { action: 'cancel', search: 'job 1' })
  await failAll('retry-all', () => ({}))
  const retry = async (fields: object) =>
    (await call('POST /retry-all/job-actions', { action: 'retry', ...fields })).changed
  expect([await retry({ dry_run: true }), await retry({}), await retry({})]).toEqual([2, 2, 0])
  expect(await retry({ state: 'cancelled' })).toBe(1)
})

it('replaces, finds and cancels a job by its deduplication ID', async () => {
  await createQueue('own-id', 2)
  const job = { name: 'größe 😀', deduplication_id: 'trial/acme', debounce: true }
  await call('POST /own-id/jobs', { ...job, payload: 1 })
  await call('POST /own-id/job-batches', { jobs: [2, 3].map((payload) => ({ ...job, payload })) })
  expect((await call('POST /own-id/take', { names: [job.name], max_jobs: 9 })).jobs).toMatchObject([
    { payload: 3 },
  ])
  await call('POST /own-id/jobs', { ...job, payload: 4 })
  expect(await payloadsOf('own-id', 'deduplication_id=trial/acme&limit=1')).toEqual([4, 3])
  expect(await payloadsOf('own-id', 'name=')).toEqual(['job 1', 'job 0'])
  const cancel = { action: 'cancel', deduplication_id: job.deduplication_id }
  expect(await call('POST /own-id/job-actions', cancel)).toMatchObject({ changed: 2, next: null })
  for (const fields of [{ debounce: true }, { name: 'a\nb' }, { name: '\ud800' }])
    expect((await call('POST /own-id/jobs', { payload: 1, ...fields })).status).toBe(400)
})
