import type { BackupStatus } from './backup-status.ts'

export interface NamedPartition {
  readonly topic: string
  /** The topic id in base64url, as Kafka prints it. */
  readonly topicId: string
  readonly partition: number
}

/** A partition in a cluster snapshot, which includes its records in [startOffset, endOffset). */
export interface SnapshotPartition extends NamedPartition {
  /** The id of the broker that led the partition when the snapshot was taken. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly endOffset: number
  /** Whether records above the start offset can be or have been removed, by compaction or a repair. */
  readonly isCompacted: boolean
  /** The offset below which records come from another cluster. Absent if the partition was never a mirror. */
  readonly mirroredEnd?: number | undefined
}

/**
 * A crash-consistent set of offsets across the cluster, as if all brokers had lost power at once. If the
 * snapshot includes a record, it also includes every record whose acknowledgement that record's producer
 * could have seen (docs/internals/adr/0028).
 */
export interface ClusterSnapshot {
  /** Names the snapshot in a `BackupReport`. Absent if no running cluster took it. */
  readonly id?: string
  readonly clusterId: string
  readonly takenAtMs: number
  /** The cluster's finalized level of `millrace.version`. */
  readonly featureLevel: number
  /** The longest time for which any broker paused commits for this snapshot. */
  readonly pauseMs: number
  /** Whether all brokers had confirmed a fence, so that the snapshot has every write that was ever acknowledged. */
  readonly isFenced: boolean
  /** The controller's `remote.delete.delay.ms`, or null if it has no archive. */
  readonly archiveDeleteDelayMs: number | null
  readonly partitions: readonly SnapshotPartition[]
  /**
   * Partitions omitted because they have no leader. Internal topics are never omitted, since the rest of the
   * snapshot would be inconsistent without them.
   */
  readonly skippedPartitions: readonly NamedPartition[]
}

/** The offsets [`from`, `to`) of a partition in a cluster snapshot. */
export interface SnapshotRange
  extends Pick<SnapshotPartition, 'topicId' | 'partition' | 'leader' | 'leaderEpoch' | 'endOffset'> {
  readonly from: number
  readonly to: number
}

/** The maximum number of ranges in one request for checksums. */
export const CHECKSUM_RANGES_MAX = 1000

/**
 * Why a leader has no checksum for a `SnapshotRange`.
 * - `pending`: it needs more time, so repeat the request.
 * - `overtaken`: retention or compaction has removed records that the snapshot needs.
 * - `unavailable`: the partition has changed its leader, or is damaged.
 */
export const CHECKSUM_FAILURES = ['pending', 'overtaken', 'unavailable'] as const

/** The checksum of the batches in a `SnapshotRange` on the partition's leader, or why there is none. */
export type RangeChecksum = number | (typeof CHECKSUM_FAILURES)[number]

/**
 * A failed cluster snapshot. Lists up to 20 partitions without a leader, and up to 20 brokers that did not
 * respond in time.
 */
export interface SnapshotRejection {
  readonly rejected: 'incomplete'
  readonly partitions: readonly string[]
  readonly brokers: readonly number[]
  /** Whether a partial snapshot that skips the leaderless partitions is possible. */
  readonly isPartialPossible: boolean
}

/** Returns the error message for a failed cluster snapshot. */
export function describeSnapshotRejection({ partitions, brokers }: SnapshotRejection): string {
  const leaderless = partitions.length === 0 ? '' : `; partitions without a leader: ${partitions.join(', ')}`
  const unresponsive =
    brokers.length === 0 ? '' : `; brokers that did not respond in time: ${brokers.join(', ')}`
  return `cannot create a consistent backup snapshot because part of the cluster is unavailable${leaderless}${unresponsive}`
}

/** The notice that `millrace backup` has committed a backup to its repository. */
export interface BackupReport extends Omit<BackupStatus, 'ageMs'> {
  /** Null if the backup is partial. */
  readonly snapshotId: string | null
  /** The `clusterId` and `takenAtMs` of the snapshot. The clock of the backup's machine is not used. */
  readonly clusterId: string
  readonly takenAtMs: number
}

/** An upper bound on the age of a repository's newest complete backup, or null if there is none. */
export interface RepositoryLag {
  readonly repository: string
  readonly lagMs: number | null
}

/**
 * The replica ID in the Fetch requests of a backup. Kafka does not use it. The broker treats the client as a consumer,
 * but also returns the leading empty batches that carry producer state.
 */
export const BACKUP_REPLICA_ID = -100
