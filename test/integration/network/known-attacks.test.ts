import { createServer } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { decompress, EVENT_LOOP_LIMITS } from '../../../src/protocol/compression.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

/*
 * Regression tests for known vulnerabilities of Kafka-compatible brokers, by CVE, and for Kafka bugs without
 * a CVE.
 */

const {
  CLUSTER_AUTHORIZATION_FAILED,
  NONE,
  SASL_AUTHENTICATION_FAILED,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
} = ERROR_CODES

const TOPIC = 2
const TRANSACTION = 5
const READ = 3
const WRITE = 4
const USERS = 'user_root="root-secret" user_alice="alice-secret" user_bob="bob-secret"'

let broker: MemoryBroker
let root: WireClient
let alice: WireClient
let ldapCount = 0
const ldap = createServer((socket) => {
  ldapCount++
  socket.destroy()
})

beforeAll(async () => {
  await new Promise<void>((resolve) => ldap.listen(0, '127.0.0.1', resolve))
  const url = `ldap://127.0.0.1:${(ldap.address() as { port: number }).port}/o=x`
  broker = await MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': `com.sun.security.auth.module.JndiLoginModule required user.provider.url="${url}" group.provider.url="${url}" ${USERS};`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:root',
  })
  root = await connectAs('root')
  alice = await connectAs('alice')
  for (const topic of ['open', 'secret']) await broker.createTopic(root, topic)
  await produce(root, 'secret', batchOf(['hidden']))
  await allow('alice', TOPIC, 'open', READ)
  await allow('alice', TOPIC, 'open', WRITE)
})

afterAll(async () => {
  await broker.stop()
  await new Promise((resolve) => ldap.close(resolve))
})

async function authenticatePlain(message: string): Promise<{ client: WireClient; errorCode: number }> {
  const client = await broker.connect()
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  const { errorCode } = await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(message) })
  return { client, errorCode }
}

async function connectAs(name: string): Promise<WireClient> {
  const { client, errorCode } = await authenticatePlain(`\0${name}\0${name}-secret`)
  expect(errorCode).toBe(NONE)
  return client
}

async function allow(
  user: string,
  resourceType: number,
  resourceName: string,
  operation: number,
): Promise<void> {
  const rule = { resourceType, resourceName, resourcePatternType: 3, principal: `User:${user}`, host: '*' }
  const { results } = await root.call('CreateAcls', 3, {
    creations: [{ ...rule, operation, permissionType: 3 }],
  })
  expect(results[0]!.errorCode).toBe(NONE)
}

describe('a client', () => {
  it('cannot impersonate another user with a SASL authorization ID (CVE-2017-12610)', async () => {
    expect((await authenticatePlain('root\0alice\0alice-secret')).errorCode).toBe(SASL_AUTHENTICATION_FAILED)
    const client = await broker.connect()
    await client.call('SaslHandshake', 1, { mechanism: 'SCRAM-SHA-256' })
    const authBytes = Buffer.from('n,a=root,n=alice,r=abc')
    expect((await client.call('SaslAuthenticate', 2, { authBytes })).errorCode).toBe(
      SASL_AUTHENTICATION_FAILED,
    )
  })

  it('cannot fetch as a replica, even from a topic that it may read (CVE-2018-1288)', async () => {
    for (const topic of ['secret', 'open'])
      for (const replicaId of [0, 1]) {
        const { errorCode, records } = await fetchOne(alice, topic, {}, { replicaId })
        expect(errorCode).toBe(TOPIC_AUTHORIZATION_FAILED)
        expect(records ?? Buffer.alloc(0)).toHaveLength(0)
      }
  })

  it('cannot write to a transaction without permission on its transactional ID (CVE-2018-17196)', async () => {
    await allow('bob', TRANSACTION, 'payments', WRITE)
    const bob = await connectAs('bob')
    const request = {
      transactionalId: 'payments',
      transactionTimeoutMs: 60_000,
      producerId: -1,
      producerEpoch: -1,
    }
    await bob.call('FindCoordinator', 4, { key: '', keyType: 1, coordinatorKeys: ['payments'] })
    const { producerId, producerEpoch } = await bob.call('InitProducerId', 4, request)
    const batch = batchOf(['forged'], { producerId, producerEpoch, baseSequence: 0, isTransactional: true })
    for (const options of [{ transactionalId: 'payments' }, {}]) {
      const { errorCode } = await produce(alice, 'open', batch, options)
      expect(errorCode).toBe(TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    }
    expect((await offsetAt(alice, 'open', -1)).offset).toBe(0)
  })

  it('cannot infer from responses which users or topics exist (CVE-2021-38153)', async () => {
    const challenges: string[] = []
    for (const user of ['alice', 'nobody']) {
      const client = await broker.connect()
      await client.call('SaslHandshake', 1, { mechanism: 'SCRAM-SHA-256' })
      const authBytes = Buffer.from(`n,,n=${user},r=abc`)
      const challenge = await client.call('SaslAuthenticate', 2, { authBytes })
      challenges.push(
        `${challenge.errorCode} ${/^r=abc[^,]+,s=[^,]+,i=(\d+)$/.exec(challenge.authBytes.toString())?.[1]}`,
      )
    }
    expect(challenges).toEqual(['0 4096', '0 4096'])
    const topics = ['secret', 'missing'].map((name) => ({ name, topicId: ZERO_UUID }))
    const flags = { allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false }
    const described = await alice.call('Metadata', 12, {
      topics,
      ...flags,
      includeClusterAuthorizedOperations: false,
    })
    const [first, second] = described.topics
    expect({ ...first, name: '' }).toEqual({ ...second, name: '' })
  })

  it('cannot describe a forbidden topic by sending its ID with the name of another', async () => {
    const flags = { allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false }
    const request = { ...flags, includeClusterAuthorizedOperations: false }
    const { topicId } = (
      await root.call('Metadata', 12, { ...request, topics: [{ name: 'secret', topicId: ZERO_UUID }] })
    ).topics[0]!
    for (const name of ['open', null]) {
      const { topics } = await alice.call('Metadata', 12, { ...request, topics: [{ name, topicId }] })
      expect(topics).toMatchObject([{ errorCode: TOPIC_AUTHORIZATION_FAILED, name, partitions: [] }])
    }
  })
})

it('a snappy block that declares a huge size is rejected before allocation (CVE-2023-34455)', () => {
  const header = Buffer.from('82534e4150505900' + '00000001' + '00000001', 'hex')
  for (const length of ['7fffffff', 'ffffffff', '40000000'])
    expect(() =>
      decompress(
        'snappy',
        Buffer.concat([header, Buffer.from(length, 'hex'), Buffer.alloc(8)]),
        EVENT_LOOP_LIMITS,
      ),
    ).toThrow()
  // Raw snappy with a length prefix of 4 GiB minus one byte.
  expect(() => decompress('snappy', Buffer.from('ffffffff0f00', 'hex'), EVENT_LOOP_LIMITS)).toThrow()
})

it('a configured JAAS login module is never loaded or contacted (CVE-2023-25194, CVE-2025-27818, CVE-2025-27819)', async () => {
  expect((await authenticatePlain('\0carol\0x')).errorCode).toBe(SASL_AUTHENTICATION_FAILED)
  expect(ldapCount).toBe(0)
})

it('deleting one ACL of a topic leaves the others in effect (CVE-2024-27309)', async () => {
  await allow('bob', TOPIC, 'open', WRITE)
  const filter = {
    resourceTypeFilter: TOPIC,
    resourceNameFilter: 'open',
    patternTypeFilter: 3,
    principalFilter: 'User:bob',
    hostFilter: null,
    operation: 1,
    permissionType: 1,
  }
  const { filterResults } = await root.call('DeleteAcls', 3, { filters: [filter] })
  expect(filterResults[0]!.matchingAcls).toHaveLength(1)
  expect((await fetchOne(alice, 'open', {})).errorCode).toBe(NONE)
  expect((await produce(await connectAs('bob'), 'open', batchOf(['x']))).errorCode).toBe(
    TOPIC_AUTHORIZATION_FAILED,
  )
})

it('config placeholders do not read files or environment variables (CVE-2024-31141)', () => {
  for (const placeholder of [`\${file:/etc/passwd:root}`, `\${env:HOME}`])
    expect(BrokerOptions.from({ 'super.users': placeholder }).get('super.users')).toBe(placeholder)
})

it('an unauthorized DescribeUserScramCredentials request for all users gets an error response', async () => {
  const { errorCode, results } = await alice.call('DescribeUserScramCredentials', 0, { users: null })
  expect([errorCode, results]).toEqual([CLUSTER_AUTHORIZATION_FAILED, []])
})
