import { Turn } from '../../base/turn.ts'
import { errorMessage } from '../../protocol/error-codes.ts'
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
} from '../../protocol/generated/index.ts'
import { mapInTurns } from '../api/in-turns.ts'
import { allowedBits } from './allowed-bits.ts'
import { findCoordinator } from './find-coordinator.ts'
import {
  answeredBy,
  type Check,
  type Checks,
  each,
  failed,
  inOrder,
  needs,
  needsThroughout,
  type Right,
  shows,
  topicOf,
  unlessCluster,
} from './guards.ts'
import { offsetFetch } from './offset-fetch.ts'

const READ: Right = { operation: 'read', type: 'group' }
const DESCRIBE: Right = { operation: 'describe', type: 'group' }
const DELETE: Right = { operation: 'delete', type: 'group' }
const READ_TOPIC: Right = { operation: 'read', type: 'topic' }

const groupOf = ({ groupId }: { readonly groupId: string | null }) => groupId ?? ''
const itself = (name: string) => name

interface AskedPartitions {
  readonly partitions: readonly { readonly partitionIndex: number }[]
}

/** The partitions of a topic, each with the error. */
function partitionErrors({ partitions }: AskedPartitions, errorCode: number) {
  return partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode }))
}

/** The group that is asked about, with the error and Kafka's words for it. */
function refusedGroup<Group extends object>(emptyGroup: () => Group) {
  return (groupId: string, errorCode: number) => ({
    ...emptyGroup(),
    groupId,
    errorCode,
    errorMessage: errorMessage(errorCode),
  })
}

/** The operations that a client is told of in an answer about groups: those that it may do. */
const groupBits: Check<'DescribeGroups'> = (ports) => (request, context, handler) => {
  const answered = handler(request, context)
  if (!request.includeAuthorizedOperations) return answered
  const { authorizer, environment } = ports
  return answeredBy<'DescribeGroups'>(answered, async (response) => ({
    ...response,
    groups: await mapInTurns(new Turn(environment), response.groups, (group) => {
      const { groupId, authorizedOperations: bits } = group
      return {
        ...group,
        authorizedOperations: allowedBits(authorizer, context.connection, 'group', groupId, bits),
      }
    }),
  }))
}

/** The checks of APIs about groups. Offsets need a right to their topics beside that to the group. */
export const GROUP_CHECKS = {
  FindCoordinator: findCoordinator,
  JoinGroup: needsThroughout(READ, groupOf, failed(defaultJoinGroupResponse)),
  SyncGroup: needsThroughout(READ, groupOf, failed(defaultSyncGroupResponse)),
  Heartbeat: needs(READ, groupOf, failed(defaultHeartbeatResponse)),
  LeaveGroup: needs(READ, groupOf, failed(defaultLeaveGroupResponse)),
  OffsetCommit: inOrder(
    needs(READ, groupOf, (errorCode, { topics }) => ({
      ...defaultOffsetCommitResponse(),
      topics: topics.map((topic) => ({ ...topic, partitions: partitionErrors(topic, errorCode) })),
    })),
    each(
      ['topics', 'topics'],
      READ_TOPIC,
      topicOf,
      (topic, errorCode) => ({ ...topic, partitions: partitionErrors(topic, errorCode) }),
      defaultOffsetCommitResponse,
    ),
  ),
  OffsetFetch: offsetFetch,
  OffsetDelete: inOrder(
    needs(DELETE, groupOf, failed(defaultOffsetDeleteResponse)),
    each(
      ['topics', 'topics'],
      READ_TOPIC,
      topicOf,
      (topic, errorCode) => ({ name: topic.name, partitions: partitionErrors(topic, errorCode) }),
      defaultOffsetDeleteResponse,
    ),
  ),
  ListGroups: unlessCluster('describe', shows('groups', DESCRIBE, groupOf)),
  DescribeGroups: inOrder(
    groupBits,
    each(
      ['groups', 'groups'],
      DESCRIBE,
      itself,
      (groupId, errorCode) => ({ ...defaultDescribeGroupsResponseGroup(), groupId, errorCode }),
      defaultDescribeGroupsResponse,
    ),
  ),
  DeleteGroups: each(
    ['groupsNames', 'results'],
    DELETE,
    itself,
    (groupId, errorCode) => ({ groupId, errorCode }),
    defaultDeleteGroupsResponse,
  ),
  // Of groups of other kinds there are none, and no topic is told of with them: the right to the group is all that counts.
  ConsumerGroupHeartbeat: needs(READ, groupOf, failed(defaultConsumerGroupHeartbeatResponse)),
  ShareGroupHeartbeat: needs(READ, groupOf, failed(defaultShareGroupHeartbeatResponse)),
  StreamsGroupHeartbeat: needs(READ, groupOf, failed(defaultStreamsGroupHeartbeatResponse)),
  ShareFetch: needs(READ, groupOf, failed(defaultShareFetchResponse)),
  ShareAcknowledge: needs(READ, groupOf, failed(defaultShareAcknowledgeResponse)),
  ConsumerGroupDescribe: each(
    ['groupIds', 'groups'],
    DESCRIBE,
    itself,
    refusedGroup(defaultConsumerGroupDescribeResponseGroup),
    defaultConsumerGroupDescribeResponse,
  ),
  ShareGroupDescribe: each(
    ['groupIds', 'groups'],
    DESCRIBE,
    itself,
    refusedGroup(defaultShareGroupDescribeResponseGroup),
    defaultShareGroupDescribeResponse,
  ),
  StreamsGroupDescribe: each(
    ['groupIds', 'groups'],
    DESCRIBE,
    itself,
    refusedGroup(defaultStreamsGroupDescribeResponseGroup),
    defaultStreamsGroupDescribeResponse,
  ),
  DescribeShareGroupOffsets: each(
    ['groups', 'groups'],
    DESCRIBE,
    groupOf,
    ({ groupId }, errorCode) => ({ groupId, topics: [], errorCode, errorMessage: errorMessage(errorCode) }),
    defaultDescribeShareGroupOffsetsResponse,
  ),
  AlterShareGroupOffsets: needs(READ, groupOf, failed(defaultAlterShareGroupOffsetsResponse)),
  DeleteShareGroupOffsets: needs(DELETE, groupOf, failed(defaultDeleteShareGroupOffsetsResponse)),
} satisfies Checks
