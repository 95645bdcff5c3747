import { expect, test } from 'vitest'
import fc from '../../../../../test/support/data/seeded-fast-check.ts'
import { durableState } from '../../../../../test/support/fixtures/durable-group-state.ts'
import {
  commitOf,
  GroupMachineFixture,
  joinOf,
  offsetOf,
  subscription,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import type { Group } from '../group.ts'
import { groupCodec } from '../group-codec.ts'
import {
  groupBytes,
  groupRecordBytes,
  memberBytes,
  offsetBytes,
  subscriptionBytes,
  topicBytes,
} from '../group-memory.ts'
import type { GroupCommand, JoinReply } from '../group-types.ts'

/** One random action. A client uses the member ID and generation that it last received. */
type Step =
  | { readonly kind: 'join'; readonly client: number; readonly style: number }
  | { readonly kind: 'sync' | 'heartbeat' | 'leave' | 'commit' | 'stale'; readonly client: number }
  | { readonly kind: 'remove'; readonly client: number }
  | { readonly kind: 'transaction'; readonly client: number }
  | { readonly kind: 'end'; readonly client: number; readonly isCommit: boolean }
  | { readonly kind: 'advance'; readonly byMs: number }
  | { readonly kind: 'delete' | 'restart' | 'desert' }

const CLIENT_COUNT = 6

const client = fc.nat(CLIENT_COUNT - 1)
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('join' as const), client, style: fc.nat(5) }) },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constantFrom('sync' as const, 'sync' as const, 'heartbeat' as const, 'commit' as const),
      client,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('leave' as const, 'remove' as const, 'stale' as const),
      client,
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('transaction' as const), client }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('end' as const), client, isCommit: fc.boolean() }) },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('advance' as const),
      byMs: fc.constantFrom(1, 60, 250, 1_000, 3_000, 7_000),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('delete' as const, 'restart' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('desert' as const) }) },
)

const PROTOCOLS = [['range'], ['range', 'sticky'], ['sticky', 'range']]

class GroupModel {
  readonly #config: { readonly initialRebalanceDelayMs: number | null; readonly membersMax: number }
  fixture: GroupMachineFixture
  readonly #clients = Array.from({ length: CLIENT_COUNT }, () => ({ memberId: '', generation: -1 }))
  readonly #joins = new Map<number, number>()
  /** The member ID of each JoinGroup and SyncGroup request, by request ID. */
  readonly #requestMemberIds = new Map<number, string>()
  /** IDs of the requests that were lost in a crash. */
  readonly #lostRequests = new Set<number>()
  /** The protocol of each generation since the last crash or group deletion. */
  readonly #generations = new Map<number, string>()
  readonly #markers: { readonly at: number; readonly producerId: number; readonly isCommit: boolean }[] = []

  constructor(config: { initialRebalanceDelayMs: number | null; membersMax: number }) {
    this.#config = config
    this.fixture = new GroupMachineFixture(config)
  }

  run(step: Step): void {
    switch (step.kind) {
      case 'advance':
        this.fixture.advance(step.byMs)
        break
      case 'restart':
        this.#restart()
        break
      case 'delete':
        this.fixture.send({ kind: 'delete-groups', groupIds: ['g'] })
        if (!this.fixture.machine.groups.has('g')) this.#generations.clear()
        break
      case 'desert':
        for (const [requestId, memberId] of this.#requestMemberIds)
          if (this.fixture.isParked(requestId))
            this.fixture.notify({ kind: 'disconnected', groupId: 'g', memberId, requestId })
        break
      case 'end':
        this.fixture.machine.endTransaction(step.client, step.isCommit)
        this.#markers.push({
          at: this.fixture.events.length,
          producerId: step.client,
          isCommit: step.isCommit,
        })
        break
      default:
        this.#send(step)
    }
    this.#collectJoinReplies()
  }

  #send(step: Exclude<Step, { kind: 'advance' | 'restart' | 'delete' | 'desert' | 'end' }>): void {
    const command = this.#command(step)
    const requestId = this.fixture.send(command)
    if (command.kind === 'join' || command.kind === 'sync')
      this.#requestMemberIds.set(requestId, command.memberId)
    if (step.kind === 'join') this.#joins.set(requestId, step.client)
  }

  #command(step: Exclude<Step, { kind: 'advance' | 'restart' | 'delete' | 'desert' | 'end' }>): GroupCommand {
    const { memberId, generation } = this.#clients[step.client]!
    const instanceId = step.client === 0 ? 'static' : null
    const member = { groupId: 'g', memberId, generation, instanceId }
    switch (step.kind) {
      case 'join':
        return joinOf({
          memberId: step.style === 5 ? '' : memberId,
          instanceId,
          isMemberIdRequired: step.style % 2 === 0,
          canSkipAssignment: step.style > 2,
          sessionTimeoutMs: 6_000,
          rebalanceTimeoutMs: 4_000,
          protocols: PROTOCOLS[step.style % PROTOCOLS.length]!.map((name) => ({
            name,
            metadata: subscription('t'),
          })),
        })
      case 'sync': {
        const members = [...(this.fixture.machine.groups.get('g')?.members.keys() ?? [])]
        const assignments = members.map((id) => ({
          memberId: id,
          assignment: Buffer.from(`${generation} ${id}`),
        }))
        return { kind: 'sync', ...member, protocolType: null, protocol: null, assignments }
      }
      case 'heartbeat':
        return { kind: 'heartbeat', ...member }
      case 'stale':
        return { kind: 'heartbeat', ...member, generation: generation - 1 }
      case 'leave':
        return { kind: 'leave', groupId: 'g', members: [{ memberId, instanceId }] }
      case 'remove':
        return { kind: 'leave', groupId: 'g', members: [{ memberId: '', instanceId: 'static' }] }
      case 'commit':
        return commitOf({ ...member, offsets: [offsetOf(step.client, generation + 1)] })
      case 'transaction':
        return {
          kind: 'transactional-commit',
          ...member,
          producerId: step.client,
          producerEpoch: 0,
          offsets: [offsetOf(step.client % 2, 1_000 + step.client)],
        }
    }
  }

  /** Builds a new coordinator by replaying the log, with transaction markers at their original positions. */
  #replay(): GroupMachineFixture {
    const fresh = new GroupMachineFixture(this.#config, [], this.fixture.issuedIdCount)
    const markers = [...this.#markers]
    const applyMarkers = (at: number) => {
      while (markers[0] !== undefined && markers[0].at <= at) {
        const { producerId, isCommit } = markers.shift()!
        fresh.machine.endTransaction(producerId, isCommit)
      }
    }
    this.fixture.events.forEach(({ event, producerId }, index) => {
      applyMarkers(index)
      const { key, value } = groupCodec.encode(event)
      const decoded = groupCodec.decode(key, value)!
      fresh.events.push({ event, producerId })
      if (producerId === null) fresh.machine.apply(decoded)
      else fresh.machine.applyInTransaction(decoded, producerId)
    })
    applyMarkers(this.fixture.events.length)
    return fresh
  }

  #restart(): void {
    const fresh = this.#replay()
    fresh.resume()
    for (const requestId of this.#joins.keys()) this.#lostRequests.add(requestId)
    this.#joins.clear()
    this.#requestMemberIds.clear()
    this.#generations.clear()
    this.fixture = fresh
  }

  #collectJoinReplies(): void {
    for (const [requestId, clientIndex] of this.#joins) {
      const reply = this.fixture.replies.get(requestId) as JoinReply | undefined
      if (reply === undefined) continue
      this.#joins.delete(requestId)
      this.#onJoinReply(clientIndex, reply)
    }
  }

  #onJoinReply(clientIndex: number, reply: JoinReply): void {
    if (reply.error === 'UNKNOWN_MEMBER_ID' || reply.error === 'FENCED_INSTANCE_ID') {
      this.#clients[clientIndex] = { memberId: '', generation: -1 }
    } else if (reply.memberId !== '') {
      this.#clients[clientIndex] = { memberId: reply.memberId, generation: reply.generation }
    }
    if (reply.error !== 'NONE') return
    const knownProtocol = this.#generations.get(reply.generation)
    if (knownProtocol === undefined) this.#generations.set(reply.generation, reply.protocol!)
    else expect(reply.protocol).toBe(knownProtocol)
    if (reply.members.length > 0)
      expect(reply.members.map(({ memberId }) => memberId)).toContain(reply.memberId)
  }

  check(): void {
    const group = this.fixture.machine.groups.get('g')
    if (group !== undefined) checkGroup(group, this.fixture.timerKeys)
    checkMemory(this.fixture)
  }

  /**
   * Checks that after a long idle period every request has a response, the group is empty and a replay gives
   * the same state.
   */
  finish(): void {
    this.fixture.advance(400_000)
    this.#collectJoinReplies()
    expect([...this.#joins.keys()].filter((requestId) => !this.#lostRequests.has(requestId))).toEqual([])
    expect(this.fixture.pendingRequests).toEqual([])
    const group = this.fixture.machine.groups.get('g')
    if (group !== undefined) expect(group.state).toBe('Empty')
    expect(durableState(this.#replay().machine)).toEqual(durableState(this.fixture.machine))
  }
}

function checkGroup(group: Group, timerKeys: readonly string[]): void {
  const members = [...group.members.values()]
  expect(group.joinedCount).toBe(members.filter(({ joinRequestId }) => joinRequestId !== null).length)
  for (const [instanceId, memberId] of group.staticMembers)
    expect(group.members.get(memberId)?.instanceId).toBe(instanceId)
  if (members.length > 0) expect(group.members.has(group.leader ?? '')).toBe(true)
  if (group.state === 'Empty') expect(members).toEqual([])
  const isInGeneration = group.state === 'CompletingRebalance' || group.state === 'Stable'
  if (isInGeneration) {
    expect(members.length).toBeGreaterThan(0)
    for (const member of members) {
      expect(member.protocols.map(({ name }) => name)).toContain(group.protocol)
      expect(member.joinRequestId).toBeNull()
    }
  }
  if (group.state !== 'CompletingRebalance')
    expect(members.filter(({ syncRequestId }) => syncRequestId !== null)).toEqual([])
  if (group.state === 'Stable')
    expect(group.record).toEqual({ ...group.toRecord(), stateTimestampMs: group.record!.stateTimestampMs })
  if (group.state === 'PreparingRebalance') expect(timerKeys).toContain('join/g')
  if (members.some(({ isSyncExpected }) => isSyncExpected) && isInGeneration)
    expect(timerKeys).toContain('sync/g')
  const needsSessionTimer = members.some(
    ({ joinRequestId, syncRequestId, isDisconnected }) =>
      isDisconnected || (joinRequestId === null && syncRequestId === null),
  )
  if (needsSessionTimer || group.pendingMembers.size > 0) expect(timerKeys).toContain('sessions/g')
}

/** Checks that the memory accounting has no leaks and counts nothing twice. */
function checkMemory({ memory, machine }: GroupMachineFixture): void {
  let allBytes = 0
  let offsetsBytes = 0
  for (const group of machine.groups.values()) {
    let membersBytes = 0
    for (const member of group.members.values()) membersBytes += memberBytes(member)
    if (group.pendingMembers.size === 0) expect(group.memberMemory.usedBytes).toBe(membersBytes)
    else expect(group.memberMemory.usedBytes).toBeGreaterThan(membersBytes)
    allBytes += group.memberMemory.usedBytes + groupBytes(group.id) + groupRecordBytes(group.record)
    allBytes += subscriptionBytes(group.subscribedTopics)
    offsetsBytes += group.offsets.memory.usedBytes
    if (group.offsets.isEmpty) expect(group.offsets.memory.usedBytes).toBe(0)
    for (const [topic, offsets] of group.offsets.committed) {
      let bytesMin = topicBytes(topic)
      for (const stored of offsets.values()) bytesMin += offsetBytes(stored)
      expect(group.offsets.memory.usedBytes).toBeGreaterThanOrEqual(bytesMin)
    }
  }
  expect([memory.total.usedBytes, memory.offsets.usedBytes]).toEqual([allBytes + offsetsBytes, offsetsBytes])
}

test('random requests preserve the group invariants, all get a response and replay to the same state', () => {
  fc.assert(
    fc.property(
      fc.record({
        initialRebalanceDelayMs: fc.constantFrom(null, null, 0, 3_000),
        membersMax: fc.constantFrom(3, 100),
      }),
      fc.array(stepArbitrary, { minLength: 1, maxLength: 80 }),
      (config, steps) => {
        const model = new GroupModel(config)
        for (const step of steps) {
          model.run(step)
          model.check()
        }
        model.finish()
      },
    ),
    { numRuns: 400 },
  )
})
