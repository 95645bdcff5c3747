import type { ApiName } from '../../../protocol/api.ts'
import { loadGroupType } from '../../coordinator/groups/group-type-registry.ts'
import type { HeartbeatGroupTypeName } from '../../coordinator/groups/group-types.ts'
import type { Handler, Handlers, HandlersFor } from '../../net/handler.ts'
import { findCoordinatorHandler } from './find-coordinator.ts'
import { deleteGroupsHandler, describeGroupsHandler, listGroupsHandler } from './group-admin.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'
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

/** Returns handlers that load their code, and that of their group type, at the first request (ADR 55). */
function lazyGroupHandlers<Name extends ApiName>(
  type: HeartbeatGroupTypeName,
  names: readonly Name[],
  load: () => Promise<HandlersFor<NoInfer<Name>>>,
): HandlersFor<Name> {
  let loading: Promise<HandlersFor<Name>> | undefined
  const handlerOf =
    (name: Name): Handler<Name> =>
    async (request, context) => {
      loading ??= loadGroupType(type).then(load)
      return (await loading)[name](request, context)
    }
  return Object.fromEntries(names.map((name) => [name, handlerOf(name)])) as unknown as HandlersFor<Name>
}
