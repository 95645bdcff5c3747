import type { Handlers } from '../../net/handler.ts'
import { findCoordinatorHandler } from './find-coordinator.ts'
import { deleteGroupsHandler, describeGroupsHandler, listGroupsHandler } from './group-admin.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'
import { lazyGroupHandlers } from './lazy-group-handlers.ts'
import { heartbeatHandler, joinGroupHandler, leaveGroupHandler, syncGroupHandler } from './membership.ts'
import { offsetCommitHandler } from './offset-commit.ts'
import { offsetDeleteHandler } from './offset-delete.ts'
import { offsetFetchHandler } from './offset-fetch.ts'

/** The Kafka APIs for consumer groups and committed offsets. */
export type GroupApiName = keyof ReturnType<typeof groupHandlers>

/** Creates the handlers of the consumer group and offset APIs. */
export function groupHandlers(ports: GroupApiPorts) {
  return {
    FindCoordinator: findCoordinatorHandler(ports),
    JoinGroup: joinGroupHandler(ports),
    SyncGroup: syncGroupHandler(ports),
    Heartbeat: heartbeatHandler(ports),
    LeaveGroup: leaveGroupHandler(ports),
    OffsetCommit: offsetCommitHandler(ports),
    OffsetFetch: offsetFetchHandler(ports),
    OffsetDelete: offsetDeleteHandler(ports),
    ListGroups: listGroupsHandler(ports),
    DescribeGroups: describeGroupsHandler(ports),
    DeleteGroups: deleteGroupsHandler(ports),
    ...lazyGroupHandlers(
      'share',
      [
        'ShareGroupHeartbeat',
        'ShareGroupDescribe',
        'DescribeShareGroupOffsets',
        'AlterShareGroupOffsets',
        'DeleteShareGroupOffsets',
      ],
      async () => (await import('./share-groups.ts')).shareGroupHandlers(ports),
    ),
    ...lazyGroupHandlers('streams', ['StreamsGroupHeartbeat', 'StreamsGroupDescribe'], async () =>
      (await import('./streams-groups.ts')).streamsGroupHandlers(ports),
    ),
    ...lazyGroupHandlers('consumer', ['ConsumerGroupHeartbeat', 'ConsumerGroupDescribe'], async () =>
      (await import('./consumer-groups.ts')).consumerGroupHandlers(ports),
    ),
  } satisfies Handlers
}
