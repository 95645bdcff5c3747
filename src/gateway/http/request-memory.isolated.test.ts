import { once } from 'node:events'
import { connect } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, onTestFinished, vi } from 'vitest'
import { NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { deferred, until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { eventStreamResponse } from '../../endpoint/server-sent-events.ts'
import type { Principal } from '../../model/security/access-control.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import type { UsageAccount } from '../admission/usage-account.ts'
import { HttpExchange } from './http-connection.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const USER_BYTES = 1_000_000

/** Opens a listener with one route. `send` sends a request to it on a new connection. */
async function startListener(
  route: Omit<HttpRoute, 'path' | 'requires'>,
  entry: ListenerAuth = NO_LISTENER_AUTH,
) {
  const routes = new HttpRoutes()
  routes.add({ body: {}, isBodyOptional: true, ...route, path: '/', requires: 'authentication' })
  const admission = new AdmissionControl(systemEnvironment, {
    'endpoint.request.memory.max.bytes': 2 * USER_BYTES,
    'http.max.waiting.requests.per.user': 1,
  })
  const listener = await HttpListener.open({
    ...LISTENER_OPTIONS,
    connectionsMax: 100,
    bodyBytesMax: USER_BYTES,
    isRouterPreloaded: true,
    routes,
    admission,
    security: entry,
  })
  onTestFinished(() => listener.close(0))
  const send = (body = '', authorization = 'none') => {
    const socket = connect(listener.port, '127.0.0.1').on('error', () => {})
    const content = `content-type: application/json\r\ncontent-length: ${body.length}`
    socket.write(
      `${route.method} / HTTP/1.1\r\nhost: localhost\r\nauthorization: ${authorization}\r\n${content}\r\n\r\n${body}`,
    )
    const status = Promise.race([once(socket, 'data'), once(socket, 'close')]).then(
      ([bytes]) => (Buffer.isBuffer(bytes) ? Number(bytes.toString('latin1', 9, 12)) : 'closed'),
      () => 'closed',
    )
    return { socket, status }
  }
  return { send, port: listener.port, endpoint: admission.endpoints[0]! }
}

it('a request stays counted after its client disconnects, until its route ends', async () => {
  const finish = deferred<void>()
  let startedCount = 0
  const { send, endpoint } = await startListener({
    method: 'POST',
    handle: async () => {
      if (startedCount++ === 0) await finish.promise
      return jsonResponse(200, {})
    },
  })
  const body = JSON.stringify('x'.repeat(0.6 * USER_BYTES))
  const { socket } = send(body)
  await until(() => startedCount === 1)
  socket.destroy()
  await until(() => endpoint.connectionCount === 0)
  const rejected = send(body)
  expect(await rejected.status).toBe(503)
  rejected.socket.destroy()
  finish.resolve()
  await until(() => [...endpoint.accounts].length === 0)
  expect(endpoint.memory.usedBytes).toBe(0)
})

it('a stream stays counted after its client disconnects, until its source stops', async () => {
  const finish = deferred<null>()
  async function* events() {
    yield null
    yield await finish.promise
  }
  const { send, endpoint } = await startListener({
    method: 'GET',
    longPolls: true,
    handle: () => eventStreamResponse(events()),
  })
  const { socket, status } = send()
  expect(await status).toBe(200)
  socket.destroy()
  await until(() => endpoint.connectionCount === 0)
  expect(await send().status).toBe(503)
  finish.resolve(null)
  await until(() => endpoint.waiting.usedBytes === 0)
  expect(await send().status).toBe(200)
})

it('a body counts with the size of its parsed objects', async () => {
  let isStarted = false
  const { send } = await startListener({
    method: 'POST',
    handle: () => {
      if (isStarted) return jsonResponse(200, {})
      isStarted = true
      return new Promise(() => {})
    },
  })
  send(JSON.stringify(Array.from({ length: 20_000 }, () => ({}))))
  await until(() => isStarted)
  expect(await send('{}').status).toBe(503)
})

it.each([
  ['GET', [200, 503, 503]],
  ['POST', [200, 200, 'closed']],
] as const)('large responses to concurrent %s requests are limited', async (method, statuses) => {
  const finishes: (() => void)[] = []
  const response = jsonResponse(200, { text: 'x'.repeat(1.1 * USER_BYTES) })
  const { send } = await startListener({
    method,
    handle: () => new Promise((resolve) => finishes.push(() => resolve(response))),
  })
  const sent = statuses.map(() => send(method === 'GET' ? '' : '{}').status)
  await until(() => finishes.length === statuses.length)
  for (const finish of finishes) finish()
  expect((await Promise.all(sent)).toSorted()).toEqual(statuses)
})

it('a login that is delayed does not retain the requests of closed connections', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const liveBytes = (): number => {
    collect()
    collect()
    return process.memoryUsage().arrayBuffers
  }
  const logins: unknown[] = []
  const delayed = () => new Promise<Principal | null>((resolve) => logins.push(resolve))
  const entry = { ...NO_LISTENER_AUTH, authenticator: { verifyToken: delayed, verifyPassword: delayed } }
  const { send, endpoint } = await startListener(
    { method: 'POST', handle: () => jsonResponse(200, {}) },
    entry,
  )
  const beforeBytes = liveBytes()
  const sockets = Array.from({ length: 50 }, () => send('x'.repeat(15_000), 'Bearer wrong').socket)
  await until(() => logins.length === sockets.length)
  for (const socket of sockets) socket.destroy()
  await until(() => endpoint.unauthenticated.slots.size === 0)
  await new Promise((resolve) => setImmediate(resolve))
  expect(liveBytes() - beforeBytes).toBeLessThan(200_000)
})

it.each(['headers', 'trailers'])('tiny %s count with the memory of their strings', async (place) => {
  const usedBytes = deferred<number>()
  const { port, endpoint } = await startListener({
    method: 'POST',
    handle: () => {
      usedBytes.resolve(endpoint.memory.usedBytes)
      return jsonResponse(200, {})
    },
  })
  const fields = 'ab:cd\r\n'.repeat(900)
  const [headers, trailers] = place === 'headers' ? [fields, ''] : ['', fields]
  const head = 'POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n'
  connect(port, '127.0.0.1')
    .on('error', () => {})
    .resume()
    .write(`${head}transfer-encoding: chunked\r\n${headers}\r\n2\r\n{}\r\n0\r\n${trailers}\r\n`)
  expect(await usedBytes.promise).toBeGreaterThan(50_000)
})

/** Opens a listener whose logins wait until the test resolves `login`, and one connection to it. */
async function connectWithDelayedLogin() {
  const login = deferred<Principal>()
  const authenticator = { verifyToken: () => login.promise, verifyPassword: () => login.promise }
  const route = { method: 'POST', handle: () => jsonResponse(200, {}) } as const
  const { port, endpoint } = await startListener(route, { ...NO_LISTENER_AUTH, authenticator })
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {})
  const head =
    'POST / HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer x\r\ncontent-type: application/json'
  return { login, endpoint, socket, send: (rest: string) => socket.write(`${head}\r\n${rest}`) }
}

const JSON_OF_30_KB = '{}'.padEnd(30_000)
const WITH_LENGTH = `content-length: 30000\r\n\r\n${JSON_OF_30_KB}`
const CHUNKED = `transfer-encoding: chunked\r\n\r\n7530\r\n${JSON_OF_30_KB}\r\n0\r\n\r\n`

it.each([WITH_LENGTH, CHUNKED])('a pipelined body counts while a login is delayed (%#)', async (rest) => {
  const { send, endpoint } = await connectWithDelayedLogin()
  send('\r\n')
  send(rest)
  await expect.poll(() => endpoint.memory.usedBytes, { timeout: 10_000 }).toBeGreaterThan(30_000)
})

it('a small body in tiny pieces waits as one buffer while a login is delayed', async () => {
  const { send, socket, endpoint, login } = await connectWithDelayedLogin()
  const parsed = vi.spyOn(HttpExchange.prototype, 'collect')
  onTestFinished(() => parsed.mockRestore())
  send('content-length: 514\r\n\r\n{}')
  await until(() => parsed.mock.calls.length > 0)
  const headBytes = endpoint.memory.usedBytes
  for (let count = 0; count < 512; count++) {
    socket.write(' ')
    await new Promise((resolve) => setImmediate(resolve))
  }
  await until(() => endpoint.memory.usedBytes === headBytes + 512)
  login.resolve({ name: 'ann', scope: null })
  expect(String(await once(socket, 'data'))).toContain('HTTP/1.1 200')
  expect(parsed).toHaveBeenCalledTimes(2)
})

it.each([WITH_LENGTH, CHUNKED])(
  'unauthenticated clients cannot make a first request fail (%#)',
  async (rest) => {
    const { send, socket, endpoint, login } = await connectWithDelayedLogin()
    const { memory } = endpoint.unauthenticated as UsageAccount
    memory.add(USER_BYTES)
    send(rest)
    await until(() => endpoint.memory.usedBytes > USER_BYTES)
    login.resolve({ name: 'ann', scope: null })
    expect(String(await once(socket, 'data'))).toContain('HTTP/1.1 200')
  },
)

it.each([{}, { rawJsonFields: [] }])('rejects a JSON key that V8 would not hash (%j)', async (options) => {
  const { send } = await startListener({ method: 'POST', handle: () => jsonResponse(200, {}), ...options })
  expect(await send(`{"${'k'.repeat(16_000)}":"${'v'.repeat(20_000)}"}`).status).toBe(200)
  expect(await send(`{"${'k'.repeat(16_001)}":0}`).status).toBe(400)
})
