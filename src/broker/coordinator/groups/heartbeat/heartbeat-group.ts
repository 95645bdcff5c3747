import { ByteAccount } from '../../../../base/byte-account.ts'
import { addTo } from '../../../../base/collections.ts'
import { keyHash } from '../../../../base/rate/key-hash.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { MembershipSettings } from '../../../options/group-settings.ts'
import type { TopicCatalog } from '../../known-topics.ts'
import type { Assignment, Targets } from '../assignors/assignor.ts'
import { joinFailure } from '../classic/rebalance.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type {
  ClassicCommand,
  CommitCommand,
  HeartbeatGroupTypeName,
  OffsetToCommit,
  TransactionalCommitCommand,
} from '../group-types.ts'
import {
  assignmentBytes,
  type CurrentAssignment,
  type HeartbeatMember,
  type MemberMetadata,
  recordWork,
  UNASSIGNED,
  valueBytes,
} from './member.ts'
import { MemberDeadlines } from './member-deadlines.ts'
import { Ownership } from './ownership.ts'
import type { GroupEpoch, GroupRecords, RecordType } from './record-type.ts'
import { TargetUpdater } from './target-updater.ts'

const GROUP_BYTES = 3072
const MEMBER_BYTES = 768

/**
 * The state that consumer, share and streams groups have in common (ADR 60). A subclass defines what members
 * subscribe to and how it is assigned. Persisted state changes only in `apply`, which `write` and the replay
 * both call.
 */
export abstract class HeartbeatGroup<Metadata extends MemberMetadata = MemberMetadata> {
  abstract readonly type: { readonly name: HeartbeatGroupTypeName; readonly records: GroupRecords }
  readonly id: string
  /** The entry of the group ID, which also holds the committed offsets. */
  readonly entry: Group
  readonly memory: ByteAccount
  readonly members = new Map<string, HeartbeatMember<Metadata>>()
  readonly staticMembers = new Map<string, HeartbeatMember<Metadata>>()
  readonly ownership = new Ownership<MemberMetadata>((metadata, key) =>
    this.claimsOf(metadata as Metadata, key),
  )
  readonly deadlines: MemberDeadlines = new MemberDeadlines(this)
  readonly targetUpdater: TargetUpdater = new TargetUpdater(this)
  epoch = 1
  metadataHash = 0
  assignmentEpoch = 1
  /** The wall-clock time of the last target assignment, or 0 if there was none. */
  assignmentTimestampMs = 0
  /** The number of stable members at each epoch. */
  readonly #stableCounts = new Map<number, number>()
  #cachedHash: { readonly version: number; readonly hash: number } | null = null
  #isCatalogConfirmed = true

  constructor(entry: Group) {
    this.id = entry.id
    this.entry = entry
    this.memory = new ByteAccount(entry.memberMemory.capacityBytes, entry.memberMemory)
  }

  /** The metadata of a member whose metadata record the replay has not reached yet. */
  protected abstract defaultMetadata(): Metadata
  /** The distinct topics that the assignment depends on. Call `invalidateTopics` when they change. */
  abstract topicNames(): Iterable<string>
  /** Returns whether the group consumes a topic, which protects its offsets from deletion and expiry. */
  abstract isSubscribedTo(topic: string): boolean
  /** The names of the topics that the members or the topology read. */
  abstract inputTopics(): Iterable<string>
  /** Computes the targets of a snapshot of the members. The group can change between steps. */
  abstract assign(
    members: readonly HeartbeatMember<Metadata>[],
    decision: GroupDecisionBuilder,
  ): Steps<Targets>

  /** Returns the claims that the owner of a partition of `key` holds. Without claims, partitions are shared. */
  protected claimsOf(_metadata: Metadata, key: string): readonly string[] {
    return [key]
  }

  /** Returns false if a member must give up the partitions of `key`, whatever its target is. */
  mayOwn(_member: HeartbeatMember<Metadata>, _key: string, _decision: GroupDecisionBuilder): boolean {
    return true
  }

  /** Returns the assignment key of the partition that an offset is committed for. */
  protected keyOfOffset({ topicId }: OffsetToCommit): string {
    return topicId
  }

  /** Called when a member's metadata enters (1) or leaves (-1) the group. */
  protected indexMetadata(member: HeartbeatMember<Metadata>, change: 1 | -1): void {
    this.memory.add(change * this.memberBytes(member.id, member.metadata))
    const { instanceId = null } = member.metadata
    if (instanceId === null) return
    if (change === 1) this.staticMembers.set(instanceId, member)
    else if (this.staticMembers.get(instanceId) === member) this.staticMembers.delete(instanceId)
  }

  /** Estimates the heap size of a member without its assignment. */
  protected memberBytes(memberId: string, metadata: Metadata): number {
    return MEMBER_BYTES + valueBytes(memberId) + valueBytes(metadata)
  }

  /** Returns the additional memory that storing a new or existing member's metadata would use. */
  growthBytes(memberId: string, metadata: Metadata): number {
    const member = this.members.get(memberId)
    return (
      this.memberBytes(memberId, metadata) -
      (member === undefined ? 0 : this.memberBytes(memberId, member.metadata))
    )
  }

  settings({ config }: GroupDecisionBuilder): MembershipSettings {
    return config.settingsOf(this.id)[this.type.name]
  }

  sessionTimeoutMs(_member: HeartbeatMember<Metadata>, decision: GroupDecisionBuilder): number {
    return this.settings(decision).sessionTimeoutMs
  }

  /** Returns whether an outdated target may be replaced now. A clock that moved back does not delay it. */
  isAssignmentDue(decision: GroupDecisionBuilder): boolean {
    const elapsedMs = decision.context.wallMs - this.assignmentTimestampMs
    return (
      this.assignmentTimestampMs === 0 ||
      elapsedMs < 0 ||
      elapsedMs >= this.settings(decision).assignmentIntervalMs
    )
  }

  get state(): string {
    if (this.members.size === 0) return 'Empty'
    if (this.epoch > this.assignmentEpoch) return 'Assigning'
    return this.#stableCounts.get(this.assignmentEpoch) === this.members.size ? 'Stable' : 'Reconciling'
  }

  /** Returns copies of the members, which later decisions do not change. */
  snapshotMembers(): HeartbeatMember<Metadata>[] {
    return Array.from(this.members.values(), (member) => ({ ...member }))
  }

  /** Adds a record, or a tombstone for null, to the decision and applies it at once. */
  write<State>(
    record: RecordType<State>,
    subkey: string | null,
    state: State | null,
    decision: GroupDecisionBuilder,
  ): void {
    const { entry, id: groupId } = this
    if (entry.heartbeatGroup !== this) {
      if (entry.record !== null) decision.write({ kind: 'group', groupId, record: null })
      entry.resetClassicState()
    }
    const value = state === null ? null : record.toValue(state)
    decision.write({ kind: 'record', groupId, type: record.id, subkey, value })
    this.apply(record, subkey, state)
  }

  /** Applies a record, or a tombstone for null. Override it for additional record types. */
  apply(record: RecordType<unknown>, subkey: string | null, state: unknown): void {
    const { entry } = this
    const { records } = this.type
    if (entry.heartbeatGroup !== this) {
      entry.heartbeatGroup?.memory.clear()
      entry.heartbeatGroup = this
      this.memory.add(GROUP_BYTES)
    }
    if (record === records.member || record === records.current || record === records.target)
      this.#applyToMember(record, subkey!, state)
    else if (record === records.targetEpoch) {
      const value = state as ReturnType<typeof records.targetEpoch.fromValue> | null
      this.assignmentEpoch = value?.assignmentEpoch ?? 1
      this.assignmentTimestampMs = value?.assignmentTimestamp ?? 0
    } else if (record === records.epoch && state !== null) {
      this.epoch = (state as GroupEpoch).epoch
      this.metadataHash = (state as GroupEpoch).metadataHash
    } else if (record === records.epoch) {
      this.memory.clear()
      entry.heartbeatGroup = null
    }
  }

  #applyToMember(record: RecordType<unknown>, memberId: string, state: unknown): void {
    const { records } = this.type
    if (state === null && !this.members.has(memberId)) return
    const member = this.members.get(memberId) ?? this.#addMember(memberId)
    this.memory.add(-assignmentBytes(member.current, member.target))
    if (record === records.target) member.target = state as Assignment | null
    else if (record === records.current) {
      const previous = member.current
      const next = (state as CurrentAssignment | null) ?? UNASSIGNED
      this.#indexCurrent(member, -1, next)
      member.current = next
      this.#indexCurrent(member, 1, previous)
    } else {
      this.#indexCurrent(member, -1)
      this.indexMetadata(member, -1)
      if (state === null) {
        this.members.delete(memberId)
        return
      }
      member.metadata = state as Metadata
      this.indexMetadata(member, 1)
      this.#indexCurrent(member, 1)
    }
    this.memory.add(assignmentBytes(member.current, member.target))
  }

  #addMember(id: string): HeartbeatMember<Metadata> {
    const member = {
      id,
      metadata: this.defaultMetadata(),
      current: UNASSIGNED,
      target: null,
      sessionDeadlineMs: Number.POSITIVE_INFINITY,
      rebalanceDeadlineMs: Number.POSITIVE_INFINITY,
    }
    this.members.set(id, member)
    this.indexMetadata(member, 1)
    this.#indexCurrent(member, 1)
    return member
  }

  #indexCurrent(member: HeartbeatMember<Metadata>, change: 1 | -1, unchanged = UNASSIGNED): void {
    this.ownership.count(member, change, unchanged)
    if (member.current.state === 'stable') addTo(this.#stableCounts, member.current.epoch, change)
  }

  /** Starts the members' timers after the replay. */
  resume(decision: GroupDecisionBuilder): void {
    this.#isCatalogConfirmed = this.members.size === 0
    for (const member of this.members.values()) {
      this.deadlines.extendSession(member, decision)
      this.deadlines.trackRevocation(member, decision)
    }
  }

  /**
   * Returns whether this broker's view of the group's topics is at least as new as the previous coordinator's.
   * Until then, a missing topic or partition may be new rather than deleted (ADR 36). A matching hash proves it
   * without the controller, so call this before changing a subscription.
   */
  confirmCatalog({ mayHaveStaleCatalog, catalog }: GroupDecisionBuilder): boolean {
    this.#isCatalogConfirmed ||= !mayHaveStaleCatalog || this.#hashOf(catalog) === this.metadataHash
    return this.#isCatalogConfirmed
  }

  /** Returns the hash of the IDs and partition counts of the group's topics, as far as they are confirmed. */
  currentHash(decision: GroupDecisionBuilder): number {
    return this.confirmCatalog(decision) ? this.#hashOf(decision.catalog) : this.metadataHash
  }

  protected invalidateTopics(): void {
    this.#cachedHash = null
  }

  #hashOf({ byName, version }: TopicCatalog): number {
    if (this.#cachedHash?.version === version) return this.#cachedHash.hash
    let hash = 0
    for (const name of this.topicNames()) {
      const topic = byName.get(name)
      if (topic !== undefined) hash += keyHash(topic.id, { low: topic.partitions.length, high: 0 }) >>> 0
    }
    this.#cachedHash = { version, hash }
    return hash
  }

  /** Raises the group epoch, which makes the target assignment outdated. */
  raiseEpoch(decision: GroupDecisionBuilder, increase = 1): void {
    const state = { epoch: this.epoch + increase, metadataHash: this.currentHash(decision) }
    this.write(this.type.records.epoch, null, state, decision)
  }

  /** Removes members, which frees their partitions, and raises the group epoch by `increase`. */
  removeMembers(
    members: readonly HeartbeatMember<Metadata>[],
    decision: GroupDecisionBuilder,
    increase = 1,
  ): void {
    this.confirmCatalog(decision)
    for (const { id } of members) this.writeMemberTombstones(id, decision)
    this.raiseEpoch(decision, increase)
  }

  /** Returns the `WorkMeter` units of removing a member. */
  removalWork({ id, metadata, current }: HeartbeatMember<Metadata>): number {
    return recordWork(this.id, id, current.assigned) + this.memberBytes(id, metadata) / 64
  }

  writeMemberTombstones(memberId: string, decision: GroupDecisionBuilder): void {
    const { current, target, member } = this.type.records
    for (const record of [current, target, member]) this.write<unknown>(record, memberId, null, decision)
  }

  /** Deletes the group and its members, but not its offsets. */
  delete(decision: GroupDecisionBuilder): void {
    for (const memberId of this.members.keys()) this.writeMemberTombstones(memberId, decision)
    this.write(this.type.records.targetEpoch, null, null, decision)
    this.writeOtherTombstones(decision)
    this.write(this.type.records.epoch, null, null, decision)
    this.deadlines.cancel(decision)
    this.targetUpdater.cancel(decision)
  }

  /** Deletes the records of the group type's additional record types. */
  protected writeOtherTombstones(_decision: GroupDecisionBuilder): void {}

  /**
   * Receives the classic protocol's requests for this group ID. Returns true if it replies, now or later.
   * Otherwise the request is handled as for a classic group without members.
   */
  handleClassic(command: ClassicCommand, requestId: number, decision: GroupDecisionBuilder): boolean {
    if (command.kind !== 'join') return false
    const isReplaceable = this.members.size === 0 && this.type.name !== 'share'
    if (!isReplaceable || !this.entry.supportsProtocols(command.protocolType, command.protocols)) {
      decision.reply(requestId, joinFailure('INCONSISTENT_GROUP_PROTOCOL', command.memberId))
      return true
    }
    if (command.memberId === '') this.delete(decision)
    return false
  }

  /** Returns whether a member uses the classic protocol, as during the migration of a consumer group. */
  isClassicMember(_member: HeartbeatMember<Metadata>): boolean {
    return false
  }

  /**
   * Returns the error for an offset commit, or NONE. An older member epoch is accepted if the member has owned
   * all the partitions since that epoch (KIP-1251).
   */
  validateCommit(command: CommitCommand | TransactionalCommitCommand): ErrorName {
    if (this.type.name === 'share') return 'GROUP_ID_NOT_FOUND'
    const { generation: epoch, memberId } = command
    const isTransactional = command.kind === 'transactional-commit'
    if (epoch < 0 && this.members.size === 0) return 'NONE'
    if (isTransactional && epoch === -1 && memberId === '' && command.instanceId === null) return 'NONE'
    const member = this.members.get(memberId)
    if (member === undefined) return 'UNKNOWN_MEMBER_ID'
    const isClassic = this.isClassicMember(member)
    if (!isTransactional && !isClassic && command.predatesMemberEpochs) return 'UNSUPPORTED_VERSION'
    const { current } = member
    const wasOwned = (offset: OffsetToCommit): boolean => {
      const key = this.keyOfOffset(offset)
      const since =
        current.assigned.get(key)?.get(offset.partition) ?? current.revoking.get(key)?.get(offset.partition)
      return since !== undefined && since <= epoch
    }
    if (epoch === current.epoch || (epoch < current.epoch && command.offsets.every(wasOwned))) return 'NONE'
    return isTransactional || isClassic ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH'
  }

  /** Returns the error for an OffsetFetch request that names a member, or NONE. */
  validateFetch({ id, epoch }: { readonly id: string; readonly epoch: number }): ErrorName {
    if (this.type.name === 'share') return 'NONE'
    const member = this.members.get(id)
    if (member === undefined) return 'UNKNOWN_MEMBER_ID'
    if (epoch === member.current.epoch) return 'NONE'
    return this.isClassicMember(member) ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH'
  }
}
