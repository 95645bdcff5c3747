import {
  defaultListOffsetsRequestTopicPartition,
  type ListOffsetsResponse,
} from '../../protocol/generated/produce-fetch.ts'
import { missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import {
  groupByTopic,
  type PartitionOffset,
  partitionKey,
  type StartPosition,
  type TopicPartition,
} from '../topic-partition.ts'

const LATEST = -1
const EARLIEST = -2
const REQUEST_TIMEOUT_MS = 30_000

/** Kafka's isolation level: 0 is read_uncommitted and 1 is read_committed. */
export type IsolationLevel = 0 | 1
export const READ_COMMITTED = 1
/** Kafka's `DEBUGGING_REPLICA_ID`, to which a broker shows the end of its log instead of the high watermark. */
export const READ_UNREPLICATED = -2
type Visibility = IsolationLevel | typeof READ_UNREPLICATED

/** A partition and a start position to resolve to an offset. */
interface StartOffsetQuery extends TopicPartition {
  readonly start: StartPosition
}

/**
 * Resolves start positions to offsets, keyed by `partitionKey`. A timestamp after the last record resolves to
 * the end offset. Queries the leaders in parallel and retries after leader changes.
 * @throws ClientError if a lookup fails
 */
export async function resolveOffsets(
  cluster: Cluster,
  queries: readonly StartOffsetQuery[],
  isolationLevel: Visibility = 0,
): Promise<Map<string, number>> {
  const shifted = queries.filter(({ start }) => shiftOf(start) !== 0)
  const offsets = await resolveShifted(cluster, shifted, isolationLevel)
  const lookups: TimestampQuery[] = []
  for (const { topic, partition, start } of queries) {
    if (shiftOf(start) !== 0) continue
    if (start.kind === 'offset') offsets.set(partitionKey(topic, partition), start.offset)
    else lookups.push({ topic, partition, timestamp: timestampOf(start) })
  }
  await queryLeaders(cluster, lookups, isolationLevel, offsets)
  const pastEnd = lookups.filter(({ topic, partition }) => offsets.get(partitionKey(topic, partition)) === -1)
  for (const { topic, partition } of pastEnd) offsets.delete(partitionKey(topic, partition))
  const endLookups = pastEnd.map((query) => ({ ...query, timestamp: LATEST }))
  await queryLeaders(cluster, endLookups, isolationLevel, offsets)
  // A record that arrived between the two lookups lies before that end, and would be skipped or deleted.
  const arrivals = new Map<string, number>()
  await queryLeaders(cluster, pastEnd, isolationLevel, arrivals)
  for (const [key, offset] of arrivals) if (offset >= 0) offsets.set(key, offset)
  return offsets
}

/** Resolves the same position in each of the partitions. See `resolveOffsets`. */
export function offsetsAt(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
  start: StartPosition,
  isolationLevel?: Visibility,
): Promise<Map<string, number>> {
  const queries = partitions.map(({ topic, partition }) => ({ topic, partition, start }))
  return resolveOffsets(cluster, queries, isolationLevel)
}

/** Resolves to the earliest and the latest offsets of partitions, each keyed by `partitionKey`. */
export function resolveOffsetRanges(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
  isolation?: Visibility,
) {
  const resolve = (start: StartPosition) => offsetsAt(cluster, partitions, start, isolation)
  return Promise.all([resolve({ kind: 'earliest' }), resolve({ kind: 'latest' })])
}

/** Returns the offsets at either end or at a Unix time that one broker can provide. Does not retry the other partitions. */
export async function listOffsetsOnBroker(
  cluster: Cluster,
  nodeId: number,
  partitions: readonly TopicPartition[],
  kind: 'earliest' | 'latest' | number,
): Promise<PartitionOffset[]> {
  const timestamp = typeof kind === 'number' ? kind : timestampOf({ kind })
  const queries = partitions.map(({ topic, partition }) => ({ topic, partition, timestamp }))
  const { topics } = await sendListOffsets(cluster, nodeId, queries, 0)
  return topics.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ errorCode }) => errorCode === 0)
      .map(({ partitionIndex, offset }) => ({ topic: name, partition: partitionIndex, offset })),
  )
}

function shiftOf(start: StartPosition): number {
  return start.kind === 'earliest' || start.kind === 'latest' ? (start.shift ?? 0) : 0
}

async function resolveShifted(
  cluster: Cluster,
  queries: readonly StartOffsetQuery[],
  isolationLevel: Visibility,
): Promise<Map<string, number>> {
  const offsets = new Map<string, number>()
  if (queries.length === 0) return offsets
  const [starts, ends] = await resolveOffsetRanges(cluster, queries, isolationLevel)
  for (const { topic, partition, start } of queries) {
    const key = partitionKey(topic, partition)
    const from = starts.get(key)!
    const end = ends.get(key)!
    const base = start.kind === 'earliest' ? from : end
    offsets.set(key, Math.min(end, Math.max(from, base + shiftOf(start))))
  }
  return offsets
}

interface TimestampQuery extends TopicPartition {
  readonly timestamp: number
}

function timestampOf(start: Exclude<StartPosition, { kind: 'offset' }>): number {
  if (start.kind === 'timestamp') return start.timestampMs
  return start.kind === 'earliest' ? EARLIEST : LATEST
}

async function queryLeaders(
  cluster: Cluster,
  queries: readonly TimestampQuery[],
  isolationLevel: Visibility,
  offsets: Map<string, number>,
): Promise<void> {
  let unresolved = queries
  const topics = new Set(queries.map(({ topic }) => topic))
  await cluster.withRetries({ topics }, async () => {
    const byNode = await cluster.groupByLeader(unresolved)
    const requests = [...byNode].map(async ([nodeId, list]) =>
      collectOffsets(await sendListOffsets(cluster, nodeId, list, isolationLevel), offsets),
    )
    const failed = (await Promise.allSettled(requests)).find((result) => result.status === 'rejected')
    unresolved = unresolved.filter(({ topic, partition }) => !offsets.has(partitionKey(topic, partition)))
    if (failed !== undefined) throw failed.reason
    if (unresolved.length > 0)
      throw missingEntryError(`${unresolved[0]!.topic} [${unresolved[0]!.partition}]`)
  })
}

function sendListOffsets(
  cluster: Cluster,
  nodeId: number,
  queries: readonly TimestampQuery[],
  isolationLevel: Visibility,
): Promise<ListOffsetsResponse> {
  return cluster.sendToNode(nodeId, 'ListOffsets', {
    replicaId: isolationLevel === READ_UNREPLICATED ? READ_UNREPLICATED : -1,
    isolationLevel: Math.max(0, isolationLevel),
    timeoutMs: REQUEST_TIMEOUT_MS,
    topics: [...groupByTopic(queries)].map(([name, list]) => ({
      name,
      partitions: list.map(({ partition, timestamp }) => ({
        ...defaultListOffsetsRequestTopicPartition(),
        partitionIndex: partition,
        timestamp,
      })),
    })),
  })
}

function collectOffsets(response: ListOffsetsResponse, offsets: Map<string, number>): void {
  for (const { name, partitions } of response.topics)
    for (const { partitionIndex, errorCode, offset } of partitions)
      if (errorCode === 0) offsets.set(partitionKey(name, partitionIndex), offset)
  for (const { name, partitions } of response.topics)
    for (const { partitionIndex, errorCode } of partitions)
      throwOnError(errorCode, `look up an offset of ${name} [${partitionIndex}]`)
}
