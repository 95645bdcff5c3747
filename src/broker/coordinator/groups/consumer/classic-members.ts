/**
 * Serves the classic members of a consumer group during an online migration (KIP-848). JoinGroup reconciles the
 * member, SyncGroup returns the result, and Heartbeat makes the member rejoin when it can make progress. The
 * generation is the member's epoch, and no member is the group leader.
 */

import { ERROR_CODES, type ErrorName } from '../../../../protocol/error-codes.ts'
import { joinFailure, syncFailure } from '../classic/rebalance.ts'
import { CONSUMER_PROTOCOL_TYPE } from '../classic/subscription.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { HeartbeatCommand, JoinCommand, JoinReply, SyncCommand, SyncReply } from '../group-types.ts'
import { checkGroupSize, mergeMetadata } from '../heartbeat/heartbeat.ts'
import { valueBytes } from '../heartbeat/member.ts'
import { NO_PARTITIONS, somePartition } from '../heartbeat/partitions.ts'
import { checkTopicNames } from '../heartbeat/subscribing-group.ts'
import type { ConsumerGroupState } from './consumer-group-state.ts'
import type { ConsumerMember } from './consumer-records.ts'
import { decodeSubscription, encodeAssignment } from './embedded-protocol.ts'
import { updateMember } from './member-update.ts'
import { tryDowngrade } from './migration.ts'

const PROTOCOLS_BYTES_MAX = 1024 * 1024

/** Handles JoinGroup for a consumer group that has members. The reply never waits for other members. */
export function joinClassicMember(
  group: ConsumerGroupState,
  command: JoinCommand,
  decision: GroupDecisionBuilder,
): JoinReply {
  const fail = (error: ErrorName) => joinFailure(error, '')
  const holder = command.instanceId === null ? undefined : group.staticMembers.get(command.instanceId)
  const error = validateJoin(group, command, holder, decision)
  if (error !== 'NONE') return fail(error)
  const isNew = command.memberId === ''
  const memberId = command.memberId || decision.context.uniqueId()
  if (isNew && command.instanceId === null && command.isMemberIdRequired)
    return joinFailure('MEMBER_ID_REQUIRED', memberId)
  const protocol = command.protocols[0]!
  const subscription = decodeSubscription(command, protocol.metadata, decision.catalog)
  if (subscription === null) return fail('INCONSISTENT_GROUP_PROTOCOL')
  const previous = (holder ?? group.members.get(memberId))?.metadata ?? group.defaultMetadata()
  const metadata = mergeMetadata(previous, subscription.metadata)
  const { epoch } = group
  const update = {
    memberId,
    metadata,
    reported: subscription.owned,
    replaced: isNew ? holder : undefined,
    canDescribe: command.canDescribe,
  }
  const result =
    checkTopicNames(metadata.subscribedTopicNames) ??
    group.checkCapacity(memberId, metadata) ??
    updateMember(group, update, decision)
  if ('errorCode' in result) {
    const isRetriable = result.errorCode === ERROR_CODES.COORDINATOR_NOT_AVAILABLE
    return fail(isRetriable ? 'COORDINATOR_NOT_AVAILABLE' : 'GROUP_MAX_SIZE_REACHED')
  }
  const generation = result.member.current.epoch
  group.deadlines.startRebalanceTimeout(result.member, decision)
  if (holder !== undefined) tryDowngrade(group, group.epoch === epoch && group.state === 'Stable', decision)
  return {
    ...fail('NONE'),
    memberId,
    generation,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocol: protocol.name,
  }
}

function validateJoin(
  group: ConsumerGroupState,
  command: JoinCommand,
  holder: ConsumerMember | undefined,
  decision: GroupDecisionBuilder,
): ErrorName {
  const { memberId, protocols } = command
  const { allowsUpgrade, allowsDowngrade } = decision.config.settingsOf(group.id).consumer
  if (!allowsUpgrade && !allowsDowngrade) return 'INCONSISTENT_GROUP_PROTOCOL'
  if (
    checkGroupSize(group, holder?.id ?? memberId, decision) !== null ||
    valueBytes(protocols) > PROTOCOLS_BYTES_MAX
  )
    return 'GROUP_MAX_SIZE_REACHED'
  if (
    command.protocolType !== CONSUMER_PROTOCOL_TYPE ||
    !protocols.some(({ name }) => group.isCommonProtocol(name))
  )
    return 'INCONSISTENT_GROUP_PROTOCOL'
  if (memberId !== '' && command.instanceId !== null && holder?.id !== memberId)
    return holder === undefined ? 'UNKNOWN_MEMBER_ID' : 'FENCED_INSTANCE_ID'
  // Classic members report partitions by topic name, so a stale catalog would make them look released.
  return group.confirmCatalog(decision) ? 'NONE' : 'COORDINATOR_LOAD_IN_PROGRESS'
}

/** Handles SyncGroup for a consumer group: returns the member's assigned partitions. */
export function syncClassicMember(
  group: ConsumerGroupState,
  command: SyncCommand,
  decision: GroupDecisionBuilder,
): SyncReply {
  const member = findClassicMember(group, command)
  if (typeof member === 'string') return syncFailure(member)
  const { protocolType, protocol } = command
  const { name, metadata } = member.metadata.classicMemberMetadata!.supportedProtocols[0]!
  if ((protocolType ?? CONSUMER_PROTOCOL_TYPE) !== CONSUMER_PROTOCOL_TYPE || (protocol ?? name) !== name)
    return syncFailure('INCONSISTENT_GROUP_PROTOCOL')
  const { epoch, state, assigned } = member.current
  if (epoch < group.assignmentEpoch && state !== 'unrevoked')
    return syncFailure(requestRejoin(group, member, decision))
  if (!group.confirmCatalog(decision)) return syncFailure('COORDINATOR_NOT_AVAILABLE')
  member.rebalanceDeadlineMs = Number.POSITIVE_INFINITY
  group.deadlines.extendSession(member, decision)
  const assignment = encodeAssignment(assigned, metadata, decision.catalog, command.canDescribe)
  return { kind: 'sync', error: 'NONE', protocolType, protocol, assignment }
}

/** Handles Heartbeat for a consumer group. */
export function heartbeatClassicMember(
  group: ConsumerGroupState,
  command: HeartbeatCommand,
  decision: GroupDecisionBuilder,
): ErrorName {
  const member = findClassicMember(group, command)
  if (typeof member === 'string') return member
  group.deadlines.extendSession(member, decision)
  // Without members of the consumer protocol, no other request would update the target.
  if (group.hasOnlyClassicMembers) {
    if (group.currentHash(decision) !== group.metadataHash) group.raiseEpoch(decision)
    group.targetUpdater.update(decision)
  }
  const { epoch, state } = member.current
  const isFree = group.ownership.freeTestFor(member)
  const mustRejoin =
    epoch < group.assignmentEpoch ||
    state === 'unrevoked' ||
    (state === 'unreleased' &&
      !somePartition(member.target ?? NO_PARTITIONS, (key, partition) => !isFree(key, partition)))
  return mustRejoin ? requestRejoin(group, member, decision) : 'NONE'
}

function findClassicMember(
  group: ConsumerGroupState,
  command: HeartbeatCommand | SyncCommand,
): ConsumerMember | ErrorName {
  const member = group.findMember(command)
  if (typeof member === 'string') return member
  if (member.id !== command.memberId) return 'FENCED_INSTANCE_ID'
  if (!group.isClassicMember(member)) return 'UNKNOWN_MEMBER_ID'
  return command.generation === member.current.epoch ? member : 'ILLEGAL_GENERATION'
}

function requestRejoin(
  group: ConsumerGroupState,
  member: ConsumerMember,
  decision: GroupDecisionBuilder,
): ErrorName {
  if (member.rebalanceDeadlineMs === Number.POSITIVE_INFINITY)
    group.deadlines.startRebalanceTimeout(member, decision)
  return 'REBALANCE_IN_PROGRESS'
}
