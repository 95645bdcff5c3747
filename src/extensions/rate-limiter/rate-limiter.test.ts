import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import { advanceUntilSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { rateLimiter } from './system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(rateLimiter)
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, of = broker) {
  const response = await asked(`${of.httpUrl}/v1/${path}`, {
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

const check = (body: unknown, of = broker) => ask('POST', 'limit-checks', body, of)

describe('limits over HTTP', () => {
  it('are made, shown, changed and deleted', async () => {
    const rule = { limit: 5, window: '1m' }
    expect(await ask('PUT', 'limits/made', rule)).toMatchObject({
      status: 201,
      body: { name: 'made', ...rule },
    })
    expect(await ask('PUT', 'limits/made', { ...rule, limit: 6 })).toMatchObject({ status: 200 })
    expect(await ask('GET', 'limits/made')).toMatchObject({ status: 200, body: { limit: 6, counts: {} } })
    expect((await ask('GET', 'limits')).body).toMatchObject({ limits: [{ name: 'made' }] })
    expect((await ask('GET', 'limits?domain=other')).body).toEqual({ limits: [] })
    expect(await ask('DELETE', 'limits/made')).toMatchObject({ status: 200 })
    expect(await ask('DELETE', 'limits/made')).toMatchObject({ status: 404 })
    expect(await ask('GET', 'limits/made')).toMatchObject({ status: 404 })
  })

  it('accept leaky_bucket and sliding_window, and keep the name that was given', async () => {
    const put = (name: string, rule: object) => ask('PUT', `limits/${name}?domain=aliases`, rule)
    const use = async (name: string) => (await ask('POST', 'limit-checks?domain=aliases', { name })).status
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
    ['limits/a', {}, 'limit is required'],
    ['limits/a', [], 'expected a JSON object'],
    [
      'limits/a',
      { limit: 1, window: '1m', match: { __proto: '*' } },
      'match must be an object with 1 to 16 string values',
    ],
    ['limits/a', { limit: 1, window: '1m', match: {} }, 'match must be an object with 1 to 16 string values'],
    [
      'limits/a',
      { limit: 1, window: '1m', shares: { low: 2 } },
      'shares must be an object that maps priorities to fractions',
    ],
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
    ['limits/__proto__', { limit: 1, window: '1m' }, 'the rate limit name must have 1 to 100 letters'],
    ['limits/a?domain=%20', { limit: 1, window: '1m' }, 'domain must have'],
  ])('that are none are refused with what to do: %s %j', async (path, body, detail) => {
    const answer = await ask('PUT', path, body)
    expect(answer.status).toBe(400)
    expect(answer.headers.get('content-type')).toContain('application/problem+json')
    expect(answer.body['detail']).toContain(detail)
  })
})

it('what limits do is told at /metrics', async () => {
  await ask('PUT', 'limits/seen?domain=web', { limit: 2, window: '1h' })
  await ask('PUT', 'limits/tried?domain=web', { limit: 1, window: '1h', shadow: true })
  const levels = [{ name: 'seen', key: 'ann' }, { name: 'tried' }]
  for (let count = 0; count < 3; count++) await ask('POST', 'limit-checks?domain=web', { levels })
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

it('the counts of all limits are told each second', async () => {
  const environment = new ManualEnvironment()
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const around = { environment, systems: [rateLimiter.another()] }
  const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
  expect(await ask('GET', 'limits/watch', undefined, other)).toMatchObject({ status: 404 })
  await inTime(ask('PUT', 'limits/seen', { limit: 2, window: '1d' }, other))
  const startMs = environment.monotonicMs()
  const response = await inTime(fetch(`${other.httpUrl}/v1/limits/watch`))
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  const allowed = async (id: number): Promise<number> => {
    const { value } = await inTime(reader.read())
    expect(environment.monotonicMs() - startMs).toBeGreaterThanOrEqual(id * 1_000)
    const [, told] = new RegExp(`^id: ${id}\ndata: (.*)\n\n$`).exec(value!)!
    const { limits } = JSON.parse(told!) as { limits: { name: string; counts: { allowed: number } }[] }
    expect(limits).toMatchObject([{ name: 'seen', counts: { rejected: 0 } }])
    return limits[0]!.counts.allowed
  }
  expect(await allowed(0)).toBe(0)
  await inTime(check({ name: 'seen' }, other))
  for (let id = 1; (await allowed(id)) === 0; ) id++
  await inTime(other.stop())
  expect((await reader.read().catch(() => ({ done: true }))).done).toBe(true)
})

describe('a check over HTTP', () => {
  it('is answered with the headers of the IETF draft', async () => {
    await ask('PUT', 'limits/login', { limit: 2, window: '1h', algorithm: 'sliding_log' })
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

  it('may be many at a time', async () => {
    await ask('PUT', 'limits/many', { limit: 600, window: '1h' })
    const { body } = await check(Array.from({ length: 1000 }, () => ({ name: 'many' })))
    const results = body['results'] as { allowed: boolean }[]
    expect(results.filter(({ allowed }) => allowed)).toHaveLength(600)
    expect((await check([])).status).toBe(400)
    expect((await check(Array.from({ length: 1001 }, () => ({ name: 'many' })))).status).toBe(400)
  })

  it('may be one of gubernator', async () => {
    await ask('PUT', 'limits/requests_per_sec', { limit: 3, window: '1h', algorithm: 'fixed_window' })
    const request = {
      name: 'requests_per_sec',
      uniqueKey: 'account:12345',
      hits: '2',
      limit: 9,
      duration: 1000,
    }
    const { body } = await check({ requests: [request, { ...request, hits: 2 }, { ...request, name: 'x' }] })
    expect(body['responses']).toMatchObject([
      { status: 'UNDER_LIMIT', limit: '3', remaining: '1', reset_time: expect.stringMatching(/^\d{13}$/) },
      { status: 'OVER_LIMIT', remaining: '1' },
      { error: 'rate limit x does not exist' },
    ])
  })

  it('of gubernator may name its behavior, as its own clients do', async () => {
    await ask('PUT', 'limits/named', { limit: 3, window: '1h' })
    const request = { name: 'named', unique_key: 'a', hits: 1 }
    const behaviors = ['GLOBAL', 'BATCHING', 'RESET_REMAINING', 'NO_BATCHING']
    const requests = behaviors.map((behavior) => ({ ...request, behavior }))
    const { responses } = (await check({ requests })).body as { responses: Record<string, string>[] }
    expect(responses.map(({ remaining }) => remaining)).toEqual(['2', '1', '3', '2'])
  })

  it('of gubernator that is wrong keeps no other from being answered', async () => {
    await ask('PUT', 'limits/apart', { limit: 3, window: '1h' })
    const request = { name: 'apart', unique_key: 'a', hits: 1 }
    const requests = [
      { name: 'apart' },
      request,
      { ...request, behavior: 'GLOBALLY' },
      { ...request, behavior: 32 },
    ]
    expect((await check({ requests })).body['responses']).toMatchObject([
      { error: expect.stringContaining('unique_key must be') },
      { status: 'UNDER_LIMIT', remaining: '2' },
      { error: expect.stringContaining('behavior must be') },
      { error: expect.stringContaining('behavior DRAIN_OVER_LIMIT is not supported') },
    ])
    expect((await check({ requests: [7] })).body).toEqual({
      responses: [{ error: 'each Gubernator rate limit request must be a JSON object' }],
    })
  })

  it('of gubernator is answered with whole numbers, also where a number has no end', async () => {
    await ask('PUT', 'limits/small', { limit: 3, window: '1h' })
    await ask('PUT', 'limits/shadow', { limit: 3, window: '1h', shadow: true })
    const asked = [
      { name: 'small', unique_key: 'a', hits: 4 },
      { name: 'shadow', unique_key: 'a', hits: 4 },
    ]
    const { responses } = (await check({ requests: asked })).body as { responses: Record<string, string>[] }
    expect(responses.map(({ status }) => status)).toEqual(['OVER_LIMIT', 'UNDER_LIMIT'])
    for (const { limit, remaining, reset_time } of responses)
      for (const number of [limit, remaining, reset_time]) expect(number).toMatch(/^\d+$/)
  })

  it.each([
    { action: 'block', for: '1h' },
    { action: 'penalty', cost: 9 },
    { action: 'refund', cost: 1 },
  ])(
    'that does something else is answered with 200 when it is done, whatever is left: %j',
    async (action) => {
      await ask('PUT', 'limits/acted', { limit: 3, window: '1h' })
      await check({ name: 'acted', action: 'penalty', cost: 9 })
      expect(await check({ name: 'acted', ...action })).toMatchObject({ status: 200, body: { remaining: 0 } })
    },
  )

  it('gives out places, and takes them back', async () => {
    await ask('PUT', 'limits/jobs', { algorithm: 'concurrency', limit: 1, lease: '1m' })
    const { body } = await check({ name: 'jobs' })
    expect((await check({ name: 'jobs' })).status).toBe(429)
    await check({ name: 'jobs', action: 'release', lease: body['lease'] })
    expect((await check({ name: 'jobs' })).status).toBe(200)
  })

  it.each([
    [{}, 'must have exactly one of the fields name, levels or descriptor'],
    [{ name: 'login', cost: -1 }, 'cost must be an integer'],
    [{ name: 'login', cost: 1e300 }, 'cost must be an integer'],
    [{ name: 'login', colour: 'red' }, 'unknown field "colour"'],
    [{ name: 'login', action: 'block' }, 'the action "block" requires a "for" duration'],
    [{ levels: [{ key: 'a' }] }, 'levels must be an array'],
    [[{ name: 'login' }, 7], 'check at index 1: expected a JSON object'],
  ])('that is none is refused with what to do: %j', async (body, detail) => {
    const answer = await check(body)
    expect(answer).toMatchObject({ status: 400 })
    expect(answer.body['detail']).toContain(detail)
  })

  it('that is nested too deeply to be shown is refused as others are', async () => {
    const body = `{"name":${'['.repeat(20_000)}${']'.repeat(20_000)}}`
    const headers = { 'content-type': 'application/json' }
    const refused = await fetch(`${broker.httpUrl}/v1/limit-checks`, { method: 'POST', body, headers })
    expect(await refused.json()).toMatchObject({
      status: 400,
      detail: expect.stringContaining('got a value that is nested too'),
    })
  })
})

it('limits and what was used of them outlive a restart', async () => {
  const environment = new ManualEnvironment()
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
  const around = { environment, systems: [rateLimiter.another()] }
  const other = await inTime(MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, around))
  const limit = { limit: 10, window: '1d', algorithm: 'fixed_window' }
  expect(await inTime(ask('PUT', 'limits/kept', limit, other))).toMatchObject({ status: 201 })
  await inTime(check({ name: 'kept', cost: 7 }, other))
  environment.advance(1_000)
  await inTime(other.restart())
  expect(await inTime(check({ name: 'kept', cost: 0 }, other))).toMatchObject({ body: { remaining: 3 } })
  await inTime(other.stop())
})

it('brokers in one process have limits of their own, and no topic for them until there is one', async () => {
  const system = rateLimiter.another()
  const other = await MemoryBroker.hosting(system)
  expect(await ask('GET', 'limits', undefined, other)).toMatchObject({ status: 200, body: { limits: [] } })
  expect((await other.fileSystem.list('/data')).filter((name) => name.includes('limiter'))).toEqual([])
  await ask('PUT', 'limits/mine', { limit: 1, window: '1m' })
  expect(await ask('GET', 'limits/mine', undefined, other)).toMatchObject({ status: 404 })
  expect(await ask('GET', 'limits/mine')).toMatchObject({ status: 200 })
  await other.stop()
})
