import { SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { formatFileOffset, parseFileOffset, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { isResourceExhaustion, nullIfDamaged } from '../files/storage-error.ts'
import type { LogContext, LogHooks, PendingSnapshot } from './log-context.ts'
import type { Segment } from './segment.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'

/**
 * The bytes to append before a checkpoint takes another producer snapshot within a segment. A restart replays
 * the batch headers after the last snapshot. After a larger snapshot, the interval is that snapshot's size, so
 * that snapshots at most double the writes.
 */
const SNAPSHOT_INTERVAL_BYTES = 4194304
/**
 * Closing a log takes a snapshot only if this many bytes follow the last snapshot. Replaying fewer is as fast
 * as loading a snapshot.
 */
const CLOSE_SNAPSHOT_BYTES_MIN = 16384
/** The number of unwritten snapshots to retain while the disk is full. */
const PENDING_SNAPSHOTS_MAX = 2
/**
 * The number of recent producer snapshots to retain, in addition to the snapshots at segment base offsets.
 */
const RETAINED_SNAPSHOTS = 2

/**
 * Manages a log's producer state snapshots. Each snapshot is captured synchronously at the log end offset,
 * and written once all batches below that offset are durable.
 */
export class LogSnapshots {
  readonly hooks: LogHooks
  /** The bytes appended since the last snapshot was taken or restored. */
  bytesSinceSnapshot = 0
  #lastSnapshotBytes = 0
  readonly #context: LogContext
  readonly #directory: string
  readonly #summaries: SegmentSummaryStore
  readonly #beforeWrite: (offset: number) => Promise<void>
  #pending: { offset: number; snapshot: PendingSnapshot }[] = []
  /** Runs file changes one at a time, because a roll, a checkpoint and retention may touch the same files. */
  readonly #fileChanges = new SerialQueue()

  /**
   * Creates the manager of a log's producer snapshots. `beforeWrite` must persist the data on which a
   * snapshot at the given offset depends, such as the transaction index.
   */
  constructor(
    context: LogContext,
    directory: string,
    summaries: SegmentSummaryStore,
    hooks: LogHooks,
    beforeWrite: (offset: number) => Promise<void>,
  ) {
    this.#context = context
    this.#directory = directory
    this.#summaries = summaries
    this.hooks = hooks
    this.#beforeWrite = beforeWrite
  }

  get isDue(): boolean {
    return this.bytesSinceSnapshot >= Math.max(SNAPSHOT_INTERVAL_BYTES, this.#lastSnapshotBytes)
  }

  get isDueAtClose(): boolean {
    return this.bytesSinceSnapshot >= CLOSE_SNAPSHOT_BYTES_MIN
  }

  take(offset: number): void {
    this.bytesSinceSnapshot = 0
    const snapshot = this.hooks.takeSnapshot(offset)
    this.#lastSnapshotBytes = snapshot?.bytes ?? 0
    if (snapshot !== null) this.#pending.push({ offset, snapshot })
  }

  get #fileSystem(): FileSystem {
    return this.#context.fileSystem
  }

  /** Writes the pending snapshots at or below `offset`. On a full disk, they are left for a later call. */
  writePending(offset: number): Promise<void> {
    return this.#fileChanges.run(() => this.#writePending(offset))
  }

  async #writePending(offset: number): Promise<void> {
    while (this.#pending.length > 0 && this.#pending[0]!.offset <= offset) {
      const next = this.#pending[0]!
      try {
        await this.#beforeWrite(next.offset)
        await this.#write(next.offset, next.snapshot)
      } catch (error) {
        if (!isResourceExhaustion(error)) throw error
        if (this.#pending.length > PENDING_SNAPSHOTS_MAX) this.#retainPending((pending) => pending !== next)
        return
      }
      this.#retainPending((pending) => pending !== next)
    }
  }

  async #write(offset: number, snapshot: PendingSnapshot): Promise<void> {
    let header!: Buffer
    await replaceFileAtomically(this.#fileSystem, this.#directory, snapshotFileName(offset), async (file) => {
      header = await snapshot.writeTo(file)
    })
    await this.#summaries.addSnapshot(offset, header)
  }

  /**
   * Discards the unwritten snapshots above `endOffset`, which reflect batches that are no longer in the log.
   */
  discardPendingAfter(endOffset: number): void {
    this.#retainPending((pending) => pending.offset <= endOffset)
  }

  /** Removes the written and unwritten snapshots above `endOffset` after a truncation. */
  removeAfter(endOffset: number): Promise<void> {
    this.discardPendingAfter(endOffset)
    return this.#fileChanges.run(() => removeSnapshotsAfter(this.#fileSystem, this.#directory, endOffset))
  }

  /** Releases the unwritten snapshots that do not match `shouldRetain`. */
  #retainPending(shouldRetain: (pending: { readonly offset: number }) => boolean): void {
    for (const pending of this.#pending) if (!shouldRetain(pending)) pending.snapshot.release()
    this.#pending = this.#pending.filter(shouldRetain)
  }

  /** Deletes all producer snapshots except the newest two and the snapshots at segment base offsets. */
  prune(segments: readonly Segment[]): Promise<void> {
    const offsets = new Set(segments.map((segment) => segment.baseOffset))
    return this.#fileChanges.run(async () => {
      const stored = parseSnapshotOffsets(await this.#fileSystem.list(this.#directory))
      for (const offset of stored.slice(-RETAINED_SNAPSHOTS)) offsets.add(offset)
      this.#summaries.retainSnapshots((offset) => offsets.has(offset))
      for (const offset of stored)
        if (!offsets.has(offset))
          await this.#fileSystem.unlink(`${this.#directory}/${snapshotFileName(offset)}`)
    })
  }

  /**
   * Restores the newest valid snapshot within `usableRange` (inclusive), and resolves to the offset from
   * which batches must be replayed. `names` lists the log's directory.
   *
   * `firstOffset` is the base offset of the first segment, and may be below the log start offset. A segment
   * created by a roll has a snapshot at its base offset, which is written before the segment file and is not
   * pruned.
   */
  async restore(
    firstOffset: number,
    endOffset: number,
    names: readonly string[],
    usableRange: { readonly offsetMin: number; readonly offsetMax: number },
  ): Promise<number> {
    this.discardPendingAfter(endOffset)
    const offsets = parseSnapshotOffsets(names)
    await removeSnapshotsAfter(this.#fileSystem, this.#directory, endOffset, offsets)
    this.#summaries.retainSnapshots((offset) => offset <= endOffset)
    const timeSlice = new TimeSlice(this.#context.environment)
    for (const offset of offsets.reverse()) {
      if (offset < firstOffset || offset > endOffset) continue
      if (offset < usableRange.offsetMin || offset > usableRange.offsetMax) continue
      const snapshot = await readSnapshotFile(this.#fileSystem, this.#directory, offset)
      if (snapshot === null) continue
      if (!this.#summaries.hasSnapshot(offset, snapshot))
        this.#context.logger.info('ignored a producer snapshot that the journal does not list', {
          path: this.#directory,
          offset,
        })
      else if (await this.hooks.restore(snapshot, offset, timeSlice)) return offset
    }
    await this.hooks.restore(null, firstOffset, timeSlice)
    return firstOffset
  }
}

export function snapshotFileName(offset: number): string {
  return `${formatFileOffset(offset)}${SNAPSHOT_SUFFIX}`
}

/** Returns the offsets of the `<offset>.snapshot` files in a sorted directory listing. */
export function parseSnapshotOffsets(names: readonly string[]): number[] {
  return names.map((name) => parseFileOffset(name, SNAPSHOT_SUFFIX)).filter((offset) => offset !== null)
}

/** Reads the producer snapshot at `offset`. Resolves to null if the file is missing or unreadable. */
export function readSnapshotFile(
  fileSystem: FileSystem,
  directory: string,
  offset: number,
): Promise<Buffer | null> {
  return readFileIfExists(fileSystem, `${directory}/${snapshotFileName(offset)}`).catch(nullIfDamaged)
}

/**
 * Deletes the producer snapshots above `endOffset`. Pass the existing snapshots' `offsets` to avoid listing
 * the directory.
 */
export async function removeSnapshotsAfter(
  fileSystem: FileSystem,
  directory: string,
  endOffset: number,
  offsets?: readonly number[],
): Promise<void> {
  for (const offset of offsets ?? parseSnapshotOffsets(await fileSystem.list(directory)))
    if (offset > endOffset) await fileSystem.unlink(`${directory}/${snapshotFileName(offset)}`)
}
