import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type {
  HeartbeatCommand,
  LeaveCommand,
  LeaveReply,
  MemberDisconnectedCommand,
  MemberIdentity,
  SyncCommand,
  SyncReply,
} from '../group-types.ts'
import { effectiveDeadlineMs, type Member, NO_BYTES } from './member.ts'
import {
  evictMember,
  extendSession,
  rebalance,
  replyToPendingSyncs,
  scheduleSessionCheck,
  setGroupState,
  setSessionDeadline,
  syncFailure,
  syncReply,
  tryCompleteJoin,
} from './rebalance.ts'

/**
 * Handles SyncGroup. Requests stay pending until the group leader's request arrives, which persists the
 * generation and makes the group stable. Returns a reply only for an invalid request.
 */
export function syncGroup(
  group: Group,
  command: SyncCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): SyncReply | null {
  const error = validateSync(group, command)
  if (error !== 'NONE') return syncFailure(error)
  const member = group.members.get(command.memberId)!
  member.isSyncExpected = false
  if (group.state === 'Stable') {
    extendSession(group, member, decision)
    decision.reply(requestId, syncReply(group, member))
  } else {
    if (member.syncRequestId !== null)
      decision.reply(member.syncRequestId, syncFailure('REBALANCE_IN_PROGRESS'))
    member.syncRequestId = requestId
    member.isDisconnected = false
    if (group.leader === member.id) storeAssignments(group, command, decision)
  }
  if (!isAnySyncExpected(group)) decision.clearTimer(`sync/${group.id}`)
  return null
}

function validateSync(group: Group, command: SyncCommand): ErrorName {
  const error = group.validateMember(command.memberId, command.instanceId)
  if (error !== 'NONE') return error
  if (command.generation !== group.generation) return 'ILLEGAL_GENERATION'
  if (isMismatch(command.protocolType, group.protocolType) || isMismatch(command.protocol, group.protocol))
    return 'INCONSISTENT_GROUP_PROTOCOL'
  return group.state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
}

function isMismatch(requested: string | null, actual: string | null): boolean {
  return requested !== null && actual !== null && requested !== actual
}

/**
 * Persists the group leader's assignments. If they exceed the record size limit or the memory limit,
 * SyncGroup fails for all members, as in Kafka.
 */
function storeAssignments(group: Group, command: SyncCommand, decision: GroupDecisionBuilder): void {
  for (const member of group.members.values()) group.assign(member, NO_BYTES)
  for (const { memberId, assignment } of command.assignments) {
    const member = group.members.get(memberId)
    if (member !== undefined) group.assign(member, assignment)
  }
  const isTooLarge = group.recordBytes > decision.config.groupRecordBytesMax
  if (isTooLarge || !group.hasMemoryForRecord) {
    for (const member of group.members.values()) group.assign(member, NO_BYTES)
    replyToPendingSyncs(group, isTooLarge ? 'UNKNOWN_SERVER_ERROR' : 'COORDINATOR_NOT_AVAILABLE', decision)
    rebalance(group, false, decision)
    return
  }
  decision.write({ kind: 'group', groupId: group.id, record: group.toRecord() })
  setGroupState(group, 'Stable', decision.context)
  replyToPendingSyncs(group, 'NONE', decision)
}

function isAnySyncExpected(group: Group): boolean {
  for (const member of group.members.values()) if (member.isSyncExpected) return true
  return false
}

/** Handles Heartbeat: checks that the member is in the current generation and extends its session. */
export function handleMemberHeartbeat(
  group: Group,
  command: HeartbeatCommand,
  decision: GroupDecisionBuilder,
): ErrorName {
  const error = group.validateMember(command.memberId, command.instanceId)
  if (error !== 'NONE') return error
  if (command.generation !== group.generation) return 'ILLEGAL_GENERATION'
  extendSession(group, group.members.get(command.memberId)!, decision)
  return group.state === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
}

/** Handles LeaveGroup, sent by a member or by an administrator. */
export function leaveGroup(group: Group, command: LeaveCommand, decision: GroupDecisionBuilder): LeaveReply {
  const previousSize = group.members.size
  const members = command.members.map((leaving) => ({
    memberId: leaving.memberId,
    instanceId: leaving.instanceId,
    error: removeLeavingMember(group, leaving, decision),
  }))
  onMembersRemoved(group, previousSize, decision)
  return { kind: 'leave', error: 'NONE', members }
}

function removeLeavingMember(
  group: Group,
  leaving: MemberIdentity,
  decision: GroupDecisionBuilder,
): ErrorName {
  if (group.pendingMembers.delete(leaving.memberId)) return 'NONE'
  const isAdminRemoval = leaving.memberId === ''
  if (isAdminRemoval && leaving.instanceId === null) return 'UNKNOWN_MEMBER_ID'
  const memberId = isAdminRemoval ? (group.staticMembers.get(leaving.instanceId!) ?? '') : leaving.memberId
  const error = group.validateMember(memberId, leaving.instanceId)
  if (error === 'NONE') evictMember(group, group.members.get(memberId)!, decision)
  return error
}

/**
 * Starts a rebalance if the current generation has lost members. During a join phase, checks whether the
 * phase can now end.
 */
function onMembersRemoved(group: Group, previousSize: number, decision: GroupDecisionBuilder): void {
  const isInGeneration = group.state === 'Stable' || group.state === 'CompletingRebalance'
  if (!isInGeneration) tryCompleteJoin(group, decision)
  else if (group.members.size < previousSize) rebalance(group, false, decision)
}

/**
 * Handles a client that disconnects during a pending JoinGroup or SyncGroup request. A member that never
 * learned its ID cannot rejoin, and is removed immediately. For any other member, the session timeout starts
 * now.
 */
export function handleMemberDisconnect(
  group: Group,
  command: MemberDisconnectedCommand,
  decision: GroupDecisionBuilder,
): void {
  const member = findWaitingMember(group, command)
  if (member === undefined) return
  if (member.isAwaitingMemberId) {
    const previousSize = group.members.size
    evictMember(group, member, decision)
    onMembersRemoved(group, previousSize, decision)
    return
  }
  const sessionEndMs = decision.context.monotonicMs + member.sessionTimeoutMs
  const deadlineMs = member.isNew ? Math.min(member.deadlineMs, sessionEndMs) : sessionEndMs
  member.isDisconnected = true
  setSessionDeadline(group, member, deadlineMs, decision)
}

/**
 * Finds the member that owns a pending request. Only old clients and static members have pending requests
 * without a member ID.
 */
function findWaitingMember(
  group: Group,
  { memberId, requestId }: MemberDisconnectedCommand,
): Member | undefined {
  const isWaiting = (member: Member) =>
    member.joinRequestId === requestId || member.syncRequestId === requestId
  const namedMember = group.members.get(memberId)
  if (namedMember !== undefined) return isWaiting(namedMember) ? namedMember : undefined
  for (const member of group.members.values()) if (isWaiting(member)) return member
  return undefined
}

/** Removes the members whose sessions have expired, and schedules the next check. */
export function expireSessions(group: Group, decision: GroupDecisionBuilder): void {
  group.sessionTimerDueMs = Number.POSITIVE_INFINITY
  const previousSize = group.members.size
  group.pendingMembers.expire(decision.context.monotonicMs)
  for (const member of [...group.members.values()])
    if (effectiveDeadlineMs(member) <= decision.context.monotonicMs) evictMember(group, member, decision)
  onMembersRemoved(group, previousSize, decision)
  let nextMs = group.pendingMembers.earliestDeadlineMs
  for (const member of group.members.values()) nextMs = Math.min(nextMs, effectiveDeadlineMs(member))
  scheduleSessionCheck(group, nextMs, decision)
}

/** Removes the members that did not send SyncGroup within the rebalance timeout, and starts a rebalance. */
export function expireSyncs(group: Group, decision: GroupDecisionBuilder): void {
  if (group.state !== 'CompletingRebalance' && group.state !== 'Stable') return
  const unsyncedMembers = [...group.members.values()].filter((member) => member.isSyncExpected)
  if (unsyncedMembers.length === 0) return
  for (const member of unsyncedMembers) evictMember(group, member, decision)
  rebalance(group, false, decision)
}
