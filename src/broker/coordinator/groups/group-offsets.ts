import type { Now } from '../../../machine/machine.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { isOfCurrentTopic, isOfDeletedTopic } from './deleted-topics.ts'
import type { Group } from './group.ts'
import type { GroupConfig } from './group-config.ts'
import { refusedGrowth } from './group-memory.ts'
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
  TopicsDeletedCommand,
  TransactionalCommitCommand,
} from './group-types.ts'
import type { Outcome } from './outcome.ts'
import { extendSession } from './rebalance.ts'

/** OffsetCommit. The group is there: made for this command if it named no generation. */
export function commit(
  group: Group,
  command: CommitCommand,
  config: GroupConfig,
  now: Now,
  out: Outcome,
): CommitReply {
  const error = refusedCommit(group, command)
  if (error !== 'NONE') return { kind: 'commit', error, errors: command.offsets.map(() => error) }
  const member = group.members.get(command.memberId)
  if (member !== undefined) extendSession(group, member, now, out)
  const expireTimestampMs = command.retentionMs < 0 ? -1 : now.wallMs + command.retentionMs
  return writeOffsets(group, command.offsets, expireTimestampMs, config, now, out)
}

/** A committer outside any generation is heard while the group has no members; a member, in its own generation. */
function refusedCommit(group: Group, command: CommitCommand): ErrorName {
  const { generation, memberId, instanceId } = command
  if (generation < 0 && group.state === 'Empty') return 'NONE'
  if (generation < 0 && memberId === '' && instanceId === null) return 'UNKNOWN_MEMBER_ID'
  const error = group.checkMember(memberId, instanceId)
  if (error !== 'NONE') return error
  if (generation !== group.generation) return 'ILLEGAL_GENERATION'
  return group.state === 'CompletingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
}

/** TxnOffsetCommit. Old producers name neither member nor generation and are heard in any state (KIP-447). */
export function commitInTransaction(
  group: Group,
  command: TransactionalCommitCommand,
  config: GroupConfig,
  now: Now,
  out: Outcome,
): CommitReply {
  const { generation, memberId, instanceId } = command
  const isMember = generation >= 0 || memberId !== '' || instanceId !== null
  let error: ErrorName = 'NONE'
  if (isMember && !(generation < 0 && group.state === 'Empty')) {
    error = group.checkMember(memberId, instanceId)
    if (error === 'NONE' && generation !== group.generation) error = 'ILLEGAL_GENERATION'
  }
  if (error !== 'NONE') return { kind: 'commit', error, errors: command.offsets.map(() => error) }
  out.producer = { id: command.producerId, epoch: command.producerEpoch }
  return writeOffsets(group, command.offsets, -1, config, now, out)
}

/**
 * The record that holds an expiry has no field for the leader epoch, so the epoch is not kept then. What would
 * take more memory than the group, or all groups, may have is refused; what takes the place of a commit of the same size
 * never is.
 */
function writeOffsets(
  group: Group,
  offsets: readonly OffsetToCommit[],
  expireTimestampMs: number,
  config: GroupConfig,
  now: Now,
  out: Outcome,
): CommitReply {
  const hasExpiry = expireTimestampMs !== -1
  const isInTransaction = out.producer !== null
  let growthBytes = 0
  const errors = offsets.map((one): ErrorName => {
    if (one.metadata.length > config.offsetMetadataLengthMax) return 'OFFSET_METADATA_TOO_LARGE'
    const moreBytes = group.offsets.growthBy(one.topic, one.partition, one.metadata, isInTransaction)
    if (moreBytes > 0) {
      const { kept } = group.offsets
      const error = refusedGrowth(kept, growthBytes + moreBytes, 'INVALID_COMMIT_OFFSET_SIZE')
      if (error !== 'NONE') return error
      growthBytes += moreBytes
    }
    out.write({
      kind: 'offset',
      groupId: group.id,
      topic: one.topic,
      partition: one.partition,
      committed: {
        offset: one.offset,
        leaderEpoch: hasExpiry ? -1 : one.leaderEpoch,
        metadata: one.metadata,
        commitTimestampMs: now.wallMs,
        expireTimestampMs,
        topicId: one.topicId,
      },
    })
    return 'NONE'
  })
  return { kind: 'commit', error: 'NONE', errors }
}

/** OffsetFetch. A group that is not there has committed nothing, which is no error. */
export function fetchOffsets(group: Group | undefined, command: FetchOffsetsCommand): FetchOffsetsReply {
  const topics = command.topics ?? committedPartitions(group, command)
  return {
    kind: 'fetch-offsets',
    topics: topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map((partition) => fetchOffset(group, topic, partition, command)),
    })),
  }
}

function committedPartitions(
  group: Group | undefined,
  command: FetchOffsetsCommand,
): readonly { readonly topic: string; readonly partitions: readonly number[] }[] {
  const byTopic = new Map<string, number[]>()
  for (const { topic, partition } of group?.offsets.partitions() ?? []) {
    const isUnstable = command.requireStable && group!.offsets.isUndecided(topic, partition)
    if (!isUnstable && visibleOffset(group, topic, partition, command) === undefined) continue
    const partitions = byTopic.get(topic)
    if (partitions === undefined) byTopic.set(topic, [partition])
    else partitions.push(partition)
  }
  return [...byTopic].map(([topic, partitions]) => ({ topic, partitions }))
}

function fetchOffset(
  group: Group | undefined,
  topic: string,
  partition: number,
  command: FetchOffsetsCommand,
): FetchedOffset {
  if (command.requireStable && group?.offsets.isUndecided(topic, partition))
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
  return isOfCurrentTopic(topic, stored, topicIdOf) ? stored : undefined
}

/** OffsetDelete: of topics that no live consumer of the group reads (KIP-496). */
export function deleteOffsets(
  group: Group | undefined,
  command: DeleteOffsetsCommand,
  out: Outcome,
): DeleteOffsetsReply {
  if (command.groupId === '') return { kind: 'delete-offsets', error: 'INVALID_GROUP_ID', topics: [] }
  if (group === undefined) return { kind: 'delete-offsets', error: 'GROUP_ID_NOT_FOUND', topics: [] }
  if (group.state !== 'Empty' && !group.isOfConsumers)
    return { kind: 'delete-offsets', error: 'NON_EMPTY_GROUP', topics: [] }
  const topics = command.topics.map(({ topic, partitions }) => {
    const error: ErrorName = group.isSubscribedTo(topic) ? 'GROUP_SUBSCRIBED_TO_TOPIC' : 'NONE'
    return {
      topic,
      partitions: partitions.map((partition) => {
        if (error === 'NONE') deleteOffset(group, topic, partition, out)
        return { partition, error }
      }),
    }
  })
  return { kind: 'delete-offsets', error: 'NONE', topics }
}

function deleteOffset(group: Group, topic: string, partition: number, out: Outcome): void {
  if (group.offsets.get(topic, partition) === undefined && !group.offsets.isUndecided(topic, partition))
    return
  out.write({ kind: 'offset', groupId: group.id, topic, partition, committed: null })
}

/** Deletes all that the group has committed. */
export function deleteAllOffsets(group: Group, out: Outcome): void {
  for (const { topic, partition } of group.offsets.partitions()) deleteOffset(group, topic, partition, out)
}

/** Deletes what the group has committed in topics that are gone; no more than until there are `eventsMax` events. */
export function deleteOffsetsOf(
  group: Group,
  { topics, untilMs }: TopicsDeletedCommand,
  out: Outcome,
  eventsMax: number,
): void {
  const { offsets } = group
  // There may be many topics of either kind.
  const named = topics.size > offsets.topicCount ? offsets.topics() : topics.keys()
  for (const name of named) {
    if (!topics.has(name)) continue
    for (const { topic, partition } of offsets.partitionsOf(name)) {
      if (out.events.length >= eventsMax) return
      // One tombstone removes all of them.
      const all = [...offsets.allAt(topic, partition)]
      if (all.every((committed) => isOfDeletedTopic(topic, committed, topics, untilMs)))
        deleteOffset(group, topic, partition, out)
    }
  }
}

/**
 * Expires committed offsets that have outlived their retention (KIP-211): from the day on which the group became empty;
 * while it has consumers, topics that none of them reads, from their last commit; where no group management was ever
 * used, from the last commit. A commit that named its own retention goes by that. Then the group itself, if empty of all.
 * Stops as soon as there are `eventsMax` events. Returns how many offsets it has looked at.
 */
export function expireOffsets(
  group: Group,
  config: GroupConfig,
  now: Now,
  out: Outcome,
  eventsMax: number,
): number {
  const { offsets } = group
  let count = 0
  let isEmptied = !offsets.hasUndecided
  const nowMs = now.expiryMs?.() ?? now.wallMs
  for (const [topic, partitions] of offsets.committed)
    for (const [partition, stored] of partitions) {
      if (out.events.length >= eventsMax) return count
      count++
      if (isExpired(group, topic, stored, config, nowMs) && !offsets.isUndecided(topic, partition))
        out.write({ kind: 'offset', groupId: group.id, topic, partition, committed: null })
      else isEmptied = false
    }
  if (isEmptied && group.record !== null && group.state === 'Empty' && group.pendingMembers.size === 0)
    out.write({ kind: 'group', groupId: group.id, record: null })
  return count
}

function isExpired(
  group: Group,
  topic: string,
  committed: CommittedOffset,
  config: GroupConfig,
  nowMs: number,
): boolean {
  let sinceMs = committed.commitTimestampMs
  if (group.protocolType !== null) {
    if (group.state === 'Empty') {
      if (group.stateTimestampMs !== -1) sinceMs = group.stateTimestampMs
    } else if (group.state !== 'Stable' || group.subscribedTopics === null || group.isSubscribedTo(topic))
      return false
  }
  if (committed.expireTimestampMs !== -1) return nowMs >= committed.expireTimestampMs
  return nowMs - sinceMs >= config.offsetsRetentionMs
}
