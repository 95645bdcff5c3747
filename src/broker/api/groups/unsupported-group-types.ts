import { ZERO_UUID } from '../../../base/uuid.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type DescribeShareGroupOffsetsRequestGroup,
  type DescribeShareGroupOffsetsResponseGroup,
  defaultShareGroupDescribeResponseGroup,
  defaultShareGroupHeartbeatResponse,
  defaultStreamsGroupDescribeResponseGroup,
  defaultStreamsGroupHeartbeatResponse,
} from '../../../protocol/generated/index.ts'
import type { Handlers } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'

type GroupType = 'share' | 'streams'

/**
 * The errors for requests that would create or use a group of an unsupported type. Kafka 4.3 responds the
 * same way if the feature is disabled (group.version, share.version or streams.version is 0).
 *
 * Clients report this error or fall back to the classic protocol. If the API were not advertised at all, some
 * would wait forever.
 */
const UNSUPPORTED: Record<GroupType, ApiError> = {
  share: apiError('UNSUPPORTED_VERSION', 'Share groups are not supported'),
  streams: apiError('UNSUPPORTED_VERSION', 'Streams groups are not supported: use group.protocol=classic'),
}

/**
 * Stub handlers for share groups and streams groups. Only classic groups exist, so
 * lookups fail as Kafka 4.3's do for a group of another type. After ConsumerGroupDescribe fails, clients fall
 * back to DescribeGroups.
 */
export const unsupportedGroupHandlers = {
  ShareGroupDescribe: describeNotFound('share', defaultShareGroupDescribeResponseGroup),
  StreamsGroupDescribe: describeNotFound('streams', defaultStreamsGroupDescribeResponseGroup),
  DescribeShareGroupOffsets: ({ groups }) => ({ throttleTimeMs: 0, groups: groups.map(emptyShareOffsets) }),
  AlterShareGroupOffsets: shareGroupNotFound,
  DeleteShareGroupOffsets: shareGroupNotFound,
  ShareGroupHeartbeat: () => ({ ...defaultShareGroupHeartbeatResponse(), ...UNSUPPORTED.share }),
  StreamsGroupHeartbeat: () => ({ ...defaultStreamsGroupHeartbeatResponse(), ...UNSUPPORTED.streams }),
} satisfies Handlers

function groupNotFoundError(groupType: GroupType, groupId: string): ApiError {
  return groupId === ''
    ? apiError('INVALID_GROUP_ID', 'The group id must not be empty')
    : apiError('GROUP_ID_NOT_FOUND', `The ${groupType} group ${truncateForMessage(groupId)} does not exist`)
}

/**
 * Returns a DescribeShareGroupOffsets result without offsets. As in OffsetFetch, an unknown group is not an
 * error.
 */
function emptyShareOffsets({
  groupId,
  topics,
}: DescribeShareGroupOffsetsRequestGroup): DescribeShareGroupOffsetsResponseGroup {
  if (groupId === '') return { groupId, topics: [], ...groupNotFoundError('share', groupId) }
  return {
    groupId,
    topics: (topics ?? []).map(({ topicName, partitions }) => ({
      topicName,
      topicId: ZERO_UUID,
      partitions: partitions.map((partitionIndex) => ({
        partitionIndex,
        startOffset: -1,
        leaderEpoch: 0,
        lag: -1,
        errorCode: ERROR_CODES.NONE,
        errorMessage: null,
      })),
    })),
    errorCode: ERROR_CODES.NONE,
    errorMessage: null,
  }
}

function describeNotFound<Group>(type: GroupType, emptyGroup: () => Group) {
  return ({ groupIds }: { readonly groupIds: readonly string[] }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({ ...emptyGroup(), ...groupNotFoundError(type, groupId), groupId })),
  })
}

function shareGroupNotFound({ groupId }: { readonly groupId: string }) {
  return { throttleTimeMs: 0, ...groupNotFoundError('share', groupId), responses: [] }
}
