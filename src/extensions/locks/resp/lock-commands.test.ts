import { beforeEach, expect, it } from 'vitest'
import { connectRedis, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { uniqueName } from '../../../../test/support/data/unique-names.ts'
import { lockService } from '../service.ts'

const broker = await startServiceBroker(lockService.clone())
const redis = await connectRedis(broker)
let name: string
beforeEach(() => {
  name = uniqueName('lock')
})

async function holderOf(lock: string): Promise<unknown> {
  const response = await fetch(`${broker.httpUrl}/v1/locks/${lock}`)
  return ((await response.json()) as { readonly holders: readonly unknown[] }).holders[0]
}

it('grants a lock to one client at a time, with increasing fencing tokens', async () => {
  const token = (await redis.call('LOCK.ACQUIRE', name, 60_000, 'ann')) as number
  expect(token).toBeGreaterThan(0)
  expect(await holderOf(name)).toMatchObject({ token, owner: 'ann', ttl_ms: 60_000, limit: 1 })
  expect(await redis.call('LOCK.ACQUIRE', name, 60_000, 'ann')).toBeNull()
  expect(await redis.call('LOCK.RENEW', name, token)).toBe(1)
  expect(await redis.call('LOCK.RELEASE', name, token)).toBe(1)
  expect(await redis.call('LOCK.ACQUIRE', name, 60_000)).toBeGreaterThan(token)
})

it('ignores renew and release with a stale token', async () => {
  const token = (await redis.call('LOCK.ACQUIRE', name, 60_000)) as number
  await redis.call('LOCK.RELEASE', name, token)
  const next = await redis.call('LOCK.ACQUIRE', name, 60_000, 'bob')
  expect(await redis.call('LOCK.RENEW', name, token)).toBe(0)
  expect(await redis.call('LOCK.RELEASE', name, token)).toBe(0)
  expect(await holderOf(name)).toMatchObject({ token: next, owner: 'bob' })
})

it.each(['_abc', '-abc'])('acquires the lock %s', async (id) => {
  expect(await redis.call('LOCK.ACQUIRE', id, 1_000)).toBeGreaterThan(0)
})

it('rejects an invalid lock name, TTL, owner or token', async () => {
  const errorOf = async (...args: readonly (string | number)[]) =>
    await redis.call(String(args[0]), ...args.slice(1)).catch((error: Error) => error.message)
  for (const invalid of ['', 'a b', '.a', 'x'.repeat(201)])
    for (const command of ['LOCK.ACQUIRE', 'LOCK.RENEW', 'LOCK.RELEASE'])
      expect(await errorOf(command, invalid, 1_000)).toMatch(/^ERR invalid lock name/)
  for (const invalid of ['', 'x', 999, 86_400_001, '1e4'])
    expect(await errorOf('LOCK.ACQUIRE', name, invalid)).toMatch(/^ERR the lock TTL must be/)
  expect(await errorOf('LOCK.ACQUIRE', name, 1_000, 'x'.repeat(201))).toMatch(
    /^ERR the lock owner must be at most/,
  )
  for (const invalid of ['', 'x', 0, -1])
    expect(await errorOf('LOCK.RELEASE', name, invalid)).toMatch(/^ERR token must be/)
  expect(await holderOf(name)).toBeUndefined()
})
