import { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { connectRedis, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { counterService } from '../service.ts'

const broker = await startServiceBroker(counterService.clone())
const redis = await connectRedis(broker)

it('responds to PFADD and PFCOUNT as Redis does', async () => {
  expect(await redis.call('COUNTER.PFCOUNT', 'seen:mon', 'tue')).toBe(0)
  expect(await redis.call('COUNTER.PFADD', 'seen:mon', 'ann', 'bob', 'ann')).toBe(1)
  expect(await redis.call('COUNTER.PFADD', 'seen:mon', 'bob')).toBe(0)
  expect(await redis.call('COUNTER.PFADD', 'tue', 'bob', Buffer.of(0xff), Buffer.of(0xfe))).toBe(1)
  expect(await redis.call('COUNTER.PFCOUNT', 'seen:mon')).toBe(2)
  expect(await redis.call('COUNTER.PFCOUNT', 'seen:mon', 'tue', 'nobody')).toBe(4)
  const uniques = await (await fetch(`${broker.httpUrl}/v1/counters/seen/mon/uniques`)).json()
  expect(uniques).toEqual({ name: 'mon', uniques: 2 })
  await expect(redis.call('COUNTER.PFADD', 'web:', 'ann')).rejects.toThrow(
    'ERR invalid counter key (expected namespace:name or name)',
  )
  await expect(redis.call('COUNTER.PFMERGE', 'all', 'web:')).rejects.toThrow(
    'ERR invalid counter key (expected namespace:name or name)',
  )
})

it('merges small and large sketches with PFMERGE', async () => {
  const many = Array.from({ length: 5_000 }, (_, index) => `visitor ${index}`)
  for (let at = 0; at < many.length; at += 1_000)
    await redis.call('COUNTER.PFADD', 'many', ...many.slice(at, at + 1_000))
  await redis.call('COUNTER.PFADD', 'few', 'ann', 'visitor 7')
  expect(await redis.call('COUNTER.PFMERGE', 'all', 'many', 'few')).toBe('OK')
  expect(await redis.call('COUNTER.PFMERGE', 'all', 'few')).toBe('OK')
  expect(await redis.call('COUNTER.PFCOUNT', 'all')).toBe(await redis.call('COUNTER.PFCOUNT', 'many', 'few'))
  expect(await redis.call('COUNTER.PFADD', 'all', ...many.slice(0, 1_000))).toBe(0)
  await broker.restart()
  const uniques = await (await fetch(`${broker.httpUrl}/v1/counters/default/all/uniques`)).json()
  expect(Math.abs((uniques as { uniques: number }).uniques / 5_001 - 1)).toBeLessThan(0.03)
})

it('executes pipelined commands in order', async () => {
  const other = new Redis({ host: '127.0.0.1', port: broker.broker.resp!.port, retryStrategy: () => null })
  const pipeline = other.pipeline()
  pipeline
    .call('COUNTER.PFADD', 'order', 'a')
    .call('COUNTER.PFCOUNT', 'order')
    .call('COUNTER.PFADD', 'order', 'a', 'b')
    .call('COUNTER.PFCOUNT', 'order')
    .call('COUNTER.DEL', 'order')
  pipeline
    .call('COUNTER.PFCOUNT', 'order')
    .call('COUNTER.PFADD', 'order', 'a')
    .call('COUNTER.PFCOUNT', 'order')
    .call('COUNTER.GET', 'order')
  const responses = (await pipeline.exec())!.map(([, response]) => response)
  other.disconnect()
  expect(responses).toEqual([1, 1, 1, 2, 1, 0, 1, 1, '0'])
})
