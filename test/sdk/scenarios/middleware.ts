import { expect } from 'vitest'
import type { Client, Fields } from '../driver.ts'
import { DEAD_URLS, eventually, HOUR_MS, type Scenarios } from './scenario.ts'

const DEFAULT_CHECK_TIMEOUT = { check_timeout_ms: undefined }

/** Starts a web server behind the middleware. `get` sends a request with the header `x-user`. */
async function serve(client: Client, options: Fields) {
  const server = client.start('serve', options)
  const { port } = (await server.result) as { port: number }
  const get = (user = 'ann') => fetch(`http://127.0.0.1:${port}/`, { headers: { 'x-user': user } })
  return { server, get, statusOf: async (user?: string) => (await get(user)).status }
}

/** Rounds countdowns to minutes, because two responses are never simultaneous. */
function statusAndLimitHeaders({ status, headers }: Response): unknown[] {
  const toMinutes = (seconds: string): string => `${Math.ceil(Number(seconds) / 60)} min`
  const values = ['ratelimit', 'ratelimit-policy', 'retry-after'].map((name) => headers.get(name))
  return [status, ...values.map((value) => value?.replace(/(?<=^|;t=)\d+/, toMinutes))]
}

export const MIDDLEWARE_SCENARIOS: Scenarios = {
  async "responds with the status and headers of the broker's own check"({ client, broker, name }) {
    await client.call('limits.set', { name, limit: 4, window_ms: HOUR_MS })
    const { get } = await serve(client, { limit: name, cost: 2 })
    for (const status of [200, 200, 429]) {
      const expected = await fetch(`${broker.url}/v1/limit-checks`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ name, key: 'reference', cost: 2 }),
      })
      expect(expected.status).toBe(status)
      expect(statusAndLimitHeaders(await get())).toEqual(statusAndLimitHeaders(expected))
    }
    expect(await client.call('limits.check', { name, key: '127.0.0.1' })).toMatchObject({ allowed: false })
  },

  async 'limits each key separately, even an empty or very long one'({ client, name }) {
    await client.call('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    const { statusOf } = await serve(client, { limit: name, key_header: 'x-user' })
    for (const user of ['ann', '', 'é'.repeat(200), `${'x'.repeat(4_000)}1`, `${'x'.repeat(4_000)}2`])
      expect([await statusOf(user), await statusOf(user)]).toEqual([200, 429])
  },

  async 'sends a descriptor, whose long values still match their pattern'({ client, name }) {
    await client.call('limits.set', { name, limit: 1, window_ms: HOUR_MS, match: { [name]: 'a*z' } })
    await client.call('limits.set_override', { name, key: 'cme', limit: 2 })
    const { get, statusOf } = await serve(client, { limit: name, descriptor_header: 'x-user' })
    const long = `a${'x'.repeat(4_000)}z`
    expect([await statusOf(long), await statusOf(long)]).toEqual([200, 429])
    expect([await statusOf('bob'), await statusOf('bob')]).toEqual([200, 200])
    expect((await get('acmez')).headers.get('ratelimit-policy')).toBe(`"${name}";q=2;w=3600`)
  },

  async 'checks keys with control characters or broken Unicode'({ client, name }) {
    await client.call('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    for (const key of ['\0\r\n', '\ud800', '😀'.repeat(128), '__proto__'])
      for (const allowed of [true, false])
        expect(await client.call('limits.check', { name, key })).toMatchObject({ allowed })
  },

  async 'fails open by default, and limits again after the outage'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy({
      request_timeout_ms: HOUR_MS,
      retry_timeout_ms: HOUR_MS,
      ...DEFAULT_CHECK_TIMEOUT,
    })
    await client.call('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    const { server, statusOf } = await serve(client, { limit: name })
    expect(await statusOf()).toBe(200)
    proxy.fault = 'hang'
    expect(await statusOf()).toBe(200)
    expect(await server.next('error')).toMatchObject({ kind: 'Unavailable' })
    proxy.fault = undefined
    await eventually(async () => expect(await statusOf()).toBe(429))
  },

  async 'fails closed with 503'({ connect, name }) {
    const { server, statusOf } = await serve(await connect({ urls: DEAD_URLS, ...DEFAULT_CHECK_TIMEOUT }), {
      limit: name,
      fail_closed: true,
    })
    expect(await statusOf()).toBe(503)
    expect(await server.next('error')).toMatchObject({ kind: 'Unavailable' })
  },

  async 'fails closed if the broker responds but its rate limiter is unavailable'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const { statusOf } = await serve(client, { limit: name, fail_closed: true })
    const check = {
      allowed: true,
      name,
      limit: 0,
      remaining: 0,
      reset_ms: 0,
      retry_after_ms: 0,
      error: 'no leader',
    }
    // The body is valid for a single check and for a batch.
    const body = JSON.stringify({ ...check, results: [check] })
    proxy.fault = { status: 200, headers: { 'content-type': 'application/json' }, body }
    expect(await statusOf()).toBe(503)
  },

  async 'does not fail open for an unknown limit'({ client, name }) {
    const { server, statusOf } = await serve(client, { limit: name })
    expect(await statusOf()).toBe(503)
    expect(await server.next('error')).toMatchObject({ kind: 'NotFound' })
  },

  async 'obeys a limit with on_error: deny while the rate limiter is unavailable'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const { server, statusOf } = await serve(client, { limit: name })
    // A broker responds to a single check with 503, which a client cannot distinguish from other outages.
    proxy.fault = { status: 503 }
    const body = JSON.stringify({ results: [{ allowed: false, error: 'no leader' }] })
    proxy.failOnce(/ \[/, { status: 200, body })
    expect(await statusOf()).toBe(503)
    expect(await server.next('error')).toMatchObject({ kind: 'Unavailable' })
  },

  async 'does not fail open if the broker rejects the check as invalid'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const { server, statusOf } = await serve(client, { limit: name })
    proxy.fault = { status: 400 }
    expect(await statusOf()).toBe(503)
    expect(await server.next('error')).toMatchObject({ kind: 'InvalidRequest' })
    for (const status of [401, 403, 404]) {
      proxy.fault = { status }
      expect(await statusOf()).toBe(503)
    }
  },

  async 'does not fail open because of one stale connection'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    await client.call('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    const { statusOf } = await serve(client, { limit: name })
    expect(await statusOf()).toBe(200)
    proxy.failOnce(/limit-checks/, 'disconnect')
    expect(await statusOf()).toBe(429)
  },
}
