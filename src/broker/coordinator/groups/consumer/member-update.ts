import { isSameList } from '../../../../base/collections.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { TopicVisibility } from '../group-types.ts'
import { applyHeartbeat } from '../heartbeat/heartbeat.ts'
import { type CurrentAssignment, JOIN_EPOCH } from '../heartbeat/member.ts'
import { NO_PARTITIONS, type Partitions } from '../heartbeat/partitions.ts'
import type { ConsumerGroupState } from './consumer-group-state.ts'
import { CONSUMER_RECORDS, type ConsumerMember, type ConsumerMetadata } from './consumer-records.ts'

interface MemberUpdate {
  readonly memberId: string
  readonly metadata: ConsumerMetadata
  readonly reported: Partitions | null
  /** The static member whose instance ID the member takes over. */
  readonly replaced: ConsumerMember | undefined
  readonly canDescribe: TopicVisibility
}

/** Applies a ConsumerGroupHeartbeat or a classic JoinGroup that has passed all checks. */
export function updateMember(
  group: ConsumerGroupState,
  { memberId, metadata, reported, replaced, canDescribe }: MemberUpdate,
  decision: GroupDecisionBuilder,
): ReturnType<typeof applyHeartbeat<ConsumerMetadata>> {
  const { patterns } = group
  const existing = replaced ?? group.members.get(memberId)
  const previous = existing?.metadata ?? group.defaultMetadata()
  const previousMatches = existing === undefined ? [] : patterns.topicsOf(existing)
  group.confirmCatalog(decision)
  if (replaced !== undefined) replaceStaticMember(group, replaced, memberId, decision)
  if (metadata !== existing?.metadata) group.write(CONSUMER_RECORDS.member, memberId, metadata, decision)
  const member = group.members.get(memberId)!
  const isPatternChanged = metadata.subscribedTopicRegex !== previous.subscribedTopicRegex
  if (isPatternChanged) patterns.prune(decision)
  const hasLostPermission = patterns.track(member, canDescribe, decision)
  const isSubscriptionChanged =
    hasLostPermission ||
    (isPatternChanged && !patterns.isUnresolved(metadata.subscribedTopicRegex)) ||
    !isSameList(previousMatches, patterns.topicsOf(member)) ||
    !isSameList(previous.subscribedTopicNames, metadata.subscribedTopicNames)
  return applyHeartbeat(
    group,
    { memberId, metadata: member.metadata, reported, isSubscriptionChanged },
    decision,
  )
}

/** Moves a static member's metadata, target and partitions to the member ID of its next instance. */
function replaceStaticMember(
  group: ConsumerGroupState,
  holder: ConsumerMember,
  memberId: string,
  decision: GroupDecisionBuilder,
): void {
  const { id, metadata, target, current } = holder
  const namesake = group.members.get(memberId)
  if (namesake !== undefined && namesake !== holder) {
    group.writeMemberTombstones(memberId, decision)
    group.raiseEpoch(decision)
  }
  group.writeMemberTombstones(id, decision)
  group.write(CONSUMER_RECORDS.member, memberId, metadata, decision)
  group.write(CONSUMER_RECORDS.target, memberId, target ?? NO_PARTITIONS, decision)
  group.write(CONSUMER_RECORDS.current, memberId, forSuccessor(current, JOIN_EPOCH), decision)
}

/** A static member's next instance has nothing to revoke, and owns its partitions from epoch 0 (KIP-1251). */
export function forSuccessor(current: CurrentAssignment, epoch: number): CurrentAssignment {
  const assigned = new Map<string, Map<number, number>>()
  for (const [topicId, epochs] of current.assigned)
    assigned.set(topicId, new Map(Array.from(epochs.keys(), (partition) => [partition, JOIN_EPOCH])))
  return { ...current, epoch, assigned, revoking: NO_PARTITIONS }
}
