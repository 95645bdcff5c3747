import { beforeEach, describe, expect, test } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { GroupHandlersFixture, TOPIC_ID } from '../../../../test/support/fixtures/group-handlers-fixture.ts'
import { subscription } from '../../../../test/support/fixtures/group-machine-fixture.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { API_TABLE } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { GroupApiName } from './handlers.ts'

const {
  NONE,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  INCONSISTENT_GROUP_PROTOCOL,
  INVALID_REQUEST,
  MEMBER_ID_REQUIRED,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} = ERROR_CODES
const OTHER_ID = 'A'.repeat(16) as typeof TOPIC_ID

function versions(name: GroupApiName): number[] {
  const { versionMin, versionMax } = API_TABLE[name]
  return Array.from({ length: versionMax - versionMin + 1 }, (_, index) => versionMin + index)
}

let fixture: GroupHandlersFixture
beforeEach(async () => {
  fixture = new GroupHandlersFixture()
  await fixture.lead()
})

const joinRequest = (memberId = '') => ({
  groupId: 'g',
  sessionTimeoutMs: 10_000,
  memberId,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: subscription('t') }],
})

/** Joins the group with the given JoinGroup version, syncs, and returns the member id. */
async function joinAndSync(version = 9): Promise<string> {
  const rebalanceTimeoutMs = version >= 1 ? 30_000 : -1
  const first = await fixture.call('JoinGroup', version, { ...joinRequest(), rebalanceTimeoutMs })
  if (version >= 4) expect(first.errorCode).toBe(MEMBER_ID_REQUIRED)
  const joined =
    version >= 4
      ? await fixture.call('JoinGroup', version, { ...joinRequest(first.memberId), rebalanceTimeoutMs })
      : first
  expect(joined).toMatchObject({ errorCode: NONE, protocolName: 'range', leader: joined.memberId })
  const assignments = [{ memberId: joined.memberId, assignment: Buffer.from('all') }]
  const synced = await fixture.call('SyncGroup', 3, {
    groupId: 'g',
    generationId: joined.generationId,
    memberId: joined.memberId,
    assignments,
  })
  expect(synced.assignment.toString()).toBe('all')
  return joined.memberId
}

const commitRequest = (version: number, change: object = {}) => ({
  groupId: 'g',
  topics: [
    {
      name: version >= 10 ? '' : 't',
      topicId: version >= 10 ? TOPIC_ID : ZERO_UUID,
      partitions: [
        {
          partitionIndex: 0,
          committedOffset: 5,
          committedLeaderEpoch: version >= 6 ? 3 : -1,
          committedMetadata: 'm',
        },
        { partitionIndex: 2, committedOffset: 6, committedLeaderEpoch: -1, committedMetadata: null },
      ],
    },
  ],
  ...change,
})

test('JoinGroup and SyncGroup return a retriable error if too many requests are waiting', async () => {
  fixture.mayWait = false
  const join = { ...joinRequest(), rebalanceTimeoutMs: 30_000 }
  expect((await fixture.call('JoinGroup', 9, join)).errorCode).toBe(COORDINATOR_NOT_AVAILABLE)
  const sync = { groupId: 'g' }
  expect((await fixture.call('SyncGroup', 4, sync)).errorCode).toBe(COORDINATOR_NOT_AVAILABLE)
})

describe('F12: FindCoordinator', () => {
  test.each(versions('FindCoordinator'))(
    'F12: version %d finds the coordinator on first use',
    async (version) => {
      fixture = new GroupHandlersFixture()
      const request = version >= 4 ? { coordinatorKeys: ['g', ''] } : { key: 'g' }
      const response = await fixture.call('FindCoordinator', version, request)
      const expected = { errorCode: NONE, nodeId: 1, host: 'broker', port: 9092 }
      if (version < 4) expect(response).toMatchObject(expected)
      else
        expect(response.coordinators).toEqual([
          { key: 'g', ...expected, errorMessage: '' },
          { key: '', ...expected, errorMessage: '' },
        ])
    },
  )

  test('F12: returns COORDINATOR_NOT_AVAILABLE if topic creation takes more than a second', async () => {
    fixture = new GroupHandlersFixture()
    let done: (exists: boolean) => void = () => {}
    fixture.ensureTopic = () => new Promise((resolve) => (done = resolve))
    const found = fixture.call('FindCoordinator', 3, { key: 'g' })
    fixture.environment.advance(1_000)
    expect(await found).toMatchObject({
      errorCode: COORDINATOR_NOT_AVAILABLE,
      nodeId: -1,
      host: '',
      port: -1,
    })
    done(true)
  })

  test('F12: returns COORDINATOR_NOT_AVAILABLE if the partition has no leader', async () => {
    fixture.hasLeader = false
    const request = { coordinatorKeys: ['g'] }
    expect((await fixture.call('FindCoordinator', 4, request)).coordinators).toMatchObject([
      { key: 'g', errorCode: COORDINATOR_NOT_AVAILABLE, nodeId: -1, port: -1 },
    ])
  })

  test.each([1, 2, 7])('F12: rejects key type %d, which has no coordinator', async (keyType) => {
    const request = { coordinatorKeys: ['g'], keyType }
    const { coordinators } = await new GroupHandlersFixture().call('FindCoordinator', 6, request)
    expect(coordinators).toMatchObject([{ errorCode: INVALID_REQUEST, nodeId: -1 }])
  })
})

describe('membership', () => {
  test.each(versions('JoinGroup'))('a group forms with JoinGroup %d', async (version) => {
    await joinAndSync(version)
  })

  test('JoinGroup 0 uses the session timeout as the rebalance timeout', async () => {
    await joinAndSync(0)
    const log = fixture.logs.get(fixture.coordinator.host.partitionOf('g')!)!
    const record = log.batches.at(-1)!.toString('hex')
    expect(record).toContain('0000271000002710')
  })

  test('DescribeGroups returns the client host, and an empty string for a null client id', async () => {
    const request = { ...joinRequest(), rebalanceTimeoutMs: 1_000 }
    await fixture.call('JoinGroup', 3, request, null)
    const { groups } = await fixture.call('DescribeGroups', 6, {
      groups: ['g'],
      includeAuthorizedOperations: false,
    })
    expect(groups[0]!.members[0]).toMatchObject({ clientId: '', clientHost: '/10.0.0.1' })
  })

  test.each(versions('SyncGroup'))(
    'SyncGroup %d returns the assignment in a stable group',
    async (version) => {
      const memberId = await joinAndSync()
      const protocolFields = version >= 5 ? { protocolType: 'consumer', protocolName: 'range' } : {}
      const request = { groupId: 'g', generationId: 1, memberId, ...protocolFields }
      const response = await fixture.call('SyncGroup', version, request)
      expect(response).toMatchObject({ errorCode: NONE, ...protocolFields })
      expect(response.assignment.toString()).toBe('all')
    },
  )

  test('SyncGroup 5 requires the protocol type and name', async () => {
    const memberId = await joinAndSync()
    const request = { groupId: 'g', generationId: 1, memberId }
    expect((await fixture.call('SyncGroup', 5, request)).errorCode).toBe(INCONSISTENT_GROUP_PROTOCOL)
  })

  test.each(versions('Heartbeat'))('Heartbeat %d checks the generation', async (version) => {
    const memberId = await joinAndSync()
    const request = { groupId: 'g', generationId: 1, memberId }
    expect((await fixture.call('Heartbeat', version, request)).errorCode).toBe(NONE)
    expect((await fixture.call('Heartbeat', version, { ...request, generationId: 2 })).errorCode).toBe(
      ILLEGAL_GENERATION,
    )
  })

  test.each(versions('LeaveGroup'))('LeaveGroup %d accepts only known members', async (version) => {
    const memberId = await joinAndSync()
    const identity = (id: string) => ({ memberId: id, groupInstanceId: null, reason: null })
    const request = (id: string) =>
      version >= 3 ? { groupId: 'g', members: [identity(id)] } : { groupId: 'g', memberId: id }
    const unknownMember = await fixture.call('LeaveGroup', version, request('x'))
    if (version >= 3)
      expect(unknownMember).toMatchObject({ errorCode: NONE, members: [{ errorCode: UNKNOWN_MEMBER_ID }] })
    else expect(unknownMember.errorCode).toBe(UNKNOWN_MEMBER_ID)
    expect((await fixture.call('LeaveGroup', version, request(memberId))).errorCode).toBe(NONE)
  })
})

describe('offsets', () => {
  test.each(versions('OffsetCommit'))('OffsetCommit %d returns a result per partition', async (version) => {
    const { topics } = await fixture.call('OffsetCommit', version, commitRequest(version))
    expect(topics[0]!.partitions).toEqual([
      { partitionIndex: 0, errorCode: NONE },
      { partitionIndex: 2, errorCode: UNKNOWN_TOPIC_OR_PARTITION },
    ])
    if (version >= 10) expect(topics[0]!.topicId).toBe(TOPIC_ID)
    else expect(topics[0]!.name).toBe('t')
  })

  test.each([
    [8, ILLEGAL_GENERATION],
    [9, GROUP_ID_NOT_FOUND],
  ])('OffsetCommit %d rejects a generation of an unknown group', async (version, errorCode) => {
    const request = commitRequest(version, { generationIdOrMemberEpoch: 1, memberId: 'x' })
    const { topics } = await fixture.call('OffsetCommit', version, request)
    expect(topics[0]!.partitions[0]!.errorCode).toBe(errorCode)
  })

  test('OffsetCommit rejects unknown topic names and ids', async () => {
    const partitions = commitRequest(9).topics[0]!.partitions
    const byName = { ...commitRequest(9), topics: [{ name: 'no', topicId: ZERO_UUID, partitions }] }
    const named = (await fixture.call('OffsetCommit', 9, byName)).topics[0]!.partitions
    expect(named.map(({ errorCode }) => errorCode)).toEqual([
      UNKNOWN_TOPIC_OR_PARTITION,
      UNKNOWN_TOPIC_OR_PARTITION,
    ])
    const byId = { ...commitRequest(10), topics: [{ name: '', topicId: OTHER_ID, partitions }] }
    const identified = (await fixture.call('OffsetCommit', 10, byId)).topics[0]!.partitions
    expect(identified.map(({ errorCode }) => errorCode)).toEqual([UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_ID])
    expect([...fixture.logs.values()].flatMap(({ batches }) => batches)).toEqual([])
  })

  test.each(versions('OffsetFetch'))(
    'F9: OffsetFetch %d returns the committed offset, or -1 if there is none',
    async (version) => {
      await fixture.call('OffsetCommit', 9, commitRequest(9))
      const byId = version >= 10
      const topic = { name: byId ? '' : 't', topicId: byId ? TOPIC_ID : ZERO_UUID, partitionIndexes: [0, 1] }
      const identity = { memberId: null, memberEpoch: -1 }
      const request =
        version >= 8
          ? {
              groups: [
                { groupId: 'g', ...identity, topics: [topic] },
                { groupId: 'no', ...identity, topics: [topic] },
              ],
            }
          : { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0, 1] }] }
      const response = await fixture.call('OffsetFetch', version, request)
      const topics = version >= 8 ? response.groups[0]!.topics : response.topics
      const committedLeaderEpoch = version >= 5 ? 3 : -1
      const noOffset = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode: NONE }
      expect(topics[0]!.partitions).toEqual([
        { partitionIndex: 0, committedOffset: 5, committedLeaderEpoch, metadata: 'm', errorCode: NONE },
        { partitionIndex: 1, ...noOffset },
      ])
      if (version >= 8) expect(response.groups[1]!.topics[0]!.partitions).toMatchObject([noOffset, noOffset])
    },
  )

  test.each([2, 7, 8, 10])('F9: OffsetFetch %d returns all offsets for null topics', async (version) => {
    await fixture.call('OffsetCommit', 9, commitRequest(9))
    const group = { groupId: 'g', memberId: null, memberEpoch: -1, topics: null }
    const request = version >= 8 ? { groups: [group] } : { groupId: 'g', topics: null }
    const response = await fixture.call('OffsetFetch', version, request)
    const topics = version >= 8 ? response.groups[0]!.topics : response.topics
    expect(topics.flatMap(({ partitions }) => partitions.map((one) => one.committedOffset))).toEqual([5])
  })

  test('OffsetFetch 10 rejects an unknown topic id', async () => {
    const topic = { name: '', topicId: OTHER_ID, partitionIndexes: [0] }
    const group = { groupId: 'g', memberId: null, memberEpoch: -1, topics: [topic] }
    const request = { groups: [group] }
    const { groups } = await fixture.call('OffsetFetch', 10, request)
    expect(groups[0]!.topics[0]!.partitions[0]).toMatchObject({
      committedOffset: -1,
      errorCode: UNKNOWN_TOPIC_ID,
    })
  })

  test('OffsetDelete returns a result for every requested partition', async () => {
    await fixture.call('OffsetCommit', 9, commitRequest(9))
    const partitions = [{ partitionIndex: 9 }, { partitionIndex: 0 }]
    const topics = [
      { name: 't', partitions },
      { name: 'no', partitions },
    ]
    expect((await fixture.call('OffsetDelete', 0, { groupId: 'g', topics })).topics).toEqual([
      {
        name: 't',
        partitions: [
          { partitionIndex: 9, errorCode: UNKNOWN_TOPIC_OR_PARTITION },
          { partitionIndex: 0, errorCode: NONE },
        ],
      },
      {
        name: 'no',
        partitions: [
          { partitionIndex: 9, errorCode: UNKNOWN_TOPIC_OR_PARTITION },
          { partitionIndex: 0, errorCode: UNKNOWN_TOPIC_OR_PARTITION },
        ],
      },
    ])
    expect((await fixture.call('OffsetDelete', 0, { groupId: 'no', topics })).errorCode).toBe(
      GROUP_ID_NOT_FOUND,
    )
  })
})

describe('administration', () => {
  test.each(versions('DescribeGroups'))(
    'C16: DescribeGroups %d describes known and unknown groups',
    async (version) => {
      await joinAndSync()
      const request = { groups: ['g', 'no'], includeAuthorizedOperations: version >= 3 }
      const { groups } = await fixture.call('DescribeGroups', version, request)
      expect(groups[0]).toMatchObject({
        errorCode: NONE,
        groupState: 'Stable',
        protocolType: 'consumer',
        protocolData: 'range',
        authorizedOperations: version >= 3 ? 3400 : -2147483648,
      })
      expect(groups[1]).toMatchObject(
        version >= 6
          ? { errorCode: GROUP_ID_NOT_FOUND, errorMessage: 'Group no not found.', groupState: 'Dead' }
          : { errorCode: NONE, errorMessage: null, groupState: 'Dead' },
      )
    },
  )

  test.each(versions('ListGroups'))('ListGroups %d covers all coordinator partitions', async (version) => {
    await joinAndSync()
    for (const groupId of ['a', 'b', 'c'])
      await fixture.call('OffsetCommit', 9, commitRequest(9, { groupId }))
    const { groups } = await fixture.call('ListGroups', version, {})
    expect(groups.map(({ groupId }) => groupId).sort()).toEqual(['a', 'b', 'c', 'g'])
    expect(groups.find(({ groupId }) => groupId === 'g')).toEqual({
      groupId: 'g',
      protocolType: 'consumer',
      groupState: version >= 4 ? 'Stable' : '',
      groupType: version >= 5 ? 'classic' : '',
    })
  })

  test.each<[string[], string[], string[]]>([
    [['stable'], [], ['g']],
    [['Empty'], ['CLASSIC'], ['a']],
    [['nonsense'], [], []],
    [[], ['consumer'], []],
    [[], ['nonsense'], []],
  ])('ListGroups filters by states %j and types %j', async (statesFilter, typesFilter, listed) => {
    await joinAndSync()
    await fixture.call('OffsetCommit', 9, commitRequest(9, { groupId: 'a' }))
    const { groups } = await fixture.call('ListGroups', 5, { statesFilter, typesFilter })
    expect(groups.map(({ groupId }) => groupId)).toEqual(listed)
  })

  test.each(versions('DeleteGroups'))('DeleteGroups %d deduplicates group ids', async (version) => {
    await joinAndSync()
    await fixture.call('OffsetCommit', 9, commitRequest(9, { groupId: 'a' }))
    const { results } = await fixture.call('DeleteGroups', version, { groupsNames: ['no', 'g', 'a', 'no'] })
    expect(results).toEqual([
      { groupId: 'no', errorCode: GROUP_ID_NOT_FOUND },
      { groupId: 'g', errorCode: ERROR_CODES.NON_EMPTY_GROUP },
      { groupId: 'a', errorCode: NONE },
    ])
  })
})

test('handles group and client ids of the maximum length', async () => {
  const long = 'g'.repeat(32_767)
  const request = { ...joinRequest(), groupId: long, rebalanceTimeoutMs: 1_000 }
  expect((await fixture.call('JoinGroup', 9, request, long)).errorCode).toBe(MEMBER_ID_REQUIRED)
  const describe = { groups: [`h${long.slice(1)}`] }
  expect((await fixture.call('DescribeGroups', 6, describe)).groups[0]!.errorCode).toBe(GROUP_ID_NOT_FOUND)
})

describe('a coordinator that is not ready', () => {
  /** Calls each group API for group `g` and returns the error codes. */
  async function codes(): Promise<number[]> {
    const identity = { memberId: null, memberEpoch: -1, topics: null }
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0 }] }]
    return [
      (await fixture.call('JoinGroup', 3, joinRequest())).errorCode,
      (await fixture.call('JoinGroup', 9, joinRequest())).errorCode,
      (await fixture.call('SyncGroup', 3, { groupId: 'g' })).errorCode,
      (await fixture.call('LeaveGroup', 1, { groupId: 'g' })).errorCode,
      (await fixture.call('OffsetCommit', 9, commitRequest(9))).topics[0]!.partitions[0]!.errorCode,
      (await fixture.call('OffsetFetch', 2, { groupId: 'g' })).errorCode,
      (await fixture.call('OffsetFetch', 1, { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] }))
        .topics[0]!.partitions[0]!.errorCode,
      (await fixture.call('OffsetFetch', 9, { groups: [{ groupId: 'g', ...identity }] })).groups[0]!
        .errorCode,
      (await fixture.call('OffsetDelete', 0, { groupId: 'g', topics })).errorCode,
      (await fixture.call('DescribeGroups', 6, { groups: ['g'] })).groups[0]!.errorCode,
      (await fixture.call('DeleteGroups', 2, { groupsNames: ['g'] })).results[0]!.errorCode,
    ]
  }

  test('returns NOT_COORDINATOR before the offsets topic exists', async () => {
    fixture = new GroupHandlersFixture()
    expect(new Set(await codes())).toEqual(new Set([NOT_COORDINATOR]))
    expect((await fixture.call('ListGroups', 5, {})).errorCode).toBe(NONE)
  })

  test('returns COORDINATOR_LOAD_IN_PROGRESS while loading, except for heartbeats', async () => {
    const log = new MemoryMachineLog()
    log.replay = () => new Promise(() => {})
    void fixture.coordinator.host.lead(fixture.coordinator.host.partitionOf('g')!, log)
    expect(new Set(await codes())).toEqual(new Set([COORDINATOR_LOAD_IN_PROGRESS]))
    const heartbeat = { groupId: 'g', memberId: 'x' }
    expect((await fixture.call('Heartbeat', 4, heartbeat)).errorCode).toBe(NONE)
    const list = await fixture.call('ListGroups', 5, {})
    expect(list.errorCode).toBe(COORDINATOR_LOAD_IN_PROGRESS)
  })

  test('returns COORDINATOR_NOT_AVAILABLE until the quorum is restored', async () => {
    const log = fixture.logs.get(fixture.coordinator.host.partitionOf('g')!)!
    log.setRejection('unavailable')
    expect(new Set(await codes())).toEqual(new Set([COORDINATOR_NOT_AVAILABLE]))
    log.setRejection(null)
    await joinAndSync()
  })

  test('returns NOT_COORDINATOR after losing leadership', async () => {
    fixture.coordinator.host.resign(fixture.coordinator.host.partitionOf('g')!)
    expect(new Set(await codes())).toEqual(new Set([NOT_COORDINATOR]))
    const heartbeat = { groupId: 'g', memberId: 'x' }
    expect((await fixture.call('Heartbeat', 4, heartbeat)).errorCode).toBe(NOT_COORDINATOR)
  })
})
