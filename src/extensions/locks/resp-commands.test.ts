import { Redis } from 'ioredis'
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { uniqueName } from '../../../test/support/names.ts'
import { locks } from './system.ts'

const LISTENERS = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }

let broker: MemoryBroker
let redis: Redis
let name: string
beforeAll(async () => {
  broker = await MemoryBroker.start(LISTENERS, { systems: [locks.another()] })
  redis = new Redis({ host: '127.0.0.1', port: broker.broker.resp!.port, retryStrategy: () => null })
})
afterAll(async () => {
  redis.disconnect()
  await broker.stop()
})
beforeEach(() => {
  name = uniqueName('lock')
})

async function holderOf(lock: string): Promise<unknown> {
  const answer = await fetch(`${broker.httpUrl}/v1/locks/${lock}`)
  return ((await answer.json()) as { readonly holders: readonly unknown[] }).holders[0]
}

it('gives a lock to one client at a time, each with a larger token', async () => {
  const token = (await redis.call('LOCK.ACQUIRE', name, 60_000, 'ann')) as number
  expect(token).toBeGreaterThan(0)
  expect(await holderOf(name)).toMatchObject({ token, owner: 'ann', ttl_ms: 60_000, limit: 1 })
  expect(await redis.call('LOCK.ACQUIRE', name, 60_000, 'ann')).toBeNull()
  expect(await redis.call('LOCK.RENEW', name, token)).toBe(1)
  expect(await redis.call('LOCK.RELEASE', name, token)).toBe(1)
  expect(await redis.call('LOCK.ACQUIRE', name, 60_000)).toBeGreaterThan(token)
})

it('does nothing for whoever has lost the lock', async () => {
  const token = (await redis.call('LOCK.ACQUIRE', name, 60_000)) as number
  await redis.call('LOCK.RELEASE', name, token)
  const next = await redis.call('LOCK.ACQUIRE', name, 60_000, 'bob')
  expect(await redis.call('LOCK.RENEW', name, token)).toBe(0)
  expect(await redis.call('LOCK.RELEASE', name, token)).toBe(0)
  expect(await holderOf(name)).toMatchObject({ token: next, owner: 'bob' })
})

it('refuses what names no lock, time, owner or token', async () => {
  const refused = async (...words: readonly (string | number)[]) =>
    await redis.call(String(words[0]), ...words.slice(1)).catch((error: Error) => error.message)
  for (const wrong of ['', 'a b', '-a', 'x'.repeat(201)])
    for (const command of ['LOCK.ACQUIRE', 'LOCK.RENEW', 'LOCK.RELEASE'])
      expect(await refused(command, wrong, 1_000)).toMatch(/^ERR invalid lock name/)
  for (const wrong of ['', 'x', 999, 86_400_001, '1e4'])
    expect(await refused('LOCK.ACQUIRE', name, wrong)).toMatch(/^ERR the lock TTL must be/)
  expect(await refused('LOCK.ACQUIRE', name, 1_000, 'x'.repeat(201))).toMatch(
    /^ERR the lock owner must be at most/,
  )
  for (const wrong of ['', 'x', 0, -1])
    expect(await refused('LOCK.RELEASE', name, wrong)).toMatch(/^ERR token must be/)
  expect(await holderOf(name)).toBeUndefined()
})
