import { TimeSlice } from '../../../base/time-slice.ts'
import { apiError, ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultDeleteGroupsResponse,
  defaultDescribeGroupsResponse,
  defaultDescribeGroupsResponseGroup,
  defaultListGroupsResponse,
} from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { GROUP_OPERATIONS } from '../admin/authorized-operations.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'

const DESCRIBE_NOT_FOUND_SINCE = 6
const ECHOED_ID_LENGTH_MAX = 255

/**
 * Handles DescribeGroups. Returns one result per distinct group, in request order.
 *
 * Versions:
 * - 6: an unknown group yields GROUP_ID_NOT_FOUND. Earlier versions report the state Dead without an error
 *   (C16).
 */
export function describeGroupsHandler({
  coordinator,
  environment,
}: GroupApiPorts): Handler<'DescribeGroups'> {
  return async (request, { apiVersion }) => {
    const descriptions = await coordinator.describeGroups(request.groups)
    const timeSlice = new TimeSlice(environment)
    const groups = await timeSlice.map(descriptions, ([groupId, description]) => {
      const group = { ...defaultDescribeGroupsResponseGroup(), groupId }
      if ('rejected' in description)
        return { ...group, errorCode: coordinatorErrorCode(description.rejected) }
      if (description.state === 'Dead' && apiVersion >= DESCRIBE_NOT_FOUND_SINCE)
        return { ...group, groupState: 'Dead', ...apiError('GROUP_ID_NOT_FOUND', notFoundMessage(groupId)) }
      return {
        ...group,
        groupState: description.state,
        protocolType: description.protocolType,
        protocolData: description.protocol,
        members: description.members.map((member) => ({
          memberId: member.memberId,
          groupInstanceId: member.instanceId,
          clientId: member.clientId,
          clientHost: member.clientHost,
          memberMetadata: member.metadata,
          memberAssignment: member.assignment,
        })),
        ...(request.includeAuthorizedOperations ? { authorizedOperations: GROUP_OPERATIONS } : {}),
      }
    })
    return { ...defaultDescribeGroupsResponse(), groups }
  }
}

/**
 * Returns the error message for an unknown group. A long group ID is omitted, so that the message fits in a
 * protocol string.
 */
function notFoundMessage(groupId: string): string {
  return groupId.length > ECHOED_ID_LENGTH_MAX ? 'Group not found.' : `Group ${groupId} not found.`
}

/**
 * Handles ListGroups. State and type filters are case-insensitive, and an unknown filter value matches no
 * group.
 */
export function listGroupsHandler({ coordinator, environment }: GroupApiPorts): Handler<'ListGroups'> {
  return async (request) => {
    const response = defaultListGroupsResponse()
    const reply = await coordinator.listGroups()
    if ('rejected' in reply) return { ...response, errorCode: coordinatorErrorCode(reply.rejected) }
    const states = filterOf(request.statesFilter)
    const types = filterOf(request.typesFilter)
    const timeSlice = new TimeSlice(environment)
    const { groups } = response
    for (const { groupId, protocolType, state, type = 'classic' } of reply.groups) {
      if ((states === null || states.has(state.toLowerCase())) && (types === null || types.has(type)))
        groups.push({ groupId, protocolType, groupState: state, groupType: type })
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return response
  }
}

function filterOf(names: readonly string[]): ReadonlySet<string> | null {
  return names.length === 0 ? null : new Set(names.map((name) => name.toLowerCase()))
}

/** Handles DeleteGroups. Returns one result per distinct group, in request order. */
export function deleteGroupsHandler(ports: GroupApiPorts): Handler<'DeleteGroups'> {
  return async (request) => {
    const deleted = await ports.coordinator.deleteGroups(request.groupsNames)
    const results = Array.from(deleted, ([groupId, result]) => ({
      groupId,
      errorCode: 'rejected' in result ? coordinatorErrorCode(result.rejected) : ERROR_CODES[result.error],
    }))
    for (const result of results) {
      if (!('hasShareState' in deleted.get(result.groupId)!)) continue
      const { deleteShareGroup } = await import('./share-offsets.ts')
      result.errorCode = (await deleteShareGroup(ports, result.groupId)).errorCode
      if (result.errorCode === ERROR_CODES.COORDINATOR_NOT_AVAILABLE) break
    }
    return { ...defaultDeleteGroupsResponse(), results }
  }
}
