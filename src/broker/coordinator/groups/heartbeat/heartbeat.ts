import { isDeepStrictEqual } from 'node:util'
import { type ApiError, apiError, type ErrorName } from '../../../../protocol/error-codes.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import { checkGroupMemory } from '../group-memory.ts'
import type { HeartbeatGroup } from './heartbeat-group.ts'
import { type HeartbeatMember, JOIN_EPOCH, type MemberMetadata } from './member.ts'
import { isSamePartitions, isSubset, NO_PARTITIONS, type Partitions } from './partitions.ts'
import { reconcile } from './reconciliation.ts'

/** The longest heartbeat interval while a target is being computed, so that members receive it soon. */
export const COMPUTING_INTERVAL_MS_MAX = 500

export const UNKNOWN_MEMBER = apiError(
  'UNKNOWN_MEMBER_ID',
  'The member is not in the group. Join with epoch 0.',
)

/** Returns GROUP_MAX_SIZE_REACHED if the group is full and does not have the member, otherwise null. */
export function checkGroupSize(
  group: HeartbeatGroup,
  memberId: string,
  decision: GroupDecisionBuilder,
): ApiError | null {
  if (group.members.has(memberId)) return null
  const { membersMax } = group.settings(decision)
  if (group.members.size < membersMax) return null
  return apiError(
    'GROUP_MAX_SIZE_REACHED',
    `The group has reached its limit of ${membersMax} members (group.${group.type.name}.max.size).`,
  )
}

/**
 * Returns an error unless a heartbeat joins or has its member's epoch. The previous epoch means that a response
 * was lost, and is accepted if the member reports only partitions that are still assigned to it.
 */
export function checkMemberEpoch(
  member: HeartbeatMember | undefined,
  epoch: number,
  reported: Partitions | null,
): ApiError | null {
  if (epoch === JOIN_EPOCH) return null
  if (member === undefined) return UNKNOWN_MEMBER
  const { current } = member
  if (epoch === current.epoch) return null
  const isPrevious = epoch < current.epoch && epoch === current.previousEpoch
  if (isPrevious && reported !== null && isSubset(reported, current.assigned)) return null
  return apiError(
    'FENCED_MEMBER_EPOCH',
    `The member epoch is ${current.epoch}, not ${epoch}. Give up all partitions and rejoin.`,
  )
}

/** Returns an error if a group cannot use `growthBytes` more memory, otherwise null. */
export function checkMemory(group: HeartbeatGroup, growthBytes: number): ApiError | null {
  return memoryError(checkGroupMemory(group.memory, growthBytes, 'GROUP_MAX_SIZE_REACHED'))
}

function memoryError(error: ErrorName): ApiError | null {
  if (error === 'NONE') return null
  return apiError(error, 'The group exceeds a memory limit. Raise group.coordinator.memory.max.bytes.')
}

/**
 * Returns a member's metadata with the fields of a heartbeat, in which null means unchanged. Unchanged fields
 * keep their identity, and so does the whole object.
 */
export function mergeMetadata<Metadata extends object>(
  previous: Metadata,
  changes: { readonly [Field in keyof Metadata]?: Metadata[Field] | null },
): Metadata {
  let merged = previous
  for (const field in changes) {
    const value = changes[field]
    if (value !== null && value !== previous[field] && !isDeepStrictEqual(value, previous[field]))
      merged = { ...merged, [field]: value }
  }
  return merged
}

interface Heartbeat<Metadata> {
  readonly memberId: string
  /** The member's metadata, which is written unless it is the stored object. See `mergeMetadata`. */
  readonly metadata: Metadata
  /** The partitions that the member reports as owned, or null. An empty list confirms every revocation. */
  readonly reported: Partitions | null
  /** Whether the input of the assignor has changed, which raises the group epoch. */
  readonly isSubscriptionChanged: boolean
}

interface HeartbeatResult<Metadata> {
  readonly member: HeartbeatMember<Metadata>
  readonly isAssignmentChanged: boolean
  readonly heartbeatIntervalMs: number
}

/**
 * Applies a heartbeat that has passed all checks: stores the member, updates the group epoch and the target,
 * reconciles the member and extends its session. Fails only for a member without a target, if the target exceeds
 * a memory limit.
 */
export function applyHeartbeat<Metadata extends MemberMetadata>(
  group: HeartbeatGroup<Metadata>,
  { memberId, metadata, reported, isSubscriptionChanged }: Heartbeat<Metadata>,
  decision: GroupDecisionBuilder,
): HeartbeatResult<Metadata> | ApiError {
  const { type, targetUpdater, deadlines } = group
  group.confirmCatalog(decision)
  if (metadata !== group.members.get(memberId)?.metadata)
    group.write(type.records.member, memberId, metadata, decision)
  if (isSubscriptionChanged || group.currentHash(decision) !== group.metadataHash) group.raiseEpoch(decision)
  targetUpdater.update(decision)
  const member = group.members.get(memberId)!
  deadlines.extendSession(member, decision)
  const error = member.target === null ? memoryError(targetUpdater.error) : null
  if (error !== null) {
    // A rejected member would block its own instance ID, and its subscription would block the group's target.
    if (member.current.epoch === JOIN_EPOCH || targetUpdater.error === 'GROUP_MAX_SIZE_REACHED')
      group.removeMembers([member], decision)
    return error
  }
  const previous = member.current
  const current = reconcile(previous, {
    target: member.target ?? NO_PARTITIONS,
    targetEpoch: group.assignmentEpoch,
    reported,
    isSubscriptionChanged,
    isSubscribed: (key) => group.mayOwn(member, key, decision),
    isFree: group.ownership.freeTestFor(member),
  })
  if (current !== previous) {
    group.write(type.records.current, memberId, current, decision)
    deadlines.trackRevocation(member, decision)
  }
  // A deferred target has shifted this member's heartbeats, so a full interval would delay its partitions.
  const isWaiting = targetUpdater.isRunning || (targetUpdater.wasDeferred && current.state === 'unreleased')
  const intervalMs = group.settings(decision).heartbeatIntervalMs
  return {
    member,
    isAssignmentChanged: !isSamePartitions(current.assigned, previous.assigned),
    heartbeatIntervalMs: isWaiting ? Math.min(intervalMs, COMPUTING_INTERVAL_MS_MAX) : intervalMs,
  }
}
