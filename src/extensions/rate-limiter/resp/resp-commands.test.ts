import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { rateLimiter } from '../system.ts'

const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }

let broker: MemoryBroker
let redis: Redis
beforeAll(async () => {
  broker = await MemoryBroker.start(LISTENERS, { systems: [rateLimiter.another()] })
  redis = new Redis({ host: '127.0.0.1', port: broker.broker.resp!.port, retryStrategy: () => null })
  await limit('login', { limit: 3, window: '1h' })
  await limit('per-address?domain=edge', { limit: 1, window: '1h' })
})
afterAll(async () => {
  redis.disconnect()
  await broker.stop()
})

async function limit(path: string, rule: object): Promise<void> {
  const headers = { 'content-type': 'application/json' }
  const request = { method: 'PUT', headers, body: JSON.stringify(rule) }
  expect((await fetch(`${broker.httpUrl}/v1/limits/${path}`, request)).status).toBe(201)
}

describe('CL.THROTTLE', () => {
  const throttle = (...args: (string | number)[]) => redis.call('CL.THROTTLE', ...args)

  it('answers as redis-cell does, field by field', async () => {
    expect(await throttle('ann', 2, 1, 3600)).toEqual([0, 3, 2, -1, 3600])
    expect(await throttle('ann', 2, 1, 3600, 2)).toEqual([0, 3, 0, -1, 10_800])
    expect(await throttle('ann', 2, 1, 3600)).toEqual([1, 3, 0, 3600, 10_800])
    expect(await throttle('ann', 2, 1, 3600, 4)).toEqual([1, 3, 0, -1, 10_800])
    expect(await throttle('bob', 2, 1, 3600, 0)).toEqual([0, 3, 3, -1, 0])
  })

  it('counts a key on where its limit is changed, and is not changed by others', async () => {
    expect(await throttle('eve', 9, 1, 3600, 10)).toEqual([0, 10, 0, -1, 36_000])
    expect(await throttle('small', 0, 1, 1)).toEqual([0, 1, 0, -1, 1])
    expect(await throttle('eve', 19, 1, 3600, 0)).toEqual([0, 20, 10, -1, 36_000])
  })

  it('lets pass what its limit says, however many ask at a time', async () => {
    const pipeline = redis.pipeline()
    for (let count = 0; count < 2_500; count++) pipeline.call('CL.THROTTLE', 'many', 1_499, 1, 3600)
    const answers = (await pipeline.exec())!.map(([, answer]) => (answer as number[])[0])
    expect(answers).toEqual(answers.map((_, index) => (index < 1_500 ? 0 : 1)))
  })

  it('takes no keys that are no text, of which many would be one', async () => {
    const address = Buffer.of(0xc0, 0xa8, 0xff, 0xfe)
    await expect(redis.call('CL.THROTTLE', address, 1, 1, 1)).rejects.toThrow('a UTF-8 string')
    await expect(redis.call('LIMIT.CHECK', 'login', address)).rejects.toThrow('a UTF-8 string')
    expect(await throttle('\ufffd', 0, 1, 3600)).toEqual([0, 1, 0, -1, 3600])
  })

  it('is there for a client that has a password for nothing', async () => {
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
  ])('refuses numbers that are no limit: %j %j %j %j', async (...args) => {
    await expect(throttle(...args)).rejects.toThrow(
      /^ERR CL\.THROTTLE max_burst and quantity must be integers/,
    )
  })

  it('refuses a key that is too long', async () => {
    await expect(throttle('k'.repeat(257), 1, 1, 1)).rejects.toThrow('at most 256 characters')
  })
})

describe('LIMIT.CHECK', () => {
  const check = (...args: (string | number)[]) => redis.call('LIMIT.CHECK', ...args)

  it('asks a limit of the broker, and answers in the same form', async () => {
    expect(await check('login', 'ann')).toEqual([0, 3, 2, -1, 1200])
    expect(await check('login', 'ann', 2)).toEqual([0, 3, 0, -1, 1200])
    expect(await check('login', 'ann')).toEqual([1, 3, 0, 1200, 1200])
    expect(await check('edge/per-address', '10.0.0.1')).toEqual([0, 1, 0, -1, 3600])
  })

  it('answers many that come at a time, each for itself', async () => {
    const pipeline = redis.pipeline()
    for (const name of ['login', 'none', 'login', 'edge/per-address', 'login', 'login'])
      pipeline.call('LIMIT.CHECK', name, 'many')
    const answers = (await pipeline.exec())!.map(([error, answer]) => error?.message ?? answer)
    expect(answers).toEqual([
      [0, 3, 2, -1, 1200],
      'ERR rate limit none does not exist',
      [0, 3, 1, -1, 1200],
      [0, 1, 0, -1, 3600],
      [0, 3, 0, -1, 1200],
      [1, 3, 0, 1200, 1200],
    ])
  })

  it('refuses what can be no name, key or cost', async () => {
    await expect(check('a/b/c', 'ann')).rejects.toThrow(
      /^ERR invalid rate limit name: use name or domain\/name, where each part must have/,
    )
    await expect(check('login', 'k'.repeat(257))).rejects.toThrow('at most 256 characters')
    await expect(check('login', 'ann', -1)).rejects.toThrow('cost must be an integer')
  })
})
