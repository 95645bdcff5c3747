import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import type { LeasedJob } from '../../../../sdk/javascript/src/generated/paths.ts'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { ServicePort } from '../../../state-machine/service/service-port.ts'
import { jobService } from '../../jobs/service.ts'
import { scheduler } from '../service.ts'
import { runRoutes } from './run-routes.ts'
import { SchedulerFacade } from './scheduler-facade.ts'

const service = scheduler.clone()
let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(service, jobService.clone())
})
afterAll(() => broker.stop())

const checkedFetch = openApiFetch()

async function request(method: string, path: string, body?: unknown, extra: RequestInit = {}) {
  const response = await checkedFetch(`${broker.httpUrl}/v1${path}`, {
    method,
    ...extra,
    ...(body === undefined
      ? {}
      : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

const take = async (queue: string, body: object = {}, extra: RequestInit = {}) =>
  (await request('POST', `/queues/${queue}/take`, body, extra)).body['jobs'] as LeasedJob[]

const report = async ({ id, token }: LeasedJob, action: string, extra: object = {}) =>
  (await request('POST', '/queues/reports/reports', { reports: [{ id, token, action, ...extra }] })).body[
    'results'
  ]

const runs = async (state: string) => (await request('GET', `/runs?state=${state}`)).body['runs']

it('a worker takes a run, renews its lease and reports the outcome', async () => {
  await request('PUT', '/queues/reports', {})
  const options = { name: 'print', group: 'a', timeout_ms: 60_000 }
  const target = { queue: 'reports', payload: { pages: [1] }, retry: { attempts: 1 }, ...options }
  await request('PUT', '/schedules/report', { pattern: '@manually', target })
  expect((await request('GET', '/schedules/report')).body['target']).toEqual(target)
  expect(await take('reports')).toEqual([])
  const waiting = take('reports', { owner: 'ann', wait_ms: 10_000 })
  const { body: triggered } = await request('POST', '/schedules/report/trigger')
  const run = (await waiting)[0]!
  expect(run).toMatchObject({
    ...triggered,
    schedule_id: 'report',
    attempt: 1,
    payload: { pages: [1] },
    ...options,
  })
  expect(await request('POST', '/schedules/report/trigger')).toMatchObject({ status: 409 })
  expect(await report(run, 'renew')).toEqual([{ status: 'ok' }])
  await expect
    .poll(() => runs('running'), { timeout: 10_000 })
    .toMatchObject([{ ...triggered, owner: 'ann', stopping: false, queue: 'reports', job_id: run.id }])
  expect(await runs('failed')).toEqual([])
  await report(run, 'fail', { error: 'no paper' })
  await expect.poll(() => runs('failed'), { timeout: 10_000 }).toMatchObject([{ error: 'no paper' }])
  expect(await report(run, 'complete')).toEqual([{ status: 'lease-lost' }])
})

it.each([
  [{ topic: '__run_messages', key: 'reports' }, 409, 'only brokers can write to it'],
  [{ queue: 'typo' }, 409, 'queue typo does not exist'],
  [{ queue: 'reports', value: 'text' }, 400, 'use target.payload'],
  [{ topic: 'runs', payload: 1 }, 400, 'requires a queue target'],
  [{ queue: 'reports', payload: JSON.parse('['.repeat(129) + ']'.repeat(129)) }, 400, 'levels deep'],
])('a schedule is rejected for its target (%#)', async (target, status, text) => {
  expect(await request('PUT', '/schedules/invalid', { pattern: '@manually', target })).toMatchObject({
    status,
    body: { detail: expect.stringContaining(text) },
  })
})

it('counts the depth of a payload in its text, where a duplicate key hides nothing', async () => {
  const payload = `{"a":${'['.repeat(128)}${']'.repeat(128)},"a":1}`
  const response = await fetch(`${broker.httpUrl}/v1/schedules/invalid`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: `{"pattern":"@manually","target":{"queue":"reports","payload":${payload}}}`,
  })
  expect(await response.text()).toContain('levels deep')
})

it('forwards no wide priority to a leader that may run the previous release', async () => {
  await request('PUT', '/queues/wide', {})
  // The state machines stay at level 2, so they accept any priority, as that release does.
  const level = vi.spyOn(ServicePort.prototype, 'featureLevel', 'get').mockReturnValue(1)
  onTestFinished(() => level.mockRestore())
  const job = { payload: 1, priority: 100 }
  const rejection = {
    status: 400,
    body: { detail: expect.stringContaining('until the upgrade is finalized') },
  }
  expect([
    await request('POST', '/queues/wide/jobs', job),
    await request('POST', '/queues/wide/job-batches', { jobs: [job] }),
    await request('PUT', '/schedules/wide', { pattern: '@manually', target: { queue: 'wide', ...job } }),
  ]).toMatchObject([rejection, rejection, rejection])
})

it.each(['schedule_id', 'scheduled_for', 'run_id', 'run', 'runKey'])(
  'a client cannot enqueue a job with %s',
  async (field) => {
    expect((await request('POST', '/queues/reports/jobs', { payload: 1, [field]: 'report' })).status).toBe(
      400,
    )
  },
)

it('a schedule is listed as failing while its queue is missing', async () => {
  for (const queue of ['kept', 'gone']) await request('PUT', `/queues/${queue}`, {})
  for (const [id, queue] of Object.entries({ q1: 'kept', q2: 'kept', q3: 'gone', q4: 'kept', q5: 'gone' }))
    await request('PUT', `/schedules/${id}`, { pattern: '@manually', target: { queue } })
  await request('DELETE', '/queues/gone')
  const state = { blocked_reason: 'target queue gone does not exist: create it first' }
  expect((await request('GET', '/schedules/q3')).body).toMatchObject({ state })
  const page = async (query: string) =>
    (await request('GET', `/schedules?prefix=q&only=failing${query}`)).body
  expect(await page('&limit=1')).toMatchObject({ schedules: [{ id: 'q3', state }], next: 'q3' })
  expect(await page('&limit=1&cursor=q3')).toMatchObject({ schedules: [{ id: 'q5' }], next: null })
  await request('PUT', '/queues/gone', {})
  expect(await page('')).toEqual({ schedules: [], next: null })
})

it('a run goes to the next worker if a waiting worker disconnects', async () => {
  await request('PUT', '/queues/left', {})
  await request('PUT', '/schedules/left', { pattern: '@manually', target: { queue: 'left' } })
  const controller = new AbortController()
  const first = take('left', { wait_ms: 10_000 }, { signal: controller.signal })
  controller.abort()
  await expect(first).rejects.toThrow()
  await request('POST', '/schedules/left/trigger')
  expect((await take('left', { wait_ms: 10_000 }))[0]).toMatchObject({ schedule_id: 'left' })
})

it('a worker cannot report on a run through another queue', async () => {
  await request('PUT', '/queues/reports', {})
  await request('PUT', '/queues/other', {})
  await request('PUT', '/schedules/other', { pattern: '@manually', target: { queue: 'other' } })
  await request('POST', '/schedules/other/trigger')
  const [run] = await take('other', { wait_ms: 10_000 })
  for (const action of ['renew', 'complete', 'fail', 'release'])
    expect(await report(run!, action)).toEqual([{ status: 'lease-lost' }])
})

it('the runs and the cursor of a page name only schedules that the client may describe', async () => {
  await request('PUT', '/queues/pages', {})
  for (const id of ['a-hidden', 'b-hidden', 'c', 'd-hidden', 'e']) {
    await request('PUT', `/schedules/${id}`, { pattern: '@manually', target: { queue: 'pages' } })
    await request('POST', `/schedules/${id}/trigger`)
  }
  const route = runRoutes(new SchedulerFacade(service.port)).find(({ path }) => path === '/v1/runs')!
  const isVisible: HttpRequest['isVisible'] = (_operation, _type, name) => name === 'c' || name === 'e'
  const page = async (cursor: string) => {
    const query = { schedule: '', cursor, limit: 2 }
    const { body } = await route.handle({ principal: { name: 'ann' }, query, isVisible } as never)
    return JSON.parse(String(body))
  }
  expect(await page('')).toMatchObject({ runs: [{ schedule_id: 'c' }], next: 'c' })
  expect(await page('c')).toMatchObject({ runs: [{ schedule_id: 'e' }], next: 'e' })
  expect(await page('e')).toEqual({ runs: [], next: null, truncated: false })
})

it.each([
  [{ target: {} }, 'target must have exactly one of topic, webhook and queue'],
  [{ target: { topic: 'a', queue: 'b' } }, 'target must have exactly one of topic, webhook and queue'],
  [{ target: { queue: 'b', key: 'c' } }, 'target.key cannot be used with a queue target'],
  [{ target: { queue: 'b', headers: {} } }, 'target.headers cannot be used with a queue target'],
  [{ target: { topic: 'a', retry: {} } }, 'target.retry requires a queue target'],
  [{ target: { topic: 'a' }, overlap: 'skip' }, 'overlap requires a queue target'],
])('rejects an invalid definition: %j', async (definition, detail) => {
  expect(await request('PUT', '/schedules/wrong', { pattern: '@daily', ...definition })).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining(detail) },
  })
})
