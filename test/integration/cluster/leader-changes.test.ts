import { describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { deleteRecordsHandler } from '../../../src/broker/api/data/delete-records.ts'
import { fetchHandler } from '../../../src/broker/api/data/fetch.ts'
import { FetchSessions } from '../../../src/broker/api/data/fetch-sessions.ts'
import { offsetForLeaderEpochHandler } from '../../../src/broker/api/data/offset-for-leader-epoch.ts'
import { describeProducersHandler } from '../../../src/broker/api/transactions/describe-producers.ts'
import { txnOffsetCommitHandler } from '../../../src/broker/api/transactions/transactional-offset-commit.ts'
import { MetadataQuorumMonitor } from '../../../src/broker/cluster/metadata-quorum/metadata-quorum-monitor.ts'
import type { RequestContext } from '../../../src/broker/net/handler.ts'
import type { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import { ReplicationThrottle } from '../../../src/broker/partition/replication-throttle.ts'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
  defaultTxnOffsetCommitRequest,
  defaultTxnOffsetCommitRequestTopicPartition,
} from '../../../src/protocol/generated/index.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { ReplicaGroup, type TestReplica } from '../../support/fixtures/replica-group.ts'
import { machineLogOf } from '../../support/fixtures/state-machine-log.ts'

const { NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER } = ERROR_CODES
const CONTEXT = {
  apiVersion: 12,
  tryPark: () => true,
  connection: { closed: false, principal: ANONYMOUS },
} as unknown as RequestContext

/** Starts a test Raft group of three replicas, of which the first leads and has committed one record. */
async function start() {
  const group = await ReplicaGroup.open(['1', '2', '3'], ['4'])
  const [first, second] = group.replicas as [TestReplica, TestReplica]
  await group.elect(first)
  group.produce(first, 'committed')
  await group.settle()
  const partition = first.partition!
  const registry = {
    get: () => partition,
    getById: () => partition,
    whenLeadershipFresh: () => null,
    currentLeader: () => ({ leaderId: -1, leaderEpoch: -1 }),
    topicName: () => 't',
    isInternal: () => false,
  } as unknown as PartitionRegistry
  return { group, first, second, partition, registry, environment: first.environment }
}

function responded<Response>(response: Response): Exclude<Response, symbol> {
  if (typeof response === 'symbol') throw new Error('the handler sent no response')
  return response as Exclude<Response, symbol>
}

async function deleteBefore(offset: number, registry: PartitionRegistry, { environment }: TestReplica) {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset }] }]
  const response = await deleteRecordsHandler(registry, environment)({ topics, timeoutMs: 1000 }, CONTEXT)
  return responded(response).topics[0]!.partitions[0]!.errorCode
}

describe('the end of a leadership', () => {
  it('notifies the state machine and removes its commit listener', async () => {
    const { group, first, second, partition } = await start()
    const listener = vi.fn()
    machineLogOf(partition).onCommit(listener)
    await group.elect(second)
    expect(listener).toHaveBeenCalledTimes(1)
    await group.elect(first)
    group.produce(first, 'later')
    await group.settle()
    expect(listener).toHaveBeenCalledTimes(1)
  })

  it('removes a follower that waits for the replication throttle', async () => {
    const { group, partition, environment } = await start()
    const boundsOf = vi.fn(() => ({ quotas: [{ name: 'all', bytesPerSecond: 0 }], isStrict: true }))
    group.throttle = new ReplicationThrottle(environment)
    group.throttle.rules = { concurrencyMax: () => 1, limitsOf: boundsOf }
    partition.replica.updateInSync(Number.POSITIVE_INFINITY)
    partition.replica.consensus.setLearners(['4'])
    await group.settle()
    expect(boundsOf).toHaveBeenCalled()
    partition.replica.markDeleted()
    boundsOf.mockClear()
    environment.advance(1_000)
    expect(boundsOf).not.toHaveBeenCalled()
  })

  it('does not acknowledge records that a reset from the next leader discards', async () => {
    const { group, first, second, partition } = await start()
    group.produce(first, 'never replicated')
    const reached = vi.fn()
    partition.replica.whenReached('committed', 2, 60_000, { onComplete: reached })
    await group.pass()
    await group.electWithout(second, first)
    for (const value of ['a', 'b', 'c']) group.produce(second, value)
    await group.settle()
    await second.partition!.replica.deleteBefore(4)
    second.partition!.replica.consensus.reportUnreachable('1')
    await group.settle()
    expect(partition.log.startOffset).toBe(4)
    expect(reached.mock.calls).toEqual([[NOT_LEADER_OR_FOLLOWER]])
  })

  it('rejects a DeleteRecords request that waited, without deleting anything', async () => {
    const { group, first, second, partition, registry } = await start()
    registry.beforeDeleteRecords = () => group.elect(second).then(() => true)
    expect(await deleteBefore(1, registry, first)).toBe(NOT_LEADER_OR_FOLLOWER)
    expect(partition.log.startOffset).toBe(0)
  })

  it('rejects a transactional offset commit that was verified in an earlier leader epoch', async () => {
    const { group, first, second, registry } = await start()
    const admit = async () => {
      await group.elect(second)
      await group.elect(first)
      return { error: 'NONE', missing: [] }
    }
    const handler = txnOffsetCommitHandler({
      partitions: registry,
      topics: { partitionCountOf: () => 1, idOf: () => ZERO_UUID },
      transactions: { admit },
      groups: { host: { partitionOf: () => 0 }, submit: async () => ({ errors: ['NONE'] }) },
    } as never)
    const topics = [{ name: 't', partitions: [defaultTxnOffsetCommitRequestTopicPartition()] }]
    const request = { ...defaultTxnOffsetCommitRequest(), groupId: 'g', producerId: 7, topics }
    const response = responded(await handler(request, CONTEXT))
    expect(response.topics[0]!.partitions[0]!.errorCode).toBe(NOT_COORDINATOR)
  })
})

describe.each([true, false])('a leader whose confirmation by a quorum is %s', (isConfirmed) => {
  const expected = isConfirmed ? 0 : NOT_LEADER_OR_FOLLOWER

  async function startConfirming() {
    const started = await start()
    vi.spyOn(started.partition.replica, 'confirmLeadership').mockResolvedValue(isConfirmed)
    return started
  }

  it('responds to OffsetForLeaderEpoch accordingly', async () => {
    const handler = offsetForLeaderEpochHandler((await startConfirming()).registry)
    const topics = [{ topic: 't', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 1 }] }]
    const response = responded(await handler({ replicaId: -1, topics }, CONTEXT))
    expect(response.topics[0]!.partitions[0]!.errorCode).toBe(expected)
  })

  it('responds to DescribeProducers accordingly', async () => {
    const { registry, environment } = await startConfirming()
    const handler = describeProducersHandler({ partitions: registry, environment } as never)
    const response = responded(await handler({ topics: [{ name: 't', partitionIndexes: [0] }] }, CONTEXT))
    expect(response.topics[0]!.partitions[0]!.errorCode).toBe(expected)
  })

  it('reports a diverging epoch to a consumer accordingly', async () => {
    const { registry, environment } = await startConfirming()
    const handler = fetchHandler({
      registry,
      environment,
      sessions: new FetchSessions(environment, 1),
      responseBytesMax: 1000,
      brokersFor: () => [],
      replicaSelector: null,
      quotas: null,
      authorizer: null,
    })
    const partitions = [{ ...defaultFetchRequestTopicPartition(), fetchOffset: 9, lastFetchedEpoch: 1 }]
    const topics = [{ topic: 't', topicId: ZERO_UUID, partitions }]
    const response = responded(await handler({ ...defaultFetchRequest(), topics }, CONTEXT))
    const { errorCode, divergingEpoch } = response.responses[0]!.partitions[0]!
    expect([errorCode, divergingEpoch.endOffset]).toEqual([expected, isConfirmed ? 1 : -1])
  })

  it('rejects DeleteRecords beyond its log end accordingly', async () => {
    const { first, registry } = await startConfirming()
    expect(await deleteBefore(9, registry, first)).toBe(expected || ERROR_CODES.OFFSET_OUT_OF_RANGE)
  })

  it('describes the metadata quorum accordingly', async () => {
    const { partition, environment } = await startConfirming()
    expect((await new MetadataQuorumMonitor(partition, null, environment).describe()) !== null).toBe(
      isConfirmed,
    )
  })

  it("reports a gap in a service's sequence numbers accordingly", async () => {
    const { partition, registry, environment } = await startConfirming()
    const metadata = { image: { topicsById: new Map() } }
    const targets = new EffectWriter({ metadata, registry, environment, calls: null } as never)
    const batch = encodeBatch({ records: [{ key: null, value: null }], producerId: 7, baseSequence: 5 })
    const { kind } = await targets.deliver({ topicId: partition.topicId, partition: 0 }, batch)
    expect(kind).toBe(isConfirmed ? 'out-of-order' : 'unavailable')
  })
})
