import { afterAll, beforeAll, expect, test } from 'vitest'
import type { ConfigList, TopicPage } from '../../../sdk/javascript/src/client.ts'
import { describeTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { createConsumedTopic, timeOf } from '../../support/fixtures/consumed-topic.ts'

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start()
  kafka = await api.kafka()
})
afterAll(() => api.stop())

test('pages through the topics that match a search, and hides internal ones by default', async () => {
  for (const name of ['c.Paged', 'a.paged', 'b.paged']) await createConsumedTopic(kafka, name, { pager: 4 })
  const list = async (query: string) => (await api.call<TopicPage>('GET', `/v1/topics?${query}`)).body
  const first = await list('search=PAGED&limit=2')
  expect(first).toMatchObject({ topics: [{ name: 'a.paged' }, { name: 'b.paged' }], total: 3 })
  expect(first.topics[0]).not.toHaveProperty('record_count')
  expect(await list(`search=paged&details=true&cursor=${first.next}`)).toMatchObject({
    topics: [
      { name: 'c.Paged', record_count: 20, group_count: 1, largest_lag: 12, size_bytes: expect.any(Number) },
    ],
    next: null,
  })
  expect((await list('search=__consumer')).total).toBe(0)
  expect((await list('search=__consumer&internal=true')).total).toBe(1)
})

test('creates, extends and deletes a topic', async () => {
  const topic = { name: 'cycle', partition_count: 2 }
  expect(await api.call('POST', '/v1/topics', topic)).toMatchObject({ status: 201, body: topic })
  expect((await api.call('POST', '/v1/topics', topic)).status).toBe(409)
  expect((await api.call('POST', '/v1/topics/cycle/partitions', { partition_count: 1 })).status).toBe(400)
  await api.call('POST', '/v1/topics/cycle/partitions', { partition_count: 3 })
  expect((await api.call('GET', '/v1/topics/cycle?cursor=1&limit=1')).body).toMatchObject({
    partition_count: 3,
    partitions: [{ partition: 1, leader: 1, in_sync: [1] }],
    next: '2',
  })
  await api.call('DELETE', '/v1/topics/cycle')
  expect((await api.call('GET', '/v1/topics/cycle')).status).toBe(404)
})

test.each([
  { name: '..' },
  { replication_factor: 2 },
  { partition_count: 2 ** 31 - 1 },
  { configs: { unknown: '1' } },
])('rejects a topic with %j', async (fields) => {
  expect((await api.call('POST', '/v1/topics', { name: 'invalid', ...fields })).status).toBe(400)
})

test('deletes records only for a complete position and without a dry run', async () => {
  await createConsumedTopic(kafka, 'trimmed')
  const trim = (body: object) => api.call('POST', '/v1/topics/trimmed/delete-records', body)
  expect((await trim({ before: 'latest', dry_run: true })).body).toEqual({ record_count: 20 })
  for (const body of [
    { before: 'offset' },
    { before: 'latest', offset: 1 },
    { before: 'latest', partition: 2 },
    { before: 'time', time: 'soon' },
  ])
    expect((await trim(body)).status).toBe(400)
  expect((await trim({ before: 'time', time: new Date(-1) })).body).toEqual({ record_count: 0 })
  await trim({ before: 'time', time: timeOf(3) })
  await trim({ before: 'offset', offset: 99, partition: 1 })
  expect((await describeTopic(kafka, 'trimmed')).partitions).toMatchObject([{ start: 3 }, { start: 10 }])
})

test.each([
  ['topic/configured', 'retention.bytes', '9007199254740993', '-1'],
  ['broker/1', 'log.segment.bytes', '20000000', expect.any(String)],
  ['group/a%2Fb', 'consumer.session.timeout.ms', '50000', '45000'],
])('sets and resets a config of %s', async (resource, name, value, inherited) => {
  await api.call('POST', '/v1/topics', { name: 'configured' })
  const path = `/v1/configs/${resource}`
  const read = async () =>
    (await api.call<ConfigList>('GET', path)).body.configs.find((config) => config.name === name)
  await api.call('POST', path, { set: { [name]: value } })
  expect(await read()).toMatchObject({
    value,
    default: inherited,
    overridden: true,
    documentation: expect.stringMatching(/\w/),
  })
  expect((await api.call('POST', path, { set: { [name]: 'text' } })).status).toBe(400)
  await api.call('POST', path, { unset: [name] })
  expect(await read()).toMatchObject({ value: inherited, source: 'default', overridden: false })
})
