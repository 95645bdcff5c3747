import { beforeAll, describe, expect, it, vi } from 'vitest'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { ConsumerGroupDriver, topicIdOf } from '../../../../../test/support/fixtures/consumer-group-driver.ts'
import { durableState } from '../../../../../test/support/fixtures/durable-group-state.ts'
import {
  commitOf,
  fetch,
  joinOf,
  leave,
  offsetOf,
  stable,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import { findDuplicates } from '../../../../base/collections.ts'
import { loadGroupType } from '../group-type-registry.ts'
import { toTopicList } from '../heartbeat/partitions.ts'

beforeAll(() => loadGroupType('consumer'))

/** Returns a stable group at epoch 3 with the static members `a` and `b`. */
function pair(...options: ConstructorParameters<typeof ConsumerGroupDriver>) {
  const driver = new ConsumerGroupDriver(...options)
  for (const id of ['a', 'b']) driver.join(id, { instanceId: `instance-${id}` })
  driver.settle()
  return driver
}

/** Removes the written records and returns their types, negated for tombstones. */
function takeRecords({ fixture }: ConsumerGroupDriver) {
  return fixture.events
    .splice(0)
    .map(({ event }) =>
      event.kind !== 'record' ? event.kind : event.value === null ? -event.type : event.type,
    )
}

function commit(memberId: string, generation: number, partitions: readonly number[]) {
  return commitOf({
    memberId,
    generation,
    offsets: partitions.map((index) => offsetOf(index, 5, { topicId: topicIdOf('t') })),
  })
}

describe('heartbeats', () => {
  it("writes Kafka's records, and none for an unchanged heartbeat", () => {
    const driver = new ConsumerGroupDriver()
    expect(driver.join('a').memberEpoch).toBe(2)
    expect(takeRecords(driver)).toEqual([5, 3, 7, 6, 8])
    expect(driver.heartbeat('a').assignment).toBeNull()
    expect(driver.join('a', { subscribedTopicNames: ['t', 't'] }).assignment).not.toBeNull()
    expect(takeRecords(driver)).toEqual([])
    driver.heartbeat('a', { memberEpoch: -1 })
    driver.fixture.request({ kind: 'delete-groups', groupIds: ['g'] })
    expect(takeRecords(driver)).toEqual([-8, -7, -5, 3, -6, -4, -3])
    expect([driver.fixture.memory.total.usedBytes, driver.fixture.timerKeys]).toEqual([0, ['retention']])
  })

  it('assigns a partition only after its owner has revoked it', () => {
    const driver = new ConsumerGroupDriver()
    driver.join('a')
    const everything = driver.received.get('a')!
    driver.join('b')
    for (const fields of [{}, {}, everything]) expect(driver.heartbeat('a', fields).memberEpoch).toBe(2)
    driver.heartbeat('b')
    expect([driver.partitionsOf('b'), driver.group.state]).toEqual([[], 'Reconciling'])
    expect(driver.acknowledge('a').memberEpoch).toBe(3)
    driver.heartbeat('b')
    expect([driver.partitionsOf('b').length, driver.group.state]).toEqual([2, 'Stable'])
    expect(driver.acknowledge('a', { memberEpoch: 2 }).error).toBe('NONE')
    for (const fields of [everything, { memberEpoch: 2 }, { memberEpoch: 4 }])
      expect(driver.heartbeat('a', fields).error).toBe('FENCED_MEMBER_EPOCH')
  })

  it('waits for the assignment interval, but revokes unsubscribed topics at once', () => {
    const driver = pair({ 'group.consumer.assignment.interval.ms': '1000' })
    expect([driver.heartbeat('b').memberEpoch, driver.group.state]).toEqual([2, 'Assigning'])
    expect(driver.heartbeat('a', { subscribedTopicNames: [] }).assignment).toEqual({ topicPartitions: [] })
    driver.fixture.advance(1000)
    driver.settle()
    expect(driver.partitionsOf('b')).toHaveLength(4)
  })

  it('removes members that do not revoke or send no heartbeat, also after a failover', () => {
    const driver = new ConsumerGroupDriver()
    for (const id of ['a', 'b']) driver.join(id)
    driver.heartbeat('a')
    driver.failOver()
    driver.fixture.advance(9_999)
    expect(driver.heartbeat('a').error).toBe('NONE')
    driver.fixture.advance(1)
    expect(driver.heartbeat('a').error).toBe('UNKNOWN_MEMBER_ID')
    driver.fixture.advance(34_999)
    expect(driver.fixture.request<'commit'>(commit('b', 3, [0])).error).toBe('NONE')
    driver.fixture.advance(1)
    expect(driver.group.state).toBe('Empty')
  })

  it('replaces a static member that has left without a rebalance, even in a full group', () => {
    const driver = pair({ 'group.consumer.max.size': '2' })
    const instance = { instanceId: 'instance-a' }
    expect(driver.join('c').error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(driver.join('a', instance).error).toBe('UNRELEASED_INSTANCE_ID')
    driver.heartbeat('a', { ...instance, memberEpoch: -2 })
    expect(driver.join('c', instance).memberEpoch).toBe(3)
    expect(driver.partitionsOf('c')).toEqual(driver.partitionsOf('a'))
    expect(driver.fixture.request<'commit'>(commit('c', 0, driver.partitionsOf('c'))).error).toBe('NONE')
    expect(driver.heartbeat('a', instance).error).toBe('FENCED_INSTANCE_ID')
  })

  it.each([0, 2])('keeps the assignment while stale metadata shows %i of 4 partitions', (count) => {
    const driver = pair()
    driver.setTopic('t', count)
    driver.failOver()
    driver.fixture.machine.mayHoldNewerTopics = true
    driver.heartbeat('a', { subscribedTopicNames: ['t', 'u'] })
    driver.settle()
    expect(driver.partitionsOf('a')).toHaveLength(2)
    driver.fixture.machine.mayHoldNewerTopics = false
    driver.settle()
    expect(driver.partitionsOf('a')).toHaveLength(count / 2)
  })

  it('rebalances without the controller if the topics match the stored hash', () => {
    const driver = pair()
    driver.failOver()
    driver.fixture.machine.mayHoldNewerTopics = true
    driver.heartbeat('b', { memberEpoch: -1 })
    driver.settle()
    expect(driver.partitionsOf('a')).toHaveLength(4)
  })

  it('limits the memory of members and targets, and of all groups with a retriable error', () => {
    const driver = new ConsumerGroupDriver({}, { memoryBytesMax: 320_000 })
    expect(driver.join('a', { rackId: 'r'.repeat(20_000) }).error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(driver.fixture.machine.groups.size).toBe(0)
    driver.setTopic('large', 200)
    expect(driver.join('a', { subscribedTopicNames: ['large'] }).error).toBe('GROUP_MAX_SIZE_REACHED')
    const errors = Array.from({ length: 50 }, (_, index) => driver.join('a', { groupId: `g${index}` }).error)
    expect([...new Set(errors)]).toEqual(['NONE', 'COORDINATOR_NOT_AVAILABLE'])
  })
})

describe('a join whose target exceeds a memory limit', () => {
  function limitedPair() {
    const driver = pair({}, { memoryBytesMax: 640_000 })
    driver.setTopic('large', 100)
    driver.setTopic('huge', 300)
    return driver
  }

  it('can be retried by a static member', () => {
    const driver = limitedPair()
    const { total } = driver.fixture.memory
    const join = () => driver.join('c', { instanceId: 'i', subscribedTopicNames: ['large'] }).error
    const otherBytes = total.capacityBytes - total.usedBytes - 5000
    total.add(otherBytes)
    expect(join()).toBe('COORDINATOR_NOT_AVAILABLE')
    total.add(-otherBytes)
    driver.fixture.advance(1000)
    expect([join(), driver.partitionsOf('c').length]).toEqual(['NONE', 100])
  })

  it('does not fail or block the joins of other members', () => {
    const driver = limitedPair()
    expect(driver.join('c', { subscribedTopicNames: ['huge'] }).error).toBe('GROUP_MAX_SIZE_REACHED')
    expect(driver.join('d').error).toBe('NONE')
    driver.fixture.advance(1000)
    driver.settle()
    expect([driver.group.state, driver.partitionsOf('d').length]).toEqual(['Stable', 1])
  })
})

describe('offsets', () => {
  it('accepts an older epoch only for partitions that the member has owned since then', () => {
    const driver = pair()
    const cases = [
      [commit('a', 3, [0, 1, 2, 3]), 'NONE', 'NONE'],
      [commit('a', 2, driver.partitionsOf('a')), 'NONE', 'NONE'],
      [commit('a', 2, [0, 1, 2, 3]), 'STALE_MEMBER_EPOCH', 'ILLEGAL_GENERATION'],
      [commit('b', 2, driver.partitionsOf('b')), 'STALE_MEMBER_EPOCH', 'ILLEGAL_GENERATION'],
      [commit('a', 4, driver.partitionsOf('a')), 'STALE_MEMBER_EPOCH', 'ILLEGAL_GENERATION'],
      [commit('', -1, [0]), 'UNKNOWN_MEMBER_ID', 'NONE'],
    ] as const
    for (const [command, error, transactionalError] of cases) {
      expect(driver.fixture.request<'commit'>(command).error).toBe(error)
      const transactional = {
        ...command,
        kind: 'transactional-commit',
        producerId: 1,
        producerEpoch: 0,
      } as const
      expect(driver.fixture.request<'transactional-commit'>(transactional).error).toBe(transactionalError)
    }
    const fetchAs = (id: string, epoch: number) =>
      driver.fixture.request<'fetch-offsets'>({ ...fetch(), member: { id, epoch } }).error
    expect([fetchAs('a', 3), fetchAs('a', 2), fetchAs('', 3)]).toEqual([
      undefined,
      'STALE_MEMBER_EPOCH',
      'UNKNOWN_MEMBER_ID',
    ])
  })

  it('expires offsets by commit time once no member subscribes, and then the group', () => {
    const { fixture } = pair({}, { offsetsRetentionMs: 10_000, offsetsRetentionCheckMs: 1000 })
    fixture.request(commit('a', 3, [0]))
    fixture.advance(44_000)
    expect(fixture.request<'fetch-offsets'>(fetch()).topics).toHaveLength(1)
    fixture.advance(2000)
    expect([fixture.machine.groups.size, fixture.memory.total.usedBytes]).toEqual([0, 0])
  })

  it('keeps the offsets when an empty group changes its type', () => {
    const driver = new ConsumerGroupDriver()
    driver.fixture.request(commitOf())
    driver.fixture.request(leave({ memberId: stable(driver.fixture).memberId }))
    expect(driver.heartbeat('a', { memberEpoch: 1 }).error).toBe('GROUP_ID_NOT_FOUND')
    driver.join('a')
    expect(driver.fixture.request<'join'>(joinOf({ protocolType: 'connect' })).error).toBe(
      'INCONSISTENT_GROUP_PROTOCOL',
    )
    driver.heartbeat('a', { memberEpoch: -1 })
    expect(stable(driver.fixture).generation).toBe(1)
    driver.failOver()
    expect(driver.fixture.machine.groups.get('g')).toMatchObject({ type: 'classic', memberCount: 1 })
    expect(driver.fixture.request<'fetch-offsets'>(fetch()).topics).toHaveLength(1)
  })
})

describe('1,000 members on 5,000 partitions', () => {
  const ids = Array.from({ length: 1000 }, (_, index) => `m${index}`)
  function joinAll() {
    const driver = new ConsumerGroupDriver()
    driver.setTopic('t', 5000)
    const decide = vi.spyOn(driver.fixture.machine, 'decide')
    for (const id of ids) driver.join(id, { instanceId: id })
    driver.fixture.advance(0)
    return { driver, decide }
  }

  it('assigns, removes and expires members in small decisions', () => {
    const { driver, decide } = joinAll()
    driver.settle()
    expect(new Set(ids.map((id) => driver.partitionsOf(id).length))).toEqual(new Set([5]))
    const requestId = driver.fixture.send(leave(...ids.slice(500).map((memberId) => ({ memberId }))))
    driver.fixture.advance(45_000)
    expect(driver.fixture.replyTo<'leave'>(requestId).members).toHaveLength(500)
    expect(driver.group.state).toBe('Empty')
    expect(Math.max(...decide.mock.results.map(({ value }) => value.events.length))).toBeLessThan(150)
  })

  it('keeps a short heartbeat interval for a new member until its partitions are released', () => {
    const { driver } = joinAll()
    driver.settle()
    driver.fixture.advance(1_000)
    driver.join('new')
    driver.fixture.advance(0)
    expect(['new', 'm0'].map((id) => driver.heartbeat(id).heartbeatIntervalMs)).toEqual([500, 5_000])
    driver.settle()
    expect(driver.heartbeat('new').heartbeatIntervalMs).toBe(5_000)
  })

  it('recovers from a partly written target, and follows a static member that restarts meanwhile', () => {
    const { driver } = joinAll()
    driver.heartbeat('m0')
    driver.fixture.advance(0)
    driver.fixture.events.splice(-500)
    driver.failOver()
    expect(driver.heartbeat('m0').heartbeatIntervalMs).toBe(500)
    driver.heartbeat('m999', { instanceId: 'm999', memberEpoch: -2 })
    driver.join('successor', { instanceId: 'm999' })
    driver.settle()
    expect([driver.group.state, driver.partitionsOf('successor').length]).toEqual(['Stable', 5])
    expect(new Set([...driver.group.members.keys()].flatMap((id) => driver.partitionsOf(id))).size).toBe(5000)
  })
})

it.each([1, 2, 3, 4, 5])('never has two owners, and replays any compacted log (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const pick = <Item>(...items: Item[]) => items[Math.floor(random() * items.length)]!
  const driver = pair({ 'group.consumer.assignment.interval.ms': '1000' })
  const state = () => [
    durableState(driver.fixture.machine),
    driver.fixture.memory.total.usedBytes,
    driver.group.state,
  ]
  for (let step = 0; step < 600; step++) {
    const id = pick(...'abcde')
    const instanceId = pick('instance-a', 'instance-b')
    const subscribedTopicNames = pick(['t'], ['u'], ['t', 'u'])
    pick<() => unknown>(
      () => driver.join(id, { subscribedTopicNames, instanceId: pick(instanceId, null) }),
      () => driver.received.has(id) && driver.heartbeat(id, pick({}, { subscribedTopicNames })),
      () => driver.received.has(id) && driver.acknowledge(id),
      () => driver.heartbeat(id, { memberEpoch: pick(-1, -2), instanceId }),
      () => driver.setTopic('u', pick(0, 3, 7)),
      () => driver.fixture.advance(pick(500, 6000)),
    )()
    const owned = [...driver.group.members.values()]
      .flatMap(({ current }) => [current.assigned, current.revoking].flatMap(toTopicList))
      .flatMap(({ topicId, partitions }) => partitions.map((partition) => topicId + partition))
    expect(findDuplicates(owned).size).toBe(0)
    if (step % 30 !== 0) continue
    const before = state()
    driver.failOver(Math.ceil(random() * driver.fixture.events.length))
    expect(state()).toEqual(before)
  }
})
