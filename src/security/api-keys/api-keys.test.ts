import { expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ApiKeys } from './api-keys.ts'

const TERMS = { owner: 'ann', description: '', lifetimeMs: null, scope: null }

async function made(keys: ApiKeys, more: Partial<Parameters<ApiKeys['create']>[0]> = {}) {
  const answer = await keys.create({ ...TERMS, ...more })
  if (answer === null || typeof answer === 'string') throw new Error(answer ?? 'too many')
  return answer
}

it('a key is known by its hash alone, until its time is over', async () => {
  const [store, environment] = [new MemoryAccessStore(), new ManualEnvironment()]
  const keys = new ApiKeys(store, environment)
  const { key } = await made(keys, { lifetimeMs: 1_000 })
  expect(
    JSON.stringify([...store.entries('api-key')].map(([name, entry]) => [name, ...entry])),
  ).not.toContain(key)
  expect(keys.principalOf(key)?.name).toBe('ann')
  expect(keys.principalOf(`${key.slice(0, -1)}!`)).toBeNull()
  environment.advance(1_000)
  expect(keys.principalOf(key)).toBeNull()
})

it('no key has an id that a command takes for an option', async () => {
  const keys = new ApiKeys(new MemoryAccessStore(), new ManualEnvironment())
  for (let count = 0; count < 500; count++) {
    const { key, shown } = await made(keys)
    expect(shown.id).toMatch(/^\w[\w-]{11}$/)
    await keys.revoke(shown.id)
    expect(keys.principalOf(key)).toBeNull()
  }
})

it('whoever has come by a key is told when that ends', async () => {
  const environment = new ManualEnvironment()
  const keys = new ApiKeys(new MemoryAccessStore(), environment)
  const [short, long] = [await made(keys, { lifetimeMs: 1_000 }), await made(keys)]
  const principals = [short, long].map(({ key }) => keys.principalOf(key)!)
  const areOver = (): boolean[] => principals.map((principal) => principal.isOver!())
  expect(areOver()).toEqual([false, false])
  environment.advance(1_000)
  expect(areOver()).toEqual([true, false])
  await keys.revoke(long.shown.id)
  expect(areOver()).toEqual([true, true])
})

it('a key has what its scope says, and what that implies', async () => {
  const keys = new ApiKeys(new MemoryAccessStore(), new ManualEnvironment())
  const rule = { type: 'topic', pattern: 'prefixed', name: 'orders', operation: 'read' } as const
  const { key } = await made(keys, { scope: [rule] })
  const scope = keys.principalOf(key)!.scope!
  expect(scope.includes('read', 'topic', 'orders-eu')).toBe(true)
  expect(scope.includes('describe', 'topic', 'orders')).toBe(true)
  expect(scope.includes('write', 'topic', 'orders')).toBe(false)
  expect(scope.includes('read', 'topic', 'bills')).toBe(false)
  expect(scope.includes('read', 'group', 'orders')).toBe(false)
  expect([scope.includesAny('read', 'topic'), scope.includesAny('write', 'topic')]).toEqual([true, false])
})

it('one user can take no more than its part of the room that all share', async () => {
  const environment = new ManualEnvironment()
  const keys = new ApiKeys(new MemoryAccessStore(), environment)
  const scope = Array.from({ length: 100 }, () => ({
    type: 'topic' as const,
    pattern: 'literal' as const,
    name: 'x'.repeat(200),
    operation: 'read' as const,
  }))
  const create = () => keys.create({ ...TERMS, lifetimeMs: 1_000, scope })
  const answers = await Promise.all(Array.from({ length: 50 }, create))
  expect(answers.filter((answer) => answer !== null)).toHaveLength(19)
  expect(await create()).toBeNull()
  await made(keys, { owner: 'bob' })
  environment.advance(1_000)
  expect(await create()).not.toBeNull()
  expect(keys.list()).toHaveLength(2)
})

it('the keys of a user are gone with the user, and do not count for a later one of the name', async () => {
  const store = new MemoryAccessStore()
  const keys = new ApiKeys(store, new ManualEnvironment())
  const change = (text: string | null) =>
    store.change([{ table: 'user', name: 'ann', texts: [['SCRAM-SHA-256', text]] }])
  await change('x')
  const { key } = await made(keys)
  await change(null)
  await change('y')
  expect(keys.principalOf(key)).toBeNull()
})
