import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/memory-broker.ts'
import { counters } from '../system.ts'

const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }
const MAX = '9223372036854775807'

const system = counters.another()
let broker: MemoryBroker
let redis: Redis
beforeAll(async () => {
  broker = await MemoryBroker.start(LISTENERS, { systems: [system] })
  const { port } = broker.broker.resp!
  redis = new Redis({ host: '127.0.0.1', port, retryStrategy: () => null, stringNumbers: true })
})
afterAll(async () => {
  redis.disconnect()
  await broker.stop()
})

it('reading makes no counter, nor a topic for them', async () => {
  expect(await redis.get('web:home')).toBeNull()
  expect(await redis.mget('web:home', 'about')).toEqual([null, null])
  expect(await redis.exists('web:home')).toBe('0')
  expect(await system.port.isUnused()).toBe(true)
})

it('counts, and answers as Redis does', async () => {
  expect(await redis.incr('visits')).toBe('1')
  expect(await redis.incrby('visits', 41)).toBe('42')
  expect(await redis.decr('visits')).toBe('41')
  expect(await redis.decrby('visits', -1)).toBe('42')
  expect(await redis.get('visits')).toBe('42')
  expect(await redis.mget('visits', 'other')).toEqual(['42', null])
  expect(await redis.exists('visits', 'other', 'visits')).toBe('2')
  expect(await redis.del('visits', 'other')).toBe('1')
  expect(await redis.get('visits')).toBeNull()
})

it('takes a key as namespace and name, or as a name in `default`', async () => {
  for (const key of ['stock:pears', 'stock:http://x', 'plain']) await redis.incr(key)
  const counterAt = async (path: string) => (await fetch(`${broker.httpUrl}/v1/counters/${path}`)).json()
  expect(await counterAt('stock/pears')).toEqual({ name: 'pears', value: '1' })
  expect(await counterAt('stock/http%3A%2F%2Fx')).toEqual({ name: 'http://x', value: '1' })
  expect(await counterAt('default/plain')).toEqual({ name: 'plain', value: '1' })
})

describe('numbers', () => {
  it('have 64 bits, and are refused beyond, by the words of Redis', async () => {
    expect(await redis.incrby('large', MAX)).toBe(MAX)
    expect(await redis.get('large')).toBe(MAX)
    await expect(redis.incr('large')).rejects.toThrow('ERR increment or decrement would overflow')
    await expect(redis.decrby('large', '-9223372036854775808')).rejects.toThrow(
      'ERR decrement would overflow',
    )
    expect(await redis.decrby('large', MAX)).toBe('0')
    expect(await redis.incrby('large', '-9223372036854775808')).toBe('-9223372036854775808')
  })

  it.each(['x', '', '1.5', '+1', '01', '9223372036854775808', ' 1'])('are none: %j', async (amount) => {
    const fault = 'ERR value is not an integer or out of range'
    await expect(redis.incrby('none', amount)).rejects.toThrow(fault)
    await expect(redis.decrby('none', amount)).rejects.toThrow(fault)
    expect(await redis.exists('none')).toBe('0')
  })
})

it.each([':', 'web:', 'a b:c', 'k'.repeat(201), Buffer.of(0xff)])(
  'refuses a key that names no counter: %s',
  async (key) => {
    await expect(redis.incr(key)).rejects.toThrow('ERR invalid counter key (expected namespace:name or name)')
    await expect(redis.mget('visits', key)).rejects.toThrow('ERR invalid counter key')
    await expect(redis.del('visits', key)).rejects.toThrow('ERR invalid counter key')
  },
)

it('decides the commands of a pipeline in their order, those that read too', async () => {
  const pipeline = redis.pipeline()
  pipeline.incr('order').get('order').incrby('order', 5).get('order').del('order').get('order').incr('order')
  const answers = (await pipeline.exec())!.map(([, answer]) => answer)
  expect(answers).toEqual(['1', '1', '6', '6', '1', null, '1'])
})

it('counts every one of many that come at a time, each with a value of its own', async () => {
  const clients = Array.from({ length: 10 }, () => redis.duplicate())
  const all = await Promise.all(
    clients.map(async (client) => {
      const own: string[] = []
      for (let round = 0; round < 10; round++) {
        const pipeline = client.pipeline()
        for (let count = 0; count < 50; count++) pipeline.incr('many')
        for (const [, value] of (await pipeline.exec())!) own.push(value as string)
      }
      return own
    }),
  )
  for (const client of clients) client.disconnect()
  const values = all.flat().map(Number)
  expect(values.sort((one, other) => one - other)).toEqual(values.map((_, index) => index + 1))
})
