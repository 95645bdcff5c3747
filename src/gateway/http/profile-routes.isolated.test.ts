import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { httpRequest } from '../../../test/support/fakes/http-request.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { HttpRequest, HttpResponse } from '../../endpoint/http-route.ts'
import { profileRoutes } from './profile-routes.ts'
import { Profiler } from './profiler.ts'

function createFixture() {
  const environment = new ManualEnvironment()
  const routes = profileRoutes(new Profiler(environment))
  const request = async (name: string, overrides: Partial<HttpRequest> = {}): Promise<HttpResponse> => {
    const route = routes.find(({ path }) => path === `/debug/profile/${name}`)!
    return await route.handle(httpRequest(overrides))
  }
  /** Waits until the profiler has set its timer, and then advances the clock. */
  const advance = async (ms: number): Promise<void> => {
    await until(() => environment.pendingTimers > 0)
    environment.advance(ms)
  }
  return { routes, request, advance }
}

test('records a CPU profile in DevTools format for the requested duration', async () => {
  const { request, advance } = createFixture()
  const pending = request('cpu', { query: { seconds: '2.5' } })
  await advance(2500)
  const response = await pending
  expect(response.status).toBe(200)
  const profile = JSON.parse(String(response.body)) as {
    nodes: unknown[]
    startTime: number
    endTime: number
  }
  expect(profile.nodes.length).toBeGreaterThan(0)
  expect(profile.endTime).toBeGreaterThan(profile.startTime)
  expect(response.headers).toEqual({ 'content-disposition': 'attachment; filename="millrace.cpuprofile"' })
})

test('records a heap allocation profile', async () => {
  const { request, advance } = createFixture()
  const pending = request('heap')
  await advance(10_000)
  expect(JSON.parse(String((await pending).body))).toHaveProperty('head')
})

test('rejects concurrent profiles', async () => {
  const { request, advance } = createFixture()
  const first = request('cpu')
  expect((await request('cpu')).status).toBe(409)
  expect((await request('heap-snapshot')).status).toBe(409)
  await advance(10_000)
  expect((await first).status).toBe(200)
  const second = request('cpu')
  await advance(10_000)
  expect((await second).status).toBe(200)
})

test('stops profiling when the client disconnects', async () => {
  const { request, advance } = createFixture()
  const controller = new AbortController()
  const pending = request('cpu', { aborted: controller.signal })
  await advance(0)
  controller.abort()
  expect((await pending).status).toBe(200)
})

test('does not keep profiling for a client that disconnected before the request started', async () => {
  expect((await createFixture().request('cpu', { aborted: AbortSignal.abort() })).status).toBe(200)
})

test.each(['0', '-1', '301', 'x', '1e3', ''])('rejects seconds=%s', async (seconds) => {
  expect((await createFixture().request('cpu', { query: { seconds } })).status).toBe(400)
})

test('streams a heap snapshot', async () => {
  const response = await createFixture().request('heap-snapshot')
  const start = await text(response.body as Readable)
  expect(start.startsWith('{"snapshot":')).toBe(true)
})

test('disables profiling unless the HTTP listener was configured explicitly', async () => {
  const responses = profileRoutes(null).map(({ handle }) => handle(httpRequest()))
  for (const response of await Promise.all(responses))
    expect(JSON.parse(String(response.body))).toMatchObject({
      status: 403,
      detail: expect.stringContaining('--http'),
    })
})
