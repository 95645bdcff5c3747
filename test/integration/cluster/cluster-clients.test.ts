import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Uuid, ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import { PlannedChanges } from '../../support/clients/planned-changes.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { uniqueName } from '../../support/data/unique-names.ts'

const { ELECTION_NOT_NEEDED, FENCED_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER, UNKNOWN_LEADER_EPOCH } = ERROR_CODES

const brokers: MemoryBroker[] = []
const clients: WireClient[] = []

/**
 * Starts three brokers in separate racks. The expected responses are those of an equivalent Kafka 4.3
 * cluster.
 */
beforeAll(async () => {
  for (let node = 1; node <= 3; node++) {
    const broker = await MemoryBroker.start({
      'peer.listener': '127.0.0.1:0',
      'broker.rack': `r${node}`,
      'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
      'auto.leader.rebalance.enable': 'false',
      ...(node === 1 ? {} : { 'peer.join': `127.0.0.1:${brokers[0]!.peerPort}` }),
    })
    brokers.push(broker)
  }
  for (const broker of brokers) clients.push(await broker.connect())
})

afterAll(async () => {
  await Promise.all(brokers.map((broker) => broker.stop()))
})

const clientOf = (node: number): WireClient => clients[node - 1]!

async function createTopic(client: WireClient, brokerIds: number[]) {
  const name = uniqueName('clients')
  const assignments = [{ partitionIndex: 0, brokerIds }]
  const { topics } = await client.call('CreateTopics', 7, {
    timeoutMs: 20_000,
    validateOnly: false,
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }],
  })
  expect(topics[0]!.errorCode).toBe(0)
  await elect(client, name)
  return { name, id: topics[0]!.topicId }
}

/** Creates a single-partition topic with replicas on these brokers, led by the first one. */
async function createTopicOn(...brokerIds: number[]) {
  const { name, id } = await createTopic(clientOf(1), brokerIds)
  const { leaderId, leaderEpoch } = await partitionOf(clientOf(brokerIds[0]!), name)
  expect(leaderId).toBe(brokerIds[0])
  return { name, id, epoch: leaderEpoch }
}

/** Like `createTopicOn(2, 1)`, but with an earlier leader, so that the previous epoch is not 0, which is never fenced. */
async function createReelectedTopic() {
  const topic = await createTopicOn(1, 2)
  const changes = new PlannedChanges(clientOf(2), topic.name, (condition) => vi.waitUntil(condition, 60_000))
  await changes.elect([2, 1])
  return { ...topic, epoch: (await partitionOf(clientOf(2), topic.name)).leaderEpoch }
}

async function elect(client: WireClient, topic: string): Promise<number> {
  const topicPartitions = [{ topic, partitions: [0] }]
  const request = { electionType: 0, topicPartitions, timeoutMs: 20_000 }
  const { replicaElectionResults } = await client.call('ElectLeaders', 2, request)
  return replicaElectionResults[0]!.partitionResult[0]!.errorCode
}

/** Returns partition 0 of the topic from the broker's Metadata response. */
async function partitionOf(client: WireClient, name: string) {
  const { topics } = await client.call('Metadata', 9, {
    topics: [{ name, topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  })
  return topics[0]!.partitions[0]!
}

async function produceTo(client: WireClient, version: number, topic: { name: string; id: Uuid }, count = 1) {
  const records = batchOf(Array.from({ length: count }, (_, index) => `${index}`))
  const { responses, nodeEndpoints } = await client.call('Produce', version, {
    transactionalId: null,
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name: topic.name, topicId: topic.id, partitionData: [{ index: 0, records }] }],
  })
  const { errorCode, currentLeader } = responses[0]!.partitionResponses[0]!
  return {
    errorCode,
    currentLeader,
    nodes: nodeEndpoints.map(({ nodeId, port, rack }) => [nodeId, port, rack]),
  }
}

async function fetchFrom(
  client: WireClient,
  version: number,
  topicId: Uuid,
  overrides: Partial<ReturnType<typeof defaultFetchRequestTopicPartition>>,
  rackId = '',
) {
  const partition = { ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1 << 20, ...overrides }
  const { responses, nodeEndpoints } = await client.call('Fetch', version, {
    ...defaultFetchRequest(),
    maxWaitMs: 0,
    minBytes: 1,
    rackId,
    topics: [{ topic: '', topicId, partitions: [partition] }],
  })
  const { errorCode, currentLeader, preferredReadReplica, records, highWatermark } =
    responses[0]!.partitions[0]!
  const nodes = nodeEndpoints.map(({ nodeId }) => nodeId)
  return {
    errorCode,
    currentLeader,
    preferredReadReplica,
    highWatermark,
    nodes,
    bytes: records?.byteLength ?? 0,
  }
}

const NO_LEADER = { leaderId: -1, leaderEpoch: -1 }

describe('clients of a three-broker cluster', () => {
  it('can elect the preferred leader through any broker', async () => {
    const { name } = await createTopicOn(2, 1, 3)
    for (const [index, client] of clients.entries()) {
      const preferred = index + 1
      const replicas = [preferred, ...[1, 2, 3].filter((id) => id !== preferred)]
      await client.call('AlterPartitionReassignments', 0, {
        timeoutMs: 10_000,
        allowReplicationFactorChange: true,
        topics: [{ name, partitions: [{ partitionIndex: 0, replicas }] }],
      })
      expect(await elect(client, name)).toBe(0)
      expect((await partitionOf(client, name)).leaderId).toBe(preferred)
      expect(await elect(client, name)).toBe(ELECTION_NOT_NEEDED)
      const leaders = () =>
        Promise.all(clients.map(async (other) => (await partitionOf(other, name)).leaderId))
      await expect.poll(leaders).toEqual([preferred, preferred, preferred])
    }
  })

  it('C17: get the current leader with errors caused by stale metadata', async () => {
    const topic = await createReelectedTopic()
    const leader = { leaderId: 2, leaderEpoch: topic.epoch }
    const rejected = { errorCode: NOT_LEADER_OR_FOLLOWER }
    for (const node of [1, 3]) {
      const nodes = [[2, brokers[1]!.port, 'r2']]
      await expect
        .poll(() => produceTo(clientOf(node), 10, topic))
        .toEqual({ ...rejected, currentLeader: leader, nodes })
      expect(await produceTo(clientOf(node), 9, topic)).toEqual({
        ...rejected,
        currentLeader: NO_LEADER,
        nodes: [],
      })
      const hinted = { ...rejected, currentLeader: leader, nodes: [2], bytes: 0 }
      expect(await fetchFrom(clientOf(node), 16, topic.id, {})).toMatchObject(hinted)
    }
    const outdated = { currentLeaderEpoch: topic.epoch - 1 }
    const fenced = { errorCode: FENCED_LEADER_EPOCH, currentLeader: leader, nodes: [2] }
    expect(await fetchFrom(clientOf(2), 16, topic.id, outdated)).toMatchObject(fenced)
    expect(await fetchFrom(clientOf(2), 15, topic.id, outdated)).toMatchObject({
      ...fenced,
      currentLeader: NO_LEADER,
      nodes: [],
    })
    const early = { errorCode: UNKNOWN_LEADER_EPOCH, currentLeader: NO_LEADER, nodes: [] }
    expect(await fetchFrom(clientOf(2), 16, topic.id, { currentLeaderEpoch: topic.epoch + 1 })).toMatchObject(
      early,
    )
  })

  it('fetch committed records from the replica in their rack', async () => {
    const topic = await createReelectedTopic()
    expect((await produceTo(clientOf(2), 12, topic, 10)).errorCode).toBe(0)
    const preferredFor = async (rack: string, fetchOffset = 0, version = 17) => {
      const { preferredReadReplica, bytes, errorCode } = await fetchFrom(
        clientOf(2),
        version,
        topic.id,
        { fetchOffset },
        rack,
      )
      return [errorCode, preferredReadReplica, bytes > 0]
    }
    await expect.poll(() => preferredFor('r1')).toEqual([0, 1, false])
    expect(await preferredFor('r1', 10)).toEqual([0, 1, false])
    expect(await preferredFor('r1', 11)).toEqual([ERROR_CODES.OFFSET_OUT_OF_RANGE, -1, false])
    for (const rack of ['', 'r2', 'r3', 'r9']) expect(await preferredFor(rack)).toEqual([0, -1, true])
    const follower = (fetchOffset: number, currentLeaderEpoch = topic.epoch) =>
      fetchFrom(clientOf(1), 17, topic.id, { fetchOffset, currentLeaderEpoch }, 'r1')
    await expect.poll(() => follower(0)).toMatchObject({ errorCode: 0, highWatermark: 10 })
    expect((await follower(0)).bytes).toBeGreaterThan(0)
    expect(await follower(10)).toMatchObject({ errorCode: 0, bytes: 0, highWatermark: 10 })
    expect((await follower(11)).errorCode).toBe(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    expect((await follower(-1)).errorCode).toBe(ERROR_CODES.OFFSET_OUT_OF_RANGE)
    expect(await follower(0, topic.epoch - 1)).toMatchObject({ errorCode: FENCED_LEADER_EPOCH, nodes: [2] })
    expect((await follower(0, topic.epoch + 1)).errorCode).toBe(UNKNOWN_LEADER_EPOCH)
  })

  it('long-poll a follower until records are committed', async () => {
    const topic = await createTopicOn(2, 1)
    const waiting = fetchOne(clientOf(1), topic.name, {}, { version: 12, rackId: 'r1', maxWaitMs: 20_000 })
    await produceTo(clientOf(2), 12, topic)
    const { errorCode, highWatermark, records } = await waiting
    expect([errorCode, highWatermark, (records?.byteLength ?? 0) > 0]).toEqual([0, 1, true])
  })

  it('inspect a follower with replica ID -2 and with DescribeProducers', async () => {
    const topic = await createTopicOn(2, 1)
    const { name } = topic
    expect((await produceTo(clientOf(2), 12, topic, 3)).errorCode).toBe(0)
    await expect
      .poll(() => fetchOne(clientOf(1), name, {}, { version: 4, replicaId: -2 }))
      .toMatchObject({ errorCode: 0, highWatermark: 3 })
    const listed = await clientOf(1).call('ListOffsets', 7, {
      replicaId: -2,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }],
    })
    expect(listed.topics[0]!.partitions).toMatchObject([{ errorCode: 0, offset: 3 }])
    const producers = await clientOf(1).call('DescribeProducers', 0, {
      topics: [{ name, partitionIndexes: [0] }],
    })
    expect(producers.topics[0]!.partitions).toMatchObject([{ errorCode: 0 }])
  })

  it('must query offsets on the leader, and epoch errors take precedence over NOT_LEADER_OR_FOLLOWER', async () => {
    const { name, epoch } = await createReelectedTopic()
    for (const timestamp of [-1, -2, 0])
      expect((await offsetAt(clientOf(1), name, timestamp)).errorCode).toBe(NOT_LEADER_OR_FOLLOWER)
    const endOf = async (node: number, currentLeaderEpoch: number) => {
      const partitions = [{ partition: 0, currentLeaderEpoch, leaderEpoch: epoch }]
      const request = { replicaId: -1, topics: [{ topic: name, partitions }] }
      return (await clientOf(node).call('OffsetForLeaderEpoch', 4, request)).topics[0]!.partitions[0]!
        .errorCode
    }
    for (const node of [1, 2]) {
      expect(await endOf(node, epoch - 1)).toBe(FENCED_LEADER_EPOCH)
      expect(await endOf(node, epoch + 1)).toBe(UNKNOWN_LEADER_EPOCH)
      expect(await endOf(node, epoch)).toBe(node === 2 ? 0 : NOT_LEADER_OR_FOLLOWER)
    }
  })

  it('get the state of the metadata quorum from any broker', async () => {
    const describeQuorum = async (client: WireClient) => {
      const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
      const response = await client.call('DescribeQuorum', 2, { topics })
      const { currentVoters, observers, leaderId, highWatermark } = response.topics[0]!.partitions[0]!
      const directories = new Set(currentVoters.map(({ replicaDirectoryId }) => replicaDirectoryId))
      expect(directories.size).toBe(currentVoters.length)
      return {
        leaderId,
        voters: currentVoters.map(({ replicaId }) => replicaId).sort(),
        areUpToDate: currentVoters.every(
          ({ logEndOffset, lastCaughtUpTimestamp }) =>
            logEndOffset >= highWatermark && Math.abs(Date.now() - lastCaughtUpTimestamp) < 60_000,
        ),
        observers: observers.length,
        ports: response.nodes.map(({ listeners }) => listeners[0]!.port),
      }
    }
    const ports = brokers.map(({ port }) => port)
    const expected = { leaderId: 1, voters: [1, 2, 3], areUpToDate: true, observers: 0, ports }
    for (const client of clients)
      await expect.poll(() => describeQuorum(client), { timeout: 5000 }).toEqual(expected)
    // Versions before KIP-853 have no directory IDs.
    const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
    for (const version of [0, 1]) {
      const response = await clients[0]!.call('DescribeQuorum', version, { topics })
      expect(
        response.topics[0]!.partitions[0]!.currentVoters.map(({ replicaId }) => replicaId).sort(),
      ).toEqual([1, 2, 3])
    }
  })
})

it('C17: a partition without a leader has no leader hint', async () => {
  const settings = { 'peer.listener': '127.0.0.1:0' }
  const first = await MemoryBroker.start(settings)
  onTestFinished(() => first.stop())
  const second = await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` })
  const client = await first.connect()
  const topic = await createTopic(client, [1, 2]).finally(() => second.stop())
  const hint = async () => (await fetchFrom(client, 16, topic.id, { currentLeaderEpoch: 0 })).currentLeader
  await expect.poll(hint, { timeout: 30_000 }).toMatchObject({ leaderId: -1 })
  expect(await hint()).toEqual(NO_LEADER)
})
