import { getOrCreate } from '../../../base/collections.ts'
import { COPIED_OFFSET_EPOCH, RELEASED_OFFSET_EPOCH } from '../../../model/broker/link.ts'
import { redriveGroupId } from '../../../model/formats/dead-letter-topics.ts'
import {
  REDRIVE_METADATA_BYTES_MAX,
  REDRIVE_PROGRESS_RETENTION_MS,
  RedrivenOffsets,
} from '../../../model/formats/redriven-offsets.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { extendSession } from './classic/rebalance.ts'
import { belongsToCurrentTopic, belongsToDeletedTopic } from './deleted-topic-offsets.ts'
import type { Group } from './group.ts'
import type { GroupConfig } from './group-config.ts'
import type { GroupDecisionBuilder } from './group-decision-builder.ts'
import { checkGroupMemory } from './group-memory.ts'
import type {
  CommitCommand,
  CommitReply,
  CommittedOffset,
  DeleteOffsetsCommand,
  DeleteOffsetsReply,
  FetchedOffset,
  FetchOffsetsCommand,
  FetchOffsetsReply,
  OffsetToCommit,
  TopicPartitions,
  TopicsDeletedCommand,
  TransactionalCommitCommand,
} from './group-types.ts'

/** Handles OffsetCommit. If the command has no generation, the caller creates a missing group first. */
export function commitGroupOffsets(
  group: Group,
  command: CommitCommand,
  decision: GroupDecisionBuilder,
): CommitReply {
  const error = group.heartbeatGroup?.validateCommit(command) ?? validateCommit(group, command)
  if (error !== 'NONE') return commitFailure(command, error)
  const member = group.members.get(command.memberId)
  if (member !== undefined) extendSession(group, member, decision)
  if (command.isMerged) return mergeRedriveProgress(group, command, decision)
  const expireTimestampMs = command.retentionMs < 0 ? -1 : decision.context.wallMs + command.retentionMs
  return writeOffsets(group, command.offsets, expireTimestampMs, decision)
}

/**
 * Returns the error for an OffsetCommit, or NONE. A client without a generation may commit only while the
 * group is empty, and a member only in the current generation.
 */
function validateCommit(group: Group, command: CommitCommand): ErrorName {
  const { generation, memberId, instanceId } = command
  if (generation < 0 && group.state === 'Empty') return 'NONE'
  if (generation < 0 && memberId === '' && instanceId === null) return 'UNKNOWN_MEMBER_ID'
  const error = group.validateMember(memberId, instanceId)
  if (error !== 'NONE') return error
  if (generation !== group.generation) return 'ILLEGAL_GENERATION'
  return group.state === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
}

/**
 * Handles TxnOffsetCommit. Older producers send no member ID or generation, and are accepted in any group
 * state (KIP-447).
 */
export function commitTransactionalOffsets(
  group: Group,
  command: TransactionalCommitCommand,
  decision: GroupDecisionBuilder,
): CommitReply {
  const { generation, memberId, instanceId } = command
  const isMember = generation >= 0 || memberId !== '' || instanceId !== null
  let error: ErrorName = 'NONE'
  if (group.heartbeatGroup !== null) error = group.heartbeatGroup.validateCommit(command)
  else if (isMember && !(generation < 0 && group.state === 'Empty')) {
    error = group.validateMember(memberId, instanceId)
    if (error === 'NONE' && generation !== group.generation) error = 'ILLEGAL_GENERATION'
  }
  if (error !== 'NONE') return commitFailure(command, error)
  decision.producer = { id: command.producerId, epoch: command.producerEpoch }
  const { offsets } = command
  if (offsets.length === 1 && group.id === redriveGroupId(offsets[0]!.topic))
    return mergeRedriveProgress(group, command, decision)
  return writeOffsets(group, offsets, -1, decision)
}

/**
 * Adds the one offset of a commit to the stored progress of a redrive. Redrives and webhook replays can run at the
 * same time, and neither may make the dead letters of the other pending again.
 */
function mergeRedriveProgress(
  group: Group,
  command: CommitCommand | TransactionalCommitCommand,
  decision: GroupDecisionBuilder,
): CommitReply {
  const added = command.offsets[0]!
  if (added.metadata.length > REDRIVE_METADATA_BYTES_MAX)
    return commitFailure(command, 'OFFSET_METADATA_TOO_LARGE')
  // Only one of the two commits would take effect.
  if (command.kind === 'commit' && group.offsets.isPending(added.topic, added.partition))
    return commitFailure(command, 'UNSTABLE_OFFSET_COMMIT')
  const merged = new RedrivenOffsets(added.offset, added.metadata)
  const stored = group.offsets.get(added.topic, added.partition)
  if (stored !== undefined && belongsToCurrentTopic(added.topic, stored, () => added.topicId))
    merged.addAll(new RedrivenOffsets(stored.offset, stored.metadata))
  const offset = { ...added, offset: merged.firstPending, metadata: merged.metadata }
  const expireTimestampMs = decision.context.wallMs + REDRIVE_PROGRESS_RETENTION_MS
  return writeOffsets(group, [offset], expireTimestampMs, decision, REDRIVE_METADATA_BYTES_MAX)
}

/**
 * Writes one event for each valid offset. Rejects offsets that would exceed a memory limit, but never a
 * replacement of the same size. With an explicit expiry time the leader epoch is dropped, because that record
 * version has no field for it.
 */
function writeOffsets(
  group: Group,
  offsets: readonly OffsetToCommit[],
  expireTimestampMs: number,
  decision: GroupDecisionBuilder,
  metadataLengthMax = decision.config.offsetMetadataLengthMax,
): CommitReply {
  const hasExpiry = expireTimestampMs !== -1
  const isInTransaction = decision.producer !== null
  let growthBytes = 0
  const errors = offsets.map(({ topic, topicId, partition, offset, leaderEpoch, metadata }): ErrorName => {
    if (metadata.length > metadataLengthMax) return 'OFFSET_METADATA_TOO_LARGE'
    const addedBytes = group.offsets.growthBytes(topic, partition, metadata, isInTransaction)
    if (addedBytes > 0) {
      const { memory } = group.offsets
      const error = checkGroupMemory(memory, growthBytes + addedBytes, 'INVALID_COMMIT_OFFSET_SIZE')
      if (error !== 'NONE') return error
      growthBytes += addedBytes
    }
    const committed = {
      offset,
      leaderEpoch: hasExpiry ? -1 : leaderEpoch,
      metadata,
      commitTimestampMs: decision.context.wallMs,
      expireTimestampMs,
      topicId,
    }
    decision.write({ kind: 'offset', groupId: group.id, topic, partition, committed })
    return 'NONE'
  })
  return { kind: 'commit', error: 'NONE', errors }
}

/** Handles OffsetFetch. An unknown group is not an error: it has no committed offsets. */
export function fetchOffsets(group: Group | undefined, command: FetchOffsetsCommand): FetchOffsetsReply {
  const error = (command.member && group?.heartbeatGroup?.validateFetch(command.member)) ?? 'NONE'
  if (error !== 'NONE') return { kind: 'fetch-offsets', error, topics: [] }
  const topics = command.topics ?? committedPartitions(group, command)
  return {
    kind: 'fetch-offsets',
    topics: topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map((partition) => fetchOffset(group, topic, partition, command)),
    })),
  }
}

function committedPartitions(group: Group | undefined, command: FetchOffsetsCommand): TopicPartitions[] {
  const byTopic = new Map<string, number[]>()
  for (const { topic, partition } of group?.offsets.partitions() ?? []) {
    const isUnstable = command.requireStable && group!.offsets.isPending(topic, partition)
    if (!isUnstable && visibleOffset(group, topic, partition, command) === undefined) continue
    getOrCreate(byTopic, topic, () => []).push(partition)
  }
  return [...byTopic].map(([topic, partitions]) => ({ topic, partitions }))
}

function fetchOffset(
  group: Group | undefined,
  topic: string,
  partition: number,
  command: FetchOffsetsCommand,
): FetchedOffset {
  if (command.requireStable && group?.offsets.isPending(topic, partition))
    return { partition, offset: -1, leaderEpoch: -1, metadata: '', error: 'UNSTABLE_OFFSET_COMMIT' }
  const stored = visibleOffset(group, topic, partition, command)
  if (stored === undefined) return { partition, offset: -1, leaderEpoch: -1, metadata: '', error: 'NONE' }
  const { offset, leaderEpoch, metadata } = stored
  return { partition, offset, leaderEpoch, metadata, error: 'NONE' }
}

function visibleOffset(
  group: Group | undefined,
  topic: string,
  partition: number,
  { topicIdOf }: FetchOffsetsCommand,
): CommittedOffset | undefined {
  const stored = group?.offsets.get(topic, partition)
  if (stored === undefined || topicIdOf === undefined) return stored
  return belongsToCurrentTopic(topic, stored, topicIdOf) ? stored : undefined
}

/** Handles OffsetDelete. Only offsets of topics that no member subscribes to can be deleted (KIP-496). */
export function deleteOffsets(
  group: Group | undefined,
  command: DeleteOffsetsCommand,
  decision: GroupDecisionBuilder,
): DeleteOffsetsReply {
  if (command.groupId === '') return { kind: 'delete-offsets', error: 'INVALID_GROUP_ID', topics: [] }
  if (group === undefined || group.type === 'share')
    return { kind: 'delete-offsets', error: 'GROUP_ID_NOT_FOUND', topics: [] }
  if (group.state !== 'Empty' && !group.isConsumerGroup)
    return { kind: 'delete-offsets', error: 'NON_EMPTY_GROUP', topics: [] }
  const topics = command.topics.map(({ topic, partitions }) => {
    const error: ErrorName = group.isSubscribedTo(topic) ? 'GROUP_SUBSCRIBED_TO_TOPIC' : 'NONE'
    return {
      topic,
      partitions: partitions.map((partition) => {
        if (error === 'NONE') deleteOffset(group, topic, partition, decision)
        return { partition, error }
      }),
    }
  })
  return { kind: 'delete-offsets', error: 'NONE', topics }
}

function deleteOffset(group: Group, topic: string, partition: number, decision: GroupDecisionBuilder): void {
  if (group.offsets.get(topic, partition) === undefined && !group.offsets.isPending(topic, partition)) return
  decision.write({ kind: 'offset', groupId: group.id, topic, partition, committed: null })
}

/** Writes the tombstones of an empty group of any type, but not those of its offsets. */
export function deleteGroup(group: Group, decision: GroupDecisionBuilder): void {
  if (group.heartbeatGroup !== null) group.heartbeatGroup.delete(decision)
  else decision.write({ kind: 'group', groupId: group.id, record: null })
}

/** Writes a tombstone for every offset of the group. */
export function deleteAllOffsets(group: Group, decision: GroupDecisionBuilder): void {
  for (const { topic, partition } of group.offsets.partitions())
    deleteOffset(group, topic, partition, decision)
}

/**
 * Deletes the group's offsets for deleted topics. Stops when `decision`, the output of the current
 * coordinator command, has `eventsMax` events.
 */
export function deleteOffsetsOfTopics(
  group: Group,
  { topics, untilMs }: TopicsDeletedCommand,
  decision: GroupDecisionBuilder,
  eventsMax: number,
): void {
  const { offsets } = group
  // Either set of topics can be large, so iterate over the smaller one.
  const topicNames = topics.size > offsets.topicCount ? offsets.topics() : topics.keys()
  for (const name of topicNames) {
    if (!topics.has(name)) continue
    for (const { topic, partition } of offsets.partitionsOf(name)) {
      if (decision.events.length >= eventsMax) return
      // One tombstone removes both the committed offset and the pending ones.
      const storedOffsets = [...offsets.committedAndPending(topic, partition)]
      if (storedOffsets.every((committed) => belongsToDeletedTopic(topic, committed, topics, untilMs)))
        deleteOffset(group, topic, partition, decision)
    }
  }
}

/**
 * Deletes a group's expired offsets (KIP-211), and the group itself if nothing is left. Retention starts:
 *
 * - for an empty classic group, when the group became empty;
 * - for a topic that no member of an active group subscribes to, at the last commit;
 * - for standalone consumers and other empty groups, at the last commit;
 * - for a link's copy, not before the first check that finds the link gone. The link commits an offset only when it
 *   changes, and cannot copy it again while the source is down.
 *
 * An explicit expiry time in the commit takes precedence. Stops when the decision has `eventsMax` events.
 * Returns the number of offsets checked.
 */
export function expireOffsets(group: Group, decision: GroupDecisionBuilder, eventsMax: number): number {
  const { offsets } = group
  let checkedCount = 0
  let isFullyExpired = !offsets.hasPending
  const nowMs = decision.context.expiryMs?.() ?? decision.context.wallMs
  for (const [topic, partitions] of offsets.committed)
    for (const [partition, stored] of partitions) {
      if (decision.events.length >= eventsMax) return checkedCount
      checkedCount++
      const next = offsets.isPending(topic, partition)
        ? stored
        : afterRetention(group, topic, stored, decision, nowMs)
      if (next !== stored)
        decision.write({ kind: 'offset', groupId: group.id, topic, partition, committed: next })
      if (next !== null) isFullyExpired = false
    }
  const canExpire =
    group.type === 'classic'
      ? group.record !== null && group.pendingMembers.size === 0
      : group.type !== 'share'
  if (isFullyExpired && canExpire && group.reportedState === 'Empty') deleteGroup(group, decision)
  return checkedCount
}

/** Returns what a retention check leaves of an offset: the same object, a replacement, or null if it has expired. */
function afterRetention(
  group: Group,
  topic: string,
  stored: CommittedOffset,
  { config, context }: GroupDecisionBuilder,
  nowMs: number,
): CommittedOffset | null {
  if (stored.leaderEpoch !== COPIED_OFFSET_EPOCH)
    return isExpired(group, topic, stored, config, nowMs) ? null : stored
  if (config.hasLink?.(topic)) return stored
  return { ...stored, leaderEpoch: RELEASED_OFFSET_EPOCH, commitTimestampMs: context.wallMs }
}

function isExpired(
  group: Group,
  topic: string,
  committed: CommittedOffset,
  config: GroupConfig,
  nowMs: number,
): boolean {
  if (group.heartbeatGroup?.isSubscribedTo(topic)) return false
  let sinceMs = committed.commitTimestampMs
  if (group.protocolType !== null) {
    if (group.state === 'Empty') {
      if (group.stateTimestampMs !== -1) sinceMs = group.stateTimestampMs
    } else if (group.state !== 'Stable' || group.subscribedTopics === null || group.isSubscribedTo(topic))
      return false
  }
  // After a failback, the group has been empty since long before the link ended.
  if (committed.leaderEpoch === RELEASED_OFFSET_EPOCH)
    sinceMs = Math.max(sinceMs, committed.commitTimestampMs)
  if (committed.expireTimestampMs !== -1) return nowMs >= committed.expireTimestampMs
  return nowMs - sinceMs >= config.offsetsRetentionMs
}

/** Returns the reply that rejects all offsets of a commit. */
export function commitFailure({ offsets }: Pick<CommitCommand, 'offsets'>, error: ErrorName): CommitReply {
  return { kind: 'commit', error, errors: offsets.map(() => error) }
}
