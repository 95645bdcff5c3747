import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { DecisionContext } from '../../../../state-machine/state-machine.ts'
import { distinctProtocols, type Group } from '../group.ts'
import type { GroupConfig } from '../group-config.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import { checkGroupMemory, memberBytes, pendingMemberBytes } from '../group-memory.ts'
import type { GroupProtocol, JoinCommand, JoinReply } from '../group-types.ts'
import { areProtocolsEqual, createMember, type Member } from './member.ts'
import {
  extendSession,
  failPendingRequests,
  joinFailure,
  joinReply,
  rebalance,
  scheduleSessionCheck,
  setSessionDeadline,
  tryCompleteJoin,
} from './rebalance.ts'

const MEMBER_ID_PREFIX_LENGTH_MAX = 200

/**
 * Runs the JoinGroup checks that do not depend on the group's state. Returns an error reply, or null if the
 * request is valid.
 */
export function validateJoin(command: JoinCommand, config: GroupConfig): JoinReply | null {
  const { groupId, memberId, sessionTimeoutMs } = command
  if (groupId === '') return joinFailure('INVALID_GROUP_ID', memberId)
  if (sessionTimeoutMs < config.sessionTimeoutMsMin || sessionTimeoutMs > config.sessionTimeoutMsMax)
    return joinFailure('INVALID_SESSION_TIMEOUT', memberId)
  return null
}

/**
 * Handles JoinGroup. If the request has no member ID, the caller creates a missing group first.
 * Returns the reply, or null if it is sent through this or a later decision.
 */
export function joinGroup(
  group: Group,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): JoinReply | null {
  if (!canAcceptMember(group, command.memberId, decision.config)) {
    const member = group.members.get(command.memberId)
    if (member !== undefined) {
      failPendingRequests(group, member, 'GROUP_MAX_SIZE_REACHED', '', decision)
      group.remove(member)
    }
    group.pendingMembers.delete(command.memberId)
    decision.reply(requestId, joinFailure('GROUP_MAX_SIZE_REACHED', ''))
    tryCompleteJoin(group, decision)
    return null
  }
  if (!group.supportsProtocols(command.protocolType, command.protocols))
    return joinFailure('INCONSISTENT_GROUP_PROTOCOL', command.memberId)
  if (command.memberId === '') return joinNewMember(group, command, requestId, decision)
  return joinExistingMember(group, command, requestId, decision)
}

/**
 * Returns whether the member fits within the group size limit. During PreparingRebalance only members that
 * have rejoined count, because the others are about to be removed. The last members to rejoin are therefore
 * the ones rejected.
 */
function canAcceptMember(group: Group, memberId: string, config: GroupConfig): boolean {
  const member = group.members.get(memberId)
  switch (group.state) {
    case 'Empty':
      return true
    case 'PreparingRebalance':
      return (member !== undefined && member.joinRequestId !== null) || group.joinedCount < config.membersMax
    case 'CompletingRebalance':
    case 'Stable':
      return member !== undefined || group.members.size < config.membersMax
  }
}

function joinNewMember(
  group: Group,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): JoinReply | null {
  const memberId = newMemberId(command.instanceId ?? command.clientId, decision.context)
  if (command.instanceId !== null) {
    const previous = group.members.get(group.staticMembers.get(command.instanceId) ?? '')
    if (previous === undefined) return addMember(group, memberId, command, requestId, decision)
    return replaceStaticMember(group, previous, memberId, command, requestId, decision)
  }
  if (!command.isMemberIdRequired) return addMember(group, memberId, command, requestId, decision)
  const isFull = group.pendingMembers.size >= decision.config.pendingMembersMax
  const error = isFull
    ? 'GROUP_MAX_SIZE_REACHED'
    : checkGroupMemory(group.memberMemory, pendingMemberBytes(memberId), 'GROUP_MAX_SIZE_REACHED')
  if (error !== 'NONE') return joinFailure(error, '')
  const deadlineMs = decision.context.monotonicMs + command.sessionTimeoutMs
  group.pendingMembers.add(memberId, deadlineMs)
  scheduleSessionCheck(group, deadlineMs, decision)
  return joinFailure('MEMBER_ID_REQUIRED', memberId)
}

/**
 * Generates a member ID prefixed with the client ID or instance ID. The prefix is truncated so that the ID
 * fits in a protocol string.
 */
function newMemberId(clientName: string, context: DecisionContext): string {
  const prefix =
    clientName.length <= MEMBER_ID_PREFIX_LENGTH_MAX
      ? clientName
      : [...clientName].slice(0, MEMBER_ID_PREFIX_LENGTH_MAX).join('')
  return `${prefix}-${context.uniqueId()}`
}

function joinExistingMember(
  group: Group,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): JoinReply | null {
  const { memberId } = command
  if (group.pendingMembers.has(memberId)) {
    if (command.instanceId !== null) return joinFailure('UNKNOWN_MEMBER_ID', memberId)
    return addMember(group, memberId, command, requestId, decision)
  }
  const error = group.validateMember(memberId, command.instanceId)
  if (error !== 'NONE') return joinFailure(error, memberId)
  const member = group.members.get(memberId)!
  const protocols = distinctProtocols(command.protocols)
  const memoryError = checkProtocolsMemory(group, member, protocols)
  if (memoryError !== 'NONE') return joinFailure(memoryError, memberId)
  const isUnchanged = areProtocolsEqual(member.protocols, protocols)
  const isLeader = group.leader === memberId
  if (isUnchanged && (group.state === 'CompletingRebalance' || (group.state === 'Stable' && !isLeader))) {
    extendSession(group, member, decision)
    return joinReply(group, member, isLeader)
  }
  rejoin(group, member, command, requestId, decision)
  rebalance(group, false, decision)
  return null
}

/**
 * Returns an error if replacing the member's protocol metadata would exceed a memory limit, otherwise NONE.
 */
function checkProtocolsMemory(group: Group, member: Member, protocols: readonly GroupProtocol[]): ErrorName {
  const growthBytes = memberBytes({ ...member, protocols }) - memberBytes(member)
  return checkGroupMemory(group.memberMemory, growthBytes, 'GROUP_MAX_SIZE_REACHED')
}

function addMember(
  group: Group,
  memberId: string,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): JoinReply | null {
  const member: Member = {
    ...createMember(memberId, command, distinctProtocols(command.protocols)),
    isNew: true,
    isAwaitingMemberId: command.memberId === '' && command.instanceId === null,
  }
  const error = checkGroupMemory(group.memberMemory, memberBytes(member), 'GROUP_MAX_SIZE_REACHED')
  if (error !== 'NONE') return joinFailure(error, command.memberId)
  group.add(member, command.protocolType)
  group.setPendingJoin(member, requestId)
  const deadlineMs = decision.context.monotonicMs + decision.config.newMemberJoinTimeoutMs
  setSessionDeadline(group, member, deadlineMs, decision)
  rebalance(group, true, decision)
  return null
}

/**
 * Registers a new JoinGroup request of an existing member. Its earlier pending requests fail with
 * REBALANCE_IN_PROGRESS.
 */
function rejoin(
  group: Group,
  member: Member,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): void {
  failPendingRequests(group, member, 'REBALANCE_IN_PROGRESS', member.id, decision)
  group.setProtocols(member, command.protocols)
  member.canDescribe = command.canDescribe
  member.sessionTimeoutMs = command.sessionTimeoutMs
  member.rebalanceTimeoutMs = command.rebalanceTimeoutMs
  group.setPendingJoin(member, requestId)
}

/**
 * Handles a static member that rejoins without its member ID: assigns a new ID and fences the old one. No
 * rebalance occurs if the group is stable and would select the same protocol, even if the subscription has
 * changed (KIP-345).
 */
function replaceStaticMember(
  group: Group,
  previous: Member,
  memberId: string,
  command: JoinCommand,
  requestId: number,
  decision: GroupDecisionBuilder,
): JoinReply | null {
  const memoryError = checkProtocolsMemory(group, previous, distinctProtocols(command.protocols))
  if (memoryError !== 'NONE') return joinFailure(memoryError, '')
  const previousLeader = group.leader
  failPendingRequests(group, previous, 'FENCED_INSTANCE_ID', previous.id, decision)
  const member: Member = {
    ...createMember(memberId, command, distinctProtocols(command.protocols)),
    assignment: previous.assignment,
    isSyncExpected: previous.isSyncExpected,
  }
  group.replace(previous, member)
  extendSession(group, member, decision)
  const fitsInRecord = group.recordBytes <= decision.config.groupRecordBytesMax
  if (group.state !== 'Stable' || group.selectProtocol() !== group.protocol || !fitsInRecord) {
    group.setPendingJoin(member, requestId)
    rebalance(group, false, decision)
    return null
  }
  group.refreshSubscription()
  decision.write({ kind: 'group', groupId: group.id, record: group.toRecord() })
  const isLeader = group.leader === memberId
  return {
    ...joinReply(group, member, isLeader && command.canSkipAssignment),
    leader: (command.canSkipAssignment ? group.leader : previousLeader) ?? '',
    skipAssignment: isLeader && command.canSkipAssignment,
  }
}
