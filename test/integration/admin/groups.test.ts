import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import type {
  Group,
  GroupPage,
  OffsetResetPlan,
  Topic,
  TopicPage,
} from '../../../sdk/javascript/src/client.ts'
import { PartitionReader } from '../../../src/kafka-client/admin/partition-reader.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { encodeAssignment, encodeSubscription } from '../../../src/kafka-client/consume/consumer-protocol.ts'
import { GroupMember } from '../../../src/kafka-client/consume/group-member.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { createConsumedTopic, offsetsOf, timeOf } from '../../support/fixtures/consumed-topic.ts'

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start()
  kafka = await api.kafka()
})
afterAll(() => api.stop())

const list = async (query: string, from = api, user?: string) =>
  (await from.call<GroupPage>('GET', `/v1/groups?${query}`, undefined, user)).body

test('reports lag in records and in time, by topic and largest first', async () => {
  await createConsumedTopic(kafka, 'lagged', { 'lag-a': 9, 'lag-b': 2, 'lag-c': 10 })
  await createConsumedTopic(kafka, 'other', { 'lag-a': 0 })
  expect((await list('topic=lagged&details=true')).groups).toMatchObject([
    { lag: 2 },
    { lag: 16 },
    { lag: 0, lag_ms: 0 },
  ])
  expect((await list('topic=lagged&sort=lag')).groups).toMatchObject([{ id: 'lag-b' }, { id: 'lag-a' }])
  expect(await list('search=lag-&sort=lag&limit=1&details=true')).toMatchObject({
    groups: [{ id: 'lag-a', lag: 22 }],
    total: 2,
  })
  const ageMinutes = async (offset: number) => {
    const { body } = await api.call<Group>('GET', '/v1/groups/lag-b')
    return Math.abs(Date.now() - timeOf(offset).getTime() - body.lag_ms!) / 60_000
  }
  expect(await ageMinutes(2)).toBeLessThan(0.5)
  await api.call('POST', '/v1/topics/lagged/delete-records', { before: 'offset', offset: 6 })
  expect(await ageMinutes(6)).toBeLessThan(0.5)
})

test('lists groups with huge forged assignments one at a time', async () => {
  const ids = ['forged-a', 'forged-b', 'forged-c', 'forged-d']
  for (const groupId of ids) {
    await kafka.withRetries({}, () => kafka.coordinator(groupId))
    const member = { groupId, groupInstanceId: 'forger', protocolType: 'consumer' }
    const { memberId, generationId } = await kafka.sendToAny('JoinGroup', {
      ...member,
      sessionTimeoutMs: 60_000,
      rebalanceTimeoutMs: 60_000,
      protocols: [{ name: 'range', metadata: encodeSubscription([groupId]) }],
    })
    const partitions = Array.from({ length: 10_000 }, (_, partition) => ({ topic: groupId, partition }))
    const assignments = [{ memberId, assignment: encodeAssignment(partitions) }]
    await kafka.sendToAny('SyncGroup', {
      ...member,
      memberId,
      generationId,
      protocolName: 'range',
      assignments,
    })
  }
  const lookups = vi.spyOn(PartitionReader.prototype, 'topics')
  onTestFinished(() => lookups.mockRestore())
  const { groups } = await list('search=forged-&details=true')
  expect(groups).toMatchObject(ids.map((id) => ({ id, member_count: 1 })))
  expect(lookups.mock.calls.map(([topics]) => topics.join()).filter(Boolean)).toEqual(ids)
})

test('pages through, describes and deletes groups with hostile IDs', async () => {
  const long = `x${'😀'.repeat(8_000)}`
  const ids = ['.', '..', 'a/../b?c#d%', ' ', `${long}1`, `${long}2`, `..~${'0'.repeat(32)}`]
  await createConsumedTopic(kafka, 'hostile', Object.fromEntries(ids.map((id) => [id, 1])))
  const seen: string[] = []
  for (let cursor: string | null = ''; cursor !== null; ) {
    const { groups, next }: GroupPage = await list(
      `topic=hostile&limit=1&cursor=${encodeURIComponent(cursor)}`,
    )
    const path = `/v1/groups/${encodeURIComponent(groups[0]!.key)}`
    seen.push((await api.call<Group>('GET', path)).body.id)
    expect((await api.call('DELETE', path)).status).toBe(200)
    expect((await api.call('GET', path)).status).toBe(404)
    cursor = next
  }
  expect(seen.sort()).toEqual(ids.sort())
})

test('previews and applies every kind of reset', async () => {
  const topic = 'reset'
  await createConsumedTopic(kafka, topic, { mover: 5, source: 7 })
  const reset = (body: object) => api.call<OffsetResetPlan>('POST', '/v1/groups/mover/reset-offsets', body)
  const preview = await reset({ to: 'latest', dry_run: true })
  expect(preview.body.partitions[1]).toEqual({
    topic,
    partition: 1,
    committed_offset: 5,
    new_offset: 10,
    lag: 0,
    skipped: 5,
  })
  for (const [body, status, offsets] of [
    [{ to: 'committed', shift: -1 }, 200, [4, 4]],
    [{ to: 'earliest' }, 200, [0, 0]],
    [{ to: 'latest', shift: -2, topics: [{ topic }] }, 200, [8, 8]],
    [{ to: 'time', time: timeOf(3) }, 200, [3, 3]],
    [{ to: 'offset', offset: 99, topics: [{ topic, partitions: [1] }] }, 200, [3, 10]],
    [{ to: 'group', group: 'source' }, 200, [7, 7]],
    [{ to: 'offsets', offsets: [{ topic, partition: 0, offset: 1 }] }, 200, [1, 7]],
    [{ to: 'offsets', offsets: [{ topic, partition: 9, offset: 1 }] }, 400, [1, 7]],
    [{ to: 'group', group: 'absent' }, 409, [1, 7]],
    [{ to: 'committed' }, 400, [1, 7]],
  ] as const)
    expect([(await reset(body)).status, await offsetsOf(kafka, 'mover')], JSON.stringify(body)).toEqual([
      status,
      offsets,
    ])
  await api.call('POST', '/v1/groups/mover/delete-offsets', { topics: [{ topic, partitions: [0] }] })
  expect(await offsetsOf(kafka, 'mover')).toEqual([7])
})

test('describes an active group, and allows only a preview of changes', async () => {
  await createConsumedTopic(kafka, 'busy', { active: 5 })
  await new GroupMember(kafka, { groupId: 'active', topics: ['busy'] }).join()
  const path = '/v1/groups/active'
  expect((await api.call('GET', path)).body).toMatchObject({
    state: 'Stable',
    members: [{ lag: 10, assignment: [{ topic: 'busy', partitions: [0, 1] }] }],
  })
  expect(
    (await api.call('POST', `${path}/reset-offsets`, { to: 'latest', dry_run: true })).body,
  ).toMatchObject({ member_count: 1 })
  expect((await api.call('POST', `${path}/reset-offsets`, { to: 'latest' })).status).toBe(409)
  expect((await api.call('POST', `${path}/delete-offsets`, { topics: [{ topic: 'busy' }] })).status).toBe(409)
  expect((await api.call('DELETE', path)).status).toBe(409)
})

test('filters the lags of a secured cluster for each user, and responds while a broker is down', {
  timeout: 90_000,
}, async () => {
  const secured = await AdminApi.start({ brokerCount: 3, isSecured: true })
  onTestFinished(() => secured.stop())
  const client = await secured.kafka()
  const eventually = { timeout: 30_000 }
  const rules = [
    ['group', 'a'],
    ['topic', 'shown'],
  ].map(([type, name]) => ({ principal: 'User:alice', operation: 'describe', type, name }))
  await secured.call('POST', '/v1/access/rules', { rules })
  await createConsumedTopic(client, 'shown', { a: 9, b: 2, c: 3 }, { partitions: 3, replicationFactor: 1 })
  await createConsumedTopic(client, 'hidden', { a: 0 }, { partitions: 1, replicationFactor: 3 })
  const lags = (query: string) => async () =>
    (await list(`${query}&details=true`, secured)).groups.map(({ lag }) => lag)
  await expect.poll(lags('sort=lag'), eventually).toEqual([24, 21, 13])

  const visible = await list('sort=lag&details=true', secured, 'alice')
  expect(visible).toMatchObject({ groups: [{ id: 'a', lag: 3, topics: ['shown'] }], total: 1 })
  expect(visible.groups[0]).not.toHaveProperty('lag_ms')
  expect((await list('topic=hidden', secured, 'alice')).total).toBe(0)
  const { body } = await secured.call<TopicPage>('GET', '/v1/topics?details=true', undefined, 'alice')
  expect(body).toMatchObject({ topics: [{ name: 'shown', group_count: 1, largest_lag: 3 }], total: 1 })
  expect(body.topics[0]).not.toHaveProperty('size_bytes')

  await secured.brokers.pop()!.stop()
  const { partitions } = (await secured.call<Topic>('GET', '/v1/topics/shown')).body
  expect(partitions.map(({ end_offset }) => end_offset).sort()).toEqual([10, 10, undefined])
  await expect.poll(lags('sort=name'), eventually).toEqual([12, 16, 14])
})
