import { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { compilePattern } from '../../../base/untrusted-pattern.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { type ApiError, invalidRequest } from '../../../protocol/error-codes.ts'
import {
  defaultConsumerGroupDescribeResponseGroup,
  defaultConsumerGroupHeartbeatResponse,
} from '../../../protocol/generated/consumer-groups.ts'
import { CONSUMER_GROUP } from '../../coordinator/groups/consumer/consumer-group.ts'
import { consumerHeartbeat, isFullRequest } from '../../coordinator/groups/consumer/consumer-heartbeat.ts'
import { invalidPattern } from '../../coordinator/groups/consumer/pattern-subscriptions.ts'
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH } from '../../coordinator/groups/heartbeat/member.ts'
import { NO_PARTITIONS } from '../../coordinator/groups/heartbeat/partitions.ts'
import { checkTopicNames } from '../../coordinator/groups/heartbeat/subscribing-group.ts'
import type { HandlersFor } from '../../net/handler.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'
import {
  checkEnabled,
  clientOf,
  describeAssignment,
  describeHeartbeatGroups,
  runHeartbeat,
} from './heartbeat-groups.ts'

const CLIENT_MEMBER_ID_SINCE = 1
const MEMBER_TYPES = { classic: 0, consumer: 1 }

/** Creates the handlers of the consumer rebalance protocol (KIP-848). */
export function consumerGroupHandlers(
  ports: GroupApiPorts,
): HandlersFor<'ConsumerGroupHeartbeat' | 'ConsumerGroupDescribe'> {
  const checkPattern = createPatternCheck(ports)
  return {
    async ConsumerGroupHeartbeat(request, context) {
      const pattern = request.subscribedTopicRegex
      // Not a spread: in Node.js 20, extending one allocates in the old generation for each request.
      const { clientId, clientHost } = clientOf(context)
      const client = {
        clientId,
        clientHost,
        canDescribe: ports.visibilityFor?.(context.connection),
        patternError: pattern ? await checkPattern(pattern) : null,
      }
      const result =
        checkEnabled(ports, CONSUMER_GROUP) ??
        validateHeartbeat(request, context.apiVersion) ??
        (await runHeartbeat(ports, request, context, (group, decision) =>
          consumerHeartbeat(group, request, client, decision),
        ))
      return Object.assign(defaultConsumerGroupHeartbeatResponse(), result)
    },
    ConsumerGroupDescribe: (request) =>
      describeHeartbeatGroups(ports, request, {
        type: CONSUMER_GROUP,
        defaultResult: defaultConsumerGroupDescribeResponseGroup,
        describeGroup: (group, decision) => ({ assignorName: group.assignorName(decision) }),
        describeMember: ({ id, metadata, current, target }) => ({
          memberId: id,
          instanceId: metadata.instanceId,
          rackId: metadata.rackId,
          memberEpoch: current.epoch,
          clientId: metadata.clientId,
          clientHost: metadata.clientHost,
          subscribedTopicNames: metadata.subscribedTopicNames,
          subscribedTopicRegex: metadata.subscribedTopicRegex,
          assignment: describeAssignment(ports.topics, current.assigned, current.revoking),
          targetAssignment: describeAssignment(ports.topics, target ?? NO_PARTITIONS),
          memberType: metadata.classicMemberMetadata === null ? MEMBER_TYPES.consumer : MEMBER_TYPES.classic,
        }),
      }),
  }
}

/** Returns a function that validates patterns. All clients share one time slice, as parsing can take 5 ms. */
function createPatternCheck({ environment }: GroupApiPorts): (pattern: string) => Promise<ApiError | null> {
  const queue = new SerialQueue()
  const timeSlice = new TimeSlice(environment)
  return (pattern) =>
    queue.run(async () => {
      if (timeSlice.isExpired) await timeSlice.next()
      const compiled = compilePattern(pattern)
      return typeof compiled === 'string' ? invalidPattern(compiled) : null
    })
}

function validateHeartbeat(
  request: RequestOf<'ConsumerGroupHeartbeat'>,
  apiVersion: number,
): ApiError | null {
  const { memberEpoch } = request
  const isJoin = memberEpoch === JOIN_EPOCH
  for (const field of ['groupId', 'memberId', 'instanceId', 'rackId'] as const) {
    const isOptional = field === 'memberId' && isJoin && apiVersion < CLIENT_MEMBER_ID_SINCE
    if (!isOptional && request[field]?.trim() === '')
      return invalidRequest(`The field ${field} must not be blank.`)
  }
  if (memberEpoch < STATIC_LEAVE_EPOCH) return invalidRequest(`The member epoch ${memberEpoch} is invalid.`)
  if (memberEpoch === STATIC_LEAVE_EPOCH && request.instanceId === null)
    return invalidRequest('A member needs an instance ID to leave temporarily.')
  if (isJoin && (!isFullRequest(request) || request.topicPartitions?.length !== 0))
    return invalidRequest('A join needs a rebalance timeout, a subscription and an empty list of partitions.')
  return checkTopicNames(request.subscribedTopicNames)
}
