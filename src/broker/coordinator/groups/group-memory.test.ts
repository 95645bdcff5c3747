import { describe, expect, test } from 'vitest'
import {
  commitOf,
  GroupMachineFixture,
  heartbeat,
  joinOf,
  leave,
  offsetOf,
  stable,
  stablePair,
  stateOf,
  subscription,
  sync,
} from '../../../../test/support/fixtures/group-machine-fixture.ts'
import { GROUP_CONFIG_DEFAULTS } from './group-config.ts'
import { GroupMachine } from './group-machine.ts'
import { GroupMemory, PENDING_OFFSET_BYTES } from './group-memory.ts'

const MEMORY_BYTES = 1_600_000
/** Per-group memory limits for members and for offsets. */
const MEMBERS_BYTES_MAX = MEMORY_BYTES / 16
const OFFSETS_BYTES_MAX = MEMORY_BYTES / 8

function limitedFixture(): GroupMachineFixture {
  return new GroupMachineFixture({ memoryBytesMax: MEMORY_BYTES, offsetMetadataLengthMax: 1_000_000 })
}

function protocols(byteLength: number) {
  return [{ name: 'range', metadata: Buffer.alloc(byteLength) }]
}

/** Creates groups close to the per-group limit until the shared memory is exhausted. */
function fillMembers(fixture: GroupMachineFixture): void {
  for (let group = 0; ; group++) {
    const join = joinOf({ groupId: `full-${group}`, protocols: protocols(MEMBERS_BYTES_MAX - 5_000) })
    if (fixture.request<'join'>(join).error !== 'NONE') return
  }
}

describe('memory of members', () => {
  test('rejects a member whose metadata exceeds the group limit with a non-retriable error', () => {
    const fixture = limitedFixture()
    const reply = fixture.request<'join'>(joinOf({ protocols: protocols(MEMBERS_BYTES_MAX) }))
    expect(reply.error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(fixture.machine.groups.size).toBe(0)
    expect(fixture.memory.total.usedBytes).toBe(0)
  })

  test('rejects only the member that takes the group over its limit', () => {
    const fixture = limitedFixture()
    const half = MEMBERS_BYTES_MAX / 2
    const first = stable(fixture, { protocols: protocols(half) })
    expect(fixture.request<'join'>(joinOf({ protocols: protocols(half) })).error).toBe(
      'GROUP_MAX_SIZE_REACHED',
    )
    expect(fixture.request<'heartbeat'>(heartbeat(first.memberId, 1)).error).toBe('NONE')
  })

  test('returns a retriable error to a new member until shared memory is freed', () => {
    const fixture = limitedFixture()
    fillMembers(fixture)
    const newJoin = joinOf({ groupId: 'new', protocols: protocols(MEMBERS_BYTES_MAX - 5_000) })
    expect(fixture.request<'join'>(newJoin).error).toBe('COORDINATOR_NOT_AVAILABLE')
    const [memberId] = fixture.machine.groups.get('full-0')!.members.keys()
    fixture.request<'leave'>({ ...leave({ memberId: memberId! }), groupId: 'full-0' })
    expect(fixture.request<'join'>(newJoin).error).toBe('NONE')
  })

  test('lets a member rejoin with metadata of the same size when memory is exhausted', () => {
    const fixture = limitedFixture()
    const member = stable(fixture, { protocols: protocols(1_000) })
    fillMembers(fixture)
    const again = joinOf({ memberId: member.memberId, protocols: protocols(1_000) })
    expect(fixture.request<'join'>(again).error).toBe('NONE')
    const more = { ...again, protocols: protocols(90_000) }
    expect(fixture.request<'join'>(more).error).toBe('COORDINATOR_NOT_AVAILABLE')
    expect(fixture.request<'join'>({ ...again, protocols: protocols(100_000) }).error).toBe(
      'GROUP_MAX_SIZE_REACHED',
    )
  })

  test('rejects a restarted static member with oversized metadata and keeps the existing one', () => {
    const fixture = limitedFixture()
    const member = stable(fixture, { instanceId: 'i' })
    const rejoin = joinOf({ instanceId: 'i', protocols: protocols(MEMBERS_BYTES_MAX) })
    expect(fixture.request<'join'>(rejoin).error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(fixture.request<'heartbeat'>(heartbeat(member.memberId, 1, 'i')).error).toBe('NONE')
  })

  test('counts pending member IDs and frees them when they expire', () => {
    const fixture = limitedFixture()
    const request = joinOf({ isMemberIdRequired: true, clientId: 'c'.repeat(200) })
    const errors = new Set<string>()
    for (let count = 0; count < 1_000; count++) errors.add(fixture.request<'join'>(request).error)
    expect([...errors]).toEqual(['MEMBER_ID_REQUIRED', 'GROUP_MAX_SIZE_REACHED'])
    expect(fixture.memory.total.usedBytes).toBeLessThan(MEMBERS_BYTES_MAX + 10_000)
    fixture.advance(10_000)
    expect(fixture.memory.total.usedBytes).toBe(0)
  })

  test('fails SyncGroup for all members and rebalances if the assignment does not fit in memory', () => {
    const fixture = limitedFixture()
    const [a, b] = stablePair(fixture)
    fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    const parked = fixture.send(sync(b.memberId, 3))
    fillMembers(fixture)
    const large = { [a.memberId]: 'x'.repeat(90_000) }
    expect(fixture.request<'sync'>(sync(a.memberId, 3, large)).error).toBe('COORDINATOR_NOT_AVAILABLE')
    expect(fixture.replyTo<'sync'>(parked).error).toBe('COORDINATOR_NOT_AVAILABLE')
    expect(stateOf(fixture)).toBe('PreparingRebalance')
  })
})

describe('cache of subscribed topics', () => {
  const topics = (prefix: string, count: number) =>
    subscription(...Array.from({ length: count }, (_, index) => `${prefix}${index}`))
  const joinWith = (metadata: Buffer) => joinOf({ protocols: [{ name: 'range', metadata }] })

  test('counts towards the memory limit', () => {
    const fixture = new GroupMachineFixture()
    const few = stable(fixture, joinWith(topics('t', 10)))
    const fewBytes = fixture.memory.total.usedBytes
    fixture.request<'leave'>(leave({ memberId: few.memberId }))
    stable(fixture, joinWith(topics('t', 1_000)))
    expect(fixture.memory.total.usedBytes - fewBytes).toBeGreaterThan(990 * 80)
    expect(fixture.machine.groups.get('g')!.subscribedTopics!.size).toBe(1_000)
  })

  test.each([
    ['more than 20,000 topics', topics('t', 20_001)],
    ['an invalid topic count', topics('', 1).fill(0xff, 2, 4)],
  ])('treats a subscription with %s as a subscription to all topics', (_what, metadata) => {
    const fixture = new GroupMachineFixture()
    stable(fixture, joinWith(metadata))
    const group = fixture.machine.groups.get('g')!
    expect(group.subscribedTopics).toBeNull()
    expect(group.isSubscribedTo('anything')).toBe(true)
  })

  test('limits the total number of topics across all members', () => {
    const fixture = new GroupMachineFixture({ initialRebalanceDelayMs: 1_000 })
    const metadata = topics('t', 20_000)
    for (let count = 0; count < 6; count++) fixture.send(joinWith(metadata))
    fixture.advance(2_000)
    expect(stateOf(fixture)).toBe('CompletingRebalance')
    const group = fixture.machine.groups.get('g')!
    expect([group.members.size, group.subscribedTopics?.size ?? null]).toEqual([6, null])
  })

  test('is omitted if it does not fit in memory', () => {
    const fixture = limitedFixture()
    fillMembers(fixture)
    const free = MEMORY_BYTES - fixture.memory.total.usedBytes
    const metadata = topics('t', Math.floor((free - 10_000) / 60))
    expect(fixture.request<'join'>(joinWith(metadata)).error).toBe('NONE')
    expect(fixture.machine.groups.get('g')!.subscribedTopics).toBeNull()
    expect(fixture.memory.total.usedBytes).toBeLessThanOrEqual(MEMORY_BYTES)
  })
})

describe('memory of committed offsets', () => {
  const large = 'x'.repeat(40_000)

  test('rejects offsets beyond the group limit and commits those that fit', () => {
    const fixture = limitedFixture()
    const offsets = [0, 1, 2, 3].map((partition) => offsetOf(partition, 1, { metadata: large }))
    const reply = fixture.request<'commit'>(commitOf({ offsets: [...offsets, offsetOf(9, 1)] }))
    expect(reply.errors).toEqual([
      'NONE',
      'NONE',
      'INVALID_COMMIT_OFFSET_SIZE',
      'INVALID_COMMIT_OFFSET_SIZE',
      'NONE',
    ])
    expect(fixture.memory.offsets.usedBytes).toBeLessThanOrEqual(OFFSETS_BYTES_MAX)
  })

  test('always accepts a commit that replaces one of the same size', () => {
    const fixture = limitedFixture()
    const commit = commitOf({ offsets: [offsetOf(0, 1, { metadata: large })] })
    fixture.request<'commit'>(commit)
    for (let group = 0; group < 20; group++)
      fixture.request<'commit'>({ ...commit, groupId: `other-${group}` })
    const other = fixture.request<'commit'>({ ...commit, groupId: 'one-more' })
    expect(other.errors).toEqual(['COORDINATOR_NOT_AVAILABLE'])
    expect(fixture.request<'commit'>(commit).errors).toEqual(['NONE'])
  })

  test('reserves a quarter of the memory for members, so joins succeed when commits fail', () => {
    const fixture = limitedFixture()
    const commit = commitOf({ offsets: [offsetOf(0, 1, { metadata: large })] })
    for (let group = 0; group < 20; group++) fixture.request<'commit'>({ ...commit, groupId: `g-${group}` })
    expect(fixture.request<'commit'>({ ...commit, groupId: 'h' }).errors).toEqual([
      'COORDINATOR_NOT_AVAILABLE',
    ])
    expect(fixture.request<'join'>(joinOf({ groupId: 'h' })).error).toBe('NONE')
  })

  test('counts transactional offsets in addition to committed ones until the transaction ends', () => {
    const fixture = limitedFixture()
    const offsets = [offsetOf(0, 1, { metadata: large })]
    fixture.request<'commit'>(commitOf({ offsets }))
    const committedBytes = fixture.memory.offsets.usedBytes
    const inTransaction = {
      ...commitOf({ offsets }),
      kind: 'transactional-commit' as const,
      producerEpoch: 0,
    }
    expect(fixture.request<'transactional-commit'>({ ...inTransaction, producerId: 1 }).errors).toEqual([
      'NONE',
    ])
    const rejected = fixture.request<'transactional-commit'>({ ...inTransaction, producerId: 2 })
    expect(rejected.errors).toEqual(['INVALID_COMMIT_OFFSET_SIZE'])
    expect(fixture.memory.offsets.usedBytes).toBe(2 * committedBytes + PENDING_OFFSET_BYTES)
    fixture.machine.endTransaction(1, true)
    expect(fixture.memory.offsets.usedBytes).toBe(committedBytes)
    fixture.request<'transactional-commit'>({ ...inTransaction, producerId: 3 })
    fixture.machine.endTransaction(3, false)
    expect(fixture.memory.offsets.usedBytes).toBe(committedBytes)
  })

  test('frees all memory of a deleted group', () => {
    const fixture = limitedFixture()
    fixture.request<'commit'>(commitOf({ offsets: [offsetOf(0, 1, { metadata: large })] }))
    fixture.send({ kind: 'delete-groups', groupIds: ['g'] })
    expect(fixture.machine.groups.size).toBe(0)
    expect(fixture.memory.total.usedBytes).toBe(0)
  })

  test('loads the whole log even if it exceeds the limit', () => {
    const before = new GroupMachineFixture({ offsetMetadataLengthMax: 1_000_000 })
    const offsets = [0, 1, 2].map((partition) => offsetOf(partition, 1, { metadata: 'x'.repeat(400_000) }))
    before.request<'commit'>(commitOf({ offsets }))
    const after = new GroupMachineFixture({ memoryBytesMax: MEMORY_BYTES }, before.events)
    expect(after.memory.total.usedBytes).toBeGreaterThan(MEMORY_BYTES)
    expect(after.request<'commit'>(commitOf({ offsets: [offsetOf(0, 2)] })).errors).toEqual(['NONE'])
    const more = after.request<'commit'>(commitOf({ offsets: [offsetOf(5, 2)] }))
    expect(more.errors).toEqual(['INVALID_COMMIT_OFFSET_SIZE'])
  })
})

test('the state machines of a broker share the memory limit and free their part on close', () => {
  const memory = new GroupMemory(MEMORY_BYTES)
  const machines = [0, 1].map(() => new GroupMachine(GROUP_CONFIG_DEFAULTS, memory))
  const context = new GroupMachineFixture().now()
  for (const machine of machines) machine.decide(joinOf(), 0, context)
  const bothBytes = memory.total.usedBytes
  machines[0]!.close()
  expect(memory.total.usedBytes).toBe(bothBytes / 2)
  machines[0]!.close()
  expect(memory.total.usedBytes).toBe(bothBytes / 2)
})

describe('client disconnect while a request is parked', () => {
  test('immediately removes a member that has not received its ID', () => {
    const fixture = new GroupMachineFixture({ initialRebalanceDelayMs: 3_000 })
    const requestId = fixture.send(joinOf())
    expect(fixture.memory.total.usedBytes).toBeGreaterThan(0)
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: '', requestId })
    expect(fixture.machine.groups.get('g')?.members.size ?? 0).toBe(0)
    expect(fixture.replyTo<'join'>(requestId).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('does not delay the rebalance for the other members', () => {
    const fixture = new GroupMachineFixture()
    const first = stable(fixture)
    fixture.advance(5_000)
    const requestId = fixture.send(joinOf())
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: '', requestId })
    const again = fixture.request<'join'>(joinOf({ memberId: first.memberId }))
    expect(again).toMatchObject({ error: 'NONE', generation: 2 })
    expect(again.members).toHaveLength(1)
  })

  test('keeps a member that knows its ID until its session expires', () => {
    const fixture = new GroupMachineFixture()
    const [a, b] = stablePair(fixture)
    const requestId = fixture.send(joinOf({ memberId: b.memberId, protocols: protocols(9) }))
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: b.memberId, requestId })
    fixture.advance(9_000)
    fixture.request<'heartbeat'>(heartbeat(a.memberId, 2))
    expect(fixture.machine.groups.get('g')!.members.has(b.memberId)).toBe(true)
    fixture.advance(1_000)
    expect(fixture.machine.groups.get('g')!.members.has(b.memberId)).toBe(false)
    expect(fixture.replyTo<'join'>(requestId).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('keeps a member that reconnects within the session timeout', () => {
    const fixture = new GroupMachineFixture()
    const [a, b] = stablePair(fixture)
    const join = joinOf({ memberId: b.memberId, protocols: protocols(9) })
    const requestId = fixture.send(join)
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: b.memberId, requestId })
    const again = fixture.send(join)
    fixture.advance(9_000)
    fixture.request<'heartbeat'>(heartbeat(a.memberId, 2))
    fixture.advance(9_000)
    expect(fixture.isParked(again)).toBe(true)
    expect(fixture.machine.groups.get('g')!.members.has(b.memberId)).toBe(true)
  })

  test('applies the session timeout to a member that was waiting in SyncGroup', () => {
    const fixture = new GroupMachineFixture()
    const [a, b] = stablePair(fixture)
    fixture.send(joinOf({ memberId: a.memberId }))
    fixture.send(joinOf({ memberId: b.memberId }))
    const requestId = fixture.send(sync(b.memberId, 3))
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: b.memberId, requestId })
    fixture.advance(10_000)
    expect(fixture.replyTo<'sync'>(requestId).error).toBe('UNKNOWN_MEMBER_ID')
  })

  test('keeps a static member, which can rejoin with its instance ID', () => {
    const fixture = new GroupMachineFixture({ initialRebalanceDelayMs: 3_000 })
    const requestId = fixture.send(joinOf({ instanceId: 'i' }))
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: '', requestId })
    expect(fixture.machine.groups.get('g')!.staticMembers.has('i')).toBe(true)
  })

  test('has no effect after the response was sent', () => {
    const fixture = new GroupMachineFixture()
    const requestId = fixture.send(joinOf())
    fixture.notify({ kind: 'disconnected', groupId: 'g', memberId: '', requestId })
    fixture.notify({ kind: 'disconnected', groupId: 'nobody', memberId: '', requestId })
    expect(fixture.machine.groups.get('g')!.members.size).toBe(1)
  })
})

test('one user cannot take the memory that other users need to join and commit', () => {
  const fixture = new GroupMachineFixture({ memoryBytesMax: MEMORY_BYTES, userMemoryPercent: () => 50 })
  let count = 0
  const join = (user: string) => fixture.request<'join'>(joinOf({ groupId: `g${count++}`, user })).error
  const commit = (user: string) =>
    fixture.request<'commit'>(commitOf({ groupId: `g${count++}`, user, offsets: [offsetOf(0, 1)] })).errors[0]
  while (join('mallory') === 'NONE');
  while (commit('mallory') === 'NONE');
  expect(fixture.memory.total.usedBytes / MEMORY_BYTES).toBeCloseTo(0.5, 1)
  expect([join('mallory'), join('ann'), commit('ann')]).toEqual(['COORDINATOR_NOT_AVAILABLE', 'NONE', 'NONE'])
  fixture.machine.close()
  expect(fixture.memory.total.of('mallory').fits(MEMORY_BYTES / 2)).toBe(true)
})
