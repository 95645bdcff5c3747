import type { EpochStart } from '../../raft/model/term-marks.ts'
import type { TimestampLookupResult } from '../../storage/log/log.ts'
import type { PartitionRead } from './partition-read.ts'
import type { Isolation } from './replica.ts'

/** The arguments of `Partition.read`. */
export interface ReadRequest {
  readonly offset: number
  readonly maxBytes: number
  readonly isolation: Isolation
  readonly atLeastOne: boolean
  readonly limitOffset: number
  readonly client: object | string | undefined
}

/** The two tiers of a partition, as its leader sees them. A field is null until the archive has been listed. */
export interface ArchiveStatus {
  readonly startOffset: number
  readonly localStartOffset: number
  /** The offset after the last archived record. */
  readonly endOffset: number | null
  readonly archivedBytes: number | null
  /** The size of the closed segments that are not completely archived. */
  readonly pendingBytes: number
  /** The time since the oldest of those segments was closed, or 0 if there is none. */
  readonly pendingMs: number
}

/**
 * The records of a partition below its local log. `Partition` delegates the methods of the same names to it, and
 * documents them. See src/broker/archive/.
 */
export interface ArchiveTier {
  /** Null while a new leader has not confirmed that its metadata is current. */
  readonly startOffset: number | null
  /** Null unless the topic is tiered and this replica is its leader. */
  readonly status: ArchiveStatus | null
  /** The known leader epochs that start below the local log, oldest first. They need no request to the archive. */
  readonly epochs: readonly EpochStart[]
  /** Why this replica cannot upload or delete its local records, or null. */
  readonly error: string | null
  /**
   * Returns how far this replica may follow another one, whose local log starts at `offset`. It may delete only the
   * records that are deleted for clients, or that it has seen in the archive. It calls `Consensus.adoptLogStart` when
   * the result has grown.
   */
  allowedLocalStart(offset: number): number
  /** Resolves to whether this leader's metadata shows everything that earlier leaders have archived. */
  confirmMetadata(): Promise<boolean>
  /** Resolves to the offset after the last archived record, or to null if that is unknown now. */
  endOffset(): Promise<number | null>
  /**
   * Compares the archive with the local log, and resolves to the offset below which it must have all records.
   * @throws Error unless this is a leader whose metadata lists exactly the folders that continue its log
   */
  confirmEndOffset(): Promise<number>
  /**
   * Resolves to whether this is a leader whose open folder ends with records of its log. If it ends with a discarded
   * history, the leader starts a new folder. Downloads at most one object. @throws StoreError
   */
  confirmFolders(): Promise<boolean>
  /**
   * Resolves to the last sequence of the archived batch that has the first record of an idempotent `batch`, or to null.
   * @throws StorageError also if a missing or corrupt object could have that batch, whose records may be erased
   */
  lastSequenceOfDuplicate(batch: Buffer): Promise<number | null>
  /**
   * Checks with one listing that the archive still has the objects that this leader knows. A read does not prove that, because
   * blocks are cached. @throws Error
   */
  confirmObjects(): Promise<void>
  /** Starts the background work that is due. */
  poll(): void
  /** Reads from an offset below the local log. */
  read(request: ReadRequest): PartitionRead | Promise<PartitionRead>
  offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<TimestampLookupResult | null>
  maxTimestampOffset(limitOffset: number): Promise<TimestampLookupResult | null>
  startOffsetAfterRetention(nowMs: number, factor: number): number
  applyRetention(nowMs: number, firstNeededOffset: number): Promise<number>
  deleteBefore(offset: number): Promise<void>
}
