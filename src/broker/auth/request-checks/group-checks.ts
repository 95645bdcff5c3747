import { TimeSlice } from '../../../base/time-slice.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { standardError } from '../../../protocol/error-codes.ts'
import { defaultDescribeGroupsResponseGroup } from '../../../protocol/generated/index.ts'
import { TOPIC_IDS_SINCE } from '../../api/groups/offset-commit.ts'
import { checkOffsetFetch } from './offset-fetch.ts'
import {
  byVersion,
  CLUSTER,
  chainChecks,
  filterAuthorizedOperations,
  filterResponseList,
  GROUP,
  mapResponse,
  type RequestCheck,
  type RequestChecks,
  type RequiredPermission,
  requireForEach,
  requirePermission,
  requirePermissionWithRecheck,
  resolveTopicIdSince,
  resolveTopicName,
  TOPIC,
  TRANSACTIONAL_ID,
  unlessClusterPermission,
} from './request-check.ts'

const COORDINATOR_KEYS_SINCE = 4
const NO_COORDINATOR = { nodeId: -1, host: '', port: -1 }

/** Authorizes FindCoordinator, which requires Describe on the group or transactional ID. */
const checkFindCoordinator: RequestCheck<'FindCoordinator'> = (dependencies, api) => {
  const permissionByKeyType = [GROUP.describe, TRANSACTIONAL_ID.describe, CLUSTER['cluster-action']]
  const guards = permissionByKeyType.map((permission) => checkCoordinatorKeys(permission)(dependencies, api))
  return (request, context, handler) => {
    const guard = guards[request.keyType]
    // The handler rejects an unknown key type.
    return guard === undefined ? handler(request, context) : guard(request, context, handler)
  }
}

function checkCoordinatorKeys(permission: RequiredPermission): RequestCheck<'FindCoordinator'> {
  const nameOf = (key: string) => (permission.type === 'cluster' ? CLUSTER_RESOURCE_NAME : key)
  const denied = (errorCode: number) => ({ ...NO_COORDINATOR, ...standardError(errorCode) })
  const deniedKey = (key: string, errorCode: number) => ({ ...denied(errorCode), key, errorMessage: '' })
  return byVersion(
    COORDINATOR_KEYS_SINCE,
    requirePermission(permission, ({ key }) => nameOf(key), denied),
    requireForEach(['coordinatorKeys', 'coordinators'], permission, nameOf, deniedKey),
  )
}

export const groupOf = ({ groupId }: { readonly groupId: string | null }) => groupId ?? ''
const identity = (name: string) => name

interface RequestedPartitions {
  readonly partitions: readonly { readonly partitionIndex: number }[]
}

/** Returns a requested topic with `errorCode` for each of its partitions. */
export function partitionErrors<Topic extends RequestedPartitions>(topic: Topic, errorCode: number) {
  const { partitions, ...nameAndId } = topic
  return { ...nameAndId, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })) }
}

/** Returns a check that limits each described group's `authorizedOperations` to those of the client. */
export function filterGroupOperations<A extends 'DescribeGroups' | 'ShareGroupDescribe'>(): RequestCheck<A> {
  return (dependencies) => (request, context, handler) => {
    const outcome = handler(request, context)
    if (!request.includeAuthorizedOperations) return outcome
    return mapResponse<A>(outcome, async (response) => ({
      ...response,
      groups: await new TimeSlice(dependencies.environment).map(
        response.groups,
        (group: ResponseOf<A>['groups'][number]) => {
          const { groupId, authorizedOperations: bits } = group
          const authorizedOperations = filterAuthorizedOperations(
            dependencies,
            context,
            'group',
            groupId,
            bits,
          )
          return { ...group, authorizedOperations }
        },
      ),
    }))
  }
}

/**
 * The authorization checks for the group APIs. Offset APIs require a permission on each topic as well as on
 * the group.
 */
export const GROUP_CHECKS = {
  FindCoordinator: checkFindCoordinator,
  JoinGroup: requirePermissionWithRecheck(GROUP.read, groupOf),
  SyncGroup: requirePermissionWithRecheck(GROUP.read, groupOf),
  Heartbeat: requirePermission(GROUP.read, groupOf),
  LeaveGroup: requirePermission(GROUP.read, groupOf),
  OffsetCommit: chainChecks(
    requirePermission(GROUP.read, groupOf, (errorCode, { topics }) => ({
      topics: topics.map((topic) => partitionErrors(topic, errorCode)),
    })),
    requireForEach(['topics', 'topics'], TOPIC.read, resolveTopicIdSince(TOPIC_IDS_SINCE), partitionErrors),
  ),
  OffsetFetch: checkOffsetFetch,
  OffsetDelete: chainChecks(
    requirePermission(GROUP.delete, groupOf),
    requireForEach(['topics', 'topics'], TOPIC.read, resolveTopicName, partitionErrors),
  ),
  ListGroups: unlessClusterPermission('describe', filterResponseList('groups', GROUP.describe, groupOf)),
  DescribeGroups: chainChecks(
    filterGroupOperations(),
    requireForEach(['groups', 'groups'], GROUP.describe, identity, (groupId, errorCode) => ({
      ...defaultDescribeGroupsResponseGroup(),
      groupId,
      errorCode,
    })),
  ),
  DeleteGroups: requireForEach(['groupsNames', 'results'], GROUP.delete, identity, (groupId, errorCode) => ({
    groupId,
    errorCode,
  })),
} satisfies RequestChecks
