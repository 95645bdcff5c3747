import { ownCopy } from '../../../base/bytes.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Refused } from '../../../machine/answers.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultHeartbeatResponse,
  defaultJoinGroupResponse,
  defaultLeaveGroupResponse,
  defaultLeaveGroupResponseMember,
  defaultSyncGroupResponse,
} from '../../../protocol/generated/index.ts'
import type { JoinCommand, JoinReply, SyncCommand, SyncReply } from '../../coordinator/groups/group-types.ts'
import type { ConnectionInfo, Handler, RequestContext } from '../../net/handler.ts'
import type { GroupApiPorts } from './ports.ts'
import { refusalCode } from './refusal-codes.ts'

const JOIN_REBALANCE_TIMEOUT_SINCE = 1
const JOIN_MEMBER_ID_REQUIRED_SINCE = 4
const JOIN_NULLABLE_PROTOCOL_SINCE = 7
const JOIN_SKIP_ASSIGNMENT_SINCE = 9
const SYNC_PROTOCOL_REQUIRED_SINCE = 5
const LEAVE_LIST_SINCE = 3

/** Bytes that a request keeps by itself while it waits for other members; what it says is its member's, and counted there. */
const WAITING_BYTES = 1024

type Ports = Pick<GroupApiPorts, 'coordinator'>
type WaitingPorts = Pick<GroupApiPorts, 'coordinator' | 'environment'>

/** Replaces the result of a wait with a retriable error if the client's SASL session has expired or was revoked meanwhile. */
function withinSession<Reply>(
  reply: Reply,
  { session }: ConnectionInfo,
  environment: Environment,
): Reply | Refused {
  const hasEnded =
    session !== undefined && (session.isRevoked?.() === true || environment.monotonicMs() >= session.endsMs)
  return hasEnded ? { refused: 'unavailable' } : reply
}

/**
 * JoinGroup: answers when the generation begins (F2, F4): that can take as long as the rebalance timeout, and meanwhile
 * nothing here refers to the request. What it says has been copied.
 *
 * Versions:
 * - 1: the rebalance timeout is apart from the session timeout.
 * - 4: a dynamic member without an id is given one to come back with; before, it joins at once (F1).
 * - 7: where there is no protocol its name is null; before, it is empty.
 * - 9: a leader that comes back can be told to leave the assignment as it is (F11).
 */
export function joinGroupHandler({ coordinator, environment }: WaitingPorts): Handler<'JoinGroup'> {
  return (request, context) => {
    const { apiVersion, connection } = context
    const { memberId } = request
    if (!context.waits(WAITING_BYTES)) return joinResponse({ refused: 'overloaded' }, memberId, apiVersion)
    return coordinator
      .submit<'join'>(joinCommand(request, context), connection)
      .then((reply) => joinResponse(withinSession(reply, connection, environment), memberId, apiVersion))
  }
}

function joinCommand(request: RequestOf<'JoinGroup'>, context: RequestContext): JoinCommand {
  const { apiVersion, clientId, connection } = context
  return {
    kind: 'join',
    groupId: request.groupId,
    memberId: request.memberId,
    instanceId: request.groupInstanceId,
    clientId: clientId ?? '',
    clientHost: `/${connection.clientHost}`,
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs:
      apiVersion >= JOIN_REBALANCE_TIMEOUT_SINCE ? request.rebalanceTimeoutMs : request.sessionTimeoutMs,
    protocolType: request.protocolType,
    protocols: request.protocols.map(({ name, metadata }) => ({ name, metadata: ownCopy(metadata) })),
    memberIdRequired: apiVersion >= JOIN_MEMBER_ID_REQUIRED_SINCE,
    canSkipAssignment: apiVersion >= JOIN_SKIP_ASSIGNMENT_SINCE,
  }
}

function joinResponse(
  reply: JoinReply | Refused,
  memberId: string,
  apiVersion: number,
): ResponseOf<'JoinGroup'> {
  const response = defaultJoinGroupResponse()
  const noProtocol = apiVersion >= JOIN_NULLABLE_PROTOCOL_SINCE ? null : ''
  if ('refused' in reply)
    return { ...response, errorCode: refusalCode(reply.refused), protocolName: noProtocol, memberId }
  return {
    ...response,
    errorCode: ERROR_CODES[reply.error],
    generationId: reply.generation,
    protocolType: reply.protocolType,
    protocolName: reply.protocol ?? noProtocol,
    leader: reply.leader,
    skipAssignment: reply.skipAssignment,
    memberId: reply.memberId,
    members: reply.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      metadata: member.metadata,
    })),
  }
}

/**
 * SyncGroup: answers when the leader has handed in the assignment and it is durable (F6). It keeps as little as JoinGroup
 * does.
 *
 * Versions:
 * - 5: the member has to say which protocol it believes in.
 */
export function syncGroupHandler({ coordinator, environment }: WaitingPorts): Handler<'SyncGroup'> {
  return (request, context) => {
    const { apiVersion, connection } = context
    if (
      apiVersion >= SYNC_PROTOCOL_REQUIRED_SINCE &&
      (request.protocolType === null || request.protocolName === null)
    )
      return { ...defaultSyncGroupResponse(), errorCode: ERROR_CODES.INCONSISTENT_GROUP_PROTOCOL }
    if (!context.waits(WAITING_BYTES)) return syncResponse({ refused: 'overloaded' })
    return coordinator
      .submit<'sync'>(syncCommand(request), connection)
      .then((reply) => syncResponse(withinSession(reply, connection, environment)))
  }
}

function syncCommand(request: RequestOf<'SyncGroup'>): SyncCommand {
  return {
    kind: 'sync',
    groupId: request.groupId,
    generation: request.generationId,
    memberId: request.memberId,
    instanceId: request.groupInstanceId,
    protocolType: request.protocolType,
    protocol: request.protocolName,
    assignments: request.assignments.map(({ memberId, assignment }) => ({
      memberId,
      assignment: ownCopy(assignment),
    })),
  }
}

function syncResponse(reply: SyncReply | Refused): ResponseOf<'SyncGroup'> {
  const response = defaultSyncGroupResponse()
  if ('refused' in reply) return { ...response, errorCode: refusalCode(reply.refused) }
  return {
    ...response,
    errorCode: ERROR_CODES[reply.error],
    protocolType: reply.protocolType,
    protocolName: reply.protocol,
    assignment: reply.assignment,
  }
}

/** Heartbeat: while the groups are loaded it is simply well, since the member may still be in its generation. */
export function heartbeatHandler({ coordinator }: Ports): Handler<'Heartbeat'> {
  return async (request) => {
    const response = defaultHeartbeatResponse()
    const reply = await coordinator.submit<'heartbeat'>({
      kind: 'heartbeat',
      groupId: request.groupId,
      generation: request.generationId,
      memberId: request.memberId,
      instanceId: request.groupInstanceId,
    })
    if (!('refused' in reply)) return { ...response, errorCode: ERROR_CODES[reply.error] }
    if (reply.refused === 'loading') return response
    return { ...response, errorCode: refusalCode(reply.refused) }
  }
}

/**
 * LeaveGroup: members go, and the others rebalance.
 *
 * Versions:
 * - 3: several at a time, by id or instance, each with its own answer (F11); before, one.
 */
export function leaveGroupHandler({ coordinator }: Ports): Handler<'LeaveGroup'> {
  return async (request, { apiVersion }) => {
    const response = defaultLeaveGroupResponse()
    const isList = apiVersion >= LEAVE_LIST_SINCE
    const members = isList
      ? request.members.map(({ memberId, groupInstanceId }) => ({ memberId, instanceId: groupInstanceId }))
      : [{ memberId: request.memberId, instanceId: null }]
    const reply = await coordinator.submit<'leave'>({ kind: 'leave', groupId: request.groupId, members })
    if ('refused' in reply) return { ...response, errorCode: refusalCode(reply.refused) }
    if (!isList) {
      const error = reply.error === 'NONE' ? reply.members[0]!.error : reply.error
      return { ...response, errorCode: ERROR_CODES[error] }
    }
    return {
      ...response,
      errorCode: ERROR_CODES[reply.error],
      members: reply.members.map(({ memberId, instanceId, error }) => ({
        ...defaultLeaveGroupResponseMember(),
        memberId,
        groupInstanceId: instanceId,
        errorCode: ERROR_CODES[error],
      })),
    }
  }
}
