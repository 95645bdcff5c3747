import type { Uuid } from '../../../base/uuid.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { type ApiError, invalidRequest } from '../../../protocol/error-codes.ts'
import {
  defaultShareGroupDescribeResponseGroup,
  defaultShareGroupHeartbeatResponse,
} from '../../../protocol/generated/share-groups.ts'
import { JOIN_EPOCH, LEAVE_EPOCH } from '../../coordinator/groups/heartbeat/member.ts'
import { checkTopicNames } from '../../coordinator/groups/heartbeat/subscribing-group.ts'
import { SHARE_GROUP } from '../../coordinator/groups/share/share-group.ts'
import { shareHeartbeat } from '../../coordinator/groups/share/share-heartbeat.ts'
import type { Handlers, RequestContext } from '../../net/handler.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'
import { clientOf, describeAssignment, describeHeartbeatGroups, runHeartbeat } from './heartbeat-groups.ts'
import { describeShareOffsetsHandler } from './share-offset-describe.ts'
import {
  alterShareOffsets,
  checkShareGroupId,
  deleteShareOffsets,
  openShareOffsets,
} from './share-offsets.ts'

const MEMBER_ID_LENGTH_MAX = 36

type HeartbeatRequest = RequestOf<'ShareGroupHeartbeat'>

/** Creates the handlers of the share group APIs that the group coordinator serves (KIP-932). */
export function shareGroupHandlers(ports: GroupApiPorts) {
  const noResponses = { throttleTimeMs: 0, errorCode: 0, errorMessage: null, responses: [] }
  return {
    ShareGroupHeartbeat: async (request, context) => ({
      ...defaultShareGroupHeartbeatResponse(),
      ...(validateHeartbeat(request) ?? (await heartbeat(ports, request, context))),
    }),
    ShareGroupDescribe: (request) =>
      describeHeartbeatGroups(ports, request, {
        type: SHARE_GROUP,
        defaultResult: defaultShareGroupDescribeResponseGroup,
        describeGroup: () => ({ assignorName: 'simple' }),
        describeMember: ({ id, metadata, current }) => ({
          ...metadata,
          memberId: id,
          memberEpoch: current.epoch,
          assignment: describeAssignment(ports.topics, current.assigned),
        }),
      }),
    DescribeShareGroupOffsets: describeShareOffsetsHandler(ports),
    AlterShareGroupOffsets: async (request, context) => ({
      ...noResponses,
      ...(await alterShareOffsets(ports, request, context)),
    }),
    DeleteShareGroupOffsets: async (request) => ({
      ...noResponses,
      ...(await deleteShareOffsets(ports, request)),
    }),
  } satisfies Handlers
}

/** Runs a heartbeat. An assignment is returned only after its topics have share state. */
async function heartbeat(ports: GroupApiPorts, request: HeartbeatRequest, context: RequestContext) {
  const { coordinator, topics } = ports
  const result = await runHeartbeat(ports, request, context, (group, decision) =>
    shareHeartbeat(group, request, clientOf(context), decision),
  )
  if ('errorCode' in result) return result
  const { initializedTopics, ...response } = result
  const missing = response.assignment?.topicPartitions.filter(
    ({ topicId }) => !initializedTopics.has(topicId),
  )
  if (!missing?.length) return response
  const isCurrent = await coordinator.passBarrier()
  const partitionCountOf = (topicId: Uuid) => topics.partitionCountOf(topics.nameOf(topicId) ?? '')
  const added = missing
    .map(({ topicId }) => ({ topicId, partitionCount: partitionCountOf(topicId) }))
    .filter(({ partitionCount }) => partitionCount > 0 || !isCurrent)
  const offsets = await openShareOffsets(ports, request.groupId)
  const error = await offsets.subscribe(added, isCurrent, { principal: context.connection.principal })
  if (error !== null) return error
  for (const topicId of initializedTopics)
    if (topics.nameOf(topicId) === null) initializedTopics.delete(topicId)
  for (const { topicId } of added) initializedTopics.add(topicId)
  return response
}

function validateHeartbeat(request: HeartbeatRequest): ApiError | null {
  const { memberId, memberEpoch, subscribedTopicNames } = request
  for (const field of ['groupId', 'memberId', 'rackId'] as const)
    if (request[field]?.trim() === '') return invalidRequest(`The field ${field} must not be blank.`)
  if (memberId.length > MEMBER_ID_LENGTH_MAX)
    return invalidRequest(`A member ID can have at most ${MEMBER_ID_LENGTH_MAX} characters.`)
  if (memberEpoch < LEAVE_EPOCH) return invalidRequest(`The member epoch ${memberEpoch} is invalid.`)
  if (memberEpoch === JOIN_EPOCH && !subscribedTopicNames?.length)
    return invalidRequest('A join must subscribe to at least one topic.')
  return checkShareGroupId(request.groupId) ?? checkTopicNames(subscribedTopicNames)
}
