import { expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'
import { REJECT, ShareStateFixture } from './share-state-fixture.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'offsets.topic.replication.factor': '1',
  'default.replication.factor': '1',
}

it('serves offsets, share groups and delayed records without a metadata quorum', async () => {
  const cluster = await MemoryCluster.start(SETTINGS, 1, [delayedService])
  onTestFinished(() => cluster.stop())
  const { client } = cluster.members[0]!
  const queue = new ShareStateFixture(cluster)
  await queue.prepare()
  await queue.createTopic('later', { 'delayed.target': 'jobs' })
  await cluster.leaderOf('__millrace_delayed')
  await queue.reset(0)
  const others = [await cluster.join(), await cluster.join()]
  const quorum = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  while ((await queue.call('DescribeQuorum', 0, quorum)).topics[0]!.partitions[0]!.currentVoters.length < 3)
    await cluster.pass(200)
  await cluster.done(Promise.all(others.map(({ broker }) => broker.stop())))
  expect(await cluster.done(createTopics(client, ['impossible']))).not.toBe(0)

  const partition = { partitionIndex: 0, committedOffset: 7, committedLeaderEpoch: -1, committedMetadata: '' }
  await queue.call('OffsetCommit', 8, {
    ...{
      groupId: 'c',
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
    },
    topics: [{ name: 'jobs', topicId: ZERO_UUID, partitions: [partition] }],
  })
  const fetched = await queue.call('OffsetFetch', 7, {
    groupId: 'c',
    topics: null,
    groups: [],
    requireStable: false,
  })
  expect(fetched.topics).toMatchObject([{ partitions: [{ committedOffset: 7 }] }])

  const headers = [{ key: 'deliver-after', value: Buffer.from('100ms') }]
  const records = [{ timestamp: cluster.environment.wallMs(), key: null, value: null, headers }]
  expect((await cluster.done(produce(client, 'later', encodeBatch({ records })))).errorCode).toBe(0)
  await cluster.pass(2000)
  expect(await cluster.done(recordsOf(client, 'jobs'))).toHaveLength(1)

  await queue.fetch()
  await queue.acknowledge(0, REJECT)
  expect(await queue.offsets()).toEqual([[1, 0]])
})
