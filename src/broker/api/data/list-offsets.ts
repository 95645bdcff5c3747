import { findDuplicates } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Mutable } from '../../../base/mutable.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/partition-registry.ts'
import { type CommitWaitErrors, clampCommitWaitMs, waitForCommit } from '../../partition/wait-for-commit.ts'
import { findDeposedLeaders } from '../stale-leader-check.ts'
import { DEBUGGING_REPLICA_ID } from './replica-selector.ts'

type Request = RequestOf<'ListOffsets'>
type RequestedPartition = Request['topics'][number]['partitions'][number]
type PartitionResult = Mutable<ResponseOf<'ListOffsets'>['topics'][number]['partitions'][number]>

/**
 * The special ListOffsets timestamp for the latest offset. The following negative timestamps select other log
 * positions.
 */
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6
/** The first ListOffsets version that supports each special timestamp. */
const TIMESTAMP_SUPPORTED_SINCE: Readonly<Record<number, number>> = {
  [LATEST]: 0,
  [EARLIEST]: 0,
  [MAX_TIMESTAMP]: 7,
  [EARLIEST_LOCAL]: 8,
  [LATEST_TIERED]: 9,
  [EARLIEST_PENDING_UPLOAD]: 11,
}

const READ_COMMITTED = 1
const LEADER_EPOCH_SINCE = 4
const NOT_AVAILABLE_SINCE = 5
const TIMEOUT_SINCE = 10
/**
 * The timeout for request versions without a timeout field. It matches how long a disk may stall before it
 * counts as failed.
 */
const DEFAULT_TIMEOUT_MS = 10_000

/**
 * Handles ListOffsets: looks up offsets by timestamp, or by a special negative timestamp such as earliest or
 * latest (E13).
 *
 * - A lookup that depends on the log end waits for records appended before the request to commit
 *   (`waitForCommit`).
 * - A new leader returns the latest offset only after it has committed an entry in its own term (E14).
 * - Leadership is confirmed with a quorum, so the latest offset is never lower than one that another broker
 *   has returned.
 * - With replica ID -2, any replica responds immediately from its own log, including uncommitted records.
 * - The earliest offset is returned only when a quorum has persisted it, so it never decreases.
 * - On a tiered topic, the earliest offset and timestamps cover the archive too (KIP-405, KIP-1005, KIP-1023).
 *
 * Versions:
 * - 4: the response includes the offset's leader epoch.
 * - 5: an offset that is not known yet yields OFFSET_NOT_AVAILABLE instead of LEADER_NOT_AVAILABLE.
 * - 7, 8, 9 and 11: each adds a special timestamp.
 * - 10: the request has a timeout.
 */
export function listOffsetsHandler(
  registry: PartitionRegistry,
  environment: Environment,
): Handler<'ListOffsets'> {
  return async (request, { apiVersion }) => {
    const quorumErrors = await waitForQuorums(registry, request, apiVersion)
    const timeSlice = new TimeSlice(environment)
    const topics: ResponseOf<'ListOffsets'>['topics'] = []
    for (const topic of request.topics) {
      const partitions: PartitionResult[] = []
      const duplicates = findDuplicates(topic.partitions.map(({ partitionIndex }) => partitionIndex))
      for (const requested of topic.partitions) {
        const { partitionIndex, timestamp } = requested
        const result = { partitionIndex, errorCode: 0, timestamp: -1, offset: -1, leaderEpoch: -1 }
        partitions.push(result)
        const partition = registry.get(topic.name, partitionIndex)
        if (duplicates.has(partitionIndex)) result.errorCode = ERROR_CODES.INVALID_REQUEST
        else if (!isSupported(timestamp, apiVersion)) result.errorCode = ERROR_CODES.UNSUPPORTED_VERSION
        else if (partition === undefined)
          result.errorCode = registry.missingPartitionError(topic.name, partitionIndex)
        else await resolveOffset(partition, requested, request, quorumErrors, result)
        adaptToVersion(result, apiVersion)
        if (timeSlice.isExpired) await timeSlice.next()
      }
      topics.push({ name: topic.name, partitions })
    }
    return { throttleTimeMs: 0, topics }
  }
}

function isSupported(timestamp: number, apiVersion: number): boolean {
  return timestamp >= 0 || apiVersion >= (TIMESTAMP_SUPPORTED_SINCE[timestamp] ?? Infinity)
}

/** Replaces the values in `result` that an older version does not have. */
function adaptToVersion(result: PartitionResult, apiVersion: number): void {
  if (result.errorCode === ERROR_CODES.OFFSET_NOT_AVAILABLE && apiVersion < NOT_AVAILABLE_SINCE)
    result.errorCode = ERROR_CODES.LEADER_NOT_AVAILABLE
  if (apiVersion < LEADER_EPOCH_SINCE) result.leaderEpoch = -1
}

/** The partitions of a request whose log end, leadership or log start offset no quorum has confirmed. */
interface QuorumErrors {
  readonly commitErrors: CommitWaitErrors
  readonly deposed: ReadonlySet<Partition>
  readonly startOffsetErrors: ReadonlyMap<Partition, number>
}

/** Waits until a leader change cannot undo the offsets that the request looks up, or until the request times out. */
async function waitForQuorums(
  registry: PartitionRegistry,
  request: Request,
  apiVersion: number,
): Promise<QuorumErrors> {
  const timeoutMs = apiVersion >= TIMEOUT_SINCE ? clampCommitWaitMs(request.timeoutMs) : DEFAULT_TIMEOUT_MS
  const isDebugging = request.replicaId === DEBUGGING_REPLICA_ID
  const endLookups = isDebugging ? [] : [...leaderPartitions(registry, request, dependsOnEnd)]
  const startLookups = isDebugging ? [] : [...leaderPartitions(registry, request, isEarliest)]
  const commitErrors = await waitForCommit(endLookups, timeoutMs)
  const deposed = await findDeposedLeaders([...endLookups, ...startLookups])
  const startOffsetErrors = await waitForStartOffsets(startLookups, timeoutMs)
  return { commitErrors, deposed, startOffsetErrors }
}

/**
 * Yields the requested partitions that this broker leads and whose requested timestamp satisfies `matches`.
 */
function* leaderPartitions(
  registry: PartitionRegistry,
  { topics }: Request,
  matches: (timestamp: number) => boolean,
): Iterable<Partition> {
  for (const { name, partitions } of topics)
    for (const { partitionIndex, timestamp } of partitions) {
      const partition = registry.get(name, partitionIndex)
      if (partition?.replica.isLeaderForClients && matches(timestamp)) yield partition
    }
}

/**
 * Waits until a leader change cannot undo the log start offsets. Resolves to the error codes of the
 * partitions that failed.
 */
async function waitForStartOffsets(
  partitions: readonly Partition[],
  timeoutMs: number,
): Promise<ReadonlyMap<Partition, number>> {
  const codes = await Promise.all(
    partitions.map((partition) => partition.whenStartReplicated('quorum', timeoutMs)),
  )
  return new Map(
    partitions.flatMap((partition, index) => (codes[index] === 0 ? [] : [[partition, codes[index]!]])),
  )
}

function isEarliest(timestamp: number): boolean {
  return timestamp === EARLIEST || timestamp === EARLIEST_LOCAL
}

function dependsOnEnd(timestamp: number): boolean {
  return timestamp >= 0 || timestamp === LATEST || timestamp === MAX_TIMESTAMP
}

/** Returns the error code if this replica must not serve a lookup, otherwise 0. */
function checkReplica(
  partition: Partition,
  { timestamp, currentLeaderEpoch: epoch }: RequestedPartition,
  isDebugging: boolean,
  { commitErrors, deposed, startOffsetErrors }: QuorumErrors,
): number {
  if (deposed.has(partition)) return ERROR_CODES.NOT_LEADER_OR_FOLLOWER
  if (isEarliest(timestamp) && startOffsetErrors.has(partition)) return startOffsetErrors.get(partition)!
  const errorCode = isDebugging ? partition.replica.checkReader(epoch) : partition.replica.checkLeader(epoch)
  if (errorCode !== 0) return errorCode
  return dependsOnEnd(timestamp) ? (commitErrors.get(partition) ?? 0) : 0
}

async function resolveOffset(
  partition: Partition,
  requested: RequestedPartition,
  { replicaId, isolationLevel }: Request,
  quorumErrors: QuorumErrors,
  result: PartitionResult,
): Promise<void> {
  const { log, replica } = partition
  const isDebugging = replicaId === DEBUGGING_REPLICA_ID
  result.errorCode = checkReplica(partition, requested, isDebugging, quorumErrors)
  if (result.errorCode !== 0) return
  const isolation = isolationLevel === READ_COMMITTED ? 'committed' : 'uncommitted'
  const end = isDebugging ? log.writtenEndOffset : replica.readEnd(isolation)
  switch (requested.timestamp) {
    case LATEST:
      if (!isDebugging && !replica.isHighWatermarkCurrent) {
        result.errorCode = ERROR_CODES.OFFSET_NOT_AVAILABLE
        return
      }
      result.offset = end
      result.leaderEpoch = replica.leaderEpoch
      return
    case EARLIEST:
    case EARLIEST_LOCAL:
      if (partition.archive?.startOffset === null) await partition.archive.confirmMetadata()
      result.offset = (requested.timestamp === EARLIEST ? partition : replica).reportedStartOffset
      result.leaderEpoch = leaderEpochAt(partition, result.offset)
      if (result.offset < 0) result.errorCode = ERROR_CODES.OFFSET_NOT_AVAILABLE
      return
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD:
      return resolveTieredOffset(partition, requested.timestamp, result)
  }
  const lookup =
    requested.timestamp === MAX_TIMESTAMP
      ? partition.maxTimestampOffset(end)
      : partition.offsetForTimestamp(requested.timestamp, end)
  const found = await lookup.catch((error: unknown) => {
    result.errorCode = partition.reportReadError(error)
    return null
  })
  if (found === null) return
  result.offset = found.offset
  result.timestamp = found.timestamp
  result.leaderEpoch = found.leaderEpoch
}

/**
 * Looks up the last archived offset, or the next one to upload. Finds nothing if the topic is not tiered. As in Kafka,
 * the former can be deleted and then has no epoch, and a partition without records lacks the latter.
 */
async function resolveTieredOffset(
  partition: Partition,
  timestamp: number,
  result: PartitionResult,
): Promise<void> {
  if (partition.config.archiveEpoch === null) return
  const endOffset = (await partition.archive?.endOffset()) ?? null
  const { startOffset, log } = partition
  if (endOffset === null) result.errorCode = ERROR_CODES.KAFKA_STORAGE_ERROR
  else if (timestamp === LATEST_TIERED) result.offset = endOffset - 1
  else if (startOffset < log.endOffset) result.offset = Math.max(endOffset, startOffset)
  if (result.offset >= startOffset) result.leaderEpoch = leaderEpochAt(partition, result.offset)
}

/** Returns the leader epoch of the record at an offset (KIP-320), or -1 if that is unknown. */
function leaderEpochAt(partition: Partition, offset: number): number {
  const { log, archive, config } = partition
  if (partition.isLocal(offset) || config.archiveEpoch === null) return log.marks.termAt(offset)
  return archive?.epochs.findLast(({ startOffset }) => startOffset <= offset)?.epoch ?? -1
}
