import { Redis } from 'ioredis'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { connectRedis, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { callCommand } from '../../../../test/support/clients/rate-limit-endpoints.ts'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { LimitChecker } from '../local/limit-checker.ts'
import { rateLimiterService } from '../service.ts'
import { limitCheckCommand } from './resp-commands.ts'

const broker = await startServiceBroker(rateLimiterService.clone())
const redis = await connectRedis(broker)
beforeAll(async () => {
  await createLimit('login', { limit: 3, window: '1h' })
  await createLimit('per-address?domain=edge', { limit: 1, window: '1h' })
})

async function createLimit(path: string, rule: object): Promise<void> {
  const headers = { 'content-type': 'application/json' }
  const request = { method: 'PUT', headers, body: JSON.stringify(rule) }
  expect((await fetch(`${broker.httpUrl}/v1/limits/${path}`, request)).status).toBe(201)
}

describe('CL.THROTTLE', () => {
  const throttle = (...args: (string | number)[]) => redis.call('CL.THROTTLE', ...args)

  it('returns the same fields as redis-cell', async () => {
    expect(await throttle('ann', 2, 1, 3600)).toEqual([0, 3, 2, -1, 3600])
    expect(await throttle('ann', 2, 1, 3600, 2)).toEqual([0, 3, 0, -1, 10_800])
    expect(await throttle('ann', 2, 1, 3600)).toEqual([1, 3, 0, 3600, 10_800])
    expect(await throttle('ann', 2, 1, 3600, 4)).toEqual([1, 3, 0, -1, 10_800])
    expect(await throttle('bob', 2, 1, 3600, 0)).toEqual([0, 3, 3, -1, 0])
  })

  it("keeps a key's usage when its limit changes, independently of other keys", async () => {
    expect(await throttle('eve', 9, 1, 3600, 10)).toEqual([0, 10, 0, -1, 36_000])
    expect(await throttle('small', 0, 1, 1)).toEqual([0, 1, 0, -1, 1])
    expect(await throttle('eve', 19, 1, 3600, 0)).toEqual([0, 20, 10, -1, 36_000])
  })

  it('enforces the limit exactly for pipelined requests', async () => {
    const pipeline = redis.pipeline()
    for (let count = 0; count < 2_500; count++) pipeline.call('CL.THROTTLE', 'many', 1_499, 1, 3600)
    const responses = (await pipeline.exec())!.map(([, response]) => (response as number[])[0])
    expect(responses).toEqual(responses.map((_, index) => (index < 1_500 ? 0 : 1)))
  })

  it('rejects non-UTF-8 keys, which would collide after decoding', async () => {
    const address = Buffer.of(0xc0, 0xa8, 0xff, 0xfe)
    await expect(redis.call('CL.THROTTLE', address, 1, 1, 1)).rejects.toThrow('a UTF-8 string')
    await expect(redis.call('LIMIT.CHECK', 'login', address)).rejects.toThrow('a UTF-8 string')
    expect(await throttle('\ufffd', 0, 1, 3600)).toEqual([0, 1, 0, -1, 3600])
  })

  it('serves a client that sends a password when none is required', async () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    const { port } = broker.broker.resp!
    const other = new Redis({ host: '127.0.0.1', port, password: 'secret', retryStrategy: () => null })
    expect(await other.call('CL.THROTTLE', 'other', 0, 1, 1)).toEqual([0, 1, 0, -1, 1])
    other.disconnect()
    expect(warn).toHaveBeenCalledOnce()
    warn.mockRestore()
  })

  it.each([
    ['ann', -1, 1, 1],
    ['ann', 1, 0, 1],
    ['ann', 1, 1, 0],
    ['ann', 1, 1, 'x'],
    ['ann', 1, 1, 1, 1e9],
    ['ann', 1, 1, 367 * 86_400],
  ])('rejects invalid numeric arguments: %j %j %j %j', async (...args) => {
    await expect(throttle(...args)).rejects.toThrow(
      /^ERR CL\.THROTTLE max_burst and quantity must be integers/,
    )
  })

  it('rejects a key that is too long', async () => {
    await expect(throttle('k'.repeat(257), 1, 1, 1)).rejects.toThrow('at most 256 characters')
  })
})

describe('LIMIT.CHECK', () => {
  const check = (...args: (string | number)[]) => redis.call('LIMIT.CHECK', ...args)

  it('checks a stored limit and responds in the CL.THROTTLE format', async () => {
    expect(await check('login', 'ann')).toEqual([0, 3, 2, -1, 1200])
    expect(await check('login', 'ann', 2)).toEqual([0, 3, 0, -1, 1200])
    expect(await check('login', 'ann')).toEqual([1, 3, 0, 1200, 1200])
    expect(await check('edge/per-address', '10.0.0.1')).toEqual([0, 1, 0, -1, 3600])
  })

  it('responds to each pipelined check independently', async () => {
    const pipeline = redis.pipeline()
    for (const name of ['login', 'none', 'login', 'edge/per-address', 'login', 'login'])
      pipeline.call('LIMIT.CHECK', name, 'many')
    const responses = (await pipeline.exec())!.map(([error, response]) => error?.message ?? response)
    expect(responses).toEqual([
      [0, 3, 2, -1, 1200],
      'ERR rate limit none does not exist',
      [0, 3, 1, -1, 1200],
      [0, 1, 0, -1, 3600],
      [0, 3, 0, -1, 1200],
      [1, 3, 0, 1200, 1200],
    ])
  })

  it('rejects an invalid name, key or cost', async () => {
    await expect(check('a/b/c', 'ann')).rejects.toThrow(
      /^ERR invalid rate limit name: use name or domain\/name, where each part must have/,
    )
    await expect(check('login', 'k'.repeat(257))).rejects.toThrow('at most 256 characters')
    await expect(check('login', 'ann', -1)).rejects.toThrow('cost must be an integer')
  })
})

it.each(['allow', 'deny'])(
  'LIMIT.CHECK applies on_error=%s when the leader is unavailable',
  async (policy) => {
    const fixture = new LimiterFixture()
    fixture.set({ login: { limit: 5, window: '1m', on_error: policy } })
    const command = limitCheckCommand(new LimitChecker(fixture.port()))
    expect((await callCommand(command, 'login', 'ann')).allowed).toBe(true)
    fixture.isAvailable = false
    expect(await callCommand(command, 'login', 'ann')).toEqual({ allowed: policy === 'allow', remaining: 0 })
  },
)
