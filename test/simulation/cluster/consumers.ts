import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/produce-fetch.ts'
import {
  type ClusterClient,
  isNoResponse,
  nullIfNoResponse,
  type PartitionAddress,
} from './cluster-client.ts'
import { type FetchedRecord, fetchedRecords } from './fetched-records.ts'
import type { Target } from './producers.ts'

const WAIT_MS = 500
const FETCH_BYTES = 64 * 1024
const LATEST = -1
export const EARLIEST = -2

/** Isolation levels, as encoded in the Kafka protocol. */
export const UNCOMMITTED = 0
export const COMMITTED = 1

/** The result of one fetch. */
interface FetchResult {
  readonly errorCode: number
  readonly records: readonly FetchedRecord[]
  readonly nextOffset: number
}

/** Consumes a partition from its start until the run finishes. */
export async function consume(
  client: ClusterClient,
  target: Target,
  isFinished: () => boolean,
): Promise<void> {
  const { topic, history } = target
  let position = 0
  while (!isFinished()) {
    const result = await fetchOnce(client, target, position, UNCOMMITTED, WAIT_MS)
    if (result?.errorCode === 0) {
      history.read(position, result.nextOffset, result.records)
      position = result.nextOffset
    } else {
      if (result?.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE) {
        history.outOfRange(position)
        position = (await offsetOf(client, target, EARLIEST)) ?? position
      }
      client.invalidateMetadata(topic)
      await client.backOff()
    }
  }
}

/** Polls the end and the start of a partition. Neither may move backwards. */
export async function watchOffsets(
  client: ClusterClient,
  target: Target,
  isFinished: () => boolean,
): Promise<void> {
  const { topic, partition, history } = target
  while (!isFinished()) {
    await client.process.sleep(4_000 * client.process.random())
    const { endSeen, deletionAcknowledgedAt } = history
    const host = await client.leaderOf(topic, partition).catch(nullIfNoResponse)
    const end = host === null ? null : await offsetOf(client, target, LATEST, host)
    if (end === null) continue
    history.endReported(end, endSeen)
    // The broker confirmed its leadership for the first request, so it is not a stale leader.
    const start = history.startOffset === 0 ? null : await offsetOf(client, target, EARLIEST, host)
    if (start !== null) history.startReported(start, deletionAcknowledgedAt)
  }
}

/** Returns all records and the end offset of a partition, or null if it cannot be read now. */
export async function readPartition(
  client: ClusterClient,
  target: PartitionAddress,
  isolationLevel: number,
  fromOffset?: number,
): Promise<{ readonly records: readonly FetchedRecord[]; readonly endOffset: number } | null> {
  const endOffset = await offsetOf(client, target, LATEST)
  let position = fromOffset ?? (await offsetOf(client, target, EARLIEST))
  if (endOffset === null || position === null) return null
  const records: FetchedRecord[] = []
  while (position < endOffset) {
    const result = await fetchOnce(client, target, position, isolationLevel, 0)
    if (result?.errorCode !== 0 || result.nextOffset === position) {
      client.invalidateMetadata(target.topic)
      return null
    }
    records.push(...result.records)
    position = result.nextOffset
  }
  return { records, endOffset }
}

/** The offset that ListOffsets returns from `host`, or from the leader. Returns null if the request fails. */
export async function offsetOf(
  client: ClusterClient,
  { topic, partition }: PartitionAddress,
  timestamp: number,
  host: string | null = null,
): Promise<number | null> {
  const request = {
    replicaId: -1,
    isolationLevel: UNCOMMITTED,
    timeoutMs: 0,
    topics: [{ name: topic, partitions: [{ partitionIndex: partition, currentLeaderEpoch: -1, timestamp }] }],
  }
  try {
    const response = await (host === null
      ? client.callLeader(topic, partition, 'ListOffsets', 7, request)
      : client.call(host, 'ListOffsets', 7, request))
    const found = response?.topics[0]?.partitions[0]
    if (found?.errorCode === 0) return found.offset
  } catch (error) {
    if (!isNoResponse(error)) throw error
  }
  client.invalidateMetadata(topic)
  return null
}

/** Sends one fetch to the leader. Returns null if there is no response. */
export async function fetchOnce(
  client: ClusterClient,
  { topic, topicId = ZERO_UUID, partition }: PartitionAddress,
  fetchOffset: number,
  isolationLevel: number,
  maxWaitMs: number,
): Promise<FetchResult | null> {
  try {
    const fetchPartition = {
      ...defaultFetchRequestTopicPartition(),
      partition,
      fetchOffset,
      partitionMaxBytes: FETCH_BYTES,
    }
    const response = await client.callLeader(topic, partition, 'Fetch', topicId === ZERO_UUID ? 12 : 13, {
      ...defaultFetchRequest(),
      maxWaitMs,
      minBytes: 1,
      maxBytes: FETCH_BYTES,
      isolationLevel,
      topics: [{ topic, topicId, partitions: [fetchPartition] }],
    })
    const found = response?.responses[0]?.partitions[0]
    if (found === undefined) return null
    const { errorCode, records, abortedTransactions } = found
    const bytes = (records as Buffer | null) ?? Buffer.alloc(0)
    return { errorCode, ...fetchedRecords(bytes, fetchOffset, abortedTransactions ?? []) }
  } catch (error) {
    if (isNoResponse(error)) return null
    throw error
  }
}
