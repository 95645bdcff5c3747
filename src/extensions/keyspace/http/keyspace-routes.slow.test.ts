import type { Redis } from 'ioredis'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import type { RedisKeyPage } from '../../../../sdk/javascript/src/client.ts'
import { AdminApi } from '../../../../test/support/fixtures/admin-api.ts'
import { keyspaceService } from '../service.ts'
import { ELEMENTS_MAX } from '../store/limits.ts'

const OPTIONS = { services: [keyspaceService], settings: { 'resp.listener': '127.0.0.1:0' } }

let api: AdminApi
let redis: Redis
beforeAll(async () => {
  api = await AdminApi.start({ ...OPTIONS, isSecured: true })
  redis = api.redis()
})
beforeEach(() => redis.flushall())
afterAll(() => api.stop())

const pathOf = (name: string) => `/v1/keyspace/key?${new URLSearchParams({ name })}`
const inspect = async (name: string) => (await api.call('GET', pathOf(name))).body

async function listPages(prefix: string, user = 'admin'): Promise<string[][]> {
  const pages: string[][] = []
  for (let cursor: string | null = ''; cursor !== null; ) {
    const path: string = `/v1/keyspace/keys?${new URLSearchParams({ prefix, cursor })}`
    const { body } = await api.call<RedisKeyPage>('GET', path, undefined, user)
    pages.push(body.keys.map(({ name }) => name))
    cursor = body.next
  }
  return pages
}

it('does not create the topic of an unused keyspace', async () => {
  const unused = await AdminApi.start(OPTIONS)
  onTestFinished(() => unused.stop())
  expect((await unused.call('GET', '/v1/keyspace')).body).toMatchObject({ keys: 0 })
  expect((await unused.call('GET', '/v1/keyspace/keys')).body).toEqual({ keys: [], next: null })
  for (const method of ['GET', 'DELETE']) expect((await unused.call(method, pathOf('a'))).status).toBe(404)
  expect((await unused.call('GET', '/v1/topics/__millrace_keyspace')).status).toBe(404)
})

it('returns the value of each type, and the totals', async () => {
  await redis
    .multi()
    .set('s', 'é', 'EX', 900)
    .hset('h', 'f', 'v')
    .rpush('l', 'a', 'b')
    .zadd('z', 1.5, 'm')
    .sadd(
      't',
      Array.from({ length: 150 }, (_, index) => index),
    )
    .exec()
  expect(await inspect('s')).toMatchObject({
    size: 2,
    elements: [{ value: 'é' }],
    expires_in_ms: expect.closeTo(900_000, -5),
  })
  expect(await inspect('h')).toEqual({
    name: 'h',
    type: 'hash',
    size: 1,
    elements: [{ name: 'f', value: 'v' }],
    truncated: false,
  })
  expect(await inspect('l')).toMatchObject({ type: 'list', elements: [{ value: 'a' }, { value: 'b' }] })
  expect(await inspect('z')).toMatchObject({ type: 'zset', elements: [{ name: 'm', value: '1.5' }] })
  const elements = Array.from({ length: 100 }, (_, index) => ({ value: `${index}` }))
  expect(await inspect('t')).toEqual({ name: 't', type: 'set', size: 150, elements, truncated: true })
  expect((await api.call('GET', '/v1/keyspace')).body).toMatchObject({ keys: 5, expiring_keys: 1 })
})

it('lists, inspects and deletes the keys of one database', async () => {
  await redis.multi().set('a', 0).select(2).set('a', 2, 'EX', 900).set('b', 2).select(0).exec()
  expect((await api.call('GET', '/v1/keyspace')).body).toMatchObject({
    keys: 3,
    databases: [
      { database: 0, keys: 1, expiring_keys: 0 },
      { database: 2, keys: 2, expiring_keys: 1 },
    ],
  })
  const path = `${pathOf('a')}&database=2`
  expect((await api.call('GET', path)).body).toMatchObject({ elements: [{ value: '2' }] })
  await api.call('DELETE', path)
  expect((await api.call('GET', '/v1/keyspace/keys?database=2')).body).toMatchObject({
    keys: [{ name: 'b' }],
  })
  expect(await redis.get('a')).toBe('0')
  expect((await api.call('GET', '/v1/keyspace/keys?database=16')).status).toBe(400)
})

it('shortens the largest string and hash', async () => {
  await redis.set('s', 'x'.repeat(2 ** 20))
  expect(await inspect('s')).toMatchObject({
    size: 2 ** 20,
    elements: [{ value: 'x'.repeat(32_768) }],
    truncated: true,
  })
  for (let start = 0; start < ELEMENTS_MAX; start += 1_000)
    await redis.hset('h', Array.from({ length: 1_000 }, (_, index) => [start + index, 'v'.repeat(16)]).flat())
  const hash = await inspect('h')
  expect(hash).toMatchObject({ size: ELEMENTS_MAX, truncated: true })
  expect(hash['elements']).toHaveLength(100)
  // The second read waits for its turn.
  expect(await inspect('h')).toEqual(hash)
})

it('lists every key with a literal prefix, in pages', async () => {
  const names = Array.from({ length: 500 }, (_, index) => `[a]*${index}`)
  await redis.mset([...names, 'a', '[a]b'].flatMap((name) => [name, '']))
  const pages = await listPages('[a]*')
  expect(pages.length).toBeGreaterThan(1)
  expect(pages.flat().sort()).toEqual(names.sort())
})

it.each(['', '..', '\xff\0', '\\x41'])('deletes the key %j by its listed name', async (key) => {
  await redis.set(Buffer.from(key, 'latin1'), 'v')
  expect((await api.call('DELETE', '/v1/keyspace/key')).status).toBe(400)
  const name = (await listPages('')).flat()[0]!
  expect(await api.call('DELETE', pathOf(name))).toEqual({ status: 200, body: { name } })
  expect(await redis.dbsize()).toBe(0)
  expect((await api.call('GET', pathOf(name))).status).toBe(404)
})

it('applies ACLs to the unescaped key', async () => {
  await redis.mset('é:open', 1, 'é:secret', 1, 'other', 1)
  const rule = { principal: 'User:alice', operation: 'all', type: 'key' }
  const rules = [
    { ...rule, name: 'é:', pattern: 'prefixed' },
    { ...rule, name: 'é:secret', permission: 'deny' },
  ]
  expect((await api.call('POST', '/v1/access/rules', { rules })).body).not.toHaveProperty('detail')
  expect(await listPages('', 'alice')).toEqual([['é:open']])
  for (const method of ['GET', 'DELETE']) {
    expect((await api.call(method, pathOf('é:\\x73ecret'), undefined, 'alice')).status).toBe(403)
    expect((await api.call(method, pathOf('\\xc3\\xa9:open'), undefined, 'alice')).status).toBe(200)
  }
})
