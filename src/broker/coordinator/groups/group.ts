import { assert } from '../../../base/assert.ts'
import type { ByteAccount } from '../../../base/byte-account.ts'
import { addTo } from '../../../base/collections.ts'
import type { ClaimableAccount } from '../../../base/memory-pool.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { type GroupChurn, type JoinPhase, NO_CHURN } from './classic/join-phase.ts'
import { type Member, memberFromRecord, protocolMetadata, toMemberRecord } from './classic/member.ts'
import { PendingMembers } from './classic/pending-members.ts'
import { CONSUMER_PROTOCOL_TYPE, parseSubscribedTopics } from './classic/subscription.ts'
import type { GroupDecisionBuilder } from './group-decision-builder.ts'
import {
  type GroupMemory,
  groupBytes,
  groupRecordBytes,
  memberBytes,
  subscriptionBytes,
} from './group-memory.ts'
import { GroupOffsetStore } from './group-offset-store.ts'
import type {
  ClassicCommand,
  CommitCommand,
  GroupProtocol,
  GroupRecord,
  GroupState,
  HeartbeatGroupTypeName,
  TransactionalCommitCommand,
} from './group-types.ts'
import type { HeartbeatMember } from './heartbeat/member.ts'

/**
 * The maximum number of subscribed topics that are parsed for all members of a group: a few milliseconds of
 * work.
 */
const SUBSCRIPTION_ELEMENTS_MAX = 100_000

/**
 * Reads or changes one group within a decision of the group state machine. A group that does not exist is
 * passed as an empty one whose `isDead` is true.
 */
export type GroupOperation<Result = unknown> = (group: Group, decision: GroupDecisionBuilder) => Result

/** The part of `HeartbeatGroup` that is used without knowing the group's type. */
interface HeartbeatMembership {
  readonly type: { readonly name: HeartbeatGroupTypeName }
  readonly state: string
  readonly members: ReadonlyMap<string, HeartbeatMember>
  readonly memory: ByteAccount
  isSubscribedTo(topic: string): boolean
  inputTopics(): Iterable<string>
  validateCommit(command: CommitCommand | TransactionalCommitCommand): ErrorName
  validateFetch(member: { readonly id: string; readonly epoch: number }): ErrorName
  handleClassic(command: ClassicCommand, requestId: number, decision: GroupDecisionBuilder): boolean
  resume(decision: GroupDecisionBuilder): void
  delete(decision: GroupDecisionBuilder): void
}

/**
 * The state of one group ID: its committed offsets, and either classic members or a `heartbeatGroup`.
 *
 * In a classic group, `record` and `offsets` are persisted, and change only when
 * an event is applied. All other fields are the current coordinator's in-memory state, which a new
 * coordinator rebuilds from `record`. A generation exists in memory from the end of its join phase, and is
 * persisted when the group leader sends the assignments. The group's memory is charged to `GroupMemory` until
 * `releaseMemory()`.
 */
export class Group {
  readonly id: string
  readonly offsets: GroupOffsetStore
  /**
   * The memory account for members and pending member IDs, subject to a per-group and a broker-wide limit.
   */
  readonly memberMemory: ByteAccount

  /** The membership of a consumer, share or streams group. While it is set, the classic fields are unused. */
  heartbeatGroup: HeartbeatMembership | null = null

  state: Exclude<GroupState, 'Dead'> = 'Empty'
  generation = 0
  /** The group's protocol type, such as `consumer`. Null if no member has ever joined. */
  protocolType: string | null = null
  protocol: string | null = null
  leader: string | null = null
  /** The members by ID, in join order. */
  readonly members = new Map<string, Member>()
  /** The member IDs of static members, by instance ID. */
  readonly staticMembers = new Map<string, string>()
  readonly pendingMembers: PendingMembers
  joinPhase: JoinPhase | null = null
  churn: GroupChurn = NO_CHURN
  /** The wall-clock time of the last state change. */
  stateTimestampMs = -1
  /** The monotonic time at which the session expiry timer fires, or Infinity if the timer is not set. */
  sessionTimerDueMs = Number.POSITIVE_INFINITY
  /**
   * The topics that the group's members subscribe to. Null if unknown: this is not a consumer group, a
   * member's metadata is malformed, or the subscriptions are too large.
   */
  #subscribedTopics: ReadonlySet<string> | null = null
  readonly #memberCountByProtocol = new Map<string, number>()
  #joinedCount = 0
  #record: GroupRecord | null = null
  /** The memory account for the group object, its persisted record and its subscribed topics. */
  readonly #overheadMemory: ByteAccount
  readonly #accounts: readonly ClaimableAccount[]

  constructor(id: string, memory: GroupMemory) {
    this.id = id
    const { members, offsets, offsetsShare, overhead } = memory.createGroupAccounts()
    this.#accounts = [members, offsets, offsetsShare, overhead]
    this.memberMemory = members
    this.pendingMembers = new PendingMembers(this.memberMemory)
    this.offsets = new GroupOffsetStore(offsets)
    this.#overheadMemory = overhead
    this.#overheadMemory.add(groupBytes(id))
  }

  get type(): 'classic' | HeartbeatGroupTypeName {
    return this.heartbeatGroup?.type.name ?? 'classic'
  }

  /** The state that ListGroups reports, for a group of any type. */
  get reportedState(): string {
    return (this.heartbeatGroup ?? this).state
  }

  /** The number of members, for a group of any type. */
  get memberCount(): number {
    return (this.heartbeatGroup ?? this).members.size
  }

  /** Resets the in-memory state of the classic protocol. No member may have a pending request. */
  resetClassicState(): void {
    for (const member of this.members.values()) this.remove(member)
    this.pendingMembers.clear()
    this.state = 'Empty'
    this.generation = 0
    this.protocolType = null
    this.protocol = null
    this.joinPhase = null
    this.churn = NO_CHURN
    this.stateTimestampMs = -1
    this.refreshSubscription()
  }

  get record(): GroupRecord | null {
    return this.#record
  }

  set record(record: GroupRecord | null) {
    this.#overheadMemory.add(groupRecordBytes(record) - groupRecordBytes(this.#record))
    this.#record = record
  }

  /** Releases the group's memory accounts. Call this when the group is removed. */
  releaseMemory(): void {
    for (const account of this.#accounts) account.clear()
  }

  /** The user that is charged for the group. */
  get user(): string | undefined {
    return this.#accounts[0]!.user
  }

  /** Counts the group's memory towards the share of the first user that joins it or commits to it. */
  chargeTo(user: string): void {
    for (const account of this.#accounts) account.chargeTo(user)
  }

  /**
   * Initializes the in-memory state from the persisted record. Every member's session timeout starts at
   * `monotonicMs`.
   */
  load(monotonicMs: number): void {
    const record = this.record
    if (record === null) return
    this.state = record.members.length === 0 ? 'Empty' : 'Stable'
    this.generation = record.generation
    this.protocolType = record.protocolType === '' ? null : record.protocolType
    this.protocol = record.protocol
    this.leader = record.leader
    this.stateTimestampMs = record.stateTimestampMs
    for (const member of record.members)
      this.#insert(memberFromRecord(member, record.protocol, monotonicMs + member.sessionTimeoutMs))
    this.refreshSubscription()
  }

  /** Whether the group has no record, offsets or members left, and can be removed. */
  get isDead(): boolean {
    return (
      this.record === null &&
      this.heartbeatGroup === null &&
      this.offsets.isEmpty &&
      this.members.size === 0 &&
      this.pendingMembers.size === 0
    )
  }

  /**
   * Whether every member has a pending JoinGroup request, and no issued member ID is still waiting to join.
   */
  get hasAllMembersJoined(): boolean {
    return this.#joinedCount === this.members.size && this.pendingMembers.size === 0
  }

  get joinedCount(): number {
    return this.#joinedCount
  }

  get isConsumerGroup(): boolean {
    return this.protocolType === CONSUMER_PROTOCOL_TYPE
  }

  /** The largest rebalance timeout of any member. */
  get rebalanceTimeoutMs(): number {
    let largestMs = 0
    for (const member of this.members.values()) largestMs = Math.max(largestMs, member.rebalanceTimeoutMs)
    return largestMs
  }

  /**
   * Returns whether a member subscribes to `topic`. A consumer group with unknown subscriptions counts as
   * subscribed to every topic.
   */
  isSubscribedTo(topic: string): boolean {
    if (this.heartbeatGroup !== null) return this.heartbeatGroup.isSubscribedTo(topic)
    return this.#subscribedTopics === null ? this.isConsumerGroup : this.#subscribedTopics.has(topic)
  }

  /** The topics that the members subscribe to, or null if unknown. */
  get subscribedTopics(): ReadonlySet<string> | null {
    return this.#subscribedTopics
  }

  /**
   * Returns whether a member with these protocols can join: the protocol type matches the group's, and all
   * members support at least one of the protocols.
   */
  supportsProtocols(protocolType: string, protocols: readonly GroupProtocol[]): boolean {
    if (this.state === 'Empty') return protocolType !== '' && protocols.length > 0
    return (
      this.protocolType === protocolType &&
      protocols.some(({ name }) => (this.#memberCountByProtocol.get(name) ?? 0) === this.members.size)
    )
  }

  /** Returns NONE if the IDs identify a current member, otherwise UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID. */
  validateMember(memberId: string, instanceId: string | null): ErrorName {
    if (instanceId !== null) {
      const current = this.staticMembers.get(instanceId)
      if (current === undefined) return 'UNKNOWN_MEMBER_ID'
      if (current !== memberId) return 'FENCED_INSTANCE_ID'
    }
    return this.members.has(memberId) ? 'NONE' : 'UNKNOWN_MEMBER_ID'
  }

  /** Adds a member. The first member sets the group's protocol type and becomes the group leader. */
  add(member: Member, protocolType: string): void {
    if (this.members.size === 0) this.protocolType = protocolType
    this.pendingMembers.delete(member.id)
    this.leader ??= member.id
    this.#insert(member)
  }

  /**
   * Removes a member, whose pending requests must already be completed. If it was the group leader, the
   * oldest member takes over.
   */
  remove(member: Member): void {
    assert(
      member.joinRequestId === null && member.syncRequestId === null,
      'a removed group member must have no pending requests',
    )
    this.members.delete(member.id)
    this.memberMemory.add(-memberBytes(member))
    if (member.instanceId !== null) this.staticMembers.delete(member.instanceId)
    this.#countProtocols(member.protocols, -1)
    if (this.leader === member.id) this.leader = this.members.keys().next().value ?? null
  }

  /**
   * Replaces a static member with its new instance, which inherits the group leadership if `previous` had it.
   */
  replace(previous: Member, next: Member): void {
    const wasLeader = this.leader === previous.id
    this.remove(previous)
    this.#insert(next)
    if (wasLeader) this.leader = next.id
  }

  setProtocols(member: Member, protocols: readonly GroupProtocol[]): void {
    this.#countProtocols(member.protocols, -1)
    this.memberMemory.add(-memberBytes(member))
    member.protocols = distinctProtocols(protocols)
    this.memberMemory.add(memberBytes(member))
    this.#countProtocols(member.protocols, 1)
  }

  assign(member: Member, assignment: Buffer): void {
    this.memberMemory.add(assignment.length - member.assignment.length)
    member.assignment = assignment
  }

  setPendingJoin(member: Member, requestId: number): void {
    assert(member.joinRequestId === null, 'a group member must have at most one pending JoinGroup request')
    member.joinRequestId = requestId
    member.isDisconnected = false
    this.#joinedCount++
  }

  /** Clears the member's pending JoinGroup request and returns its request ID, or null if there is none. */
  takePendingJoin(member: Member): number | null {
    const requestId = member.joinRequestId
    if (requestId !== null) this.#joinedCount--
    member.joinRequestId = null
    return requestId
  }

  /**
   * Selects the protocol that most members prefer among those that all members support. Older members win
   * ties. The group must not be empty.
   */
  selectProtocol(): string {
    const votes = new Map<string, number>()
    for (const member of this.members.values()) {
      const choice = member.protocols.find(
        ({ name }) => this.#memberCountByProtocol.get(name) === this.members.size,
      )
      assert(choice !== undefined, 'group members must have a protocol in common')
      addTo(votes, choice.name, 1)
    }
    let winner: string | null = null
    for (const [name, count] of votes) if (winner === null || count > votes.get(winner)!) winner = name
    assert(winner !== null, 'a group must have members to select a protocol')
    return winner
  }

  /** Recomputes the subscribed topics from the members' metadata for the selected protocol. */
  refreshSubscription(): void {
    this.#overheadMemory.add(-subscriptionBytes(this.#subscribedTopics))
    const topics = this.isConsumerGroup ? this.#readSubscription() : null
    const bytes = subscriptionBytes(topics)
    this.#subscribedTopics = this.#overheadMemory.fits(bytes) ? topics : null
    if (this.#subscribedTopics !== null) this.#overheadMemory.add(bytes)
  }

  /** The approximate encoded size of `toRecord()`, counting only the fields that clients control. */
  get recordBytes(): number {
    let bytes = 0
    for (const member of this.members.values()) {
      const { id, clientId, assignment } = member
      bytes +=
        id.length + clientId.length + assignment.length + protocolMetadata(member, this.protocol).length
    }
    return bytes
  }

  /** Whether the memory limit allows replacing the persisted record with the group's current state. */
  get hasMemoryForRecord(): boolean {
    return this.#overheadMemory.fits(groupRecordBytes(this.toRecord()) - groupRecordBytes(this.#record))
  }

  /** Returns the group's current state as a record for `__consumer_offsets`. */
  toRecord(): GroupRecord {
    return {
      protocolType: this.protocolType ?? '',
      generation: this.generation,
      protocol: this.protocol,
      leader: this.leader,
      stateTimestampMs: this.stateTimestampMs,
      members: [...this.members.values()].map((member) => toMemberRecord(member, this.protocol)),
    }
  }

  #readSubscription(): ReadonlySet<string> | null {
    const topics = new Set<string>()
    if (this.members.size === 0) return topics
    if (this.protocol === null) return null
    let elementsLeft = SUBSCRIPTION_ELEMENTS_MAX
    for (const member of this.members.values()) {
      const subscribed = parseSubscribedTopics(protocolMetadata(member, this.protocol))
      if (subscribed === null) return null
      elementsLeft -= subscribed.length
      if (elementsLeft < 0) return null
      for (const topic of subscribed) topics.add(topic)
    }
    return topics
  }

  #insert(member: Member): void {
    assert(!this.members.has(member.id), 'a group member must not be added twice')
    this.members.set(member.id, member)
    this.memberMemory.add(memberBytes(member))
    if (member.instanceId !== null) this.staticMembers.set(member.instanceId, member.id)
    this.#countProtocols(member.protocols, 1)
  }

  #countProtocols(protocols: readonly GroupProtocol[], delta: 1 | -1): void {
    for (const { name } of protocols) addTo(this.#memberCountByProtocol, name, delta)
  }
}

/** Removes protocols with duplicate names, keeping the first of each. */
export function distinctProtocols(protocols: readonly GroupProtocol[]): readonly GroupProtocol[] {
  const names = new Set<string>()
  return protocols.filter(({ name }) => !names.has(name) && names.add(name))
}
