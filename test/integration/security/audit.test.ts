import { afterEach, expect, it } from 'vitest'
import { AUDIT_TOPIC } from '../../../src/model/security/audit-topic.ts'
import { defaultListGroupsRequest, defaultMetadataRequest } from '../../../src/protocol/generated/index.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const JAAS = 'PlainLoginModule required user_admin="admin-secret" user_alice="alice-secret";'
const SETTINGS = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
  'sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': JAAS,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin',
  'connection.failed.authentication.delay.ms': '0',
  // `readAuditEvents` polls, and a sample of its own fetches would appear among the events.
  'audit.sample.every': '0',
}
/** Enables authentication on the HTTP listener. */
const HTTP_SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT',
  'listener.name.http.plain.sasl.jaas.config': JAAS,
}

let broker: MemoryBroker | undefined
afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

async function logIn(user: string, password = `${user}-secret`): Promise<WireClient> {
  const client = await broker!.connect()
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(`\0${user}\0${password}`) })
  return client
}

/** Reads the audit log until it has returned at least `count` events. */
async function readAuditEvents(client: WireClient, count: number): Promise<object[]> {
  const events: object[] = []
  while (events.length < count) {
    const partition = { fetchOffset: events.length }
    const { errorCode, records } = await fetchOne(client, AUDIT_TOPIC, partition, { maxWaitMs: 10_000 })
    // The topic does not exist until the first event is written.
    if (errorCode !== 0) continue
    events.push(...committedValues(records!, []).map((value) => JSON.parse(value) as object))
  }
  return events
}

it('the audit log records logins, changes and denials, without secrets', async () => {
  broker = await MemoryBroker.start(SETTINGS)
  const admin = await logIn('admin')
  const alice = await logIn('alice')
  await logIn('alice', 'guessed')
  await createTopics(admin, ['orders'])
  const topics = [
    { name: 'only-validated', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] },
  ]
  await admin.call('CreateTopics', 7, { topics, timeoutMs: 10_000, validateOnly: true })
  await createTopics(alice, ['mine'])
  for (let count = 0; count < 3; count++) await produce(alice, 'orders', batchOf(['v']))
  await admin.call('IncrementalAlterConfigs', 1, {
    resources: [
      {
        resourceType: 2,
        resourceName: 'orders',
        configs: [{ name: 'retention.ms', configOperation: 0, value: '4711' }],
      },
    ],
    validateOnly: false,
  })
  const events = await readAuditEvents(admin, 7)
  const login = { event: 'login', mechanism: 'PLAIN', listener: 'SASL_PLAINTEXT', host: '127.0.0.1' }
  const access = { event: 'access', operation: 'write', type: 'topic', name: 'orders' }
  expect(events).toMatchObject([
    { ...login, user: 'admin', allowed: true },
    { ...login, user: 'alice', allowed: true },
    { ...login, user: 'ANONYMOUS', allowed: false },
    { event: 'change', user: 'admin', api: 'CreateTopics', names: ['orders'], allowed: true },
    {
      event: 'change',
      user: 'alice',
      names: ['mine'],
      allowed: false,
      errors: ['TOPIC_AUTHORIZATION_FAILED'],
    },
    { ...access, user: 'alice', allowed: false },
    { event: 'change', user: 'admin', names: ['orders: retention.ms'], allowed: true },
  ])
  const text = JSON.stringify(events)
  for (const secret of ['alice-secret', 'guessed', '4711']) expect(text).not.toContain(secret)
})

it('ACL and role changes over HTTP are audited once, with their details', async () => {
  const overrides = { 'super.users': 'User:admin;User:ANONYMOUS', 'http.listener': '127.0.0.1:0' }
  broker = await MemoryBroker.start({ ...SETTINGS, ...overrides })
  const request = async (method: string, path: string, body?: object): Promise<void> => {
    const init = { method, ...(body && { headers: { 'content-type': 'application/json' } }) }
    const response = await fetch(`${broker!.httpUrl}/v1/access/${path}`, {
      ...init,
      body: JSON.stringify(body),
    })
    expect(response.status).toBe(200)
  }
  const rule = {
    type: 'topic',
    name: 'orders',
    pattern: 'prefixed',
    principal: 'Role:reader',
    operation: 'read',
  }
  await request('POST', 'rules', { rules: [rule] })
  await request('PUT', 'roles/reader')
  await request('PUT', 'roles/reader/members/alice')
  await request('DELETE', 'rules?principal=Role:reader')
  const events = (await readAuditEvents(await logIn('admin'), 5)) as {
    event: string
    api: string
    names: string[]
  }[]
  expect(events.map(({ event, api, names = [] }) => [event, api, ...names])).toEqual([
    ['change', 'addAccessRules', 'Role:reader allow read topic orders*'],
    ['change', 'createRole', 'reader'],
    ['change', 'grantRole', 'reader alice'],
    ['change', 'deleteAccessRules', 'Role:reader allow read topic orders*'],
    ['login', undefined],
  ])
})

it('a denied role change over HTTP is audited once', async () => {
  broker = await MemoryBroker.start({ ...SETTINGS, 'http.listener': '127.0.0.1:0' })
  const response = await fetch(`${broker.httpUrl}/v1/access/roles/reader`, { method: 'PUT' })
  expect(response.status).toBe(403)
  const events = await readAuditEvents(await logIn('admin'), 2)
  expect(events).toMatchObject([
    { event: 'access', allowed: false, operation: 'alter', type: 'cluster' },
    { event: 'login' },
  ])
})

it('pending audit events are flushed on shutdown', async () => {
  broker = await MemoryBroker.start(SETTINGS)
  await createTopics(await logIn('admin'), ['last'])
  await broker.restart()
  const [, change] = await readAuditEvents(await logIn('admin'), 2)
  expect(change).toMatchObject({ api: 'CreateTopics', names: ['last'] })
})

it('clients cannot produce to the audit log', async () => {
  broker = await MemoryBroker.start(SETTINGS)
  const admin = await logIn('admin')
  await readAuditEvents(admin, 1)
  expect((await produce(admin, AUDIT_TOPIC, batchOf(['forged']))).errorCode).not.toBe(0)
})

it('creating and revoking an API key is audited without the key itself', async () => {
  broker = await MemoryBroker.start({ ...SETTINGS, ...HTTP_SETTINGS })
  const headers = { authorization: `Basic ${btoa('alice:alice-secret')}` }
  const created = await fetch(`${broker.httpUrl}/v1/api-keys`, { method: 'POST', headers })
  const { id, key } = (await created.json()) as { id: string; key: string }
  await fetch(`${broker.httpUrl}/v1/api-keys/${id}`, { method: 'DELETE', headers })
  const events = await readAuditEvents(await logIn('admin'), 3)
  const names = [`${id} (owner alice)`]
  expect(events.filter((event) => (event as { event: string }).event === 'change')).toMatchObject([
    { user: 'alice', api: 'createApiKey', names, allowed: true },
    { user: 'alice', api: 'revokeApiKey', names, allowed: true },
  ])
  expect(JSON.stringify(events)).not.toContain(key)
})

it('resources filtered out of a listing are not audited as denials', async () => {
  broker = await MemoryBroker.start({ ...SETTINGS, ...HTTP_SETTINGS })
  const admin = await logIn('admin')
  const alice = await logIn('alice')
  await createTopics(admin, ['hidden'])
  await alice.call('Metadata', 9, {
    ...defaultMetadataRequest(),
    topics: null,
    includeClusterAuthorizedOperations: true,
  })
  await alice.call('ListGroups', 4, defaultListGroupsRequest())
  const headers = { authorization: `Basic ${btoa('alice:alice-secret')}` }
  const keys = await fetch(`${broker.httpUrl}/v1/api-keys`, { headers })
  expect(await keys.json()).toEqual({ keys: [] })
  await createTopics(admin, ['last'])
  const events = await readAuditEvents(admin, 4)
  expect(events.filter((event) => !(event as { allowed: boolean }).allowed)).toEqual([])
  expect(events).toHaveLength(4)
})

it('auditing is enabled if only a non-Kafka listener authenticates clients', async () => {
  broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
  })
  const headers = { authorization: `Basic ${btoa('eve:guessed')}` }
  expect((await fetch(`${broker.httpUrl}/v1/api-keys`, { headers })).status).toBe(401)
  const client = await broker.connect()
  expect(await readAuditEvents(client, 1)).toMatchObject([
    { event: 'login', allowed: false, mechanism: 'HTTP' },
  ])
})
