import type { RequestOf, ResponseOf } from '../../../../protocol/api.ts'
import { type ApiError, apiError } from '../../../../protocol/error-codes.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { TopicVisibility } from '../group-types.ts'
import {
  COMPUTING_INTERVAL_MS_MAX,
  checkGroupSize,
  checkMemberEpoch,
  mergeMetadata,
  UNKNOWN_MEMBER,
} from '../heartbeat/heartbeat.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, type MemberMetadata, STATIC_LEAVE_EPOCH } from '../heartbeat/member.ts'
import { fromTopicList, toTopicList } from '../heartbeat/partitions.ts'
import { normalizeTopicNames } from '../heartbeat/subscribing-group.ts'
import { CONSUMER_GROUP, type ConsumerGroup } from './consumer-group.ts'
import { CONSUMER_RECORDS, type ConsumerMember } from './consumer-records.ts'
import { forSuccessor, updateMember } from './member-update.ts'
import { upgrade } from './migration.ts'

/** The sender of a heartbeat, and the checks that the request handler has prepared. */
interface HeartbeatContext extends Pick<MemberMetadata, 'clientId' | 'clientHost'> {
  readonly canDescribe?: TopicVisibility
  /** Why the request's pattern is invalid. As in Kafka, errors about the group and the member come first. */
  readonly patternError?: ApiError | null
}

type Request = RequestOf<'ConsumerGroupHeartbeat'>
type Result = ApiError | Omit<ResponseOf<'ConsumerGroupHeartbeat'>, keyof ApiError | 'throttleTimeMs'>

/** Handles a well-formed ConsumerGroupHeartbeat request. Returns the fields of the response, or an error. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function consumerHeartbeat(
  entry: Group,
  request: Request,
  client: HeartbeatContext,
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
  const isUpgrade = isJoin && entry.state !== 'Empty'
  const group = isUpgrade ? CONSUMER_GROUP.create(entry) : CONSUMER_GROUP.open(entry, isJoin)
  if ('errorCode' in group) return group
  if (memberEpoch < 0) return leave(group, request, decision)
  const memberId = request.memberId || decision.context.uniqueId()
  const replaced = isJoin && instanceId !== null ? group.staticMembers.get(instanceId) : undefined
  const member = replaced ?? group.members.get(memberId)
  const reported = request.topicPartitions && fromTopicList(request.topicPartitions)
  const previous = member?.metadata ?? group.defaultMetadata()
  const { canDescribe } = client
  // The ACL check of the request does not cover the topics that a joining member inherits.
  const isTakeover = isJoin || previous.classicMemberMetadata !== null
  const inheritedNames = isTakeover && canDescribe ? previous.subscribedTopicNames.filter(canDescribe) : null
  const base =
    previous.classicMemberMetadata === null ? previous : { ...previous, classicMemberMetadata: null }
  const metadata = mergeMetadata(base, {
    clientId: client.clientId,
    clientHost: client.clientHost,
    instanceId,
    serverAssignor,
    rackId: request.rackId,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs === -1 ? null : request.rebalanceTimeoutMs,
    subscribedTopicNames: names === null ? inheritedNames : normalizeTopicNames(names),
    subscribedTopicRegex: request.subscribedTopicRegex,
  })
  const error =
    checkGroupSize(group, member?.id ?? memberId, decision) ??
    (isJoin ? checkReleased(replaced) : checkIdentity(group, request)) ??
    checkMemberEpoch(member, memberEpoch, reported) ??
    client.patternError ??
    group.patterns.check(metadata.subscribedTopicRegex, isJoin, decision) ??
    group.checkCapacity(memberId, metadata)
  if (error !== null) return error
  if (isUpgrade)
    return (
      upgrade(group, metadata, canDescribe, decision) ?? consumerHeartbeat(entry, request, client, decision)
    )
  const result = updateMember(group, { memberId, metadata, reported, replaced, canDescribe }, decision)
  if ('errorCode' in result) return result
  const { epoch, assigned } = result.member.current
  const hasAssignment = result.isAssignmentChanged || isFullRequest(request)
  return {
    memberId,
    memberEpoch: epoch,
    heartbeatIntervalMs: group.patterns.isUnresolved(metadata.subscribedTopicRegex)
      ? Math.min(result.heartbeatIntervalMs, COMPUTING_INTERVAL_MS_MAX)
      : result.heartbeatIntervalMs,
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
  // A classic static member does not leave when it shuts down.
  if (holder.metadata.classicMemberMetadata !== null) return null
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
