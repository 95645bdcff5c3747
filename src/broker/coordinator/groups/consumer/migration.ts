/** Converts a group with live members between the classic and the consumer protocol, in one batch (KIP-848). */

import { getOrCreate, sumBy } from '../../../../base/collections.ts'
import { type ApiError, apiError } from '../../../../protocol/error-codes.ts'
import type { Assignment } from '../assignors/assignor.ts'
import { createMember, type Member } from '../classic/member.ts'
import { extendSession, failPendingRequests, rebalance, setGroupState } from '../classic/rebalance.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/subscription.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import { memberBytes } from '../group-memory.ts'
import type { TopicVisibility } from '../group-types.ts'
import { assignmentBytes, UNASSIGNED, valueBytes } from '../heartbeat/member.ts'
import { countPartitions, isSamePartitions, type Partitions } from '../heartbeat/partitions.ts'
import { hasTopicName, topicListBytes } from '../heartbeat/subscribing-group.ts'
import type { ConsumerGroupState } from './consumer-group-state.ts'
import { CONSUMER_RECORDS, type ConsumerMetadata } from './consumer-records.ts'
import { decodeAssignment, decodeSubscription, encodeAssignment } from './embedded-protocol.ts'

/** A conversion cannot pause. These limits on its members' memory, topics and partitions bound its duration. */
const CONVERSION_BYTES_MAX = 2 * 1024 * 1024
const CONVERSION_ELEMENTS_MAX = 50_000
/** Matches no topic metadata, so the next heartbeat raises the group epoch. */
const OUTDATED_HASH = -1

interface ConvertedMember {
  readonly id: string
  readonly metadata: ConsumerMetadata
  readonly target: Assignment
  readonly owned: Assignment
}

/**
 * Moves the members of a live classic group into `group`, which is new and has the same ID. Members keep their
 * partitions, and the generation becomes the epoch. After an error, the group is still classic.
 */
export function upgrade(
  group: ConsumerGroupState,
  joining: ConsumerMetadata,
  canDescribe: TopicVisibility,
  decision: GroupDecisionBuilder,
): ApiError | null {
  const { entry } = group
  if (decision.mayHaveStaleCatalog)
    return apiError('COORDINATOR_LOAD_IN_PROGRESS', 'The coordinator is loading topic metadata.')
  // A failover loses the members' permissions. Those of the joining client suffice if they hide nothing.
  let needsPermissions = false
  const fallback = (topic: string) => {
    needsPermissions ||= !canDescribe!(topic)
    return !needsPermissions
  }
  const members = convertMembers(group, (member) => member.canDescribe ?? (canDescribe && fallback), decision)
  if (typeof members === 'string')
    return apiError(
      'GROUP_ID_NOT_FOUND',
      `Cannot upgrade the classic group to the consumer protocol: ${members}. Stop all its members first.`,
    )
  if (needsPermissions) {
    rebalance(entry, false, decision)
    return apiError('COORDINATOR_LOAD_IN_PROGRESS', 'The classic members must rejoin before the upgrade.')
  }
  const { membersMax } = group.settings(decision)
  if (members.length === membersMax && !entry.staticMembers.has(joining.instanceId ?? ''))
    return apiError(
      'GROUP_MAX_SIZE_REACHED',
      `The group has reached its limit of ${membersMax} members (group.consumer.max.size).`,
    )
  const topics = new Set(members.flatMap(({ metadata }) => metadata.subscribedTopicNames))
  const bytes = sumBy(
    members,
    ({ id, metadata, target, owned }) =>
      group.growthBytes(id, metadata) +
      topicListBytes(metadata.subscribedTopicNames) +
      assignmentBytes(UNASSIGNED, target) +
      assignmentBytes(UNASSIGNED, owned),
  )
  const error = group.checkTopicCapacity([...topics], bytes)
  if (error !== null) return error
  for (const member of entry.members.values())
    failPendingRequests(
      entry,
      member,
      'REBALANCE_IN_PROGRESS',
      member.isAwaitingMemberId ? '' : member.id,
      decision,
    )
  const epoch = Math.max(1, entry.generation)
  const wasStable = entry.state === 'Stable'
  const isExclusive = writeMembers(group, members, epoch, decision)
  const isComplete =
    sumBy(members, ({ target }) => countPartitions(target)) ===
    sumBy([...topics], (name) => decision.catalog.byName.get(name)?.partitions.length ?? 0)
  const metadataHash = wasStable && isExclusive && isComplete ? group.currentHash(decision) : OUTDATED_HASH
  group.write(CONSUMER_RECORDS.epoch, null, { epoch, metadataHash }, decision)
  group.write(
    CONSUMER_RECORDS.targetEpoch,
    null,
    { assignmentEpoch: epoch, assignmentTimestamp: 0 },
    decision,
  )
  return null
}

/** Each of a member's three records repeats the group ID in its key. */
function keyBytes({ id }: ConsumerGroupState): number {
  return 3 * Buffer.byteLength(id)
}

/** Decodes the members of a classic group, or returns why the group cannot be upgraded. */
function convertMembers(
  group: ConsumerGroupState,
  visibilityOf: (member: Member) => TopicVisibility,
  { config, catalog }: GroupDecisionBuilder,
): ConvertedMember[] | string {
  const { entry } = group
  const { allowsUpgrade, membersMax } = config.settingsOf(group.id).consumer
  if (!allowsUpgrade) return 'group.consumer.migration.policy does not allow it'
  if (!entry.isConsumerGroup) return 'its protocol type is not consumer'
  if (entry.members.size > membersMax) return 'it exceeds group.consumer.max.size'
  if (
    sumBy([...entry.members.values()], (member) => memberBytes(member) + keyBytes(group)) >
    CONVERSION_BYTES_MAX
  )
    return 'it is too large'
  const members: ConvertedMember[] = []
  let elementCount = 0
  for (const member of entry.members.values()) {
    if (member.isAwaitingMemberId) continue
    const protocol = member.protocols.find(({ name }) => name === entry.protocol) ?? member.protocols[0]
    const canDescribe = visibilityOf(member)
    const subscription =
      protocol && decodeSubscription({ ...member, canDescribe }, protocol.metadata, catalog)
    if (!subscription) return 'a subscription is malformed'
    // The group leader wrote the assignment, and could use it to look up any topic with this member's permissions.
    const isSubscribed = (topic: string) => hasTopicName(subscription.metadata.subscribedTopicNames, topic)
    const target = decodeAssignment(member.assignment, entry.protocol, catalog, canDescribe && isSubscribed)
    if (target === null) return 'an assignment is malformed or has user data from a custom assignor'
    elementCount +=
      subscription.metadata.subscribedTopicNames.length +
      countPartitions(subscription.owned) +
      countPartitions(target)
    if (elementCount > CONVERSION_ELEMENTS_MAX) return 'it is too large'
    members.push({ id: member.id, target, ...subscription })
  }
  return members
}

/**
 * Writes the records of converted members. Returns false if the group leader had assigned a partition twice; its
 * first owner keeps it. A partition that is reported but not assigned is still being revoked (KIP-429).
 */
function writeMembers(
  group: ConsumerGroupState,
  members: ConvertedMember[],
  epoch: number,
  decision: GroupDecisionBuilder,
): boolean {
  const claimed = new Map<string, Set<number>>()
  const claim = (partitions: Partitions) => {
    const owned = new Map<string, Map<number, number>>()
    for (const [topicId, indexes] of partitions) {
      const taken = getOrCreate(claimed, topicId, () => new Set())
      for (const index of indexes.keys()) {
        if (!taken.has(index)) getOrCreate(owned, topicId, () => new Map()).set(index, epoch)
        taken.add(index)
      }
    }
    return owned
  }
  const owners = members.map((member) => ({ ...member, assigned: claim(member.target) }))
  for (const { id, metadata, target, owned, assigned } of owners) {
    const revoking = claim(owned)
    const state = revoking.size > 0 ? 'unrevoked' : 'stable'
    group.write(CONSUMER_RECORDS.member, id, metadata, decision)
    group.write(CONSUMER_RECORDS.target, id, target, decision)
    group.write(
      CONSUMER_RECORDS.current,
      id,
      { epoch, previousEpoch: epoch, state, assigned, revoking },
      decision,
    )
    group.deadlines.extendSession(group.members.get(id)!, decision)
  }
  return owners.every(({ assigned, target }) => isSamePartitions(assigned, target))
}

/**
 * Converts a consumer group to a classic group if only classic members remain, and the policy and the limits
 * allow it. Otherwise returns false, and the broker keeps assigning the members' partitions.
 * @param isSettled Whether the current assignments are final, so that the classic group needs no rebalance.
 */
export function tryDowngrade(
  group: ConsumerGroupState,
  isSettled: boolean,
  decision: GroupDecisionBuilder,
): boolean {
  const { config, catalog } = decision
  if (!group.hasOnlyClassicMembers || !config.settingsOf(group.id).consumer.allowsDowngrade) return false
  if (group.members.size > config.membersMax) return false
  // A classic assignment has topic names, so it would omit the partitions that a stale catalog does not have.
  if (!group.confirmCatalog(decision)) return false
  let bytes = 0
  for (const { id, metadata } of group.members.values()) {
    bytes += valueBytes({ ...metadata, id, subscribedTopicNames: null }) + keyBytes(group)
    if (bytes > CONVERSION_BYTES_MAX) return false
  }
  const { entry, epoch } = group
  const members = group.snapshotMembers()
  group.delete(decision)
  for (const { id, metadata, current } of members) {
    const { sessionTimeoutMs, supportedProtocols: protocols } = metadata.classicMemberMetadata!
    const subscription = protocols[0]!.metadata
    const assignment = encodeAssignment(current.assigned, subscription, catalog)
    const member = { ...createMember(id, { ...metadata, sessionTimeoutMs }, protocols), assignment }
    entry.add(member, CONSUMER_PROTOCOL_TYPE)
    extendSession(entry, member, decision)
  }
  entry.generation = epoch
  entry.protocol = entry.selectProtocol()
  entry.refreshSubscription()
  setGroupState(entry, 'Stable', decision.context)
  // A record without a group leader makes the next coordinator repeat the rebalance.
  const record = { ...entry.toRecord(), leader: isSettled ? entry.leader : null }
  decision.write({ kind: 'group', groupId: entry.id, record })
  if (!isSettled) rebalance(entry, false, decision)
  return true
}
