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
  expect([await redis.expire('a', 10), await redis.ttl('a'), await redis.persist('a')]).toEqual([0, -2, 0])
  await redis.incr('a')
  expect([await redis.ttl('a'), await redis.persist('a')]).toEqual([-1, 0])
  expect([await redis.expire('a', 10), await redis.ttl('a')]).toEqual([1, 10])
  wallMs += 1_500
  expect(await redis.ttl('a')).toBe(9)
  wallMs += 1
  expect(await redis.ttl('a')).toBe(8)
  expect([await redis.incr('a'), await redis.ttl('a')]).toEqual([2, 8])
  expect([await redis.persist('a'), await redis.ttl('a')]).toEqual([1, -1])
  expect([await redis.expire('a', 0), await redis.exists('a'), await redis.ttl('a')]).toEqual([1, 0, -2])
})

it('rejects an invalid expiry time', async () => {
  await redis.incr('b')
  for (const seconds of ['x', '1.5', ''])
    await expect(redis.expire('b', seconds)).rejects.toThrow('ERR value is not an integer or out of range')
  await expect(redis.expire('b', 1e15)).rejects.toThrow("ERR invalid expire time in 'expire' command")
  expect(await redis.ttl('b')).toBe(-1)
})

it('deletes a counter that expired while the broker was down', async () => {
  await redis.pipeline().incr('web:c').expire('web:c', 60).incr('web:d').exec()
  redis.disconnect()
  wallMs += 60_000
  await broker.restart()
  connect()
  expect(await redis.mget('web:c', 'web:d')).toEqual([null, '1'])
  for (let names = ['c']; names.includes('c'); await nextTurn()) {
    const response = await fetch(`${broker.httpUrl}/v1/counters/web`)
    names = ((await response.json()) as { counters: { name: string }[] }).counters.map(({ name }) => name)
    expect(names).toContain('d')
  }
  expect([await redis.incr('web:c'), await redis.ttl('web:c')]).toEqual([1, -1])
})
