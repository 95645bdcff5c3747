import { describe, expect, it } from 'vitest'
import { AdminFixture, createTopicsRequest } from '../../../../test/support/fixtures/admin-fixture.ts'
import { directoryOf } from '../../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { settled } from '../../../../test/support/runtime/wait.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'

/**
 * Starts a cluster in which broker 1 serves the requests. Each other broker has its own rack and port 9000 +
 * id.
 */
async function clusterOf(brokerCount: number): Promise<AdminFixture> {
  const fixture = await AdminFixture.start()
  for (let id = 2; id <= brokerCount; id++) await register(fixture, id)
  return fixture
}

import { SUPPORTED_FEATURE_RANGES } from '../../metadata/features.ts'

const register = (fixture: AdminFixture, brokerId: number) =>
  fixture.metadata.submit({
    kind: 'register-broker',
    brokerId,
    directoryId: directoryOf(`disk ${brokerId}`),
    incarnation: directoryOf('run'),
    rack: `r${brokerId}`,
    hostId: `host-${brokerId}`,
    endpoints: [{ listener: 'PLAINTEXT', host: 'h', port: 9000 + brokerId }],
    peerAddress: null,
    features: SUPPORTED_FEATURE_RANGES,
  })

const epochOf = (fixture: AdminFixture, brokerId: number): number =>
  fixture.metadata.image.brokers.get(brokerId)!.epoch

const fence = (fixture: AdminFixture, brokerId: number) =>
  fixture.metadata.submit({ kind: 'fence-broker', brokerId, brokerEpoch: epochOf(fixture, brokerId) })

const partitionOf = (fixture: AdminFixture, name: string) =>
  fixture.metadata.image.topics.get(name)!.partitions[0]!

/** Reports, as the partition leader, that the target replicas are the voters and in sync. */
function report(fixture: AdminFixture, name: string, brokerId: number, leaderEpoch: number, index = 0) {
  const { id, partitions } = fixture.metadata.image.topics.get(name)!
  const { replicaIds: voters, replicas: isr } = partitions[index]!
  const partition = { topicId: id, partition: index, leaderEpoch, minor: 0, voters, isr }
  const brokerEpoch = epochOf(fixture, brokerId)
  return fixture.metadata.submit({
    kind: 'report-partitions',
    brokerId,
    brokerEpoch,
    partitions: [partition],
  })
}

/** Creates a single-partition topic on the given brokers. The last broker leads it in epoch 9. */
async function createTopic(fixture: AdminFixture, name: string, ...brokerIds: number[]) {
  const assignments = [{ partitionIndex: 0, brokerIds }]
  const creating = fixture.call(
    'CreateTopics',
    7,
    createTopicsRequest([{ name, numPartitions: -1, replicationFactor: -1, assignments }]),
  )
  while (!fixture.metadata.image.topics.has(name)) await Promise.resolve()
  await report(fixture, name, brokerIds.at(-1)!, 9)
  return (await creating).topics[0]!
}

const metadataRequest = (...topics: { name: string; topicId: Uuid }[]) => ({
  topics,
  allowAutoTopicCreation: false,
  includeClusterAuthorizedOperations: false,
  includeTopicAuthorizedOperations: false,
})

async function describePartition(fixture: AdminFixture, name: string) {
  const { topics: metadataTopics } = await fixture.call(
    'Metadata',
    9,
    metadataRequest({ name, topicId: ZERO_UUID }),
  )
  const limits = { responsePartitionLimit: 10, cursor: null }
  const description = await fixture.call('DescribeTopicPartitions', 0, { topics: [{ name }], ...limits })
  const { eligibleLeaderReplicas, lastKnownElr, errorCode, ...sharedFields } =
    description.topics[0]!.partitions[0]!
  expect([errorCode, eligibleLeaderReplicas, lastKnownElr]).toEqual([0, [], []])
  expect(metadataTopics[0]!.partitions[0]).toMatchObject(sharedFields)
  return metadataTopics[0]!.partitions[0]!
}

describe('admin APIs in a multi-broker cluster', () => {
  it('CreateTopics responds once the leaders are known', async () => {
    const fixture = await clusterOf(3)
    expect(await createTopic(fixture, 'a', 1, 2, 3)).toMatchObject({ errorCode: 0, replicationFactor: 3 })
    expect(await describePartition(fixture, 'a')).toMatchObject({
      errorCode: 0,
      leaderId: 3,
      leaderEpoch: 9,
      replicaNodes: [1, 2, 3],
      isrNodes: [1, 2, 3],
      offlineReplicas: [],
    })
  })

  it('automatic creation waits until a sole replica on another broker serves', async () => {
    const fixture = await AdminFixture.start({ 'default.replication.factor': '1', 'num.partitions': '2' })
    await register(fixture, 2)
    const request = metadataRequest({ name: 'a', topicId: ZERO_UUID })
    const creating = fixture.call('Metadata', 9, { ...request, allowAutoTopicCreation: true })
    expect(await Promise.race([creating, settled()])).toBeUndefined()
    await report(fixture, 'a', 2, 0, partitionOf(fixture, 'a').leader === 2 ? 0 : 1)
    expect((await creating).topics).toMatchObject([{ errorCode: 0 }])
  })

  it.each([
    [false, null],
    [true, 'host-2'],
  ])(
    'DescribeCluster sends the private tag of a host only on request: %s',
    async (includeHostIds, hostId) => {
      const fixture = await clusterOf(2)
      const { brokers } = await fixture.call('DescribeCluster', 2, {
        includeClusterAuthorizedOperations: false,
        endpointType: 1,
        includeFencedBrokers: false,
        includeHostIds,
      })
      expect(brokers[1]).toMatchObject({ brokerId: 2, hostId })
    },
  )

  it('CreateTopics times out if no leader is elected', async () => {
    const fixture = await clusterOf(3)
    const requested = createTopicsRequest([{ name: 'a', replicationFactor: 3 }], { timeoutMs: 500 })
    const creating = fixture.call('CreateTopics', 7, requested)
    while (!fixture.metadata.image.topics.has('a')) await Promise.resolve()
    for (let turn = 0; turn < 20; turn++) await Promise.resolve()
    fixture.environment.advance(500)
    expect((await creating).topics[0]!.errorCode).toBe(ERROR_CODES.REQUEST_TIMED_OUT)
  })

  it('a fenced broker is omitted from brokers, leaders and ISRs, and its replicas are offline', async () => {
    const fixture = await clusterOf(3)
    await createTopic(fixture, 'a', 2, 3)
    await fence(fixture, 3)
    const { brokers } = await fixture.call('Metadata', 9, metadataRequest())
    expect(brokers.map(({ nodeId, port, rack }) => [nodeId, port, rack])).toEqual([
      [1, 9092, null],
      [2, 9002, 'r2'],
    ])
    expect(await describePartition(fixture, 'a')).toMatchObject({
      errorCode: ERROR_CODES.LEADER_NOT_AVAILABLE,
      leaderId: -1,
      isrNodes: [2],
      offlineReplicas: [3],
    })
    const baseRequest = { includeClusterAuthorizedOperations: false, endpointType: 1 }
    const listBrokers = async (includeFencedBrokers: boolean) =>
      (
        await fixture.call('DescribeCluster', 2, {
          ...baseRequest,
          includeFencedBrokers,
          includeHostIds: false,
        })
      ).brokers.map((broker) => [broker.brokerId, broker.isFenced])
    expect(await listBrokers(false)).toEqual([
      [1, false],
      [2, false],
    ])
    expect(await listBrokers(true)).toEqual([
      [1, false],
      [2, false],
      [3, true],
    ])
  })

  it('a reassignment is listed until it completes or is cancelled', async () => {
    const fixture = await clusterOf(4)
    await createTopic(fixture, 'a', 2, 3)
    const reassign = async (replicas: number[] | null, allowReplicationFactorChange = true) => {
      const topics = [{ name: 'a', partitions: [{ partitionIndex: 0, replicas }] }]
      const request = { timeoutMs: 1000, allowReplicationFactorChange, topics }
      const response = await fixture.call('AlterPartitionReassignments', 1, request)
      return response.responses[0]!.partitions[0]!.errorCode
    }
    const listReassignments = async (topics: { name: string; partitionIndexes: number[] }[] | null) =>
      (await fixture.call('ListPartitionReassignments', 0, { timeoutMs: 1000, topics })).topics
    expect(await reassign([4], false)).toBe(ERROR_CODES.INVALID_REPLICATION_FACTOR)
    expect(await reassign([4, 2])).toBe(0)
    const partitions = [
      { partitionIndex: 0, replicas: [4, 2, 3], addingReplicas: [4], removingReplicas: [3] },
    ]
    expect(await listReassignments(null)).toEqual([{ name: 'a', partitions }])
    expect(await listReassignments([{ name: 'a', partitionIndexes: [0, 0, 7] }])).toEqual([
      { name: 'a', partitions },
    ])
    expect(await listReassignments([{ name: 'b', partitionIndexes: [0] }])).toEqual([])
    expect((await describePartition(fixture, 'a')).replicaNodes).toEqual([4, 2, 3])
    expect(await reassign(null)).toBe(0)
    expect([await listReassignments(null), partitionOf(fixture, 'a').replicas]).toEqual([[], [2, 3]])
    expect(await reassign(null)).toBe(ERROR_CODES.NO_REASSIGNMENT_IN_PROGRESS)
    await reassign([4, 2])
    await report(fixture, 'a', 2, 10)
    expect([await listReassignments(null), partitionOf(fixture, 'a').replicas]).toEqual([[], [4, 2]])
  })

  it('ElectLeaders elects the preferred replica if it is available', async () => {
    const fixture = await clusterOf(3)
    await createTopic(fixture, 'a', 2, 3)
    await createTopic(fixture, 'lost', 1, 2)
    const elect = async (electionType: number, timeoutMs = 1000, topic = 'a') => {
      const topicPartitions = [{ topic, partitions: [0] }]
      const request = { electionType, topicPartitions, timeoutMs }
      const response = await fixture.call('ElectLeaders', 2, request)
      return [response.errorCode, response.replicaElectionResults[0]!.partitionResult[0]!.errorCode]
    }
    expect(await elect(0)).toEqual([0, 0])
    expect(fixture.elections.requested).toEqual([0])
    fixture.elections.failure = 'late'
    expect(await elect(0)).toEqual([0, ERROR_CODES.REQUEST_TIMED_OUT])
    fixture.elections.failure = 'unavailable'
    expect(await elect(0)).toEqual([0, ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE])
    expect(await elect(0, 0)).toEqual([ERROR_CODES.REQUEST_TIMED_OUT, ERROR_CODES.REQUEST_TIMED_OUT])
    expect(await elect(1)).toEqual([0, ERROR_CODES.ELECTION_NOT_NEEDED])
    expect(fixture.elections.requested).toEqual([0, 0, 0])
    await fence(fixture, 2)
    expect(await elect(0)).toEqual([0, ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE])
    // The preferred replica is online, but the partition has no quorum.
    fixture.partitions.isBroken = true
    expect(await elect(0, 1000, 'lost')).toEqual([0, ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE])
    await fence(fixture, 3)
    expect(await elect(1)).toEqual([0, ERROR_CODES.ELIGIBLE_LEADERS_NOT_AVAILABLE])
    expect(fixture.elections.requested).toEqual([0, 0, 0])
  })

  it('topics can be created with a fenced broker if enough replicas are online', async () => {
    const fixture = await clusterOf(3)
    await fence(fixture, 3)
    const validate = async (topic: object) => {
      const request = createTopicsRequest([{ name: 'b', ...topic }], { validateOnly: true })
      const { errorCode, replicationFactor } = (await fixture.call('CreateTopics', 7, request)).topics[0]!
      return errorCode === 0 ? replicationFactor : errorCode
    }
    const assignedTo = (...brokerIds: number[]) => ({
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ partitionIndex: 0, brokerIds }],
    })
    expect(await validate({ replicationFactor: 3 })).toBe(3)
    expect(await validate({ replicationFactor: 4 })).toBe(ERROR_CODES.INVALID_REPLICATION_FACTOR)
    expect(await validate(assignedTo(1, 3))).toBe(2)
    expect(await validate(assignedTo(3))).toBe(ERROR_CODES.INVALID_REPLICA_ASSIGNMENT)
    await fence(fixture, 2)
    expect(await validate({ replicationFactor: 3 })).toBe(ERROR_CODES.INVALID_REPLICATION_FACTOR)
  })

  it('a broker can be unregistered only after it is fenced', async () => {
    const fixture = await clusterOf(2)
    const unregister = async () => (await fixture.call('UnregisterBroker', 0, { brokerId: 2 })).errorCode
    expect(await unregister()).toBe(ERROR_CODES.INVALID_REQUEST)
    await fence(fixture, 2)
    expect(await unregister()).toBe(0)
    expect(await unregister()).toBe(ERROR_CODES.BROKER_ID_NOT_REGISTERED)
  })
})
