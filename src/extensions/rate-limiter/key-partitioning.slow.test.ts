import { describe, expect, it } from 'vitest'
import {
  connectRedis,
  jsonRequester,
  startServiceBroker,
} from '../../../test/support/brokers/service-broker.ts'
import { rateLimiterService } from './service.ts'

const broker = await startServiceBroker(rateLimiterService.clone())
const redis = await connectRedis(broker)
const request = jsonRequester(broker, '/v1/')

/** Two keys in each of the four partitions. */
const KEYS = [...'abcdefgh']
const HOURLY = { limit: 3, window: '1h' }

/** Creates a key-partitioned domain with these limits. */
async function domainWith(domain: string, rules: Readonly<Record<string, object>>) {
  const send = (method: string, path: string, body?: unknown, init?: RequestInit) =>
    request(method, `${path}${path.includes('?') ? '&' : '?'}domain=${domain}`, body, init)
  const partitionBy = (unit: string) => request('PUT', `limit-domains/${domain}`, { partition_by: unit })
  expect(await partitionBy('key')).toEqual({ status: 200, body: { domain, partition_by: 'key' } })
  for (const [name, rule] of Object.entries(rules))
    expect((await send('PUT', `limits/${name}`, rule)).status).toBe(201)
  const check = (body: unknown, init?: RequestInit) => send('POST', 'limit-checks', body, init)
  const remaining = async (fields: object = {}, init?: RequestInit) => {
    const { body } = await check(
      KEYS.map((key) => ({ name: 'api', key, ...fields })),
      init,
    )
    return (body['results'] as { remaining?: number }[]).map((result) => result.remaining)
  }
  return { send, partitionBy, check, remaining }
}

const each = (value: unknown) => KEYS.map(() => value)

describe('a domain that is partitioned by key', () => {
  it('applies each change of a limit to the next check of every key', async () => {
    const { send, remaining } = await domainWith('changes', { api: HOURLY })
    expect(await remaining()).toEqual(each(2))
    await send('PUT', 'limits/api', { ...HOURLY, limit: 10 })
    expect(await remaining()).toEqual(each(8))
    expect((await send('DELETE', 'limits/api')).body).toMatchObject({ counts: { allowed: 16 } })
    expect(await remaining()).toEqual(each(undefined))
    await send('PUT', 'limits/api', HOURLY)
    expect(await remaining()).toEqual(each(2))
  })

  it('marks every response to a check, in this domain only', async () => {
    await domainWith('marked', { api: HOURLY })
    const headerOf = async (domain: string, body: object) => {
      const init = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }
      return (await fetch(`${broker.httpUrl}/v1/limit-checks?domain=${domain}`, init)).headers.get(
        'millrace-partition-by',
      )
    }
    for (const body of [[{ name: 'api' }], { name: 'api' }, { name: 'api', cost: 9 }, { name: 'none' }])
      expect([await headerOf('marked', body), await headerOf('plain', body)]).toEqual(['key', null])
  })

  it('checks several limits of one key atomically, and rejects a check of different keys', async () => {
    const match = { user: '*' }
    const { check, send, remaining } = await domainWith('atomic', {
      api: { ...HOURLY, match },
      rare: { ...HOURLY, limit: 1, match },
    })
    for (const key of KEYS) {
      expect((await check({ descriptor: { user: key } })).status).toBe(200)
      const levels = ['api', 'rare'].map((name) => ({ name, key }))
      expect((await check({ levels })).body).toMatchObject({ rejected_by: ['rare'] })
    }
    await send('PUT', 'limits/path', { ...HOURLY, match: { path: '*' } })
    const detail = expect.stringContaining('cannot use different keys')
    for (const body of [
      {
        levels: [
          { name: 'api', key: 'a' },
          { name: 'api', key: 'e' },
        ],
      },
      { descriptor: { user: 'a', path: 'b' } },
    ]) {
      expect(await check(body)).toMatchObject({ status: 400, body: { detail } })
      expect((await check([body])).body).toEqual({ results: [{ error: detail }] })
    }
    const entries = [
      { key: 'user', value: 'a' },
      { key: 'path', value: 'b' },
    ]
    const envoy = await jsonRequester(broker, '/')('POST', 'json', {
      domain: 'atomic',
      descriptors: [{ entries }],
    })
    expect(envoy).toMatchObject({ status: 400, body: { detail } })
    expect(await remaining({ cost: 0 })).toEqual(each(2))
  })

  it('combines the overrides, counts and top keys of all partitions', async () => {
    const { send, check, remaining } = await domainWith('sums', { api: HOURLY })
    for (const key of KEYS) await send('PUT', `limits/api/overrides/${key}`, { limit: 2_000 })
    await send('DELETE', 'limits/api/overrides/a')
    expect(await remaining()).toEqual([2, ...each(1_999).slice(1)])
    await check([
      { name: 'api', key: 'b', cost: 9 },
      { name: 'api', key: 'c', cost: 5 },
    ])
    expect((await send('GET', 'limits')).body).toMatchObject({
      limits: [{ counts: { allowed: 10, overrides: 7 } }],
    })
    expect((await send('GET', 'limits/api/overrides?limit=2')).body).toMatchObject({
      overrides: [{ key: 'b' }, { key: 'c' }],
      next: 'c',
    })
    const { keys } = (await send('GET', 'limits/api/top')).body as { keys: object[] }
    expect([keys.length, ...keys.slice(0, 2)]).toMatchObject([8, { key: 'b', used: 10 }, { key: 'c' }])
    expect((await request('GET', 'limit-domains?prefix=sums')).body).toMatchObject({ domains: ['sums'] })
    const stream = (await fetch(`${broker.httpUrl}/v1/limits/watch?domain=sums`)).body!.getReader()
    let text = ''
    while (!text.includes('counts')) text += Buffer.from((await stream.read()).value).toString()
    expect(text).toContain('"allowed":10')
    await stream.cancel()
  })

  it("changes nothing if another partition's overrides conflict with a new definition", async () => {
    const { send } = await domainWith('conflict', { api: HOURLY })
    for (const key of KEYS.slice(0, 4)) {
      await send('PUT', `limits/api/overrides/${key}`, { limit: 2_000 })
      expect((await send('PUT', 'limits/api', { ...HOURLY, algorithm: 'sliding_log' })).status).toBe(400)
      await send('DELETE', `limits/api/overrides/${key}`)
    }
    expect((await send('GET', 'limits/api')).body).not.toHaveProperty('algorithm')
  })

  it('releases concurrency leases', async () => {
    const { check } = await domainWith('slots', { api: { algorithm: 'concurrency', limit: 1, lease: '1h' } })
    for (const key of KEYS) {
      const { lease } = (await check({ name: 'api', key })).body
      expect((await check({ name: 'api', key })).status).toBe(429)
      expect((await check({ name: 'api', key, action: 'release', lease })).body).toMatchObject({
        remaining: 1,
      })
    }
  })

  it('changes its partitioning only while it has no limits', async () => {
    const { send, partitionBy, remaining } = await domainWith('switch', { api: HOURLY })
    for (const [current, other] of [
      ['key', 'domain'],
      ['domain', 'key'],
    ] as const) {
      expect(await remaining()).toEqual(each(2))
      expect([(await partitionBy(other)).status, (await partitionBy(current)).status]).toEqual([409, 200])
      await send('DELETE', 'limits/api')
      await partitionBy(other)
      expect((await request('GET', 'limit-domains/switch')).body).toMatchObject({ partition_by: other })
      await send('PUT', 'limits/api', HOURLY)
    }
  })

  it.each(['leased', 'eventual'])('rejects a limit in %s mode', async (mode) => {
    const { send } = await domainWith('modes', {})
    const detail = expect.stringContaining(`cannot have limits in ${mode} mode`)
    expect(await send('PUT', 'limits/api', { ...HOURLY, mode })).toMatchObject({
      status: 400,
      body: { detail },
    })
  })

  it('spreads CL.THROTTLE over the partitions, and manages it as one limit', async () => {
    const throttle = async () =>
      (await Promise.all(KEYS.map((key) => redis.call('CL.THROTTLE', key, 2, 1, 3600)))).map(
        (reply) => (reply as number[])[2],
      )
    expect(await throttle()).toEqual(each(2))
    await request('PUT', 'limits/own?domain=resp', HOURLY)
    await request(
      'POST',
      'limit-checks?domain=resp',
      KEYS.slice(4).map((key) => ({ name: 'cl.throttle', key, action: 'reset' })),
    )
    expect(await throttle()).toEqual([1, 1, 1, 1, 2, 2, 2, 2])
    expect((await request('DELETE', 'limits/cl.throttle?domain=resp')).body).toMatchObject({
      counts: { allowed: 16 },
    })
    expect(await throttle()).toEqual(each(2))
    expect((await request('PUT', 'limit-domains/resp', { partition_by: 'domain' })).status).toBe(400)
  })

  it('charges a batch with an Idempotency-Key once, whatever the broker has cached', async () => {
    const init = { headers: { 'idempotency-key': 'once' } }
    const first = await domainWith('one', { api: HOURLY })
    const second = await domainWith('two', { api: HOURLY })
    for (const { remaining } of [first, first, second]) expect(await remaining({}, init)).toEqual(each(2))
    redis.disconnect()
    await broker.restart()
    expect(await first.remaining({}, init)).toEqual(each(2))
    expect(await first.remaining()).toEqual(each(1))
  })
})
