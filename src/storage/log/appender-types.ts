import type { Environment } from '../../base/environment.ts'
import type { DirectoryHealth } from '../files/directory-health.ts'
import type { FileSystem } from '../files/file-system.ts'
import type { Segment } from './segment.ts'

/** A queued write of one batch. */
export interface QueuedBatchWrite {
  /** The batch, or null if it has been written or the entry only creates the segment file. */
  buffer: Buffer | null
  readonly segment: Segment
  readonly position: number
  readonly endOffset: number
}

/** The log that an `Appender` writes to, and its callbacks. */
export interface AppenderOptions {
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly health: DirectoryHealth
  /** The log's directory, which is fsynced after a segment file is created. */
  readonly directory: string
  readonly segment: Segment
  readonly endOffset: number
  isCachedMode(): boolean
  /** Returns whether any caller is waiting for batches to be written, as opposed to fsynced. */
  hasWriteWaiters(): boolean
  /**
   * Called during a roll, after segment `from` is fully written and fsynced, and before the file of `to` is
   * created.
   */
  onRoll(from: Segment, to: Segment): Promise<void>
  /** Called when the written or durable end offset advances, or when writes become blocked or unblocked. */
  onProgress(): void
}
