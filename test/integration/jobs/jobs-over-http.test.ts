import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { LeasedJob } from '../../../sdk/javascript/src/generated/paths.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const EXACT = '{"id":9007199254740993, "price":1.0,"__proto__":{"text":"é😀\\ud800"}}'
/** A string whose JSON text has exactly 1 MiB, the limit of these brokers. */
const LARGEST = 'é'.repeat(512 * 1024 - 1)
const nested = (depth: number) => '['.repeat(depth) + ']'.repeat(depth)
const problem = (status: number, name: string) => ({ status, type: `urn:millrace:problem:${name}` })
const as = (user: string) => ({ authorization: `Basic ${btoa(`${user}:${passwordOf(user)}`)}` })
const reportOn = ({ id, token }: LeasedJob, action: string, more = {}) => ({ id, token, action, ...more })

describe.each([1, 3])('jobs on %i broker(s)', (brokerCount) => {
  const fetch = openApiFetch()
  let api: AdminApi
  let requestCount = 0
  beforeAll(async () => {
    const settings = { 'http.request.max.bytes': '16777216', 'service.value.bytes.max': '1048576' }
    api = await AdminApi.start({ brokerCount, isSecured: true, settings, services: [scheduler, jobService] })
  })
  afterAll(() => api.stop())

  /** Sends each request to the next broker. A string body is sent as it is. */
  async function call(request: string, body?: object | string, headers = {}) {
    const [method, path] = request.split(' ') as [string, string]
    const response = await fetch(`${api.brokers[requestCount++ % brokerCount]!.httpUrl}/v1/queues${path}`, {
      method,
      headers: { ...as('admin'), ...(body && { 'content-type': 'application/json' }), ...headers },
      body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
    })
    const text = await response.text()
    return { ...JSON.parse(text), status: response.status, etag: response.headers.get('etag'), text }
  }

  async function createQueue(queue: string, ...jobs: object[]): Promise<void> {
    await call(`PUT /${queue}`, {})
    expect((await call(`POST /${queue}/job-batches`, { jobs })).status).toBe(200)
  }

  async function statusesOf(queue: string, ...reports: object[]): Promise<string[]> {
    const { results } = await call(`POST /${queue}/reports`, { reports })
    return results.map(({ status }: { status: string }) => status)
  }

  it.each([
    ['GET /missing', undefined],
    ['DELETE /missing', undefined],
    ['GET /missing/jobs', undefined],
    ['GET /missing/jobs/1', undefined],
    ['POST /missing/jobs', { payload: 1 }],
    ['POST /missing/take', { wait_ms: 10_000 }],
    ['POST /missing/reports', { reports: [] }],
  ])('reports an unknown queue for %s', async (request, body) => {
    expect(await call(request, body)).toMatchObject(problem(404, 'queue-not-found'))
  })

  it('creates, updates, lists and deletes a queue', async () => {
    const { status, etag, text } = await call('PUT /crud', { retention_jobs: 5 })
    expect(status).toBe(201)
    const changed = { ...JSON.parse(text), retention_jobs: 6 }
    expect((await call('PUT /crud', changed, { 'if-match': etag })).status).toBe(200)
    expect((await call('DELETE /crud', undefined, { 'if-match': etag })).status).toBe(412)
    expect(await call('GET ?prefix=crud')).toMatchObject({ queues: [changed], next: null })
    expect((await call('DELETE /crud')).status).toBe(200)
    expect((await call('GET ?prefix=crud')).queues).toEqual([])
  })

  it('waits for a job without leasing it', async () => {
    await call('PUT /watched', {})
    const watch = (waitMs: number) => call('POST /watched/take', { max_jobs: 0, wait_ms: waitMs })
    expect(await watch(1)).toMatchObject({ jobs: [], available: false })
    const waiting = watch(10_000)
    const { id } = await call('POST /watched/jobs', { payload: 1 })
    for (const reply of [await waiting, await watch(0)])
      expect(reply).toMatchObject({ jobs: [], available: true })
    expect((await call('POST /watched/take', {})).jobs).toMatchObject([{ id, attempt: 1 }])
  })

  it('preserves the exact text of a payload and a result', async () => {
    await call('PUT /exact', {})
    const waiting = call('POST /exact/take', { wait_ms: 10_000 })
    const { id } = await call('POST /exact/jobs', `{"payload": ${EXACT}}`)
    const { text, jobs } = await waiting
    expect(text).toContain(`"payload":${EXACT}`)
    await call(
      'POST /exact/reports',
      `{"reports":[{"id":"${id}","token":${jobs[0].token},"action":"complete","result":${EXACT}}]}`,
    )
    for (let count = 0; count < brokerCount; count++)
      expect((await call(`GET /exact/jobs/${id}`)).text).toContain(`"payload":${EXACT},"result":${EXACT}`)
  })

  it('rejects a whole batch for a payload that is too large, too deep or invalid', async () => {
    await createQueue('limits', { payload: LARGEST })
    const enqueue = (payload: string) =>
      call('POST /limits/job-batches', `{"jobs":[{"payload":1},{"payload":${payload}}]}`)
    expect(await enqueue(`"${LARGEST}x"`)).toMatchObject(problem(413, 'payload-too-large'))
    for (const payload of [nested(129), nested(100_000), '[1,]', `1,"priority":${nested(100_000)}`])
      expect(await enqueue(payload)).toMatchObject(problem(400, 'bad-request'))
    expect((await enqueue(nested(128))).status).toBe(200)
    expect((await call('GET /limits')).counts.waiting).toBe(3)
  })

  it('rejects a batch that does not fit in one commit, even if the listener accepts its size', async () => {
    await call('PUT /huge', {})
    const jobs = Array.from({ length: 3 }, () => ({ payload: LARGEST }))
    expect(await call('POST /huge/job-batches', { jobs })).toMatchObject(problem(413, 'body-too-large'))
  })

  it('completes a job without its oversized result, and does not affect the other reports', async () => {
    await createQueue('results', { payload: 1 }, { payload: 2 })
    const [first, second] = (await call('POST /results/take', { max_jobs: 2 })).jobs
    const reports = [
      reportOn(first, 'complete', { result: `${LARGEST}x` }),
      reportOn(second, 'complete', { token: second.token + 1_000 }),
      reportOn(second, 'complete', { result: LARGEST }),
      reportOn(first, 'fail', { error: LARGEST.slice(-100_000) }),
    ]
    expect(await statusesOf('results', ...reports)).toEqual([
      'result-dropped',
      'lease-lost',
      'ok',
      'lease-lost',
    ])
    expect(await call(`GET /results/jobs/${first.id}`)).toMatchObject({
      state: 'completed',
      result: null,
      error: expect.stringContaining('1048577 bytes'),
    })
    expect((await call(`GET /results/jobs/${second.id}`)).result).toBe(LARGEST)
  })

  it('rejects IDs with an unpaired surrogate, but accepts such an error', async () => {
    await createQueue('unicode', { payload: 1, deduplication_id: '😀' })
    expect((await call('POST /unicode/jobs', { payload: 1, deduplication_id: '\ud800' })).status).toBe(400)
    expect((await call('POST /unicode/take', { request_id: '\ud800' })).status).toBe(400)
    const [job] = (await call('POST /unicode/take', {})).jobs
    expect(await statusesOf('unicode', reportOn(job, 'fail', { error: '\ud800' }))).toEqual(['ok'])
  })

  it('makes enqueue, take and report safe to repeat', async () => {
    await call('PUT /repeat', {})
    const enqueue = (payload: number) => call('POST /repeat/jobs', { payload }, { 'idempotency-key': 'once' })
    expect(await enqueue(1)).toEqual(await enqueue(1))
    expect((await enqueue(2)).status).toBe(422)
    const unique = { payload: 2, deduplication_id: 'two' }
    const { id } = await call('POST /repeat/jobs', unique)
    expect(await call('POST /repeat/jobs', unique)).toMatchObject({ id, duplicate: true })
    const { jobs } = await call('POST /repeat/take', { request_id: 'a' })
    expect((await call('POST /repeat/take', { request_id: 'a' })).jobs).toEqual(jobs)
    const body = { reports: [reportOn(jobs[0], 'complete')], take: { request_id: 'b' } }
    const reported = await call('POST /repeat/reports', body)
    expect(reported).toMatchObject({ results: [{ status: 'ok' }], jobs: [{ id, attempt: 1, payload: 2 }] })
    expect(await call('POST /repeat/reports', body)).toEqual(reported)
  })

  it("takes a run_at in PostgreSQL's format, and adds no job of a batch with one too far ahead", async () => {
    const day = new Date(Date.now() + 2 * 86_400_000).toISOString().slice(0, 10)
    await createQueue('timed', { payload: 1, run_at: `${day}T12:00:00.123456+02:00` })
    const jobs = [{ payload: 2 }, { payload: 3, run_at: '9999-01-01T00:00:00Z' }]
    expect(await call('POST /timed/job-batches', { jobs })).toMatchObject(problem(400, 'bad-request'))
    expect((await call('GET /timed/jobs')).jobs).toMatchObject([{ due_at: `${day}T10:00:00.123Z` }])
  })

  it('lists, cancels and retries jobs', async () => {
    await createQueue(
      'manage',
      { payload: 1, delay_ms: 3_600_000 },
      { payload: 2 },
      { payload: 3, priority: 9 },
    )
    const [job] = (await call('POST /manage/take', { owner: 'host' })).jobs
    expect(job.payload).toBe(3)
    const { next } = await call('GET /manage/jobs?limit=2')
    expect((await call(`GET /manage/jobs?cursor=${next}`)).jobs).toHaveLength(1)
    expect((await call('GET /manage/jobs?state=running')).jobs).toMatchObject([{ id: job.id, owner: 'host' }])
    expect(await call(`POST /manage/jobs/${job.id}/retry`)).toMatchObject(problem(409, 'job-state-conflict'))
    expect((await call(`POST /manage/jobs/${job.id}/cancel`)).stopping).toBe(true)
    expect(await statusesOf('manage', reportOn(job, 'renew'), reportOn(job, 'fail'))).toEqual([
      'stopping',
      'ok',
    ])
    expect((await call('GET /manage')).counts).toMatchObject({ delayed: 1, waiting: 1, cancelled: 1 })
    expect((await call(`POST /manage/jobs/${job.id}/retry`)).state).toBe('waiting')
    expect(await call('GET /manage/jobs/nonsense')).toMatchObject(problem(404, 'job-not-found'))
  })

  it('names the queue as the source of its dead letters', async () => {
    await createQueue('doomed', { payload: 1 })
    await api.call('POST', '/v1/topics', { name: 'doomed.dlq' })
    expect((await api.call('PUT', '/v1/queues/doomed', { dead_letter: 'doomed.dlq' })).status).toBe(200)
    const [job] = (await call('POST /doomed/take', {})).jobs
    await statusesOf('doomed', reportOn(job, 'fail', { error: 'no route', retryable: false }))
    await expect
      .poll(async () => JSON.stringify(await api.call('GET', '/v1/dead-letters/doomed.dlq/records')), {
        timeout: 10_000,
      })
      .toContain('"kind":"queue","name":"doomed"')
  })

  it('leases schedule runs like jobs, and accepts reports only through their own queue', async () => {
    const target = { queue: 'runs', payload: { day: 1 }, name: 'report' }
    await call('PUT /runs', {})
    await api.call('PUT', '/v1/schedules/nightly', { pattern: '@manually', target })
    await api.call('POST', '/v1/schedules/nightly/trigger')
    const [run] = (await call('POST /runs/take', { wait_ms: 10_000 })).jobs
    expect(run).toMatchObject({ schedule_id: 'nightly', payload: { day: 1 }, name: 'report' })
    await createQueue('other', { payload: 1 })
    const [job] = (await call('POST /other/take', {})).jobs
    expect(await statusesOf('other', reportOn(run, 'complete'))).toEqual(['lease-lost'])
    expect(await statusesOf('runs', reportOn(job, 'complete'), reportOn(run, 'complete'))).toEqual([
      'lease-lost',
      'ok',
    ])
  })

  it.each([
    ['job', () => call('POST /secret/jobs', { payload: 1 })],
    ['schedule run', () => api.call('POST', '/v1/schedules/secret/trigger')],
  ])('returns a %s to the queue if the worker lost its permission while it waited', async (_kind, add) => {
    await call('PUT /secret', {})
    await api.call('PUT', '/v1/schedules/secret', { pattern: '@manually', target: { queue: 'secret' } })
    const rules = [{ principal: 'User:alice', operation: 'read', type: 'queue', name: 'secret' }]
    await api.call('POST', '/v1/access/rules', { rules })
    await api.call('GET', '/v1/queues/secret', undefined, 'alice')
    const waiting = api.call('POST', '/v1/queues/secret/take', { wait_ms: 10_000 }, 'alice')
    expect((await api.call('POST', '/v1/queues/secret/take', { wait_ms: 1 }, 'alice')).status).toBe(200)
    await api.call('DELETE', '/v1/access/rules?principal=User:alice')
    await add()
    expect((await waiting).status).toBe(403)
    expect((await call('POST /secret/take', { wait_ms: 10_000 })).jobs).toMatchObject([{ attempt: 1 }])
  })
})
