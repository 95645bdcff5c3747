import { beforeEach, describe, expect, test } from 'vitest'
import {
  commitOf,
  GroupMachineFixture,
  heartbeat,
  joinOf,
  leave,
  stable,
  stateOf,
  subscription,
  sync,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'

let fixture: GroupMachineFixture
beforeEach(() => {
  fixture = new GroupMachineFixture()
})

describe('F11: static members', () => {
  test('F11: persists a new member ID and keeps the assignment when a member of a stable group restarts', () => {
    const a = stable(fixture, { instanceId: 'i' })
    const rejoined = fixture.request<'join'>(joinOf({ instanceId: 'i' }))
    expect(rejoined).toMatchObject({ error: 'NONE', generation: 1, leader: a.memberId, members: [] })
    expect(rejoined.memberId).not.toBe(a.memberId)
    expect(fixture.machine.groups.get('g')!.record!.members.map(({ memberId }) => memberId)).toEqual([
      rejoined.memberId,
    ])
    expect(fixture.request<'sync'>(sync(rejoined.memberId, 1)).assignment.toString()).toBe('all')
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1, 'i')).error).toBe('FENCED_INSTANCE_ID')
    expect(fixture.request<'heartbeat'>(heartbeat(a.memberId, 1)).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('F11: sets skipAssignment for a restarted leader that supports it', () => {
    stable(fixture, { instanceId: 'i' })
    const rejoined = fixture.request<'join'>(joinOf({ instanceId: 'i', canSkipAssignment: true }))
    expect(rejoined).toMatchObject({ skipAssignment: true, leader: rejoined.memberId })
    expect(rejoined.members.map(({ memberId }) => memberId)).toEqual([rejoined.memberId])
  })

  test('F11: rebalances if a restart changes the selected protocol', () => {
    stable(fixture, { instanceId: 'i' })
    const protocols = [{ name: 'sticky', metadata: subscription('t') }]
    expect(fixture.request<'join'>(joinOf({ instanceId: 'i', protocols })).error).toBe(
      'INCONSISTENT_GROUP_PROTOCOL',
    )
    const both = [...protocols, { name: 'range', metadata: subscription('t') }]
    expect(fixture.request<'join'>(joinOf({ instanceId: 'i', protocols: both }))).toMatchObject({
      generation: 2,
      protocol: 'sticky',
    })
  })

  test('F11: fails the pending request of a fenced member with FENCED_INSTANCE_ID', () => {
    stable(fixture)
    fixture.advance(5_000)
    const waiting = fixture.send(joinOf({ instanceId: 'i' }))
    fixture.send(joinOf({ instanceId: 'i' }))
    expect(fixture.replyTo<'join'>(waiting)).toMatchObject({ error: 'FENCED_INSTANCE_ID' })
  })

  test('F11: returns a result for each member of a LeaveGroup request', () => {
    const a = stable(fixture, { instanceId: 'i' })
    const reply = fixture.request<'leave'>(
      leave(
        { memberId: 'x' },
        { memberId: '', instanceId: 'j' },
        { memberId: '' },
        { memberId: 'y', instanceId: 'i' },
        { memberId: '', instanceId: 'i' },
        { memberId: a.memberId },
      ),
    )
    expect(reply.error).toBe('NONE')
    expect(reply.members.map(({ error }) => error)).toEqual([
      'UNKNOWN_MEMBER_ID',
      'UNKNOWN_MEMBER_ID',
      'UNKNOWN_MEMBER_ID',
      'FENCED_INSTANCE_ID',
      'NONE',
      'UNKNOWN_MEMBER_ID',
    ])
    expect(stateOf(fixture)).toBe('Empty')
  })

  test('F11: rejects LeaveGroup for a nonexistent group or an empty group ID', () => {
    expect(fixture.request<'leave'>(leave({ memberId: 'x' }))).toMatchObject({
      error: 'NONE',
      members: [{ memberId: 'x', error: 'UNKNOWN_MEMBER_ID' }],
    })
    expect(fixture.request<'leave'>({ ...leave(), groupId: '' }).error).toBe('INVALID_GROUP_ID')
  })

  test('F11: lets a pending member leave without a rebalance', () => {
    stable(fixture)
    const assigned = fixture.request<'join'>(joinOf({ isMemberIdRequired: true }))
    expect(fixture.request<'leave'>(leave({ memberId: assigned.memberId })).members[0]!.error).toBe('NONE')
    expect(stateOf(fixture)).toBe('Stable')
    expect(fixture.request<'join'>(joinOf({ memberId: assigned.memberId })).error).toBe('UNKNOWN_MEMBER_ID')
  })
})

describe('C16: DescribeGroups and ListGroups', () => {
  test('C16: includes member metadata and the protocol only while the group is stable', () => {
    const a = fixture.request<'join'>(joinOf())
    const describeGroups = () =>
      fixture.replies.get(fixture.send({ kind: 'describe-groups', groupIds: ['g', 'no'] }))
    expect(describeGroups()).toMatchObject({
      groups: [
        {
          state: 'CompletingRebalance',
          protocolType: 'consumer',
          protocol: '',
          members: [{ memberId: a.memberId }],
        },
        { groupId: 'no', state: 'Dead', protocolType: '', protocol: '', members: [] },
      ],
    })
    fixture.request<'sync'>(sync(a.memberId, 1, { [a.memberId]: 'x' }))
    expect(describeGroups()).toMatchObject({
      groups: [
        {
          state: 'Stable',
          protocol: 'range',
          members: [
            {
              clientId: 'c',
              clientHost: '/10.0.0.1',
              metadata: subscription('t'),
              assignment: Buffer.from('x'),
            },
          ],
        },
        {},
      ],
    })
  })

  test('C16: lists every group with its state', () => {
    stable(fixture)
    fixture.request<'commit'>(commitOf({ groupId: 'simple' }))
    expect(fixture.replies.get(fixture.send({ kind: 'list-groups' }))).toEqual({
      kind: 'list-groups',
      groups: [
        { groupId: 'g', protocolType: 'consumer', state: 'Stable' },
        { groupId: 'simple', protocolType: '', state: 'Empty' },
      ],
    })
  })
})
