import { unpooledCopy } from '../../../base/bytes.ts'
import type { Environment } from '../../../base/environment.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultHeartbeatResponse,
  defaultJoinGroupResponse,
  defaultLeaveGroupResponse,
  defaultSyncGroupResponse,
} from '../../../protocol/generated/index.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { JoinCommand, JoinReply, SyncCommand, SyncReply } from '../../coordinator/groups/group-types.ts'
import type { ConnectionInfo, Handler, RequestContext } from '../../net/handler.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'

const JOIN_REBALANCE_TIMEOUT_SINCE = 1
const JOIN_MEMBER_ID_REQUIRED_SINCE = 4
const JOIN_NULLABLE_PROTOCOL_SINCE = 7
const JOIN_SKIP_ASSIGNMENT_SINCE = 9
const SYNC_PROTOCOL_REQUIRED_SINCE = 5
const LEAVE_LIST_SINCE = 3

/**
 * The estimated memory use of a JoinGroup or SyncGroup request that waits for other members. Its payload is
 * accounted to the member instead.
 */
const WAITING_REQUEST_BYTES = 1024

/**
 * Replaces the result of a wait with a retriable error if the client's SASL session has expired or was
 * revoked meanwhile.
 */
function rejectIfSessionEnded<Reply>(
  reply: Reply,
  { session }: ConnectionInfo,
  environment: Environment,
): Reply | Rejected {
  const hasEnded =
    session !== undefined &&
    (session.isRevoked?.() === true || environment.monotonicMs() >= session.expiresAtMs)
  return hasEnded ? { rejected: 'unavailable' } : reply
}

/**
 * Handles JoinGroup. Responds when the new generation begins, which can take as long as the rebalance timeout
 * (F2, F4). The payload is copied, so the request's buffer is not retained during the wait.
 *
 * Versions:
 * - 1: the rebalance timeout is separate from the session timeout.
 * - 4: a dynamic member without an ID is assigned one and must rejoin with it. In earlier versions, it joins
 *   immediately (F1).
 * - 7: a missing protocol name is null instead of empty.
 * - 9: a rejoining group leader can be instructed to skip the assignment (F11).
 */
export function joinGroupHandler({
  visibilityFor,
  coordinator,
  environment,
}: GroupApiPorts): Handler<'JoinGroup'> {
  return (request, context) => {
    const { apiVersion, connection } = context
    const { memberId } = request
    if (!context.tryPark(WAITING_REQUEST_BYTES))
      return joinResponse({ rejected: 'overloaded' }, memberId, apiVersion)
    return coordinator
      .submit({ ...joinCommand(request, context), canDescribe: visibilityFor?.(connection) }, connection)
      .then((reply) =>
        joinResponse(rejectIfSessionEnded(reply, connection, environment), memberId, apiVersion),
      )
  }
}

function joinCommand(request: RequestOf<'JoinGroup'>, context: RequestContext): JoinCommand {
  const { apiVersion, clientId, connection } = context
  return {
    kind: 'join',
    user: connection.principal.name,
    groupId: request.groupId,
    memberId: request.memberId,
    instanceId: request.groupInstanceId,
    clientId: clientId ?? '',
    clientHost: `/${connection.clientHost}`,
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs:
      apiVersion >= JOIN_REBALANCE_TIMEOUT_SINCE ? request.rebalanceTimeoutMs : request.sessionTimeoutMs,
    protocolType: request.protocolType,
    protocols: request.protocols.map(({ name, metadata }) => ({ name, metadata: unpooledCopy(metadata) })),
    isMemberIdRequired: apiVersion >= JOIN_MEMBER_ID_REQUIRED_SINCE,
    canSkipAssignment: apiVersion >= JOIN_SKIP_ASSIGNMENT_SINCE,
  }
}

function joinResponse(
  reply: JoinReply | Rejected,
  memberId: string,
  apiVersion: number,
): ResponseOf<'JoinGroup'> {
  const response = defaultJoinGroupResponse()
  const noProtocol = apiVersion >= JOIN_NULLABLE_PROTOCOL_SINCE ? null : ''
  if ('rejected' in reply)
    return {
      ...response,
      errorCode: coordinatorErrorCode(reply.rejected),
      protocolName: noProtocol,
      memberId,
    }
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
 * Handles SyncGroup. Responds once the group leader's assignment is durable (F6). The request's buffer is not
 * retained during the wait.
 *
 * Versions:
 * - 5: the member must send its protocol type and name.
 */
export function syncGroupHandler({
  visibilityFor,
  coordinator,
  environment,
}: GroupApiPorts): Handler<'SyncGroup'> {
  return (request, context) => {
    const { apiVersion, connection } = context
    if (
      apiVersion >= SYNC_PROTOCOL_REQUIRED_SINCE &&
      (request.protocolType === null || request.protocolName === null)
    )
      return { ...defaultSyncGroupResponse(), errorCode: ERROR_CODES.INCONSISTENT_GROUP_PROTOCOL }
    if (!context.tryPark(WAITING_REQUEST_BYTES)) return syncResponse({ rejected: 'overloaded' })
    return coordinator
      .submit(
        {
          ...syncCommand(request),
          user: connection.principal.name,
          canDescribe: visibilityFor?.(connection),
        },
        connection,
      )
      .then((reply) => syncResponse(rejectIfSessionEnded(reply, connection, environment)))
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
      assignment: unpooledCopy(assignment),
    })),
  }
}

function syncResponse(reply: SyncReply | Rejected): ResponseOf<'SyncGroup'> {
  const response = defaultSyncGroupResponse()
  if ('rejected' in reply) return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
  return {
    ...response,
    errorCode: ERROR_CODES[reply.error],
    protocolType: reply.protocolType,
    protocolName: reply.protocol,
    assignment: reply.assignment,
  }
}

/**
 * Handles Heartbeat. Returns success while the coordinator is loading, because the member's generation may
 * still be current.
 */
export function heartbeatHandler({ coordinator }: GroupApiPorts): Handler<'Heartbeat'> {
  return async (request) => {
    const response = defaultHeartbeatResponse()
    const reply = await coordinator.submit({
      kind: 'heartbeat',
      groupId: request.groupId,
      generation: request.generationId,
      memberId: request.memberId,
      instanceId: request.groupInstanceId,
    })
    if (!('rejected' in reply)) return { ...response, errorCode: ERROR_CODES[reply.error] }
    if (reply.rejected === 'loading') return response
    return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
  }
}

/**
 * Handles LeaveGroup: removes members, after which the rest of the group rebalances.
 *
 * Versions:
 * - 3: a request can remove several members, by member ID or instance ID, each with its own result (F11).
 */
export function leaveGroupHandler({ coordinator }: GroupApiPorts): Handler<'LeaveGroup'> {
  return async (request, { apiVersion }) => {
    const response = defaultLeaveGroupResponse()
    const isList = apiVersion >= LEAVE_LIST_SINCE
    const members = isList
      ? request.members.map(({ memberId, groupInstanceId }) => ({ memberId, instanceId: groupInstanceId }))
      : [{ memberId: request.memberId, instanceId: null }]
    const reply = await coordinator.submit({ kind: 'leave', groupId: request.groupId, members })
    if ('rejected' in reply) return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
    if (!isList) {
      const error = reply.error === 'NONE' ? reply.members[0]!.error : reply.error
      return { ...response, errorCode: ERROR_CODES[error] }
    }
    return {
      ...response,
      errorCode: ERROR_CODES[reply.error],
      members: reply.members.map(({ memberId, instanceId, error }) => ({
        memberId,
        groupInstanceId: instanceId,
        errorCode: ERROR_CODES[error],
      })),
    }
  }
}
