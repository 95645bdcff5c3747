import type { Environment } from '../../../base/environment.ts'
import type { Mutable } from '../../../base/mutable.ts'
import { Turn } from '../../../base/turn.ts'
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/registry.ts'
import { deposedOf } from '../deposed-leaders.ts'
import { type UnknownEnds, waitMs, whenCommitted } from './committed-end.ts'
import { DEBUGGING_REPLICA_ID } from './read-replicas.ts'

type Request = RequestOf<'ListOffsets'>
type Asked = Request['topics'][number]['partitions'][number]
type Answered = Mutable<ResponseOf<'ListOffsets'>['topics'][number]['partitions'][number]>

/** The timestamps that stand for a place in the log, and the version that brought each. */
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6
const SINCE_VERSION: Readonly<Record<number, number>> = {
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
/** The wait for clients that don't say: as long as a disk may take that is not given up. */
const TIMEOUT_MS = 10_000

/**
 * ListOffsets: offsets by time, or by the negative timestamps that stand for a place (E13).
 *
 * - What depends on the end waits for what was appended before the question (`whenCommitted`).
 * - A new leader does not tell the end before it has committed something itself (E14).
 * - It is asked whether this broker still leads, so that no end is told that is behind what others have told.
 * - With replica ID -2, any replica responds at once from its own log, including records that are not committed.
 * - The earliest offset is returned only when a quorum has persisted it, so it never decreases.
 * - There is no remote storage: what asks for it finds nothing, as on a topic without it.
 *
 * Versions:
 * - 4: the answer has the leader epoch of the offset.
 * - 5: an end that is not known yet is OFFSET_NOT_AVAILABLE; before, LEADER_NOT_AVAILABLE.
 * - 7, 8, 9 and 11 bring a place each.
 * - 10: the client says how long it waits.
 */
export function listOffsetsHandler(
  registry: PartitionRegistry,
  environment: Environment,
): Handler<'ListOffsets'> {
  return async (request, context) => {
    const { apiVersion } = context
    const timeoutMs = apiVersion >= TIMEOUT_SINCE ? waitMs(request.timeoutMs) : TIMEOUT_MS
    const isDebugging = request.replicaId === DEBUGGING_REPLICA_ID
    const readToEnd = isDebugging ? [] : [...ledPartitions(registry, request, dependsOnEnd)]
    const readAtStart = isDebugging ? [] : [...ledPartitions(registry, request, isStart)]
    const unknown = await whenCommitted(readToEnd, timeoutMs)
    const deposed = await deposedOf([...readToEnd, ...readAtStart])
    const unknownStarts = await unknownStartsOf(readAtStart, timeoutMs)
    const turn = new Turn(environment)
    const topics: ResponseOf<'ListOffsets'>['topics'] = []
    for (const topic of request.topics) {
      const partitions: Answered[] = []
      const duplicates = repeated(topic.partitions)
      for (const asked of topic.partitions) {
        const answered = {
          partitionIndex: asked.partitionIndex,
          errorCode: 0,
          timestamp: -1,
          offset: -1,
          leaderEpoch: -1,
        }
        partitions.push(answered)
        const partition = registry.get(topic.name, asked.partitionIndex)
        if (duplicates.has(asked.partitionIndex)) answered.errorCode = ERROR_CODES.INVALID_REQUEST
        else if (asked.timestamp < 0 && !(apiVersion >= (SINCE_VERSION[asked.timestamp] ?? Infinity)))
          answered.errorCode = ERROR_CODES.UNSUPPORTED_VERSION
        else if (partition === undefined)
          answered.errorCode = registry.absence(topic.name, asked.partitionIndex)
        else if (deposed.has(partition)) answered.errorCode = ERROR_CODES.NOT_LEADER_OR_FOLLOWER
        else if (isStart(asked.timestamp) && unknownStarts.has(partition))
          answered.errorCode = unknownStarts.get(partition)!
        else await answer(partition, asked, request, unknown, answered)
        if (answered.errorCode === ERROR_CODES.OFFSET_NOT_AVAILABLE && apiVersion < NOT_AVAILABLE_SINCE)
          answered.errorCode = ERROR_CODES.LEADER_NOT_AVAILABLE
        if (apiVersion < LEADER_EPOCH_SINCE) answered.leaderEpoch = -1
        if (turn.isOver) await turn.next()
      }
      topics.push({ name: topic.name, partitions })
    }
    return { throttleTimeMs: 0, topics }
  }
}

/** The partitions that this broker leads and for which the request has a timestamp that `matches`. */
function* ledPartitions(
  registry: PartitionRegistry,
  { topics }: Request,
  matches: (timestamp: number) => boolean,
): Iterable<Partition> {
  for (const { name, partitions } of topics)
    for (const { partitionIndex, timestamp } of partitions) {
      const partition = registry.get(name, partitionIndex)
      if (partition?.replica.answersAsLeader && matches(timestamp)) yield partition
    }
}

/** Waits until a leader change cannot undo the log start offsets. Resolves to the error codes of those that failed. */
async function unknownStartsOf(
  partitions: readonly Partition[],
  timeoutMs: number,
): Promise<ReadonlyMap<Partition, number>> {
  const codes = await Promise.all(
    partitions.map(({ replica }) => replica.whenStartReplicated('quorum', timeoutMs)),
  )
  return new Map(
    partitions.flatMap((partition, index) => (codes[index] === 0 ? [] : [[partition, codes[index]!]])),
  )
}

function isStart(timestamp: number): boolean {
  return timestamp === EARLIEST || timestamp === EARLIEST_LOCAL
}

function dependsOnEnd(timestamp: number): boolean {
  return timestamp >= 0 || timestamp === LATEST || timestamp === MAX_TIMESTAMP
}

async function answer(
  partition: Partition,
  asked: Asked,
  { replicaId, isolationLevel }: Request,
  unknown: UnknownEnds,
  answered: Answered,
): Promise<void> {
  const { log, replica } = partition
  const isDebugging = replicaId === DEBUGGING_REPLICA_ID
  const epoch = asked.currentLeaderEpoch
  answered.errorCode = isDebugging ? replica.checkReader(epoch) : replica.checkLeader(epoch)
  if (answered.errorCode === 0 && dependsOnEnd(asked.timestamp))
    answered.errorCode = unknown.get(partition) ?? 0
  if (answered.errorCode !== 0) return
  const isolation = isolationLevel === READ_COMMITTED ? 'committed' : 'uncommitted'
  const end = isDebugging ? log.writtenEndOffset : replica.readEnd(isolation)
  switch (asked.timestamp) {
    case LATEST:
      if (!isDebugging && !replica.isSettled) {
        answered.errorCode = ERROR_CODES.OFFSET_NOT_AVAILABLE
        return
      }
      answered.offset = end
      answered.leaderEpoch = replica.leaderEpoch
      return
    case EARLIEST:
    case EARLIEST_LOCAL:
      answered.offset = partition.replica.reportedStartOffset
      answered.leaderEpoch = log.marks.termAt(log.startOffset)
      if (answered.offset < 0) answered.errorCode = ERROR_CODES.OFFSET_NOT_AVAILABLE
      return
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD:
      return
  }
  const finding =
    asked.timestamp === MAX_TIMESTAMP
      ? log.maxTimestampOffset(end)
      : log.offsetForTimestamp(asked.timestamp, end)
  const found = await finding.catch((error: unknown) => {
    answered.errorCode = partition.readFailed(error)
    return null
  })
  if (found === null) return
  answered.offset = found.offset
  answered.timestamp = found.timestamp
  answered.leaderEpoch = found.leaderEpoch
}

function repeated(partitions: readonly Asked[]): Set<number> {
  const seen = new Set<number>()
  const twice = new Set<number>()
  for (const { partitionIndex } of partitions) {
    if (seen.has(partitionIndex)) twice.add(partitionIndex)
    seen.add(partitionIndex)
  }
  return twice
}
