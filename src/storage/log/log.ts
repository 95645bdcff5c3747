import { assert } from '../../base/assert.ts'
import { releaseSource } from '../../base/byte-source.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchLeaderEpoch } from '../../protocol/record-batch.ts'
import type { Marks } from '../../raft/model/term-marks.ts'
import { asStorageError, StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { walkVerifiedBatches } from './batch-header-scan.ts'
import { CorruptRanges } from './corrupt-ranges.ts'
import { LogBatches } from './log-batches.ts'
import type { LogConfig } from './log-config.ts'
import type { AppendRejection, LogContext, OpenedLog } from './log-context.ts'
import type { LogReadResult } from './log-read-result.ts'
import {
  type BatchSkipPredicate,
  isGapFillerBatch,
  type LogReader,
  segmentIndexOf,
  type TimestampLookupResult,
} from './log-reader.ts'
import { type ReplayVisitor, replayBatches } from './log-replay.ts'
import { LogReplica } from './log-replica.ts'
import { releaseActiveSegment } from './release-active-segment.ts'
import { restoreLogState } from './restore-log-state.ts'
import { countExpiredSegments } from './retention.ts'
import type { AbortedTransaction } from './transaction-index.ts'

export type { AppendRejection, LogHooks, PendingSnapshot } from './log-context.ts'
export type { LogReadResult } from './log-read-result.ts'
export type { TimestampLookupResult } from './log-reader.ts'

/** The result of a read or a timestamp lookup. */
type LookupResult = LogReadResult | TimestampLookupResult | null

/**
 * One partition's log: appends and reads record batches, and applies retention. In-memory state changes
 * synchronously, and `onProgress` reports the disk I/O that follows. Raft state and truncation are managed by
 * `replica`.
 */
export class Log {
  readonly path: string
  readonly group: JournalGroup
  /** The log's Raft state (term, vote and term marks) and truncation. */
  readonly replica: LogReplica
  /**
   * The underlying batch storage, exposed for the scrubber and compaction, which check and rewrite files in
   * the background.
   */
  readonly batches: LogBatches
  readonly corruptRanges = new CorruptRanges()
  /**
   * Called synchronously when the written or durable end offset, the durability of a term mark, or
   * `appendRejection` changes.
   */
  onProgress: (() => void) | null = null
  /**
   * Returns whether any caller is waiting for batches to be written, as opposed to fsynced. If not, a small
   * write and its fsync are combined into one call.
   */
  hasWriteWaiters: () => boolean = () => true
  readonly #context: LogContext
  readonly #unwatchHealth: () => void
  #isClosed = false
  #checkpointing: Promise<void> = Promise.resolve()

  constructor(context: LogContext, opened: OpenedLog) {
    this.#context = context
    this.path = opened.path
    this.group = opened.group
    this.batches = new LogBatches(
      context,
      opened,
      () => this.replica.handleProgress(),
      () => this.hasWriteWaiters(),
    )
    this.replica = new LogReplica({
      batches: this.batches,
      damage: opened.damage,
      onProgress: () => this.onProgress?.(),
      restoreState: () => {
        this.corruptRanges.trimTo(this.startOffset, this.endOffset)
        return this.restoreState()
      },
    })
    this.#unwatchHealth = context.health.onFailure((failure) => {
      this.batches.appender.handleDirectoryFailure(failure)
      this.onProgress?.()
    })
    // Every segment ends at the next segment's base offset, even after compaction, so any gap is damage.
    for (const { missingFrom, endOffset } of opened.segments)
      if (missingFrom !== null) this.corruptRanges.add({ baseOffset: missingFrom, endOffset })
    const firstBase = opened.segments[0]!.baseOffset
    if (opened.damage !== null && firstBase > this.startOffset)
      this.corruptRanges.add({ baseOffset: this.startOffset, endOffset: firstBase })
  }

  get topic(): string {
    return this.group.topic
  }

  get partition(): number {
    return this.group.partition
  }

  get topicId(): Uuid {
    return this.group.topicId
  }

  get startOffset(): number {
    return this.batches.startOffset
  }

  /** The log end offset, including batches that are queued but not yet written. */
  get endOffset(): number {
    return this.batches.endOffset
  }

  get writtenEndOffset(): number {
    return this.batches.writtenEndOffset
  }

  get durableEndOffset(): number {
    return this.batches.durableEndOffset
  }

  /** Bytes appended and not yet written. */
  get queuedBytes(): number {
    return this.batches.appender.queuedBytes
  }

  get sizeBytes(): number {
    return this.batches.segments.byteLength
  }

  get segmentCount(): number {
    return this.batches.segments.list.length
  }

  /**
   * The high watermark, set by the log's owner. Retention deletes only below it, and truncation never goes
   * below it.
   */
  get highWatermark(): number {
    return this.batches.highWatermark
  }

  set highWatermark(offset: number) {
    this.batches.highWatermark = offset
  }

  get config(): LogConfig {
    return this.batches.config
  }

  /** Replaces the log's topic settings. They take effect with the next append, roll or retention pass. */
  set config(config: LogConfig) {
    this.batches.config = config
  }

  /** The first offset that has not been compacted, or null if the log was never compacted and has no gaps. */
  get cleanedEnd(): number | null {
    return this.batches.cleanedEnd
  }

  /**
   * The highest offset that compaction may have reached, including running and interrupted passes. No record
   * at or above it has caused an earlier record to be removed.
   */
  get compactedTo(): number {
    return Math.max(this.batches.cleanedEnd ?? 0, this.batches.compactionTargetOffset)
  }

  /** Sets the offset up to which the log is compacted. For use by compaction only. */
  set cleanedEnd(offset: number | null) {
    this.batches.cleanedEnd = offset
  }

  /**
   * The log's term marks: the Raft entries that start a term or change the voters. Callers must not modify
   * them.
   */
  get marks(): Marks {
    return this.group.marks
  }

  /**
   * The error that makes this log read-only because records are corrupt or missing, or null if there is none.
   * The disk itself may be healthy.
   */
  get damage(): StorageError | null {
    return this.replica.damage
  }

  /** Counts the truncations and repairs. If it has changed, an offset that was read earlier can have another record. */
  get changeCount(): number {
    return this.batches.truncationCount + this.corruptRanges.repairCount
  }

  /** Whether the log has corrupt ranges that other replicas may replace at any time. */
  get isBeingRepaired(): boolean {
    return this.corruptRanges.count > 0 && this.replica.hasOtherVoters
  }

  /** Returns the reason why the log currently rejects appends, or null if it is writable. */
  appendRejection(): AppendRejection | null {
    if (this.#context.health.failure !== null) return 'failed'
    if (this.#isClosed) return 'closed'
    if (this.damage !== null) return 'damaged'
    const { exhaustion } = this.batches.appender
    if (exhaustion !== null) return exhaustion === 'no-space' ? 'full' : exhaustion
    return this.#context.health.isStalled ? 'stalled' : null
  }

  /** See `MonitoredLog.isInLine`. */
  get isInLine(): boolean {
    return this.batches.appender.isInLine
  }

  /** Whether the log's directory may still be changed. After a close, a new log may have the same path. */
  get ownsFiles(): boolean {
    return !this.#isClosed && this.#context.health.failure === null
  }

  /** Whether the disk is nearly full, so that records from clients must be rejected. */
  get isLowOnSpace(): boolean {
    return this.#context.health.isLowOnSpace
  }

  /** See `DirectoryHealth.isOutOfSpace`. */
  get isOutOfSpace(): boolean {
    return this.#context.health.isOutOfSpace
  }

  /** The bytes that all logs together can grow before disk space is critical. Updated once per second. */
  get spareDiskBytes(): number {
    return this.#context.health.spareBytes
  }

  /**
   * Appends a validated batch. Its base offset must be at least `endOffset`, and its leader epoch must be the
   * log's current term.
   *
   * Do not reuse the buffer until `writtenEndOffset` has passed the batch or the log is closed. On a full
   * disk, that may be long after the producer got its response.
   *
   * Update the producer state only after this call, because a roll first snapshots the state before the
   * batch.
   */
  append(batch: Buffer): void {
    assert(
      this.appendRejection() === null && !this.batches.isTruncating,
      'cannot append to a log that is not writable',
    )
    assert(
      batchLeaderEpoch(batch, 0) === this.marks.last().term,
      "a batch's leader epoch must match the log's current term",
    )
    this.batches.append(batch)
    if (this.replica.usesInternalBytes) this.#context.health.internalBytes -= batch.length
    this.#context.busyLogs.add(this)
  }

  /**
   * Advances the log end to `offset` with empty batches, to cover records that the leader has compacted away.
   */
  fillGapTo(offset: number): void {
    this.batches.fillGapTo(offset)
  }

  /**
   * Reads complete, written batches from one segment, starting with the batch that contains `fromOffset`
   * (E5). Returns at most `maxBytes`, except that `atLeastOneBatch` allows one larger batch (E3). Never reads
   * beyond `limitOffset`, which must be a batch boundary. Returns a promise only if the read must wait, such
   * as for disk I/O. Leading batches that match `shouldSkip` are left out. Default: the empty batches.
   */
  read(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    shouldSkip?: BatchSkipPredicate,
  ): LogReadResult | Promise<LogReadResult> {
    const { reader, isTruncating } = this.batches
    const read = isTruncating
      ? null
      : reader.read(fromOffset, maxBytes, limitOffset, atLeastOneBatch, shouldSkip)
    if (read !== null && !(read instanceof Promise)) return read
    return this.#readAsync(read, [fromOffset, maxBytes, limitOffset, atLeastOneBatch, shouldSkip])
  }

  /** Reads batches for a follower. Unlike `read`, does not skip empty batches that carry producer state. */
  readForReplica(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
  ): LogReadResult | Promise<LogReadResult> {
    return this.read(fromOffset, maxBytes, limitOffset, true, isGapFillerBatch)
  }

  #readAsync(
    pendingRead: Promise<LogReadResult> | null,
    args: Parameters<LogReader['read']>,
  ): Promise<LogReadResult> {
    const lookup = (): LogReadResult | Promise<LogReadResult> => this.batches.reader.read(...args)
    return pendingRead === null
      ? this.#runAfterTruncation(lookup)
      : this.#retryIfTruncated(pendingRead, lookup)
  }

  /**
   * Runs `lookup` once no truncation is in progress. During a truncation, the files still hold removed
   * batches and may not match the indexes.
   */
  async #runAfterTruncation<Result extends LookupResult>(
    lookup: () => Result | Promise<Result>,
  ): Promise<Result> {
    while (this.batches.isTruncating) await this.batches.waitForTruncation()
    const result = lookup()
    return result instanceof Promise ? await this.#retryIfTruncated(result, lookup) : result
  }

  /**
   * Awaits `pending`, but repeats the lookup if a truncation started in the meantime, because the result or
   * error may be stale.
   */
  #retryIfTruncated<Result extends LookupResult>(
    pending: Promise<Result>,
    lookup: () => Result | Promise<Result>,
  ): Promise<Result> {
    const { truncationCount } = this.batches
    return pending.then(
      (result) => {
        if (this.batches.truncationCount === truncationCount) return result
        if (result !== null && 'source' in result) releaseSource(result.source)
        return this.#runAfterTruncation(lookup)
      },
      (error: unknown) => {
        if (this.batches.truncationCount === truncationCount) throw error
        return this.#runAfterTruncation(lookup)
      },
    )
  }

  /** Returns the path of the segment file that contains `offset`. */
  segmentPathOf(offset: number): string {
    const { list } = this.batches.segments
    return list[segmentIndexOf(list, offset)]!.logPath
  }

  /**
   * Finds the first record with a timestamp at or after `timestampMs` (E13). Resolves to null if there is
   * none below `limitOffset`.
   */
  offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<TimestampLookupResult | null> {
    return this.#runAfterTruncation(() => this.batches.reader.offsetForTimestamp(timestampMs, limitOffset))
  }

  /**
   * Finds the first record with the log's largest timestamp, for ListOffsets with timestamp -3 (E13).
   * Resolves to null unless that record is below `limitOffset`.
   */
  maxTimestampOffset(limitOffset: number): Promise<TimestampLookupResult | null> {
    return this.#runAfterTruncation(() => this.batches.reader.maxTimestampOffset(limitOffset))
  }

  /** Returns the end offset of a leader epoch, as defined by Kafka's OffsetForLeaderEpoch (E15). */
  endOffsetForEpoch(epoch: number): { epoch: number; endOffset: number } {
    return this.marks.endOffsetForEpoch(epoch, this.endOffset)
  }

  /**
   * Visits every written batch, starting with the batch that contains `offset`. This includes batches below
   * the log start offset that are still on disk. Batches are complete unless `walk` reads less, and their
   * bytes are valid only during the callback. Yields to the event loop regularly.
   */
  async forEachBatchFrom(offset: number, visit: ReplayVisitor, walk = walkVerifiedBatches): Promise<void> {
    const from = Math.max(offset, this.batches.segments.list[0]!.baseOffset)
    await replayBatches(this.batches, from, this.writtenEndOffset, visit, walk)
  }

  /** Adds a transaction to the transaction index after its abort marker was appended. */
  addAbortedTransaction(transaction: AbortedTransaction): void {
    this.batches.transactionIndex.add(transaction)
  }

  /**
   * Returns the aborted transactions that overlap the offsets `[from, end)`, sorted by first offset (E11).
   */
  abortedTransactionsBetween(from: number, end: number): readonly AbortedTransaction[] {
    return this.batches.transactionIndex.between(from, end)
  }

  /**
   * Raises the log start offset to `offset`, which must not exceed the high watermark. Once that is durable,
   * deletes the segments below it and resolves to their number.
   */
  async advanceStartTo(offset: number): Promise<number> {
    assert(offset <= this.highWatermark, 'the log start offset must not exceed the high watermark')
    if (this.#isClosed) throw new StorageError('missing', this.path, 'the log is closed')
    // In `cached` mode, `offset` may not be fsynced yet. After a power loss, the log would end before its
    // start.
    if (offset > this.durableEndOffset) await this.flushTo(offset)
    if (this.batches.isTruncating) return 0
    const startPersisted = this.replica.advanceStartOffset(offset)
    // Capture the offset now. A concurrent call may raise it further, and a crash could undo that change.
    const { startOffset } = this
    await startPersisted
    return this.#deleteBelow(startOffset)
  }

  async #deleteBelow(startOffset: number): Promise<number> {
    const { segments, appender, transactionIndex, snapshots } = this.batches
    if (!this.batches.isTruncating && !this.#isClosed) await releaseActiveSegment(this, startOffset)
    if (this.batches.isTruncating || this.#isClosed) return 0
    const count = await segments.deleteBelow(startOffset, appender.segment, this.config)
    transactionIndex.removeBelow(startOffset)
    this.corruptRanges.trimTo(startOffset, this.endOffset)
    if (count > 0) await snapshots.prune(segments.list)
    return count
  }

  /**
   * Rolls to a new active segment. Resolves to false if disk space or file descriptors ran out before its
   * file was created.
   */
  rollSegment(): Promise<boolean> {
    const { appender } = this.batches
    appender.enqueueSegment(this.batches.roll(this.endOffset))
    return appender.drainUnlessFull()
  }

  /**
   * Returns the log start offset that applying retention now would produce. `retentionFactor` multiplies the
   * time limit, and `sizeFactor` the size limit.
   */
  startOffsetAfterRetention(nowMs: number, retentionFactor = 1, sizeFactor = retentionFactor): number {
    const { list } = this.batches.segments
    const blockedEnd = this.#expiredBlockedEnd(nowMs, retentionFactor)
    if (blockedEnd !== null) return blockedEnd
    const count = this.#countExpired(nowMs, this.highWatermark, retentionFactor, sizeFactor)
    return count === 0 ? this.startOffset : (list[count]?.baseOffset ?? this.endOffset)
  }

  /**
   * Returns the high watermark if an expired segment has a write that is waiting for disk space, or null
   * otherwise.
   */
  #expiredBlockedEnd(nowMs: number, retentionFactor = 1): number | null {
    const { exhaustion, segment } = this.batches.appender
    if (exhaustion !== 'no-space') return null
    const count = this.#countExpired(nowMs, segment.endOffset, retentionFactor)
    return count > this.batches.segments.list.indexOf(segment) ? this.highWatermark : null
  }

  #countExpired(
    nowMs: number,
    highWatermark: number,
    retentionFactor = 1,
    sizeFactor = retentionFactor,
  ): number {
    // A limit of -1 (unlimited) stays negative when multiplied.
    const retentionMs = this.config.retentionMs * retentionFactor
    const retentionBytes = this.config.retentionBytes * sizeFactor
    const limits = { retentionMs, retentionBytes, nowMs, highWatermark }
    const timestampMax = this.config.isUploaded ? nowMs : Number.POSITIVE_INFINITY
    return this.config.hasDeletePolicy
      ? countExpiredSegments(this.batches.segments.retentionInfo(timestampMax), limits)
      : 0
  }

  /**
   * Deletes the expired segments below both the high watermark and `firstNeededOffset`. Resolves to the
   * number deleted.
   */
  async applyRetention(nowMs: number, firstNeededOffset = Number.POSITIVE_INFINITY): Promise<number> {
    const { segments, isTruncating, reader } = this.batches
    reader.expireRecentWrites()
    if (isTruncating || this.appendRejection() === 'failed' || this.#isClosed || this.damage !== null)
      return 0
    // The log starts within an unstored batch. Waiting for it on a full disk would block the retention of all
    // logs.
    if (this.startOffset > this.durableEndOffset) return 0
    const blockedEnd = this.#expiredBlockedEnd(nowMs)
    if (blockedEnd !== null) return this.advanceStartTo(Math.min(blockedEnd, firstNeededOffset))
    const segmentCount = segments.list.length
    const expiredCount = this.#countExpired(nowMs, Math.min(this.highWatermark, firstNeededOffset))
    if (expiredCount === 0) return this.advanceStartTo(this.startOffset)
    let startOffset = segments.list[Math.min(expiredCount, segmentCount - 1)]!.baseOffset
    const { endOffset } = this
    // If the disk is too full for a new segment, the last one stays, and deleting the others frees space.
    if (expiredCount === segmentCount && (await this.rollSegment())) startOffset = endOffset
    // The log may have been closed or discarded during the roll.
    return this.#isClosed || startOffset > this.highWatermark ? 0 : this.advanceStartTo(startOffset)
  }

  /**
   * Writes new index entries and, if due, a producer snapshot, to speed up the next startup. Returns null if
   * nothing needs writing or the log is not writable.
   */
  checkpoint(): Promise<void> | null {
    const { segments, snapshots, isTruncating } = this.batches
    if (!segments.active.hasDirtyIndexes && !snapshots.isDue) return null
    if (this.appendRejection() !== null || isTruncating) return null
    const done = this.#checkpoint().catch((error: unknown) => {
      // Ignore the error if the log was closed or deleted in the meantime.
      if (!this.#isClosed) throw error
    })
    this.#checkpointing = done.catch(() => {})
    return done
  }

  get isActiveFileOpen(): boolean {
    return this.batches.segments.active.file.shared !== null
  }

  /** Resolves to false if the active segment's file has unexpectedly disappeared from the directory. */
  async activeFileExists(): Promise<boolean> {
    const { context, segments } = this.batches
    const { active } = segments
    const isFileChanging = (): boolean =>
      this.batches.isTruncating ||
      active.file.isPinned ||
      this.appendRejection() === 'closed' ||
      segments.active !== active
    if (isFileChanging() || !active.isOnDisk) return true
    try {
      return (await context.fileSystem.stat(active.logPath)) !== null || isFileChanging()
    } catch (error) {
      // Leave I/O errors for the write path to detect and report.
      if (error instanceof StorageError) return true
      throw error
    }
  }

  async #checkpoint(): Promise<void> {
    const { segments, snapshots, appender } = this.batches
    await segments.active.persistIndexes()
    if (!snapshots.isDue || this.appendRejection() !== null || this.batches.isTruncating) return
    const offset = this.endOffset
    snapshots.take(offset)
    if (!(await appender.flushUnlessFull()) || this.endOffset < offset) return
    await snapshots.writePending(offset)
    await snapshots.prune(segments.list)
  }

  /**
   * Restores the producer state and the aborted transactions. `names` lists the log's directory, if that is
   * known.
   */
  async restoreState(names: readonly string[] | null = null): Promise<void> {
    await restoreLogState(this.batches, names ?? (await this.#context.fileSystem.list(this.path)))
  }

  /**
   * Runs a write and fails the data directory if it throws. ENOSPC and EMFILE are exempt, as is a log that
   * was closed meanwhile, whose files may have been deleted.
   */
  async guardWrite<T>(write: () => Promise<T>, path: string): Promise<T> {
    try {
      return await write()
    } catch (error) {
      if (!this.#isClosed) this.#context.health.failUnlessExhausted(error, path)
      throw asStorageError(error, path)
    }
  }

  /**
   * Resolves when all batches below `endOffset` are fsynced. In `cached` durability mode, they may be
   * committed earlier.
   */
  flushTo(endOffset: number): Promise<void> {
    return this.batches.appender.flush(endOffset)
  }

  /** Resolves when everything appended so far is on stable storage. */
  flushAll(): Promise<void> {
    return this.batches.appender.flush()
  }

  /**
   * Resolves to true when all appended batches are fsynced, or to false as soon as disk space or file
   * descriptors run out.
   */
  flushUnlessFull(): Promise<boolean> {
    return this.batches.appender.flushUnlessFull()
  }

  /**
   * Flushes the batches, indexes and producer snapshot, and closes the log. Batches that a full disk blocks
   * were never acknowledged, and are dropped along with their derived state. The clean shutdown itself is
   * recorded by `Journal.close`.
   */
  async close(): Promise<void> {
    if (this.#isClosed) return
    if (this.#context.health.failure === null && this.damage === null) {
      await this.batches.flushForClose()
      this.replica.updateClaimOnClose()
    }
    await this.abandon()
  }

  /**
   * Closes a log without flushing, before its directory is deleted. First waits for any truncation in
   * progress, which needs the files.
   */
  async discard(): Promise<void> {
    const { batches } = this
    this.#isClosed = true
    // A truncation waits for the queued writes, which may never finish on a full disk.
    if (batches.isTruncating && !(await batches.appender.drainUnlessFull())) await batches.appender.close()
    while (batches.isTruncating) await batches.waitForTruncation()
    await this.abandon()
  }

  /** Closes the log without flushing, and releases its files and memory. */
  async abandon(): Promise<void> {
    const { segments, appender, tailCache } = this.batches
    this.#isClosed = true
    this.#context.busyLogs.delete(this)
    await appender.close()
    // Wait for the checkpoint, because a new log may reuse this path.
    await this.#checkpointing
    await segments.close()
    this.#unwatchHealth()
    tailCache.clear()
  }
}
