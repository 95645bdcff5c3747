import { expect, it, onTestFinished, vi } from 'vitest'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { PartitionShareLog } from '../../../src/broker/share/partition-share-log.ts'
import { SharePartitionCache } from '../../../src/broker/share/share-partition-cache.ts'
import { offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import {
  ACCEPT,
  REJECT,
  RELEASE,
  ShareStateFixture,
  TOPIC_RESOURCE,
} from '../../support/fixtures/share-state-fixture.ts'
import { connectAs } from '../authorization/connect-as.ts'
import { OwnerFixture } from '../authorization/owner-permissions-fixture.ts'

const NAMED = { 'errors.deadletterqueue.topic.name': 'dlq.jobs' }
const COPYING = { ...NAMED, 'errors.deadletterqueue.copy.record.enable': 'true' }
const ENABLED = { 'errors.deadletterqueue.group.enable': 'true' }

async function rejectOne(queue: ShareStateFixture, value = 'bad'): Promise<void> {
  await queue.reset(0)
  await queue.produce([value])
  await queue.fetch()
  await queue.acknowledge(0, REJECT)
}

it("writes rejected and exhausted records with Kafka's headers, to a topic that it creates", async () => {
  const queue = await ShareStateFixture.start(1, {
    'errors.deadletterqueue.auto.create.topics.enable': 'true',
  })
  await queue.configure({ ...NAMED, 'share.delivery.count.limit': '2' })
  await queue.reset(0)
  await queue.produce(['a', 'b', 'c'])
  await queue.fetch()
  await queue.acknowledge(0, ACCEPT, REJECT, RELEASE)
  await queue.fetch()
  await queue.acknowledge(2, RELEASE)
  const common = {
    value: undefined,
    topic: 'jobs',
    'topic.id': expect.any(String),
    partition: '0',
    group: 'g',
  }
  expect(await queue.deadLetters(2)).toEqual([
    { ...common, offset: '1', 'delivery.count': '1', message: 'Offset rejected by client.' },
    {
      ...common,
      offset: '2',
      'delivery.count': '2',
      message: 'Offset delivery count exceeded the threshold.',
    },
  ])
  expect(await queue.offsets()).toEqual([[3, 0]])
})

it('waits for a missing topic across power cuts, then writes the whole record once', async () => {
  let queue = await ShareStateFixture.start()
  const value = 'x'.repeat(2000)
  await queue.configure(COPYING)
  await rejectOne(queue, value)
  await queue.untilLogged('does not exist')
  queue = await queue.crash()
  await queue.createTopic('dlq.jobs', { ...ENABLED, 'max.message.bytes': '100' })
  await queue.deadLetters(1)
  queue = await queue.crash()
  expect(await queue.fetch()).toEqual([])
  expect(await queue.deadLetters(1)).toMatchObject([{ value }])
})

it('writes a waiting dead letter after a failover, without a consumer', async () => {
  const queue = await ShareStateFixture.start(3)
  await queue.createTopic('dlq.jobs')
  await queue.configure(COPYING)
  await rejectOne(queue)
  const leader = await queue.cluster.leaderOf('jobs')
  await queue.cluster.done(leader.broker.stop())
  queue.clients = queue.clients.filter((client) => client !== leader.client)
  await queue.configure(ENABLED, TOPIC_RESOURCE, 'dlq.jobs')
  expect(await queue.deadLetters(1)).toMatchObject([{ value: 'bad' }])
})

it.each([
  ['until it is copied', 0, { value: 'bad' }],
  ['for at most 7 days', 7 * 86_400_000, { 'record.omitted': 'deleted' }],
])(
  'keeps the expired record of a waiting dead letter %s, also after a restart',
  async (_, waitMs, letter) => {
    let queue = await ShareStateFixture.start()
    await queue.configure(COPYING)
    await rejectOne(queue)
    await queue.configure({ 'retention.ms': '1' }, TOPIC_RESOURCE, 'jobs')
    queue = await ShareStateFixture.start(await queue.stop(), { 'log.retention.check.interval.ms': '200' })
    const { cluster, clients } = queue
    await cluster.pass(3000)
    const { system } = cluster.members[0]!
    vi.spyOn(system, 'monotonicMs').mockImplementation(() => cluster.environment.monotonicMs() + waitMs)
    if (waitMs > 0) await queue.untilLogged('retention deleted')
    clients[0] = await cluster.members[0]!.broker.connect()
    await queue.createTopic('dlq.jobs', ENABLED)
    expect(await queue.deadLetters(1)).toMatchObject([letter])
    await queue.untilLogged('retention deleted')
    expect((await cluster.done(offsetAt(clients[0], 'jobs', -2))).offset).toBe(1)
  },
)

it('writes a marked dead letter for a record that was deleted while it waited', async () => {
  const queue = await ShareStateFixture.start()
  await queue.configure(COPYING)
  await rejectOne(queue)
  const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, offset: 1 }] }]
  await queue.call('DeleteRecords', 2, { topics, timeoutMs: 60_000 })
  await queue.fetch()
  await queue.createTopic('dlq.jobs', ENABLED)
  expect(await queue.deadLetters(1)).toMatchObject([{ offset: '0', 'record.omitted': 'deleted' }])
})

it('writes a dead letter for a record that was deleted while a consumer held it', async () => {
  const queue = await ShareStateFixture.start()
  await queue.createTopic('dlq.jobs', ENABLED)
  await queue.configure(NAMED)
  await queue.reset(0)
  await queue.produce(['held'])
  await queue.fetch()
  await queue.produce(['deleted', 'kept'])
  const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, offset: 2 }] }]
  await queue.call('DeleteRecords', 2, { topics, timeoutMs: 60_000 })
  expect(await queue.fetch()).toEqual(['2-2#1'])
  await queue.acknowledge(0, REJECT)
  expect(await queue.deadLetters(1)).toMatchObject([{ offset: '0' }])
})

it('writes dead letters again if their topic was deleted before they arrived', async () => {
  const queue = await ShareStateFixture.start()
  const deliver = vi.spyOn(EffectWriter.prototype, 'deliver').mockResolvedValue({ kind: 'unavailable' })
  onTestFinished(() => deliver.mockRestore())
  await queue.createTopic('dlq.jobs', ENABLED)
  await queue.configure(COPYING)
  await queue.reset(0)
  await queue.produce(['a', 'b', 'c', 'd'])
  await queue.fetch()
  await queue.acknowledge(0, REJECT, ACCEPT, REJECT, ACCEPT)
  await queue.cluster.until(() => deliver.mock.calls.length > 0)
  await queue.call('DeleteTopics', 5, { topicNames: ['dlq.jobs'], topics: [], timeoutMs: 60_000 })
  expect(await queue.offsets()).toEqual([[0, 2]])
  deliver.mockRestore()
  await queue.createTopic('dlq.jobs', ENABLED)
  expect(await queue.deadLetters(2)).toMatchObject([{ value: 'a', 'delivery.count': '1' }, { value: 'c' }])
  // The output buffer stores its confirmations every 5 s.
  await queue.cluster.pass(6000)
  await queue.call('DeleteTopics', 5, { topicNames: ['dlq.jobs'], topics: [], timeoutMs: 60_000 })
  expect([await queue.fetch(), await queue.offsets()]).toEqual([[], [[4, 0]]])
})

it.each([
  [4_194_000, 4_194_000, undefined],
  [4_195_000, undefined, 'too-large'],
])('delivers a record of %i bytes and writes its dead letter', async (bytes, copiedBytes, omission) => {
  const queue = await ShareStateFixture.start(1, { 'message.max.bytes': '5000000' })
  await queue.createTopic('dlq.jobs', ENABLED)
  await queue.configure(COPYING)
  await rejectOne(queue, 'x'.repeat(bytes))
  const [letter] = await queue.deadLetters(1)
  expect([letter!.value?.length, letter!['record.omitted']]).toEqual([copiedBytes, omission])
})

it.each([
  ['needs errors.deadletterqueue.group.enable', {}],
  ['is compacted', { ...ENABLED, 'cleanup.policy': 'compact' }],
  ['has delayed.target', { ...ENABLED, 'delayed.target': 'jobs' }],
  ['has fence.required', { ...ENABLED, 'fence.required': 'true' }],
])('holds a record while the dead-letter topic %s', async (reason, configs) => {
  const queue = await ShareStateFixture.start()
  await queue.configure(NAMED)
  expect(await queue.createTopic('dlq.jobs', configs)).toBe(0)
  await rejectOne(queue)
  await queue.untilLogged(reason)
  expect(await queue.offsets()).toEqual([[0, 1]])
  await queue.configure({ 'errors.deadletterqueue.topic.name': '' })
  expect([await queue.fetch(), await queue.offsets(), await queue.deadLetters(0)]).toEqual([[], [[1, 0]], []])
})

it('copies a record only if the user who configured the group may read it', async () => {
  const secured = await OwnerFixture.start(1, { 'offsets.topic.num.partitions': '1' })
  onTestFinished(() => secured.stop())
  const { cluster } = secured
  const queueOf = async (user: string) => {
    const client = await cluster.done(connectAs(cluster.members[0]!.broker.port, user))
    onTestFinished(() => client.close())
    return new ShareStateFixture(cluster, [client])
  }
  const queue = await queueOf('admin')
  await queue.prepare()
  await queue.createTopic('dlq.jobs', ENABLED)
  await secured.addUser('eve', 'alter-configs group g', 'write topic dlq.jobs')
  await (await queueOf('eve')).configure(COPYING)
  await rejectOne(queue)
  await queue.untilLogged('the owner lacks a permission')
  expect(await queue.deadLetters(0)).toEqual([])
  await queue.configure(COPYING)
  expect(await queue.deadLetters(1)).toMatchObject([{ value: 'bad' }])
})

it('keeps later records after the hold for a waiting dead letter has expired', async () => {
  const queue = await ShareStateFixture.start(1, { 'log.retention.check.interval.ms': '200' })
  const { cluster, clients } = queue
  const { system, broker } = cluster.members[0]!
  await queue.configure(COPYING)
  await rejectOne(queue)
  await queue.configure({ 'retention.ms': '1' }, TOPIC_RESOURCE, 'jobs')
  await queue.untilLogged('retention kept')
  vi.spyOn(system, 'monotonicMs').mockImplementation(() => cluster.environment.monotonicMs() + 7 * 86_400_000)
  await queue.untilLogged('retention deleted')
  clients[0] = await broker.connect()
  await queue.configure({ 'retention.ms': '-1' }, TOPIC_RESOURCE, 'jobs')
  await queue.produce(['later'])
  await queue.fetch()
  await queue.acknowledge(1, REJECT)
  await queue.configure({ 'retention.bytes': '0' }, TOPIC_RESOURCE, 'jobs')
  await cluster.pass(1000)
  await queue.createTopic('dlq.jobs', ENABLED)
  expect(await queue.deadLetters(2)).toMatchObject([{ 'record.omitted': 'deleted' }, { value: 'later' }])
})

it('does not read a record again and again while its dead-letter topic is missing', async () => {
  const copyRecords = vi.spyOn(PartitionShareLog.prototype, 'copyRecords')
  onTestFinished(() => copyRecords.mockRestore())
  const queue = await ShareStateFixture.start()
  await queue.configure(COPYING)
  await rejectOne(queue)
  await queue.cluster.pass(4000)
  expect(copyRecords).toHaveBeenCalledTimes(1)
})

it("writes a waiting dead letter after a restore, and charges the memory to the group's user", async () => {
  let queue = await ShareStateFixture.start()
  await queue.configure(COPYING)
  await rejectOne(queue)
  await queue.produce(['waiting'])
  const backups = new MemoryBackups()
  await queue.cluster.done(backups.takeFrom(queue.cluster.members[0]!.broker))
  await queue.stop()
  const load = vi.spyOn(SharePartitionCache.prototype, 'load')
  onTestFinished(() => load.mockRestore())
  queue = await ShareStateFixture.start(await backups.restore())
  await queue.createTopic('dlq.jobs', ENABLED)
  expect(await queue.deadLetters(1)).toMatchObject([{ value: 'bad' }])
  expect(await queue.fetch()).toEqual(['1-1#1'])
  expect(load.mock.calls[0]![2]).toContain('ANONYMOUS')
})
