import { expect, onTestFinished, test } from 'vitest'
import type { ClusterHealth, PartitionPlacements } from '../../../sdk/javascript/src/client.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

const EVENTUALLY = { timeout: 40_000, interval: 100 }

async function start(options?: Parameters<typeof AdminApi.start>[0]) {
  const api = await AdminApi.start(options)
  onTestFinished(() => api.stop())
  const get = async <Body>(path: string, user?: string) =>
    (await api.call<Body>('GET', `/v1/${path}`, undefined, user)).body
  return { api, get, kafka: await api.kafka() }
}

test('pages through partitions, and does not share a cached list between users', async () => {
  const { api, get, kafka } = await start({ isSecured: true })
  for (const name of ['a', 'a-b']) await createTopic(kafka, { name, partitions: 550 })
  const rules = [{ principal: 'User:alice', operation: 'describe', type: 'cluster', name: 'kafka-cluster' }]
  await api.call('POST', '/v1/access/rules', { rules })
  const names: string[] = []
  for (let cursor: string | null = ''; cursor !== null; ) {
    const page: PartitionPlacements = await get(`cluster/partitions?limit=400&cursor=${cursor}`)
    names.push(...page.partitions.map(({ topic, partition }) => `${topic}:${partition}`))
    cursor = page.next
  }
  expect(names).toEqual(
    ['a', 'a-b'].flatMap((topic) => Array.from({ length: 550 }, (_, index) => `${topic}:${index}`)),
  )
  expect((await get<ClusterHealth>('cluster/health')).partitions).toBeGreaterThanOrEqual(1100)
  expect(await get('cluster/health', 'alice')).toMatchObject({ partitions: 0 })
  expect(await get('cluster/partitions', 'alice')).toEqual({ partitions: [], next: null })
})

test('rejects invalid and impossible changes with their reason', async () => {
  const { api, get, kafka } = await start()
  await createTopic(kafka, { name: 'orders' })
  for (const [method, path, body, status, detail] of [
    ['PUT', 'cluster/brokers/1/state', { state: 'draining' }, 409, 'No other active broker'],
    ['PUT', 'cluster/brokers/9/state', { state: 'active' }, 404, 'broker 9 does not exist'],
    ['DELETE', 'cluster/brokers/1', undefined, 400, 'is running'],
    ['GET', 'cluster/partitions?cursor=x', undefined, 400, 'cursor'],
    ['PUT', 'cluster/throttle', { bytes_per_second: 0 }, 400, 'bytes_per_second'],
    ['POST', 'quotas', { entity: { user: '' }, values: { producer_byte_rate: -1 } }, 400, 'greater than 0'],
    ['DELETE', 'quotas', undefined, 400, 'empty client quota entity'],
    ['POST', 'transactions/absent/abort', undefined, 404, 'does not exist'],
    [
      'POST',
      'hanging-transactions/abort',
      { topic: 'orders', partition: 0, start_offset: 5 },
      400,
      'no open transaction',
    ],
    [
      'POST',
      'hanging-transactions/abort',
      { topic: 'orders', partition: 99, start_offset: 5 },
      404,
      'partition 99 does not exist',
    ],
  ] as const)
    expect((await api.call(method, `/v1/${path}`, body)).body).toMatchObject({
      status,
      detail: expect.stringContaining(detail),
    })
  const reassignments = [
    { topic: 'orders', partition: 0, replicas: [9] },
    { topic: 'absent', partition: 0, replicas: [1] },
  ]
  expect((await api.call('POST', '/v1/cluster/reassignments', { reassignments })).body).toEqual({
    changed: 0,
    failed: 2,
    errors: [
      expect.stringContaining('Broker 9 is not registered'),
      expect.stringContaining('does not exist'),
    ],
  })
  expect(await get('cluster/brokers')).toMatchObject({ brokers: [{ state: 'active', controller: true }] })
})

test('reports maintenance, a stopped broker, and then the loss of the quorum', async () => {
  const { api, get, kafka } = await start({ brokerCount: 3 })
  await createTopic(kafka, { name: 'orders', partitions: 3, replicationFactor: 3 })
  const kinds = async () => (await get<ClusterHealth>('cluster/health')).findings.map(({ kind }) => kind)
  await expect.poll(kinds, EVENTUALLY).toEqual([])
  expect(await get('cluster/brokers/3/drain')).toMatchObject({
    replicas: 3,
    blocked_reason: expect.stringContaining('orders [0]'),
  })
  expect((await api.call('PUT', '/v1/cluster/brokers/3/state', { state: 'draining' })).status).toBe(409)
  await api.call('PUT', '/v1/cluster/brokers/3/state', { state: 'maintenance' })
  await expect.poll(kinds, EVENTUALLY).toEqual(['maintenance'])
  await api.call('PUT', '/v1/cluster/brokers/3/state', { state: 'active' })
  await expect.poll(kinds, EVENTUALLY).toEqual([])
  await api.brokers.pop()!.stop()
  expect(await get('cluster/brokers')).toMatchObject({
    brokers: [{}, {}, { id: 3, online: false, state: 'active', replicas: 3 }],
  })
  for (const path of [
    'cluster/features',
    'cluster/reassignments',
    'cluster/throttle',
    'transactions',
    'quotas',
  ])
    expect((await api.call('GET', `/v1/${path}`)).status, path).toBe(200)
  await expect.poll(kinds, EVENTUALLY).toEqual(['broker-down', 'under-replicated'])
  await api.brokers.pop()!.stop()
  await expect.poll(kinds, EVENTUALLY).toContain('no-controller')
  expect(await get('cluster/brokers')).toMatchObject({
    brokers: [{ online: true }, { online: false }, { online: false }],
  })
})

test('rejects a change with an unknown query parameter instead of applying it', async () => {
  const { api, get, kafka } = await start()
  await createTopic(kafka, { name: 'orders' })
  const reset = { to: 'latest', topics: [{ topic: 'orders' }] }
  for (const { body } of [
    await api.call('POST', '/v1/groups/billing/reset-offsets?dry_run=true', reset),
    await api.call('DELETE', '/v1/topics/orders?dry_run=true'),
  ])
    expect(body).toMatchObject({ status: 400, detail: expect.stringContaining("unknown field 'dry_run'") })
  expect(await get('topics/orders')).toMatchObject({ name: 'orders' })
  expect(await get('groups')).toMatchObject({ groups: [] })
})
