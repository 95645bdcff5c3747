import { unreachable } from '../../../base/assert.ts'
import { getOrCreate } from '../../../base/collections.ts'
import type { HostedDecision, HostedMachine } from '../../../state-machine/hosted-machine.ts'
import type { Decision, DecisionContext } from '../../../state-machine/state-machine.ts'
import { withUser } from '../charged-user.ts'
import { EMPTY_CATALOG, type TopicCatalog } from '../known-topics.ts'
import { joinGroup, validateJoin } from './classic/join-group.ts'
import { NO_BYTES, protocolMetadata } from './classic/member.ts'
import {
  expireSessions,
  expireSyncs,
  handleMemberDisconnect,
  handleMemberHeartbeat,
  leaveGroup,
  syncGroup,
} from './classic/membership.ts'
import {
  joinFailure,
  rebalance,
  scheduleSessionCheck,
  syncFailure,
  tryCompleteJoin,
} from './classic/rebalance.ts'
import { replacesOtherTopic } from './deleted-topic-offsets.ts'
import { Group, type GroupOperation } from './group.ts'
import type { GroupConfig } from './group-config.ts'
import { GroupDecisionBuilder } from './group-decision-builder.ts'
import { GroupMemory } from './group-memory.ts'
import type {
  ClassicCommand,
  CommitCommand,
  DeleteGroupsCommand,
  DeleteGroupsReply,
  DescribedGroup,
  GroupCommand,
  GroupEvent,
  GroupReply,
  GroupTimerCommand,
  JoinCommand,
  ListGroupsReply,
  MemberDisconnectedCommand,
  TransactionalCommitCommand,
} from './group-types.ts'
import { LOADED_GROUP_TYPES } from './loaded-group-types.ts'
import {
  commitFailure,
  commitGroupOffsets,
  commitTransactionalOffsets,
  deleteAllOffsets,
  deleteGroup,
  deleteOffsets,
  deleteOffsetsOfTopics,
  expireOffsets,
  fetchOffsets,
} from './offset-commands.ts'

const RETENTION_TIMER = 'retention'
/**
 * The maximum number of offsets that one command expires or deletes with their topics: a few milliseconds of
 * work.
 */
const DELETIONS_PER_COMMAND_MAX = 2_000
/** The number of offsets that one command checks for expiry. The last group checked can exceed this limit. */
const EXPIRY_CHECKS_PER_COMMAND_MAX = 20_000

/**
 * The state machine for the consumer groups of one `__consumer_offsets` partition. Implements the
 * group protocols and committed offsets like Kafka 4.3, with these deliberate differences:
 *
 * - A group that has only a pending member ID is not persisted, and is removed when that ID expires.
 * - A pending request gets an error if the same member sends another (REBALANCE_IN_PROGRESS) or leaves
 *   (UNKNOWN_MEMBER_ID). Kafka lets the request time out.
 * - The first rebalance does not have to wait. See `JoinPhase`.
 * - A member that disconnects during a pending request expires early. See `handleMemberDisconnect`.
 * - Requests that would exceed the memory limit are rejected. See `GroupMemory`. Kafka accepts them until its
 *   heap is full.
 */
export class GroupMachine implements HostedMachine<GroupCommand, GroupEvent, GroupReply> {
  /**
   * True while the log may refer to topics that are newer than this broker's metadata image. Commits must not
   * replace their offsets, and their partitions must not be revoked.
   */
  mayHoldNewerTopics = false
  readonly #catalog: TopicCatalog
  readonly #config: GroupConfig
  readonly #memory: GroupMemory
  readonly #groups = new Map<string, Group>()
  /** For each producer ID, the groups that have pending offsets in the producer's open transaction. */
  readonly #groupIdsByProducer = new Map<number, Set<string>>()
  /**
   * The IDs of the groups that the current offset retention pass has not checked yet. The next group is last.
   */
  #retentionQueue: string[] = []
  /** A counter that numbers offset commits in log order. */
  #sequence = 0
  #isReplaying = true

  /**
   * Creates the state machine for the consumer groups of one `__consumer_offsets` partition.
   * @param memory The memory account that all group state machines of a broker share.
   */
  constructor(
    config: GroupConfig,
    memory: GroupMemory = new GroupMemory(config.memoryBytesMax),
    catalog = EMPTY_CATALOG,
  ) {
    this.#catalog = catalog
    this.#config = config
    this.#memory = memory
  }

  /** Releases this state machine's share of the group memory account. */
  close(): void {
    for (const group of this.#groups.values()) group.releaseMemory()
  }

  decide(
    command: GroupCommand,
    requestId: number,
    context: DecisionContext,
  ): HostedDecision<GroupCommand, GroupEvent, GroupReply> {
    const decision = new GroupDecisionBuilder(this.#config, context, this.#catalog, this.mayHoldNewerTopics)
    const reply = this.#decide(command, requestId, decision)
    if (reply !== null && requestId >= 0) decision.reply(requestId, reply)
    return this.#build(decision)
  }

  /** Members can join a group and read its offsets in a fenced cluster. The offsets change only in a failback. */
  isStoppedByFence({ kind }: GroupCommand, isFailingBack: boolean): boolean {
    if (isFailingBack) return kind === 'transactional-commit'
    return (
      kind === 'commit' ||
      kind === 'transactional-commit' ||
      kind === 'delete-offsets' ||
      kind === 'delete-groups'
    )
  }

  needsDiskSpace({ kind }: GroupCommand): boolean {
    return kind === 'commit' || kind === 'transactional-commit'
  }

  apply(event: GroupEvent): void {
    const group = this.#groupOf(event)
    if (event.kind === 'record') {
      // After the replay, `HeartbeatGroup.write` applies these events, so that a decision reads its own writes.
      if (this.#isReplaying) LOADED_GROUP_TYPES.get(event.type)!.replay(group, event)
      this.#removeIfDead(group)
      return
    }
    if (event.kind === 'group') {
      group.record = event.record
      if (event.record === null) group.pendingMembers.clear()
      this.#removeIfDead(group)
      return
    }
    if (event.committed === null) group.offsets.delete(event.topic, event.partition)
    else group.offsets.put(event.topic, event.partition, { ...event.committed, sequence: this.#sequence++ })
  }

  /**
   * Applies an offset commit from a transactional batch. The offset stays pending until the producer's
   * transaction marker.
   */
  applyInTransaction(event: GroupEvent, producerId: number): void {
    if (event.kind !== 'offset' || event.committed === null) return
    const stored = { ...event.committed, sequence: this.#sequence++ }
    this.#groupOf(event).offsets.putPending(producerId, event.topic, event.partition, stored)
    getOrCreate(this.#groupIdsByProducer, producerId, () => new Set()).add(event.groupId)
  }

  /** Applies a transaction marker: commits or discards the producer's pending offsets. */
  endTransaction(producerId: number, isCommit: boolean): void {
    for (const groupId of this.#groupIdsByProducer.get(producerId) ?? []) {
      const group = this.#groups.get(groupId)
      if (group === undefined) continue
      group.offsets.completeTransaction(producerId, isCommit)
      this.#removeIfDead(group)
    }
    this.#groupIdsByProducer.delete(producerId)
  }

  resume(context: DecisionContext): Decision<GroupCommand, GroupEvent, GroupReply> {
    const decision = new GroupDecisionBuilder(this.#config, context, this.#catalog, this.mayHoldNewerTopics)
    for (const group of this.#groups.values()) {
      this.#removeIfDead(group)
      group.heartbeatGroup?.resume(decision)
      group.load(context.monotonicMs)
      for (const member of group.members.values()) scheduleSessionCheck(group, member.deadlineMs, decision)
      const wasDowngraded = group.members.size > 0 && group.leader === null
      if (wasDowngraded || group.members.size > this.#config.membersMax) rebalance(group, false, decision)
    }
    this.#isReplaying = false
    this.#setRetentionTimer(decision)
    return this.#build(decision)
  }

  #build(decision: GroupDecisionBuilder): HostedDecision<GroupCommand, GroupEvent, GroupReply> {
    const { events } = decision
    for (const [index, event] of events.entries())
      events[index] = withUser(event, this.#groups.get(event.groupId)?.user, this.#memory.total)
    return decision.build()
  }

  /** The groups by ID. This is live state: read it synchronously. */
  get groups(): ReadonlyMap<string, Group> {
    return this.#groups
  }

  /**
   * Dispatches a command. Returns its reply, or null if the command has none or replies through `decision`,
   * possibly later.
   */
  #decide(command: GroupCommand, requestId: number, decision: GroupDecisionBuilder): GroupReply | null {
    switch (command.kind) {
      case 'join':
      case 'sync':
      case 'heartbeat':
      case 'leave':
        return this.#decideClassic(command, requestId, decision)
      case 'operation': {
        const group = this.#getOrCreateGroup(command.groupId)
        const result = (command.operation as GroupOperation)(group, decision)
        this.#removeIfDeadAndUnchanged(group, decision)
        return { kind: 'operation', result }
      }
      case 'commit':
      case 'transactional-commit':
        return this.#commit(command, decision)
      case 'fetch-offsets':
        return fetchOffsets(this.#groups.get(command.groupId), command)
      case 'delete-offsets':
        return deleteOffsets(this.#groups.get(command.groupId), command, decision)
      case 'delete-groups':
        return this.#deleteGroups(command, decision)
      case 'describe-groups': {
        const groups = command.groupIds.map((groupId) => describeGroup(groupId, this.#groups.get(groupId)))
        return { kind: 'describe-groups', groups }
      }
      case 'list-groups':
        return { kind: 'list-groups', groups: [...this.#groups.values()].map(toGroupListing) }
      case 'topics-deleted':
        for (const group of this.#groups.values())
          deleteOffsetsOfTopics(group, command, decision, DELETIONS_PER_COMMAND_MAX)
        return { kind: 'topics-deleted', isDone: decision.events.length < DELETIONS_PER_COMMAND_MAX }
      case 'disconnected':
      case 'sessions-due':
      case 'join-due':
      case 'sync-due':
        this.#checkMembers(command, decision)
        return null
      case 'retention-due':
        this.#runRetentionStep(decision)
        return null
      default:
        return unreachable(command)
    }
  }

  #decideClassic(
    command: ClassicCommand,
    requestId: number,
    decision: GroupDecisionBuilder,
  ): GroupReply | null {
    const errorReply = command.kind === 'join' ? validateJoin(command, this.#config) : null
    if (errorReply !== null) return errorReply
    const group = this.#groups.get(command.groupId)
    if ('user' in command) group?.chargeTo(command.user)
    if (group?.heartbeatGroup?.handleClassic(command, requestId, decision)) return null
    if (command.kind === 'join') return this.#join(command, requestId, decision)
    if (group === undefined || (command.groupId === '' && command.kind !== 'heartbeat'))
      return missingGroupReply(command)
    if (command.kind === 'sync') return syncGroup(group, command, requestId, decision)
    if (command.kind === 'heartbeat')
      return { kind: 'heartbeat', error: handleMemberHeartbeat(group, command, decision) }
    const reply = leaveGroup(group, command, decision)
    this.#removeIfDeadAndUnchanged(group, decision)
    return reply
  }

  #join(command: JoinCommand, requestId: number, decision: GroupDecisionBuilder): GroupReply | null {
    const isNew = command.memberId === ''
    const group = isNew ? this.#getOrCreateGroup(command.groupId) : this.#groups.get(command.groupId)
    if (group === undefined) return joinFailure('UNKNOWN_MEMBER_ID', command.memberId)
    if (command.user !== undefined) group.chargeTo(command.user)
    const reply = joinGroup(group, command, requestId, decision)
    this.#removeIfDeadAndUnchanged(group, decision)
    return reply
  }

  #commit(command: CommitCommand | TransactionalCommitCommand, decision: GroupDecisionBuilder): GroupReply {
    let group = this.#groups.get(command.groupId)
    if (group === undefined && command.generation >= 0)
      return { ...commitFailure(command, 'GROUP_ID_NOT_FOUND'), isGroupMissing: true }
    group ??= this.#getOrCreateGroup(command.groupId)
    if (command.user !== undefined) group.chargeTo(command.user)
    if (this.mayHoldNewerTopics && command.offsets.some((offset) => replacesOtherTopic(group, offset)))
      return commitFailure(command, 'COORDINATOR_LOAD_IN_PROGRESS')
    const reply =
      command.kind === 'commit'
        ? commitGroupOffsets(group, command, decision)
        : commitTransactionalOffsets(group, command, decision)
    this.#removeIfDeadAndUnchanged(group, decision)
    return reply
  }

  #deleteGroups(command: DeleteGroupsCommand, decision: GroupDecisionBuilder): DeleteGroupsReply {
    const groups = [...new Set(command.groupIds)].map((groupId) => {
      const group = this.#groups.get(groupId)
      if (group === undefined) return { groupId, error: 'GROUP_ID_NOT_FOUND' as const }
      if (group.reportedState !== 'Empty') return { groupId, error: 'NON_EMPTY_GROUP' as const }
      if (group.type === 'share')
        return { groupId, error: 'COORDINATOR_NOT_AVAILABLE', hasShareState: true } as const
      deleteAllOffsets(group, decision)
      deleteGroup(group, decision)
      return { groupId, error: 'NONE' as const }
    })
    return { kind: 'delete-groups', groups }
  }

  /** Handles the commands that have no reply: a member's disconnect, and the timers of a group. */
  #checkMembers(
    command: MemberDisconnectedCommand | GroupTimerCommand,
    decision: GroupDecisionBuilder,
  ): void {
    const { kind, groupId } = command
    const group = this.#groups.get(groupId)
    if (group === undefined) return
    if (kind === 'disconnected') handleMemberDisconnect(group, command, decision)
    else if (kind === 'sessions-due') expireSessions(group, decision)
    else if (kind === 'join-due') tryCompleteJoin(group, decision)
    else expireSyncs(group, decision)
    this.#removeIfDeadAndUnchanged(group, decision)
  }

  /**
   * Expires offsets in the next few groups, then schedules the next step so that other requests can run in
   * between.
   */
  #runRetentionStep(decision: GroupDecisionBuilder): void {
    if (this.#retentionQueue.length === 0) this.#retentionQueue = [...this.#groups.keys()].reverse()
    let count = 0
    while (this.#retentionQueue.length > 0 && count < EXPIRY_CHECKS_PER_COMMAND_MAX) {
      const group = this.#groups.get(this.#retentionQueue.at(-1)!)
      if (group !== undefined) {
        count += 1 + expireOffsets(group, decision, DELETIONS_PER_COMMAND_MAX)
        this.#removeIfDead(group)
      }
      // Keep the group in the queue, because it may have more expired offsets.
      if (decision.events.length >= DELETIONS_PER_COMMAND_MAX) break
      this.#retentionQueue.pop()
    }
    this.#setRetentionTimer(
      decision,
      this.#retentionQueue.length > 0 ? 0 : this.#config.offsetsRetentionCheckMs,
    )
  }

  #setRetentionTimer(decision: GroupDecisionBuilder, delayMs = this.#config.offsetsRetentionCheckMs): void {
    decision.setTimer(RETENTION_TIMER, delayMs, { kind: 'retention-due' })
  }

  #groupOf({ groupId, user }: GroupEvent): Group {
    const group = this.#getOrCreateGroup(groupId)
    if (user !== undefined) group.chargeTo(user)
    return group
  }

  #getOrCreateGroup(groupId: string): Group {
    return getOrCreate(this.#groups, groupId, () => new Group(groupId, this.#memory))
  }

  /**
   * Removes a dead group, unless the decision writes events. Events are applied later, and `apply` checks the
   * group then.
   */
  #removeIfDeadAndUnchanged(group: Group, decision: GroupDecisionBuilder): void {
    if (decision.events.length === 0) this.#removeIfDead(group)
  }

  #removeIfDead(group: Group): void {
    if (!group.isDead || !this.#groups.delete(group.id)) return
    group.releaseMemory()
  }
}

/**
 * Returns the DescribeGroups entry of a group. As in Kafka, member metadata is included only while the group
 * is stable.
 */
function describeGroup(groupId: string, group: Group | undefined): DescribedGroup {
  if (group?.type !== 'classic')
    return { groupId, state: 'Dead', protocolType: '', protocol: '', members: [] }
  const isStable = group.state === 'Stable'
  return {
    groupId,
    state: group.state,
    protocolType: group.protocolType ?? '',
    protocol: isStable ? (group.protocol ?? '') : '',
    members: [...group.members.values()].map((member) => ({
      memberId: member.id,
      instanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      metadata: isStable ? protocolMetadata(member, group.protocol) : NO_BYTES,
      assignment: member.assignment,
    })),
  }
}

/** Returns the ListGroups entry of a group. */
function toGroupListing(group: Group): ListGroupsReply['groups'][number] {
  const { type } = group
  if (type !== 'classic') return { groupId: group.id, protocolType: type, state: group.reportedState, type }
  return { groupId: group.id, protocolType: group.protocolType ?? '', state: group.state }
}

/** Returns the reply to a member's request whose group ID is empty or unknown. */
function missingGroupReply(command: Exclude<ClassicCommand, JoinCommand>): GroupReply {
  const error = command.groupId === '' ? 'INVALID_GROUP_ID' : 'UNKNOWN_MEMBER_ID'
  if (command.kind === 'sync') return syncFailure(error)
  if (command.kind === 'heartbeat') return { kind: 'heartbeat', error }
  if (command.groupId === '') return { kind: 'leave', error, members: [] }
  return { kind: 'leave', error: 'NONE', members: command.members.map((member) => ({ ...member, error })) }
}
