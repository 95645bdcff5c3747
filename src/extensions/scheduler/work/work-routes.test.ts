import { afterAll, beforeAll, expect, it } from 'vitest'
import { describedFetch } from '../../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { scheduler } from '../system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(scheduler.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, more: RequestInit = {}) {
  const response = await asked(`${broker.httpUrl}/v1${path}`, {
    method,
    ...more,
    ...(body === undefined
      ? {}
      : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

const take = (worker: string, body: object = {}, more: RequestInit = {}) =>
  ask('POST', `/workers/${worker}/take`, body, more)

const report = (run: Record<string, unknown>, deed: string, more: object = {}) =>
  ask('POST', `/runs/${encodeURIComponent(run['run_id'] as string)}/${deed}`, {
    token: run['token'],
    ...more,
  })

it('a worker takes runs, keeps them, and tells what came of them', async () => {
  expect(await take('reports')).toEqual({ status: 200, body: { run: null } })
  const target = { worker: 'reports', value: 'all', headers: { a: 'b' } }
  await ask('PUT', '/schedules/report', { pattern: '@manually', target, retry: { attempts: 1 } })
  const waiting = take('reports', { owner: 'ann', wait_ms: 10_000 })
  const { body: triggered } = await ask('POST', '/schedules/report/trigger')
  const run = (await waiting).body['run'] as Record<string, unknown>
  expect(run).toMatchObject({
    ...triggered,
    schedule_id: 'report',
    attempt: 1,
    value: 'all',
    headers: { a: 'b' },
  })
  expect(await ask('POST', '/schedules/report/trigger')).toMatchObject({ status: 409 })
  expect(await report(run, 'renew')).toMatchObject({
    body: { state: 'running', owner: 'ann', stopping: false },
  })
  expect((await ask('GET', '/runs?state=running')).body['runs']).toMatchObject([triggered])
  expect((await ask('GET', '/runs?state=failed')).body['runs']).toEqual([])
  expect(await report(run, 'fail', { error: 'no paper' })).toMatchObject({
    body: { state: 'failed', error: 'no paper' },
  })
  expect(await report(run, 'complete')).toMatchObject({
    status: 409,
    body: { type: 'urn:millrace:problem:run-lost' },
  })
})

it('a run goes to the next worker where one has gone while it waited', async () => {
  await ask('PUT', '/schedules/left', { pattern: '@manually', target: { worker: 'left' } })
  const gone = new AbortController()
  const first = take('left', { wait_ms: 10_000 }, { signal: gone.signal })
  gone.abort()
  await expect(first).rejects.toThrow()
  await ask('POST', '/schedules/left/trigger')
  expect((await take('left', { wait_ms: 10_000 })).body['run']).toMatchObject({ schedule_id: 'left' })
})

it.each([
  [{ target: {} }, 'target must have exactly one of topic, webhook and worker'],
  [{ target: { topic: 'a', worker: 'b' } }, 'target must have exactly one of topic, webhook and worker'],
  [{ target: { worker: 'b', key: 'c' } }, 'target.key cannot be used with a worker target'],
  [{ target: { topic: 'a' }, overlap: 'skip' }, 'overlap requires a target with worker or lease_ms'],
])('what can not be is refused with the reason: %j', async (definition, detail) => {
  expect(await ask('PUT', '/schedules/wrong', { pattern: '@daily', ...definition })).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining(detail) },
  })
})
