import { expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ApiKeys } from './api-keys.ts'

const KEY_OPTIONS = { owner: 'ann', description: '', lifetimeMs: null, scope: null }

async function createKey(keys: ApiKeys, overrides: Partial<Parameters<ApiKeys['create']>[0]> = {}) {
  const result = await keys.create({ ...KEY_OPTIONS, ...overrides })
  if (result === null || typeof result === 'string') throw new Error(result ?? 'too many API keys')
  return result
}

it('stores only the hash of a key and accepts the key until it expires', async () => {
  const store = new MemoryAccessStore()
  const environment = new ManualEnvironment()
  const keys = new ApiKeys(store, environment)
  const { key } = await createKey(keys, { lifetimeMs: 1_000 })
  expect(
    JSON.stringify([...store.entries('api-key')].map(([name, entry]) => [name, ...entry])),
  ).not.toContain(key)
  expect(keys.principalOf(key)?.name).toBe('ann')
  expect(keys.principalOf(`${key.slice(0, -1)}!`)).toBeNull()
  environment.advance(1_000)
  expect(keys.principalOf(key)).toBeNull()
})

it('never generates an ID that looks like a command-line flag', async () => {
  const keys = new ApiKeys(new MemoryAccessStore(), new ManualEnvironment())
  for (let count = 0; count < 500; count++) {
    const { key, metadata } = await createKey(keys)
    expect(metadata.id).toMatch(/^\w[\w-]{11}$/)
    await keys.revoke(metadata.id)
    expect(keys.principalOf(key)).toBeNull()
  }
})

it('invalidates a principal when its key expires or is revoked', async () => {
  const environment = new ManualEnvironment()
  const keys = new ApiKeys(new MemoryAccessStore(), environment)
  const short = await createKey(keys, { lifetimeMs: 1_000 })
  const long = await createKey(keys)
  const principals = [short, long].map(({ key }) => keys.principalOf(key)!)
  const areInvalid = (): boolean[] => principals.map((principal) => principal.isRevoked!())
  expect(areInvalid()).toEqual([false, false])
  environment.advance(1_000)
  expect(areInvalid()).toEqual([true, false])
  await keys.revoke(long.metadata.id)
  expect(areInvalid()).toEqual([true, true])
})

it('limits a key to the permissions in its scope and those they imply', async () => {
  const keys = new ApiKeys(new MemoryAccessStore(), new ManualEnvironment())
  const rule = { type: 'topic', pattern: 'prefixed', name: 'orders', operation: 'read' } as const
  const { key } = await createKey(keys, { scope: [rule] })
  const scope = keys.principalOf(key)!.scope!
  expect(scope.includes('read', 'topic', 'orders-eu')).toBe(true)
  expect(scope.includes('describe', 'topic', 'orders')).toBe(true)
  expect(scope.includes('write', 'topic', 'orders')).toBe(false)
  expect(scope.includes('read', 'topic', 'bills')).toBe(false)
  expect(scope.includes('read', 'group', 'orders')).toBe(false)
  expect([scope.includesAny('read', 'topic'), scope.includesAny('write', 'topic')]).toEqual([true, false])
})

it("limits each user's share of the key storage", async () => {
  const environment = new ManualEnvironment()
  const keys = new ApiKeys(new MemoryAccessStore(), environment)
  const scope = Array.from({ length: 100 }, () => ({
    type: 'topic' as const,
    pattern: 'literal' as const,
    name: 'x'.repeat(200),
    operation: 'read' as const,
  }))
  const create = () => keys.create({ ...KEY_OPTIONS, lifetimeMs: 1_000, scope })
  const results = await Promise.all(Array.from({ length: 50 }, create))
  expect(results.filter((result) => result !== null)).toHaveLength(19)
  expect(await create()).toBeNull()
  await createKey(keys, { owner: 'bob' })
  environment.advance(1_000)
  expect(await create()).not.toBeNull()
  expect(keys.list()).toHaveLength(2)
})

it("does not accept a deleted user's keys after the user is recreated", async () => {
  const store = new MemoryAccessStore()
  const keys = new ApiKeys(store, new ManualEnvironment())
  const change = (text: string | null) =>
    store.change([{ table: 'user', name: 'ann', fields: [['SCRAM-SHA-256', text]] }])
  await change('x')
  const { key } = await createKey(keys)
  await change(null)
  await change('y')
  expect(keys.principalOf(key)).toBeNull()
})
