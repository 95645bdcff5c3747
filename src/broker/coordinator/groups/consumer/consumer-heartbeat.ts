import type { RequestOf, ResponseOf } from '../../../../protocol/api.ts'
import { type ApiError, apiError } from '../../../../protocol/error-codes.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import {
  applyHeartbeat,
  checkGroupSize,
  checkMemberEpoch,
  mergeMetadata,
  UNKNOWN_MEMBER,
} from '../heartbeat/heartbeat.ts'
import {
  type CurrentAssignment,
  JOIN_EPOCH,
  LEAVE_EPOCH,
  type MemberMetadata,
  STATIC_LEAVE_EPOCH,
} from '../heartbeat/member.ts'
import { fromTopicList, NO_PARTITIONS, toTopicList } from '../heartbeat/partitions.ts'
import { normalizeTopicNames } from '../heartbeat/subscribing-group.ts'
import { CONSUMER_GROUP, type ConsumerGroup, type ConsumerMember } from './consumer-group.ts'
import { CONSUMER_RECORDS } from './consumer-records.ts'

type Request = RequestOf<'ConsumerGroupHeartbeat'>
type Result = ApiError | Omit<ResponseOf<'ConsumerGroupHeartbeat'>, keyof ApiError | 'throttleTimeMs'>

/** Handles a well-formed ConsumerGroupHeartbeat request. Returns the fields of the response, or an error. */
export function consumerHeartbeat(
  entry: Group,
  request: Request,
  client: Pick<MemberMetadata, 'clientId' | 'clientHost'>,
  decision: GroupDecisionBuilder,
): Result {
  const { memberEpoch, instanceId, serverAssignor, subscribedTopicNames: names } = request
  const { assignors } = decision.config.settingsOf(entry.id).consumer
  if (serverAssignor !== null && !assignors.includes(serverAssignor))
    return apiError(
      'UNSUPPORTED_ASSIGNOR',
      `ServerAssignor ${serverAssignor.slice(0, 255)} is not supported. Supported assignors: ${assignors.join(', ')}.`,
    )
  const isJoin = memberEpoch === JOIN_EPOCH
  const group = CONSUMER_GROUP.open(entry, isJoin)
  if ('errorCode' in group) return group
  if (memberEpoch < 0) return leave(group, request, decision)
  const memberId = request.memberId || decision.context.uniqueId()
  const replaced = isJoin && instanceId !== null ? group.staticMembers.get(instanceId) : undefined
  const member = replaced ?? group.members.get(memberId)
  const reported = request.topicPartitions && fromTopicList(request.topicPartitions)
  const previous = member?.metadata ?? group.defaultMetadata()
  const metadata = mergeMetadata(previous, {
    clientId: client.clientId,
    clientHost: client.clientHost,
    instanceId,
    serverAssignor,
    rackId: request.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs === -1 ? null : request.rebalanceTimeoutMs,
    subscribedTopicNames: names && normalizeTopicNames(names),
    subscribedTopicRegex: request.subscribedTopicRegex,
  })
  const error =
    checkGroupSize(group, member?.id ?? memberId, decision) ??
    (isJoin ? checkReleased(replaced) : checkIdentity(group, request)) ??
    checkMemberEpoch(member, memberEpoch, reported) ??
    group.checkCapacity(memberId, metadata)
  if (error !== null) return error
  if (replaced !== undefined) replaceStaticMember(group, replaced, memberId, decision)
  const isSubscriptionChanged = metadata.subscribedTopicNames !== previous.subscribedTopicNames
  const result = applyHeartbeat(group, { memberId, metadata, reported, isSubscriptionChanged }, decision)
  if ('errorCode' in result) return result
  const { epoch, assigned } = result.member.current
  const hasAssignment = result.isAssignmentChanged || isFullRequest(request)
  return {
    memberId,
    memberEpoch: epoch,
    heartbeatIntervalMs: result.heartbeatIntervalMs,
    assignment: hasAssignment ? { topicPartitions: toTopicList(assigned) } : null,
  }
}

/** Returns whether a heartbeat has all fields, as when a consumer joins or may have missed a response. */
export function isFullRequest(request: Request): boolean {
  const hasSubscription = request.subscribedTopicNames !== null || request.subscribedTopicRegex !== null
  return hasSubscription && request.rebalanceTimeoutMs !== -1 && request.topicPartitions !== null
}

function checkIdentity(group: ConsumerGroup, request: Request): ApiError | null {
  const found = group.findMember(request)
  if (found === 'FENCED_INSTANCE_ID') return apiError(found, 'Another member has taken over the instance ID.')
  return typeof found === 'string' ? UNKNOWN_MEMBER : null
}

function checkReleased(holder: ConsumerMember | undefined): ApiError | null {
  if (holder === undefined || holder.current.epoch === STATIC_LEAVE_EPOCH) return null
  return apiError(
    'UNRELEASED_INSTANCE_ID',
    'The instance ID is in use. Its member must leave or time out first.',
  )
}

function leave(group: ConsumerGroup, request: Request, decision: GroupDecisionBuilder): Result {
  const { memberId, memberEpoch } = request
  const error = checkIdentity(group, request)
  if (error !== null) return error
  const member = group.members.get(memberId)!
  if (memberEpoch === LEAVE_EPOCH) group.removeMembers([member], decision)
  else {
    group.write(
      CONSUMER_RECORDS.current,
      memberId,
      forSuccessor(member.current, STATIC_LEAVE_EPOCH),
      decision,
    )
    group.deadlines.trackRevocation(member, decision)
  }
  return { memberId, memberEpoch, heartbeatIntervalMs: 0, assignment: null }
}

/** Moves a static member's metadata, target and partitions to the member ID of its next instance. */
function replaceStaticMember(
  group: ConsumerGroup,
  holder: ConsumerMember,
  memberId: string,
  decision: GroupDecisionBuilder,
): void {
  const { id, metadata, target, current } = holder
  const namesake = group.members.get(memberId)
  if (namesake !== undefined && namesake !== holder) group.removeMembers([namesake], decision)
  group.writeMemberTombstones(id, decision)
  group.write(CONSUMER_RECORDS.member, memberId, metadata, decision)
  group.write(CONSUMER_RECORDS.target, memberId, target ?? NO_PARTITIONS, decision)
  group.write(CONSUMER_RECORDS.current, memberId, forSuccessor(current, JOIN_EPOCH), decision)
}

/** A static member's next instance has nothing to revoke, and owns its partitions from epoch 0 (KIP-1251). */
function forSuccessor(current: CurrentAssignment, epoch: number): CurrentAssignment {
  const assigned = new Map<string, Map<number, number>>()
  for (const [topicId, epochs] of current.assigned)
    assigned.set(topicId, new Map(Array.from(epochs.keys(), (partition) => [partition, JOIN_EPOCH])))
  return { ...current, epoch, assigned, revoking: NO_PARTITIONS }
}
