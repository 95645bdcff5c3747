import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { Readable } from 'node:stream'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { fakeAccessControl, NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import type { Encryption } from '../../base/tls-termination-types.ts'
import { defineRoute } from '../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import type { ApiKeyScope, Authenticator } from '../../model/security/access-control.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { HealthProbes, healthRoutes } from './health.ts'
import { HttpListener, type HttpListenerOptions } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const PERMISSIONS = [
  'ann read topic orders',
  'ann write topic orders',
  'ann write lock mine',
  'bob read topic bills',
]
const permissions = new Set(PERMISSIONS)
const watchStream = new Readable({ read() {} })
/** Each function completes a waiting long poll. */
const polls: (() => void)[] = []

const READ_TOPIC = { operation: 'read', type: 'topic', nameParameter: 'topic' } as const
const ROUTES: readonly HttpRoute[] = [
  ...healthRoutes(new HealthProbes()),
  {
    method: 'GET',
    path: '/metrics',
    requires: { operation: 'describe', type: 'cluster' },
    handle: () => jsonResponse(200, { ok: true }),
  },
  {
    method: 'GET',
    path: '/topics/:topic',
    requires: READ_TOPIC,
    handle: ({ principal }) => jsonResponse(200, { to: principal.name }),
  },
  {
    method: 'GET',
    path: '/topics/:topic/watch',
    requires: READ_TOPIC,
    longPolls: true,
    handle: () => ({ status: 200, contentType: 'text/plain', body: watchStream }),
  },
  {
    method: 'GET',
    path: '/topics/:topic/poll',
    requires: READ_TOPIC,
    longPolls: true,
    handle: () => new Promise((resolve) => polls.push(() => resolve(jsonResponse(200, { records: [] })))),
  },
  defineRoute('POST', '/copies', {
    requires: 'authentication',
    isIdempotent: true,
    extraPermissions: ({ body }) => [{ operation: 'write', type: 'topic', name: body.to }],
    body: { type: 'object', required: ['to'], properties: { to: { type: 'string' } } },
    handle: ({ idempotency }) => jsonResponse(200, { hash: idempotency?.requestHash ?? '' }),
  }),
]

const { authenticator, authorizer } = fakeAccessControl(permissions)

function open(options: Partial<HttpListenerOptions>, served = ROUTES): Promise<HttpListener> {
  const routes = new HttpRoutes()
  routes.add(...served)
  return HttpListener.open({ ...LISTENER_OPTIONS, routes, ...options })
}

let listener: HttpListener
beforeAll(async () => {
  listener = await open({ security: { authenticator, authorizer } })
})
afterAll(() => listener.close(0))
beforeEach(() => {
  permissions.clear()
  for (const permission of PERMISSIONS) permissions.add(permission)
})

function send(path: string, authorization: string | null = null, init: RequestInit = {}): Promise<Response> {
  const headers = { ...init.headers, ...(authorization === null ? {} : { authorization }) }
  return fetch(`http://127.0.0.1:${listener.port}${path}`, { ...init, headers })
}

function basic(user: string, password = user): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`
}

function copy(to: string, user: string, headers: Record<string, string> = {}): Promise<Response> {
  const body = JSON.stringify({ to })
  return send('/copies', basic(user), {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body,
  })
}

it('requires authentication on all paths except health checks', async () => {
  for (const path of ['/metrics', '/topics/orders', '/none']) {
    const response = await send(path)
    expect(response.status).toBe(401)
    expect(response.headers.get('www-authenticate')).toContain('Basic realm="millrace"')
    expect(await response.json()).toMatchObject({ type: 'urn:millrace:problem:not-authenticated' })
  }
  expect((await send('/health/live')).status).toBe(200)
})

it.each([
  basic('ann', 'wrong'),
  basic('eve'),
  'Bearer token-eve',
  'Basic !',
  `Basic ${btoa('ann')}`,
  'Digest ann',
  'Bearer',
])('rejects the Authorization header %s', async (authorization) => {
  expect((await send('/topics/orders', authorization)).status).toBe(401)
})

it.each([basic('ann'), 'Bearer token-ann', 'bearer token-ann'])(
  'authenticates a user with %s',
  async (authorization) => {
    const response = await send('/topics/orders', authorization)
    expect(await response.json()).toEqual({ to: 'ann' })
  },
)

it('accepts a valid login while delayed logins fill the unauthenticated connection limit', async () => {
  const loginAttempts: string[] = []
  const byPassword: Authenticator['verifyPassword'] = (name, ...rest) => {
    loginAttempts.push(name)
    return name === 'eve' ? new Promise(() => {}) : authenticator!.verifyPassword(name, ...rest)
  }
  const small = await open({
    connectionsMax: 2,
    admission: new AdmissionControl(systemEnvironment, { 'endpoint.max.unauthenticated.connections': 2 }),
    security: { authenticator: { ...authenticator!, verifyPassword: byPassword }, authorizer },
  })
  const get = (user: string) =>
    fetch(`http://127.0.0.1:${small.port}/topics/orders`, { headers: { authorization: basic(user) } })
  const failedLogins = [get('eve'), get('eve')].map((response) => response.catch(() => 'disconnected'))
  await until(() => loginAttempts.length === 2)
  expect((await get('ann')).status).toBe(200)
  expect(await Promise.race(failedLogins)).toBe('disconnected')
  await small.close(0)
})

it('denies access without permission, whether or not the resource exists', async () => {
  const response = await send('/topics/bills', basic('ann'))
  expect(response.status).toBe(403)
  expect(await response.json()).toMatchObject({
    type: 'urn:millrace:problem:permission-denied',
    detail: "ann does not have the 'read' permission on topic bills",
    operation: 'read',
    resource_type: 'topic',
    resource: 'bills',
  })
  expect((await send('/metrics', basic('ann'))).status).toBe(403)
  permissions.add('ann describe cluster kafka-cluster')
  expect((await send('/metrics', basic('ann'))).status).toBe(200)
})

it.each([
  ['ann write topic orders', 200],
  ['ann read topic orders', 403],
])('checks a long poll again when it ends: revoking %s gives status %i', async (permission, status) => {
  const response = send('/topics/orders/poll', basic('ann'))
  await until(() => polls.length > 0)
  permissions.delete(permission)
  polls.pop()!()
  expect((await response).status).toBe(status)
})

it('authorizes resources named in the body and in the Fence-Lock header', async () => {
  expect((await copy('orders', 'ann')).status).toBe(200)
  expect((await copy('bills', 'ann')).status).toBe(403)
  expect((await copy('orders', 'ann', { 'fence-lock': 'mine', 'fence-token': '1' })).status).toBe(200)
  expect((await copy('orders', 'ann', { 'fence-lock': 'yours', 'fence-token': '1' })).status).toBe(403)
})

it('limits an API key to its scope even if ACLs are disabled', async () => {
  const scope: ApiKeyScope = {
    rules: [],
    includes: (_operation, _type, name) => name === 'orders',
    includesAny: () => true,
  }
  const byKey = { ...authenticator!, verifyToken: async () => ({ name: 'ann', scope }) }
  const custom = await open({ security: { ...NO_LISTENER_AUTH, authenticator: byKey } })
  onTestFinished(() => custom.close(0))
  const headers = { authorization: 'Bearer mr_key' }
  expect((await fetch(`http://127.0.0.1:${custom.port}/topics/orders`, { headers })).status).toBe(200)
  expect((await fetch(`http://127.0.0.1:${custom.port}/topics/bills`, { headers })).status).toBe(403)
})

it('authorizes a client as the user in its certificate', async () => {
  const handshake: Encryption['handshake'] = (socket, done) => done({ socket, user: 'bob' })
  const encryption = { handshake, close() {} } as Encryption
  const custom = await open({ encryption, security: { authenticator: null, authorizer } })
  onTestFinished(() => custom.close(0))
  expect(await (await fetch(`http://127.0.0.1:${custom.port}/topics/bills`)).json()).toEqual({ to: 'bob' })
  expect((await fetch(`http://127.0.0.1:${custom.port}/topics/orders`)).status).toBe(403)
})

it('scopes an Idempotency-Key to its user', async () => {
  permissions.add('bob write topic orders')
  const hashOf = async (user: string) =>
    ((await (await copy('orders', user, { 'idempotency-key': 'one' })).json()) as { hash: string }).hash
  expect(await hashOf('ann')).toBe(await hashOf('ann'))
  expect(await hashOf('ann')).not.toBe(await hashOf('bob'))
})

it('aborts long polls and streams within a second after their API key is revoked', async () => {
  const revoked = new Set<string>()
  const byToken: Authenticator['verifyToken'] = async (token, host) => {
    const principal = await authenticator!.verifyToken(token, host)
    if (principal === null || revoked.has(principal.name)) return null
    return { ...principal, isRevoked: () => revoked.has(principal.name) }
  }
  const started: string[] = []
  const aborted: string[] = []
  const waiting: HttpRoute = {
    method: 'GET',
    path: '/answers/:user',
    requires: 'authentication',
    longPolls: true,
    handle: ({ aborted: signal, parameters }) =>
      new Promise((resolve) => {
        started.push(String(parameters['user']))
        signal.addEventListener('abort', () => {
          aborted.push(String(parameters['user']))
          resolve(jsonResponse(200, {}))
        })
      }),
  }
  const stream = new Readable({ read() {} })
  const streaming: HttpRoute = {
    ...waiting,
    path: '/streams',
    handle: () => ({ status: 200, contentType: 'text/plain', body: stream }),
  }
  const environment = new ManualEnvironment()
  const entry = { authenticator: { ...authenticator!, verifyToken: byToken }, authorizer }
  const customListener = await open({ environment, security: entry }, [waiting, streaming])
  const get = (path: string, user: string) =>
    fetch(`http://127.0.0.1:${customListener.port}${path}`, {
      headers: { authorization: `Bearer token-${user}` },
    })
  stream.push('one')
  const reader = (await get('/streams', 'ann')).body!.getReader()
  await reader.read()
  // Node.js may retry after the disconnect, and then gets a 401.
  const statuses = ['ann', 'bob'].map((user) =>
    get(`/answers/${user}`, user).then(
      ({ status }) => status,
      () => 401,
    ),
  )
  await until(() => started.length === 2)
  environment.advance(10_000)
  expect(aborted).toEqual([])
  revoked.add('ann')
  environment.advance(1_000)
  expect(await statuses[0]).toBe(401)
  await expect(reader.read()).rejects.toThrow()
  await until(() => stream.destroyed)
  expect(aborted).toEqual(['ann'])
  revoked.add('bob')
  environment.advance(1_000)
  expect(await statuses[1]).toBe(401)
  await customListener.close(0)
  expect(environment.pendingTimers).toBe(0)
})

it('rejects a request whose API key is revoked before the body is complete', async () => {
  let isAuthenticated = false
  let isRevoked = false
  const byToken: Authenticator['verifyToken'] = async () => {
    isAuthenticated = true
    return { name: 'ann', scope: null, isRevoked: () => isRevoked }
  }
  const entry = { authenticator: { ...authenticator!, verifyToken: byToken }, authorizer }
  const customListener = await open({ environment: new ManualEnvironment(), security: entry })
  const headers = { authorization: 'Bearer mr_key', 'content-type': 'application/json' }
  const sent = request({ port: customListener.port, method: 'POST', path: '/copies', headers, agent: false })
  sent.write('{"to":')
  await until(() => isAuthenticated)
  isRevoked = true
  sent.end('"orders"}')
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  expect(response.statusCode).toBe(401)
  response.resume()
  await customListener.close(0)
})

it('ends a stream before the next chunk after its permission is revoked', async () => {
  watchStream.push('one')
  const response = await send('/topics/orders/watch', basic('ann'))
  const reader = response.body!.getReader()
  expect(Buffer.from((await reader.read()).value!).toString()).toBe('one')
  permissions.delete('ann read topic orders')
  const closed = once(watchStream, 'close')
  watchStream.push('two')
  expect((await reader.read()).done).toBe(true)
  await closed
})
