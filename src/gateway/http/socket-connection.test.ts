import { addAbortListener, once } from 'node:events'
import { connect } from 'node:net'
import { Readable } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { openCallSocket } from '../../../test/support/clients/call-socket.ts'
import { NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { deferred, settled, until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { HttpListener, type HttpListenerOptions } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const USER_BYTES = 1_000_000
const POST = { method: 'POST', requires: 'authentication', body: {}, isBodyOptional: true } as const

async function open(options: Partial<HttpListenerOptions> = {}, ...extraRoutes: HttpRoute[]) {
  const waiting = new Set<(text: string) => void>()
  const routes = new HttpRoutes()
  routes.add(
    ...extraRoutes,
    {
      ...POST,
      path: '/echo/:name',
      query: { count: { type: 'integer' } },
      isIdempotent: true,
      handle: ({ body, parameters, query, principal, idempotency }) =>
        jsonResponse(
          201,
          { body, parameters, query, user: principal.name, key: idempotency?.key },
          { 'X-Own': '1' },
        ),
    },
    {
      ...POST,
      path: '/wait',
      longPolls: true,
      handle: ({ aborted }) =>
        new Promise((resolve) => {
          const finish = (text: string) => waiting.delete(finish) && resolve(jsonResponse(200, text))
          waiting.add(finish)
          addAbortListener(aborted, () => finish('aborted'))
        }),
    },
  )
  const admission = new AdmissionControl(systemEnvironment, {
    'endpoint.request.memory.max.bytes': 2 * USER_BYTES,
    'http.max.waiting.requests.per.user': 2,
  })
  const listener = await HttpListener.open({
    ...LISTENER_OPTIONS,
    connectionsMax: 100,
    routes,
    admission,
    ...options,
  })
  onTestFinished(() => listener.close(0))
  const url = `http://127.0.0.1:${listener.port}`
  return { url, listener, waiting, endpoint: admission.endpoints[0]! }
}

describe('a call', () => {
  it('reaches its route with the same input as over HTTP', async () => {
    const client = await openCallSocket((await open()).url)
    const response = await client.call('POST', '/echo/%C3%A9?count=2', '{"a":"é😀"}', {
      'idempotency-key': 'k',
    })
    expect(response).toMatchObject({ status: 201, headers: { 'x-own': '1' } })
    expect(JSON.parse(response.text)).toEqual({
      body: { a: 'é😀' },
      parameters: { name: 'é' },
      query: { count: 2 },
      user: 'ANONYMOUS',
      key: 'k',
    })
  })

  it.each([
    ['POST', '/nowhere', ''],
    ['PUT', '/wait', ''],
    ['POST', '/echo/%', ''],
    ['POST', '/echo/a?count=x', ''],
    ['POST', '/echo/a', '{'],
    ['POST', '/echo/a', '{"__proto__":1}'],
    ['POST', '/echo/a', `"${'x'.repeat(2_000)}"`],
  ])('is rejected as over HTTP: %s %s', async (method, path, body) => {
    const { url } = await open()
    const overHttp = await fetch(url + path, {
      method,
      ...(body && { body, headers: { 'content-type': 'application/json' } }),
    })
    expect(overHttp.status).toBeGreaterThanOrEqual(400)
    const client = await openCallSocket(url)
    expect(await client.call(method, path, body)).toMatchObject({
      status: overHttp.status,
      text: await overHttp.text(),
    })
  })

  it('does not wait for earlier calls, and responses of one iteration share a message', async () => {
    const { url, waiting } = await open()
    const client = await openCallSocket(url)
    const polls = [client.call('POST', '/wait'), client.call('POST', '/wait')]
    await until(() => waiting.size === 2)
    expect((await client.call('POST', '/echo/a')).status).toBe(201)
    const messageCount = client.messageCount()
    for (const finish of waiting) finish('done')
    await Promise.all(polls)
    expect(client.messageCount()).toBe(messageCount + 1)
  })

  it('is aborted by its cancellation, or when the connection closes', async () => {
    const { url, waiting, endpoint } = await open()
    const client = await openCallSocket(url)
    client.webSocket.send('[7,"POST","/wait",{},0]\n[8,"POST","/wait",{},0]\n')
    await until(() => waiting.size === 2)
    client.webSocket.send('[7]\n[99]\n')
    await until(() => waiting.size === 1)
    client.webSocket.terminate()
    await until(() => waiting.size + endpoint.connectionCount === 0)
    await expect.poll(() => endpoint.memory.usedBytes + endpoint.waiting.usedBytes).toBe(0)
  })

  it('frees its memory if it is cancelled before its handler starts', async () => {
    const started = deferred<void>()
    const warmedUp = deferred<void>()
    const { url, endpoint } = await open(
      {},
      {
        ...POST,
        path: '/cold',
        warmUp: () => warmedUp.promise,
        handle: ({ aborted }) => {
          started.resolve()
          return new Promise((resolve) => addAbortListener(aborted, () => resolve(jsonResponse(200, {}))))
        },
      },
    )
    const client = await openCallSocket(url)
    client.webSocket.send('[7,"POST","/cold",{},0]\n[7]\n')
    await client.call('POST', '/echo/a')
    warmedUp.resolve()
    await started.promise
    await expect.poll(() => endpoint.memory.usedBytes).toBe(0)
  })

  it('gets a binary response, but no stream', async () => {
    const stream = Readable.from(['a'])
    const route = (path: string, body: Buffer | Readable): HttpRoute => ({
      ...POST,
      path,
      handle: () => ({ status: 200, contentType: 'text/plain', body }),
    })
    const { url } = await open({}, route('/bytes', Buffer.alloc(3e6, 'x')), route('/stream', stream))
    const client = await openCallSocket(url)
    const [first, bytes, streamed] = await Promise.all(
      ['/echo/a', '/bytes', '/stream'].map((path) => client.call('POST', path)),
    )
    expect([first!.status, bytes!.text.length, streamed!.status, stream.destroyed]).toEqual([
      201,
      3e6,
      400,
      true,
    ])
  })

  it.each([
    '',
    'nonsense\n',
    '[1,"POST","/wait",{},0]',
    '[1,"POST","/wait",{},5]\n{}',
    '[1,"POST","/wait",{},-1]\n',
    '[1,"POST","/wait",{"a":1},0]\n',
    '[1,"POST","/wait",null,0]\n',
    '[1,"POST","/wait",{"Fence-Token":"1"},0]\n',
    '["1","POST","/wait",{},0]\n',
    '[1,"constructor","/wait",{},0]\n',
    '[1,"POST","wait",{},0]\n',
    `[1,"POST","/${'x'.repeat(20_000)}",{},0]\n`,
    '[1,"POST","/wait",{},0]\n[1,"POST","/wait",{},0]\n',
  ])('that is malformed closes the connection (%#)', async (message) => {
    const { url, endpoint } = await open()
    const { webSocket } = await openCallSocket(url)
    webSocket.send(message)
    expect((await once(webSocket, 'close'))[0]).toBe(1008)
    await expect.poll(() => endpoint.memory.usedBytes).toBe(0)
  })
})

describe('the limits of a user', () => {
  it('count long polls', async () => {
    const { url, waiting } = await open()
    const client = await openCallSocket(url)
    client.webSocket.send('[101,"POST","/wait",{},0]\n[102,"POST","/wait",{},0]\n')
    await until(() => waiting.size === 2)
    expect(await client.call('POST', '/wait')).toMatchObject({ status: 503, headers: { 'retry-after': '1' } })
  })

  it('reject calls beyond the request memory', async () => {
    const finish = deferred<void>()
    const slow = { ...POST, path: '/slow', handle: () => finish.promise.then(() => jsonResponse(200, {})) }
    const { url, endpoint } = await open({}, slow)
    const client = await openCallSocket(url)
    const calls = Array.from({ length: 1_000 }, () => client.call('POST', '/slow'))
    expect((await calls.at(-1)!).status).toBe(503)
    expect(endpoint.memory.usedBytes).toBeLessThan(1.1 * USER_BYTES)
    finish.resolve()
    expect(new Set((await Promise.all(calls)).map(({ status }) => status))).toEqual(new Set([200, 503]))
    await expect.poll(() => endpoint.memory.usedBytes).toBe(0)
  })

  it('stop the input of a client that reads no responses', async () => {
    const { url, listener } = await open()
    const client = await openCallSocket(url)
    const connection = [...listener.connections][0]!
    connection.socket.cork()
    const calls = Array.from({ length: 3_000 }, () => client.call('GET', '/nowhere'))
    await until(() => connection.socket.isPaused() && connection.writableLength > 64_000)
    await settled()
    expect(connection.exchanges.size).toBeLessThan(1_000)
    connection.socket.uncork()
    await Promise.all(calls)
  })

  it('stop the calls of one message while its client reads no responses', async () => {
    const { url, listener } = await open()
    const stalled = await openCallSocket(url)
    const connection = [...listener.connections][0]!
    connection.socket.cork()
    const calls = stalled.repeat(5_000, 'GET', '/x')
    await until(() => connection.writableLength > 0)
    // The connections of a user take turns, so the first would finish before this one.
    const other = await openCallSocket(url)
    await Promise.all(calls.map(() => other.call('GET', '/x')))
    expect(connection.exchanges.size).toBeLessThan(1_000)
    connection.socket.uncork()
    await Promise.all(calls)
  })

  it('count a cancelled call until its route ends', async () => {
    const finish = deferred<void>()
    const slow = { ...POST, path: '/slow', handle: () => finish.promise.then(() => jsonResponse(200, {})) }
    const { url, endpoint } = await open({}, slow)
    const client = await openCallSocket(url)
    await client.call('POST', '/slow?compile-the-validators')
    const ids = Array.from({ length: 1_000 }, (_, index) => -index)
    client.webSocket.send(ids.map((id) => `[${id},"POST","/slow",{},0]\n[${id}]\n`).join(''))
    await client.call('POST', '/nowhere')
    expect(endpoint.memory.usedBytes).toBeGreaterThan(0.9 * USER_BYTES)
    finish.resolve()
    await expect.poll(() => endpoint.memory.usedBytes).toBe(0)
  })

  it('start no further calls of a message while responses are unread, and keep cancelled ones charged', async () => {
    const response = { status: 200, contentType: 'text/plain', body: Buffer.alloc(30e6) }
    const { url, listener } = await open({}, { ...POST, path: '/big', handle: () => response })
    const client = await openCallSocket(url)
    await client.call('POST', '/big?compile-the-validators')
    client.webSocket.pause()
    client.webSocket.send(`[0,"POST","/big",{},0]\n${'[-1]\n'.repeat(5_000)}[0]\n`)
    const later = client.call('POST', '/nowhere')
    const [connection] = listener.connections
    await until(() => connection!.writableLength > 1e6)
    await settled()
    expect([...connection!.exchanges].map(({ url }) => url)).toEqual(['/big'])
    client.webSocket.resume()
    expect((await later).status).toBe(404)
  })

  it('answer only the latest of many pings', async () => {
    const { webSocket } = await openCallSocket((await open()).url)
    const pongs: string[] = []
    webSocket.on('pong', (data) => pongs.push(String(data)))
    for (let count = 1; count <= 1_000; count++) webSocket.ping(String(count))
    await until(() => pongs.at(-1) === '1000')
    expect(pongs.length).toBeLessThan(100)
  })

  it('count a message that is incomplete', async () => {
    const { url, endpoint } = await open()
    const clients = [await openCallSocket(url), await openCallSocket(url)]
    clients[0]!.webSocket.send(Buffer.alloc(0.6 * USER_BYTES), { fin: false })
    await until(() => endpoint.memory.usedBytes > 0.6 * USER_BYTES)
    clients[1]!.webSocket.send(Buffer.alloc(0.6 * USER_BYTES), { fin: false })
    await Promise.race(clients.map(({ closed }) => closed))
    expect([...endpoint.rejections.keys()]).toEqual(['endpoint.request.memory.max.bytes'])
  })
})

describe('the handshake', () => {
  async function openWithLogin(options: Partial<HttpListenerOptions> = {}) {
    const state = { isRevoked: false }
    const verify = async (name: string) =>
      name === 'wrong' ? null : { name, scope: null, isRevoked: () => state.isRevoked }
    const security = { ...NO_LISTENER_AUTH, authenticator: { verifyToken: verify, verifyPassword: verify } }
    return { state, ...(await open({ security, ...options })) }
  }

  it('needs credentials, and its user makes all calls', async () => {
    const { url, endpoint } = await openWithLogin()
    await expect(openCallSocket(url)).rejects.toThrow('401')
    await expect(openCallSocket(url, { authorization: 'Bearer wrong' })).rejects.toThrow('401')
    const client = await openCallSocket(url, { authorization: 'Bearer ann' })
    expect((await client.call('POST', '/echo/a', '', { authorization: 'Bearer bob' })).text).toContain(
      '"ann"',
    )
    expect([...endpoint.accounts]).toMatchObject([{ user: 'ann' }])
  })

  it('is rejected for a page of another origin, and for a rebound name', async () => {
    const { url } = await open()
    await expect(openCallSocket(url, { origin: 'http://evil.example' })).rejects.toThrow('403')
    await expect(openCallSocket(url, { host: 'evil.example' })).rejects.toThrow('403')
  })

  it('marks all calls of a browser for console.read.only', async () => {
    const { url } = await open({ isConsoleReadOnly: true })
    const browser = await openCallSocket(url, { origin: url })
    expect((await browser.call('POST', '/echo/a')).text).toContain('console.read.only')
    expect((await (await openCallSocket(url)).call('POST', '/echo/a')).status).toBe(201)
  })

  it('needs an Origin with a session cookie, as a change does', async () => {
    const verifySession = async () => ({ name: 'ann', scope: null })
    const authenticator = { verifyToken: async () => null, verifyPassword: async () => null }
    const { url } = await open({ security: { ...NO_LISTENER_AUTH, authenticator, verifySession } })
    await expect(openCallSocket(url, { 'millrace-console': '1' })).rejects.toThrow('403')
  })

  it('is not offered by the webhook portal', async () => {
    const { url } = await openWithLogin({ isPortal: true })
    await expect(openCallSocket(url, { authorization: 'Bearer ann' })).rejects.toThrow('404')
  })

  it('is counted as a route of its own', async () => {
    const { url, listener } = await open()
    await openCallSocket(url)
    const counts = [...listener.stats.routes].map(([route, { countsByStatus }]) => [
      route?.path,
      ...countsByStatus,
    ])
    expect(counts).toEqual([['/v1/socket', [101, 1]]])
  })

  it('is the only request that its path accepts', async () => {
    const response = await fetch(`${(await open()).url}/v1/socket`)
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('WebSocket')])
  })

  it('is not confused with the offer of HTTP/2 that Java sends', async () => {
    const socket = connect((await open()).listener.port, '127.0.0.1')
    const head = 'POST /echo/a HTTP/1.1\r\nhost: localhost\r\nconnection: Upgrade\r\nupgrade: h2c\r\n'
    for (const value of [1, 2]) {
      socket.write(`${head}content-type: application/json\r\ncontent-length: 1\r\n\r\n${value}`)
      expect(String(await once(socket, 'data'))).toContain(`"body":${value}`)
    }
  })

  it('ends with its credential: calls are rejected, and long polls are aborted', async () => {
    const { url, state, waiting } = await openWithLogin()
    const idle = await openCallSocket(url, { authorization: 'Bearer ann' })
    const polling = await openCallSocket(url, { authorization: 'Bearer ann' })
    void polling.call('POST', '/wait')
    await until(() => waiting.size === 1)
    state.isRevoked = true
    expect(await idle.call('POST', '/echo/a')).toMatchObject({
      status: 401,
      headers: { connection: 'close' },
    })
    await Promise.all([idle.closed, polling.closed])
    await until(() => waiting.size === 0)
  })
})

it('a shutdown waits for open calls, and closes idle connections', async () => {
  const { url, waiting, listener } = await open()
  const idle = await openCallSocket(url)
  const busy = await openCallSocket(url)
  const poll = busy.call('POST', '/wait')
  await until(() => waiting.size === 1)
  const closing = listener.close(60_000)
  await idle.closed
  for (const finish of waiting) finish('done')
  expect(await poll).toMatchObject({ status: 200, headers: { connection: 'close' } })
  await Promise.all([busy.closed, closing])
})
