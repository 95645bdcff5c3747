import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { TopicConfig } from '../../options/topic-config.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/partition-registry.ts'
import { NO_EPOCH } from '../../partition/replica.ts'
import { clampCommitWaitMs, waitForCommit } from '../../partition/wait-for-commit.ts'
import { findDeposedLeaders } from '../stale-leader-check.ts'

type PartitionResult = ResponseOf<'DeleteRecords'>['topics'][number]['partitions'][number]

/** The offset with which a DeleteRecords request deletes all records up to the high watermark. */
const HIGH_WATERMARK = -1
const NO_WATERMARK = -1
/**
 * The maximum wait for in-sync followers beyond the quorum to get the new log start offset. They serve
 * consumers too (KIP-392).
 */
const FOLLOWER_WAIT_MS = 500

/**
 * Handles DeleteRecords, which advances log start offsets (H1).
 *
 * - Success means that a quorum has persisted the new start offset (ADR 37). Earlier records are then
 *   unreadable, and their segments are deleted later.
 * - Every requested partition gets a result (C14). For a duplicate partition, the last offset wins.
 * - Records appended before the request are included. The handler waits for them to commit, or returns
 *   REQUEST_TIMED_OUT.
 */
export function deleteRecordsHandler(
  registry: PartitionRegistry,
  environment: Environment,
): Handler<'DeleteRecords'> {
  return async (request) => {
    const offsetsByTopic = new Map<string, Map<number, number>>()
    for (const { name, partitions } of request.topics) {
      const offsets = offsetsByTopic.get(name) ?? new Map<number, number>()
      for (const { partitionIndex, offset } of partitions) offsets.set(partitionIndex, offset)
      if (offsets.size > 0) offsetsByTopic.set(name, offsets)
    }
    const timeoutMs = clampCommitWaitMs(request.timeoutMs)
    const deletions: Promise<unknown>[] = []
    const timeSlice = new TimeSlice(environment)
    const topics: ResponseOf<'DeleteRecords'>['topics'] = []
    for (const [name, offsets] of offsetsByTopic) {
      const partitions: PartitionResult[] = []
      topics.push({ name, partitions })
      for (const [index, offset] of offsets) {
        const result = errorResult(index, ERROR_CODES.REQUEST_TIMED_OUT)
        partitions.push(result)
        const deletion = deleteBefore(registry, name, index, offset, timeoutMs)
        deletions.push(deletion.then((outcome) => Object.assign(result, outcome)))
        if (timeSlice.isExpired) await timeSlice.next()
      }
    }
    await withTimeout(environment, timeoutMs, Promise.all(deletions), null)
    return { throttleTimeMs: 0, topics }
  }
}

async function deleteBefore(
  registry: PartitionRegistry,
  topic: string,
  partitionIndex: number,
  requestedOffset: number,
  timeoutMs: number,
): Promise<PartitionResult> {
  const partition = registry.get(topic, partitionIndex)
  if (registry.isInternal(topic)) return errorResult(partitionIndex, ERROR_CODES.INVALID_TOPIC_EXCEPTION)
  if (partition === undefined)
    return errorResult(partitionIndex, registry.missingPartitionError(topic, partitionIndex))
  const validationCode = validateDeletion(partition, requestedOffset)
  if (
    validationCode === ERROR_CODES.OFFSET_OUT_OF_RANGE &&
    (await findDeposedLeaders([partition])).has(partition)
  )
    return errorResult(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  if (validationCode !== 0) return errorResult(partitionIndex, validationCode)
  const isStillLeader = partition.replica.watchLeadership()
  if (requestedOffset === HIGH_WATERMARK || requestedOffset > partition.replica.highWatermark) {
    const commitErrors = await waitForCommit([partition], timeoutMs)
    const errorCode = commitErrors.get(partition) ?? validateDeletion(partition, requestedOffset)
    if (errorCode !== 0) return errorResult(partitionIndex, errorCode)
    // Records blocked by a full disk remain above the high watermark. They are unreadable, but may still be
    // written.
    if (requestedOffset > partition.replica.highWatermark)
      return errorResult(partitionIndex, ERROR_CODES.OFFSET_OUT_OF_RANGE)
  }
  const offset = requestedOffset === HIGH_WATERMARK ? partition.replica.highWatermark : requestedOffset
  if (!(await registry.beforeDeleteRecords(partition, offset)))
    return errorResult(partitionIndex, ERROR_CODES.REQUEST_TIMED_OUT)
  // If another broker has led meanwhile, this log may have been reset and the offset was not validated
  // against it.
  if (!isStillLeader()) return errorResult(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  if (partition.isWriteFenced()) return errorResult(partitionIndex, ERROR_CODES.POLICY_VIOLATION)
  try {
    await partition.deleteBefore(offset)
  } catch {
    return errorResult(partitionIndex, ERROR_CODES.KAFKA_STORAGE_ERROR)
  }
  const { replica, startOffset: lowWatermark } = partition
  // Sends the heartbeat that carries the new start now, instead of at the next interval.
  void replica.confirmLeadership()
  const [errorCode] = await Promise.all([
    partition.whenStartReplicated('quorum', timeoutMs),
    partition.whenStartReplicated('in-sync', FOLLOWER_WAIT_MS),
  ])
  return errorCode === 0
    ? { partitionIndex, lowWatermark, errorCode }
    : errorResult(partitionIndex, errorCode)
}

function errorResult(partitionIndex: number, errorCode: number): PartitionResult {
  return { partitionIndex, lowWatermark: NO_WATERMARK, errorCode }
}

function validateDeletion(partition: Partition, offset: number): number {
  const leaderErrorCode = partition.replica.checkLeader(NO_EPOCH)
  if (leaderErrorCode !== 0) return leaderErrorCode
  if (isCompactOnly(partition.config) || partition.isWriteFenced()) return ERROR_CODES.POLICY_VIOLATION
  if (partition.config.mirror !== null || partition.isMirroring) return ERROR_CODES.POLICY_VIOLATION
  if (offset < HIGH_WATERMARK || offset > partition.log.endOffset) return ERROR_CODES.OFFSET_OUT_OF_RANGE
  return partition.log.appendRejection() === 'failed' ? ERROR_CODES.KAFKA_STORAGE_ERROR : 0
}

/**
 * Returns whether cleanup.policy is `compact` without `delete`. A topic with an empty policy still allows
 * DeleteRecords.
 */
function isCompactOnly({ isCompacted, hasDeletePolicy }: TopicConfig): boolean {
  return isCompacted && !hasDeletePolicy
}
