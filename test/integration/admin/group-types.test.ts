import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { createConsumedTopic } from '../../support/fixtures/consumed-topic.ts'
import {
  acquireRecords,
  createReconcilingGroup,
  createStreamsGroup,
} from '../../support/fixtures/group-types.ts'

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start()
  kafka = await api.kafka()
})
afterAll(() => api.stop())

const get = async (path: string) => (await api.call('GET', `/v1/groups${path}`)).body
const cli = (command: string) => runCli(api.brokers[0]!.port, command)
const scrape = async () => (await fetch(`${api.httpUrl}/metrics`)).text()

test('shows the epochs and targets of a consumer group, and lists it before its first commit', async () => {
  await createConsumedTopic(kafka, 'orders', { old: 1 })
  await createReconcilingGroup(kafka, 'billing', 'orders')
  expect(await get('/billing')).toMatchObject({
    type: 'consumer',
    state: 'Reconciling',
    epoch: 3,
    assignment_epoch: 3,
    members: [
      { epoch: 2, assignment: [{ partitions: [0, 1] }], target_assignment: [{ partitions: [0] }] },
      { epoch: 3, assignment: [], target_assignment: [{ partitions: [1] }] },
    ],
  })
  for (const query of ['type=consumer', 'type=consumer&topic=orders'])
    expect((await get(`?${query}`)).groups).toMatchObject([{ id: 'billing', state: 'Reconciling' }])
  expect((await cli('group describe billing')).out).toMatch(/first .* 2 +orders:0,1 +orders:0\n/)
  expect((await cli('group list --type consumer')).out).toMatch(/^GROUP.*\nbilling .*\n$/)
  expect(await scrape()).toContain('millrace_groups{type="consumer",state="Reconciling"} 1\n')
  expect(await scrape()).toContain('millrace_group_members{group="billing"} 2\n')
})

test('shows the topology, tasks and lag of a streams group', async () => {
  await createConsumedTopic(kafka, 'words', { counts: 4 })
  await createStreamsGroup(kafka, 'counts', 'words')
  expect(await get('/counts')).toMatchObject({
    topology: [{ id: '0', sources: ['words'], changelogs: ['counts-changelog'] }],
    members: [{ process_id: 'process', tasks: { active: ['0_0', '0_1'], standby: [] }, lag: 12 }],
  })
  expect((await get('?topic=words&details=true')).groups).toMatchObject([{ type: 'streams', lag: 12 }])
  expect((await cli('group describe counts')).out).toMatch(/0_0 0_1.*counts-changelog/s)
})

test('omits acknowledged records from the lag of a share group, and resets it only when empty', async () => {
  await createConsumedTopic(kafka, 'jobs', {}, { partitions: 1 })
  const { consumer, records } = await acquireRecords(kafka, 'workers', 'jobs', 4)
  await consumer.acknowledge(records.slice(1), 'accept')
  expect(await get('/workers')).toMatchObject({ partitions: [{ committed_offset: 0, lag: 7 }] })
  expect((await get('?topic=jobs&sort=lag&details=true')).groups).toMatchObject([{ type: 'share', lag: 7 }])
  expect(await scrape()).toContain(
    'millrace_group_lag_records{group="workers",topic="jobs",partition="0"} 7\n',
  )
  const reset = () => api.call('POST', '/v1/groups/workers/reset-offsets', { to: 'offset', offset: 2 })
  expect((await reset()).status).toBe(409)
  await consumer.close()
  const next = async () => JSON.parse((await cli('consume jobs --share-group workers -n 1 --json')).out)
  expect(await next()).toMatchObject({ offset: 0, delivery_count: 2 })
  expect((await reset()).status).toBe(200)
  expect(await next()).toMatchObject({ offset: 2, delivery_count: 1 })
})

test('creates a share group from the offsets of another group, and deletes only whole topics', async () => {
  await createConsumedTopic(kafka, 'mail', { ordered: 8 })
  expect((await cli('group seek ordered --share --to end')).notes.join()).toContain('is a classic group')
  expect((await cli('consume mail --share-group ordered')).notes.join()).toContain('is not a share group')
  await cli('group seek senders --share --to-group ordered --execute')
  expect((await cli('group delete-offsets senders -t mail:0')).notes.join()).toContain(
    'select all of its partitions',
  )
  expect(await get('/senders')).toMatchObject({ type: 'share', lag: 4 })
  await cli('group delete-offsets senders -t mail')
  expect(await get('/senders')).toMatchObject({ partitions: [] })
  expect((await cli('group delete senders')).exitCode).toBe(0)
})

test('a share consumer acknowledges transaction markers as gaps', async () => {
  await createTopic(kafka, { name: 'marked', partitions: 1 })
  const producer = await TransactionalProducer.open(kafka, 'marker', 60_000)
  await producer.send('marked', { value: null })
  await producer.commit('marker', [])
  await producer.send('marked', { value: null })
  await producer.send('marked', { value: null })
  const { consumer, records } = await acquireRecords(kafka, 'gaps', 'marked', 3)
  await consumer.acknowledge(records, 'accept')
  expect(await get('/gaps')).toMatchObject({ lag: 0 })
  await Promise.all([consumer.close(), producer.close()])
})

test.each(['--ack reject', '--share-group g --from end', '--share-group g --key a'])(
  'consume rejects %s',
  async (options) => {
    expect((await cli(`consume any ${options}`)).exitCode).toBe(2)
  },
)

test('every broker of a cluster reports the lag of share and streams groups', async () => {
  const cluster = await AdminApi.start({ brokerCount: 3 })
  onTestFinished(() => cluster.stop())
  const client = await cluster.kafka()
  await createConsumedTopic(client, 'words', { counts: 4 })
  await createStreamsGroup(client, 'counts', 'words')
  await runCli(cluster.brokers[0]!.port, 'group seek workers --share --to-group counts --execute')
  for (const { httpUrl } of cluster.brokers) {
    const url = `${httpUrl}/v1/groups?topic=words&details=true`
    await expect
      .poll(async () => (await fetch(url)).json(), { timeout: 10_000 })
      .toMatchObject({
        groups: [
          { type: 'streams', lag: 12 },
          { type: 'share', lag: 12 },
        ],
      })
  }
})
