import type { Steps } from '../../../../base/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../../protocol/api.ts'
import { type ApiError, apiError, invalidRequest } from '../../../../protocol/error-codes.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import {
  applyHeartbeat,
  checkGroupSize,
  checkMemberEpoch,
  checkMemory,
  mergeMetadata,
  UNKNOWN_MEMBER,
} from '../heartbeat/heartbeat.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, type MemberMetadata } from '../heartbeat/member.ts'
import { hasPartition, isSamePartitions } from '../heartbeat/partitions.ts'
import { type Endpoint, listEndpoints } from './endpoints.ts'
import { STREAMS_GROUP, type StreamsGroup, type StreamsMember, topologyBytes } from './streams-group.ts'
import { STREAMS_RECORDS } from './streams-records.ts'
import { type StreamsStatus, streamsStatus, type TaskLayout } from './task-layout.ts'
import { fromTaskLists, TASK_ROLES, taskKey, toTaskLists } from './tasks.ts'
import { isSameTopology, type Topology, validateTopologyGraph } from './topology.ts'

type Request = RequestOf<'StreamsGroupHeartbeat'>
type Client = Pick<MemberMetadata, 'clientId' | 'clientHost'> & { readonly connectionId: number }

/** An accepted streams heartbeat, with the work that remains for the handler once it is committed. */
interface Accepted {
  readonly response: Partial<ResponseOf<'StreamsGroupHeartbeat'>>
  /** Builds the list of endpoints, if the member's list is outdated. */
  endpoints?: Steps<Endpoint[]>
  /** The topology, if its missing internal topics are to be created for this member. */
  incompleteTopology?: Topology
  onResponse?(): void
}

/** Handles a well-formed StreamsGroupHeartbeat request. */
export function streamsHeartbeat(
  entry: Group,
  request: Request,
  client: Client,
  decision: GroupDecisionBuilder,
): Accepted | ApiError {
  const { memberId, memberEpoch, topology, activeTasks: active, standbyTasks: standby } = request
  const isJoin = memberEpoch === JOIN_EPOCH
  const group = STREAMS_GROUP.open(entry, isJoin)
  if ('errorCode' in group) return group
  if (memberEpoch === LEAVE_EPOCH) return leave(group, request, decision)
  const known = group.members.get(memberId)
  const reported = active && standby && fromTaskLists({ active, standby })
  const previous = known?.metadata ?? group.defaultMetadata()
  const metadata = mergeMetadata(previous, {
    clientId: client.clientId,
    clientHost: client.clientHost,
    rackId: request.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs === -1 ? null : request.rebalanceTimeoutMs,
    topologyEpoch: topology?.epoch ?? null,
    processId: request.processId,
    userEndpoint: request.userEndpoint,
    clientTags: request.clientTags?.toSorted((a, b) => (a.key < b.key ? -1 : 1)) ?? null,
  })
  const isChanged = metadata !== previous
  const newTopology = group.topology === null ? topology : null
  const error =
    (isJoin ? checkGroupSize(group, memberId, decision) : checkMemberEpoch(known, memberEpoch, reported)) ??
    (topology === null
      ? checkTasks(known!, request, group.layout(decision))
      : checkTopology(group, topology)) ??
    (isChanged
      ? checkMemory(group, group.growthBytes(memberId, metadata) + topologyBytes(newTopology))
      : null)
  if (error !== null) return error

  if (newTopology !== null) group.write(STREAMS_RECORDS.topology, null, newTopology, decision)
  if (group.members.size === 0) group.startInitialDelay(decision)
  if (request.shutdownApplication) group.shutdownRequester ??= memberId
  const isSubscriptionChanged = isChanged || group.isStandbyCountChanged(decision)
  const result = applyHeartbeat(group, { memberId, metadata, reported, isSubscriptionChanged }, decision)
  if ('errorCode' in result) return result

  const { member, heartbeatIntervalMs } = result
  const { epoch, assigned } = member.current
  const hasNewTasks = isJoin || result.isAssignmentChanged
  const isRoutingChanged = hasNewTasks || metadata.userEndpoint !== previous.userEndpoint
  if (metadata.userEndpoint !== null && isRoutingChanged) group.raiseEndpointEpoch()
  // A member cannot request its tasks again. If it missed them, they would stay unprocessed.
  const mayHaveMissedTasks =
    group.taskConnectionIds.get(member) !== client.connectionId &&
    reported !== null &&
    !isSamePartitions(reported, assigned)
  const accepted = reportGroupStatus(group, member, request, decision)
  Object.assign(accepted.response, { memberId, memberEpoch: epoch, heartbeatIntervalMs })
  if (hasNewTasks || mayHaveMissedTasks) {
    Object.assign(accepted.response, toTaskLists(assigned))
    group.taskConnectionIds.delete(member)
    accepted.onResponse = () => group.taskConnectionIds.set(member, client.connectionId)
  }
  return accepted
}

function leave(group: StreamsGroup, request: Request, decision: GroupDecisionBuilder): Accepted | ApiError {
  const { memberId, memberEpoch } = request
  // A thread that has failed may already have been removed, and its shutdown request still counts.
  if (request.shutdownApplication && group.members.size > 0) group.shutdownRequester ??= memberId
  const member = group.members.get(memberId)
  if (member === undefined) return UNKNOWN_MEMBER
  group.removeMembers([member], decision)
  return { response: { memberId, memberEpoch } }
}

function checkTopology({ topology: stored }: StreamsGroup, topology: Topology): ApiError | null {
  if (stored === null) {
    const message = validateTopologyGraph(topology)
    return message === null ? null : apiError('STREAMS_INVALID_TOPOLOGY', message)
  }
  if (topology.epoch < stored.epoch || isSameTopology(topology, stored)) return null
  return invalidRequest('The group has a different topology. Delete the group, or use a new application.id.')
}

/** Rejects reported tasks that do not exist, unless the member owns them from before a topic was re-created. */
function checkTasks(
  { current }: StreamsMember,
  request: Request,
  layout: TaskLayout | null,
): ApiError | null {
  if (layout?.problem !== null) return null
  for (const role of TASK_ROLES)
    for (const { subtopologyId, partitions } of request[`${role}Tasks`] ?? []) {
      const tasks = layout.subtopologies.get(subtopologyId)
      if (tasks === undefined)
        return invalidRequest(`The topology has no subtopology ${subtopologyId.slice(0, 255)}.`)
      const key = taskKey(role, subtopologyId)
      for (const partition of partitions) {
        if (partition >= 0 && partition < tasks.taskCount) continue
        if (hasPartition(current.assigned, key, partition) || hasPartition(current.revoking, key, partition))
          continue
        return invalidRequest(`The topology has no task ${subtopologyId}_${partition}.`)
      }
    }
  return null
}

/**
 * Returns the statuses and endpoints for a member. A member with a stale topology was authorized only for the
 * topics of its own topology, so it neither receives the names of the group's topics nor creates them.
 */
function reportGroupStatus(
  group: StreamsGroup,
  { metadata }: StreamsMember,
  { endpointInformationEpoch }: Request,
  decision: GroupDecisionBuilder,
): Accepted {
  const { topology, shutdownRequester, endpointEpoch } = group
  const layout = group.layout(decision)
  const isStale = metadata.topologyEpoch !== topology?.epoch
  const status: StreamsStatus[] = []
  if (isStale)
    status.push(
      streamsStatus(
        'STALE_TOPOLOGY',
        `The group has topology epoch ${topology?.epoch}, not ${metadata.topologyEpoch}`,
      ),
    )
  if (group.epoch > group.assignmentEpoch)
    status.push(
      streamsStatus(
        'ASSIGNMENT_DELAYED',
        'Tasks are assigned after the initial rebalance delay and the assignment interval',
      ),
    )
  if (layout?.problem)
    status.push(
      isStale ? { ...layout.problem, statusDetail: "The group's topics are not ready" } : layout.problem,
    )
  if (shutdownRequester !== null)
    status.push(
      streamsStatus(
        'SHUTDOWN_APPLICATION',
        `Member ${shutdownRequester.slice(0, 255)} requested the shutdown of the application`,
      ),
    )
  if (layout === null || isStale) return { response: { status, endpointInformationEpoch } }
  const accepted: Accepted = { response: { status, endpointInformationEpoch: endpointEpoch } }
  if (endpointInformationEpoch !== endpointEpoch)
    accepted.endpoints = listEndpoints(group.snapshotMembers(), layout)
  if (layout.missingTopics.length > 0) accepted.incompleteTopology = topology
  return accepted
}
