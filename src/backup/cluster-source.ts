import type {
  ClusterSnapshot,
  RangeChecksum,
  SnapshotPartition,
  SnapshotRange,
} from '../model/broker/cluster-snapshot.ts'

/** The broker's HTTP operations that a backup needs in addition to the Kafka protocol. */
export interface ClusterSnapshotApi {
  /** Takes a cluster snapshot. If `isPartial` is true, leaderless partitions of user topics are skipped. */
  takeSnapshot(isPartial: boolean): Promise<ClusterSnapshot>
  /** Creates, renews or releases a hold, which delays the trimming of state machine logs for 60 s. */
  setHold(id: string, isHeld: boolean): Promise<void>
  /** Returns the leaders' checksums of up to `CHECKSUM_RANGES_MAX` ranges, in the same order. */
  checksums(ranges: readonly SnapshotRange[]): Promise<readonly RangeChecksum[]>
}

/** Complete, consecutive record batches read from a log. `to` is the offset after the last batch. */
export interface FetchedBatches {
  readonly bytes: Buffer
  readonly to: number
  /** The leader epoch of the last batch. */
  readonly lastEpoch: number
  /**
   * Returns the memory of `bytes` to its pool. Calling it is optional, and `bytes` must not be used
   * afterwards.
   */
  readonly release?: () => void
}

/**
 * A partition could not be read as the cluster snapshot describes it, for example because its leader or start
 * offset changed. The backup retries with a new snapshot.
 */
export class PartitionReadError extends Error {
  override readonly name = 'PartitionReadError'
}

/** Read access to the cluster that is being backed up. */
export interface ClusterSource extends ClusterSnapshotApi {
  /**
   * Yields CRC-checked batches, from the batch that contains offset `from` to the partition's end offset in
   * the snapshot. `slot` is a small number that differs between concurrent reads.
   * @throws PartitionReadError
   */
  read(partition: SnapshotPartition, from: number, slot: number): AsyncIterable<FetchedBatches>
  /**
   * Returns the end offset of a leader epoch in the partition's log, or null if the log does not have that
   * epoch.
   */
  endOffsetForEpoch(partition: SnapshotPartition, epoch: number): Promise<number | null>
}
