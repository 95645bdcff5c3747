import { describe, expect, it, onTestFinished } from 'vitest'
import type { FakeHandlers } from '../../../test/support/fakes/fake-broker.ts'
import { FakeCluster } from '../../../test/support/fakes/fake-cluster.ts'
import { advanceUntilSettled, nextTurn } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultFindCoordinatorResponse,
  defaultHeartbeatResponse,
  defaultJoinGroupResponse,
  defaultLeaveGroupResponse,
  defaultSyncGroupResponse,
} from '../../protocol/generated/groups.ts'
import { defaultOffsetCommitResponse, defaultOffsetFetchResponse } from '../../protocol/generated/offsets.ts'
import {
  defaultFetchResponse,
  defaultFetchResponseResponse,
  defaultFetchResponseResponsePartition,
  defaultListOffsetsResponse,
  defaultListOffsetsResponseTopicPartition,
} from '../../protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { Cluster } from '../cluster.ts'
import type { PartitionOffset } from '../topic-partition.ts'
import { GroupConsumer, type GroupConsumerOptions } from './group-consumer.ts'

/** A fake broker that coordinates a single-member group and serves `records` records per partition. */
class FakeGroup {
  readonly committed = new Map<number, number>()
  readonly memberIds: string[] = []
  generation = 0
  heartbeatError = 0
  records = 3
  commits = 0

  handlers(): FakeHandlers {
    return {
      FindCoordinator: ({ coordinatorKeys }) => ({
        ...defaultFindCoordinatorResponse(),
        coordinators: coordinatorKeys.map((key) => ({
          key,
          nodeId: 1,
          host: '',
          port: 1,
          errorCode: 0,
          errorMessage: null,
        })),
      }),
      JoinGroup: ({ memberId, protocols }) => {
        this.memberIds.push(memberId)
        if (memberId === '')
          return {
            ...defaultJoinGroupResponse(),
            errorCode: ERROR_CODES.MEMBER_ID_REQUIRED,
            memberId: 'm1',
            protocolName: '',
          }
        this.heartbeatError = 0
        this.generation++
        const { name: protocolName, metadata } = protocols[0]!
        const members = [{ memberId, groupInstanceId: null, metadata }]
        return {
          ...defaultJoinGroupResponse(),
          memberId,
          leader: memberId,
          generationId: this.generation,
          protocolName,
          members,
        }
      },
      SyncGroup: ({ assignments }) => ({
        ...defaultSyncGroupResponse(),
        assignment: assignments[0]!.assignment,
      }),
      Heartbeat: () => ({ ...defaultHeartbeatResponse(), errorCode: this.heartbeatError }),
      LeaveGroup: () => defaultLeaveGroupResponse(),
      OffsetFetch: ({ groups }) => ({
        ...defaultOffsetFetchResponse(),
        groups: groups.map(({ groupId, topics }) => ({
          groupId,
          errorCode: 0,
          topics: topics!.map(({ name, topicId, partitionIndexes }) => ({
            name,
            topicId,
            partitions: partitionIndexes.map((partitionIndex) => ({
              partitionIndex,
              committedOffset: this.committed.get(partitionIndex) ?? -1,
              committedLeaderEpoch: -1,
              metadata: '',
              errorCode: 0,
            })),
          })),
        })),
      }),
      OffsetCommit: ({ topics, generationIdOrMemberEpoch }) => ({
        ...defaultOffsetCommitResponse(),
        topics: topics.map(({ name, topicId, partitions }) => ({
          name,
          topicId,
          partitions: partitions.map(({ partitionIndex, committedOffset }) => {
            this.commits++
            const errorCode =
              generationIdOrMemberEpoch === this.generation ? 0 : ERROR_CODES.ILLEGAL_GENERATION
            if (errorCode === 0) this.committed.set(partitionIndex, committedOffset)
            return { partitionIndex, errorCode }
          }),
        })),
      }),
      ListOffsets: ({ topics }) => ({
        ...defaultListOffsetsResponse(),
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map(({ partitionIndex }) => ({
            ...defaultListOffsetsResponseTopicPartition(),
            partitionIndex,
            offset: 0,
          })),
        })),
      }),
      Fetch: async ({ topics }) => {
        await nextTurn()
        return {
          ...defaultFetchResponse(),
          responses: topics.map(({ topic, topicId, partitions }) => ({
            ...defaultFetchResponseResponse(),
            topic,
            topicId,
            partitions: partitions.map(({ partition, fetchOffset }) => ({
              ...defaultFetchResponseResponsePartition(),
              partitionIndex: partition,
              records: this.#records(fetchOffset),
            })),
          })),
        }
      },
    }
  }

  #records(offset: number): Buffer {
    if (offset >= this.records) return Buffer.alloc(0)
    const values = Array.from({ length: this.records - offset }, (_, index) => ({
      key: null,
      value: Buffer.from(`${offset + index}`),
    }))
    return encodeBatch({ baseOffset: offset, records: values })
  }
}

async function setUp(options: Partial<GroupConsumerOptions> = {}) {
  const environment = new ManualEnvironment()
  const group = new FakeGroup()
  const fake = await FakeCluster.listen(1, { t: [1, 1] }, group.handlers())
  onTestFinished(() => fake.close())
  const cluster = await Cluster.open({ bootstrap: fake.bootstrap, environment })
  onTestFinished(() => cluster.close())
  const assigned: string[] = []
  const consumer = new GroupConsumer(cluster, {
    groupId: 'g',
    topics: ['t'],
    start: { kind: 'earliest' },
    onAssigned: (partitions) => assigned.push(partitions.map(({ partition }) => partition).join(' ')),
    ...options,
  })
  const settle = <T>(promise: Promise<T>): Promise<T> => advanceUntilSettled(environment, promise)
  const poll = async (): Promise<string[]> =>
    (await settle(consumer.poll(1_000))).map(({ partition, offset }) => `${partition}/${offset}`)
  return { environment, group, consumer, assigned, settle, poll, broker: fake.broker(1) }
}

describe('group consumer', () => {
  it('F1: joins with the assigned member ID, leads the group, and starts at the earliest offset', async () => {
    const { group, assigned, poll } = await setUp()
    const read = [await poll(), await poll()].flat().sort()
    expect(group.memberIds).toEqual(['', 'm1'])
    expect(assigned).toEqual(['0 1'])
    expect(read).toEqual(['0/0', '0/1', '0/2', '1/0', '1/1', '1/2'])
  })

  it('resumes from the committed offsets', async () => {
    const { group, poll } = await setUp()
    group.committed.set(0, 2).set(1, 3)
    expect(await poll()).toEqual(['0/2'])
  })

  it('auto-commits the records of a poll only at the next poll', async () => {
    const { group, poll, environment } = await setUp()
    await poll()
    environment.advance(5_000)
    expect(group.commits).toBe(0)
    await poll()
    expect([...group.committed.values()].sort()).toEqual([0, 3])
  })

  it('F5: commits and rejoins when a heartbeat returns REBALANCE_IN_PROGRESS', async () => {
    const { group, poll, assigned, environment } = await setUp()
    await poll()
    await poll()
    group.heartbeatError = ERROR_CODES.REBALANCE_IN_PROGRESS
    environment.advance(3_000)
    while (group.generation < 2) await poll()
    expect(assigned).toEqual(['0 1', '0 1'])
    expect([...group.committed.values()]).toEqual([3, 3])
    expect(group.memberIds.at(-1)).toBe('m1')
  })

  it.each([
    ['UNKNOWN_MEMBER_ID', ['', 'm1', '', 'm1']],
    ['ILLEGAL_GENERATION', ['', 'm1', 'm1']],
  ] as const)('rejoins without committing when a heartbeat returns %s', async (error, memberIds) => {
    const { group, poll, environment } = await setUp()
    await poll()
    group.heartbeatError = ERROR_CODES[error]
    environment.advance(3_000)
    while (group.generation < 2) await poll()
    expect([group.memberIds, group.commits]).toEqual([memberIds, 0])
  })

  it('rejoins as a new member when JoinGroup returns UNKNOWN_MEMBER_ID', async () => {
    const { group, poll, environment, broker } = await setUp()
    await poll()
    const join = broker.handlers.JoinGroup!
    broker.handlers.JoinGroup = (request, call) => {
      if (group.generation > 1 || request.memberId === '') return join(request, call)
      group.generation = 10
      group.memberIds.push(request.memberId)
      return { ...defaultJoinGroupResponse(), errorCode: ERROR_CODES.UNKNOWN_MEMBER_ID, protocolName: '' }
    }
    group.heartbeatError = ERROR_CODES.REBALANCE_IN_PROGRESS
    environment.advance(3_000)
    while (group.generation < 11) await poll()
    expect(group.memberIds).toEqual(['', 'm1', 'm1', '', 'm1'])
  })

  it('commits up to the first unprocessed offset on close, and leaves the group', async () => {
    const unprocessed: PartitionOffset[] = []
    const { group, poll, consumer, settle, broker } = await setUp({ unprocessedOffsets: () => unprocessed })
    const first = await poll()
    const partition = Number(first[0]!.slice(0, 1))
    unprocessed.push({ topic: 't', partition, offset: 1 })
    await settle(consumer.close())
    expect(group.committed.get(partition)).toBe(1)
    expect(broker.requestsOf('LeaveGroup')).toMatchObject([{ groupId: 'g', members: [{ memberId: 'm1' }] }])
  })
})
