import { expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { MemoryNetwork } from '../../support/fakes/memory-network.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'
import { ACCEPT, REJECT, ShareStateFixture } from '../../support/fixtures/share-state-fixture.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'offsets.topic.replication.factor': '1',
  'default.replication.factor': '1',
}

/** Starts three voters. The first broker has every partition, and `queue` sends its requests there. */
async function startCluster() {
  const cluster = await MemoryCluster.start(SETTINGS, 0, [delayedService])
  onTestFinished(() => cluster.stop())
  const network = new MemoryNetwork(cluster.environment)
  const join = (host: string) => {
    const settings = { 'peer.listener': `${host}:9192`, ...(host !== 'a' && { 'peer.join': 'a:9192' }) }
    return cluster.join(settings, undefined, network.at(host))
  }
  const { client } = await join('a')
  const queue = new ShareStateFixture(cluster)
  await queue.prepare()
  await queue.createTopic('orders')
  await queue.createTopic('later', { 'delayed.target': 'orders' })
  await queue.createTopic('later.dlq')
  await queue.createTopic('dlq.jobs', { 'errors.deadletterqueue.group.enable': 'true' })
  await cluster.leaderOf('__millrace_delayed')
  await queue.reset(0)
  const others = [await join('b'), await join('c')]
  const quorum = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  while ((await queue.call('DescribeQuorum', 0, quorum)).topics[0]!.partitions[0]!.currentVoters.length < 3)
    await cluster.pass(200)
  const setLinks = (action: 'block' | 'unblock') => {
    for (const host of ['b', 'c']) {
      network[action]('a', host)
      network[action](host, 'a')
      network.reset('a', host)
    }
  }
  const countIn = async (topic: string) => (await cluster.done(recordsOf(client, topic))).length
  return { cluster, client, queue, others, setLinks, countIn }
}

async function commit(queue: ShareStateFixture, committedOffset: number): Promise<void> {
  const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: '' }
  await queue.call('OffsetCommit', 8, {
    groupId: 'c',
    generationIdOrMemberEpoch: -1,
    memberId: '',
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: [{ name: 'orders', topicId: ZERO_UUID, partitions: [partition] }],
  })
}

async function committedOffsets(queue: ShareStateFixture): Promise<number[]> {
  const request = { groupId: 'c', topics: null, groups: [], requireStable: false }
  const { topics } = await queue.call('OffsetFetch', 7, request)
  return topics.flatMap(({ partitions }) => partitions.map(({ committedOffset }) => committedOffset))
}

async function delayRecord({ cluster, clients }: ShareStateFixture): Promise<void> {
  const headers = [{ key: 'deliver-after', value: Buffer.from('100ms') }]
  const records = [{ timestamp: cluster.environment.wallMs(), key: null, value: null, headers }]
  expect((await cluster.done(produce(clients[0]!, 'later', encodeBatch({ records })))).errorCode).toBe(0)
  await cluster.pass(2000)
}

it('serves offsets, share groups and delayed records without a metadata quorum', async () => {
  const { cluster, client, queue, others, countIn } = await startCluster()
  await cluster.done(Promise.all(others.map(({ broker }) => broker.stop())))
  expect(await cluster.done(createTopics(client, ['impossible']))).not.toBe(0)

  await commit(queue, 7)
  expect(await committedOffsets(queue)).toEqual([7])
  for (const [offset, type] of [ACCEPT, REJECT, ACCEPT].entries()) {
    await delayRecord(queue)
    expect(await countIn('orders')).toBe(offset + 1)
    await queue.produce(['job'])
    expect(await queue.fetch()).toEqual([`${offset}-${offset}#1`])
    await queue.acknowledge(offset, type)
  }
  // Only the rejected record waits for the quorum.
  expect(await queue.offsets()).toEqual([[1, 1]])
})

it('loses no record to the changes that a broker missed during a network partition', async () => {
  const { cluster, queue, others, setLinks, countIn } = await startCluster()
  await delayRecord(queue)
  setLinks('block')
  const majority = new ShareStateFixture(cluster, [others[0]!.client])
  await majority.configure({ 'errors.deadletterqueue.topic.name': 'dlq.jobs' })
  await majority.call('DeleteTopics', 5, { topics: [], topicNames: ['orders'], timeoutMs: 30_000 })
  await majority.createTopic('orders')

  await commit(queue, 7)
  await queue.produce(['bad'])
  await queue.fetch()
  await queue.acknowledge(0, REJECT)
  await delayRecord(queue)
  expect(await countIn('orders')).toBe(2)
  // The service commits its output buffer's progress periodically.
  await cluster.pass(6000)

  setLinks('unblock')
  await cluster.pass(8000)
  expect({
    delayed: await countIn('later.dlq'),
    rejected: await countIn('dlq.jobs'),
    // An offset in the deleted topic would skip records of the new one.
    offsets: await committedOffsets(queue),
  }).toEqual({ delayed: 1, rejected: 1, offsets: [] })
})
