import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

type Headers = Record<string, string>
const CONSOLE = { 'millrace-console': '1' }
const READ_ORDERS = { operation: 'read', type: 'topic', name: 'orders' }
const basic = (user: string) => ({ authorization: `Basic ${btoa(`${user}:${passwordOf(user)}`)}` })

let api: AdminApi
beforeAll(async () => {
  const settings = { 'http.public.origins': 'https://ops.example,http://plain.example' }
  api = await AdminApi.start({ isSecured: true, settings, services: [counterService] })
})
afterAll(() => api.stop())

async function send(line: string, headers: Headers, json?: object, { httpUrl } = api) {
  const [method = '', path] = line.split(' ')
  const response = await fetch(`${httpUrl}${path}`, {
    method,
    headers: { ...(json && { 'content-type': 'application/json' }), ...headers },
    body: json ? JSON.stringify(json) : null,
  })
  const text = await response.text()
  const body = (text.startsWith('{') ? JSON.parse(text) : { text }) as Record<string, string>
  return {
    outcome: response.ok ? 'ok' : body['type']!.split(':').at(-1),
    headers: Object.fromEntries(response.headers),
    body,
  }
}

async function signIn(login: Headers, target = api) {
  const { headers } = await send('POST /v1/sessions', login, undefined, target)
  return { ...CONSOLE, origin: target.httpUrl, cookie: headers['set-cookie']!.split(';')[0]! }
}

test('signs in and out, and audits both', async () => {
  expect((await send('POST /v1/sessions', basic('bob'))).headers['set-cookie']).toMatch(
    new RegExp(
      `^__Host-millrace-${api.brokers[0]!.broker.clusterId}=[\\w-]{43}; Max-Age=43200; Secure; HttpOnly; SameSite=Strict; Path=/$`,
    ),
  )
  const session = await signIn(basic('bob'))
  expect((await send('GET /v1/me', session)).body).toMatchObject({
    user: 'bob',
    credential: 'password',
    session: true,
    super_user: false,
  })
  expect((await send('GET /v1/api-keys', session)).body).toEqual({ keys: [] })
  expect((await send('DELETE /v1/sessions/current', session)).headers['set-cookie']).toContain('=; Max-Age=0')
  expect((await send('GET /v1/me', session)).body).toMatchObject({ user: null, cluster_id: null })
  const audit = async () => JSON.stringify((await api.call('GET', '/v1/audit-events')).body)
  await expect.poll(audit, { timeout: 10_000 }).toMatch(/deleteSession.*session-password/)
})

test('the console gets no Basic challenge', async () => {
  expect((await send('GET /v1/me', {})).headers['www-authenticate']).toMatch(/^Basic/)
  for (const login of [{}, basic('unknown')])
    expect(await send('POST /v1/sessions', { ...CONSOLE, ...login })).toMatchObject({
      outcome: 'not-authenticated',
      headers: { 'www-authenticate': 'Bearer realm="millrace"' },
    })
})

test('a change with a cookie needs the custom header, an allowed origin and JSON', async () => {
  const session = await signIn(basic('admin'))
  const { cookie, origin } = session
  for (const [headers, outcome] of [
    [session, 'ok'],
    [{ ...session, origin: 'https://ops.example' }, 'ok'],
    [{ ...session, origin: 'http://ops.example' }, 'cross-origin'],
    [{ ...session, origin: 'http://127.0.0.1:1' }, 'cross-origin'],
    [{ ...session, origin: 'null' }, 'cross-origin'],
    [{ ...CONSOLE, cookie }, 'cross-origin'],
    [{ cookie, origin }, 'not-authenticated'],
    [{ ...session, 'content-type': 'text/plain' }, 'unsupported-media-type'],
  ] as const)
    expect((await send('POST /v1/api-keys', headers, {})).outcome).toBe(outcome)
  expect((await send('GET /metrics', { cookie })).outcome).toBe('not-authenticated')
  expect(
    (await send('POST /v1/sessions', { ...basic('admin'), origin: 'http://plain.example' })).outcome,
  ).toBe('tls-required')
})

test('a session cannot extend itself, directly or through an API key', async () => {
  const session = await signIn(basic('alice'))
  const { expires_at } = (await send('GET /v1/me', session)).body
  expect((await send('POST /v1/sessions', session)).outcome).toBe('session-not-allowed')
  const { body } = await send('POST /v1/api-keys', session, {})
  expect(body).toMatchObject({ expires_at })
  expect((await send('POST /v1/sessions', { authorization: `Bearer ${body['key']}` })).body).toMatchObject({
    expires_at,
  })
})

test('a session has the scope of its API key, and ends when the key is revoked', async () => {
  const { id, key } = (await api.call('POST', '/v1/api-keys', { scope: [READ_ORDERS] })).body
  const session = await signIn({ authorization: `Bearer ${key}` })
  const checks = [READ_ORDERS, { operation: 'write', type: 'topic' }]
  expect((await send('POST /v1/access/checks', session, { checks })).body).toEqual({
    results: [
      { allowed: true, reason: 'super-user' },
      { allowed: false, reason: 'key-scope' },
    ],
  })
  expect((await send('GET /v1/access/rules', session)).body).toMatchObject({ status: 403 })
  await api.call('DELETE', `/v1/api-keys/${id}`)
  expect((await send('GET /v1/topics', session)).outcome).toBe('not-authenticated')
})

test('a permission check shows the deciding ACL only to a caller who may list ACLs', async () => {
  const rule = { ...READ_ORDERS, principal: 'Role:reader' }
  await api.call('PUT', '/v1/access/roles/reader')
  await api.call('PUT', '/v1/access/roles/reader/members/alice')
  await api.call('POST', '/v1/access/rules', { rules: [rule] })
  expect((await api.call('GET', '/v1/me', undefined, 'alice')).body).toMatchObject({
    roles: ['reader'],
    expires_at: null,
  })
  const checks = [READ_ORDERS, { ...READ_ORDERS, name: 'other' }]
  expect((await api.call('POST', '/v1/access/checks', { checks, user: 'alice' })).body).toMatchObject({
    results: [
      { allowed: true, reason: 'acl', rule },
      { allowed: false, reason: 'default' },
    ],
  })
  expect((await api.call('POST', '/v1/access/checks', { checks }, 'alice')).body).toEqual({
    results: [{ allowed: true }, { allowed: false }],
  })
  expect((await api.call('POST', '/v1/access/checks', { checks, user: 'bob' }, 'alice')).status).toBe(403)
})

test.each(['/v1/me', '/v1/topics', '/missing', '/%'])(
  'responses from %s have the security headers',
  async (path) => {
    for (const login of [{}, basic('admin')])
      expect((await send(`GET ${path}`, login)).headers).toMatchObject({
        'cache-control': 'no-store',
        'referrer-policy': 'no-referrer',
        'x-content-type-options': 'nosniff',
      })
  },
)

test("serves only the console's files, without credentials, and compressed on request", async () => {
  const page = await send('GET /', {})
  expect(page.headers).toMatchObject({
    'cache-control': 'no-cache',
    'content-security-policy': expect.stringContaining("default-src 'none'"),
  })
  const line = `GET /console/${/assets\/[^"]+\.js/.exec(page.body['text']!)![0]}`
  const gzip = await send(line, {})
  const plain = await send(line, { 'accept-encoding': 'gzip;q=0' })
  expect(gzip.headers).toMatchObject({
    'content-encoding': 'gzip',
    'cache-control': 'max-age=31536000, immutable',
  })
  expect(plain.headers).not.toHaveProperty('content-encoding')
  expect(gzip.body).toEqual(plain.body)
  expect((await send('GET /console/assets/..%2F..%2Fpackage.json', {})).outcome).toBe('not-found')
})

test('console.enable=false disables the pages and sessions', async () => {
  const other = await AdminApi.start({ isSecured: true, settings: { 'console.enable': 'false' } })
  onTestFinished(() => other.stop())
  expect((await send('GET /console/', basic('admin'), undefined, other)).outcome).toBe('not-found')
  expect((await other.call('POST', '/v1/sessions')).status).toBe(409)
})

test('console.read.only rejects changes from browsers, but not dry runs or other clients', async () => {
  const other = await AdminApi.start({ isSecured: true, settings: { 'console.read.only': 'true' } })
  onTestFinished(() => other.stop())
  expect((await other.call('POST', '/v1/topics', { name: 'orders' })).status).toBe(201)
  const session = await signIn({ ...basic('admin'), origin: other.httpUrl }, other)
  for (const [line, body, outcome] of [
    ['DELETE /v1/topics/orders', undefined, 'read-only'],
    ['POST /v1/topics/orders/records', { value: 'x' }, 'read-only'],
    ['POST /v1/api-keys', {}, 'read-only'],
    ['POST /v1/cluster/rebalance', {}, 'read-only'],
    ['POST /v1/cluster/rebalance', { dry_run: true }, 'ok'],
    ['POST /v1/access/checks', { checks: [READ_ORDERS] }, 'ok'],
    ['GET /v1/topics/orders', undefined, 'ok'],
    ['DELETE /v1/sessions/current', undefined, 'ok'],
  ] as const)
    expect((await send(line, session, body, other)).outcome, line).toBe(outcome)
})

test('a reader of a counter cannot start its time windows, but can read them', async () => {
  await api.call('POST', '/v1/counters/web', { name: 'home' })
  const scope = [{ operation: 'read', type: 'counter', name: 'web' }]
  const { key } = (await api.call('POST', '/v1/api-keys', { scope })).body
  const read = async (path: string) =>
    (await send(`GET /v1/counters/web/${path}?window=5m`, { authorization: `Bearer ${key}` })).outcome
  expect([await read('home'), await read('home/uniques')]).toEqual(['permission-denied', 'permission-denied'])
  await api.call('GET', '/v1/counters/web/home?window=5m')
  expect([await read('home'), await read('home/uniques')]).toEqual(['ok', 'ok'])
})
