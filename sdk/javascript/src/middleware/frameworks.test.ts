import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import fastify, { type FastifyRequest } from 'fastify'
import { type Context, Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { rateLimiterService } from '../../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { uniqueName } from '../../../../test/support/data/unique-names.ts'
import { deferred, until } from '../../../../test/support/runtime/wait.ts'
import {
  expressRateLimit,
  fastifyRateLimit,
  honoRateLimit,
  Millrace,
  NotFoundError,
  QuotaExceededError,
  type RateLimitOptions,
  withRateLimit,
} from '../node-client.ts'

let broker: MemoryBroker
let millrace: Millrace
beforeAll(async () => {
  broker = await MemoryBroker.withServices(rateLimiterService.clone())
  millrace = new Millrace(broker.httpUrl, new ManualEnvironment())
})
afterAll(async () => {
  await millrace.close()
  await broker.stop()
})

type CreateApp = (
  options: RateLimitOptions<unknown>,
  handle: () => Promise<string>,
) => Promise<RequestListener>

// The routes other than `/` check that the middleware keeps the framework's type inference.
const APPS: Record<string, CreateApp> = {
  async Express(options, handle) {
    return express()
      .use(expressRateLimit(millrace, { ...options, key: (request) => request.get('x-user') }))
      .use(
        '/typed',
        expressRateLimit(millrace, { ...options, key: (request: express.Request) => request.path }),
      )
      .get('/users/:id', expressRateLimit(millrace, { limit: 'api' }), (request, response) =>
        response.json(request.params.id),
      )
      .get('/', async (_, response) => response.send(await handle()))
  },
  async Fastify(options, handle) {
    const app = fastify()
    app.addHook(
      'onRequest',
      fastifyRateLimit(millrace, { ...options, key: ({ headers }) => headers['x-user'] }),
    )
    const preHandler = fastifyRateLimit(millrace, { ...options, key: ({ id }: FastifyRequest) => id })
    app.get<{ Reply: { 200: string } }>('/typed', { preHandler }, async (request) => request.url)
    app.get('/inline', { onRequest: fastifyRateLimit(millrace, { limit: 'api' }) }, handle)
    await app.get('/', handle).ready()
    return app.routing
  },
  async Hono(options, handle) {
    const app = new Hono()
      .use(honoRateLimit(millrace, { ...options, key: ({ req }) => req.header('x-user') }))
      .use('/typed', honoRateLimit(millrace, { ...options, key: ({ req }: Context) => req.query('user') }))
      .get('/users/:id', honoRateLimit(millrace, { limit: 'api' }), (context) =>
        context.text(context.req.param('id')),
      )
      .get('/', async () => new Response(await handle()))
      .onError((_, context) => context.text('failed', 500))
    return getRequestListener(app.fetch, { overrideGlobalObjects: false })
  },
  async 'Web-standard handlers'(options, handle) {
    const key = ({ headers }: Request) => headers.get('x-user') ?? '127.0.0.1'
    const handler = withRateLimit(millrace, { ...options, key }, async () => new Response(await handle()))
    return getRequestListener((request) => handler(request), { overrideGlobalObjects: false })
  },
}

describe.each(Object.entries(APPS))('the middleware for %s', (_, createApp) => {
  async function serve(options: Partial<RateLimitOptions<unknown>> = {}) {
    const limit = uniqueName('api')
    const handle = vi.fn(async () => 'hello')
    const server = createServer(await createApp({ limit, ...options }, handle))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const get = (user?: string) => fetch(url, { headers: user === undefined ? {} : { 'x-user': user } })
    return { limit, handle, get, statusOf: async (user?: string) => (await get(user)).status }
  }

  it('sets the RateLimit headers, and rejects a request over the limit', async () => {
    const { limit, handle, get } = await serve({ cost: async () => 2 })
    await millrace.limits.set(limit, { limit: 3, window: '1h' })
    const allowed = await get()
    const rejected = await get()
    expect([await allowed.text(), rejected.status]).toEqual(['hello', 429])
    for (const { headers } of [allowed, rejected]) {
      expect(headers.get('ratelimit-policy')).toBe(`"${limit}";q=3;w=3600`)
      expect(headers.get('ratelimit')).toContain(`"${limit}";r=1;t=`)
    }
    expect(Number(rejected.headers.get('retry-after'))).toBeGreaterThan(0)
    expect(await rejected.json()).toEqual({ title: 'Too Many Requests', status: 429 })
    expect(handle).toHaveBeenCalledOnce()
  })

  it('limits each key, and uses the address for a request without one', async () => {
    const { limit, statusOf } = await serve()
    await millrace.limits.set(limit, { limit: 1, window: '1h' })
    for (const user of ['ann', 'x'.repeat(257), 'x'.repeat(258), undefined])
      expect([await statusOf(user), await statusOf(user)]).toEqual([200, 429])
    expect(await statusOf('127.0.0.1')).toBe(429)
  })

  it('holds the slot of a concurrency limit until the request ends, even with an error', async () => {
    const { limit, handle, statusOf } = await serve()
    await millrace.limits.set(limit, { algorithm: 'concurrency', limit: 1, lease: '1h' })
    const body = deferred<string>()
    handle.mockReturnValueOnce(body.promise)
    const first = statusOf()
    await until(() => handle.mock.calls.length === 1)
    expect(await statusOf()).toBe(429)
    body.reject(new Error('the handler failed'))
    expect(await first).toBe(500)
    while ((await statusOf()) !== 200);
  })

  it.each([false, true])(
    'reports an unknown limit and responds with 503, with failClosed %s',
    async (failClosed) => {
      const onError = vi.fn()
      expect(await (await serve({ failClosed, onError })).statusOf()).toBe(503)
      expect(onError.mock.calls[0]![0]).toBeInstanceOf(NotFoundError)
    },
  )

  it('logs repeated errors once if there is no callback', async () => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => {})
    onTestFinished(() => log.mockRestore())
    const { statusOf } = await serve()
    await Promise.all([statusOf(), statusOf()])
    expect(log).toHaveBeenCalledOnce()
  })

  it('does not fail open if a flood fills the queue of checks', async () => {
    const check = vi.spyOn(millrace.limits, 'check').mockRejectedValue(new QuotaExceededError('too many'))
    onTestFinished(() => check.mockRestore())
    expect(await (await serve({ onError: () => {} })).statusOf()).toBe(503)
  })

  it('does not fail open on an invalid cost', async () => {
    expect(await (await serve({ cost: () => Number.NaN })).statusOf()).toBe(500)
  })
})

describe('withRateLimit', () => {
  const request = new Request('https://example.com/')

  it('passes on all arguments, and adds the headers to an immutable response', async () => {
    const limit = uniqueName('api')
    await millrace.limits.set(limit, { limit: 1, window: '1h' })
    const handler = withRateLimit(millrace, { limit, key: () => 'ann' }, ({ url }, path: string) =>
      Response.redirect(url + path, 307),
    )
    const { status, headers } = await handler(request, 'next')
    expect([status, headers.get('location')]).toEqual([307, 'https://example.com/next'])
    expect(headers.get('ratelimit')).toContain(';r=0;')
  })

  it.each([new Response(), undefined])('returns the same %o as its handler', async (response) => {
    const limit = uniqueName('api')
    await millrace.limits.set(limit, { limit: 1, window: '1h' })
    expect(await withRateLimit(millrace, { limit, key: () => 'ann' }, () => response)(request)).toBe(response)
  })

  it('rejects a request without a key, which would share a quota', async () => {
    const wrap = (key?: () => null) => withRateLimit(millrace, { limit: 'api', key }, () => new Response())
    expect(wrap).toThrow('pass the option key')
    await expect(wrap(() => null)(request)).rejects.toThrow('pass the option key')
  })
})
