import { expect, onTestFinished, test, vi } from 'vitest'
import type { ClusterRates, ClusterUsage, ConnectedClientPage } from '../../../sdk/javascript/src/client.ts'
import { VERSION } from '../../../src/base/version.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { OPTIONAL_FEATURES } from '../../../src/model/broker/service-traffic.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

async function start(options: Parameters<typeof AdminApi.start>[0] = {}): Promise<AdminApi> {
  const api = await AdminApi.start({ brokerCount: 3, isSecured: true, ...options })
  onTestFinished(() => api.stop())
  return api
}

test('sums the rates of all brokers without its own reads, and names a broker that is down', async () => {
  const api = await start()
  const rates = async () => (await api.call<ClusterRates>('GET', '/v1/cluster/rates')).body
  expect(await rates()).toMatchObject({ records_in: 0, bytes_out: 0, produce_p99_ms: null })
  const cluster = await api.kafka()
  await createTopic(cluster, { name: 'orders', partitions: 3, replicationFactor: 1 })
  const producer = new Producer(cluster)
  await vi.waitFor(async () => {
    for (const partition of [0, 1, 2])
      await producer.send('orders', { value: Buffer.alloc(10_000), partition })
    const { brokers, ...total } = await rates()
    expect(brokers.map(({ records_in }) => records_in > 0)).toEqual([true, true, true])
    expect(total.records_in).toBeCloseTo(
      brokers.reduce((sum, { records_in }) => sum + records_in, 0),
      1,
    )
    expect(total.bytes_in / total.records_in).toBeCloseTo(10_000, -3)
    expect(total.produce_p99_ms).toBeGreaterThan(total.produce_p50_ms!)
  }, 20_000)
  await producer.close()
  await vi.waitFor(
    async () => {
      await api.call('GET', '/v1/topics/orders/records/search')
      expect(await rates()).toMatchObject({ records_in: 0, records_out: 0, requests: 0 })
    },
    { timeout: 20_000, interval: 500 },
  )
  await api.brokers.pop()!.stop()
  expect(await rates()).toMatchObject({ brokers: [{ broker: 1 }, { broker: 2 }], unreachable_brokers: [3] })
})

test('filters and pages the clients of all brokers', async () => {
  const api = await start()
  await api.kafka('bob')
  const alice = await api.kafka('alice')
  for (const nodeId of [1, 2, 3]) await alice.sendToNode(nodeId, 'ListGroups', {})
  const brokers: number[] = []
  for (let cursor: string | null = ''; cursor !== null; ) {
    const path: string = `/v1/cluster/clients?search=ALI&limit=1&cursor=${cursor}`
    const { body } = await api.call<ConnectedClientPage>('GET', path)
    expect(body).toMatchObject({
      total: 4,
      clients: [{ user: 'alice', client_id: 'millrace', software: `millrace ${VERSION}`, host: '127.0.0.1' }],
    })
    brokers.push(body.clients[0]!.broker)
    cursor = body.next
  }
  // The bootstrap connection is the fourth.
  expect(brokers).toEqual([1, 1, 2, 3])
  expect((await api.call('GET', '/v1/cluster/clients?cursor=x')).status).toBe(400)
})

test('reports the usage and traffic of services on three brokers, and no zeros without a quorum', async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8', 'resp.listener': '127.0.0.1:0' }
  const api = await start({ services: BUILT_IN_SERVICES, settings })
  const unused = async () => (await api.call<ClusterUsage>('GET', '/v1/cluster/usage')).body.unused
  const rates = async () => (await api.call<ClusterRates>('GET', '/v1/cluster/rates')).body.services
  expect(await unused()).toEqual(OPTIONAL_FEATURES)
  // Closing a batch creates the topics of the job and counter services.
  await api.call('POST', '/v1/outboxes/outbox-a/batches/0/close', {})
  await expect
    .poll(unused, { timeout: 20_000 })
    .toEqual(OPTIONAL_FEATURES.filter((name) => name !== 'outbox'))

  await api.call('PUT', '/v1/queues/emails', {})
  await api.call('PUT', '/v1/limits/login', { limit: 1, window: '1h' })
  await api.call('POST', '/v1/topics', { name: 'ticks' })
  await api.call('PUT', '/v1/schedules/tick', { pattern: '@manually', target: { topic: 'ticks' } })
  await api.call('PUT', '/v1/webhooks/crm', { url: 'http://127.0.0.1:1/', topics: ['ticks'] })
  const redis = api.redis()
  const seen = new Set<string>()
  let round = 0
  await vi.waitFor(async () => {
    for (const [service, figures] of Object.entries(await rates()))
      for (const [name, value] of Object.entries(figures)) if (value) seen.add(`${service}.${name}`)
    const rows = [
      { id: `a${++round}`, kind: 'counter', target: 'shop', body: '{"name":"visits"}' },
      { id: `b${round}`, kind: 'job', target: 'emails', body: '{"payload":1}' },
      { id: `c${round}`, kind: 'unknown', target: '', body: '' },
    ]
    await api.call('POST', `/v1/outboxes/outbox-a/batches/${round}`, { rows })
    await api.call('POST', '/v1/limit-checks', { name: 'login', key: 'ann' })
    await api.call('POST', '/v1/schedules/tick/trigger')
    await api.call('PUT', `/v1/locks/lock-${round}`, { ttl_ms: 600_000 })
    await redis.set('key', 'value')
    const expected = [
      'jobs.enqueued',
      'schedules.fired',
      'webhooks.failed',
      'limits.rejected',
      'counters.increments',
      'locks.acquired',
      'keyspace.commands',
      'outbox.applied',
      'outbox.failed',
    ]
    expect(expected.filter((name) => !seen.has(name))).toEqual([])
  }, 20_000)
  await expect.poll(rates, { timeout: 20_000 }).toMatchObject({
    jobs: { waiting_count: round },
    locks: { held_count: round },
    keyspace: { key_count: 1 },
  })
  expect(await unused()).toEqual(['groups', 'delayed', 'links', 'erasures'])

  await Promise.all(api.brokers.splice(1).map((broker) => broker.stop()))
  await expect
    .poll(rates, { timeout: 20_000 })
    .toMatchObject({ locks: { held_count: null }, outbox: { applied: null } })
  expect(await unused()).not.toContain('jobs')
})
