import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import {
  defaultOffsetCommitRequest,
  defaultOffsetFetchRequest,
} from '../../../src/protocol/generated/index.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'

const MONTH_MS = 30 * 86_400_000
/** Simulated time to wait so that the brokers poll the clocks and check retention at least once. */
const CHECKED_MS = 2500

let cluster: MemoryCluster

beforeAll(async () => {
  const settings = {
    'log.retention.check.interval.ms': '200',
    'offsets.retention.check.interval.ms': '200',
    'log.cleaner.backoff.ms': '200',
    'offsets.topic.num.partitions': '1',
  }
  cluster = await MemoryCluster.start(settings, 3, [delayedService])
})
afterEach(() => {
  for (const { system: systemClock } of cluster.members) systemClock.skewMs = 0
  return cluster.pass(CHECKED_MS)
})
afterAll(() => cluster.stop())

async function write(topic: string, headers: { key: string; value: Buffer }[] = []) {
  const { client } = await cluster.leaderOf(topic)
  const records = [{ timestamp: cluster.environment.wallMs(), key: null, value: Buffer.from('v'), headers }]
  const written = await cluster.done(produce(client, topic, encodeBatch({ records })))
  expect(written.errorCode).toBe(0)
  return written
}

async function recordCount(topic: string): Promise<number> {
  return (await cluster.done(recordsOf((await cluster.leaderOf(topic)).client, topic))).length
}

it('stamps records with the cluster time if the clock of the leader is behind', async () => {
  await cluster.createTopic('stamped', { 'message.timestamp.type': 'LogAppendTime' })
  ;(await cluster.leaderOf('stamped')).system.skewMs = -MONTH_MS
  const { logAppendTimeMs } = await write('stamped')
  expect(Math.abs(logAppendTimeMs - cluster.environment.wallMs())).toBeLessThan(10_000)
})

it('delivers a delayed record on time, whichever clock is ahead', async () => {
  await cluster.createTopic('orders')
  await cluster.createTopic('orders.delay', { 'delayed.target': 'orders' })
  await write('orders.delay', [{ key: 'deliver-after', value: Buffer.from('15s') }])
  for (const { system: systemClock } of cluster.members) {
    systemClock.skewMs = MONTH_MS
    await cluster.pass(1200)
    systemClock.skewMs = 0
    await cluster.pass(CHECKED_MS)
  }
  expect(await recordCount('orders')).toBe(0)
  while ((await recordCount('orders')) === 0) await cluster.pass(500)
})

it('keeps committed offsets if most clocks are ahead', async () => {
  await cluster.createTopic('read')
  await cluster.done(
    cluster.members[0]!.client.call('FindCoordinator', 1, { key: 'g', keyType: 0, coordinatorKeys: [] }),
  )
  const coordinator = await cluster.leaderOf('__consumer_offsets')
  const partition = { partitionIndex: 0, committedOffset: 7, committedLeaderEpoch: -1, committedMetadata: '' }
  const commit = {
    ...defaultOffsetCommitRequest(),
    groupId: 'g',
    topics: [{ name: 'read', topicId: ZERO_UUID, partitions: [partition] }],
  }
  while (
    (await cluster.done(coordinator.client.call('OffsetCommit', 7, commit))).topics[0]!.partitions[0]!
      .errorCode !== 0
  )
    await cluster.pass(50)
  for (const { system: systemClock } of [coordinator, otherThan(coordinator)]) systemClock.skewMs = MONTH_MS
  await cluster.pass(2 * CHECKED_MS)
  const request = {
    ...defaultOffsetFetchRequest(),
    groupId: 'g',
    topics: [{ name: 'read', partitionIndexes: [0] }],
  }
  const { topics } = await cluster.done(coordinator.client.call('OffsetFetch', 5, request))
  expect(topics[0]!.partitions[0]!.committedOffset).toBe(7)
})

async function createTable(name: string, overrides = {}) {
  const configs = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0' }
  await cluster.createTopic(name, { ...configs, ...overrides })
  const leader = await cluster.leaderOf(name)
  const put = async (key: string, value: Buffer | null) => {
    const records = [{ timestamp: cluster.environment.wallMs(), key: Buffer.from(key), value }]
    await cluster.done(produce(leader.client, name, encodeBatch({ records })))
    await cluster.pass(700)
  }
  const read = async () =>
    (await cluster.done(recordsOf(leader.client, name))).map(({ key, value }) => `${key}=${value}`)
  return { leader, put, read }
}

it('keeps tombstones if most clocks are ahead', async () => {
  const { leader, put, read } = await createTable('table')
  await put('deleted', null)
  await put('other', Buffer.from('1'))
  for (const { system: systemClock } of [leader, otherThan(leader)]) systemClock.skewMs = MONTH_MS
  await cluster.pass(CHECKED_MS)
  for (const value of ['2', '3']) await put('other', Buffer.from(value))
  expect(await read()).toEqual(['deleted=null', 'other=2', 'other=3'])
})

it('sets the delete horizon of a tombstone only when the clock is trusted', async () => {
  const { leader, put, read } = await createTable('brief', { 'delete.retention.ms': '0' })
  leader.system.skewMs = MONTH_MS
  await put('deleted', null)
  await put('other', Buffer.from('1'))
  leader.system.skewMs = 0
  await put('other', Buffer.from('2'))
  expect(await read()).toContain('deleted=null')
  await put('other', Buffer.from('3'))
  expect(await read()).not.toContain('deleted=null')
})

it('deletes no records when a broker starts with a clock that is ahead, and reports the clock', async () => {
  await cluster.createTopic('kept')
  await write('kept')
  const skewed = cluster.members[2]!
  skewed.system.skewMs = MONTH_MS
  await cluster.done(skewed.broker.restartInPlace())
  await cluster.pass(CHECKED_MS)
  const client = await skewed.broker.connect()
  const request = {
    replicaId: -2,
    isolationLevel: 0,
    timeoutMs: 0,
    topics: [{ name: 'kept', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -2 }] }],
  }
  const { topics } = await cluster.done(client.call('ListOffsets', 7, request))
  expect(topics[0]!.partitions).toMatchObject([{ errorCode: 0, offset: 0 }])
  expect(skewed.lines.join('\n')).toMatch(/clock problem.*259\d{4} s ahead of the cluster time/)
})

function otherThan(member: Member): Member {
  return cluster.members.find((other) => other !== member)!
}
