import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ShareOffsetAdmin } from '../../../src/broker/share/state/share-offset-admin.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultConsumerGroupHeartbeatRequest } from '../../../src/protocol/generated/consumer-groups.ts'
import { defaultStreamsGroupHeartbeatRequest } from '../../../src/protocol/generated/streams-groups.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectorySource } from '../../support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import {
  ACCEPT,
  RELEASE,
  ShareStateFixture,
  TOPIC_RESOURCE,
} from '../../support/fixtures/share-state-fixture.ts'

const { NONE, GROUP_ID_NOT_FOUND, INVALID_REQUEST, NON_EMPTY_GROUP, UNKNOWN_TOPIC_OR_PARTITION } = ERROR_CODES

/** Starts a broker whose share group holds the offsets 0 to 3. */
async function withAcquiredRecords(brokerCount = 1): Promise<ShareStateFixture> {
  const queue = await ShareStateFixture.start(brokerCount)
  await queue.reset(0)
  await queue.heartbeat(0)
  await queue.produce(['a', 'b', 'c', 'd'])
  expect(await queue.fetch()).toEqual(['0-3#1'])
  return queue
}

describe('share group membership', () => {
  it('shares a partition at once, and sends the assignment only when it is needed', async () => {
    const queue = await ShareStateFixture.start()
    const assignment = { topicPartitions: [{ partitions: [0] }] }
    expect(await queue.heartbeat(0)).toMatchObject({ memberEpoch: 2, assignment })
    expect(await queue.heartbeat(0, { memberId: 'n' })).toMatchObject({ memberEpoch: 3, assignment })
    expect(await queue.heartbeat(2)).toMatchObject({ memberEpoch: 3, assignment: null })
    expect(await queue.heartbeat(2, { subscribedTopicNames: ['jobs'] })).toMatchObject({
      memberEpoch: 3,
      assignment,
    })
    const restarted = await queue.crash()
    const { groups } = await restarted.call('ShareGroupDescribe', 1, {
      groupIds: ['g'],
      includeAuthorizedOperations: false,
    })
    expect(groups).toMatchObject([
      { groupState: 'Stable', assignorName: 'simple', members: [{ assignment }, { assignment }] },
    ])
  })

  it('rejects invalid heartbeats', async () => {
    const queue = await ShareStateFixture.start(1, { 'group.share.max.size': '1' })
    await queue.heartbeat(0)
    for (const [epoch, fields, errorCode] of [
      [0, { memberId: '' }, INVALID_REQUEST],
      [0, { memberId: 'm'.repeat(37) }, INVALID_REQUEST],
      [0, { subscribedTopicNames: [] as string[] }, INVALID_REQUEST],
      [-2, {}, INVALID_REQUEST],
      [0, { groupId: 'g'.repeat(1001) }, ERROR_CODES.INVALID_GROUP_ID],
      [0, { memberId: 'n' }, ERROR_CODES.GROUP_MAX_SIZE_REACHED],
      [2, { groupId: 'other' }, GROUP_ID_NOT_FOUND],
      [-1, { memberId: 'n' }, ERROR_CODES.UNKNOWN_MEMBER_ID],
      [9, {}, ERROR_CODES.FENCED_MEMBER_EPOCH],
    ] as const)
      expect(await queue.heartbeat(epoch, fields)).toMatchObject({ errorCode, memberId: null })
  })
})

describe('share state', () => {
  it('keeps the start offset of the first fetch, and starts an added partition at 0', async () => {
    let queue = await ShareStateFixture.start()
    await queue.heartbeat(0)
    await queue.produce(['old'])
    expect([await queue.offsets(), await queue.fetch()]).toEqual([[[-1, -1]], []])
    queue = await queue.crash()
    const topics = [{ name: 'jobs', count: 2, assignments: null }]
    await queue.call('CreatePartitions', 2, { topics, timeoutMs: 60_000, validateOnly: false })
    for (const partition of [0, 1]) await queue.produce(['new'], partition)
    expect([await queue.fetch(0), await queue.fetch(1)]).toEqual([['1-1#1'], ['0-0#1']])
  })

  it('redelivers after a power cut exactly the records that were not accepted', async () => {
    let queue = await withAcquiredRecords()
    await queue.acknowledge(1, ACCEPT, RELEASE, ACCEPT)
    queue = await queue.crash()
    expect([await queue.offsets(), await queue.fetch()]).toEqual([[[0, 2]], ['0-0#1', '2-2#2']])
  })

  it('delivers records whose offsets are reused after the log lost its tail', async () => {
    let queue = await ShareStateFixture.start()
    await queue.configure({ durability: 'cached' }, TOPIC_RESOURCE, 'jobs')
    await queue.reset(0)
    await queue.produce(['a', 'b'])
    await queue.reset(2)
    queue = await queue.crash()
    expect(await queue.produce(['c', 'd', 'e'])).toBe(0)
    expect(await queue.fetch()).toEqual(['0-2#1'])
  })

  it.each([1, 3])('resets and deletes the offsets of an empty group on %i brokers', async (brokerCount) => {
    const queue = await withAcquiredRecords(brokerCount)
    const deleteGroup = async () =>
      (await queue.call('DeleteGroups', 2, { groupsNames: ['g'] })).results[0]!.errorCode
    const deleteOffsets = async () => {
      const response = await queue.call('DeleteShareGroupOffsets', 0, {
        groupId: 'g',
        topics: [{ topicName: 'jobs' }],
      })
      return response.errorCode || response.responses[0]!.errorCode
    }
    expect([await queue.reset(2), await deleteOffsets(), await deleteGroup()]).toEqual(
      Array(3).fill(NON_EMPTY_GROUP),
    )
    await queue.heartbeat(-1)
    expect([await queue.reset(2), await queue.fetch()]).toEqual([NONE, ['2-3#1']])
    expect([await queue.reset(99), await queue.offsets()]).toEqual([NONE, [[4, 0]]])
    expect([await queue.reset(-1), await queue.offsets()]).toEqual([NONE, [[-1, -1]]])
    expect(await queue.reset(0, 1)).toBe(UNKNOWN_TOPIC_OR_PARTITION)
    expect([await deleteOffsets(), await deleteOffsets()]).toEqual([NONE, UNKNOWN_TOPIC_OR_PARTITION])
    await queue.heartbeat(0)
    expect([await queue.fetch(), await queue.offsets()]).toEqual([[], [[4, 0]]])
    await queue.heartbeat(-1)
    expect([await deleteGroup(), await deleteOffsets()]).toEqual([NONE, GROUP_ID_NOT_FOUND])
    expect([await queue.offsets(), await queue.fetch()]).toEqual([
      [],
      [`error ${UNKNOWN_TOPIC_OR_PARTITION}`],
    ])
  })

  it('returns no offsets and no error for an unknown group or topic', async () => {
    const queue = await ShareStateFixture.start()
    const topics = [{ topicName: 'missing', partitions: [7, 7] }]
    const { groups } = await queue.call('DescribeShareGroupOffsets', 1, {
      groups: [{ groupId: 'g', topics }],
    })
    const partitions = [{ partitionIndex: 7, startOffset: -1, leaderEpoch: 0, lag: -1, errorCode: NONE }]
    expect(groups).toMatchObject([{ errorCode: NONE, topics: [{ topicId: ZERO_UUID, partitions }] }])
  })

  it('leaves an empty group without offsets if the broker crashes during DeleteGroups', async () => {
    let queue = await ShareStateFixture.start()
    await queue.reset(0)
    const deleteState = ShareOffsetAdmin.prototype.delete
    const spy = vi.spyOn(ShareOffsetAdmin.prototype, 'delete')
    onTestFinished(() => spy.mockRestore())
    const stateDeleted = new Promise((resolve) =>
      spy.mockImplementationOnce(function (this: ShareOffsetAdmin, ...parameters) {
        resolve(deleteState.apply(this, parameters))
        return new Promise(() => {})
      }),
    )
    const request = { groupsNames: ['g'] }
    queue.clients[0]!.call('DeleteGroups', 2, request).catch(() => {})
    await queue.cluster.done(stateDeleted)
    queue = await queue.crash()
    expect(await queue.offsets()).toEqual([])
    for (const errorCode of [NONE, GROUP_ID_NOT_FOUND])
      expect((await queue.call('DeleteGroups', 2, request)).results).toMatchObject([{ errorCode }])
  })

  it("frees the memory of a deleted topic's state", async () => {
    const queue = await ShareStateFixture.start(1, { 'http.listener': '127.0.0.1:0' })
    const usedBytes = async () => {
      const scrape = fetch(`${queue.cluster.members[0]!.broker.httpUrl}/metrics`).then((response) =>
        response.text(),
      )
      const lines = (await queue.cluster.done(scrape)).matchAll(
        /^millrace_service_memory_bytes.*share-state.* (\d+)$/gm,
      )
      return [...lines].reduce((sum, [, bytes]) => sum + Number(bytes), 0)
    }
    await queue.reset(0)
    const before = await usedBytes()
    await queue.call('DeleteTopics', 5, { topicNames: ['jobs'], topics: [], timeoutMs: 60_000 })
    expect(await usedBytes()).toBeLessThan(before / 2)
  })
})

describe('a restore', () => {
  async function backUp(backups: MemoryBackups, disk: MemoryFileSystem, skipped?: string) {
    const source = await DirectorySource.open(disk)
    if (skipped !== undefined) source.leaderless.add(skipped)
    return backups.take(source, skipped !== undefined).finally(() => source.close())
  }

  async function joinOtherGroups(queue: ShareStateFixture): Promise<void> {
    const join = { memberId: 'm', rebalanceTimeoutMs: 60_000 }
    await queue.call('ConsumerGroupHeartbeat', 1, {
      ...defaultConsumerGroupHeartbeatRequest(),
      ...join,
      groupId: 'consumer',
      subscribedTopicNames: ['jobs'],
      topicPartitions: [],
    })
    const subtopology = {
      subtopologyId: '0',
      sourceTopics: ['jobs'],
      sourceTopicRegex: [],
      stateChangelogTopics: [],
      repartitionSinkTopics: [],
      repartitionSourceTopics: [],
      copartitionGroups: [],
    }
    await queue.call('StreamsGroupHeartbeat', 0, {
      ...defaultStreamsGroupHeartbeatRequest(),
      ...join,
      groupId: 'streams',
      processId: 'p',
      activeTasks: [],
      standbyTasks: [],
      warmupTasks: [],
      topology: { epoch: 0, subtopologies: [subtopology] },
    })
  }

  async function describeGroups(queue: ShareStateFixture) {
    const request = (groupId: string) => ({ groupIds: [groupId], includeAuthorizedOperations: false })
    return [
      ...(await queue.call('ConsumerGroupDescribe', 1, request('consumer'))).groups,
      ...(await queue.call('ShareGroupDescribe', 1, request('g'))).groups,
      ...(await queue.call('StreamsGroupDescribe', 0, request('streams'))).groups,
    ]
  }

  it('keeps all group types without their members, from an earlier backup and from a partial one', async () => {
    const backups = new MemoryBackups()
    let queue = await withAcquiredRecords()
    await queue.acknowledge(0, ACCEPT, RELEASE, ACCEPT, ACCEPT)
    await joinOtherGroups(queue)
    const groups = await describeGroups(queue)
    expect(groups.map(({ members }) => members.length)).toEqual([1, 1, 1])
    const emptied = groups.map(({ groupId, groupEpoch }) =>
      expect.objectContaining({ groupId, groupEpoch, errorCode: 0, groupState: 'Empty', members: [] }),
    )
    const disk = await queue.stop()
    const earlier = await backUp(backups, disk)
    queue = await ShareStateFixture.start(disk)
    await queue.produce(['e'])
    await queue.fetch()
    for (const offset of [1, 4]) await queue.acknowledge(offset, ACCEPT)
    const partial = await backUp(backups, await queue.stop(), 'jobs-0')

    queue = await ShareStateFixture.start(await backups.restore(earlier))
    expect([await describeGroups(queue), await queue.fetch()]).toEqual([emptied, ['1-1#2']])

    queue = await ShareStateFixture.start(await backups.restore(partial))
    const offset = await queue.produce(['f'])
    expect([await describeGroups(queue), await queue.fetch()]).toEqual([emptied, [`${offset}-${offset}#1`]])
    await queue.acknowledge(offset, ACCEPT)
    expect(await queue.offsets()).toEqual([[offset + 1, 0]])
  })
})
