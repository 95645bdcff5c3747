import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { AdminFixture, CLUSTER_ID } from '../../../../test/support/fixtures/admin-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { uuidFromString, ZERO_UUID } from '../../../base/uuid.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { FIRST_LEADERS_WAIT_MS, NEW_TOPIC_MS } from './new-topics.ts'
import { FIRST_ELECTION_MS_MAX } from './reachable-brokers.ts'
import { AUTO_CREATED_TOPICS_MAX, AUTO_CREATION_WAIT_MS } from './topic-auto-creator.ts'

type MetadataRequest = OutgoingRequestOf<'Metadata'>

import { SUPPORTED_FEATURE_RANGES } from '../../metadata/features.ts'

const UNKNOWN_ID = uuidFromString('AAAAAAAAAAAAAAAAAAAAEQ')!
const OPERATIONS_OMITTED = -2147483648

function metadataRequest(
  topics: readonly (string | null)[] | null,
  rest: Partial<MetadataRequest> = {},
): MetadataRequest {
  return {
    topics: topics?.map((name) => ({ name, topicId: ZERO_UUID })) ?? null,
    allowAutoTopicCreation: true,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
    ...rest,
  }
}

const byId = (topicId: typeof UNKNOWN_ID, name: string | null = null) =>
  metadataRequest([], { topics: [{ name, topicId }] })

describe('Metadata', () => {
  it('C1: returns all topics for null, and for an empty list only at version 0', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    await fixture.create('b')
    const count = async (version: number, topics: string[] | null) =>
      (await fixture.call('Metadata', version, metadataRequest(topics))).topics.length
    expect(await count(0, [])).toBe(2)
    for (let version = 1; version <= 13; version++) {
      expect(await count(version, [])).toBe(0)
      expect(await count(version, null)).toBe(2)
    }
  })

  it('C3, C4: reports this broker as the controller, at the address the client used', async () => {
    const fixture = await AdminFixture.start({ 'broker.rack': 'r1' })
    const response = await fixture.call('Metadata', 12, metadataRequest([]))
    expect(response.brokers).toEqual([{ nodeId: 1, host: '127.0.0.1', port: 9092, rack: 'r1' }])
    expect(response.controllerId).toBe(1)
    expect(response.clusterId).toBe(CLUSTER_ID)
  })

  it('C5: returns authorized operations only on request', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const without = await fixture.call('Metadata', 10, metadataRequest(['a']))
    expect(without.clusterAuthorizedOperations).toBe(OPERATIONS_OMITTED)
    expect(without.topics[0]!.topicAuthorizedOperations).toBe(OPERATIONS_OMITTED)
    const flags = { includeClusterAuthorizedOperations: true, includeTopicAuthorizedOperations: true }
    const withOperations = await fixture.call('Metadata', 10, metadataRequest(['a'], flags))
    expect(withOperations.clusterAuthorizedOperations).toBe(8096)
    expect(withOperations.topics[0]!.topicAuthorizedOperations).toBe(3576)
  })

  it('C6: returns the leader epoch, and LEADER_NOT_AVAILABLE without a leader', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    fixture.partitions.epoch = 17
    const partitionOf = async () =>
      (await fixture.call('Metadata', 12, metadataRequest(['a']))).topics[0]!.partitions[0]!
    expect(await partitionOf()).toMatchObject({
      errorCode: 0,
      leaderId: 1,
      leaderEpoch: 17,
      replicaNodes: [1],
      isrNodes: [1],
      offlineReplicas: [],
    })
    fixture.partitions.isBroken = true
    expect(await partitionOf()).toMatchObject({ errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE, leaderId: -1 })
  })

  it('C7: finds a topic by id and returns UNKNOWN_TOPIC_ID for an unknown id', async () => {
    const fixture = await AdminFixture.start()
    const id = await fixture.create('a')
    const known = await fixture.call('Metadata', 12, byId(id))
    expect(known.topics).toMatchObject([{ name: 'a', topicId: id, errorCode: 0 }])
    const both = await fixture.call('Metadata', 12, byId(id, 'other'))
    expect(both.topics).toMatchObject([{ name: 'a', topicId: id, errorCode: 0 }])
    const unknown = await fixture.call('Metadata', 12, byId(UNKNOWN_ID))
    expect(unknown.topics).toMatchObject([
      { name: null, topicId: UNKNOWN_ID, errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID, partitions: [] },
    ])
  })

  it('C8: rejects topic ids and null names at versions 10 and 11', async () => {
    const fixture = await AdminFixture.start()
    const id = await fixture.create('a')
    for (const version of [10, 11])
      for (const request of [byId(id), byId(id, 'a'), metadataRequest([null])]) {
        const { topics } = await fixture.call('Metadata', version, request)
        expect(topics.map(({ errorCode }) => errorCode)).toEqual([ERROR_CODES.INVALID_REQUEST])
      }
    const neither = await fixture.call('Metadata', 12, metadataRequest([null]))
    expect(neither.topics[0]!.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
  })

  it('C9: reports no leader if the leader has no endpoint for this listener', async () => {
    const fixture = await AdminFixture.start()
    const incarnation = uuidFromString('WDaQ5WweSme_JX9wox9y8g')!
    const endpoints = [{ listener: 'ELSEWHERE', host: 'h', port: 1 }]
    await fixture.metadata.submit({
      kind: 'register-broker',
      brokerId: 2,
      directoryId: incarnation,
      incarnation,
      rack: null,
      endpoints,
      peerAddress: null,
      features: SUPPORTED_FEATURE_RANGES,
    })
    const { topics } = await fixture.call('CreateTopics', 7, {
      topics: [
        {
          name: 'a',
          numPartitions: -1,
          replicationFactor: -1,
          assignments: [{ partitionIndex: 0, brokerIds: [2] }],
          configs: [],
        },
      ],
      timeoutMs: 1000,
      validateOnly: false,
    })
    expect(topics[0]!.errorCode).toBe(0)
    const partitionAtVersion = async (version: number) =>
      (await fixture.call('Metadata', version, metadataRequest(['a']))).topics[0]!.partitions[0]!
    expect(await partitionAtVersion(5)).toMatchObject({
      errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE,
      leaderId: -1,
    })
    expect(await partitionAtVersion(6)).toMatchObject({
      errorCode: ERROR_CODES.LISTENER_NOT_FOUND,
      leaderId: -1,
    })
  })

  it('E18: deduplicates requested topics', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    expect((await fixture.call('Metadata', 12, metadataRequest(['a', 'a', 'a']))).topics).toHaveLength(1)
  })

  it('returns a decodable response at every version', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 3)
    for (let version = 0; version <= 13; version++) {
      const { topics } = await fixture.call('Metadata', version, metadataRequest(['a', 'bad name']))
      expect(topics.map(({ errorCode }) => errorCode)).toEqual([0, ERROR_CODES.INVALID_TOPIC_EXCEPTION])
      expect(topics[0]!.partitions).toHaveLength(3)
    }
  })
})

describe('auto-creation', () => {
  it('C2: creates a requested topic and responds once it has leaders', async () => {
    const fixture = await AdminFixture.start({ 'num.partitions': '3' })
    const { topics } = await fixture.call('Metadata', 4, metadataRequest(['new']))
    expect(topics[0]).toMatchObject({ name: 'new', errorCode: 0 })
    expect(topics[0]!.partitions.map(({ leaderId }) => leaderId)).toEqual([1, 1, 1])
  })

  it('C2: requires a valid name and must be enabled by both client and broker', async () => {
    const fixture = await AdminFixture.start()
    const rejected = await fixture.call(
      'Metadata',
      4,
      metadataRequest(['a'], { allowAutoTopicCreation: false }),
    )
    expect(rejected.topics[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    const names = ['', '.', 'a b', '__cluster_metadata']
    const bad = await fixture.call('Metadata', 12, metadataRequest(names))
    expect(bad.topics.map(({ errorCode }) => errorCode)).toEqual([
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
    ])
    expect(fixture.metadata.image.topics.size).toBe(0)
    const disabled = await AdminFixture.start({ 'auto.create.topics.enable': 'false' })
    const notCreated = await disabled.call('Metadata', 4, metadataRequest(['a']))
    expect(notCreated.topics[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    expect(disabled.metadata.image.topics.size).toBe(0)
  })

  it('C2: does not apply to requests without topic names', async () => {
    const fixture = await AdminFixture.start()
    await fixture.call('Metadata', 12, metadataRequest(null))
    await fixture.call('Metadata', 12, byId(UNKNOWN_ID))
    expect(fixture.metadata.image.topics.size).toBe(0)
  })

  it('creates a topic once for concurrent requests', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.hold()
    const pending = Array.from({ length: 10 }, () => fixture.call('Metadata', 12, metadataRequest(['a'])))
    await promisesSettled()
    expect(fixture.metadata.image.topics.has('a')).toBe(true)
    pending.push(fixture.call('Metadata', 12, metadataRequest(['a'])))
    await promisesSettled()
    fixture.partitions.release()
    const responses = await Promise.all(pending)
    for (const { topics } of responses) expect(topics[0]!.partitions[0]).toMatchObject({ leaderId: 1 })
    const ids = responses.map(({ topics }) => topics[0]!.topicId)
    expect(new Set(ids)).toEqual(new Set([fixture.metadata.image.topics.get('a')!.id]))
    expect(fixture.changes.filter(({ kind }) => kind === 'topic-created')).toHaveLength(1)
  })

  it('waits longer for an election than for the creation', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.hold()
    const pending = fixture.call('Metadata', 12, metadataRequest(['a']))
    await promisesSettled()
    fixture.environment.advance(2 * AUTO_CREATION_WAIT_MS)
    await promisesSettled()
    fixture.partitions.release()
    expect((await pending).topics).toMatchObject([{ errorCode: 0, partitions: [{ leaderId: 1 }] }])
  })

  it('names a provisional leader if the election is late, and none if it fails', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.hold()
    const pending = fixture.call('Metadata', 12, metadataRequest(['a']))
    await promisesSettled()
    fixture.environment.advance(FIRST_LEADERS_WAIT_MS)
    const provisional = [{ errorCode: 0, partitions: [{ errorCode: 0, leaderId: 1, leaderEpoch: 0 }] }]
    expect((await pending).topics).toMatchObject(provisional)
    fixture.environment.advance(NEW_TOPIC_MS)
    expect((await fixture.call('Metadata', 12, metadataRequest(['a']))).topics).toMatchObject(provisional)
    fixture.environment.advance(FIRST_ELECTION_MS_MAX)
    const partitions = [{ errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE, leaderId: -1 }]
    const outage = await fixture.call('Metadata', 12, metadataRequest(['a']))
    expect(outage.topics).toMatchObject([{ errorCode: 0, partitions }])
    fixture.partitions.release()
    const later = await fixture.call('Metadata', 12, metadataRequest(['a']))
    expect(later.topics[0]!.partitions[0]).toMatchObject({ errorCode: 0, leaderId: 1 })
  })

  it('returns UNKNOWN_TOPIC_OR_PARTITION if the topic cannot be created', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a.b')
    const collides = await fixture.call('Metadata', 12, metadataRequest(['a_b']))
    expect(collides.topics[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    fixture.log.setRejection('unavailable')
    const rejected = await fixture.call('Metadata', 12, metadataRequest(['c']))
    expect(rejected.topics[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    fixture.log.setRejection(null)
    const retried = await fixture.call('Metadata', 12, metadataRequest(['c']))
    expect(retried.topics[0]!.errorCode).toBe(0)
  })

  it('limits the number of topics created per request', async () => {
    const fixture = await AdminFixture.start()
    const names = Array.from({ length: 10_000 }, (_, index) => `t${index}`)
    const { topics } = await fixture.call('Metadata', 12, metadataRequest(names))
    expect(topics).toHaveLength(10_000)
    expect(fixture.metadata.image.topics.size).toBe(AUTO_CREATED_TOPICS_MAX)
    expect(topics.filter(({ errorCode }) => errorCode === 0)).toHaveLength(AUTO_CREATED_TOPICS_MAX)
  })

  it('creates coordinator topics with their own settings, but no other internal topic', async () => {
    const fixture = await AdminFixture.start()
    const names = ['__consumer_offsets', '__transaction_state', '__share_group_state']
    const before = metadataRequest(names, { allowAutoTopicCreation: false })
    const missing = await fixture.call('Metadata', 12, before)
    expect(missing.topics.map(({ isInternal }) => isInternal)).toEqual([true, true, true])
    const { topics } = await fixture.call('Metadata', 12, metadataRequest(names))
    for (const topic of topics.slice(0, 2)) {
      expect(topic).toMatchObject({ errorCode: 0, isInternal: true })
      expect(topic.partitions).toHaveLength(50)
    }
    expect(topics[2]).toMatchObject({ errorCode: ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION })
  })
})

describe('DescribeCluster', () => {
  const request = {
    includeClusterAuthorizedOperations: false,
    endpointType: 1,
    includeFencedBrokers: false,
    includeHostIds: false,
  }

  it('returns the cluster id, controller and brokers at every version (C3, C5)', async () => {
    const fixture = await AdminFixture.start()
    for (let version = 0; version <= 2; version++)
      expect(await fixture.call('DescribeCluster', version, request)).toMatchObject({
        errorCode: 0,
        errorMessage: null,
        clusterId: CLUSTER_ID,
        controllerId: 1,
        brokers: [{ brokerId: 1, host: '127.0.0.1', port: 9092, rack: null, hostId: null, isFenced: false }],
        clusterAuthorizedOperations: OPERATIONS_OMITTED,
      })
    const requestWithOperations = { ...request, includeClusterAuthorizedOperations: true }
    expect(
      (await fixture.call('DescribeCluster', 1, requestWithOperations)).clusterAuthorizedOperations,
    ).toBe(8096)
  })

  it('rejects endpoint types other than broker', async () => {
    const fixture = await AdminFixture.start()
    const code = async (endpointType: number) =>
      (await fixture.call('DescribeCluster', 1, { ...request, endpointType })).errorCode
    expect(await code(2)).toBe(ERROR_CODES.MISMATCHED_ENDPOINT_TYPE)
    expect(await code(3)).toBe(ERROR_CODES.UNSUPPORTED_ENDPOINT_TYPE)
  })
})

describe('DescribeTopicPartitions', () => {
  async function startWithTopics(settings: Record<string, string> = {}): Promise<AdminFixture> {
    const fixture = await AdminFixture.start(settings, new MemoryMachineLog())
    await fixture.create('b', 3)
    await fixture.create('a', 5)
    await fixture.create('c', 2)
    return fixture
  }

  async function readAllPages(fixture: AdminFixture, names: string[], limit: number): Promise<string[]> {
    const seen: string[] = []
    let cursor: { topicName: string; partitionIndex: number } | null = null
    for (let page = 0; page < 50; page++) {
      const topics = names.map((name) => ({ name }))
      const request = { topics, responsePartitionLimit: limit, cursor }
      const response: IncomingResponseOf<'DescribeTopicPartitions'> = await fixture.call(
        'DescribeTopicPartitions',
        0,
        request,
      )
      for (const topic of response.topics)
        for (const partition of topic.partitions) seen.push(`${topic.name}${partition.partitionIndex}`)
      cursor = response.nextCursor
      if (cursor === null) return seen
    }
    throw new Error('pagination did not terminate')
  }

  const allPartitions = ['a0', 'a1', 'a2', 'a3', 'a4', 'b0', 'b1', 'b2', 'c0', 'c1']

  it('returns each partition once and in order for any page size', async () => {
    const fixture = await startWithTopics()
    for (const limit of [-1, 0, 1, 2, 3, 4, 5, 9, 10, 11, 2000])
      for (const names of [[], ['c', 'b', 'a', 'b']])
        expect(await readAllPages(fixture, names, limit)).toEqual(allPartitions)
  })

  it('limits a page to max.request.partition.size.limit', async () => {
    const fixture = await startWithTopics({ 'max.request.partition.size.limit': '4' })
    const response = await fixture.call('DescribeTopicPartitions', 0, {
      topics: [],
      responsePartitionLimit: 2000,
      cursor: null,
    })
    expect(response.topics.flatMap(({ partitions }) => partitions)).toHaveLength(4)
    expect(response.nextCursor).toEqual({ topicName: 'a', partitionIndex: 4 })
  })

  it('returns the leader epoch, and non-null lists for the Java client (C6)', async () => {
    const fixture = await startWithTopics()
    const response = await fixture.call('DescribeTopicPartitions', 0, {
      topics: [{ name: 'c' }, { name: 'nope' }, { name: 'bad name' }],
      responsePartitionLimit: 2000,
      cursor: null,
    })
    expect(response.topics.map(({ name, errorCode }) => [name, errorCode])).toEqual([
      ['bad name', ERROR_CODES.INVALID_TOPIC_EXCEPTION],
      ['c', ERROR_CODES.NONE],
      ['nope', ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
    ])
    expect(response.topics[1]!.partitions[0]).toEqual({
      errorCode: 0,
      partitionIndex: 0,
      leaderId: 1,
      leaderEpoch: 5,
      replicaNodes: [1],
      isrNodes: [1],
      eligibleLeaderReplicas: [],
      lastKnownElr: [],
      offlineReplicas: [],
    })
    expect(response.topics[1]!.topicAuthorizedOperations).toBe(3576)
  })

  it('rejects a cursor outside the requested topics', async () => {
    const fixture = await startWithTopics()
    const sendRequest = (topicName: string, partitionIndex: number) =>
      fixture.call('DescribeTopicPartitions', 0, {
        topics: [{ name: 'a' }, { name: 'c' }],
        responsePartitionLimit: 2000,
        cursor: { topicName, partitionIndex },
      })
    for (const [name, index] of [
      ['a', -1],
      ['b', 0],
    ] as const) {
      const { topics } = await sendRequest(name, index)
      expect(topics.map(({ errorCode }) => errorCode)).toEqual([
        ERROR_CODES.INVALID_REQUEST,
        ERROR_CODES.INVALID_REQUEST,
      ])
    }
    const beyond = await sendRequest('a', 99)
    expect(beyond.topics.map(({ partitions }) => partitions.length)).toEqual([0, 2])
  })
})
