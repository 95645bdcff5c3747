import { FORMAT_VERSION } from '../base/format-version.ts'
import { uuidFromString } from '../base/uuid.ts'
import { METADATA_TOPIC } from '../broker/metadata/internal-topics.ts'
import { ClientError, KafkaError, throwOnError } from '../kafka-client/client-error.ts'
import type { Cluster } from '../kafka-client/cluster.ts'
import { ResponseBufferPool } from '../kafka-client/connection/response-buffer-pool.ts'
import { type FetchLimits, fetchPartitions } from '../kafka-client/consume/fetch-request.ts'
import { partitionKey } from '../kafka-client/topic-partition.ts'
import {
  BACKUP_REPLICA_ID,
  type ClusterSnapshot,
  type RangeChecksum,
  type SnapshotPartition,
  type SnapshotRange,
} from '../model/broker/cluster-snapshot.ts'
import { ERROR_CODES } from '../protocol/error-codes.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  isBatchCrcValid,
  validateBatchHeader,
} from '../protocol/record-batch.ts'
import { metadataFormatVersion } from '../storage/directory/directory-format.ts'
import { StoreError } from '../storage/objects/object-store.ts'
import {
  type ClusterSnapshotApi,
  type ClusterSource,
  type FetchedBatches,
  PartitionReadError,
} from './cluster-source.ts'

/**
 * The Fetch size for backups. A response fits a 1 MiB buffer, which stays in the CPU cache while it is
 * checked, hashed and written.
 */
const FETCH_BYTES_MAX = 1020 * 1024
const FETCH_TIMEOUT_MS = 60_000
const FETCH_LIMITS: FetchLimits = {
  maxWaitMs: 500,
  minBytes: 1,
  maxBytes: FETCH_BYTES_MAX,
  partitionBytesMax: FETCH_BYTES_MAX,
  isolationLevel: 0,
}
/**
 * Number of consecutive, unexpectedly empty Fetch responses after which the read fails and a new snapshot is
 * needed.
 */
const EMPTY_FETCHES_MAX = 10

/** Rejects a cluster of another format version, because no release could restore the resulting backup. */
function checkClusterFormat(metadataBatches: Buffer): void {
  const version = metadataFormatVersion(metadataBatches)
  if (version !== null && version !== FORMAT_VERSION)
    throw new StoreError(
      'rejected',
      `the cluster has format version ${version}, but this release backs up only version ${FORMAT_VERSION}: use the cluster's release`,
    )
}

/**
 * Reads a cluster for a backup through Fetch requests to the leaders listed in the snapshot. Returns
 * all batches below the high watermark unmodified.
 */
export class KafkaClusterSource implements ClusterSource {
  readonly #cluster: Cluster
  readonly #memory = new ResponseBufferPool()
  readonly #snapshotApi: ClusterSnapshotApi

  constructor(cluster: Cluster, snapshotApi: ClusterSnapshotApi) {
    this.#cluster = cluster
    this.#snapshotApi = snapshotApi
  }

  async takeSnapshot(isPartial: boolean): Promise<ClusterSnapshot> {
    const snapshot = await this.#snapshotApi.takeSnapshot(isPartial)
    // Refresh the metadata: brokers may have joined or changed their address.
    await this.#cluster.describeTopics([])
    return snapshot
  }

  setHold(id: string, isHeld: boolean): Promise<void> {
    return this.#snapshotApi.setHold(id, isHeld)
  }

  checksums(ranges: readonly SnapshotRange[]): Promise<readonly RangeChecksum[]> {
    return this.#snapshotApi.checksums(ranges)
  }

  async *read(partition: SnapshotPartition, from: number, slot: number): AsyncGenerator<FetchedBatches> {
    let emptyCount = 0
    for (let offset = from; offset < partition.endOffset; ) {
      const bytes = await this.#fetch(partition, offset, slot)
      const batches = sliceSnapshotBatches(partition, bytes, offset)
      if (batches === 'ended') return
      if (batches === null) {
        // The log can end in a gap. If records are missing instead, the checksums differ.
        if (partition.isCompacted) return
        emptyCount++
        if (emptyCount === EMPTY_FETCHES_MAX)
          throw new PartitionReadError(
            `partition ${formatPartition(partition)} returned no records at offset ${offset}`,
          )
        continue
      }
      if (partition.topic === METADATA_TOPIC) checkClusterFormat(batches.bytes)
      emptyCount = 0
      offset = batches.to
      yield { ...batches, release: () => this.#memory.release(bytes) }
    }
  }

  /**
   * Fetches record batches starting at `offset`.
   * @throws PartitionReadError if a change of leader or log start offset may have caused the failure
   */
  async #fetch(partition: SnapshotPartition, offset: number, slot: number): Promise<Buffer> {
    const { topic, leader } = partition
    const entry = {
      topic,
      partition: partition.partition,
      offset,
      topicId: uuidFromString(partition.topicId)!,
    }
    const broker = { cluster: this.#cluster, nodeId: leader, channel: `fetch:${slot}` } as const
    const options = { replicaId: BACKUP_REPLICA_ID, timeoutMs: FETCH_TIMEOUT_MS, bufferPool: this.#memory }
    try {
      const { outcomes } = await fetchPartitions(broker, [entry], FETCH_LIMITS, options)
      const outcome = outcomes.get(partitionKey(topic, entry.partition))
      if (outcome === undefined)
        throw new PartitionReadError(
          `partition ${formatPartition(partition)} is no longer on broker ${leader}`,
        )
      throwOnError(outcome.errorCode, `read ${formatPartition(partition)} at offset ${offset}`)
      return outcome.bytes
    } catch (error) {
      throw toPartitionReadError(error)
    }
  }

  async endOffsetForEpoch(
    { topic, partition, leader, leaderEpoch }: SnapshotPartition,
    epoch: number,
  ): Promise<number | null> {
    try {
      const partitions = [{ partition, currentLeaderEpoch: leaderEpoch, leaderEpoch: epoch }]
      const body = { replicaId: -1, topics: [{ topic, partitions }] }
      const response = await this.#cluster.sendToNode(leader, 'OffsetForLeaderEpoch', body)
      const result = response.topics[0]?.partitions[0]
      if (result === undefined || result.errorCode === ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION) return null
      throwOnError(result.errorCode, `find the end offset of a leader epoch of ${topic} [${partition}]`)
      return result.leaderEpoch === epoch ? result.endOffset : null
    } catch (error) {
      throw toPartitionReadError(error)
    }
  }
}

function formatPartition({ topic, partition }: SnapshotPartition): string {
  return `${topic} [${partition}]`
}

/**
 * Wraps retriable errors and OFFSET_OUT_OF_RANGE, which suggest a leader change or log reset, in a
 * `PartitionReadError`. Returns other errors unchanged.
 */
function toPartitionReadError(error: unknown): unknown {
  const isRetriable =
    error instanceof ClientError &&
    (error.retriable || (error instanceof KafkaError && error.code === ERROR_CODES.OFFSET_OUT_OF_RANGE))
  return isRetriable ? new PartitionReadError(error.message, { cause: error }) : error
}

/**
 * Returns the complete batches in `bytes` that start before the partition's end offset in the snapshot.
 * Returns null if `bytes` has no complete batch, or 'ended' if the first batch starts at or after that
 * offset.
 */
function sliceSnapshotBatches(
  partition: SnapshotPartition,
  bytes: Buffer,
  from: number,
): FetchedBatches | 'ended' | null {
  let position = 0
  let to = from
  let lastEpoch = 0
  while (position < bytes.length) {
    const error = validateBatchHeader(bytes, position, bytes.length)
    if (error === 'truncated') break
    if (error !== null || !isBatchCrcValid(bytes, position))
      throw new PartitionReadError(
        `received a corrupt record batch from partition ${formatPartition(partition)} at offset ${to}`,
      )
    if (batchBaseOffset(bytes, position) >= partition.endOffset) {
      if (position === 0) return 'ended'
      break
    }
    to = batchNextOffset(bytes, position)
    lastEpoch = batchLeaderEpoch(bytes, position)
    position += batchBytes(bytes, position)
  }
  return position === 0 ? null : { bytes: bytes.subarray(0, position), to, lastEpoch }
}
