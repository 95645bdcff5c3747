import { describe, expect, it, onTestFinished } from 'vitest'
import type { FakeHandlers } from '../../test/support/fakes/fake-broker.ts'
import { HANG_UP, NO_RESPONSE } from '../../test/support/fakes/fake-broker.ts'
import { FakeCluster, type Leaders } from '../../test/support/fakes/fake-cluster.ts'
import { advanceUntilSettled } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import {
  defaultFindCoordinatorResponse,
  defaultHeartbeatRequest,
  defaultHeartbeatResponse,
  defaultJoinGroupRequest,
} from '../protocol/generated/groups.ts'
import { defaultMetadataRequest } from '../protocol/generated/metadata.ts'
import {
  defaultListOffsetsResponse,
  defaultListOffsetsResponseTopicPartition,
} from '../protocol/generated/produce-fetch.ts'
import {
  defaultDeleteTopicsResponse,
  defaultDeleteTopicsResponseResponse,
} from '../protocol/generated/topics.ts'
import { deleteTopic } from './admin/topic-admin.ts'
import { ConnectionError, KafkaError } from './client-error.ts'
import { Cluster } from './cluster.ts'
import { resolveOffsets } from './consume/offset-lookup.ts'
import { partitionKey } from './topic-partition.ts'

async function open(count: number, leaders: Leaders, handlers: FakeHandlers = {}) {
  const environment = new ManualEnvironment()
  const fake = await FakeCluster.listen(count, leaders, handlers)
  onTestFinished(() => fake.close())
  const cluster = await Cluster.open({ bootstrap: fake.bootstrap, environment, requestTimeoutMs: 5_000 })
  onTestFinished(() => cluster.close())
  const settle = <T>(promise: Promise<T>): Promise<T> => advanceUntilSettled(environment, promise)
  return { environment, fake, cluster, settle }
}

const deleted = () => ({
  ...defaultDeleteTopicsResponse(),
  responses: [{ ...defaultDeleteTopicsResponseResponse(), name: 't' }],
})

describe('cluster client', () => {
  it('connects through the first reachable bootstrap address', async () => {
    const fake = await FakeCluster.listen(1, {})
    onTestFinished(() => fake.close())
    const bootstrap = [{ host: '127.0.0.1', port: 1 }, ...fake.bootstrap]
    const cluster = await Cluster.open({ bootstrap, environment: new ManualEnvironment() })
    onTestFinished(() => cluster.close())
  })

  it('tries the next bootstrap address if the handshake hangs', async () => {
    const hung = await FakeCluster.listen(1, {}, { ApiVersions: () => NO_RESPONSE })
    const fake = await FakeCluster.listen(1, {})
    onTestFinished(() => hung.close())
    onTestFinished(() => fake.close())
    const environment = new ManualEnvironment()
    const startedMs = environment.monotonicMs()
    const opening = Cluster.open({ bootstrap: [...hung.bootstrap, ...fake.bootstrap], environment })
    const cluster = await advanceUntilSettled(environment, opening)
    onTestFinished(() => cluster.close())
    expect(environment.monotonicMs() - startedMs).toBeLessThan(5000)
  })

  it('fails to open if no address is reachable', async () => {
    const opening = Cluster.open({
      bootstrap: [{ host: '127.0.0.1', port: 1 }],
      environment: new ManualEnvironment(),
    })
    await expect(opening).rejects.toBeInstanceOf(ConnectionError)
  })

  it('C1: requests no topics in the initial Metadata request', async () => {
    const { fake } = await open(1, { t: [1] })
    expect(fake.broker(1).requestsOf('Metadata')[0]).toMatchObject({
      topics: [],
      allowAutoTopicCreation: false,
    })
  })

  it('coalesces concurrent metadata lookups and caches the result until invalidated', async () => {
    const { fake, cluster } = await open(2, { t: [2, 1] })
    const leaders = await Promise.all([0, 1, 0, 1].map((partition) => cluster.leader('t', partition)))
    expect(leaders).toEqual([2, 1, 2, 1])
    fake.leaders = { t: [1, 1] }
    expect(await cluster.leader('t', 0)).toBe(2)
    cluster.invalidateTopic('t')
    expect(await cluster.leader('t', 0)).toBe(1)
    const requests = fake.brokers
      .flatMap((broker) => broker.requestsOf('Metadata'))
      .filter(({ topics }) => topics?.length === 1)
    expect(requests).toHaveLength(2)
  })

  it('fails for an unknown topic, an unknown partition or a missing leader', async () => {
    const { cluster } = await open(1, { t: [1, -1] })
    await expect(cluster.leader('t', 1)).rejects.toMatchObject({ name: 'LEADER_NOT_AVAILABLE' })
    await expect(cluster.leader('t', 2)).rejects.toMatchObject({ name: 'UNKNOWN_TOPIC_OR_PARTITION' })
    await expect(cluster.leader('nosuch', 0)).rejects.toMatchObject({ name: 'UNKNOWN_TOPIC_OR_PARTITION' })
  })

  it('retries with fresh metadata after a retriable error', async () => {
    const { fake, cluster, settle } = await open(2, { t: [1] })
    const requests: number[] = []
    const result = await settle(
      cluster.withRetries({ topics: ['t'] }, async () => {
        const nodeId = await cluster.leader('t', 0)
        requests.push(nodeId)
        fake.leaders = { t: [2] }
        if (nodeId === 1) throw new KafkaError(ERROR_CODES.NOT_LEADER_OR_FOLLOWER, 'write')
        return 'done'
      }),
    )
    expect(result).toBe('done')
    expect(requests).toEqual([1, 2])
  })

  it('requests metadata from another broker when one keeps returning a stale leader', async () => {
    const { fake, cluster, settle } = await open(3, { t: [-1] })
    const stale = fake.metadata({ ...defaultMetadataRequest(), topics: null })
    fake.broker(1).handlers = { Metadata: () => stale }
    fake.leaders = { t: [3] }
    const leader = await settle(cluster.withRetries({ topics: ['t'] }, () => cluster.leader('t', 0)))
    expect(leader).toBe(3)
  })

  it('sends the next change to another broker after the controller has timed out', async () => {
    const { fake, cluster, settle } = await open(2, {}, { DeleteTopics: deleted })
    fake.broker(1).handlers = { DeleteTopics: () => NO_RESPONSE }
    await expect(settle(deleteTopic(cluster, 't'))).rejects.toThrow('may or may not have been applied')
    await expect(settle(deleteTopic(cluster, 't'))).resolves.toBeUndefined()
  })

  it('retries a change that was not sent because the handshake with the controller timed out', async () => {
    const { fake, cluster, settle } = await open(2, {}, { DeleteTopics: deleted })
    fake.broker(1).handlers = { ApiVersions: () => NO_RESPONSE }
    await expect(settle(deleteTopic(cluster, 't'))).resolves.toBeUndefined()
  })

  it('reconnects after a connection closes', async () => {
    const { fake, cluster, settle } = await open(1, {}, { Heartbeat: () => defaultHeartbeatResponse() })
    const heartbeat = (): Promise<unknown> =>
      cluster.withRetries({}, () => cluster.sendToNode(1, 'Heartbeat', defaultHeartbeatRequest()))
    await settle(heartbeat())
    fake.broker(1).dropConnections()
    await settle(heartbeat())
    expect(
      new Set(
        fake
          .broker(1)
          .received.filter(({ api }) => api === 'Heartbeat')
          .map(({ connection }) => connection),
      ).size,
    ).toBe(2)
  })

  it('uses one connection per channel, so that a long poll does not block other requests', async () => {
    const { fake, cluster } = await open(
      1,
      {},
      { Heartbeat: () => defaultHeartbeatResponse(), JoinGroup: () => NO_RESPONSE },
    )
    cluster
      .sendToNode(
        1,
        'JoinGroup',
        { ...defaultJoinGroupRequest(), protocolType: 'consumer' },
        { channel: 'group:g' },
      )
      .catch(() => {})
    await cluster.sendToNode(1, 'Heartbeat', defaultHeartbeatRequest())
    expect(fake.broker(1).requestsOf('Heartbeat')).toHaveLength(1)
  })

  it('finds coordinators with batched and single-key FindCoordinator versions', async () => {
    const { fake, cluster, settle } = await open(2, {}, {})
    for (const broker of fake.brokers)
      broker.handlers.FindCoordinator = ({ coordinatorKeys }) => {
        const found = { nodeId: 2, host: '127.0.0.1', port: 1, errorCode: 0, errorMessage: null }
        const coordinators = coordinatorKeys.map((key) => ({ key, ...found }))
        return {
          ...defaultFindCoordinatorResponse(),
          ...(coordinators.length > 0 ? { coordinators } : found),
        }
      }
    expect(await settle(cluster.coordinator('a'))).toBe(2)
    for (const broker of fake.brokers) broker.versions = { FindCoordinator: [0, 2] }
    for (const broker of fake.brokers) broker.dropConnections()
    expect(await settle(cluster.withRetries({}, () => cluster.coordinator('b')))).toBe(2)
    expect(
      fake.brokers
        .flatMap((broker) => broker.requestsOf('FindCoordinator'))
        .map(({ key, coordinatorKeys }) => [key, coordinatorKeys]),
    ).toEqual([
      ['', ['a']],
      ['b', []],
    ])
  })
})

describe('offset lookup', () => {
  const END = 50
  const offsetHandlers = (nodeId: number, leaders: Leaders): FakeHandlers => ({
    ListOffsets: ({ topics }) => ({
      ...defaultListOffsetsResponse(),
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => ({
          ...defaultListOffsetsResponseTopicPartition(),
          partitionIndex,
          errorCode: leaders[name]![partitionIndex] === nodeId ? 0 : ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
          offset:
            timestamp === -2 ? 10 : timestamp === -1 ? END : timestamp > 1_000 ? -1 : 20 + partitionIndex,
        })),
      })),
    }),
  })

  it('queries the partition leaders and follows leader changes', async () => {
    const { fake, cluster, settle } = await open(2, { t: [1, 2, 1] })
    for (const nodeId of [1, 2])
      Object.assign(fake.broker(nodeId).handlers, offsetHandlers(nodeId, fake.leaders))
    await cluster.topic('t')
    fake.leaders['t']![2] = 2
    const offsets = await settle(
      resolveOffsets(cluster, [
        { topic: 't', partition: 0, start: { kind: 'earliest' } },
        { topic: 't', partition: 1, start: { kind: 'timestamp', timestampMs: 7 } },
        { topic: 't', partition: 2, start: { kind: 'latest' } },
        { topic: 't', partition: 9, start: { kind: 'offset', offset: 3 } },
      ]),
    )
    expect([0, 1, 2, 9].map((partition) => offsets.get(partitionKey('t', partition)))).toEqual([
      10,
      21,
      END,
      3,
    ])
  })

  it('E13: returns the end offset for a timestamp after the last record', async () => {
    const { fake, cluster, settle } = await open(1, { t: [1] })
    Object.assign(fake.broker(1).handlers, offsetHandlers(1, fake.leaders))
    const start = { kind: 'timestamp', timestampMs: 5_000 } as const
    const offsets = await settle(resolveOffsets(cluster, [{ topic: 't', partition: 0, start }]))
    expect(offsets.get(partitionKey('t', 0))).toBe(END)
  })

  it('fails with the last broker error when the retry timeout expires', async () => {
    const { fake, cluster, settle } = await open(1, { t: [1] })
    Object.assign(fake.broker(1).handlers, offsetHandlers(2, fake.leaders))
    const lookup = resolveOffsets(cluster, [{ topic: 't', partition: 0, start: { kind: 'latest' } }])
    await expect(settle(lookup)).rejects.toMatchObject({ name: 'NOT_LEADER_OR_FOLLOWER' })
  })

  it('fails if the broker keeps closing the connection', async () => {
    const { cluster, settle } = await open(1, { t: [1] }, { ListOffsets: () => HANG_UP })
    const lookup = resolveOffsets(cluster, [{ topic: 't', partition: 0, start: { kind: 'latest' } }])
    await expect(settle(lookup)).rejects.toBeInstanceOf(ConnectionError)
  })
})
