import { expect, it, onTestFinished } from 'vitest'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { connectLimiter } from '../../../src/index.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

async function start(limits: Readonly<Record<string, object>>, domain?: string) {
  const broker = await MemoryBroker.withServices(rateLimiterService)
  const url = broker.httpUrl
  for (const [name, limit] of Object.entries(limits)) {
    const path = `${url}/v1/limits/${name}${domain === undefined ? '' : `?domain=${domain}`}`
    const headers = { 'content-type': 'application/json' }
    const { status } = await fetch(path, { method: 'PUT', headers, body: JSON.stringify(limit) })
    expect(status).toBe(201)
  }
  const [name = ''] = Object.keys(limits)
  const limiter = connectLimiter(domain === undefined ? { url, name } : { url, name, domain })
  onTestFinished(async () => {
    limiter.close()
    await broker.stop()
  })
  return { limiter, url }
}

it('connected limiters share usage and support the operations of the in-process limiter', async () => {
  const { limiter, url } = await start({ login: { limit: 3, window: '1d' } }, 'shop')
  const other = connectLimiter({ url, name: 'login', domain: 'shop' })
  const keys = ['ann', 'ann', 'bob "the key" Ödegård']
  const results = await Promise.all(keys.map((key) => limiter.check(key)))
  expect(results.map(({ remaining }) => remaining)).toEqual([2, 1, 2])
  expect(await other.check('ann', 2)).toMatchObject({ allowed: false, remaining: 1 })
  expect(await other.check('ann', 4)).toMatchObject({ retryAfterMs: Number.POSITIVE_INFINITY })
  expect(await other.check('ann', 0)).toMatchObject({ allowed: true, remaining: 1 })
  expect(await other.refund('ann', 2)).toBe(true)
  expect(await limiter.check('ann', 3)).toEqual({
    allowed: true,
    remaining: 0,
    resetMs: expect.any(Number),
    retryAfterMs: 0,
  })
  expect(await limiter.reset('ann')).toBe(true)
  expect(await limiter.penalty('ann', 4)).toBe(true)
  expect(await limiter.check('ann')).toMatchObject({ allowed: false })
  expect(await limiter.block('bob', '10m')).toBe(true)
  expect((await limiter.check('bob')).retryAfterMs).toBeGreaterThan(500_000)
  other.close()
})

it('a connected limiter acquires and releases concurrency leases', async () => {
  const { limiter } = await start({ jobs: { algorithm: 'concurrency', limit: 1, lease: '1h' } })
  const lease = await limiter.acquire('report')
  expect(lease).not.toBeNull()
  expect(await limiter.acquire('report')).toBeNull()
  expect(await limiter.release('report', lease!)).toBe(true)
  expect(await limiter.acquire('report')).not.toBeNull()
})

it('an unknown limit or invalid argument does not fail the other checks in a batch', async () => {
  const { limiter } = await start({ all: { limit: 5, window: '1d' }, one: { limit: 1, window: '1d' } })
  const responses = await Promise.allSettled([
    limiter.check('a'),
    limiter.named('one').check('a'),
    limiter.named('none').check('a'),
    limiter.check('x'.repeat(257)),
    limiter.check('a', 0.5),
    limiter.block('a', 'soon'),
    limiter.release('a', 'mine'),
    limiter.check('a'),
  ])
  const outcomes = responses.map((response) =>
    response.status === 'fulfilled' ? response.value : (response.reason as Error).message,
  )
  expect(outcomes).toEqual([
    expect.objectContaining({ remaining: 4 }),
    expect.objectContaining({ remaining: 0 }),
    'rate limit none does not exist',
    'the rate limit key must be a string of at most 256 characters',
    expect.stringContaining('the cost of a rate limit check must be an integer'),
    expect.stringContaining('for must be a duration such as 10s or 1h'),
    expect.stringContaining('lease must be the lease string returned by an earlier check'),
    expect.objectContaining({ remaining: 3 }),
  ])
})
