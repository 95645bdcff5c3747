import { describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { startServiceBroker } from '../../../test/support/brokers/service-broker.ts'
import { Scrape } from '../../../test/support/clients/metrics-scrape.ts'
import { openApiFetch } from '../../../test/support/clients/openapi-fetch.ts'
import { advanceUntilSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { rateLimiterService } from './service.ts'

const broker = await startServiceBroker(rateLimiterService)

const checkedFetch = openApiFetch()

async function send(method: string, path: string, body?: unknown, target = broker) {
  const response = await checkedFetch(`${target.httpUrl}/v1/${path}`, {
    method,
    ...(body === undefined
      ? {}
      : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  })
  return {
    status: response.status,
    headers: response.headers,
    body: (await response.json()) as Record<string, unknown>,
  }
}

const check = (body: unknown, target = broker) => send('POST', 'limit-checks', body, target)

describe('override HTTP API', () => {
  const call = (method: string, path: string, body?: object) =>
    send(method, `${path}${path.includes('?') ? '&' : '?'}domain=plans`, body)

  it('shows an override in results, headers, top keys, counts and pages', async () => {
    await call('PUT', 'limits/api', { limit: 2, window: '1h' })
    expect(await call('PUT', 'limits/api/overrides/a%2Fb', { limit: 9 })).toMatchObject({ status: 201 })
    expect(await call('PUT', 'limits/api/overrides/a%2Fb', { limit: 50 })).toMatchObject({ status: 200 })
    await call('PUT', 'limits/api/overrides/c', { limit: 1, expires_in: '1h' })
    const { headers, body } = await call('POST', 'limit-checks', { name: 'api', key: 'a/b', cost: 5 })
    expect(body).toMatchObject({ name: 'api', limit: 50, remaining: 45 })
    expect(headers.get('ratelimit-policy')).toBe('"api";q=50;w=3600')
    expect((await call('GET', 'limits/api/top')).body).toMatchObject({ keys: [{ key: 'a/b', override: 50 }] })
    expect((await call('GET', 'limits/api')).body).toMatchObject({
      counts: { allowed: 1, near: 0, overrides: 2 },
    })
    expect((await call('GET', 'limits/api/overrides?limit=1')).body).toEqual({
      overrides: [{ key: 'a/b', limit: 50 }],
      next: 'a/b',
    })
    expect((await call('GET', 'limits/api/overrides?cursor=a%2Fb')).body).toEqual({
      overrides: [{ key: 'c', limit: 1, expires_at_ms: expect.any(Number) }],
      next: null,
    })
  })

  it('rejects an override that would have no effect', async () => {
    await call('PUT', 'limits/fixed', { algorithm: 'fixed_window', limit: 2, window: '1h' })
    await call('PUT', 'limits/cl.throttle', { limit: 2, window: '1h' })
    for (const [name, body, status] of [
      ['fixed', { limit: 5, burst: 5 }, 400],
      ['fixed', { limit: 0 }, 400],
      ['fixed', { limit: 5, expires_in: '367d' }, 400],
      ['cl.throttle', { limit: 5 }, 400],
      ['missing', { limit: 5 }, 404],
    ] as const)
      expect(await call('PUT', `limits/${name}/overrides/a`, body)).toMatchObject({ status })
    expect(await call('DELETE', 'limits/fixed/overrides/a')).toMatchObject({ status: 404 })
  })
})

describe('rate limit HTTP API', () => {
  it('creates, reads, updates and deletes a limit', async () => {
    const rule = { limit: 5, window: '1m' }
    expect(await send('PUT', 'limits/made', rule)).toMatchObject({
      status: 201,
      body: { name: 'made', ...rule },
    })
    expect(await send('PUT', 'limits/made', { ...rule, limit: 6 })).toMatchObject({ status: 200 })
    expect(await send('GET', 'limits/made')).toMatchObject({ status: 200, body: { limit: 6, counts: {} } })
    expect((await send('GET', 'limits')).body).toMatchObject({ limits: [{ name: 'made' }] })
    expect((await send('GET', 'limits?domain=other')).body).toEqual({ limits: [] })
    expect(await send('DELETE', 'limits/made')).toMatchObject({ status: 200 })
    expect(await send('DELETE', 'limits/made')).toMatchObject({ status: 404 })
    expect(await send('GET', 'limits/made')).toMatchObject({ status: 404 })
  })

  it('accepts and preserves the aliases leaky_bucket and sliding_window', async () => {
    const put = (name: string, rule: object) => send('PUT', `limits/${name}?domain=aliases`, rule)
    const use = async (name: string) => (await send('POST', 'limit-checks?domain=aliases', { name })).status
    const leaky = { algorithm: 'leaky_bucket', limit: 2, window: '1h' }
    const sliding = { ...leaky, algorithm: 'sliding_window' }
    expect(await put('leaky', leaky)).toMatchObject({ status: 201, body: leaky })
    expect(await put('sliding', sliding)).toMatchObject({ status: 201, body: sliding })
    expect([await use('leaky'), await use('leaky')]).toEqual([200, 429])
    expect([await use('sliding'), await use('sliding'), await use('sliding')]).toEqual([200, 200, 429])
    // Both names select the same algorithm, so switching between them keeps the usage.
    await put('leaky', { ...leaky, algorithm: 'gcra' })
    expect(await use('leaky')).toBe(429)
    // A leaky bucket holds one token, so it refills in window / limit.
    const fast = await put('fast', { ...leaky, limit: 100, window: '1s', mode: 'leased' })
    expect(fast.body['detail']).toContain('this limit refills in 10ms')
  })

  it.each([
    ['limits/a', {}, "missing the required field 'limit'"],
    ['limits/a', { limit: 1, envoy: { path: [{ value: 'a' }] } }, "missing the required field 'key'"],
    ['limits/a', { limit: 1, envoy: null }, 'envoy must be of type object'],
    ['limits/a', [], 'must be of type object'],
    [
      'limits/a',
      { limit: 1, window: '1m', match: { __proto: '*' } },
      'each key of the request body at match must have 1 to 100 letters',
    ],
    ['limits/a', { limit: 1, window: '1m', match: {} }, 'match must NOT have fewer than 1'],
    ['limits/a', { limit: 1, window: '1m', shares: { low: 2 } }, 'shares/low must be <= 1'],
    [
      'limits/a',
      { limit: 1, window: '1m', sync: '1s' },
      'the field "sync" is valid only when mode is leased or eventual',
    ],
    ['limits/a', { limit: 1, window: '1s', mode: 'leased', sync: '1s' }, 'sync must be at most 100ms'],
    [
      'limits/a',
      { limit: 9, window: '90ms', mode: 'eventual' },
      'mode must be strict (the leader decides every check) for a limit that refills',
    ],
    [
      'limits/a',
      { algorithm: 'concurrency', limit: 1, lease: '1m', mode: 'leased' },
      'mode must be strict for a concurrency limit',
    ],
    [
      'limits/a',
      { limit: 1, window: '1m', replaces: ['b'] },
      'the field "replaces" requires the field "match"',
    ],
    ['limits/watch', { limit: 1, window: '1m' }, 'is reserved for GET /v1/limits/watch'],
    ['limits/__proto__', { limit: 1, window: '1m' }, 'name must have 1 to 100 letters'],
    ['limits/a?domain=%20', { limit: 1, window: '1m' }, 'domain must have'],
  ])('rejects an invalid limit: %s %j', async (path, body, detail) => {
    const response = await send('PUT', path, body)
    expect(response.status).toBe(400)
    expect(response.headers.get('content-type')).toContain('application/problem+json')
    expect(response.body['detail']).toContain(detail)
  })
})

it('exports per-limit metrics', async () => {
  await send('PUT', 'limits/seen?domain=web', { limit: 2, window: '1h' })
  await send('PUT', 'limits/tried?domain=web', { limit: 1, window: '1h', shadow: true })
  const levels = [{ name: 'seen', key: 'ann' }, { name: 'tried' }]
  for (let count = 0; count < 3; count++) await send('POST', 'limit-checks?domain=web', { levels })
  const scrape = await Scrape.of(broker.httpUrl)
  const valuesOf = (limit: string) =>
    [
      'allowed_total',
      'near_limit_total',
      'rejected_total',
      'shadow_rejected_total',
      'keys',
      'evicted_total',
    ].map((name) => scrape.value(`millrace_limit_${name}`, { domain: 'web', limit }))
  expect(valuesOf('seen')).toEqual([2, 1, 1, 0, 1, 0])
  expect(valuesOf('tried')).toEqual([1, 1, 0, 2, 1, 0])
})

it('streams the counts of all limits every second', async () => {
  const environment = new ManualEnvironment()
  const withClock = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const dependencies = { environment, services: [rateLimiterService.clone()] }
  const otherBroker = await withClock(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
  expect(await send('GET', 'limits/watch', undefined, otherBroker)).toMatchObject({ status: 404 })
  await withClock(send('PUT', 'limits/seen', { limit: 2, window: '1d' }, otherBroker))
  const startMs = environment.monotonicMs()
  const response = await withClock(fetch(`${otherBroker.httpUrl}/v1/limits/watch`))
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  const allowed = async (id: number): Promise<number> => {
    const { value } = await withClock(reader.read())
    expect(environment.monotonicMs() - startMs).toBeGreaterThanOrEqual(id * 1_000)
    const [, data] = new RegExp(`^id: ${id}\ndata: (.*)\n\n$`).exec(value!)!
    const { limits } = JSON.parse(data!) as { limits: { name: string; counts: { allowed: number } }[] }
    expect(limits).toMatchObject([{ name: 'seen', counts: { rejected: 0 } }])
    return limits[0]!.counts.allowed
  }
  expect(await allowed(0)).toBe(0)
  await withClock(check({ name: 'seen' }, otherBroker))
  for (let id = 1; (await allowed(id)) === 0; ) id++
  await withClock(otherBroker.stop())
  expect((await reader.read().catch(() => ({ done: true }))).done).toBe(true)
})

describe('POST /v1/limit-checks', () => {
  it('returns the IETF draft RateLimit headers', async () => {
    await send('PUT', 'limits/login', { limit: 2, window: '1h', algorithm: 'sliding_log' })
    const first = await check({ name: 'login', key: 'ann' })
    expect(first).toMatchObject({
      status: 200,
      body: { allowed: true, remaining: 1, name: 'login', limit: 2 },
    })
    expect(first.headers.get('ratelimit-policy')).toBe('"login";q=2;w=3600')
    expect(first.headers.get('ratelimit')).toBe('"login";r=1;t=3600')
    expect(first.headers.get('retry-after')).toBeNull()
    const last = await check({ name: 'login', key: 'ann', cost: 2 })
    expect(last).toMatchObject({ status: 429, body: { allowed: false, 'violated-policies': ['login'] } })
    const [, resetSeconds] = /;t=(\d+)$/.exec(last.headers.get('ratelimit')!)!
    expect(Number(last.headers.get('retry-after'))).toBeGreaterThanOrEqual(Number(resetSeconds))
  })

  it('accepts batches of 1 to 1,000 checks', async () => {
    await send('PUT', 'limits/many', { limit: 600, window: '1h' })
    const { body } = await check(Array.from({ length: 1000 }, () => ({ name: 'many' })))
    const results = body['results'] as { allowed: boolean }[]
    expect(results.filter(({ allowed }) => allowed)).toHaveLength(600)
    expect((await check([])).status).toBe(400)
    expect((await check(Array.from({ length: 1001 }, () => ({ name: 'many' })))).status).toBe(400)
  })

  it.each([
    { action: 'block', for: '1h' },
    { action: 'penalty', cost: 9 },
    { action: 'refund', cost: 1 },
  ])('returns 200 for an action regardless of the remaining quota: %j', async (action) => {
    await send('PUT', 'limits/acted', { limit: 3, window: '1h' })
    await check({ name: 'acted', action: 'penalty', cost: 9 })
    expect(await check({ name: 'acted', ...action })).toMatchObject({ status: 200, body: { remaining: 0 } })
  })

  it('acquires and releases concurrency slots', async () => {
    await send('PUT', 'limits/jobs', { algorithm: 'concurrency', limit: 1, lease: '1m' })
    const { body } = await check({ name: 'jobs' })
    expect((await check({ name: 'jobs' })).status).toBe(429)
    await check({ name: 'jobs', action: 'release', lease: body['lease'] })
    expect((await check({ name: 'jobs' })).status).toBe(200)
  })

  it.each([
    [{}, 'must have exactly one of the fields name, levels or descriptor'],
    [{ name: 'login', cost: -1 }, 'cost must be >= 0'],
    [{ name: 'login', cost: 1e300 }, 'cost must be <= 1000000000'],
    [{ name: 'login', colour: 'red' }, "unknown field 'colour'"],
    [{ name: 'login', action: 'block' }, 'the action "block" requires a "for" duration'],
    [{ levels: [{ key: 'a' }] }, 'levels/0 is missing the required field'],
    [[{ name: 'login' }, 7], 'at 1 must be of type object'],
  ])('rejects an invalid check: %j', async (body, detail) => {
    const response = await check(body)
    expect(response).toMatchObject({ status: 400 })
    expect(response.body['detail']).toContain(detail)
  })

  it('returns 400 for a value that is nested too deeply to print', async () => {
    const body = `{"name":${'['.repeat(20_000)}${']'.repeat(20_000)}}`
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(`${broker.httpUrl}/v1/limit-checks`, { method: 'POST', body, headers })
    expect(await response.json()).toMatchObject({
      status: 400,
      detail: expect.stringContaining('name must have 1 to 100 letters'),
    })
  })
})

it.each([0, 1_000])('keeps limits and their usage across a restart %i ms after a check', async (delayMs) => {
  const environment = new ManualEnvironment()
  const withClock = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const dependencies = { environment, services: [rateLimiterService.clone()] }
  const otherBroker = await withClock(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, dependencies))
  const limit = { limit: 10, window: '1d', algorithm: 'fixed_window' }
  expect(await withClock(send('PUT', 'limits/kept', limit, otherBroker))).toMatchObject({ status: 201 })
  await withClock(check({ name: 'kept', cost: 7 }, otherBroker))
  environment.advance(delayMs)
  await withClock(otherBroker.restart())
  expect(await withClock(check({ name: 'kept', cost: 0 }, otherBroker))).toMatchObject({
    body: { remaining: 3 },
  })
  await withClock(otherBroker.stop())
})

it('isolates the limits of brokers in one process, and creates the internal topic lazily', async () => {
  const service = rateLimiterService.clone()
  const otherBroker = await MemoryBroker.withServices(service)
  expect(await send('GET', 'limits', undefined, otherBroker)).toMatchObject({
    status: 200,
    body: { limits: [] },
  })
  expect((await otherBroker.fileSystem.list('/data')).filter((name) => name.includes('limiter'))).toEqual([])
  await send('PUT', 'limits/mine', { limit: 1, window: '1m' })
  expect(await send('GET', 'limits/mine', undefined, otherBroker)).toMatchObject({ status: 404 })
  expect(await send('GET', 'limits/mine')).toMatchObject({ status: 200 })
  await otherBroker.stop()
})
