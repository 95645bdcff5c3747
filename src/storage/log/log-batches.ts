import { assert } from '../../base/assert.ts'
import { batchBaseOffset, batchNextOffset, batchRecordCount } from '../../protocol/record-batch.ts'
import { hasInternalTopicPrefix } from '../files/file-names.ts'
import { asStorageError, isCorruptOrUnreadable, StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { Appender } from './appender.ts'
import { createEmptyBatches } from './empty-batches.ts'
import type { LogConfig } from './log-config.ts'
import type { LogContext, OpenedLog } from './log-context.ts'
import { LogReader } from './log-reader.ts'
import { LogSegments } from './log-segments.ts'
import { LogSnapshots } from './log-snapshots.ts'
import type { Segment } from './segment.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'
import type { LogTailCache } from './tail-cache.ts'
import { TransactionIndex } from './transaction-index.ts'

const SEGMENT_BYTES_MIN = 1024 * 1024
const INTERNAL_SEGMENT_DISK_SHARE = 1 / 32
/** A roll takes about seven syncs. Logs that reach `segment.ms` together roll this far apart, to leave most IOPS free. */
const ROLL_SPACING_MS = 50
const ROLLS_TOGETHER_MAX = 32
const ROLL_PLACES = 16_384

/**
 * The tail cache entries of an internal log, enough for its followers. Each small batch keeps a pooled buffer
 * alive, so a busy service would otherwise hold several times the cache's capacity.
 */
const INTERNAL_CACHED_BATCHES_MAX = 256

/**
 * Stores the record batches of one log, across the write queue, the tail cache and the segments, along with
 * their indexes and snapshots. Owns the log end offset. Does not manage Raft terms: callers record a
 * truncation in the Raft journal first.
 */
export class LogBatches {
  readonly context: LogContext
  readonly path: string
  readonly group: JournalGroup
  readonly segments: LogSegments
  readonly summaries: SegmentSummaryStore
  readonly transactionIndex: TransactionIndex
  readonly snapshots: LogSnapshots
  readonly tailCache: LogTailCache
  readonly appender: Appender
  readonly reader: LogReader
  config: LogConfig
  /**
   * The high watermark. Records below it are never truncated, and records at or above it are never deleted.
   */
  highWatermark: number
  /** The first offset that has not been compacted, or null if the log was never compacted and has no gaps. */
  cleanedEnd: number | null
  /** The highest end offset of any compaction started since the log was opened. */
  compactionTargetOffset = 0
  /** The number of segment swaps since startup that purged tombstones or transaction markers. */
  purgeCount = 0
  readonly #onProgress: () => void
  #endOffset: number
  #gapsEnd: number
  /** `Appender.syncedBytes` at the last fence. A roll that is repeated on a full disk must not fill the journal. */
  #fencedBytes = -1
  #isTruncating = false
  /**
   * The number of truncations and resets started so far. Readers compare it to detect a concurrent
   * truncation.
   */
  truncationCount = 0
  #truncationWaiters: (() => void)[] = []

  /**
   * Creates the batch storage of one log. `onProgress` is called synchronously when the written or durable
   * end offset changes, or writes become blocked or unblocked. `hasWriteWaiters` returns whether a caller is
   * waiting for batches to be written, as opposed to fsynced.
   */
  constructor(
    context: LogContext,
    opened: OpenedLog,
    onProgress: () => void,
    hasWriteWaiters: () => boolean,
  ) {
    const { path, group, config } = opened
    this.context = context
    this.path = path
    this.group = group
    this.config = config
    this.highWatermark = group.startOffset
    this.cleanedEnd = opened.cleanedEnd ?? (group.hasGaps ? group.startOffset : null)
    this.#onProgress = onProgress
    this.summaries = opened.summaries
    this.segments = new LogSegments(context, path, opened.segments, opened.summaries)
    this.transactionIndex = new TransactionIndex(context.fileSystem, path, opened.summaries)
    this.snapshots = new LogSnapshots(context, path, opened.summaries, opened.hooks, (offset) =>
      this.transactionIndex.persist(this.segments.baseOffsets(), offset),
    )
    this.tailCache = context.tailCache.createLogCache(
      hasInternalTopicPrefix(opened.group.topic) ? INTERNAL_CACHED_BATCHES_MAX : undefined,
    )
    const { active } = this.segments
    this.#endOffset = active.endOffset
    this.#gapsEnd = active.endOffset
    this.appender = new Appender({
      fileSystem: context.fileSystem,
      environment: context.environment,
      health: context.health,
      wal: context.wal,
      syncQueue: context.syncQueue,
      group,
      directory: path,
      segment: active,
      endOffset: active.endOffset,
      isCachedMode: () => this.config.durability === 'cached',
      hasWriteWaiters,
      onRoll: (from, to) => this.#completeRoll(from, to),
      onProgress,
    })
    this.reader = new LogReader(this, this.segments.list, this.tailCache, context.segmentCache)
  }

  get startOffset(): number {
    return this.group.startOffset
  }

  /** The log end offset, including batches that are queued but not yet written. */
  get endOffset(): number {
    return this.#endOffset
  }

  /** The offset from which the log has no gaps and no empty batches, so that a read need not check the headers. */
  get gapsEnd(): number {
    return this.cleanedEnd === null ? 0 : this.#gapsEnd
  }

  /** Drops what is known in memory about the batches below `endOffset`. Call it before their segment is replaced. */
  invalidateUpTo(endOffset: number): void {
    this.#gapsEnd = Math.max(this.#gapsEnd, endOffset)
    this.tailCache.dropUpTo(endOffset)
  }

  get writtenEndOffset(): number {
    return this.appender.writtenEnd
  }

  get durableEndOffset(): number {
    return this.appender.durableEnd
  }

  /** Returns how many bytes of `segment` have been written to its file. */
  writtenBytes(segment: Segment): number {
    return this.appender.writtenBytes(segment)
  }

  /** Whether a truncation or reset is not durable yet. The log must not be modified until it is. */
  get isTruncating(): boolean {
    return this.#isTruncating
  }

  /**
   * Queues a batch for writing, and fills any offset gap before it with empty batches. See `Log.append` for
   * the contract.
   */
  append(batch: Buffer): void {
    const baseOffset = batchBaseOffset(batch, 0)
    if (baseOffset < this.#endOffset) this.#rebaseEmptyLog(baseOffset)
    if (baseOffset > this.#endOffset) this.fillGapTo(baseOffset)
    const isEmpty = batchRecordCount(batch, 0) === 0
    // A copy of an erased log must report its gaps too, because backups compare only such logs by checksums.
    if (batchRecordCount(batch, 0) < batchNextOffset(batch, 0) - baseOffset) this.allowGaps()
    const segment = this.#add(batch)
    const end = segment.endOffset
    // A read must not return only an empty batch (E17). Clear the cache so that reads use the file, and skip
    // the batch.
    if (isEmpty) this.tailCache.clear()
    else this.tailCache.add(batch, baseOffset, end, segment, segment.byteLength - batch.length)
  }

  /**
   * Moves the segment of an empty log back to `baseOffset`. This is needed if the log start offset falls
   * inside the first batch.
   */
  #rebaseEmptyLog(baseOffset: number): void {
    const { list, byteLength } = this.segments
    assert(list.length === 1 && byteLength === 0 && !list[0]!.isOnDisk, 'log offsets must increase')
    list.pop()
    this.#endOffset = baseOffset
    this.appender.reset(this.segments.add(baseOffset, this.config))
  }

  /**
   * Advances the log end to `offset` with empty batches, to cover records that another replica has compacted
   * away. Crash recovery relies on contiguous offsets in the files.
   */
  fillGapTo(offset: number): void {
    this.allowGaps()
    for (const batch of createEmptyBatches(this.group.marks, this.#endOffset, offset)) this.#add(batch)
    this.tailCache.clear()
  }

  /**
   * Records in the Raft journal that the log may contain empty batches. Returns the journal sequence number
   * to await for durability.
   */
  allowGaps(): number {
    const { journal } = this.context
    this.cleanedEnd ??= this.startOffset
    return this.group.hasGaps ? journal.lastLsn : journal.append({ type: 'gaps', ref: this.group.ref })
  }

  /** The offset below which compaction may have purged tombstones or transaction markers. */
  get purgedEnd(): number {
    return this.group.purgedEnd
  }

  /**
   * Raises `purgedEnd`. Returns the journal sequence number that must be durable before a tombstone or marker
   * below `offset` is dropped.
   */
  raisePurgedEnd(offset: number): number {
    const { journal } = this.context
    if (offset <= this.purgedEnd) return journal.lastLsn
    return journal.append({ type: 'purged', ref: this.group.ref, endOffset: offset })
  }

  /** An active segment cannot be deleted, so that of an internal log must not fill a small disk. */
  #isLargeForDisk({ byteLength }: Segment): boolean {
    const bytesMax = Math.max(SEGMENT_BYTES_MIN, this.context.health.totalBytes * INTERNAL_SEGMENT_DISK_SHARE)
    return byteLength > bytesMax && hasInternalTopicPrefix(this.group.topic)
  }

  /** How much earlier than `segment.ms` this log rolls. Logs that were created together have consecutive IDs. */
  get #rollLeadMs(): number {
    const place = Math.max(0, (this.group.ref % ROLL_PLACES) - ROLLS_TOGETHER_MAX)
    return (place * ROLL_SPACING_MS) % (this.config.segmentMs / 10)
  }

  /** Appends a batch, rolling first if needed, and returns the segment that received it. */
  #add(batch: Buffer): Segment {
    let segment = this.segments.active
    const nowMs = this.context.environment.wallMs()
    if (segment.shouldRoll(batch, this.config, nowMs, this.#rollLeadMs) || this.#isLargeForDisk(segment))
      segment = this.roll(this.#endOffset)
    const position = segment.add(batch, 0, this.config.indexIntervalBytes)
    segment.recentBytes += batch.length
    segment.modifiedMs = nowMs
    this.#endOffset = segment.endOffset
    if (batchRecordCount(batch, 0) === 0) this.#gapsEnd = Math.max(this.#gapsEnd, this.#endOffset)
    this.snapshots.bytesSinceSnapshot += batch.length
    this.appender.enqueue(batch, segment, position, this.#endOffset)
    return segment
  }

  /**
   * Takes a producer snapshot and starts a new active segment. The segment's file is created on the first
   * write.
   */
  roll(baseOffset: number): Segment {
    this.snapshots.take(baseOffset)
    return this.segments.add(baseOffset, this.config)
  }

  /**
   * Syncs the segment, and makes the log's entries in the write-ahead log obsolete. Resolves to the journal sequence number
   * that must be durable before the segment is sealed, truncated or repaired: a replay would undo any change to the file.
   * The appender must not write meanwhile.
   */
  async fenceWal(): Promise<number> {
    const { wal, journal, health } = this.context
    await this.appender.syncLogged()
    const isCovered = wal.covers(this.appender)
    const { syncedBytes } = this.appender
    // Entries that a checkpoint has removed can return with a copy of their file. Their fence needs no wait.
    if (!isCovered && (syncedBytes === this.#fencedBytes || journal.isClosing || health.failure !== null))
      return 0
    if (health.failure !== null) throw health.failure
    if (journal.isClosing) throw new StorageError('io', this.path, 'the data directory is closing')
    this.#fencedBytes = syncedBytes
    const lsn = journal.raiseWalEpoch(this.group)
    return isCovered ? lsn : 0
  }

  /** Writes the pending producer snapshots and seals `from`, which must be fully written and fsynced. */
  async #completeRoll(from: Segment, to: Segment): Promise<void> {
    await this.context.journal.durableUnlessFull(await this.fenceWal())
    await this.snapshots.writePending(to.baseOffset)
    await from.seal(true)
    this.segments.cacheSealed(from)
  }

  /**
   * Truncates the log to `offset`, a batch boundary. The end offset changes immediately. The files are
   * truncated once the journal record `lsn` is durable; then `afterTruncation` runs, before writes resume.
   *
   * If the records before `offset` are corrupt or missing, `onDamage` is called and the files are left
   * unfinished. Any other error fails the data directory.
   */
  async truncateTo(
    offset: number,
    lsn: number,
    afterTruncation: () => Promise<void>,
    onDamage: (error: StorageError) => void,
  ): Promise<void> {
    this.#isTruncating = true
    this.truncationCount++
    this.#endOffset = offset
    this.appender.truncateTo(offset)
    this.tailCache.truncateTo(offset)
    this.reader.clearPositionCache()
    await this.#runTruncation(async () => {
      await this.context.journal.durable(lsn)
      // A close on a full disk has dropped batches that were to be kept. The next startup finishes the truncation.
      if (this.#endOffset < offset) return
      const positionOf = (segment: Segment): Promise<number> => this.reader.batchPosition(segment, offset)
      await this.segments.truncateTo(offset, this.config, positionOf)
      await this.appender.truncateFiles(this.segments.active, offset)
      await this.snapshots.removeAfter(offset)
      await this.transactionIndex.truncateTo(offset, this.segments.baseOffsets())
      await afterTruncation()
    }, onDamage)
  }

  /** Deletes all batches and restarts the log at `startOffset`. The steps are ordered as in `truncateTo`. */
  async resetTo(startOffset: number, lsn: number, afterTruncation: () => Promise<void>): Promise<void> {
    this.#isTruncating = true
    this.truncationCount++
    this.#endOffset = startOffset
    this.highWatermark = Math.max(this.highWatermark, startOffset)
    this.appender.truncateTo(-1)
    this.tailCache.clear()
    this.reader.clearPositionCache()
    await this.#runTruncation(async () => {
      await this.context.journal.durable(lsn)
      await this.segments.resetTo(startOffset, this.config)
      await this.snapshots.removeAfter(-1)
      await this.transactionIndex.truncateTo(-1, [])
      this.appender.reset(this.segments.active)
      await afterTruncation()
    })
  }

  /**
   * Runs `change` with the appender drained and paused, then wakes the callers that wait for the truncation.
   */
  async #runTruncation(change: () => Promise<void>, onDamage?: (error: StorageError) => void): Promise<void> {
    await this.appender.drain()
    await this.appender.pause()
    try {
      await this.context.journal.durable(await this.fenceWal())
      await change()
    } catch (error) {
      const failure = asStorageError(error, this.path)
      if (onDamage !== undefined && isCorruptOrUnreadable(error)) onDamage(error)
      else {
        this.context.health.fail(failure)
        throw failure
      }
    } finally {
      this.#isTruncating = false
      this.appender.resume()
      for (const wake of this.#truncationWaiters.splice(0)) wake()
    }
    this.#onProgress()
  }

  /** Resolves when the truncation in progress has succeeded or failed. */
  waitForTruncation(): Promise<void> {
    return new Promise((resolve) => this.#truncationWaiters.push(resolve))
  }

  /**
   * Flushes the batches, the indexes and a producer snapshot before the log closes. Batches that a full disk
   * blocks were never acknowledged, so they are dropped along with the state derived from them.
   */
  async flushForClose(): Promise<void> {
    // During a truncation, the producer state either includes the removed batches or is only partly restored.
    const isStateCurrent = !this.#isTruncating
    if (await this.appender.flushUnlessFull()) {
      // Skip the snapshot if little was appended since the last snapshot. The next startup replays those
      // batches.
      if (isStateCurrent && this.snapshots.isDueAtClose) this.snapshots.take(this.#endOffset)
      await this.segments.active.seal(false)
    } else await this.#dropQueued()
    await this.snapshots.writePending(this.#endOffset)
  }

  async #dropQueued(): Promise<void> {
    this.#endOffset = this.appender.writtenEnd
    this.appender.truncateTo(this.#endOffset)
    this.tailCache.truncateTo(this.#endOffset)
    this.snapshots.discardPendingAfter(this.#endOffset)
    // Earlier writes may not be fsynced yet, and startup does not scan a log after a clean shutdown.
    if (this.appender.segment.isOnDisk) await this.appender.segment.file.sync()
    await this.context.fileSystem.syncDirectory(this.path)
  }
}
