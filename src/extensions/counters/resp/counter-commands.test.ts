import { describe, expect, it } from 'vitest'
import { connectRedis, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { counterService } from '../service.ts'

const MAX = '9223372036854775807'

const service = counterService.clone()
const broker = await startServiceBroker(service)
const redis = await connectRedis(broker, { stringNumbers: true })

it('does not create a counter or the internal topic on reads', async () => {
  expect(await redis.call('COUNTER.GET', 'web:home')).toBeNull()
  expect(await redis.call('COUNTER.MGET', 'web:home', 'about')).toEqual([null, null])
  expect(await redis.call('COUNTER.EXISTS', 'web:home')).toBe('0')
  expect(await service.port.isUnused()).toBe(true)
})

it('responds to counter commands as Redis does', async () => {
  expect(await redis.call('COUNTER.INCR', 'visits')).toBe('1')
  expect(await redis.call('COUNTER.INCRBY', 'visits', 41)).toBe('42')
  expect(await redis.call('COUNTER.DECR', 'visits')).toBe('41')
  expect(await redis.call('COUNTER.DECRBY', 'visits', -1)).toBe('42')
  expect(await redis.call('COUNTER.GET', 'visits')).toBe('42')
  expect(await redis.call('COUNTER.MGET', 'visits', 'other')).toEqual(['42', null])
  expect(await redis.call('COUNTER.EXISTS', 'visits', 'other', 'visits')).toBe('2')
  expect(await redis.call('COUNTER.DEL', 'visits', 'other')).toBe('1')
  expect(await redis.call('COUNTER.GET', 'visits')).toBeNull()
})

it('parses a key as namespace:name, or as a name in the default namespace', async () => {
  for (const key of ['stock:pears', 'stock:http://x', 'plain']) await redis.call('COUNTER.INCR', key)
  const counterAt = async (path: string) => (await fetch(`${broker.httpUrl}/v1/counters/${path}`)).json()
  expect(await counterAt('stock/pears')).toEqual({ name: 'pears', value: '1' })
  expect(await counterAt('stock/http%3A%2F%2Fx')).toEqual({ name: 'http://x', value: '1' })
  expect(await counterAt('default/plain')).toEqual({ name: 'plain', value: '1' })
})

describe('integer arguments', () => {
  it('supports 64 bits and returns the Redis error on overflow', async () => {
    expect(await redis.call('COUNTER.INCRBY', 'large', MAX)).toBe(MAX)
    expect(await redis.call('COUNTER.GET', 'large')).toBe(MAX)
    await expect(redis.call('COUNTER.INCR', 'large')).rejects.toThrow(
      'ERR increment or decrement would overflow',
    )
    await expect(redis.call('COUNTER.DECRBY', 'large', '-9223372036854775808')).rejects.toThrow(
      'ERR decrement would overflow',
    )
    expect(await redis.call('COUNTER.DECRBY', 'large', MAX)).toBe('0')
    expect(await redis.call('COUNTER.INCRBY', 'large', '-9223372036854775808')).toBe('-9223372036854775808')
  })

  it.each(['x', '', '1.5', '+1', '01', '9223372036854775808', ' 1'])(
    'rejects the invalid integer %j',
    async (amount) => {
      const message = 'ERR value is not an integer or out of range'
      await expect(redis.call('COUNTER.INCRBY', 'none', amount)).rejects.toThrow(message)
      await expect(redis.call('COUNTER.DECRBY', 'none', amount)).rejects.toThrow(message)
      expect(await redis.call('COUNTER.EXISTS', 'none')).toBe('0')
    },
  )
})

it.each([':', 'web:', 'a b:c', 'k'.repeat(201), Buffer.of(0xff)])(
  'rejects an invalid counter key: %s',
  async (key) => {
    await expect(redis.call('COUNTER.INCR', key)).rejects.toThrow(
      'ERR invalid counter key (expected namespace:name or name)',
    )
    await expect(redis.call('COUNTER.MGET', 'visits', key)).rejects.toThrow('ERR invalid counter key')
    await expect(redis.call('COUNTER.DEL', 'visits', key)).rejects.toThrow('ERR invalid counter key')
  },
)

it('executes pipelined reads and writes in order', async () => {
  const pipeline = redis.pipeline()
  pipeline
    .call('COUNTER.INCR', 'order')
    .call('COUNTER.GET', 'order')
    .call('COUNTER.INCRBY', 'order', 5)
    .call('COUNTER.GET', 'order')
    .call('COUNTER.DEL', 'order')
    .call('COUNTER.GET', 'order')
    .call('COUNTER.INCR', 'order')
  const responses = (await pipeline.exec())!.map(([, response]) => response)
  expect(responses).toEqual(['1', '1', '6', '6', '1', null, '1'])
})

it('returns a distinct value for each concurrent increment', async () => {
  const clients = Array.from({ length: 10 }, () => redis.duplicate())
  const valuesByClient = await Promise.all(
    clients.map(async (client) => {
      const received: string[] = []
      for (let round = 0; round < 10; round++) {
        const pipeline = client.pipeline()
        for (let count = 0; count < 50; count++) pipeline.call('COUNTER.INCR', 'many')
        for (const [, value] of (await pipeline.exec())!) received.push(value as string)
      }
      return received
    }),
  )
  for (const client of clients) client.disconnect()
  const values = valuesByClient.flat().map(Number)
  expect(values.sort((a, b) => a - b)).toEqual(values.map((_, index) => index + 1))
})
