import { addAbortListener, once } from 'node:events'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { afterEach, describe, expect, it } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { AssertionError } from '../../base/assert.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { HttpListener, type HttpListenerOptions } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'
import { httpProblemError } from './problem.ts'

const opened: HttpListener[] = []
afterEach(async () => {
  for (const listener of opened.splice(0)) await listener.close(0)
})

const { logger, lines } = recordingLogger('debug')

const PLAIN = { method: 'GET', handle: () => jsonResponse(200, { ok: true }) } as const
const ROUTES: readonly HttpRoute[] = [
  { ...PLAIN, path: '/metrics', requires: { operation: 'describe', type: 'cluster' } },
  { ...PLAIN, path: '/health', requires: 'nothing' },
  {
    method: 'POST',
    path: '/echo/:name',
    body: {},
    isBodyOptional: true,
    query: { a: { type: 'string' } },
    requires: 'authentication',
    handle: ({ body, parameters, query, clientHost }) =>
      jsonResponse(200, { body: body ?? null, parameters, query, clientHost }),
  },
  {
    method: 'GET',
    path: '/private',
    requires: 'authentication',
    handle: () => jsonResponse(200, { ok: true }),
  },
  {
    method: 'GET',
    path: '/refused',
    requires: 'authentication',
    handle: () => {
      throw httpProblemError('not-ready', 'come back later')
    },
  },
  {
    method: 'GET',
    path: '/broken',
    requires: 'authentication',
    handle: () => Promise.reject(new TypeError('the disk is on fire')),
  },
  {
    method: 'GET',
    path: '/stream',
    requires: 'authentication',
    handle: () => ({ status: 200, contentType: 'text/plain', body: Readable.from(['a', 'b']) }),
  },
]

async function open(overrides: Partial<HttpListenerOptions> = {}, routes = ROUTES): Promise<string> {
  const router = new HttpRoutes()
  router.add(...routes)
  const listener = await HttpListener.open({ ...LISTENER_OPTIONS, routes: router, logger, ...overrides })
  opened.push(listener)
  return `http://127.0.0.1:${listener.port}`
}

/** Sends raw bytes and returns everything received until the server closes the connection. */
async function exchange(url: string, bytes: string): Promise<string> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  socket.on('error', () => {})
  socket.write(bytes)
  return await text(socket)
}

async function problemOf(response: Response) {
  expect(response.headers.get('content-type')).toContain('application/problem+json')
  return (await response.json()) as Record<string, unknown>
}

it('closes a new connection rather than use descriptors reserved for Kafka clients', async () => {
  const descriptors = new DescriptorBudget(4, { log: 1, connection: 2, other: 1 })
  const url = await open({ descriptors })
  const port = Number(new URL(url).port)
  const first = connect(port, '127.0.0.1')
  await once(first, 'connect')
  await until(() => descriptors.used('other') > 0)
  const second = connect(port, '127.0.0.1').resume()
  await once(second, 'close')
  expect(descriptors.available('connection')).toBe(2)
  first.destroy()
  await until(() => descriptors.used('other') === 0)
  expect((await fetch(`${url}/private`)).status).toBe(200)
})

describe('routing', () => {
  it('passes path parameters, the query and the JSON body to the handler', async () => {
    const url = await open()
    const response = await fetch(`${url}/echo/it?a=1&a=2`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"x":1}',
    })
    expect(await response.json()).toEqual({
      body: { x: 1 },
      parameters: { name: 'it' },
      query: { a: '2' },
      clientHost: '127.0.0.1',
    })
  })

  it('serves a DELETE with a Content-Type but no body', async () => {
    const route: HttpRoute = {
      method: 'DELETE',
      path: '/it',
      requires: 'authentication',
      handle: () => jsonResponse(200, {}),
    }
    const url = await open({}, [route])
    const headers = { 'content-type': 'application/json' }
    expect((await fetch(`${url}/it`, { method: 'DELETE', headers })).status).toBe(200)
  })

  it('streams a response body', async () => {
    const response = await fetch(`${await open()}/stream`)
    expect(await response.text()).toBe('ab')
  })

  it('sends a thrown problem as an RFC 9457 response', async () => {
    const response = await fetch(`${await open()}/refused`)
    expect(response.status).toBe(503)
    expect(await problemOf(response)).toEqual({
      type: 'urn:millrace:problem:not-ready',
      title: 'Broker not ready',
      status: 503,
      detail: 'come back later',
    })
  })

  it('logs an unexpected error with its stack and hides it from the client', async () => {
    const response = await fetch(`${await open()}/broken`)
    expect(await problemOf(response)).toMatchObject({
      status: 500,
      detail: 'the request failed with an unexpected error: see the broker log for details',
    })
    const line = lines.find((text) => text.includes('HTTP request failed with an internal error'))
    expect(line).toContain('the disk is on fire')
    expect(line).toContain('http-listener.test')
  })

  it('rethrows an assertion failure as an uncaught exception', async () => {
    const route: HttpRoute = {
      method: 'GET',
      path: '/',
      requires: 'authentication',
      handle: () => {
        throw new AssertionError('impossible')
      },
    }
    const url = await open({}, [route])
    const savedListeners = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    const ended = once(process, 'uncaughtException')
    try {
      await fetch(url)
      const [error] = await ended
      expect(error).toMatchObject({ message: 'impossible' })
    } finally {
      for (const listener of savedListeners) process.on('uncaughtException', listener)
    }
  })

  it('requires the Host header to be an IP address or an allowed name', async () => {
    const url = await open({ hostNames: ['Millrace', '*.svc'] })
    const get = (host: string) =>
      exchange(url, `GET /private HTTP/1.1\r\nhost: ${host}\r\nconnection: close\r\n\r\n`)
    for (const host of ['localhost:1', '127.0.0.1', 'millrace:9644', 'MILLRACE.', 'a.b.svc:1'])
      expect(await get(host)).toMatch(/^HTTP\/1.1 200 /)
    for (const host of ['evil.example', 'millrace.evil.example', 'evilsvc', '127.0.0.1.evil.example'])
      expect(await get(host)).toMatch(/^HTTP\/1.1 403 .*problem:host-not-allowed/s)
  })

  it('skips the host name check only for a public route', async () => {
    const url = await open()
    const get = (path: string) =>
      exchange(url, `GET ${path} HTTP/1.1\r\nhost: evil.example\r\nconnection: close\r\n\r\n`)
    expect(await get('/health')).toMatch(/^HTTP\/1.1 200 /)
    expect(await get('/metrics')).toMatch(/^HTTP\/1.1 403 .*problem:host-not-allowed/s)
  })
})

describe('browser requests', () => {
  const post = async (headers: Record<string, string>) => {
    const url = await open()
    const host = new URL(url).host
    const lines = Object.entries({ host, ...headers }).map(([name, value]) => `${name}: ${value}\r\n`)
    return exchange(url, `POST /echo/it HTTP/1.1\r\n${lines.join('')}connection: close\r\n\r\n`)
  }

  it('rejects cross-origin requests and DNS rebinding', async () => {
    for (const origin of ['http://evil.example', 'null', 'http://localhost:1'])
      expect(await post({ origin })).toMatch(/^HTTP\/1.1 403 .*problem:cross-origin/s)
    expect(await post({ host: 'evil.example', origin: 'http://evil.example' })).toMatch(/^HTTP\/1.1 403 /)
  })

  it('rejects a form that the plain HTTP site of the same host name submits', async () => {
    const form = {
      host: 'localhost',
      origin: 'http://localhost',
      'sec-fetch-site': 'cross-site',
      'sec-fetch-dest': 'document',
      'sec-fetch-user': '?1',
    }
    expect(await post(form)).toMatch(/^HTTP\/1.1 403 .*problem:cross-origin/s)
  })

  it.each([
    [403, 'cross-site', 'image', '?0'],
    [403, 'same-site', 'empty', '?0'],
    [403, 'cross-site', 'iframe', '?1'],
    [403, 'cross-site', 'document', '?0'],
    [200, 'cross-site', 'document', '?1'],
    [200, 'same-origin', 'empty', '?0'],
    [200, 'none', 'document', '?0'],
  ])('returns %i for a GET with the fetch metadata %s, %s, %s', async (status, site, dest, user) => {
    const headers = { 'sec-fetch-site': site, 'sec-fetch-dest': dest, 'sec-fetch-user': user }
    expect((await fetch(`${await open()}/private`, { headers })).status).toBe(status)
  })

  it('serves same-origin requests', async () => {
    expect(await post({ host: 'localhost:9644', origin: 'http://localhost:9644' })).toMatch(/^HTTP\/1.1 200 /)
    expect(await post({ host: '[::1]:9644', origin: 'http://[::1]:9644' })).toMatch(/^HTTP\/1.1 200 /)
  })
})

describe('long polls', () => {
  it('can use at most half of the connections', async () => {
    const longPollRoute: HttpRoute = {
      method: 'GET',
      path: '/waits',
      requires: 'authentication',
      longPolls: true,
      handle: ({ aborted }) =>
        new Promise((resolve) => addAbortListener(aborted, () => resolve(jsonResponse(200, {})))),
    }
    const url = await open({ connectionsMax: 4 }, [...ROUTES, longPollRoute])
    const controller = new AbortController()
    const waiting = [1, 2].map(() => fetch(`${url}/waits`, { signal: controller.signal }).catch(() => null))
    const poll = async () => (await fetch(`${url}/waits`, { signal: AbortSignal.timeout(100) })).status
    let status = 0
    while (status !== 503) status = await poll().catch(() => 0)
    expect((await fetch(`${url}/private`)).status).toBe(200)
    controller.abort()
    await Promise.all(waiting)
  })
})

describe('invalid requests', () => {
  it('returns problem details for an invalid path, method, media type or body', async () => {
    const url = await open()
    const post = (body: string, type: string) =>
      fetch(`${url}/echo/it`, { method: 'POST', body, headers: { 'content-type': type } })
    expect(await problemOf(await fetch(`${url}/nowhere`))).toMatchObject({
      type: 'urn:millrace:problem:not-found',
      detail: 'the path /nowhere does not exist: see /docs for the API reference',
    })
    const wrongMethod = await fetch(`${url}/private`, { method: 'DELETE' })
    expect(wrongMethod.headers.get('allow')).toBe('GET')
    expect(await problemOf(wrongMethod)).toMatchObject({ status: 405 })
    for (const method of ['QUERY', 'OPTIONS', 'PROPFIND'])
      expect(
        await exchange(url, `${method} /private HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`),
      ).toMatch(/^HTTP\/1.1 405 .*\r\nallow: GET\r\n/is)
    const asText = { method: 'PUT', body: 'text', headers: { 'content-type': 'text/plain' } }
    expect(await problemOf(await fetch(`${url}/private`, asText))).toMatchObject({ status: 405 })
    expect(await problemOf(await post('{', 'application/json'))).toMatchObject({ status: 400 })
    for (const type of ['text/xml', 'text/plain', 'application/x-www-form-urlencoded'])
      expect(await problemOf(await post('a=b', type))).toMatchObject({
        status: 415,
        detail: expect.stringContaining('application/json'),
      })
    const large = JSON.stringify({ x: 'y'.repeat(2000) })
    expect(await problemOf(await post(large, 'application/json'))).toMatchObject({ status: 413 })
    expect(await problemOf(await fetch(`${url}/%`))).toMatchObject({ status: 400 })
  })

  it.each([
    ['garbage', '\x16\x03\x01 this is no HTTP\r\n\r\n', 400],
    ['oversized headers', `GET / HTTP/1.1\r\nx: ${'y'.repeat(20_000)}\r\n\r\n`, 431],
  ])('closes the connection after %s', async (_what, bytes, status) => {
    const response = await exchange(await open(), bytes)
    expect(response).toMatch(new RegExp(`^HTTP/1.1 ${status} `))
    expect(response).toContain('"type":"urn:millrace:problem:bad-request"')
  })

  it('rejects a request whose client ends the connection within the body', async () => {
    const socket = connect(Number(new URL(await open()).port), '127.0.0.1')
    socket.end(
      'POST /echo/it HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{',
    )
    expect(await text(socket)).toMatch(/^HTTP\/1.1 400 .*Parse Error/s)
  })

  it('closes the connection after the header timeout', async () => {
    const url = await open({ headerTimeoutMs: 100 })
    expect(await exchange(url, 'GET / HTTP/1.1\r\nx: ')).toMatch(/^HTTP\/1.1 408 /)
  })
})

describe('shutdown', () => {
  it('aborts pending requests after the grace period', async () => {
    let onRequest: () => void = () => {}
    const requestReceived = new Promise<void>((resolve) => {
      onRequest = resolve
    })
    const never: HttpRoute = {
      method: 'GET',
      path: '/never',
      requires: 'authentication',
      handle: ({ aborted }) => {
        onRequest()
        return new Promise((resolve) => addAbortListener(aborted, () => resolve(jsonResponse(200, {}))))
      },
    }
    const url = await open({}, [never])
    const response = fetch(`${url}/never`).catch((error: unknown) => error)
    await requestReceived
    await opened.pop()!.close(50)
    expect(await response).toBeInstanceOf(Error)
  })
})

it('handles the requests of one event loop iteration as a batch', async () => {
  const handled: string[] = []
  const handle: HttpRoute['handle'] = ({ query }) => {
    handled.push(String(query['n']))
    return jsonResponse(200, {})
  }
  const callbacks: (() => void)[] = []
  const environment = { ...systemEnvironment, defer: (callback: () => void) => void callbacks.push(callback) }
  const route: HttpRoute = {
    method: 'GET',
    path: '/noted',
    requires: 'authentication',
    query: { n: {} },
    handle,
  }
  const url = await open({ environment, isRouterPreloaded: true }, [route])
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  socket.write(['1', '2'].map((n) => `GET /noted?n=${n} HTTP/1.1\r\nhost: localhost\r\n\r\n`).join(''))
  await until(() => callbacks.length > 0)
  expect(handled).toEqual([])
  callbacks[0]!()
  await until(() => handled.length === 2)
  expect(handled).toEqual(['1', '2'])
  socket.destroy()
})
