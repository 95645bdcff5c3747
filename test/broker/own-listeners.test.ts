import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { SYSTEMS } from '../../src/extensions/systems.ts'
import { firstUsersText } from '../../src/security/users/first-users.ts'
import type { UserChange } from '../../src/security/users/user-accounts.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { scramKeys } from '../support/scram-user.ts'

const PROTOCOLS = 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT,RESP:SASL_PLAINTEXT'

let broker: MemoryBroker
beforeAll(async () => {
  const users = ['admin', 'ann'].map(async (user): Promise<UserChange> => {
    return { user, keys: [['SCRAM-SHA-512', await scramKeys(user, 'SCRAM-SHA-512')]] }
  })
  const settings = {
    'security.bootstrap.users': firstUsersText(await Promise.all(users)),
    'http.listener': '127.0.0.1:0',
    'resp.listener': '127.0.0.1:0',
    'listener.security.protocol.map': PROTOCOLS,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  }
  broker = await MemoryBroker.start(settings, { systems: SYSTEMS.map((system) => system.another()) })
})
afterAll(() => broker.stop())

/** Asks as a user whose password is its name, or by a token. */
async function ask(who: string, method: string, path: string, body?: object) {
  const authorization = who.startsWith('mr_') ? `Bearer ${who}` : `Basic ${btoa(`${who}:${who}`)}`
  const response = await fetch(`${broker.httpUrl}${path}`, {
    method,
    headers: { authorization, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

async function allow(operation: string, type: string, name: string): Promise<void> {
  const rule = { principal: 'User:ann', type, name, operation }
  expect((await ask('admin', 'POST', '/v1/access/rules', { rules: [rule] })).status).toBe(200)
}

it('the users and rules of Kafka count for records over HTTP', async () => {
  const write = () => ask('ann', 'POST', '/v1/topics/orders/records', { value: 'one' })
  expect((await write()).status).toBe(403)
  await allow('write', 'topic', 'orders')
  // It may write there, and not make topics.
  expect((await write()).status).toBe(404)
  await allow('create', 'topic', 'orders')
  expect((await write()).status).toBe(200)
  expect((await ask('ann', 'GET', '/v1/topics/orders/records')).status).toBe(403)
  await allow('read', 'topic', 'orders')
  const { body } = await ask('ann', 'GET', '/v1/topics/orders/records')
  expect(body).toMatchObject({ records: [{ value: 'one' }] })
})

it('nothing does for somebody what they may not do themselves', async () => {
  for (const [type, name] of [
    ['schedule', 'mine'],
    ['webhook', 'mine'],
  ] as const)
    await allow('alter', type, name)
  const schedule = (target: object) =>
    ask('ann', 'PUT', '/v1/schedules/mine', { pattern: '@manually', target })
  expect((await schedule({ topic: 'payments', value: 'x' })).status).toBe(403)
  expect((await schedule({ webhook: 'theirs', value: 'x' })).status).toBe(403)
  expect((await schedule({ worker: 'theirs' })).status).toBe(403)
  expect((await schedule({ topic: 'orders', value: 'x' })).status).toBe(201)
  const url = 'https://example.com/hook'
  const topics = ['payments']
  expect((await ask('ann', 'PUT', '/v1/webhooks/mine', { url, topics })).status).toBe(403)
  const webhooks = [{ id: 'mine', url, topics }]
  expect((await ask('ann', 'POST', '/v1/webhooks', { webhooks })).status).toBe(403)
})

it('lists show what one may see', async () => {
  for (const name of ['a', 'b', 'c'])
    expect((await ask('admin', 'PUT', `/v1/locks/${name}`, { ttl_ms: 60_000 })).status).toBe(200)
  await allow('describe', 'lock', 'b')
  const locks = (await ask('ann', 'GET', '/v1/locks?limit=1')).body
  expect(locks).toMatchObject({ locks: [{ name: 'b' }], next: null })
  expect((await ask('ann', 'GET', '/v1/locks?cursor=b')).body).toEqual({ locks: [], next: null })
  expect((await ask('admin', 'GET', '/v1/locks?limit=2')).body).toMatchObject({ next: 'b' })
})

it('an API key has a part of the rights of its owner, and makes no others', async () => {
  const scope = [{ operation: 'read', type: 'topic', pattern: 'prefixed', name: 'ord' }]
  const made = await ask('ann', 'POST', '/v1/api-keys', { scope, expires_in_ms: 60_000 })
  expect(made).toMatchObject({ status: 201, body: { owner: 'ann', key: expect.stringMatching(/^mr_/) } })
  const { key, id } = made.body as { key: string; id: string }
  expect((await ask(key, 'GET', '/v1/topics/orders/records')).status).toBe(200)
  expect(await ask(key, 'POST', '/v1/topics/orders/records', { value: 'two' })).toMatchObject({
    status: 403,
    body: { detail: "this API key of user ann does not have the 'write' permission on topic orders" },
  })
  expect((await ask(key, 'POST', '/v1/api-keys', {})).status).toBe(403)
  expect((await ask('ann', 'POST', '/v1/api-keys', { owner: 'admin' })).status).toBe(403)
  const listed = (await ask('ann', 'GET', '/v1/api-keys')).body
  expect(JSON.stringify(listed)).not.toContain(key)
  expect(listed).toMatchObject({ keys: [{ id }] })
  // Whoever finds a key can neither see nor end the others.
  expect((await ask(key, 'GET', '/v1/api-keys')).body).toEqual({ keys: [] })
  expect((await ask(key, 'DELETE', `/v1/api-keys/${id}`)).status).toBe(404)
  expect((await ask('ann', 'DELETE', `/v1/api-keys/${id}`)).status).toBe(200)
  expect((await ask(key, 'GET', '/v1/topics/orders/records')).status).toBe(401)
})

it('clients of Redis have the same users and rules', async () => {
  const { port } = broker.broker.resp!
  const redis = new Redis({
    host: '127.0.0.1',
    port,
    username: 'ann',
    password: 'ann',
    retryStrategy: () => null,
  })
  try {
    await expect(redis.incr('web:home')).rejects.toThrow('NOPERM')
    await allow('write', 'counter', 'web')
    expect(await redis.incr('web:home')).toBe(1)
    await expect(redis.del('web:home')).rejects.toThrow('NOPERM')
  } finally {
    redis.disconnect()
  }
})
