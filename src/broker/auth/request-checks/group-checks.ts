import { TimeSlice } from '../../../base/time-slice.ts'
import { errorMessage } from '../../../protocol/error-codes.ts'
import {
  defaultAlterShareGroupOffsetsResponse,
  defaultConsumerGroupDescribeResponse,
  defaultConsumerGroupDescribeResponseGroup,
  defaultConsumerGroupHeartbeatResponse,
  defaultDeleteGroupsResponse,
  defaultDeleteShareGroupOffsetsResponse,
  defaultDescribeGroupsResponse,
  defaultDescribeGroupsResponseGroup,
  defaultDescribeShareGroupOffsetsResponse,
  defaultHeartbeatResponse,
  defaultJoinGroupResponse,
  defaultLeaveGroupResponse,
  defaultOffsetCommitResponse,
  defaultOffsetDeleteResponse,
  defaultShareAcknowledgeResponse,
  defaultShareFetchResponse,
  defaultShareGroupDescribeResponse,
  defaultShareGroupDescribeResponseGroup,
  defaultShareGroupHeartbeatResponse,
  defaultStreamsGroupDescribeResponse,
  defaultStreamsGroupDescribeResponseGroup,
  defaultStreamsGroupHeartbeatResponse,
  defaultSyncGroupResponse,
} from '../../../protocol/generated/index.ts'
import { mapTimeSliced } from '../../api/time-sliced.ts'
import { filterAuthorizedOperations } from './authorized-operations.ts'
import { checkFindCoordinator } from './find-coordinator.ts'
import { checkOffsetFetch } from './offset-fetch.ts'
import {
  chainChecks,
  filterResponseList,
  mapResponse,
  type RequestCheck,
  type RequestChecks,
  type RequiredPermission,
  requireForEach,
  requirePermission,
  requirePermissionWithRecheck,
  resolveTopicName,
  topLevelError,
  unlessClusterPermission,
} from './request-check.ts'

const READ: RequiredPermission = { operation: 'read', type: 'group' }
const DESCRIBE: RequiredPermission = { operation: 'describe', type: 'group' }
const DELETE: RequiredPermission = { operation: 'delete', type: 'group' }
const READ_TOPIC: RequiredPermission = { operation: 'read', type: 'topic' }

const groupOf = ({ groupId }: { readonly groupId: string | null }) => groupId ?? ''
const identity = (name: string) => name

interface RequestedPartitions {
  readonly partitions: readonly { readonly partitionIndex: number }[]
}

/** Returns a result with `errorCode` for each requested partition of a topic. */
function partitionErrors({ partitions }: RequestedPartitions, errorCode: number) {
  return partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode }))
}

/**
 * Returns a function that builds the response entry for a denied group, with Kafka's standard error message.
 */
function deniedGroup<Group extends object>(emptyGroup: () => Group) {
  return (groupId: string, errorCode: number) => ({
    ...emptyGroup(),
    groupId,
    errorCode,
    errorMessage: errorMessage(errorCode),
  })
}

/**
 * Limits `authorizedOperations` in a DescribeGroups response to the operations that the client may perform.
 */
const filterGroupOperations: RequestCheck<'DescribeGroups'> =
  (dependencies) => (request, context, handler) => {
    const outcome = handler(request, context)
    if (!request.includeAuthorizedOperations) return outcome
    const { authorizer, environment } = dependencies
    return mapResponse<'DescribeGroups'>(outcome, async (response) => ({
      ...response,
      groups: await mapTimeSliced(new TimeSlice(environment), response.groups, (group) => {
        const { groupId, authorizedOperations: bits } = group
        return {
          ...group,
          authorizedOperations: filterAuthorizedOperations(
            authorizer,
            context.connection,
            'group',
            groupId,
            bits,
          ),
        }
      }),
    }))
  }

/**
 * The authorization checks for the group APIs. Offset APIs require a permission on each topic as well as on
 * the group.
 */
export const GROUP_CHECKS = {
  FindCoordinator: checkFindCoordinator,
  JoinGroup: requirePermissionWithRecheck(READ, groupOf, topLevelError(defaultJoinGroupResponse)),
  SyncGroup: requirePermissionWithRecheck(READ, groupOf, topLevelError(defaultSyncGroupResponse)),
  Heartbeat: requirePermission(READ, groupOf, topLevelError(defaultHeartbeatResponse)),
  LeaveGroup: requirePermission(READ, groupOf, topLevelError(defaultLeaveGroupResponse)),
  OffsetCommit: chainChecks(
    requirePermission(READ, groupOf, (errorCode, { topics }) => ({
      ...defaultOffsetCommitResponse(),
      topics: topics.map((topic) => ({ ...topic, partitions: partitionErrors(topic, errorCode) })),
    })),
    requireForEach(
      ['topics', 'topics'],
      READ_TOPIC,
      resolveTopicName,
      (topic, errorCode) => ({ ...topic, partitions: partitionErrors(topic, errorCode) }),
      defaultOffsetCommitResponse,
    ),
  ),
  OffsetFetch: checkOffsetFetch,
  OffsetDelete: chainChecks(
    requirePermission(DELETE, groupOf, topLevelError(defaultOffsetDeleteResponse)),
    requireForEach(
      ['topics', 'topics'],
      READ_TOPIC,
      resolveTopicName,
      (topic, errorCode) => ({ name: topic.name, partitions: partitionErrors(topic, errorCode) }),
      defaultOffsetDeleteResponse,
    ),
  ),
  ListGroups: unlessClusterPermission('describe', filterResponseList('groups', DESCRIBE, groupOf)),
  DescribeGroups: chainChecks(
    filterGroupOperations,
    requireForEach(
      ['groups', 'groups'],
      DESCRIBE,
      identity,
      (groupId, errorCode) => ({ ...defaultDescribeGroupsResponseGroup(), groupId, errorCode }),
      defaultDescribeGroupsResponse,
    ),
  ),
  DeleteGroups: requireForEach(
    ['groupsNames', 'results'],
    DELETE,
    identity,
    (groupId, errorCode) => ({ groupId, errorCode }),
    defaultDeleteGroupsResponse,
  ),
  // The following group types are not implemented and their responses reveal no topics, so only the group
  // permission is checked.
  ConsumerGroupHeartbeat: requirePermission(
    READ,
    groupOf,
    topLevelError(defaultConsumerGroupHeartbeatResponse),
  ),
  ShareGroupHeartbeat: requirePermission(READ, groupOf, topLevelError(defaultShareGroupHeartbeatResponse)),
  StreamsGroupHeartbeat: requirePermission(
    READ,
    groupOf,
    topLevelError(defaultStreamsGroupHeartbeatResponse),
  ),
  ShareFetch: requirePermission(READ, groupOf, topLevelError(defaultShareFetchResponse)),
  ShareAcknowledge: requirePermission(READ, groupOf, topLevelError(defaultShareAcknowledgeResponse)),
  ConsumerGroupDescribe: requireForEach(
    ['groupIds', 'groups'],
    DESCRIBE,
    identity,
    deniedGroup(defaultConsumerGroupDescribeResponseGroup),
    defaultConsumerGroupDescribeResponse,
  ),
  ShareGroupDescribe: requireForEach(
    ['groupIds', 'groups'],
    DESCRIBE,
    identity,
    deniedGroup(defaultShareGroupDescribeResponseGroup),
    defaultShareGroupDescribeResponse,
  ),
  StreamsGroupDescribe: requireForEach(
    ['groupIds', 'groups'],
    DESCRIBE,
    identity,
    deniedGroup(defaultStreamsGroupDescribeResponseGroup),
    defaultStreamsGroupDescribeResponse,
  ),
  DescribeShareGroupOffsets: requireForEach(
    ['groups', 'groups'],
    DESCRIBE,
    groupOf,
    ({ groupId }, errorCode) => ({ groupId, topics: [], errorCode, errorMessage: errorMessage(errorCode) }),
    defaultDescribeShareGroupOffsetsResponse,
  ),
  AlterShareGroupOffsets: requirePermission(
    READ,
    groupOf,
    topLevelError(defaultAlterShareGroupOffsetsResponse),
  ),
  DeleteShareGroupOffsets: requirePermission(
    DELETE,
    groupOf,
    topLevelError(defaultDeleteShareGroupOffsetsResponse),
  ),
} satisfies RequestChecks
