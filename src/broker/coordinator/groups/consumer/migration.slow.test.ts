import { beforeAll, expect, it } from 'vitest'
import fc from '../../../../../test/support/data/seeded-fast-check.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { ConsumerGroupDriver } from '../../../../../test/support/fixtures/consumer-group-driver.ts'
import { durableState } from '../../../../../test/support/fixtures/durable-group-state.ts'
import {
  heartbeat,
  joinOf,
  leave,
  stateOf,
  sync,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import * as codecs from '../../../../protocol/generated/consumer-protocol.ts'
import { decodeVersioned, encodeVersioned } from '../../../../protocol/version-prefix.ts'
import { loadGroupType } from '../group-type-registry.ts'
import type { JoinCommand } from '../group-types.ts'

beforeAll(() => loadGroupType('consumer'))

const POLICY = 'group.consumer.migration.policy'

function protocolsOf(partitions: number[], name = 'range') {
  const value = {
    ...codecs.defaultConsumerProtocolSubscription(),
    topics: ['t'],
    ownedPartitions: [{ topic: 't', partitions }],
  }
  return [
    { name, metadata: Buffer.from(encodeVersioned(codecs.writeConsumerProtocolSubscription, 1, value)) },
  ]
}

/** A cooperative classic consumer. As the group leader, it assigns `partitions` to itself. */
function classicMember(driver: ConsumerGroupDriver, fields: Partial<JoinCommand> = {}) {
  return {
    id: '',
    generation: -1,
    owned: [] as number[],
    join() {
      const reply = driver.fixture.request<'join'>(
        joinOf({ memberId: this.id, protocols: protocolsOf(this.owned), ...fields }),
      )
      this.id = reply.memberId
      this.generation = reply.generation
      return reply
    },
    sync(userData: Buffer | null = null, partitions = [0, 1, 2, 3]) {
      const value = { assignedPartitions: [{ topic: 't', partitions }], userData }
      const assignments = [
        {
          memberId: this.id,
          assignment: Buffer.from(encodeVersioned(codecs.writeConsumerProtocolAssignment, 1, value)),
        },
      ]
      const { error, assignment } = driver.fixture.request<'sync'>({
        ...sync(this.id, this.generation),
        assignments,
      })
      if (error === 'NONE')
        this.owned = decodeVersioned(
          codecs.readConsumerProtocolAssignment,
          1,
          assignment,
        ).assignedPartitions.flatMap((topic) => topic.partitions)
      return error
    },
    heartbeat() {
      return driver.fixture.request<'heartbeat'>(heartbeat(this.id, this.generation)).error
    },
    rejoin() {
      this.join()
      this.sync()
      return this.owned
    },
  }
}

function classicGroup(options = {}, fields: Partial<JoinCommand> = {}, userData: Buffer | null = null) {
  const driver = new ConsumerGroupDriver(options)
  const classic = classicMember(driver, fields)
  classic.join()
  classic.sync(userData)
  return { driver, classic }
}

it('upgrades a live group, and moves partitions after two cooperative rounds', () => {
  const { driver, classic } = classicGroup()
  expect(driver.join('a')).toMatchObject({ memberEpoch: 2, assignment: { topicPartitions: [] } })
  driver.failOver()
  expect([classic.heartbeat(), classic.sync()]).toEqual(['REBALANCE_IN_PROGRESS', 'REBALANCE_IN_PROGRESS'])
  expect(classic.join()).toMatchObject({ generation: 1, protocol: 'range', leader: '', members: [] })
  expect([classic.sync(), classic.owned, classic.heartbeat()]).toEqual([
    'NONE',
    [0, 1],
    'REBALANCE_IN_PROGRESS',
  ])
  expect(driver.acknowledge('a').assignment).toBeNull()
  classic.rejoin()
  driver.acknowledge('a')
  expect([classic.heartbeat(), driver.partitionsOf('a').sort(), driver.group.state]).toEqual([
    'NONE',
    [2, 3],
    'Stable',
  ])
  expect(driver.fixture.request<'heartbeat'>(heartbeat('a', 2)).error).toBe('UNKNOWN_MEMBER_ID')
  expect(driver.fixture.request<'sync'>(sync(classic.id, 1)).error).toBe('ILLEGAL_GENERATION')
})

it('fails pending joins, and waits for partitions that a classic member is still revoking', () => {
  const { driver, classic } = classicGroup()
  classic.join()
  classic.sync(null, [])
  const pending = driver.fixture.send(joinOf())
  expect(driver.join('a').assignment).toEqual({ topicPartitions: [] })
  expect(driver.fixture.replyTo<'join'>(pending).error).toBe('REBALANCE_IN_PROGRESS')
})

it.each([
  ['policy', () => classicGroup({ [POLICY]: 'downgrade' })],
  ['protocol type', () => classicGroup({}, { protocolType: 'connect' })],
  ['user data', () => classicGroup({}, {}, Buffer.from('state'))],
  ['malformed', () => classicGroup({}, { protocols: [{ name: 'range', metadata: Buffer.from('x') }] })],
  ['too large', () => classicGroup({}, { protocols: [{ name: 'range', metadata: Buffer.alloc(2 << 20) }] })],
  ['max.size', () => classicGroup({ 'group.consumer.max.size': '1' })],
])('leaves the classic group unchanged after a rejected upgrade: %s', (reason, create) => {
  const { driver, classic } = create()
  const error = reason === 'max.size' ? 'GROUP_MAX_SIZE_REACHED' : 'GROUP_ID_NOT_FOUND'
  expect(driver.join('a')).toMatchObject({ error, errorMessage: expect.stringContaining(reason) })
  expect([stateOf(driver.fixture), classic.heartbeat()]).toEqual(['Stable', 'NONE'])
})

it("upgrades despite the user data that librdkafka's cooperative-sticky assignor echoes", () => {
  const { driver } = classicGroup({}, { protocols: protocolsOf([], 'cooperative-sticky') }, Buffer.alloc(8))
  expect(driver.join('a').error).toBe('NONE')
})

it('validates classic joins', () => {
  const { driver } = classicGroup()
  driver.join('a')
  const errorOf = (fields: Partial<JoinCommand>, group = driver) => classicMember(group, fields).join().error
  for (const fields of [
    { protocolType: 'connect' },
    { protocols: [] },
    { protocols: protocolsOf([], 'other') },
  ])
    expect(errorOf(fields)).toBe('INCONSISTENT_GROUP_PROTOCOL')
  expect(errorOf({ isMemberIdRequired: true })).toBe('MEMBER_ID_REQUIRED')
  expect(errorOf({ memberId: 'x', instanceId: 'i' })).toBe('UNKNOWN_MEMBER_ID')
  const disabled = new ConsumerGroupDriver({ [POLICY]: 'disabled' })
  disabled.join('a')
  expect(errorOf({}, disabled)).toBe('INCONSISTENT_GROUP_PROTOCOL')
})

it.each([
  ['session', 10_000, null],
  ['join', 3000, 'heartbeat'],
  ['sync', 3000, 'join'],
] as const)('removes a classic member at its %s timeout', (_, timeoutMs, request) => {
  const { driver, classic } = classicGroup({}, { rebalanceTimeoutMs: 3000 })
  driver.join('a')
  if (request !== null) classic[request]()
  driver.fixture.advance(timeoutMs - 1)
  if (request !== null) classic.heartbeat()
  expect(driver.group.members.size).toBe(2)
  driver.fixture.advance(1)
  expect(classic.heartbeat()).toBe('UNKNOWN_MEMBER_ID')
})

it.each([false, true])('downgrades with a rebalance (failover: %s)', (hasFailover) => {
  const { driver, classic } = classicGroup()
  driver.join('a')
  classic.rejoin()
  classic.rejoin()
  driver.fixture.send(leave({ memberId: 'a' }))
  if (hasFailover) driver.failOver(driver.fixture.events.length)
  expect([stateOf(driver.fixture), classic.heartbeat()]).toEqual([
    'PreparingRebalance',
    'REBALANCE_IN_PROGRESS',
  ])
  expect(classic.join()).toMatchObject({ generation: 3, leader: classic.id })
})

it('keeps the partitions of classic members if the last other member leaves while metadata is stale', () => {
  const { driver, classic } = classicGroup()
  driver.join('a')
  driver.setTopic('t', 0)
  driver.failOver()
  driver.fixture.machine.mayHoldNewerTopics = true
  driver.heartbeat('a', { memberEpoch: -1 })
  driver.setTopic('t', 4)
  driver.fixture.machine.mayHoldNewerTopics = false
  driver.join('b')
  expect([classic.owned, driver.partitionsOf('b')]).toEqual([[0, 1, 2, 3], []])
})

it('replaces static members in both directions without a rebalance', () => {
  const { driver } = classicGroup({}, { instanceId: 'i' })
  expect([driver.join('a', { instanceId: 'i' }).memberEpoch, driver.partitionsOf('a')]).toEqual([
    1,
    [0, 1, 2, 3],
  ])
  const classic = classicMember(driver, { instanceId: 'i' })
  expect([classic.rejoin(), classic.generation, stateOf(driver.fixture)]).toEqual([[0, 1, 2, 3], 1, 'Stable'])
})

it('never gives a partition to two members of a mixed group, and converges without a downgrade', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(5), fc.nat(1)), { minLength: 30 }), (steps) => {
      const { driver, classic } = classicGroup({ [POLICY]: 'upgrade' })
      const classics = [classic, classicMember(driver)]
      const owned = () =>
        [
          ...classics.flatMap((one) => one.owned),
          ...[...driver.received.keys()].flatMap((id) => driver.partitionsOf(id)),
        ].sort()
      const remove = (id: string) => {
        driver.heartbeat(id, { memberEpoch: -1 })
        driver.received.delete(id)
      }
      driver.join('m0')
      for (const [action, index] of steps) {
        const id = `m${index}`
        const actions = [
          () => classics[index]!.join(),
          () => classics[index]!.sync(),
          () => driver.join(id),
          () => driver.received.has(id) && driver.acknowledge(id),
          () => remove(id),
          () => driver.failOver(),
        ]
        actions[action]!()
        expect(owned()).toEqual([...new Set(owned())])
      }
      for (const id of ['m0', 'm1']) remove(id)
      for (let round = 0; round < 5; round++)
        for (const one of classics) if (one.heartbeat() !== 'NONE' || one.sync() !== 'NONE') one.rejoin()
      expect([driver.group.state, owned()]).toEqual(['Stable', [0, 1, 2, 3]])
    }),
    { numRuns: 50 },
  )
})

it('makes classic members rejoin before an upgrade if a failover has lost their permissions', () => {
  const { driver, classic } = classicGroup({}, { canDescribe: () => true })
  driver.failOver()
  driver.visibility.set('a', () => false)
  const upgrade = () => driver.join('a', { subscribedTopicNames: [] }).error
  expect([upgrade(), classic.heartbeat()]).toEqual(['COORDINATOR_LOAD_IN_PROGRESS', 'REBALANCE_IN_PROGRESS'])
  classic.rejoin()
  expect([upgrade(), classic.rejoin()]).toEqual(['NONE', [0, 1, 2, 3]])
})

it('counts the group ID, which every record repeats, towards the size of a conversion', () => {
  const groupId = 'g'.repeat(32_000)
  const addClassicMembers = ({ fixture }: ConsumerGroupDriver) => {
    for (let count = 0; count < 30; count++)
      fixture.send(joinOf({ groupId, instanceId: `${count}`, protocols: protocolsOf([]) }))
  }
  const classic = new ConsumerGroupDriver()
  addClassicMembers(classic)
  expect(classic.join('a', { groupId }).errorMessage).toContain('too large')
  const mixed = new ConsumerGroupDriver()
  mixed.join('a', { groupId })
  addClassicMembers(mixed)
  mixed.heartbeat('a', { groupId, memberEpoch: -1 })
  expect(mixed.fixture.machine.groups.get(groupId)!.type).toBe('consumer')
})

it.each([1, 2, 3, 4])(
  'replays any compacted log across conversions, and frees all memory (seed %i)',
  (seed) => {
    const random = seededRandom(seed)
    const pick = <Item>(...items: Item[]) => items[Math.floor(random() * items.length)]!
    const driver = new ConsumerGroupDriver()
    const deletion = { kind: 'delete-groups', groupIds: ['g'] } as const
    for (let step = 1; step < 600; step++) {
      const { fixture } = driver
      const entry = fixture.machine.groups.get('g')
      const memberId = pick('', ...((entry?.heartbeatGroup ?? entry)?.members.keys() ?? []))
      const generation = entry?.heartbeatGroup?.members.get(memberId)?.current.epoch ?? entry?.generation ?? 0
      const instanceId = pick(null, null, 'i', 'j')
      const protocols = protocolsOf(pick([], [0, 1]))
      pick<() => unknown>(
        () =>
          fixture.send(joinOf({ memberId, instanceId, protocols, isMemberIdRequired: pick(true, false) })),
        () => fixture.send((pick(true, false) ? sync : heartbeat)(memberId, generation)),
        () => fixture.send(leave({ memberId })),
        () => driver.join(pick('a', 'b'), { instanceId, subscribedTopicRegex: pick('', 't.*') }),
        () => driver.heartbeat(pick('a', 'b'), { memberEpoch: -1 }),
        () => fixture.send(deletion),
        () => fixture.advance(pick(0, 500, 6000)),
      )()
      expect(entry?.heartbeatGroup && entry.record).toBeFalsy()
      if (step % 60 !== 0) continue
      driver.failOver(Math.ceil(random() * fixture.events.length))
      expect(durableState(driver.fixture.machine)).toEqual(durableState(fixture.machine))
    }
    driver.fixture.advance(400_000)
    driver.fixture.send(deletion)
    expect([driver.fixture.machine.groups.size, driver.fixture.memory.total.usedBytes]).toEqual([0, 0])
  },
)
