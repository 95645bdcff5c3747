import { TimeSlice } from '../../../base/time-slice.ts'
import { type ApiError, apiError, standardError } from '../../../protocol/error-codes.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { GroupOperation } from '../../coordinator/groups/group.ts'
import type { GroupDecisionBuilder } from '../../coordinator/groups/group-decision-builder.ts'
import type { GroupType } from '../../coordinator/groups/heartbeat/group-type.ts'
import type { HeartbeatGroup } from '../../coordinator/groups/heartbeat/heartbeat-group.ts'
import { JOIN_EPOCH } from '../../coordinator/groups/heartbeat/member.ts'
import { fromTopicList, type Partitions, toTopicList } from '../../coordinator/groups/heartbeat/partitions.ts'
import type { RequestContext } from '../../net/handler.ts'
import { GROUP_OPERATIONS } from '../admin/authorized-operations.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts, TopicResolver } from './handler-dependencies.ts'

/** Returns the client details that are stored with a group member. */
export function clientOf({ clientId, connection }: RequestContext) {
  return { clientId: clientId ?? '', clientHost: `/${connection.clientHost}` }
}

/**
 * Returns UNSUPPORTED_VERSION if a group type is turned off, otherwise null. Clients then fall back to the
 * classic protocol, or report the error in their own words (ADR 9).
 */
export function checkEnabled(
  { disabledTypes }: GroupApiPorts,
  { name }: Pick<GroupType, 'name'>,
): ApiError | null {
  return disabledTypes?.includes(name) ? apiError('UNSUPPORTED_VERSION') : null
}

/**
 * Runs the heartbeat of a consumer, share or streams group, and maps a rejection to an error that clients retry.
 * A join first tries to catch up with the controller, so that it sees new topics and group configs.
 */
export async function runHeartbeat<Result>(
  { coordinator }: Pick<GroupApiPorts, 'coordinator'>,
  { groupId, memberEpoch }: { readonly groupId: string; readonly memberEpoch: number },
  { connection }: RequestContext,
  heartbeat: GroupOperation<Result>,
): Promise<Result | ApiError> {
  const operation: GroupOperation<Result> = (group, decision) => {
    group.chargeTo(connection.principal.name)
    return heartbeat(group, decision)
  }
  const result = await (memberEpoch === JOIN_EPOCH
    ? coordinator.runAfterBarrier(groupId, operation)
    : coordinator.run(groupId, operation))
  return isRejected(result) ? standardError(coordinatorErrorCode(result.rejected)) : result
}

/** How the describe API of one group type builds its results. */
interface Describer<Instance extends HeartbeatGroup, Result extends { members: unknown[] }> {
  readonly type: GroupType<Instance>
  defaultResult(): Result
  /** Returns the fields other than the ID, state, epochs and members. */
  describeGroup(group: Instance, decision: GroupDecisionBuilder): Partial<NoInfer<Result>>
  describeMember(member: ReturnType<Instance['snapshotMembers']>[number]): NoInfer<Result>['members'][number]
}

/**
 * Returns the response to ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe, with one result per
 * distinct group. Members are described in time slices, from a snapshot.
 */
export async function describeHeartbeatGroups<
  Instance extends HeartbeatGroup,
  Result extends { members: unknown[] },
>(
  ports: GroupApiPorts,
  request: { readonly groupIds: readonly string[]; readonly includeAuthorizedOperations: boolean },
  { type, defaultResult, describeGroup, describeMember }: Describer<Instance, Result>,
): Promise<{ throttleTimeMs: number; groups: Result[] }> {
  const { coordinator, environment } = ports
  const operations = request.includeAuthorizedOperations ? { authorizedOperations: GROUP_OPERATIONS } : {}
  const snapshotOf = (groupId: string) =>
    coordinator.run(groupId, (entry, decision) => {
      const group = type.open(entry, false)
      if ('errorCode' in group) return group as ApiError
      const { state: groupState, epoch: groupEpoch, assignmentEpoch } = group
      const members = group.snapshotMembers()
      return {
        groupState,
        groupEpoch,
        assignmentEpoch,
        ...operations,
        ...(describeGroup(group, decision) as object),
        members,
      }
    })
  const timeSlice = new TimeSlice(environment)
  const requests = await timeSlice.map(new Set(request.groupIds), (groupId) => ({
    groupId,
    pending:
      checkEnabled(ports, type) ??
      (groupId === ''
        ? apiError('INVALID_GROUP_ID', 'The group ID must not be empty.')
        : snapshotOf(groupId)),
  }))
  const groups: Result[] = []
  for (const { groupId, pending } of requests) {
    const reply = await pending
    const fields = 'rejected' in reply ? standardError(coordinatorErrorCode(reply.rejected)) : reply
    const members = 'members' in fields ? await timeSlice.map(fields.members, describeMember) : []
    groups.push({ ...defaultResult(), ...fields, groupId, members })
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return { throttleTimeMs: 0, groups }
}

/** Returns the union of sets of partitions as a described assignment. Omits deleted topics. */
export function describeAssignment(topics: TopicResolver, ...sets: readonly Partitions[]) {
  const topicPartitions = toTopicList(fromTopicList(sets.flatMap(toTopicList))).flatMap(
    ({ topicId, partitions }) => {
      const topicName = topics.nameOf(topicId)
      return topicName === null ? [] : [{ topicId, topicName, partitions }]
    },
  )
  return { topicPartitions }
}
