import { beforeEach, describe, expect, test } from 'vitest'
import {
  GroupMachineFixture,
  heartbeat,
  joinOf,
  leave,
  stable,
  stablePair,
  stateOf,
  subscription,
  sync,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { JoinCommand } from '../group-types.ts'

let fixture: GroupMachineFixture
beforeEach(() => {
  fixture = new GroupMachineFixture()
})

describe('F1: member ids', () => {
  test('F1: assigns an ID to a new dynamic member and requires it to rejoin', () => {
    const assigned = fixture.request<'join'>(joinOf({ isMemberIdRequired: true }))
    expect(assigned).toMatchObject({ error: 'MEMBER_ID_REQUIRED', memberId: 'c-id1', generation: -1 })
    const joined = fixture.request<'join'>(joinOf({ isMemberIdRequired: true, memberId: assigned.memberId }))
    expect(joined).toMatchObject({ error: 'NONE', memberId: 'c-id1', generation: 1 })
  })

  test('F1: expires an unused member ID and its empty group after the session timeout', () => {
    const assigned = fixture.request<'join'>(joinOf({ isMemberIdRequired: true }))
    fixture.advance(9_999)
    expect(fixture.machine.groups.size).toBe(1)
    fixture.advance(1)
    expect(fixture.machine.groups.size).toBe(0)
    expect(fixture.request<'join'>(joinOf({ memberId: assigned.memberId })).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('F1: lets a static member join without requesting an ID first', () => {
    const joined = new GroupMachineFixture().request<'join'>(
      joinOf({ isMemberIdRequired: true, instanceId: 'i' }),
    )
    expect(joined).toMatchObject({ error: 'NONE', memberId: 'i-id1' })
  })

  test('F1: limits the number of pending member IDs', () => {
    fixture = new GroupMachineFixture({ pendingMembersMax: 1 })
    fixture.request<'join'>(joinOf({ isMemberIdRequired: true }))
    expect(fixture.request<'join'>(joinOf({ isMemberIdRequired: true })).error).toBe('GROUP_MAX_SIZE_REACHED')
  })

  test('F1: returns UNKNOWN_MEMBER_ID for a member ID in a nonexistent group', () => {
    expect(new GroupMachineFixture().request<'join'>(joinOf({ memberId: 'x' }))).toMatchObject({
      error: 'UNKNOWN_MEMBER_ID',
      memberId: 'x',
    })
  })
})

describe('F2: initial rebalance', () => {
  test('F2: puts members that join during the initial delay in the same generation', () => {
    fixture = new GroupMachineFixture({ initialRebalanceDelayMs: 3_000 })
    const first = fixture.send(joinOf())
    fixture.advance(2_000)
    const second = fixture.send(joinOf())
    fixture.advance(3_999)
    expect(fixture.isParked(first)).toBe(true)
    fixture.advance(1)
    expect(fixture.replyTo<'join'>(first)).toMatchObject({ generation: 1 })
    expect(fixture.replyTo<'join'>(second)).toMatchObject({ generation: 1 })
  })

  test('F2: extends the initial delay at most to the rebalance timeout', () => {
    fixture = new GroupMachineFixture({ initialRebalanceDelayMs: 3_000 })
    const first = fixture.send(joinOf({ rebalanceTimeoutMs: 7_000 }))
    for (let elapsedMs = 0; elapsedMs < 6_900; elapsedMs += 100) {
      fixture.advance(100)
      fixture.send(joinOf({ rebalanceTimeoutMs: 7_000 }))
      expect(fixture.isParked(first)).toBe(true)
    }
    fixture.advance(100)
    expect(fixture.replyTo<'join'>(first).generation).toBe(1)
  })

  test('F2: completes the first join immediately if no delay is configured', () => {
    expect(new GroupMachineFixture().request<'join'>(joinOf())).toMatchObject({
      error: 'NONE',
      generation: 1,
    })
  })
})

describe('F3: leader and protocol selection', () => {
  test('F3: sends the member list only to the leader', () => {
    const [a, b] = stablePair(new GroupMachineFixture())
    expect(a.members.map(({ memberId }) => memberId)).toEqual([a.memberId, b.memberId])
    expect(a.leader).toBe(a.memberId)
    expect(b.members).toEqual([])
    expect(b.leader).toBe(a.memberId)
  })

  test('F3: selects the commonly supported protocol that most members prefer', () => {
    const withProtocols = (...names: string[]) => ({
      protocols: names.map((name) => ({ name, metadata: subscription('t') })),
    })
    const first = fixture.request<'join'>(joinOf(withProtocols('a', 'b', 'c')))
    fixture.send(joinOf(withProtocols('b', 'a')))
    fixture.send(joinOf(withProtocols('c', 'b', 'a')))
    fixture.send(joinOf({ ...withProtocols('b', 'a'), memberId: '' }))
    const requestId = fixture.send(joinOf({ ...withProtocols('a', 'b', 'c'), memberId: first.memberId }))
    fixture.advance(1_000)
    expect(fixture.replyTo<'join'>(requestId).protocol).toBe('b')
  })

  test.each<[string, Partial<JoinCommand>]>([
    ['no protocols', { protocols: [] }],
    ['no protocol type', { protocolType: '' }],
  ])('F3: rejects a first member with %s', (_name, change) => {
    fixture = new GroupMachineFixture()
    expect(fixture.request<'join'>(joinOf(change)).error).toBe('INCONSISTENT_GROUP_PROTOCOL')
    expect(fixture.machine.groups.size).toBe(0)
  })

  test.each<[string, Partial<JoinCommand>]>([
    ['a different protocol type', { protocolType: 'connect' }],
    ['no protocol in common', { protocols: [{ name: 'other', metadata: subscription() }] }],
  ])('F3: rejects an additional member with %s', (_name, change) => {
    fixture = new GroupMachineFixture()
    stable(fixture)
    expect(fixture.request<'join'>(joinOf(change)).error).toBe('INCONSISTENT_GROUP_PROTOCOL')
    expect(stateOf(fixture)).toBe('Stable')
  })
})

describe('F4: members that miss a rebalance', () => {
  test('F4: removes a dynamic member that does not rejoin in time', () => {
    const a = stable(fixture, { rebalanceTimeoutMs: 4_000, sessionTimeoutMs: 30_000 })
    fixture.advance(5_000)
    const requestId = fixture.send(joinOf({ rebalanceTimeoutMs: 4_000 }))
    fixture.advance(3_999)
    expect(fixture.isParked(requestId)).toBe(true)
    fixture.advance(1)
    const b = fixture.replyTo<'join'>(requestId)
    expect(b.members.map(({ memberId }) => memberId)).toEqual([b.memberId])
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('F4: keeps a static member that does not rejoin until its session expires', () => {
    const a = stable(fixture, { instanceId: 'a', rebalanceTimeoutMs: 4_000, sessionTimeoutMs: 30_000 })
    fixture.advance(5_000)
    const requestId = fixture.send(joinOf({ rebalanceTimeoutMs: 4_000, sessionTimeoutMs: 60_000 }))
    fixture.advance(4_000)
    const b = fixture.replyTo<'join'>(requestId)
    expect(b.members.map(({ instanceId }) => instanceId)).toEqual(['a', null])
    expect(b.leader).toBe(b.memberId)
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1, 'a')).error).toBe('ILLEGAL_GENERATION')
    fixture.advance(30_000)
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1, 'a')).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('F4: prolongs the rebalance while only static members that have not rejoined remain', () => {
    const a = stable(fixture, { instanceId: 'a', rebalanceTimeoutMs: 1_000, sessionTimeoutMs: 30_000 })
    fixture.advance(5_000)
    const b = fixture.send(joinOf({ rebalanceTimeoutMs: 1_000 }))
    const [, second] = [...fixture.machine.groups.get('g')!.members.keys()]
    fixture.request<'leave'>(leave({ memberId: second! }))
    expect(fixture.replyTo<'join'>(b).error).toBe('UNKNOWN_MEMBER_ID')
    fixture.advance(3_000)
    expect(stateOf(fixture)).toBe('PreparingRebalance')
    const rejoined = fixture.request<'join'>(joinOf({ memberId: a.memberId, instanceId: 'a' }))
    expect(rejoined).toMatchObject({ error: 'NONE', generation: 2 })
  })
})

describe('F5: heartbeats', () => {
  test('F5: returns REBALANCE_IN_PROGRESS during a rebalance and renews the session', () => {
    const a = stable(fixture)
    fixture.advance(5_000)
    fixture.send(joinOf())
    fixture.advance(5_000 - 1)
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('REBALANCE_IN_PROGRESS')
    fixture.advance(9_999)
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('REBALANCE_IN_PROGRESS')
  })

  test('F5: accepts heartbeats before and after SyncGroup', () => {
    const a = fixture.request<'join'>(joinOf())
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('NONE')
    fixture.request<'sync'>(sync(a.memberId, 1))
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('NONE')
  })

  test.each<[string, string, number, ErrorName]>([
    ['another generation', 'mine', 2, 'ILLEGAL_GENERATION'],
    ['an unknown member', 'x', 1, 'UNKNOWN_MEMBER_ID'],
  ])('F5: rejects a heartbeat from %s', (_name, sender, generation, error) => {
    fixture = new GroupMachineFixture()
    const a = stable(fixture)
    const memberId = sender === 'mine' ? a.memberId : sender
    expect(fixture.request<'heartbeat'>(heartbeat(memberId, generation)).error).toBe(error)
  })

  test('F5: rejects a heartbeat for an empty or nonexistent group', () => {
    expect(fixture.request<'heartbeat'>(heartbeat('x', 1)).error).toBe('UNKNOWN_MEMBER_ID')
    const a = stable(fixture)
    fixture.request<'leave'>(leave({ memberId: a.memberId }))
    expect(stateOf(fixture)).toBe('Empty')
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 2)).error).toBe('UNKNOWN_MEMBER_ID')
    const nameless = { ...heartbeat('x', 1), groupId: '' }
    expect(fixture.request<'heartbeat'>(nameless).error).toBe('INVALID_GROUP_ID')
  })
})

describe('F6: SyncGroup', () => {
  test('F6: a follower waits for the leader and gets exactly its own assignment', () => {
    const [a, b] = stablePair(fixture)
    fixture.advance(5_000)
    const joinA = fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    expect(fixture.replyTo<'join'>(joinA).generation).toBe(3)
    const parked = fixture.send(sync(b.memberId, 3))
    expect(fixture.isParked(parked)).toBe(true)
    fixture.request<'sync'>(
      sync(a.memberId, 3, { [a.memberId]: 'new a', [b.memberId]: 'new b', ghost: 'boo' }),
    )
    expect(fixture.replyTo<'sync'>(parked).assignment.toString()).toBe('new b')
    const record = fixture.machine.groups.get('g')!.record!
    expect(record.members.map(({ assignment }) => assignment.toString())).toEqual(['new a', 'new b'])
  })

  test('F6: returns an empty assignment to members that the leader omits', () => {
    const [a, b] = stablePair(fixture)
    fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    fixture.request<'sync'>(sync(a.memberId, 3, {}))
    expect(fixture.request<'sync'>(sync(b.memberId, 3)).assignment.length).toBe(0)
  })

  test('F6: rejects a wrong generation, member or protocol, and a request during a rebalance', () => {
    const a = stable(fixture)
    expect(fixture.request<'sync'>(sync(a.memberId, 2)).error).toBe('ILLEGAL_GENERATION')
    expect(fixture.request<'sync'>(sync('x', 1)).error).toBe('UNKNOWN_MEMBER_ID')
    const other = { ...sync(a.memberId, 1), protocol: 'sticky' }
    expect(fixture.request<'sync'>(other).error).toBe('INCONSISTENT_GROUP_PROTOCOL')
    const type = { ...sync(a.memberId, 1), protocolType: 'connect' }
    expect(fixture.request<'sync'>(type).error).toBe('INCONSISTENT_GROUP_PROTOCOL')
    fixture.send(joinOf())
    expect(fixture.request<'sync'>(sync(a.memberId, 1)).error).toBe('REBALANCE_IN_PROGRESS')
    expect(fixture.request<'sync'>({ ...sync(a.memberId, 1), groupId: '' }).error).toBe('INVALID_GROUP_ID')
    expect(fixture.request<'sync'>({ ...sync(a.memberId, 1), groupId: 'no' }).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test("F6: replaces a member's pending SyncGroup with its next one and fails the first", () => {
    const [a, b] = stablePair(fixture)
    fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    const first = fixture.send(sync(b.memberId, 3))
    const second = fixture.send(sync(b.memberId, 3))
    expect(fixture.replyTo<'sync'>(first).error).toBe('REBALANCE_IN_PROGRESS')
    fixture.request<'leave'>(leave({ memberId: b.memberId }))
    expect(fixture.replyTo<'sync'>(second).error).toBe('UNKNOWN_MEMBER_ID')
  })
})

describe('F7: JoinGroup limits', () => {
  test.each([5_999, 1_800_001])('F7: rejects a session timeout of %d ms', (sessionTimeoutMs) => {
    const reply = new GroupMachineFixture().request<'join'>(joinOf({ sessionTimeoutMs, memberId: 'x' }))
    expect(reply).toMatchObject({ error: 'INVALID_SESSION_TIMEOUT', memberId: 'x' })
  })

  test('F7: fails SyncGroup for all members and rebalances if the assignment exceeds the record size', () => {
    fixture = new GroupMachineFixture({ groupRecordBytesMax: 1_000 })
    const [a, b] = stablePair(fixture)
    fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    const parked = fixture.send(sync(b.memberId, 3))
    const large = { [a.memberId]: 'x'.repeat(1_000) }
    expect(fixture.request<'sync'>(sync(a.memberId, 3, large)).error).toBe('UNKNOWN_SERVER_ERROR')
    expect(fixture.replyTo<'sync'>(parked).error).toBe('UNKNOWN_SERVER_ERROR')
    expect(stateOf(fixture)).toBe('PreparingRebalance')
  })

  test('F7: truncates a long client ID in the member ID at a character boundary', () => {
    const reply = new GroupMachineFixture().request<'join'>(joinOf({ clientId: `x${'😀'.repeat(16_000)}` }))
    expect(reply.memberId).toBe(`x${'😀'.repeat(199)}-id1`)
  })

  test('F7: rejects an empty group ID', () => {
    expect(new GroupMachineFixture().request<'join'>(joinOf({ groupId: '' })).error).toBe('INVALID_GROUP_ID')
  })

  test('F7: rejects new members if the group is full', () => {
    fixture = new GroupMachineFixture({ membersMax: 1 })
    const a = stable(fixture)
    expect(fixture.request<'join'>(joinOf()).error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('NONE')
  })

  test('F7: rebalances a loaded group that exceeds the size limit down to the limit', () => {
    const before = new GroupMachineFixture()
    const [a, b] = stablePair(before)
    fixture = new GroupMachineFixture({ membersMax: 1 }, before.events)
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 2)).error).toBe('REBALANCE_IN_PROGRESS')
    const first = fixture.send(joinOf({ memberId: a.memberId }))
    expect(fixture.request<'join'>(joinOf({ memberId: b.memberId })).error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(fixture.replyTo<'join'>(first)).toMatchObject({ error: 'NONE', generation: 3 })
  })
})

test('removes a new member whose JoinGroup is parked for too long', () => {
  fixture = new GroupMachineFixture({ newMemberJoinTimeoutMs: 20_000 })
  const a = stable(fixture, { rebalanceTimeoutMs: 600_000, sessionTimeoutMs: 300_000 })
  fixture.advance(5_000)
  const parked = fixture.send(joinOf({ rebalanceTimeoutMs: 600_000 }))
  fixture.advance(20_000)
  expect(fixture.replyTo<'join'>(parked).error).toBe('UNKNOWN_MEMBER_ID')
  expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('REBALANCE_IN_PROGRESS')
})

test('removes members that send no SyncGroup within the rebalance timeout', () => {
  const [a, b] = stablePair(fixture, { rebalanceTimeoutMs: 5_000, sessionTimeoutMs: 60_000 })
  const again = { rebalanceTimeoutMs: 5_000, sessionTimeoutMs: 60_000 }
  fixture.send(joinOf({ ...again, memberId: a.memberId }))
  fixture.send(joinOf({ ...again, memberId: b.memberId }))
  fixture.request<'sync'>(sync(a.memberId, 3, {}))
  fixture.advance(4_999)
  expect(stateOf(fixture)).toBe('Stable')
  fixture.advance(1)
  expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 3)).error).toBe('REBALANCE_IN_PROGRESS')
  expect(fixture.request<'heartbeat'>(heartbeat(b.memberId, 3)).error).toBe('UNKNOWN_MEMBER_ID')
})

test('a rejoin with unchanged metadata triggers a rebalance only if it comes from the leader', () => {
  const [a, b] = stablePair(fixture)
  expect(fixture.request<'join'>(joinOf({ memberId: b.memberId }))).toMatchObject({
    generation: 2,
    members: [],
  })
  expect(stateOf(fixture)).toBe('Stable')
  fixture.send(joinOf({ memberId: a.memberId }))
  expect(stateOf(fixture)).toBe('PreparingRebalance')
})

test('repeats the response to a retried JoinGroup, including the member list for the leader', () => {
  const a = fixture.request<'join'>(joinOf())
  const again = fixture.request<'join'>(joinOf({ memberId: a.memberId }))
  expect(again).toMatchObject({ generation: 1, leader: a.memberId })
  expect(again.members.length).toBe(1)
})

test('an empty group has only the retention timer', () => {
  const a = stable(fixture)
  fixture.request<'leave'>(leave({ memberId: a.memberId }))
  fixture.advance(60_000)
  expect(fixture.timerKeys).toEqual(['retention'])
})
