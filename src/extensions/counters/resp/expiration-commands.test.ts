import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { nextTurn } from '../../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import { counterService } from '../service.ts'

const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }

/** The broker's wall clock, advanced by the tests. */
let wallMs = 1_790_000_000_000
let broker: MemoryBroker
let redis: Redis
const connect = () => {
  redis = new Redis({ host: '127.0.0.1', port: broker.broker.resp!.port, retryStrategy: () => null })
}
beforeAll(async () => {
  const environment = { ...systemEnvironment, wallMs: () => wallMs }
  broker = await MemoryBroker.start(LISTENERS, { services: [counterService.clone()], environment })
  connect()
})
afterAll(async () => {
  redis.disconnect()
  await broker.stop()
})

it('responds to EXPIRE, TTL and PERSIST as Redis does, rounding to seconds', async () => {
  expect([
    await redis.call('COUNTER.EXPIRE', 'a', 10),
    await redis.call('COUNTER.TTL', 'a'),
    await redis.call('COUNTER.PERSIST', 'a'),
  ]).toEqual([0, -2, 0])
  await redis.call('COUNTER.INCR', 'a')
  expect([await redis.call('COUNTER.TTL', 'a'), await redis.call('COUNTER.PERSIST', 'a')]).toEqual([-1, 0])
  expect([await redis.call('COUNTER.EXPIRE', 'a', 10), await redis.call('COUNTER.TTL', 'a')]).toEqual([1, 10])
  wallMs += 1_500
  expect(await redis.call('COUNTER.TTL', 'a')).toBe(9)
  wallMs += 1
  expect(await redis.call('COUNTER.TTL', 'a')).toBe(8)
  expect([await redis.call('COUNTER.INCR', 'a'), await redis.call('COUNTER.TTL', 'a')]).toEqual([2, 8])
  expect([await redis.call('COUNTER.PERSIST', 'a'), await redis.call('COUNTER.TTL', 'a')]).toEqual([1, -1])
  expect([
    await redis.call('COUNTER.EXPIRE', 'a', 0),
    await redis.call('COUNTER.EXISTS', 'a'),
    await redis.call('COUNTER.TTL', 'a'),
  ]).toEqual([1, 0, -2])
})

it('rejects an invalid expiry time', async () => {
  await redis.call('COUNTER.INCR', 'b')
  for (const seconds of ['x', '1.5', ''])
    await expect(redis.call('COUNTER.EXPIRE', 'b', seconds)).rejects.toThrow(
      'ERR value is not an integer or out of range',
    )
  await expect(redis.call('COUNTER.EXPIRE', 'b', 1e15)).rejects.toThrow(
    "ERR invalid expire time in 'counter.expire' command",
  )
  expect(await redis.call('COUNTER.TTL', 'b')).toBe(-1)
})

it('deletes a counter that expired while the broker was down', async () => {
  await redis
    .pipeline()
    .call('COUNTER.INCR', 'web:c')
    .call('COUNTER.EXPIRE', 'web:c', 60)
    .call('COUNTER.INCR', 'web:d')
    .exec()
  redis.disconnect()
  wallMs += 60_000
  await broker.restart()
  connect()
  expect(await redis.call('COUNTER.MGET', 'web:c', 'web:d')).toEqual([null, '1'])
  for (let names = ['c']; names.includes('c'); await nextTurn()) {
    const response = await fetch(`${broker.httpUrl}/v1/counters/web`)
    names = ((await response.json()) as { counters: { name: string }[] }).counters.map(({ name }) => name)
    expect(names).toContain('d')
  }
  expect([await redis.call('COUNTER.INCR', 'web:c'), await redis.call('COUNTER.TTL', 'web:c')]).toEqual([
    1, -1,
  ])
})
