import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Uuid, ZERO_UUID } from '../../src/base/uuid.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../src/protocol/generated/produce-fetch.ts'
import { batchOf, fetchOne, offsetAt } from '../support/data-requests.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { uniqueName } from '../support/names.ts'
import type { WireClient } from '../support/wire-client.ts'

const { ELECTION_NOT_NEEDED, FENCED_LEADER_EPOCH, NOT_LEADER_OR_FOLLOWER, UNKNOWN_LEADER_EPOCH } = ERROR_CODES

const brokers: MemoryBroker[] = []
const clients: WireClient[] = []

/** Three brokers, each in a rack of its own. What is expected of them is what a Kafka 4.3 of three such brokers answers. */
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
}, 20_000)

afterAll(async () => {
  await Promise.all(brokers.map((broker) => broker.stop()))
})

const at = (node: number): WireClient => clients[node - 1]!

/** A topic of one partition with replicas on these brokers, the first of which leads it. */
async function topicOn(...brokerIds: number[]) {
  const name = uniqueName('clients')
  const assignments = [{ partitionIndex: 0, brokerIds }]
  const { topics } = await at(1).call('CreateTopics', 7, {
    timeoutMs: 20_000,
    validateOnly: false,
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }],
  })
  expect(topics[0]!.errorCode).toBe(0)
  await elect(at(1), name)
  const { leaderId, leaderEpoch } = await partitionOf(at(brokerIds[0]!), name)
  expect(leaderId).toBe(brokerIds[0])
  return { name, id: topics[0]!.topicId, epoch: leaderEpoch }
}

async function elect(client: WireClient, topic: string): Promise<number> {
  const topicPartitions = [{ topic, partitions: [0] }]
  const request = { electionType: 0, topicPartitions, timeoutMs: 20_000 }
  const { replicaElectionResults } = await client.call('ElectLeaders', 2, request)
  return replicaElectionResults[0]!.partitionResult[0]!.errorCode
}

/** The topic's partition as a broker tells of it. */
async function partitionOf(client: WireClient, name: string) {
  const { topics } = await client.call('Metadata', 9, {
    topics: [{ name, topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  })
  return topics[0]!.partitions[0]!
}

async function produced(client: WireClient, version: number, topic: { name: string; id: Uuid }, count = 1) {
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

async function fetched(
  client: WireClient,
  version: number,
  topicId: Uuid,
  asked: Partial<ReturnType<typeof defaultFetchRequestTopicPartition>>,
  rackId = '',
) {
  const partition = { ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1 << 20, ...asked }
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

const NOBODY = { leaderId: -1, leaderEpoch: -1 }

describe('clients of three brokers', () => {
  it('have a partition led by its preferred replica, whoever they ask', async () => {
    const { name } = await topicOn(2, 1, 3)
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
  }, 20_000)

  it('C17: are told who leads when they do not know', async () => {
    const topic = await topicOn(2, 1)
    const leader = { leaderId: 2, leaderEpoch: topic.epoch }
    const refused = { errorCode: NOT_LEADER_OR_FOLLOWER }
    for (const node of [1, 3]) {
      const nodes = [[2, brokers[1]!.port, 'r2']]
      await expect
        .poll(() => produced(at(node), 10, topic))
        .toEqual({ ...refused, currentLeader: leader, nodes })
      expect(await produced(at(node), 9, topic)).toEqual({ ...refused, currentLeader: NOBODY, nodes: [] })
      const hinted = { ...refused, currentLeader: leader, nodes: [2], bytes: 0 }
      expect(await fetched(at(node), 16, topic.id, {})).toMatchObject(hinted)
    }
    const outdated = { currentLeaderEpoch: topic.epoch - 1 }
    const fenced = { errorCode: FENCED_LEADER_EPOCH, currentLeader: leader, nodes: [2] }
    expect(await fetched(at(2), 16, topic.id, outdated)).toMatchObject(fenced)
    expect(await fetched(at(2), 15, topic.id, outdated)).toMatchObject({
      ...fenced,
      currentLeader: NOBODY,
      nodes: [],
    })
    const early = { errorCode: UNKNOWN_LEADER_EPOCH, currentLeader: NOBODY, nodes: [] }
    expect(await fetched(at(2), 16, topic.id, { currentLeaderEpoch: topic.epoch + 1 })).toMatchObject(early)
  })

  it('read from the replica in their rack, up to what is committed', async () => {
    const topic = await topicOn(2, 1)
    expect((await produced(at(2), 12, topic, 10)).errorCode).toBe(0)
    const preferredFor = async (rack: string, fetchOffset = 0, version = 17) => {
      const { preferredReadReplica, bytes, errorCode } = await fetched(
        at(2),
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
      fetched(at(1), 17, topic.id, { fetchOffset, currentLeaderEpoch }, 'r1')
    await expect.poll(() => follower(0)).toMatchObject({ errorCode: 0, highWatermark: 10 })
    expect((await follower(0)).bytes).toBeGreaterThan(0)
    expect(await follower(10)).toMatchObject({ errorCode: 0, bytes: 0, highWatermark: 10 })
    expect((await follower(11)).errorCode).toBe(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    expect((await follower(-1)).errorCode).toBe(ERROR_CODES.OFFSET_OUT_OF_RANGE)
    expect(await follower(0, topic.epoch - 1)).toMatchObject({ errorCode: FENCED_LEADER_EPOCH, nodes: [2] })
    expect((await follower(0, topic.epoch + 1)).errorCode).toBe(UNKNOWN_LEADER_EPOCH)
  })

  it('wait at a follower for what is not committed yet', async () => {
    const topic = await topicOn(2, 1)
    const waiting = fetchOne(at(1), topic.name, {}, { version: 12, rackId: 'r1', maxWaitMs: 20_000 })
    await produced(at(2), 12, topic)
    const { errorCode, highWatermark, records } = await waiting
    expect([errorCode, highWatermark, (records?.byteLength ?? 0) > 0]).toEqual([0, 1, true])
  })

  it('inspect a follower with replica ID -2 and with DescribeProducers', async () => {
    const topic = await topicOn(2, 1)
    const { name } = topic
    expect((await produced(at(2), 12, topic, 3)).errorCode).toBe(0)
    await expect
      .poll(() => fetchOne(at(1), name, {}, { version: 4, replicaId: -2 }))
      .toMatchObject({ errorCode: 0, highWatermark: 3 })
    const listed = await at(1).call('ListOffsets', 7, {
      replicaId: -2,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }],
    })
    expect(listed.topics[0]!.partitions).toMatchObject([{ errorCode: 0, offset: 3 }])
    const producers = await at(1).call('DescribeProducers', 0, { topics: [{ name, partitionIndexes: [0] }] })
    expect(producers.topics[0]!.partitions).toMatchObject([{ errorCode: 0 }])
  })

  it('ask the leader for offsets: an epoch that is over counts before that', async () => {
    const { name, epoch } = await topicOn(2, 1)
    for (const timestamp of [-1, -2, 0])
      expect((await offsetAt(at(1), name, timestamp)).errorCode).toBe(NOT_LEADER_OR_FOLLOWER)
    const endOf = async (node: number, currentLeaderEpoch: number) => {
      const partitions = [{ partition: 0, currentLeaderEpoch, leaderEpoch: epoch }]
      const request = { replicaId: -1, topics: [{ topic: name, partitions }] }
      return (await at(node).call('OffsetForLeaderEpoch', 4, request)).topics[0]!.partitions[0]!.errorCode
    }
    for (const node of [1, 2]) {
      expect(await endOf(node, epoch - 1)).toBe(FENCED_LEADER_EPOCH)
      expect(await endOf(node, epoch + 1)).toBe(UNKNOWN_LEADER_EPOCH)
      expect(await endOf(node, epoch)).toBe(node === 2 ? 0 : NOT_LEADER_OR_FOLLOWER)
    }
  })

  it('hear from each of them how far the copies of the metadata are', async () => {
    const describedBy = async (client: WireClient) => {
      const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
      const answer = await client.call('DescribeQuorum', 2, { topics })
      const { currentVoters, observers, leaderId, highWatermark } = answer.topics[0]!.partitions[0]!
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
        ports: answer.nodes.map(({ listeners }) => listeners[0]!.port),
      }
    }
    const ports = brokers.map(({ port }) => port)
    const expected = { leaderId: 1, voters: [1, 2, 3], areUpToDate: true, observers: 0, ports }
    for (const client of clients)
      await expect.poll(() => describedBy(client), { timeout: 5000 }).toEqual(expected)
    // Clients of before KIP-853 are told of no directories.
    const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
    for (const version of [0, 1]) {
      const answer = await clients[0]!.call('DescribeQuorum', version, { topics })
      expect(answer.topics[0]!.partitions[0]!.currentVoters.map(({ replicaId }) => replicaId).sort()).toEqual(
        [1, 2, 3],
      )
    }
  })
})
