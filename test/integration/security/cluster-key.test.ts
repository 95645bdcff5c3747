import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { MetadataSecurityStore } from '../../../src/broker/auth/metadata-security-store.ts'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import { CLUSTER_MECHANISM, respondToClusterChallenge } from '../../../src/security/sasl/cluster-mechanism.ts'
import { readFileIfExists } from '../../../src/storage/files/file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics, fetchOne, offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { deferred } from '../../support/runtime/wait.ts'
import { connectAs } from '../authorization/connect-as.ts'

const USERS = 'PlainLoginModule required user_admin="admin-secret" user_bob="bob-secret";'
const SETTINGS = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
  'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN',
  'sasl.jaas.config': `org.apache.kafka.common.security.plain.${USERS}`,
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin',
  'delegation.token.secret.key': 'a secret of the cluster',
  'http.listener': '127.0.0.1:0',
  'peer.listener': '127.0.0.1:0',
}
const brokers: MemoryBroker[] = []
let admin: WireClient

beforeAll(async () => {
  brokers.push(await MemoryBroker.start(SETTINGS))
  brokers.push(await MemoryBroker.start({ ...SETTINGS, 'peer.join': `127.0.0.1:${brokers[0]!.peerPort}` }))
  admin = await connectAs(brokers[0]!.port, 'admin')
  expect(await createTopics(admin, ['orders'], {}, { partitions: 2, replicationFactor: 1 })).toBe(0)
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

function post(user: string, path: string, body: object = {}): Promise<Response> {
  const headers = {
    authorization: `Basic ${btoa(`${user}:${user}-secret`)}`,
    'content-type': 'application/json',
  }
  return fetch(new URL(path, brokers[1]!.httpUrl), { method: 'POST', headers, body: JSON.stringify(body) })
}

/** Every cluster key that the metadata log on the disk has had, oldest first. */
async function keysOnDisk(): Promise<string[]> {
  const log = await readFileIfExists(
    brokers[0]!.fileSystem,
    `/data/${METADATA_TOPIC}-0/${'0'.repeat(20)}.log`,
  )
  const found = log!.toString('latin1').matchAll(/cluster-key:key[\s\S]{0,20}?\xd9,([\w+/]{43}=)/g)
  return Array.from(found, ([, key]) => key!)
}

/** Authenticates as a broker with this cluster key. Returns null if the server does not have the key. */
async function logIn({ port }: MemoryBroker, text: string): Promise<WireClient | null> {
  const client = await WireClient.open(port)
  await client.call('SaslHandshake', 1, { mechanism: CLUSTER_MECHANISM })
  const nonce = randomBytes(32)
  const { authBytes } = await client.call('SaslAuthenticate', 1, { authBytes: nonce })
  const proof = respondToClusterChallenge(
    { key: Buffer.from(text, 'base64'), binding: Buffer.alloc(0) },
    nonce,
    authBytes,
  )
  if (proof === null) client.close()
  else expect((await client.call('SaslAuthenticate', 1, { authBytes: proof })).errorCode).toBe(0)
  return proof && client
}

const rotate = (user: string) => post(user, '/v1/cluster-key/rotate')

it('a rotation invalidates the old key on every broker, while HTTP writes continue', async () => {
  const write = async () => {
    for (const partition of [0, 1])
      expect((await post('admin', '/v1/topics/orders/records', { partition, value: 'v' })).ok).toBe(true)
  }
  await write()
  const oldKey = (await keysOnDisk()).at(-1)!
  const sessions = await Promise.all(brokers.map((broker) => logIn(broker, oldKey)))
  expect((await rotate('bob')).status).toBe(403)
  for (const session of sessions) await offsetAt(session!, 'orders', -1)

  const [response] = await Promise.all([rotate('admin'), write()])
  expect(response.status).toBe(200)
  for (const session of sessions) await expect(offsetAt(session!, 'orders', -1)).rejects.toThrow()
  for (const broker of brokers) expect(await logIn(broker, oldKey)).toBeNull()
  await write()
})

it('the first HTTP write after a rotation succeeds, even if it has to look up its topic', async () => {
  expect(await createTopics(admin, ['first', 'second'])).toBe(0)
  expect((await post('admin', '/v1/topics/first/records', { value: 'v' })).status).toBe(200)
  expect((await rotate('admin')).status).toBe(200)
  expect((await post('admin', '/v1/topics/second/records', { value: 'v' })).status).toBe(200)
})

it('a client that may read the metadata log gets no cluster key, current or old', async () => {
  await rotate('admin')
  const keys = await keysOnDisk()
  expect(keys.length).toBeGreaterThan(1)
  const { errorCode, records } = await fetchOne(admin, METADATA_TOPIC, { fetchOffset: 0 })
  expect(errorCode).toBe(0)
  expect(records!.includes('cluster-key:key')).toBe(true)
  for (const key of keys) expect(records!.includes(key)).toBe(false)
})

it('a session with the cluster key cannot administer the cluster', async () => {
  const session = await logIn(brokers[0]!, (await keysOnDisk()).at(-1)!)
  await offsetAt(session!, 'orders', -1)
  const deletion = { topicNames: ['orders'], topics: [], timeoutMs: 1_000 }
  await expect(session!.call('DeleteTopics', 1, deletion)).rejects.toThrow()
})

it('a rotation deletes the API keys, sessions and delegation tokens of all users only on request', async () => {
  const { key } = (await (await post('bob', '/v1/api-keys')).json()) as { key: string }
  const cookie = (await post('bob', '/v1/sessions')).headers.get('set-cookie')!.split(';')[0]!
  const bob = await connectAs(brokers[0]!.port, 'bob')
  const token = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }
  expect((await bob.call('CreateDelegationToken', 3, token)).errorCode).toBe(0)
  const credentials = async () => {
    const url = new URL('/v1/api-keys', brokers[0]!.httpUrl)
    return {
      key: (await fetch(url, { headers: { authorization: `Bearer ${key}` } })).status,
      session: (await fetch(url, { headers: { cookie, 'millrace-console': '1' } })).status,
      tokens: (await bob.call('DescribeDelegationToken', 2, { owners: null })).tokens.length,
    }
  }
  const revoking = '/v1/cluster-key/rotate?revoke_credentials=true'
  expect((await post('bob', revoking)).status).toBe(403)
  expect((await rotate('admin')).status).toBe(200)
  expect(await credentials()).toEqual({ key: 200, session: 200, tokens: 1 })
  expect((await post('admin', revoking)).status).toBe(200)
  expect(await credentials()).toEqual({ key: 401, session: 401, tokens: 0 })
})

it('a session cannot keep access by creating API keys during the revocation', async () => {
  const cookie = (await post('bob', '/v1/sessions')).headers.get('set-cookie')!.split(';')[0]!
  const url = new URL('/v1/api-keys', brokers[0]!.httpUrl)
  const createKey = () =>
    fetch(url, { method: 'POST', headers: { cookie, origin: url.origin, 'millrace-console': '1' } }).then(
      ({ ok }) => ok,
      () => false,
    )
  expect(await createKey()).toBe(true)
  const loops = Array.from({ length: 8 }, async () => {
    while (await createKey());
  })
  expect((await post('admin', '/v1/cluster-key/rotate?revoke_credentials=true')).status).toBe(200)
  await Promise.all(loops)
  const headers = { authorization: `Basic ${btoa('admin:admin-secret')}` }
  expect(await (await fetch(url, { headers })).json()).toEqual({ keys: [] })
})

it("the controller rejects a session's API key that arrives after the revocation", async () => {
  const cookie = (await post('bob', '/v1/sessions')).headers.get('set-cookie')!.split(';')[0]!
  const url = new URL('/v1/api-keys', brokers[1]!.httpUrl)
  const delayed = deferred<() => Promise<unknown>>()
  const spy = vi.spyOn(MetadataSecurityStore.prototype, 'change')
  spy.mockImplementation(async function (this: MetadataSecurityStore, changes) {
    spy.mockRestore()
    delayed.resolve(() => this.change(changes))
    return ['timed out']
  })
  await fetch(url, { method: 'POST', headers: { cookie, origin: url.origin, 'millrace-console': '1' } })
  const deliver = await delayed.promise
  expect((await post('admin', '/v1/cluster-key/rotate?revoke_credentials=true')).status).toBe(200)
  await deliver()
  const headers = { authorization: `Basic ${btoa('admin:admin-secret')}` }
  expect(await (await fetch(url, { headers })).json()).toEqual({ keys: [] })
})
