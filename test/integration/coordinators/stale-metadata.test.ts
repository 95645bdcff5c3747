import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { MetadataLoader } from '../../../src/broker/cluster/metadata-quorum/metadata-loader.ts'
import { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { type ErrorName, errorName } from '../../../src/protocol/error-codes.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'log.retention.check.interval.ms': '200',
}

let cluster: MemoryCluster
let controller: Member
/** The broker whose metadata image stops advancing while `follower` is paused. */
let stale: Member
let follower: MetadataLoader

beforeEach(async () => {
  cluster = await MemoryCluster.start(SETTINGS, 2, [delayedService])
  controller = cluster.members[0]!
  ;({ started: stale, follower } = await startWithFollower(() => cluster.join()))
})
afterEach(() => {
  follower.resume()
  return cluster.stop()
})

/** Repeats a request until it yields the expected value, for at most 20 s of simulated time. */
async function eventually<Value>(request: () => Promise<Value>, expected: Value): Promise<void> {
  const endMs = cluster.environment.monotonicMs() + 20_000
  let value = await cluster.done(request())
  while (value !== expected && cluster.environment.monotonicMs() < endMs) {
    await cluster.pass(50)
    value = await cluster.done(request())
  }
  expect(value).toBe(expected)
}

async function createOn(member: Member, name: string, configs: Record<string, string> = {}, count = 1) {
  const brokerIds = [member.broker.broker.nodeId]
  const topic = {
    ...defaultCreateTopicsRequestTopic(),
    name,
    numPartitions: -1,
    replicationFactor: -1,
    assignments: Array.from({ length: count }, (_, partitionIndex) => ({ partitionIndex, brokerIds })),
    configs: Object.entries(configs).map(([config, value]) => ({ name: config, value })),
  }
  const request = { topics: [topic], timeoutMs: 30_000, validateOnly: false }
  expect((await cluster.done(member.client.call('CreateTopics', 5, request))).topics[0]!.errorCode).toBe(0)
}

async function recreateOnController(name: string): Promise<void> {
  const request = { topics: [], topicNames: [name], timeoutMs: 30_000 }
  await cluster.done(controller.client.call('DeleteTopics', 5, request))
  await createOn(controller, name)
}

/** Sets a topic config, or removes it if `value` is null. */
async function alter(topic: string, name: string, value: string | null): Promise<void> {
  const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
  const request = { resources: [{ resourceType: 2, resourceName: topic, configs }], validateOnly: false }
  const { responses } = await cluster.done(controller.client.call('IncrementalAlterConfigs', 1, request))
  expect(responses[0]!.errorCode).toBe(0)
}

/** Returns a group ID (key type 0) or transactional ID (1) that the stale broker coordinates. */
async function keyOfStale(keyType: number, prefix: string): Promise<string> {
  const coordinatorKeys = Array.from({ length: 12 }, (_, index) => `${prefix}-${index}`)
  for (;;) {
    const request = stale.client.call('FindCoordinator', 4, { key: '', keyType, coordinatorKeys })
    const { coordinators } = await cluster.done(request)
    const found = coordinators.find(({ nodeId }) => nodeId === stale.broker.broker.nodeId)
    if (found !== undefined) return found.key
    await cluster.pass(50)
  }
}

async function producerOf(prefix: string): Promise<TransactionalClient> {
  const producer = new TransactionalClient(stale.client, await keyOfStale(1, prefix))
  await eventually(async () => (await producer.init()).error, 'NONE')
  return producer
}

describe('a transaction coordinator with stale metadata', () => {
  const addPartition = async (name: string): Promise<void> => {
    const topics = [{ name, count: 2, assignments: [{ brokerIds: [controller.broker.broker.nodeId] }] }]
    const request = { topics, timeoutMs: 30_000, validateOnly: false }
    await cluster.done(controller.client.call('CreatePartitions', 2, request))
  }

  it.each([
    ['a new topic', 'new', 0, (name: string) => createOn(controller, name)],
    ['a new partition', 'grown', 1, addPartition],
    ['a re-created topic', 'again', 0, recreateOnController],
  ])('writes the commit marker to %s', async (_, topic, index, change) => {
    if (topic !== 'new') await createOn(stale, topic)
    const producer = await producerOf(topic)
    follower.pause()
    await change(topic)
    const writer = new TransactionalClient(controller.client, producer.transactionalId)
    const options = { ...producer.producer, version: 12, index }
    await eventually(async () => (await writer.write(topic, 0, options)).error, 'NONE')
    expect((await cluster.done(producer.end(true, { version: 5 }))).error).toBe('NONE')
    await cluster.pass(300)
    follower.resume()
    await eventually(() => producer.state(), 'CompleteCommit')
    // The record and its marker.
    expect(await cluster.done(recordsOf(controller.client, topic, index))).toHaveLength(2)
  })

  it('writes the marker to the successor of a topic that the transaction also wrote to', async () => {
    await createOn(stale, 'both')
    const producer = await producerOf('both')
    await eventually(async () => (await producer.write('both', 0, { version: 12 })).error, 'NONE')
    follower.pause()
    await recreateOnController('both')
    const writer = new TransactionalClient(controller.client, producer.transactionalId)
    const options = { ...producer.producer, version: 12 }
    await eventually(async () => (await writer.write('both', 0, options)).error, 'NONE')
    expect((await cluster.done(producer.end(true, { version: 5 }))).error).toBe('NONE')
    await cluster.pass(300)
    follower.resume()
    await eventually(() => producer.state(), 'CompleteCommit')
    expect(await cluster.done(recordsOf(controller.client, 'both'))).toHaveLength(2)
  })

  it('does not end a transaction that began while an earlier marker waited for the barrier', async () => {
    await createOn(stale, 'late')
    const producer = await producerOf('late')
    await eventually(async () => (await producer.addPartitions({ late: [0] }))[0], 'NONE')
    follower.pause()
    await alter('late', 'retention.ms', '-1')
    const marker = {
      ...producer.producer,
      transactionResult: true,
      coordinatorEpoch: 0,
      transactionVersion: 0,
      topics: [{ name: 'late', partitionIndexes: [0] }],
    }
    const written = (await stale.broker.connect()).call('WriteTxnMarkers', 1, { markers: [marker] })
    await cluster.pass(50)
    expect((await cluster.done(producer.write('late', 0))).error).toBe('NONE')
    follower.resume()
    await cluster.done(written)
    expect(await cluster.done(recordsOf(stale.client, 'late'))).toHaveLength(1)
  })

  it('completes a transaction whose topic was deleted', async () => {
    await createOn(controller, 'deleted')
    const producer = await producerOf('deleted')
    await eventually(async () => (await producer.addPartitions({ deleted: [0] }))[0], 'NONE')
    const request = { topics: [], topicNames: ['deleted'], timeoutMs: 30_000 }
    await cluster.done(stale.client.call('DeleteTopics', 5, request))
    await cluster.done(producer.end(true))
    await eventually(() => producer.state(), 'CompleteCommit')
  })
})

describe('a group coordinator with stale metadata', () => {
  let groupId: string

  beforeEach(async () => {
    await createOn(stale, 'read')
    groupId = await keyOfStale(0, 'group')
    await eventually(() => commit(7), 'NONE')
  })

  async function commit(committedOffset: number): Promise<ErrorName> {
    const partition = { partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: '' }
    const { topics } = await stale.client.call('OffsetCommit', 8, {
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [{ name: 'read', topicId: ZERO_UUID, partitions: [partition] }],
    })
    return errorName(topics[0]!.partitions[0]!.errorCode)
  }

  async function fetch(name = 'read'): Promise<number | 'rejected'> {
    const request = { groupId, topics: [{ name, partitionIndexes: [0] }], groups: [], requireStable: false }
    const response = await stale.client.call('OffsetFetch', 7, request)
    return response.errorCode === 0 ? response.topics[0]!.partitions[0]!.committedOffset : 'rejected'
  }

  it('does not return the offset of a replaced topic, but reports that an offset is missing', async () => {
    follower.pause()
    await recreateOnController('read')
    expect(await cluster.done(fetch())).toBe('rejected')
    expect(await cluster.done(fetch('unread'))).toBe(-1)
    follower.resume()
    await eventually(fetch, -1)
  })

  it('does not acknowledge a commit that it stored for the predecessor of a topic', async () => {
    const { transactionalId, producer } = await producerOf('reader')
    const other = new TransactionalClient(await stale.broker.connect(), transactionalId)
    follower.pause()
    await recreateOnController('read')
    const commits = [commit(9), other.commitOffset(groupId, 'read', 9, { ...producer, version: 5 })]
    await cluster.pass(100)
    follower.resume()
    const errors = await cluster.done(Promise.all(commits))
    expect(errors).toEqual(['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE'])
    expect(await cluster.done(commit(9))).toBe('NONE')
    expect(await cluster.done(fetch())).toBe(9)
  })
})

it('a broker with stale metadata does not apply a retention limit that has been raised', async () => {
  await createOn(stale, 'kept', { 'retention.ms': '1000' })
  follower.pause()
  await alter('kept', 'retention.ms', '-1')
  const batch = batchOf([], {
    records: [{ timestamp: cluster.environment.wallMs(), key: null, value: null }],
  })
  expect((await cluster.done(produce(stale.client, 'kept', batch))).errorCode).toBe(0)
  await cluster.pass(1_500)
  expect((await cluster.done(offsetAt(stale.client, 'kept', -2))).offset).toBe(0)
})

describe('delayed records', () => {
  /** Enough partitions that every broker leads the state machine of some. */
  const COUNT = 12
  const countIn = async (topic: string) => (await recordsOf(controller.client, topic)).length

  async function writeToAll(topic: string, after: string): Promise<void> {
    const headers = [{ key: 'deliver-after', value: Buffer.from(after) }]
    const records = [{ timestamp: cluster.environment.wallMs(), key: null, value: null, headers }]
    for (let index = 0; index < COUNT; index++) {
      const { errorCode } = await cluster.done(
        produce(controller.client, topic, encodeBatch({ records }), { index }),
      )
      expect(errorCode).toBe(0)
    }
  }

  it('become dead letters if delayed.target is removed before their leader has started to read them', async () => {
    await createOn(controller, 'other.delay', { 'delayed.target': 'other' })
    await cluster.leaderOf('__millrace_delayed')
    await createOn(controller, 'brief.dlq')
    await createOn(stale, 'brief')
    follower.pause()
    await alter('brief', 'delayed.target', 'other')
    expect((await cluster.done(produce(stale.client, 'brief', batchOf(['unread'])))).errorCode).toBe(0)
    await alter('brief', 'delayed.target', null)
    await cluster.done(stale.broker.restart())
    await eventually(() => countIn('brief.dlq'), 1)
  })

  it('become dead letters if a metadata snapshot hides from their leader that delayed.target was set', async () => {
    await createOn(controller, 'other.delay', { 'delayed.target': 'other' })
    await cluster.leaderOf('__millrace_delayed')
    await createOn(controller, 'brief.dlq')
    await createOn(stale, 'brief')
    await cluster.pass(1_500)
    follower.pause()
    await alter('brief', 'delayed.target', 'other')
    expect((await cluster.done(produce(stale.client, 'brief', batchOf(['unread'])))).errorCode).toBe(0)
    await alter('brief', 'delayed.target', null)
    // An image that ends before the start of the log is replaced by a snapshot.
    const behind = vi.spyOn(MetadataNode.prototype, 'appliedEndOffset', 'get').mockReturnValue(-1)
    const show = vi.spyOn(MetadataNode.prototype, 'loadSnapshot')
    try {
      follower.resume()
      await cluster.until(() =>
        show.mock.contexts.some((node) => (node as MetadataNode).image.nodeId === stale.broker.broker.nodeId),
      )
    } finally {
      behind.mockRestore()
      show.mockRestore()
    }
    await eventually(() => countIn('brief.dlq'), 1)
  })

  it('reach a re-created target, and survive a failover to a broker that does not know their topic', async () => {
    await createOn(controller, 'first')
    await createOn(controller, 'first.delay', { 'delayed.target': 'first' }, COUNT)
    await writeToAll('first.delay', '1ms')
    await eventually(() => countIn('first'), COUNT)
    follower.pause()
    await recreateOnController('first')
    await writeToAll('first.delay', '1ms')
    await cluster.pass(500)
    follower.resume()
    await eventually(() => countIn('first'), COUNT)

    follower.pause()
    await createOn(controller, 'second')
    await createOn(controller, 'second.delay', { 'delayed.target': 'second' }, COUNT)
    await writeToAll('second.delay', '2s')
    await cluster.pass(200)
    await cluster.done(cluster.members[1]!.broker.stop())
    await cluster.pass(300)
    follower.resume()
    await eventually(() => countIn('second'), COUNT)
  })
})
