import type { Environment } from '../../base/environment.ts'
import type { DirectoryHealth } from '../files/directory-health.ts'
import type { FileSystem } from '../files/file-system.ts'
import type { Segment } from './segment.ts'

/** A queued write of one batch. */
export interface Entry {
  /** null: only the segment is to be made, or it is written. */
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
  /** The log's directory, synced when a file was made in it. */
  readonly directory: string
  readonly segment: Segment
  readonly endOffset: number
  isCached(): boolean
  /** Whether somebody waits for what is written, before it is durable. */
  isWrittenAwaited(): boolean
  /** `from` is complete and synced, `to` comes next: the time for what belongs between them. */
  onRoll(from: Segment, to: Segment): Promise<void>
  /** Written or durable end moved, or fullness changed. */
  onProgress(): void
}
