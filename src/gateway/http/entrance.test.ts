import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { Readable } from 'node:stream'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { entryOf } from '../../../test/support/known-users.ts'
import { until } from '../../../test/support/turns.ts'
import type { Authenticator } from '../../base/access.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { silentLogger } from '../../base/logger.ts'
import { Admission } from '../admission/admission.ts'
import { Health, healthRoutes } from './health.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const RIGHTS = [
  'ann read topic orders',
  'ann write topic orders',
  'ann write lock mine',
  'bob read topic bills',
]
const rights = new Set(RIGHTS)
const pieces = new Readable({ read() {} })
/** Each function completes a waiting long poll. */
const polls: (() => void)[] = []

const READING = { operation: 'read', type: 'topic', by: 'topic' } as const
const ROUTES: readonly HttpRoute[] = [
  ...healthRoutes(new Health()),
  {
    method: 'GET',
    path: '/metrics',
    isPlain: true,
    needs: { operation: 'describe', type: 'cluster' },
    handle: () => jsonAnswer(200, { ok: true }),
  },
  {
    method: 'GET',
    path: '/topics/:topic',
    needs: READING,
    handle: ({ principal }) => jsonAnswer(200, { to: principal.name }),
  },
  {
    method: 'GET',
    path: '/topics/:topic/watch',
    needs: READING,
    waits: true,
    handle: () => ({ status: 200, contentType: 'text/plain', body: pieces }),
  },
  {
    method: 'GET',
    path: '/topics/:topic/poll',
    needs: READING,
    waits: true,
    handle: () => new Promise((resolve) => polls.push(() => resolve(jsonAnswer(200, { records: [] })))),
  },
  {
    method: 'POST',
    path: '/copies',
    needs: 'admission',
    isDecidedOnce: true,
    needsToo: ({ body }) => [{ operation: 'write', type: 'topic', name: (body as { to: string }).to }],
    body: { type: 'object', required: ['to'], properties: { to: { type: 'string' } } },
    handle: ({ idempotency }) => jsonAnswer(200, { hash: idempotency?.requestHash ?? '' }),
  },
]

const SETTING = {
  host: '127.0.0.1',
  port: 0,
  isLoadedAtOnce: false,
  environment: systemEnvironment,
  logger: silentLogger,
  bodyBytesMax: 1000,
  headerTimeoutMs: 10_000,
}

let listener: HttpListener
beforeAll(async () => {
  const routes = new HttpRoutes()
  routes.add(...ROUTES)
  listener = await HttpListener.open({ ...SETTING, routes, connectionsMax: 10, entry: entryOf(rights) })
})
afterAll(() => listener.close(0))
beforeEach(() => {
  rights.clear()
  for (const right of RIGHTS) rights.add(right)
})

function ask(path: string, authorization: string | null = null, init: RequestInit = {}): Promise<Response> {
  const headers = { ...init.headers, ...(authorization === null ? {} : { authorization }) }
  return fetch(`http://127.0.0.1:${listener.port}${path}`, { ...init, headers })
}

function basic(user: string, password = user): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`
}

function copy(to: string, user: string, headers: Record<string, string> = {}): Promise<Response> {
  const body = JSON.stringify({ to })
  return ask('/copies', basic(user), {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body,
  })
}

it('asks everybody who they are, but for whoever looks at its health', async () => {
  for (const path of ['/metrics', '/topics/orders', '/none']) {
    const response = await ask(path)
    expect(response.status).toBe(401)
    expect(response.headers.get('www-authenticate')).toContain('Basic realm="millrace"')
    expect(await response.json()).toMatchObject({ type: 'urn:millrace:problem:not-authenticated' })
  }
  expect((await ask('/health/live')).status).toBe(200)
})

it.each([
  basic('ann', 'wrong'),
  basic('eve'),
  'Bearer token-eve',
  'Basic !',
  `Basic ${btoa('ann')}`,
  'Digest ann',
  'Bearer',
])('does not take %s', async (authorization) => {
  expect((await ask('/topics/orders', authorization)).status).toBe(401)
})

it.each([basic('ann'), 'Bearer token-ann', 'bearer token-ann'])(
  'knows a user by %s',
  async (authorization) => {
    const response = await ask('/topics/orders', authorization)
    expect(await response.json()).toEqual({ to: 'ann' })
  },
)

it('lets others in however many wait for their refusal', async () => {
  const { authenticator, authorizer } = entryOf(rights)
  const asked: string[] = []
  const byPassword: Authenticator['byPassword'] = (name, ...rest) => {
    asked.push(name)
    return name === 'eve' ? new Promise(() => {}) : authenticator!.byPassword(name, ...rest)
  }
  const routes = new HttpRoutes()
  routes.add(...ROUTES)
  const small = await HttpListener.open({
    ...SETTING,
    routes,
    connectionsMax: 2,
    admission: new Admission(systemEnvironment, { 'endpoint.max.unauthenticated.connections': 2 }),
    entry: { authenticator: { ...authenticator!, byPassword }, authorizer },
  })
  const get = (user: string) =>
    fetch(`http://127.0.0.1:${small.port}/topics/orders`, { headers: { authorization: basic(user) } })
  const refusals = [get('eve'), get('eve')].map((answer) => answer.catch(() => 'cut off'))
  await until(() => asked.length === 2)
  expect((await get('ann')).status).toBe(200)
  expect(await Promise.race(refusals)).toBe('cut off')
  await small.close(0)
})

it('refuses what a user has no right to, whether or not it is there', async () => {
  const response = await ask('/topics/bills', basic('ann'))
  expect(response.status).toBe(403)
  expect(await response.json()).toMatchObject({
    type: 'urn:millrace:problem:permission-denied',
    detail: "ann does not have the 'read' permission on topic bills",
    operation: 'read',
    resource_type: 'topic',
    resource: 'bills',
  })
  expect((await ask('/metrics', basic('ann'))).status).toBe(403)
  rights.add('ann describe cluster kafka-cluster')
  expect((await ask('/metrics', basic('ann'))).status).toBe(200)
})

it.each([
  ['ann write topic orders', 200],
  ['ann read topic orders', 403],
])('checks a long poll again when it ends: revoking %s gives status %i', async (right, status) => {
  const response = ask('/topics/orders/poll', basic('ann'))
  await until(() => polls.length > 0)
  rights.delete(right)
  polls.pop()!()
  expect((await response).status).toBe(status)
})

it('looks at what a body names too, and at the lock that a request names', async () => {
  expect((await copy('orders', 'ann')).status).toBe(200)
  expect((await copy('bills', 'ann')).status).toBe(403)
  expect((await copy('orders', 'ann', { 'fence-lock': 'mine', 'fence-token': '1' })).status).toBe(200)
  expect((await copy('orders', 'ann', { 'fence-lock': 'yours', 'fence-token': '1' })).status).toBe(403)
})

it('tells nobody the answer that somebody else got under the same Idempotency-Key', async () => {
  rights.add('bob write topic orders')
  const hashOf = async (user: string) =>
    ((await (await copy('orders', user, { 'idempotency-key': 'one' })).json()) as { hash: string }).hash
  expect(await hashOf('ann')).toBe(await hashOf('ann'))
  expect(await hashOf('ann')).not.toBe(await hashOf('bob'))
})

it('ends what a client waits for soon after its key has', async () => {
  const ended = new Set<string>()
  const { authenticator, authorizer } = entryOf(rights)
  const byToken: Authenticator['byToken'] = async (token, host) => {
    const principal = await authenticator!.byToken(token, host)
    if (principal === null || ended.has(principal.name)) return null
    return { ...principal, isOver: () => ended.has(principal.name) }
  }
  const [begun, aborted]: [string[], string[]] = [[], []]
  const waiting: HttpRoute = {
    method: 'GET',
    path: '/answers/:user',
    needs: 'admission',
    waits: true,
    handle: ({ aborted: gone, parameters }) =>
      new Promise((resolve) => {
        begun.push(parameters['user']!)
        gone.addEventListener('abort', () => {
          aborted.push(parameters['user']!)
          resolve(jsonAnswer(200, {}))
        })
      }),
  }
  const stream = new Readable({ read() {} })
  const streaming: HttpRoute = {
    ...waiting,
    path: '/streams',
    handle: () => ({ status: 200, contentType: 'text/plain', body: stream }),
  }
  const routes = new HttpRoutes()
  routes.add(waiting, streaming)
  const environment = new ManualEnvironment()
  const entry = { authenticator: { ...authenticator!, byToken }, authorizer }
  const own = await HttpListener.open({ ...SETTING, environment, routes, connectionsMax: 10, entry })
  const get = (path: string, user: string) =>
    fetch(`http://127.0.0.1:${own.port}${path}`, { headers: { authorization: `Bearer token-${user}` } })
  stream.push('one')
  const reader = (await get('/streams', 'ann')).body!.getReader()
  await reader.read()
  // Node asks again where it is cut off, and is refused then.
  const answers = ['ann', 'bob'].map((user) =>
    get(`/answers/${user}`, user).then(
      ({ status }) => status,
      () => 401,
    ),
  )
  await until(() => begun.length === 2)
  environment.advance(10_000)
  expect(aborted).toEqual([])
  ended.add('ann')
  environment.advance(1_000)
  expect(await answers[0]).toBe(401)
  await expect(reader.read()).rejects.toThrow()
  await until(() => stream.destroyed)
  expect(aborted).toEqual(['ann'])
  ended.add('bob')
  environment.advance(1_000)
  expect(await answers[1]).toBe(401)
  await own.close(0)
  expect(environment.pendingTimers).toBe(0)
})

it('does nothing for a key that ends before all of the request is there', async () => {
  let [isKnown, isOver] = [false, false]
  const { authenticator, authorizer } = entryOf(rights)
  const byToken: Authenticator['byToken'] = async () => {
    isKnown = true
    return { name: 'ann', scope: null, isOver: () => isOver }
  }
  const routes = new HttpRoutes()
  routes.add(...ROUTES)
  const entry = { authenticator: { ...authenticator!, byToken }, authorizer }
  const environment = new ManualEnvironment()
  const own = await HttpListener.open({ ...SETTING, environment, routes, connectionsMax: 10, entry })
  const headers = { authorization: 'Bearer mr_key', 'content-type': 'application/json' }
  const sent = request({ port: own.port, method: 'POST', path: '/copies', headers, agent: false })
  sent.write('{"to":')
  await until(() => isKnown)
  isOver = true
  sent.end('"orders"}')
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  expect(response.statusCode).toBe(401)
  response.resume()
  await own.close(0)
})

it('ends a stream before what its client may not have any more', async () => {
  pieces.push('one')
  const response = await ask('/topics/orders/watch', basic('ann'))
  const reader = response.body!.getReader()
  expect(Buffer.from((await reader.read()).value!).toString()).toBe('one')
  rights.delete('ann read topic orders')
  const closed = once(pieces, 'close')
  pieces.push('two')
  expect((await reader.read()).done).toBe(true)
  await closed
})
