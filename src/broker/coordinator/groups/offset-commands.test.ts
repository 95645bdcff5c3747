import { beforeEach, describe, expect, test } from 'vitest'
import {
  commitOf,
  fetch,
  GroupMachineFixture,
  heartbeat,
  joinOf,
  leave,
  offsetOf,
  stable,
} from '../../../../test/support/fixtures/group-machine-fixture.ts'
import { COPIED_OFFSET_EPOCH } from '../../../model/broker/link.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'

const DAY_MS = 24 * 3_600_000
const untilMs = Number.POSITIVE_INFINITY

const deletedTopics = (...names: string[]) =>
  new Map(names.map((name) => [name, new Set([offsetOf(0, 0).topicId])]))

const inTransaction = (producerId: number, partition: number) => ({
  ...commitOf({ offsets: [offsetOf(partition, 100 + partition)] }),
  kind: 'transactional-commit' as const,
  producerId,
  producerEpoch: 0,
})

let fixture: GroupMachineFixture
beforeEach(() => {
  fixture = new GroupMachineFixture()
})

describe('F8: OffsetCommit', () => {
  const cases: [string, (fixture: GroupMachineFixture) => Parameters<typeof commitOf>[0], ErrorName][] = [
    ['from a standalone consumer to a nonexistent group', () => ({}), 'NONE'],
    ['from a standalone consumer with a member ID', () => ({ memberId: 'x' }), 'NONE'],
    ['with a generation to a nonexistent group', () => ({ generation: 1 }), 'GROUP_ID_NOT_FOUND'],
    [
      'from a standalone consumer to a stable group',
      (fixture) => ({ memberId: stable(fixture).memberId.slice(0, 0) }),
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'from a member without a generation',
      (fixture) => ({ memberId: stable(fixture).memberId }),
      'ILLEGAL_GENERATION',
    ],
    [
      'from another generation',
      (fixture) => ({ memberId: stable(fixture).memberId, generation: 9 }),
      'ILLEGAL_GENERATION',
    ],
    [
      'from an unknown member',
      (fixture) => ({ memberId: `${stable(fixture).memberId}x`, generation: 1 }),
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'before SyncGroup',
      (fixture) => ({ memberId: fixture.request<'join'>(joinOf()).memberId, generation: 1 }),
      'REBALANCE_IN_PROGRESS',
    ],
    ['from a stable member', (fixture) => ({ memberId: stable(fixture).memberId, generation: 1 }), 'NONE'],
    [
      'during the join phase',
      (fixture) => {
        const { memberId } = stable(fixture)
        fixture.send(joinOf())
        return { memberId, generation: 1 }
      },
      'NONE',
    ],
    [
      'with a generation to an empty group',
      (fixture) => {
        fixture.request<'commit'>(commitOf())
        return { generation: 0 }
      },
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'from an unknown instance',
      (fixture) => ({ memberId: stable(fixture).memberId, generation: 1, instanceId: 'i' }),
      'UNKNOWN_MEMBER_ID',
    ],
  ]
  test.each(cases)('F8: validates a commit %s', (_name, change, error) => {
    expect(fixture.request<'commit'>(commitOf(change(fixture))).errors).toEqual([error])
  })

  test('F8: rejects only the offset whose metadata is too long, measured in UTF-16 code units', () => {
    const offsets = [
      offsetOf(0, 1, { metadata: 'm'.repeat(4097) }),
      offsetOf(1, 2, { metadata: 'é'.repeat(4096) }),
    ]
    expect(fixture.request<'commit'>(commitOf({ offsets })).errors).toEqual([
      'OFFSET_METADATA_TOO_LARGE',
      'NONE',
    ])
    expect(fixture.request<'fetch-offsets'>(fetch()).topics[0]!.partitions).toMatchObject([{ partition: 1 }])
  })

  test('F8: does not create a group for an empty commit', () => {
    fixture.request<'commit'>(commitOf({ offsets: [] }))
    expect(fixture.machine.groups.size).toBe(0)
  })
})

describe('F9, F10: OffsetFetch', () => {
  test('F9: returns -1 without an error if no offset is committed, even for a nonexistent group', () => {
    const topics = [{ topic: 't', partitions: [0, 7] }]
    const none = { offset: -1, leaderEpoch: -1, metadata: '', error: 'NONE' }
    expect(new GroupMachineFixture().request<'fetch-offsets'>({ ...fetch(), topics }).topics).toEqual([
      {
        topic: 't',
        partitions: [
          { partition: 0, ...none },
          { partition: 7, ...none },
        ],
      },
    ])
    expect(new GroupMachineFixture().request<'fetch-offsets'>(fetch()).topics).toEqual([])
  })

  test('F10: returns the committed offset, leader epoch and metadata unchanged', () => {
    const offsets = [
      offsetOf(3, 2 ** 40, { leaderEpoch: 7, metadata: 'né\u0000' }),
      offsetOf(1, -5, { topic: 'u' }),
    ]
    fixture.request<'commit'>(commitOf({ offsets }))
    expect(fixture.request<'fetch-offsets'>(fetch()).topics).toEqual([
      {
        topic: 't',
        partitions: [{ partition: 3, offset: 2 ** 40, leaderEpoch: 7, metadata: 'né\u0000', error: 'NONE' }],
      },
      {
        topic: 'u',
        partitions: [{ partition: 1, offset: -5, leaderEpoch: -1, metadata: '', error: 'NONE' }],
      },
    ])
  })

  test('F9: reports transactional offsets as unstable until they are committed or aborted', () => {
    fixture.request<'commit'>(commitOf())
    expect(fixture.request<'transactional-commit'>(inTransaction(1, 0)).errors).toEqual(['NONE'])
    fixture.request<'transactional-commit'>(inTransaction(2, 1))
    expect(fixture.request<'fetch-offsets'>(fetch(true)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: -1, error: 'UNSTABLE_OFFSET_COMMIT' },
      { partition: 1, offset: -1, error: 'UNSTABLE_OFFSET_COMMIT' },
    ])
    expect(fixture.request<'fetch-offsets'>(fetch(false)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: 5, error: 'NONE' },
    ])
    fixture.machine.endTransaction(1, true)
    fixture.machine.endTransaction(2, false)
    expect(fixture.request<'fetch-offsets'>(fetch(true)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: 100, error: 'NONE' },
    ])
  })

  test('rejects a transactional commit from an earlier generation', () => {
    const zombie = { ...inTransaction(1, 0), memberId: stable(fixture).memberId, generation: 0 }
    expect(fixture.request<'transactional-commit'>(zombie).error).toBe('ILLEGAL_GENERATION')
  })

  test('F9: does not let a transaction marker overwrite a later non-transactional commit', () => {
    fixture.request<'transactional-commit'>(inTransaction(1, 0))
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(0, 200)] }))
    fixture.machine.endTransaction(1, true)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics[0]!.partitions[0]!.offset).toBe(200)
  })
})

describe('F13: retention', () => {
  test('F13: deletes a group and its offsets seven days after it became empty', () => {
    const a = stable(fixture)
    fixture.request<'commit'>(commitOf({ memberId: a.memberId, generation: 1 }))
    for (let day = 0; day < 8; day++) {
      for (let hour = 0; hour < 24 * 720; hour++) {
        fixture.advance(5_000)
        fixture.request<'heartbeat'>(heartbeat(a.memberId, 1))
      }
    }
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    fixture.request<'leave'>(leave({ memberId: a.memberId }))
    fixture.advance(7 * DAY_MS - 600_000)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    fixture.advance(1_200_000)
    expect(fixture.machine.groups.size).toBe(0)
    expect(fixture.events.slice(-2).map(({ event }) => event)).toMatchObject([
      { kind: 'offset', committed: null },
      { kind: 'group', record: null },
    ])
  })

  test('F13: expires each offset seven days after its commit if the group never had members', () => {
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(0, 1)] }))
    fixture.advance(4 * DAY_MS)
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(1, 1)] }))
    fixture.advance(3 * DAY_MS + 600_000)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics[0]!.partitions).toMatchObject([{ partition: 1 }])
    fixture.advance(4 * DAY_MS + 600_000)
    expect(fixture.machine.groups.size).toBe(0)
  })

  test('F13: honours the retention time of a commit request', () => {
    fixture.request<'commit'>(commitOf({ retentionMs: 3_600_000 }))
    fixture.advance(3_000_000)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    fixture.advance(1_200_000)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.length).toBe(0)
  })

  test('F13: expires only the offsets of unsubscribed topics in an active group', () => {
    fixture = new GroupMachineFixture({ offsetsRetentionMs: 60_000, offsetsRetentionCheckMs: 10_000 })
    const a = stable(fixture)
    const offsets = [offsetOf(0, 1), offsetOf(0, 1, { topic: 'u' })]
    fixture.request<'commit'>(commitOf({ memberId: a.memberId, generation: 1, offsets }))
    for (let elapsedMs = 0; elapsedMs < 80_000; elapsedMs += 5_000) {
      fixture.advance(5_000)
      fixture.request<'heartbeat'>(heartbeat(a.memberId, 1))
    }
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['t'])
  })

  test.each([false, true])(
    "keeps a link's copy for the whole retention after the link (the group had members: %s)",
    (hadMembers) => {
      let hasLink = true
      const config = { hasLink: () => hasLink }
      fixture = new GroupMachineFixture(config)
      if (hadMembers) fixture.request<'leave'>(leave({ memberId: stable(fixture).memberId }))
      const offsets = [offsetOf(0, 1, { leaderEpoch: COPIED_OFFSET_EPOCH }), offsetOf(1, 1)]
      fixture.request<'commit'>(commitOf({ offsets }))
      fixture.advance(30 * DAY_MS)
      hasLink = false
      fixture.advance(7 * DAY_MS - 600_000)
      expect(fixture.request<'fetch-offsets'>(fetch()).topics[0]!.partitions).toMatchObject([
        { partition: 0, offset: 1 },
      ])
      fixture.advance(1_800_000)
      expect(fixture.machine.groups.size).toBe(0)
    },
  )

  test('F13: removes the offsets of a deleted topic from every group', () => {
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(0, 2, { topic: 'u' })] }))
    fixture.request<'commit'>(commitOf({ groupId: 'h' }))
    fixture.send({ kind: 'topics-deleted', topics: deletedTopics('t'), untilMs })
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['u'])
    expect(fixture.request<'fetch-offsets'>({ ...fetch(), groupId: 'h' }).topics).toEqual([])
  })
})

describe('OffsetDelete and DeleteGroups', () => {
  const deleteOffsets = (topic: string, groupId = 'g') => ({
    kind: 'delete-offsets' as const,
    groupId,
    topics: [{ topic, partitions: [0, 1] }],
  })

  test('does not delete the offsets of a subscribed topic', () => {
    const a = stable(fixture)
    const offsets = [offsetOf(0, 1), offsetOf(0, 1, { topic: 'u' })]
    fixture.request<'commit'>(commitOf({ memberId: a.memberId, generation: 1, offsets }))
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t')).topics[0]!.partitions).toEqual([
      { partition: 0, error: 'GROUP_SUBSCRIBED_TO_TOPIC' },
      { partition: 1, error: 'GROUP_SUBSCRIBED_TO_TOPIC' },
    ])
    expect(fixture.request<'delete-offsets'>(deleteOffsets('u')).topics[0]!.partitions[0]!.error).toBe('NONE')
    expect(fixture.request<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['t'])
    fixture.request<'leave'>(leave({ memberId: a.memberId }))
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t')).topics[0]!.partitions[0]!.error).toBe('NONE')
  })

  test('rejects OffsetDelete for an active non-consumer group, an unknown group and an empty group ID', () => {
    stable(fixture, { protocolType: 'connect' })
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t')).error).toBe('NON_EMPTY_GROUP')
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t', 'no')).error).toBe('GROUP_ID_NOT_FOUND')
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t', '')).error).toBe('INVALID_GROUP_ID')
  })

  test('treats a group with malformed subscriptions as subscribed to all topics', () => {
    stable(fixture, { protocols: [{ name: 'range', metadata: Buffer.from([0]) }] })
    expect(fixture.request<'delete-offsets'>(deleteOffsets('t')).topics[0]!.partitions[0]!.error).toBe(
      'GROUP_SUBSCRIBED_TO_TOPIC',
    )
  })

  test('deletes only empty groups and returns one result per group ID', () => {
    fixture.request<'commit'>(commitOf({ groupId: 'simple' }))
    stable(fixture)
    const requestId = fixture.send({ kind: 'delete-groups', groupIds: ['simple', 'g', 'no', 'no'] })
    expect(fixture.replies.get(requestId)).toEqual({
      kind: 'delete-groups',
      groups: [
        { groupId: 'simple', error: 'NONE' },
        { groupId: 'g', error: 'NON_EMPTY_GROUP' },
        { groupId: 'no', error: 'GROUP_ID_NOT_FOUND' },
      ],
    })
    expect([...fixture.machine.groups.keys()]).toEqual(['g'])
  })

  test('deletes a group whose offsets have already been deleted', () => {
    fixture.request<'commit'>(commitOf())
    fixture.request<'delete-offsets'>(deleteOffsets('t'))
    const requestId = fixture.send({ kind: 'delete-groups', groupIds: ['g'] })
    expect(fixture.replies.get(requestId)).toMatchObject({ groups: [{ error: 'NONE' }] })
  })
})

describe('groups with many offsets', () => {
  const COUNT = 20_000
  const partitions = Array.from({ length: COUNT }, (_, partition) => partition)

  test('fetches and deletes the offsets of 20,000 open transactions quickly', () => {
    const commit = { ...commitOf(), kind: 'transactional-commit' as const, producerEpoch: 0 }
    for (const partition of partitions)
      fixture.request<'transactional-commit'>({
        ...commit,
        producerId: partition,
        offsets: [offsetOf(partition, 1)],
      })
    const topics = [{ topic: 't', partitions }]
    const request = { kind: 'fetch-offsets' as const, groupId: 'g', topics, requireStable: true }
    const errorsOf = () =>
      fixture.request<'fetch-offsets'>(request).topics[0]!.partitions.map(({ error }) => error)
    expect(new Set(errorsOf())).toEqual(new Set(['UNSTABLE_OFFSET_COMMIT']))
    fixture.machine.endTransaction(1, true)
    expect(errorsOf().filter((error) => error === 'NONE')).toHaveLength(1)
    fixture.send({ kind: 'delete-groups', groupIds: ['g'] })
    expect(fixture.machine.groups.size).toBe(0)
    expect(fixture.memory.total.usedBytes).toBe(0)
  }, 8_000)

  test('deletes unrelated topics without scanning all offsets', () => {
    for (const topic of ['t0', 't1', 't2'])
      fixture.request<'commit'>(
        commitOf({ offsets: partitions.map((partition) => offsetOf(partition, 1, { topic })) }),
      )
    const before = fixture.events.length
    for (let topic = 0; topic < 5_000; topic++)
      fixture.send({ kind: 'topics-deleted', topics: deletedTopics(`other${topic}`), untilMs })
    expect(fixture.events.length).toBe(before)
  }, 8_000)

  test('removes the offsets of a deleted topic in bounded steps and reports completion', () => {
    const offsets = partitions.slice(0, 3_000).map((partition) => offsetOf(partition, 1))
    fixture.request<'commit'>(commitOf({ offsets }))
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(0, 1, { topic: 'other' })] }))
    const replies = [0, 1, 2].map(() => {
      const requestId = fixture.send({ kind: 'topics-deleted', topics: deletedTopics('t', 'no'), untilMs })
      return fixture.replies.get(requestId)
    })
    expect(replies).toEqual([false, true, true].map((isDone) => ({ kind: 'topics-deleted', isDone })))
    expect([...fixture.machine.groups.get('g')!.offsets.topics()]).toEqual(['other'])
  })

  test('expires offsets in bounded steps, even within one group', () => {
    for (const [groupId, count] of [
      ['a', 7_000],
      ['b', 1_500],
      ['c', 500],
    ] as const)
      fixture.request<'commit'>(
        commitOf({
          groupId,
          offsets: partitions.slice(0, count).map((partition) => offsetOf(partition, 1)),
        }),
      )
    const late = { ...fixture.now(), wallMs: fixture.now().wallMs + 8 * DAY_MS }
    const delays: (number | null)[] = []
    const counts: number[] = []
    for (let decisions = 0; decisions < 5; decisions++) {
      const { events, timers } = fixture.machine.decide({ kind: 'retention-due' }, -1, late)
      for (const event of events) fixture.machine.apply(event)
      counts.push(events.length)
      delays.push(timers.find(({ key }) => key === 'retention')!.delayMs)
    }
    expect(counts).toEqual([2_000, 2_000, 2_000, 2_000, 1_000])
    expect(delays).toEqual([0, 0, 0, 0, 600_000])
    fixture.machine.decide({ kind: 'retention-due' }, -1, late)
    expect([fixture.machine.groups.size, fixture.memory.total.usedBytes]).toEqual([0, 0])
  })
})
