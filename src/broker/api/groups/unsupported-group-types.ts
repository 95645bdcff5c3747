import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  type DescribeShareGroupOffsetsRequestGroup,
  type DescribeShareGroupOffsetsResponseGroup,
  defaultConsumerGroupDescribeResponseGroup,
  defaultConsumerGroupHeartbeatResponse,
  defaultShareAcknowledgeResponse,
  defaultShareFetchResponse,
  defaultShareGroupDescribeResponseGroup,
  defaultShareGroupHeartbeatResponse,
  defaultStreamsGroupDescribeResponseGroup,
  defaultStreamsGroupHeartbeatResponse,
} from '../../../protocol/generated/index.ts'
import type { HandlersFor } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'

/**
 * The Kafka APIs for the group types that are not supported: KIP-848 consumer groups, share groups and
 * streams groups.
 */
export type UnsupportedGroupApi =
  | 'ConsumerGroupDescribe'
  | 'ShareGroupDescribe'
  | 'StreamsGroupDescribe'
  | 'DescribeShareGroupOffsets'
  | 'AlterShareGroupOffsets'
  | 'DeleteShareGroupOffsets'
  | 'ConsumerGroupHeartbeat'
  | 'ShareGroupHeartbeat'
  | 'ShareFetch'
  | 'ShareAcknowledge'
  | 'StreamsGroupHeartbeat'

type GroupType = 'consumer' | 'share' | 'streams'

/**
 * The errors for requests that would create or use a group of an unsupported type. Kafka 4.3 responds the
 * same way if the feature is disabled (group.version, share.version or streams.version is 0).
 *
 * Clients report this error or fall back to the classic protocol. If the API were not advertised at all, some
 * would wait forever.
 */
const UNSUPPORTED: {
  readonly [K in GroupType]: { readonly errorCode: number; readonly errorMessage: string }
} = {
  consumer: unsupportedError(
    'The KIP-848 consumer group protocol is not supported: use group.protocol=classic',
  ),
  share: unsupportedError('Share groups are not supported'),
  streams: unsupportedError('Streams groups are not supported: use group.protocol=classic'),
}

/**
 * Stub handlers for KIP-848 consumer groups, share groups and streams groups. Only classic groups exist, so
 * lookups fail as Kafka 4.3's do for a group of another type. After ConsumerGroupDescribe fails, clients fall
 * back to DescribeGroups.
 */
export const unsupportedGroupHandlers: HandlersFor<UnsupportedGroupApi> = {
  ConsumerGroupDescribe: ({ groupIds }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({
      ...defaultConsumerGroupDescribeResponseGroup(),
      ...groupNotFoundError('consumer', groupId),
      groupId,
    })),
  }),
  ShareGroupDescribe: ({ groupIds }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({
      ...defaultShareGroupDescribeResponseGroup(),
      ...groupNotFoundError('share', groupId),
      groupId,
    })),
  }),
  StreamsGroupDescribe: ({ groupIds }) => ({
    throttleTimeMs: 0,
    groups: groupIds.map((groupId) => ({
      ...defaultStreamsGroupDescribeResponseGroup(),
      ...groupNotFoundError('streams', groupId),
      groupId,
    })),
  }),
  DescribeShareGroupOffsets: ({ groups }) => ({ throttleTimeMs: 0, groups: groups.map(emptyShareOffsets) }),
  AlterShareGroupOffsets: ({ groupId }) => ({
    throttleTimeMs: 0,
    ...groupNotFoundError('share', groupId),
    responses: [],
  }),
  DeleteShareGroupOffsets: ({ groupId }) => ({
    throttleTimeMs: 0,
    ...groupNotFoundError('share', groupId),
    responses: [],
  }),
  ConsumerGroupHeartbeat: () => ({ ...defaultConsumerGroupHeartbeatResponse(), ...UNSUPPORTED.consumer }),
  ShareGroupHeartbeat: () => ({ ...defaultShareGroupHeartbeatResponse(), ...UNSUPPORTED.share }),
  ShareFetch: () => ({ ...defaultShareFetchResponse(), ...UNSUPPORTED.share }),
  ShareAcknowledge: () => ({ ...defaultShareAcknowledgeResponse(), ...UNSUPPORTED.share }),
  StreamsGroupHeartbeat: () => ({ ...defaultStreamsGroupHeartbeatResponse(), ...UNSUPPORTED.streams }),
}

function unsupportedError(errorMessage: string): { errorCode: number; errorMessage: string } {
  return { errorCode: ERROR_CODES.UNSUPPORTED_VERSION, errorMessage }
}

function groupNotFoundError(
  groupType: GroupType,
  groupId: string,
): { errorCode: number; errorMessage: string } {
  return groupId === ''
    ? { errorCode: ERROR_CODES.INVALID_GROUP_ID, errorMessage: 'The group id must not be empty' }
    : {
        errorCode: ERROR_CODES.GROUP_ID_NOT_FOUND,
        errorMessage: `The ${groupType} group ${truncateForMessage(groupId)} does not exist`,
      }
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
