import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { formatBootstrapUsers } from '../../../src/security/users/bootstrap-users.ts'
import type { UserChange } from '../../../src/security/users/user-accounts.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { scramKeys } from '../../support/data/scram-keys.ts'

const PROTOCOLS = 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT,RESP:SASL_PLAINTEXT'

let broker: MemoryBroker
beforeAll(async () => {
  const users = ['admin', 'ann'].map(async (user): Promise<UserChange> => {
    return { user, keys: [['SCRAM-SHA-512', await scramKeys(user, 'SCRAM-SHA-512')]] }
  })
  const settings = {
    'security.bootstrap.users': formatBootstrapUsers(await Promise.all(users)),
    'http.listener': '127.0.0.1:0',
    'resp.listener': '127.0.0.1:0',
    'listener.security.protocol.map': PROTOCOLS,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  }
  broker = await MemoryBroker.start(settings, {
    services: BUILT_IN_SERVICES.map((service) => service.clone()),
  })
})
afterAll(() => broker.stop())

/** Sends a request with an API key, or as a user whose password equals the user name. */
async function request(userOrKey: string, method: string, path: string, body?: object) {
  const authorization = userOrKey.startsWith('mr_')
    ? `Bearer ${userOrKey}`
    : `Basic ${btoa(`${userOrKey}:${userOrKey}`)}`
  const response = await fetch(`${broker.httpUrl}${path}`, {
    method,
    headers: { authorization, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

async function allow(operation: string, type: string, name: string): Promise<void> {
  const rule = { principal: 'User:ann', type, name, operation }
  expect((await request('admin', 'POST', '/v1/access/rules', { rules: [rule] })).status).toBe(200)
}

it('Kafka users and ACLs apply to the HTTP records API', async () => {
  const write = () => request('ann', 'POST', '/v1/topics/orders/records', { value: 'one' })
  expect((await write()).status).toBe(403)
  await allow('write', 'topic', 'orders')
  // The user may write to the topic, but not create it.
  expect((await write()).status).toBe(404)
  await allow('create', 'topic', 'orders')
  expect((await write()).status).toBe(200)
  expect((await request('ann', 'GET', '/v1/topics/orders/records')).status).toBe(403)
  await allow('read', 'topic', 'orders')
  const { body } = await request('ann', 'GET', '/v1/topics/orders/records')
  expect(body).toMatchObject({ records: [{ value: 'one' }] })
})

it('schedules and webhooks cannot access resources that their creator may not access', async () => {
  for (const [type, name] of [
    ['schedule', 'mine'],
    ['webhook', 'mine'],
  ] as const)
    await allow('alter', type, name)
  const schedule = (target: object) =>
    request('ann', 'PUT', '/v1/schedules/mine', { pattern: '@manually', target })
  expect((await schedule({ topic: 'payments', value: 'x' })).status).toBe(403)
  expect((await schedule({ webhook: 'theirs', value: 'x' })).status).toBe(403)
  expect((await schedule({ queue: 'theirs' })).status).toBe(403)
  expect((await schedule({ topic: 'orders', value: 'x' })).status).toBe(201)
  const url = 'https://example.com/hook'
  const topics = ['payments']
  expect((await request('ann', 'PUT', '/v1/webhooks/mine', { url, topics })).status).toBe(403)
  const webhooks = [{ id: 'mine', url, topics }]
  expect((await request('ann', 'POST', '/v1/webhooks', { webhooks })).status).toBe(403)
})

it('listings include only resources that the user may describe', async () => {
  for (const name of ['a', 'b', 'c'])
    expect((await request('admin', 'PUT', `/v1/locks/${name}`, { ttl_ms: 60_000 })).status).toBe(200)
  await allow('describe', 'lock', 'b')
  const locks = (await request('ann', 'GET', '/v1/locks?limit=1')).body
  expect(locks).toMatchObject({ locks: [{ name: 'b' }], next: null })
  expect((await request('ann', 'GET', '/v1/locks?cursor=b')).body).toEqual({ locks: [], next: null })
  expect((await request('admin', 'GET', '/v1/locks?limit=2')).body).toMatchObject({ next: 'b' })
})

it('a scoped API key has a subset of the permissions of its owner and cannot create keys', async () => {
  const scope = [{ operation: 'read', type: 'topic', pattern: 'prefixed', name: 'ord' }]
  const created = await request('ann', 'POST', '/v1/api-keys', { scope, expires_in_ms: 60_000 })
  expect(created).toMatchObject({ status: 201, body: { owner: 'ann', key: expect.stringMatching(/^mr_/) } })
  const { key, id } = created.body as { key: string; id: string }
  expect((await request(key, 'GET', '/v1/topics/orders/records')).status).toBe(200)
  expect(await request(key, 'POST', '/v1/topics/orders/records', { value: 'two' })).toMatchObject({
    status: 403,
    body: {
      detail: expect.stringMatching(
        /^this API key of user ann does not have the 'write' permission on topic orders: the key's scope/,
      ),
    },
  })
  expect((await request(key, 'POST', '/v1/api-keys', {})).status).toBe(403)
  expect((await request('ann', 'POST', '/v1/api-keys', { owner: 'admin' })).status).toBe(403)
  const listed = (await request('ann', 'GET', '/v1/api-keys')).body
  expect(JSON.stringify(listed)).not.toContain(key)
  expect(listed).toMatchObject({ keys: [{ id }] })
  // A leaked key can neither list nor revoke keys.
  expect((await request(key, 'GET', '/v1/api-keys')).body).toEqual({ keys: [] })
  expect((await request(key, 'DELETE', `/v1/api-keys/${id}`)).status).toBe(404)
  expect((await request('ann', 'DELETE', `/v1/api-keys/${id}`)).status).toBe(200)
  expect((await request(key, 'GET', '/v1/topics/orders/records')).status).toBe(401)
})

it('Kafka users and ACLs apply to Redis clients', async () => {
  const { port } = broker.broker.resp!
  const redis = new Redis({
    host: '127.0.0.1',
    port,
    username: 'ann',
    password: 'ann',
    retryStrategy: () => null,
  })
  try {
    await expect(redis.call('COUNTER.INCR', 'web:home')).rejects.toThrow('NOPERM')
    await allow('write', 'counter', 'web')
    expect(await redis.call('COUNTER.INCR', 'web:home')).toBe(1)
    await expect(redis.call('COUNTER.DEL', 'web:home')).rejects.toThrow('NOPERM')
  } finally {
    redis.disconnect()
  }
})
