import type { TimeSlice } from '../../base/time-slice.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import type { MonitoredLog } from '../files/disk-stall-monitor.ts'
import type { OpenFile } from '../files/file-system.ts'
import type { OpenFileCache } from '../files/open-file-cache.ts'
import type { StorageError } from '../files/storage-error.ts'
import type { SyncQueue } from '../files/sync-queue.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { WriteAheadLog } from '../wal/write-ahead-log.ts'
import type { LogConfig } from './log-config.ts'
import type { Segment } from './segment.ts'
import type { SegmentIndexCache } from './segment-index-cache.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'
import type { TailCache } from './tail-cache.ts'
import type { AbortedTransaction } from './transaction-index.ts'

/**
 * A point-in-time snapshot of producer state that has not been written to disk yet. Later changes do not
 * affect it.
 */
export interface PendingSnapshot {
  /** The size of the snapshot file, if it is known. */
  readonly bytes?: number
  /** Writes the snapshot to an empty file, in chunks that keep the event loop free. Resolves to its header. */
  writeTo(file: OpenFile): Promise<Buffer>
  /**
   * Allows the producer state that this snapshot captured to be modified again. Call it after the snapshot is
   * written or discarded.
   */
  release(): void
}

/**
 * Callbacks through which a log's owner derives producer state from the batches, and saves and restores
 * snapshots of that state.
 */
export interface LogHooks {
  /**
   * Restores the state from a snapshot taken at `offset`, without blocking the event loop for long. Snapshots
   * are offered newest first. Return false to get an older snapshot, as required if this snapshot refers to
   * `offset` or later. If `snapshot` is null, synchronously start with empty state at `offset`.
   */
  restore(snapshot: Buffer | null, offset: number, timeSlice: TimeSlice): boolean | Promise<boolean>
  /**
   * Applies the next batch during replay. Only the header is available, except for control batches, and only
   * during the call. Returns the transaction that the batch aborts, or null. Batches below `mirroredEnd` come
   * from another cluster.
   */
  visit(buffer: Buffer, position: number, mirroredEnd?: number): AbortedTransaction | null
  /**
   * Captures the producer state of all batches below `offset`, and must be fast. Returns null if there is no
   * state to save.
   */
  takeSnapshot(offset: number): PendingSnapshot | null
}

/**
 * The reason why a log currently rejects appends.
 * - `full`, `no-descriptors`: disk space or file descriptors are exhausted.
 * - `stalled`: the disk is not responding.
 * - `failed`: the data directory has failed.
 * - `damaged`: records are corrupt or missing.
 * - `closed`: the log is closed.
 */
export type AppendRejection = 'full' | 'no-descriptors' | 'stalled' | 'failed' | 'damaged' | 'closed'

/** The dependencies shared by all logs of a data directory. */
export interface LogContext extends DiskContext {
  readonly journal: Journal
  readonly wal: WriteAheadLog
  /** Runs the syncs of segment rolls, new segments and background writeback. */
  readonly syncQueue: SyncQueue
  readonly tailCache: TailCache
  readonly segmentCache: SegmentIndexCache
  readonly openFiles: OpenFileCache
  /**
   * The logs with recent appends, for disk stall detection. A log is removed when it is found fully durable,
   * or is closed.
   */
  readonly busyLogs: Set<MonitoredLog>
}

/** The recovered state from which a `Log` is constructed. */
export interface OpenedLog {
  readonly path: string
  readonly group: JournalGroup
  /** The segments, oldest first. There is at least one, and the last is the active segment. */
  readonly segments: Segment[]
  readonly summaries: SegmentSummaryStore
  readonly config: LogConfig
  readonly hooks: LogHooks
  readonly damage: StorageError | null
  /** The offset up to which the log has been compacted, or null if it never was. */
  readonly cleanedEnd: number | null
}
