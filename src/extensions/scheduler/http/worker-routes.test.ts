import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { openApiFetch } from '../../../../test/support/clients/openapi-fetch.ts'
import { scheduler } from '../service.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(scheduler.clone())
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

const take = (worker: string, body: object = {}, extra: RequestInit = {}) =>
  request('POST', `/workers/${worker}/take`, body, extra)

const report = (run: Record<string, unknown>, action: string, extra: object = {}) =>
  request('POST', `/runs/${encodeURIComponent(run['run_id'] as string)}/${action}`, {
    token: run['token'],
    ...extra,
  })

it('a worker takes a run, renews its lease and reports the outcome', async () => {
  expect(await take('reports')).toEqual({ status: 200, body: { run: null } })
  const target = { worker: 'reports', value: 'all', headers: { a: 'b' } }
  await request('PUT', '/schedules/report', { pattern: '@manually', target, retry: { attempts: 1 } })
  const waiting = take('reports', { owner: 'ann', wait_ms: 10_000 })
  const { body: triggered } = await request('POST', '/schedules/report/trigger')
  const run = (await waiting).body['run'] as Record<string, unknown>
  expect(run).toMatchObject({
    ...triggered,
    schedule_id: 'report',
    attempt: 1,
    value: 'all',
    headers: { a: 'b' },
  })
  expect(await request('POST', '/schedules/report/trigger')).toMatchObject({ status: 409 })
  expect(await report(run, 'renew')).toMatchObject({
    body: { state: 'running', owner: 'ann', stopping: false },
  })
  expect((await request('GET', '/runs?state=running')).body['runs']).toMatchObject([triggered])
  expect((await request('GET', '/runs?state=failed')).body['runs']).toEqual([])
  expect(await report(run, 'fail', { error: 'no paper' })).toMatchObject({
    body: { state: 'failed', error: 'no paper' },
  })
  expect(await report(run, 'complete')).toMatchObject({
    status: 409,
    body: { type: 'urn:millrace:problem:run-lost' },
  })
})

it('a run goes to the next worker if a waiting worker disconnects', async () => {
  await request('PUT', '/schedules/left', { pattern: '@manually', target: { worker: 'left' } })
  const controller = new AbortController()
  const first = take('left', { wait_ms: 10_000 }, { signal: controller.signal })
  controller.abort()
  await expect(first).rejects.toThrow()
  await request('POST', '/schedules/left/trigger')
  expect((await take('left', { wait_ms: 10_000 })).body['run']).toMatchObject({ schedule_id: 'left' })
})

it.each([
  [{ target: {} }, 'target must have exactly one of topic, webhook and worker'],
  [{ target: { topic: 'a', worker: 'b' } }, 'target must have exactly one of topic, webhook and worker'],
  [{ target: { worker: 'b', key: 'c' } }, 'target.key cannot be used with a worker target'],
  [{ target: { topic: 'a' }, overlap: 'skip' }, 'overlap requires a target with worker or lease_ms'],
])('rejects an invalid definition: %j', async (definition, detail) => {
  expect(await request('PUT', '/schedules/wrong', { pattern: '@daily', ...definition })).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining(detail) },
  })
})
