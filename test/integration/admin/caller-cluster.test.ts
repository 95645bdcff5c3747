import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { ByteAccount } from '../../../src/base/byte-account.ts'
import { BrokerHttpServer } from '../../../src/broker/startup/broker-http-server.ts'
import type { HttpRequest } from '../../../src/endpoint/http-route.ts'
import { openCallerCluster } from '../../../src/gateway/admin/caller-cluster.ts'
import { scannerOf } from '../../../src/gateway/admin/records/record-search.ts'
import { alterQuotas } from '../../../src/kafka-client/admin/quota-admin.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { fetchCommittedOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { Consumer } from '../../../src/kafka-client/consume/consumer.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { BROKER_PRINCIPAL, type Principal } from '../../../src/model/security/access-control.ts'
import { AUDIT_TOPIC } from '../../../src/model/security/audit-topic.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { createApiKeyScope } from '../../../src/security/api-keys/key-scope.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const HOST = '192.0.2.7'
const WAIT = { timeout: 20_000 }
const ADMIN = { name: 'admin', scope: null }
const SCOPED = {
  name: 'admin',
  scope: createApiKeyScope([{ operation: 'delete', type: 'topic', pattern: 'literal', name: 'mine' }]),
}

/**
 * Starts secured brokers. The returned `as` opens the admin client that an HTTP handler on broker 1 would use
 * for a given principal.
 */
async function start(options: Parameters<typeof AdminApi.start>[0]) {
  const onReady = vi.spyOn(BrokerHttpServer.prototype, 'onReady')
  const api = await AdminApi.start({ isSecured: true, ...options })
  const backend = await onReady.mock.calls[0]![2]()
  onReady.mockRestore()
  const as = (principal: Principal, fields: object = {}) => {
    const ended = new AbortController()
    onTestFinished(() => ended.abort())
    return openCallerCluster(
      backend,
      { principal, clientHost: HOST, aborted: ended.signal, ...fields } as HttpRequest,
      'change',
    )
  }
  return { api, as, backend }
}

/** Tries to delete a topic that does not exist. */
async function mayDelete(cluster: Cluster, nodeId: number, topic: string): Promise<boolean> {
  const { responses } = await cluster.sendToNode(
    nodeId,
    'DeleteTopics',
    { topicNames: [topic], timeoutMs: 10_000 },
    { versionMax: 5 },
  )
  return errorName(responses[0]!.errorCode) !== 'TOPIC_AUTHORIZATION_FAILED'
}

/** `counts` has the number of pending promises at each call of `track`. */
function concurrencyMeter() {
  const counts: number[] = []
  let pendingCount = 0
  function track<Result>(work: Promise<Result>): Promise<Result> {
    counts.push(++pendingCount)
    return work.finally(() => pendingCount--)
  }
  return { counts, track }
}

describe('three secured brokers', { timeout: 60_000 }, () => {
  let setup: Awaited<ReturnType<typeof start>>
  beforeAll(async () => {
    setup = await start({
      brokerCount: 3,
      settings: { 'delegation.token.secret.key': 'a secret of the cluster' },
    })
    const rule = { principal: 'User:alice', operation: 'delete', type: 'topic', name: 'mine', host: HOST }
    await setup.api.call('POST', '/v1/access/rules', { rules: [rule] })
  })
  afterAll(() => setup.api.stop())

  test.each([1, 3])("broker %i applies the caller's ACLs, address and key scope", async (nodeId) => {
    const alice = { name: 'alice', scope: null }
    for (const principal of [alice, SCOPED]) {
      const cluster = await setup.as(principal)
      await expect.poll(() => mayDelete(cluster, nodeId, 'mine'), WAIT).toBe(true)
      expect(await mayDelete(cluster, nodeId, 'other')).toBe(false)
    }
    expect(await mayDelete(await setup.as(alice, { clientHost: '192.0.2.8' }), nodeId, 'mine')).toBe(false)
  })

  test("the broker's own principal is forwarded only to read groups and offsets", async () => {
    const describeAs = async (principal: Principal) => {
      const { groups } = await (await setup.as(principal)).sendToNode(2, 'DescribeGroups', { groups: ['g'] })
      return errorName(groups[0]!.errorCode)
    }
    expect(await describeAs(BROKER_PRINCIPAL)).not.toBe('GROUP_AUTHORIZATION_FAILED')
    expect(await describeAs({ ...BROKER_PRINCIPAL })).toBe('GROUP_AUTHORIZATION_FAILED')
    expect(await mayDelete(await setup.as(BROKER_PRINCIPAL), 2, 'mine')).toBe(false)
  })

  test('another broker audits the name, address and listener of the caller', async () => {
    await mayDelete(await setup.as({ name: 'bob', scope: null }), 2, 'audited')
    await vi.waitFor(async () => {
      const { body } = await setup.api.call<{ records: { value: string }[] }>(
        'GET',
        `/v1/topics/${AUDIT_TOPIC}/records`,
      )
      const { value } = body.records.find((record) => record.value.includes('["audited"]'))!
      expect(JSON.parse(value)).toMatchObject({
        user: 'bob',
        host: HOST,
        listener: 'HTTP',
        allowed: false,
        broker: 2,
      })
    }, WAIT)
  })

  test('a caller cannot obtain a delegation token', async () => {
    const { errorCode } = await (await setup.as(ADMIN)).sendToNode(2, 'CreateDelegationToken', {})
    expect(errorName(errorCode)).toBe('DELEGATION_TOKEN_REQUEST_NOT_ALLOWED')
  })

  test('carries a transaction with large records, and charges their memory until it closes', async () => {
    const memory = new ByteAccount(32_000_000)
    const add = vi.spyOn(memory, 'add')
    const cluster = await setup.as(ADMIN, { traffic: { memory, nextSlice: async () => {} } })
    await createTopic(cluster, { name: 'large', partitions: 3, replicationFactor: 1 })
    const value = randomBytes(900_000)
    const starts = [0, 1, 2].map((partition) => ({ topic: 'large', partition, offset: 0, metadata: '' }))
    const producer = await TransactionalProducer.open(cluster, 'copy', 60_000)
    await Promise.all(starts.map(({ partition }) => producer.send('large', { value, partition })))
    await producer.commit('copiers', starts)
    expect(await fetchCommittedOffsets(cluster, 'copiers', starts, true)).toEqual(starts)
    expect((await cluster.groupByLeader(starts)).size).toBe(3)
    const consumer = new Consumer(cluster)
    consumer.assign(starts)
    const matches: boolean[] = []
    while (matches.length < 3)
      for (const record of await consumer.poll(1_000)) matches.push(value.equals(record.value!))
    expect(matches).toEqual([true, true, true])
    expect(add.mock.calls.filter(([bytes]) => bytes > value.length)).toHaveLength(3)
    consumer.close()
    cluster.close()
    await expect.poll(() => memory.usedBytes).toBe(0)
  })

  test("another broker applies the caller's quota", async () => {
    await alterQuotas(
      await setup.as(ADMIN),
      new Map([['user', 'slow']]),
      new Map([['request_percentage', 0.0001]]),
    )
    const cluster = await setup.as({ name: 'slow', scope: null })
    await expect
      .poll(async () => (await cluster.sendToNode(2, 'ListGroups', {})).throttleTimeMs, WAIT)
      .toBeGreaterThan(0)
  })

  test('limits the concurrent fetches of one user', async () => {
    const traffic = { nextSlice: async () => {} }
    const clusters = await Promise.all(Array.from({ length: 12 }, () => setup.as(ADMIN, { traffic })))
    await Promise.all(clusters.map((cluster) => cluster.sendToNode(2, 'Fetch', {})))
    const { counts, track } = concurrencyMeter()
    const send = setup.backend.send.bind(setup.backend)
    const spy = vi.spyOn(setup.backend, 'send').mockImplementation((...request) => track(send(...request)))
    onTestFinished(() => spy.mockRestore())
    await Promise.all(clusters.map((cluster) => cluster.sendToNode(2, 'Fetch', {})))
    expect(Math.max(...counts)).toBe(4)
  })

  test('limits the concurrent scans of all users', async () => {
    const cluster = await setup.as(ADMIN)
    const { counts, track } = concurrencyMeter()
    const topic = cluster.topic.bind(cluster)
    vi.spyOn(cluster, 'topic').mockImplementation((name) => track(topic(name)))
    const scanAsNewUser = () =>
      scannerOf(cluster, { traffic: {} } as HttpRequest)({
        topic: 'not valid',
        direction: 'forward',
        recordsMax: 1,
      })
    await Promise.allSettled(Array.from({ length: 20 }, scanAsNewUser))
    expect(counts).toHaveLength(20)
    expect(Math.max(...counts)).toBe(8)
  })

  test('stops when the credentials are revoked or the request ends', async () => {
    let isRevoked = false
    const revoked = await setup.as({ ...ADMIN, isRevoked: () => isRevoked })
    const ended = new AbortController()
    const aborted = await setup.as(ADMIN, { aborted: ended.signal })
    for (const cluster of [revoked, aborted]) expect(await mayDelete(cluster, 2, 'mine')).toBe(true)
    isRevoked = true
    ended.abort()
    await expect(mayDelete(revoked, 2, 'mine')).rejects.toThrow('revoked')
    await expect(mayDelete(aborted, 2, 'mine')).rejects.toThrow('closed')
  })
})

test("an API key's scope applies without an authorizer", async () => {
  const { api, as } = await start({ brokerCount: 2, settings: { 'authorizer.class.name': '' } })
  onTestFinished(() => api.stop())
  const cluster = await as(SCOPED)
  for (const nodeId of [1, 2]) {
    expect(await mayDelete(cluster, nodeId, 'mine')).toBe(true)
    expect(await mayDelete(cluster, nodeId, 'other')).toBe(false)
  }
})

test('an open HTTP listener does not bypass the authentication of the Kafka listeners', async () => {
  const { api } = await start({
    settings: {
      'authorizer.class.name': '',
      'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,HTTP:PLAINTEXT',
    },
  })
  onTestFinished(() => api.stop())
  expect(await api.call('GET', '/v1/cluster/clients')).toMatchObject({
    status: 403,
    body: { detail: expect.stringContaining('requires authentication') },
  })
})
