import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../protocol/api.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopic,
  defaultFetchRequestTopicPartition,
} from '../../protocol/generated/produce-fetch.ts'
import { missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ConnectionChannel } from '../connection/broker-pool.ts'
import type { Connection, RequestOptions } from '../connection/connection.ts'
import { groupByTopic, partitionKey, type TopicPartition } from '../topic-partition.ts'
import type { FetchedBytes } from './fetched-records.ts'
import type { IsolationLevel } from './offset-lookup.ts'

/** A partition and the offset to fetch from. */
export interface FetchEntry extends TopicPartition {
  readonly topicId: Uuid
  readonly offset: number
  /** If set, a leader in another epoch rejects the fetch. */
  readonly leaderEpoch?: number
}

/** The size limits, maximum wait and isolation level of a Fetch request. */
export interface FetchLimits {
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly maxBytes: number
  readonly partitionBytesMax: number
  readonly isolationLevel: IsolationLevel
}

/** The result for one partition in a Fetch response. */
export interface FetchOutcome extends FetchedBytes {
  readonly errorCode: number
  readonly highWatermark: number
  readonly lastStableOffset: number
  readonly logStartOffset: number
}

/**
 * The last Fetch version that identifies topics by name. Later versions need topic IDs, which old brokers do
 * not provide.
 */
const FETCH_BY_NAME_VERSION_MAX = 12

const NO_BYTES = Buffer.alloc(0)

/** The destination of a fetch: an open connection, or a broker of a cluster. */
type FetchDestination =
  | Connection
  | { readonly cluster: Cluster; readonly nodeId: number; readonly channel?: ConnectionChannel }

interface FetchOptions extends Pick<RequestOptions, 'timeoutMs' | 'bufferPool'> {
  /** Identifies a reader that is not a consumer, such as a backup. */
  readonly replicaId?: number
}

/** Returns the limits of a fetch that does not wait. Its first batch can exceed `maxBytes` (KIP-74). */
export function withoutWait(maxBytes: number, isolationLevel: IsolationLevel): FetchLimits {
  return { maxWaitMs: 0, minBytes: 0, maxBytes, partitionBytesMax: maxBytes, isolationLevel }
}

/**
 * Sends one Fetch request, and returns the outcomes by `partitionKey`. A throttled response can omit partitions.
 * @throws ClientError if the whole request fails. The caller checks the error code of each outcome.
 */
export async function fetchPartitions(
  to: FetchDestination,
  entries: readonly FetchEntry[],
  limits: FetchLimits,
  { replicaId = -1, ...rest }: FetchOptions = {},
): Promise<{ readonly outcomes: Map<string, FetchOutcome>; readonly isThrottled: boolean }> {
  const request = { ...fetchRequest(entries, limits), replicaState: { replicaId, replicaEpoch: -1 } }
  const options = { ...rest, versionMax: fetchVersionMax(entries) }
  const response = await ('cluster' in to
    ? to.cluster.sendToNode(to.nodeId, 'Fetch', request, { ...options, channel: to.channel ?? 'main' })
    : to.request('Fetch', request, options))
  throwOnError(response.errorCode, 'fetch')
  const outcomes = fetchOutcomes(entries, response, limits.isolationLevel)
  return { outcomes, isThrottled: response.throttleTimeMs > 0 }
}

/** Fetches one partition from its leader, and retries after a leader change. @throws ClientError */
export function fetchPartition(
  cluster: Cluster,
  { topic, partition }: TopicPartition,
  offset: number,
  limits: FetchLimits,
  channel: ConnectionChannel = 'main',
): Promise<FetchOutcome> {
  const entries = [{ topic, partition, offset, topicId: ZERO_UUID }]
  return cluster.withRetries({ topics: [topic] }, async () => {
    const nodeId = await cluster.leader(topic, partition)
    const { outcomes } = await fetchPartitions({ cluster, nodeId, channel }, entries, limits)
    const outcome = outcomes.get(partitionKey(topic, partition))
    if (outcome === undefined) throw missingEntryError(`${topic} [${partition}]`)
    throwOnError(outcome.errorCode, `read ${topic} [${partition}]`)
    return outcome
  })
}

/** Returns the highest usable Fetch version, which is capped if any entry has no topic ID. */
function fetchVersionMax(entries: readonly FetchEntry[]): number {
  return entries.some(({ topicId }) => topicId === ZERO_UUID)
    ? FETCH_BY_NAME_VERSION_MAX
    : Number.POSITIVE_INFINITY
}

/** Builds a full Fetch request that lists every partition. Fetch sessions (KIP-227) are not used. */
export function fetchRequest(
  entries: readonly FetchEntry[],
  limits: FetchLimits,
): OutgoingRequestOf<'Fetch'> {
  return {
    ...defaultFetchRequest(),
    maxWaitMs: limits.maxWaitMs,
    minBytes: limits.minBytes,
    maxBytes: limits.maxBytes,
    isolationLevel: limits.isolationLevel,
    topics: [...groupByTopic(entries)].map(([topic, list]) => ({
      ...defaultFetchRequestTopic(),
      topic,
      topicId: list[0]!.topicId,
      partitions: list.map(({ partition, offset, leaderEpoch = -1 }) => ({
        ...defaultFetchRequestTopicPartition(),
        partition,
        currentLeaderEpoch: leaderEpoch,
        fetchOffset: offset,
        partitionMaxBytes: limits.partitionBytesMax,
      })),
    })),
  }
}

/** Returns the partition results of a Fetch response, keyed by `partitionKey`. */
export function fetchOutcomes(
  entries: readonly FetchEntry[],
  result: IncomingResponseOf<'Fetch'>,
  isolationLevel: IsolationLevel,
): Map<string, FetchOutcome> {
  const names = new Map(entries.map(({ topic, topicId }) => [topicId, topic]))
  const outcomes = new Map<string, FetchOutcome>()
  for (const response of result.responses) {
    const topic = response.topic !== '' ? response.topic : names.get(response.topicId)
    if (topic === undefined) continue
    for (const entry of response.partitions)
      outcomes.set(partitionKey(topic, entry.partitionIndex), {
        topic,
        partition: entry.partitionIndex,
        errorCode: entry.errorCode,
        highWatermark: entry.highWatermark,
        lastStableOffset: entry.lastStableOffset,
        logStartOffset: entry.logStartOffset,
        bytes: entry.records ?? NO_BYTES,
        aborted: isolationLevel === 1 ? (entry.abortedTransactions ?? []) : null,
      })
  }
  return outcomes
}
