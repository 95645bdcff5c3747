import { ZERO_UUID } from '../../src/base/uuid.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../src/protocol/generated/produce-fetch.ts'
import {
  type ClusterClient,
  isUnanswered,
  nullIfUnanswered,
  type PartitionAddress,
} from './cluster-client.ts'
import { type FetchedRecord, fetchedRecords } from './fetched-records.ts'
import type { Target } from './producers.ts'

const WAIT_MS = 500
const FETCH_BYTES = 64 * 1024
const LATEST = -1
const EARLIEST = -2

/** The isolation levels of a reader, as the protocol has them. */
export const UNCOMMITTED = 0
export const COMMITTED = 1

/** One answer to a reader. */
interface Piece {
  readonly errorCode: number
  readonly records: readonly FetchedRecord[]
  readonly nextOffset: number
}

/** Reads a partition from its start for as long as the world goes on. */
export async function consume(client: ClusterClient, target: Target, isOver: () => boolean): Promise<void> {
  const { topic, history } = target
  let position = 0
  while (!isOver()) {
    const piece = await fetched(client, target, position, UNCOMMITTED, WAIT_MS)
    if (piece?.errorCode === 0) {
      history.read(position, piece.nextOffset, piece.records)
      position = piece.nextOffset
    } else {
      if (piece?.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE) {
        history.outOfRange(position)
        position = (await offsetOf(client, target, EARLIEST)) ?? position
      }
      client.forget(topic)
      await client.pause()
    }
  }
}

/** Polls the end and the start of a partition. Neither may move backwards. */
export async function watchEnd(client: ClusterClient, target: Target, isOver: () => boolean): Promise<void> {
  const { topic, partition, history } = target
  while (!isOver()) {
    await client.process.sleep(4_000 * client.process.random())
    const { endSeen, deletionAcknowledgedAt } = history
    const host = await client.leaderOf(topic, partition).catch(nullIfUnanswered)
    const end = host === null ? null : await offsetOf(client, target, LATEST, host)
    if (end === null) continue
    history.ended(end, endSeen)
    // The broker confirmed its leadership for the first request, so it is not a stale leader.
    const start = history.startOffset === 0 ? null : await offsetOf(client, target, EARLIEST, host)
    if (start !== null) history.started(start, deletionAcknowledgedAt)
  }
}

/** All records of a partition and its end. null: it cannot be read now. */
export async function readWhole(
  client: ClusterClient,
  target: PartitionAddress,
  isolationLevel: number,
): Promise<{ readonly records: readonly FetchedRecord[]; readonly endOffset: number } | null> {
  const endOffset = await offsetOf(client, target, LATEST)
  let position = await offsetOf(client, target, EARLIEST)
  if (endOffset === null || position === null) return null
  const records: FetchedRecord[] = []
  while (position < endOffset) {
    const piece = await fetched(client, target, position, isolationLevel, 0)
    if (piece?.errorCode !== 0 || piece.nextOffset === position) {
      client.forget(target.topic)
      return null
    }
    records.push(...piece.records)
    position = piece.nextOffset
  }
  return { records, endOffset }
}

/** The offset that ListOffsets returns from `host`, or from the leader. Returns null if the request fails. */
async function offsetOf(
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
    const answer = await (host === null
      ? client.callLeader(topic, partition, 'ListOffsets', 7, request)
      : client.call(host, 'ListOffsets', 7, request))
    const found = answer?.topics[0]?.partitions[0]
    if (found?.errorCode === 0) return found.offset
  } catch (error) {
    if (!isUnanswered(error)) throw error
  }
  client.forget(topic)
  return null
}

async function fetched(
  client: ClusterClient,
  { topic, topicId = ZERO_UUID, partition }: PartitionAddress,
  fetchOffset: number,
  isolationLevel: number,
  maxWaitMs: number,
): Promise<Piece | null> {
  try {
    const asked = {
      ...defaultFetchRequestTopicPartition(),
      partition,
      fetchOffset,
      partitionMaxBytes: FETCH_BYTES,
    }
    const answer = await client.callLeader(topic, partition, 'Fetch', topicId === ZERO_UUID ? 12 : 13, {
      ...defaultFetchRequest(),
      ...{ maxWaitMs, minBytes: 1, maxBytes: FETCH_BYTES, isolationLevel },
      topics: [{ topic, topicId, partitions: [asked] }],
    })
    const found = answer?.responses[0]?.partitions[0]
    if (found === undefined) return null
    const { errorCode, records, abortedTransactions } = found
    const bytes = (records as Buffer | null) ?? Buffer.alloc(0)
    return { errorCode, ...fetchedRecords(bytes, fetchOffset, abortedTransactions ?? []) }
  } catch (error) {
    if (isUnanswered(error)) return null
    throw error
  }
}
