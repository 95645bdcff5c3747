import { describe, expect, test } from 'vitest'
import {
  commitOf,
  fetch,
  GroupMachineRig,
  heartbeat,
  joinOf,
  leave,
  offsetOf,
  stable,
} from '../../../../test/support/group-machine-rig.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'

const DAY_MS = 24 * 3_600_000
const untilMs = Number.POSITIVE_INFINITY

const deleted = (...names: string[]) =>
  new Map(names.map((name) => [name, new Set([offsetOf(0, 0).topicId])]))

describe('F8: commits', () => {
  const cases: [string, (rig: GroupMachineRig) => Parameters<typeof commitOf>[0], ErrorName][] = [
    ['from outside into a group that is not there', () => ({}), 'NONE'],
    ['from outside with a member id', () => ({ memberId: 'x' }), 'NONE'],
    ['from a generation of a group that is not there', () => ({ generation: 1 }), 'GROUP_ID_NOT_FOUND'],
    [
      'from outside into a stable group',
      (rig) => ({ memberId: stable(rig).memberId.slice(0, 0) }),
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'from a member that names no generation',
      (rig) => ({ memberId: stable(rig).memberId }),
      'ILLEGAL_GENERATION',
    ],
    [
      'from another generation',
      (rig) => ({ memberId: stable(rig).memberId, generation: 9 }),
      'ILLEGAL_GENERATION',
    ],
    [
      'from a stranger',
      (rig) => ({ memberId: `${stable(rig).memberId}x`, generation: 1 }),
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'before the assignment',
      (rig) => ({ memberId: rig.ask<'join'>(joinOf()).memberId, generation: 1 }),
      'REBALANCE_IN_PROGRESS',
    ],
    ['from a stable member', (rig) => ({ memberId: stable(rig).memberId, generation: 1 }), 'NONE'],
    [
      'while others are waited for',
      (rig) => {
        const { memberId } = stable(rig)
        rig.send(joinOf())
        return { memberId, generation: 1 }
      },
      'NONE',
    ],
    [
      'with a generation into an empty group',
      (rig) => {
        rig.ask<'commit'>(commitOf())
        return { generation: 0 }
      },
      'UNKNOWN_MEMBER_ID',
    ],
    [
      'from an unknown instance',
      (rig) => ({ memberId: stable(rig).memberId, generation: 1, instanceId: 'i' }),
      'UNKNOWN_MEMBER_ID',
    ],
  ]
  test.each(cases)('F8: %s', (_name, change, error) => {
    const rig = new GroupMachineRig()
    expect(rig.ask<'commit'>(commitOf(change(rig))).errors).toEqual([error])
  })

  test('F8: metadata over the limit is refused alone, counted as Java counts', () => {
    const rig = new GroupMachineRig()
    const offsets = [
      offsetOf(0, 1, { metadata: 'm'.repeat(4097) }),
      offsetOf(1, 2, { metadata: 'é'.repeat(4096) }),
    ]
    expect(rig.ask<'commit'>(commitOf({ offsets })).errors).toEqual(['OFFSET_METADATA_TOO_LARGE', 'NONE'])
    expect(rig.ask<'fetch-offsets'>(fetch()).topics[0]!.partitions).toMatchObject([{ partition: 1 }])
  })

  test('F8: a commit of nothing leaves no group behind', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf({ offsets: [] }))
    expect(rig.machine.groups.size).toBe(0)
  })
})

describe('F9, F10: fetching offsets', () => {
  test('F9: nothing committed is -1 and no error, also in a group that is not there', () => {
    const topics = [{ topic: 't', partitions: [0, 7] }]
    const none = { offset: -1, leaderEpoch: -1, metadata: '', error: 'NONE' }
    expect(new GroupMachineRig().ask<'fetch-offsets'>({ ...fetch(), topics }).topics).toEqual([
      {
        topic: 't',
        partitions: [
          { partition: 0, ...none },
          { partition: 7, ...none },
        ],
      },
    ])
    expect(new GroupMachineRig().ask<'fetch-offsets'>(fetch()).topics).toEqual([])
  })

  test('F10: what was committed comes back as it was', () => {
    const rig = new GroupMachineRig()
    const offsets = [
      offsetOf(3, 2 ** 40, { leaderEpoch: 7, metadata: 'né\u0000' }),
      offsetOf(1, -5, { topic: 'u' }),
    ]
    rig.ask<'commit'>(commitOf({ offsets }))
    expect(rig.ask<'fetch-offsets'>(fetch()).topics).toEqual([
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

  test('F9: offsets of an open transaction are unstable, then count, or never did', () => {
    const rig = new GroupMachineRig()
    const inTransaction = (producerId: number, partition: number) => ({
      kind: 'transactional-commit' as const,
      groupId: 'g',
      producerId,
      producerEpoch: 0,
      generation: -1,
      memberId: '',
      instanceId: null,
      offsets: [offsetOf(partition, 100 + partition)],
    })
    rig.ask<'commit'>(commitOf())
    expect(rig.ask<'transactional-commit'>(inTransaction(1, 0)).errors).toEqual(['NONE'])
    rig.ask<'transactional-commit'>(inTransaction(2, 1))
    expect(rig.ask<'fetch-offsets'>(fetch(true)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: -1, error: 'UNSTABLE_OFFSET_COMMIT' },
      { partition: 1, offset: -1, error: 'UNSTABLE_OFFSET_COMMIT' },
    ])
    expect(rig.ask<'fetch-offsets'>(fetch(false)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: 5, error: 'NONE' },
    ])
    rig.machine.endTransaction(1, true)
    rig.machine.endTransaction(2, false)
    expect(rig.ask<'fetch-offsets'>(fetch(true)).topics[0]!.partitions).toMatchObject([
      { partition: 0, offset: 100, error: 'NONE' },
    ])
  })

  test('F9: a plain commit after a transactional one is not undone by its marker', () => {
    const rig = new GroupMachineRig()
    rig.ask<'transactional-commit'>({
      kind: 'transactional-commit',
      groupId: 'g',
      producerId: 1,
      producerEpoch: 0,
      generation: -1,
      memberId: '',
      instanceId: null,
      offsets: [offsetOf(0, 100)],
    })
    rig.ask<'commit'>(commitOf({ offsets: [offsetOf(0, 200)] }))
    rig.machine.endTransaction(1, true)
    expect(rig.ask<'fetch-offsets'>(fetch()).topics[0]!.partitions[0]!.offset).toBe(200)
  })
})

describe('F13: retention', () => {
  test('F13: offsets go seven days after the group emptied, and the group with them', () => {
    const rig = new GroupMachineRig()
    const a = stable(rig)
    rig.ask<'commit'>(commitOf({ memberId: a.memberId, generation: 1 }))
    for (let day = 0; day < 8; day++) {
      for (let hour = 0; hour < 24 * 720; hour++) {
        rig.advance(5_000)
        rig.ask<'heartbeat'>(heartbeat(a.memberId, 1))
      }
    }
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    rig.ask<'leave'>(leave({ memberId: a.memberId }))
    rig.advance(7 * DAY_MS - 600_000)
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    rig.advance(1_200_000)
    expect(rig.machine.groups.size).toBe(0)
    expect(rig.events.slice(-2).map(({ event }) => event)).toMatchObject([
      { kind: 'offset', committed: null },
      { kind: 'group', record: null },
    ])
  })

  test('F13: a group that never had members keeps offsets seven days from each commit', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf({ offsets: [offsetOf(0, 1)] }))
    rig.advance(4 * DAY_MS)
    rig.ask<'commit'>(commitOf({ offsets: [offsetOf(1, 1)] }))
    rig.advance(3 * DAY_MS + 600_000)
    expect(rig.ask<'fetch-offsets'>(fetch()).topics[0]!.partitions).toMatchObject([{ partition: 1 }])
    rig.advance(4 * DAY_MS + 600_000)
    expect(rig.machine.groups.size).toBe(0)
  })

  test('F13: a commit with its own retention goes by that', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf({ retentionMs: 3_600_000 }))
    rig.advance(3_000_000)
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.length).toBe(1)
    rig.advance(1_200_000)
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.length).toBe(0)
  })

  test('F13: live consumers keep the topics they read, and no others', () => {
    const rig = new GroupMachineRig({ offsetsRetentionMs: 60_000, offsetsRetentionCheckMs: 10_000 })
    const a = stable(rig)
    const offsets = [offsetOf(0, 1), offsetOf(0, 1, { topic: 'u' })]
    rig.ask<'commit'>(commitOf({ memberId: a.memberId, generation: 1, offsets }))
    for (let elapsedMs = 0; elapsedMs < 80_000; elapsedMs += 5_000) {
      rig.advance(5_000)
      rig.ask<'heartbeat'>(heartbeat(a.memberId, 1))
    }
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['t'])
  })

  test('F13: offsets of a deleted topic go with it, in every group', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(0, 2, { topic: 'u' })] }))
    rig.ask<'commit'>(commitOf({ groupId: 'h' }))
    rig.send({ kind: 'topics-deleted', topics: deleted('t'), untilMs })
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['u'])
    expect(rig.ask<'fetch-offsets'>({ ...fetch(), groupId: 'h' }).topics).toEqual([])
  })
})

describe('deleting', () => {
  const deleteOf = (topic: string, groupId = 'g') => ({
    kind: 'delete-offsets' as const,
    groupId,
    topics: [{ topic, partitions: [0, 1] }],
  })

  test('offsets of a topic that is read are kept', () => {
    const rig = new GroupMachineRig()
    const a = stable(rig)
    const offsets = [offsetOf(0, 1), offsetOf(0, 1, { topic: 'u' })]
    rig.ask<'commit'>(commitOf({ memberId: a.memberId, generation: 1, offsets }))
    expect(rig.ask<'delete-offsets'>(deleteOf('t')).topics[0]!.partitions).toEqual([
      { partition: 0, error: 'GROUP_SUBSCRIBED_TO_TOPIC' },
      { partition: 1, error: 'GROUP_SUBSCRIBED_TO_TOPIC' },
    ])
    expect(rig.ask<'delete-offsets'>(deleteOf('u')).topics[0]!.partitions[0]!.error).toBe('NONE')
    expect(rig.ask<'fetch-offsets'>(fetch()).topics.map(({ topic }) => topic)).toEqual(['t'])
    rig.ask<'leave'>(leave({ memberId: a.memberId }))
    expect(rig.ask<'delete-offsets'>(deleteOf('t')).topics[0]!.partitions[0]!.error).toBe('NONE')
  })

  test('offsets of a live group that is not of consumers, of none, and of no name', () => {
    const rig = new GroupMachineRig()
    stable(rig, { protocolType: 'connect' })
    expect(rig.ask<'delete-offsets'>(deleteOf('t')).error).toBe('NON_EMPTY_GROUP')
    expect(rig.ask<'delete-offsets'>(deleteOf('t', 'no')).error).toBe('GROUP_ID_NOT_FOUND')
    expect(rig.ask<'delete-offsets'>(deleteOf('t', '')).error).toBe('INVALID_GROUP_ID')
  })

  test('a group whose subscriptions can not be read is taken to read everything', () => {
    const rig = new GroupMachineRig()
    stable(rig, { protocols: [{ name: 'range', metadata: Buffer.from([0]) }] })
    expect(rig.ask<'delete-offsets'>(deleteOf('t')).topics[0]!.partitions[0]!.error).toBe(
      'GROUP_SUBSCRIBED_TO_TOPIC',
    )
  })

  test('groups go when they are empty, with all their offsets, each name once', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf({ groupId: 'simple' }))
    stable(rig)
    const ticket = rig.send({ kind: 'delete-groups', groupIds: ['simple', 'g', 'no', 'no'] })
    expect(rig.replies.get(ticket)).toEqual({
      kind: 'delete-groups',
      groups: [
        { groupId: 'simple', error: 'NONE' },
        { groupId: 'g', error: 'NON_EMPTY_GROUP' },
        { groupId: 'no', error: 'GROUP_ID_NOT_FOUND' },
      ],
    })
    expect([...rig.machine.groups.keys()]).toEqual(['g'])
  })

  test('a group whose offsets were deleted one by one can still be deleted', () => {
    const rig = new GroupMachineRig()
    rig.ask<'commit'>(commitOf())
    rig.ask<'delete-offsets'>(deleteOf('t'))
    const ticket = rig.send({ kind: 'delete-groups', groupIds: ['g'] })
    expect(rig.replies.get(ticket)).toMatchObject({ groups: [{ error: 'NONE' }] })
  })
})

describe('many offsets', () => {
  const COUNT = 20_000
  const partitions = Array.from({ length: COUNT }, (_, partition) => partition)

  test('of as many transactions are looked up, and deleted, one by one', () => {
    const rig = new GroupMachineRig()
    const commit = { ...commitOf(), kind: 'transactional-commit' as const, producerEpoch: 0 }
    for (const partition of partitions)
      rig.ask<'transactional-commit'>({
        ...commit,
        producerId: partition,
        offsets: [offsetOf(partition, 1)],
      })
    const topics = [{ topic: 't', partitions }]
    const asked = { kind: 'fetch-offsets' as const, groupId: 'g', topics, requireStable: true }
    const errorsOf = () => rig.ask<'fetch-offsets'>(asked).topics[0]!.partitions.map(({ error }) => error)
    expect(new Set(errorsOf())).toEqual(new Set(['UNSTABLE_OFFSET_COMMIT']))
    rig.machine.endTransaction(1, true)
    expect(errorsOf().filter((error) => error === 'NONE')).toHaveLength(1)
    rig.send({ kind: 'delete-groups', groupIds: ['g'] })
    expect(rig.machine.groups.size).toBe(0)
    expect(rig.memory.all.usedBytes).toBe(0)
  }, 8_000)

  test('are no matter to who deletes other topics', () => {
    const rig = new GroupMachineRig()
    for (const topic of ['t0', 't1', 't2'])
      rig.ask<'commit'>(
        commitOf({ offsets: partitions.map((partition) => offsetOf(partition, 1, { topic })) }),
      )
    const before = rig.events.length
    for (let topic = 0; topic < 5_000; topic++)
      rig.send({ kind: 'topics-deleted', topics: deleted(`other${topic}`), untilMs })
    expect(rig.events.length).toBe(before)
  }, 8_000)

  test('go with their topics some in each decision, until it is said to be done', () => {
    const rig = new GroupMachineRig()
    const offsets = partitions.slice(0, 3_000).map((partition) => offsetOf(partition, 1))
    rig.ask<'commit'>(commitOf({ offsets }))
    rig.ask<'commit'>(commitOf({ offsets: [offsetOf(0, 1, { topic: 'other' })] }))
    const replies = [0, 1, 2].map(() => {
      const ticket = rig.send({ kind: 'topics-deleted', topics: deleted('t', 'no'), untilMs })
      return rig.replies.get(ticket)
    })
    expect(replies).toEqual([false, true, true].map((isDone) => ({ kind: 'topics-deleted', isDone })))
    expect([...rig.machine.groups.get('g')!.offsets.topics()]).toEqual(['other'])
  })

  test('expire some in each decision, of one group too, until the pass is through', () => {
    const rig = new GroupMachineRig()
    for (const [groupId, count] of [
      ['a', 7_000],
      ['b', 1_500],
      ['c', 500],
    ] as const)
      rig.ask<'commit'>(
        commitOf({
          groupId,
          offsets: partitions.slice(0, count).map((partition) => offsetOf(partition, 1)),
        }),
      )
    const late = { ...rig.now(), wallMs: rig.now().wallMs + 8 * DAY_MS }
    const delays: (number | null)[] = []
    const counts: number[] = []
    for (let decisions = 0; decisions < 5; decisions++) {
      const { events, timers } = rig.machine.decide({ kind: 'retention-due' }, -1, late)
      for (const event of events) rig.machine.apply(event)
      counts.push(events.length)
      delays.push(timers.find(({ key }) => key === 'retention')!.delayMs)
    }
    expect(counts).toEqual([2_000, 2_000, 2_000, 2_000, 1_000])
    expect(delays).toEqual([0, 0, 0, 0, 600_000])
    rig.machine.decide({ kind: 'retention-due' }, -1, late)
    expect([rig.machine.groups.size, rig.memory.all.usedBytes]).toEqual([0, 0])
  })
})
