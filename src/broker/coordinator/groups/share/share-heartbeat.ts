import type { RequestOf, ResponseOf } from '../../../../protocol/api.ts'
import type { ApiError } from '../../../../protocol/error-codes.ts'
import type { Group } from '../group.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import {
  applyHeartbeat,
  checkGroupSize,
  checkMemberEpoch,
  mergeMetadata,
  UNKNOWN_MEMBER,
} from '../heartbeat/heartbeat.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, type MemberMetadata } from '../heartbeat/member.ts'
import { NO_PARTITIONS, toTopicList } from '../heartbeat/partitions.ts'
import { normalizeTopicNames } from '../heartbeat/subscribing-group.ts'
import { SHARE_GROUP, type ShareGroup } from './share-group.ts'

type Accepted = Omit<ResponseOf<'ShareGroupHeartbeat'>, keyof ApiError | 'throttleTimeMs'> &
  Pick<ShareGroup, 'initializedTopics'>

/** Handles a well-formed ShareGroupHeartbeat request. Returns the fields of the response, or an error. */
export function shareHeartbeat(
  entry: Group,
  { memberId, memberEpoch, rackId, subscribedTopicNames: names }: RequestOf<'ShareGroupHeartbeat'>,
  client: Pick<MemberMetadata, 'clientId' | 'clientHost'>,
  decision: GroupDecisionBuilder,
): Accepted | ApiError {
  const group = SHARE_GROUP.open(entry, memberEpoch === JOIN_EPOCH)
  if ('errorCode' in group) return group
  const { initializedTopics } = group
  const member = group.members.get(memberId)
  if (memberEpoch === LEAVE_EPOCH) {
    if (member === undefined) return UNKNOWN_MEMBER
    group.removeMembers([member], decision)
    return { memberId, memberEpoch, heartbeatIntervalMs: 0, assignment: null, initializedTopics }
  }
  const previous = member?.metadata ?? group.defaultMetadata()
  const metadata = mergeMetadata(previous, {
    ...client,
    rackId,
    subscribedTopicNames: names && normalizeTopicNames(names),
  })
  // A share consumer owns no partition exclusively, so it has nothing to revoke.
  const reported = NO_PARTITIONS
  const error =
    checkGroupSize(group, memberId, decision) ??
    checkMemberEpoch(member, memberEpoch, reported) ??
    group.checkCapacity(memberId, metadata)
  if (error !== null) return error
  // As in Kafka, a deleted topic leaves the assignment without waiting for the assignment interval.
  const isSubscriptionChanged =
    metadata.subscribedTopicNames !== previous.subscribedTopicNames ||
    group.currentHash(decision) !== group.metadataHash
  const result = applyHeartbeat(group, { memberId, metadata, reported, isSubscriptionChanged }, decision)
  if ('errorCode' in result) return result
  const { epoch, assigned } = result.member.current
  return {
    memberId,
    memberEpoch: epoch,
    heartbeatIntervalMs: result.heartbeatIntervalMs,
    assignment:
      result.isAssignmentChanged || names !== null ? { topicPartitions: toTopicList(assigned) } : null,
    initializedTopics,
  }
}
