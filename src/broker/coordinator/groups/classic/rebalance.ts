import { assert } from '../../../../base/assert.ts'
import type { ErrorName } from '../../../../protocol/error-codes.ts'
import type { DecisionContext } from '../../../../state-machine/state-machine.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { JoinReply, JoinReplyMember, SyncReply } from '../group-types.ts'
import {
  churnAtRebalanceStart,
  createJoinPhase,
  extendJoinPhase,
  isJoinPhaseComplete,
  joinPhaseDueMs,
  NO_CHURN,
  withNewMember,
} from './join-phase.ts'
import { effectiveDeadlineMs, type Member, NO_BYTES, protocolMetadata } from './member.ts'

/**
 * The rebalance cycle of a classic group:
 *
 * - Empty or Stable -> PreparingRebalance: members send JoinGroup, and the responses are delayed.
 * - CompletingRebalance: a new generation has started. SyncGroup responses wait for the group leader's
 *   assignments.
 * - Stable: the assignments are persisted.
 *
 * These functions change the coordinator's in-memory state, and write persistent changes to `decision`.
 */

const NO_MEMBERS: readonly JoinReplyMember[] = []

/**
 * Starts a rebalance unless the group is already preparing one, then completes the join phase if possible.
 */
export function rebalance(group: Group, isNewMemberJoin: boolean, decision: GroupDecisionBuilder): void {
  const delayMs = decision.config.initialRebalanceDelayMs
  if (group.state !== 'PreparingRebalance') prepareRebalance(group, isNewMemberJoin, decision)
  else if (isNewMemberJoin)
    group.joinPhase = withNewMember(group.joinPhase!, delayMs, group.churn, decision.context.monotonicMs)
  tryCompleteJoin(group, decision)
}

function prepareRebalance(group: Group, isNewMemberJoin: boolean, decision: GroupDecisionBuilder): void {
  if (group.state === 'CompletingRebalance') replyToPendingSyncs(group, 'REBALANCE_IN_PROGRESS', decision)
  for (const member of group.members.values()) member.isSyncExpected = false
  decision.clearTimer(`sync/${group.id}`)
  const isInitial = group.state === 'Empty'
  group.churn = churnAtRebalanceStart(group.churn, isNewMemberJoin, decision.context.monotonicMs)
  group.joinPhase = createJoinPhase(
    isInitial,
    isNewMemberJoin,
    decision.config.initialRebalanceDelayMs,
    group.rebalanceTimeoutMs,
    group.churn,
    decision.context.monotonicMs,
  )
  setGroupState(group, 'PreparingRebalance', decision.context)
}

/** Completes the join phase of a rebalance if it is due. Otherwise sets a timer to check again. */
export function tryCompleteJoin(group: Group, decision: GroupDecisionBuilder): void {
  if (group.state !== 'PreparingRebalance') return
  const nowMs = decision.context.monotonicMs
  const phase = group.joinPhase
  assert(phase !== null, 'a group in PreparingRebalance must have a join phase')
  if (isJoinPhaseComplete(phase, group.hasAllMembersJoined, nowMs)) {
    const extended = extendJoinPhase(phase, decision.config.initialRebalanceDelayMs, nowMs)
    if (extended === null) {
      completeJoin(group, decision)
      return
    }
    group.joinPhase = extended
  }
  const dueMs = joinPhaseDueMs(group.joinPhase!, group.hasAllMembersJoined)
  decision.setTimer(`join/${group.id}`, dueMs - nowMs, { kind: 'join-due', groupId: group.id })
}

/**
 * Starts the next generation with the members that have joined. Absent static members stay until their
 * sessions expire.
 */
function completeJoin(group: Group, decision: GroupDecisionBuilder): void {
  for (const member of [...group.members.values()])
    if (member.joinRequestId === null && member.instanceId === null) group.remove(member)
  if (group.members.size > 0 && group.joinedCount === 0) {
    const nowMs = decision.context.monotonicMs
    const deadlineMs = nowMs + group.rebalanceTimeoutMs
    group.joinPhase = { ...group.joinPhase!, isInitial: false, holdUntilMs: nowMs, deadlineMs }
    decision.setTimer(`join/${group.id}`, group.rebalanceTimeoutMs, { kind: 'join-due', groupId: group.id })
    return
  }
  group.joinPhase = null
  decision.clearTimer(`join/${group.id}`)
  group.generation = group.generation === GENERATION_MAX ? 1 : group.generation + 1
  if (group.members.size === 0) {
    becomeEmpty(group, decision)
    return
  }
  if (group.members.get(group.leader ?? '')?.joinRequestId == null) group.leader = firstJoinedMember(group).id
  group.protocol = group.selectProtocol()
  group.refreshSubscription()
  group.churn = { ...group.churn, generationStartMs: decision.context.monotonicMs }
  setGroupState(group, 'CompletingRebalance', decision.context)
  replyToPendingJoins(group, decision)
  decision.setTimer(`sync/${group.id}`, group.rebalanceTimeoutMs, { kind: 'sync-due', groupId: group.id })
}

const GENERATION_MAX = 2 ** 31 - 1

function firstJoinedMember(group: Group): Member {
  for (const member of group.members.values()) if (member.joinRequestId !== null) return member
  assert(false, 'at least one group member must have joined when a rebalance completes')
}

function becomeEmpty(group: Group, decision: GroupDecisionBuilder): void {
  group.protocol = null
  group.leader = null
  group.churn = NO_CHURN
  group.refreshSubscription()
  setGroupState(group, 'Empty', decision.context)
  decision.write({ kind: 'group', groupId: group.id, record: group.toRecord() })
}

function replyToPendingJoins(group: Group, decision: GroupDecisionBuilder): void {
  for (const member of group.members.values()) {
    const requestId = group.takePendingJoin(member)
    if (requestId === null) continue
    member.isNew = false
    member.isAwaitingMemberId = false
    member.isSyncExpected = true
    decision.reply(requestId, joinReply(group, member, group.leader === member.id))
    extendSession(group, member, decision)
  }
}

/** Returns a successful JoinGroup reply for the current generation. */
export function joinReply(group: Group, member: Member, withMembers: boolean): JoinReply {
  return {
    kind: 'join',
    error: 'NONE',
    generation: group.generation,
    protocolType: group.protocolType,
    protocol: group.protocol,
    leader: group.leader ?? '',
    skipAssignment: false,
    memberId: member.id,
    members: withMembers ? replyMembers(group) : NO_MEMBERS,
  }
}

function replyMembers(group: Group): readonly JoinReplyMember[] {
  return [...group.members.values()].map((member) => ({
    memberId: member.id,
    instanceId: member.instanceId,
    metadata: protocolMetadata(member, group.protocol),
  }))
}

/** Returns a JoinGroup error reply. */
export function joinFailure(error: ErrorName, memberId: string): JoinReply {
  return {
    kind: 'join',
    error,
    generation: -1,
    protocolType: null,
    protocol: null,
    leader: '',
    skipAssignment: false,
    memberId,
    members: NO_MEMBERS,
  }
}

/** Returns a SyncGroup error reply. */
export function syncFailure(error: ErrorName): SyncReply {
  return { kind: 'sync', error, protocolType: null, protocol: null, assignment: NO_BYTES }
}

/** Returns a successful SyncGroup reply with the member's current assignment. */
export function syncReply(group: Group, member: Member): SyncReply {
  return {
    kind: 'sync',
    error: 'NONE',
    protocolType: group.protocolType,
    protocol: group.protocol,
    assignment: member.assignment,
  }
}

/**
 * Completes every pending SyncGroup request: with the member's assignment if `error` is NONE, otherwise with
 * the error.
 */
export function replyToPendingSyncs(group: Group, error: ErrorName, decision: GroupDecisionBuilder): void {
  for (const member of group.members.values()) {
    if (member.syncRequestId === null) continue
    decision.reply(member.syncRequestId, error === 'NONE' ? syncReply(group, member) : syncFailure(error))
    member.syncRequestId = null
    extendSession(group, member, decision)
  }
}

/** Fails the member's pending requests and removes the member from the group. */
export function evictMember(group: Group, member: Member, decision: GroupDecisionBuilder): void {
  failPendingRequests(group, member, 'UNKNOWN_MEMBER_ID', '', decision)
  group.remove(member)
}

/**
 * Fails the member's pending JoinGroup and SyncGroup requests with `error`. The member stays in the group.
 */
export function failPendingRequests(
  group: Group,
  member: Member,
  error: ErrorName,
  memberId: string,
  decision: GroupDecisionBuilder,
): void {
  const joinRequestId = group.takePendingJoin(member)
  if (joinRequestId !== null) decision.reply(joinRequestId, joinFailure(error, memberId))
  if (member.syncRequestId !== null) decision.reply(member.syncRequestId, syncFailure(error))
  member.syncRequestId = null
}

/** Restarts the member's session timeout. */
export function extendSession(group: Group, member: Member, decision: GroupDecisionBuilder): void {
  setSessionDeadline(group, member, decision.context.monotonicMs + member.sessionTimeoutMs, decision)
}

/**
 * Sets the monotonic time at which the member expires. This can only move the group's session timer earlier;
 * the timer is rescheduled when it fires.
 */
export function setSessionDeadline(
  group: Group,
  member: Member,
  deadlineMs: number,
  decision: GroupDecisionBuilder,
): void {
  member.deadlineMs = deadlineMs
  scheduleSessionCheck(group, effectiveDeadlineMs(member), decision)
}

/** Ensures that the group is checked for expired sessions no later than `deadlineMs` (monotonic). */
export function scheduleSessionCheck(group: Group, deadlineMs: number, decision: GroupDecisionBuilder): void {
  if (deadlineMs >= group.sessionTimerDueMs) return
  group.sessionTimerDueMs = deadlineMs
  decision.setTimer(`sessions/${group.id}`, deadlineMs - decision.context.monotonicMs, {
    kind: 'sessions-due',
    groupId: group.id,
  })
}

/** Changes the group's state and records the time of the change. */
export function setGroupState(group: Group, state: Group['state'], context: DecisionContext): void {
  group.state = state
  group.stateTimestampMs = context.wallMs
}
