import { once } from 'node:events'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { afterEach, describe, expect, it } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { until } from '../../../test/support/turns.ts'
import { AssertionError } from '../../base/assert.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { HttpListener, type HttpListenerOptions } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'
import { httpProblem } from './problem.ts'

const opened: HttpListener[] = []
afterEach(async () => {
  for (const listener of opened.splice(0)) await listener.close(0)
})

const { logger, lines } = keptLog('debug')

const PLAIN = { method: 'GET', isPlain: true, handle: () => jsonAnswer(200, { ok: true }) } as const
const ROUTES: readonly HttpRoute[] = [
  { ...PLAIN, path: '/metrics', needs: { operation: 'describe', type: 'cluster' } },
  { ...PLAIN, path: '/health', needs: 'nothing' },
  {
    method: 'POST',
    path: '/echo/:name',
    needs: 'admission',
    handle: ({ body, parameters, query, clientHost }) =>
      jsonAnswer(200, { body: body ?? null, parameters, query, clientHost }),
  },
  {
    method: 'GET',
    path: '/private',
    needs: 'admission',
    handle: () => jsonAnswer(200, { ok: true }),
  },
  {
    method: 'GET',
    path: '/refused',
    needs: 'admission',
    handle: () => {
      throw httpProblem('not-ready', 'come back later')
    },
  },
  {
    method: 'GET',
    path: '/broken',
    needs: 'admission',
    handle: () => Promise.reject(new TypeError('the disk is on fire')),
  },
  {
    method: 'GET',
    path: '/stream',
    needs: 'admission',
    handle: () => ({ status: 200, contentType: 'text/plain', body: Readable.from(['a', 'b']) }),
  },
]

async function open(more: Partial<HttpListenerOptions> = {}, routes = ROUTES): Promise<string> {
  const all = new HttpRoutes()
  all.add(...routes)
  const listener = await HttpListener.open({
    host: '127.0.0.1',
    port: 0,
    routes: all,
    environment: systemEnvironment,
    logger,
    connectionsMax: 10,
    bodyBytesMax: 1000,
    headerTimeoutMs: 10_000,
    entry: OPEN_ENTRY,
    isLoadedAtOnce: false,
    ...more,
  })
  opened.push(listener)
  return `http://127.0.0.1:${listener.port}`
}

/** Sends these bytes and resolves to what comes back until the other side closes. */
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

it('takes the descriptors of others, never those of clients, and closes whom there is none for', async () => {
  const descriptors = new DescriptorBudget(4, { log: 1, connection: 2, other: 1 })
  const url = await open({ descriptors })
  const port = Number(new URL(url).port)
  const first = connect(port, '127.0.0.1')
  await once(first, 'connect')
  await until(() => descriptors.used('other') > 0)
  const second = connect(port, '127.0.0.1').resume()
  await once(second, 'close')
  expect(descriptors.room('connection')).toBe(2)
  first.destroy()
  await until(() => descriptors.used('other') === 0)
  expect((await fetch(`${url}/private`)).status).toBe(200)
})

describe('a route', () => {
  it('is given parameters, query and JSON', async () => {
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

  it('that deletes is served though the type of a body is named and none is sent', async () => {
    const route: HttpRoute = {
      method: 'DELETE',
      path: '/it',
      needs: 'admission',
      handle: () => jsonAnswer(200, {}),
    }
    const url = await open({}, [route])
    const headers = { 'content-type': 'application/json' }
    expect((await fetch(`${url}/it`, { method: 'DELETE', headers })).status).toBe(200)
  })

  it('may answer by a stream', async () => {
    const response = await fetch(`${await open()}/stream`)
    expect(await response.text()).toBe('ab')
  })

  it('refuses by a problem with a name', async () => {
    const response = await fetch(`${await open()}/refused`)
    expect(response.status).toBe(503)
    expect(await problemOf(response)).toEqual({
      type: 'urn:millrace:problem:not-ready',
      title: 'Broker not ready',
      status: 503,
      detail: 'come back later',
    })
  })

  it('that fails is told in the log with where, and to the client without', async () => {
    const response = await fetch(`${await open()}/broken`)
    expect(await problemOf(response)).toMatchObject({
      status: 500,
      detail: 'the request failed with an unexpected error: see the broker log for details',
    })
    const line = lines.find((text) => text.includes('HTTP request failed with an internal error'))
    expect(line).toContain('the disk is on fire')
    expect(line).toContain('http-listener.test')
  })

  it('that meets a fault of ours ends the process', async () => {
    const route: HttpRoute = {
      method: 'GET',
      path: '/',
      needs: 'admission',
      handle: () => {
        throw new AssertionError('impossible')
      },
    }
    const url = await open({}, [route])
    const others = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    const ended = once(process, 'uncaughtException')
    try {
      await fetch(url)
      const [error] = await ended
      expect(error).toMatchObject({ message: 'impossible' })
    } finally {
      for (const listener of others) process.on('uncaughtException', listener)
    }
  })

  it('is served only under an IP address or an allowed host name', async () => {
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

describe('a request that a web page makes', () => {
  const post = async (headers: Record<string, string>) => {
    const url = await open()
    const host = new URL(url).host
    const lines = Object.entries({ host, ...headers }).map(([name, value]) => `${name}: ${value}\r\n`)
    return exchange(url, `POST /echo/it HTTP/1.1\r\n${lines.join('')}connection: close\r\n\r\n`)
  }

  it('is refused where its origin is another, and where its name was made to lead here', async () => {
    for (const origin of ['http://evil.example', 'null', 'http://localhost:1'])
      expect(await post({ origin })).toMatch(/^HTTP\/1.1 403 .*problem:cross-origin/s)
    expect(await post({ host: 'evil.example', origin: 'http://evil.example' })).toMatch(/^HTTP\/1.1 403 /)
  })

  it('is served where the page came from here', async () => {
    expect(await post({ host: 'localhost:9644', origin: 'http://localhost:9644' })).toMatch(/^HTTP\/1.1 200 /)
    expect(await post({ host: '[::1]:9644', origin: 'http://[::1]:9644' })).toMatch(/^HTTP\/1.1 200 /)
  })
})

describe('requests that wait', () => {
  it('leave half of the connections to others', async () => {
    const waits: HttpRoute = {
      method: 'GET',
      path: '/waits',
      needs: 'admission',
      waits: true,
      handle: ({ aborted }) =>
        new Promise((resolve) => aborted.addEventListener('abort', () => resolve(jsonAnswer(200, {})))),
    }
    const url = await open({ connectionsMax: 4 }, [...ROUTES, waits])
    const gone = new AbortController()
    const waiting = [1, 2].map(() => fetch(`${url}/waits`, { signal: gone.signal }).catch(() => null))
    const answers = async () => (await fetch(`${url}/waits`, { signal: AbortSignal.timeout(100) })).status
    let status = 0
    while (status !== 503) status = await answers().catch(() => 0)
    expect((await fetch(`${url}/private`)).status).toBe(200)
    gone.abort()
    await Promise.all(waiting)
  })
})

describe('what is not served', () => {
  it('is answered by a problem: paths, methods, media types, bodies', async () => {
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
    ['a head that is too large', `GET / HTTP/1.1\r\nx: ${'y'.repeat(20_000)}\r\n\r\n`, 431],
  ])('is closed: %s', async (_what, bytes, status) => {
    const answer = await exchange(await open(), bytes)
    expect(answer).toMatch(new RegExp(`^HTTP/1.1 ${status} `))
    expect(answer).toContain('"type":"urn:millrace:problem:bad-request"')
  })

  it('is closed: a head that does not end', async () => {
    const url = await open({ headerTimeoutMs: 100 })
    expect(await exchange(url, 'GET / HTTP/1.1\r\nx: ')).toMatch(/^HTTP\/1.1 408 /)
  })
})

describe('a listener that closes', () => {
  it('ends what is idle at once, and what is not answered when its time is up', async () => {
    let asked: () => void = () => {}
    const isAsked = new Promise<void>((resolve) => {
      asked = resolve
    })
    const never: HttpRoute = {
      method: 'GET',
      path: '/never',
      needs: 'admission',
      handle: ({ aborted }) => {
        asked()
        return new Promise((resolve) => aborted.addEventListener('abort', () => resolve(jsonAnswer(200, {}))))
      },
    }
    const url = await open({}, [never])
    const answer = fetch(`${url}/never`).catch((error: unknown) => error)
    await isAsked
    await opened.pop()!.close(50)
    expect(await answer).toBeInstanceOf(Error)
  })
})

it('serves the requests of one turn of the event loop together', async () => {
  const handled: string[] = []
  const handle: HttpRoute['handle'] = ({ query }) => {
    handled.push(query['n']!)
    return jsonAnswer(200, {})
  }
  const ends: (() => void)[] = []
  const environment = { ...systemEnvironment, afterTurn: (callback: () => void) => void ends.push(callback) }
  const route: HttpRoute = {
    method: 'GET',
    path: '/noted',
    needs: 'admission',
    query: { n: {} },
    handle,
  }
  const url = await open({ environment, isLoadedAtOnce: true }, [route])
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  socket.write(['1', '2'].map((n) => `GET /noted?n=${n} HTTP/1.1\r\nhost: localhost\r\n\r\n`).join(''))
  await until(() => ends.length > 0)
  expect(handled).toEqual([])
  ends[0]!()
  await until(() => handled.length === 2)
  expect(handled).toEqual(['1', '2'])
  socket.destroy()
})
