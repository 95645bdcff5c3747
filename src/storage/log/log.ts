import { assert } from '../../base/assert.ts'
import { releaseSource } from '../../base/byte-source.ts'
import type { Marks } from '../../base/marks.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchLeaderEpoch } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { releaseActiveSegment } from './active-segment.ts'
import { walkVerifiedBatches } from './batch-walk.ts'
import { Corruptions } from './corruptions.ts'
import { LogBatches } from './log-batches.ts'
import type { LogConfig } from './log-config.ts'
import type { LogContext, LogRefusal, OpenedLog } from './log-context.ts'
import type { LogRead } from './log-read.ts'
import {
  type BatchFilter,
  type FoundRecord,
  isFilling,
  type LogReader,
  segmentIndexOf,
} from './log-reader.ts'
import { type ReplayVisitor, replayBatches } from './log-replay.ts'
import { LogReplica } from './log-replica.ts'
import { missingRanges } from './missing-records.ts'
import { countExpiredSegments } from './retention.ts'
import { restoreState } from './state-restore.ts'
import type { AbortedTransaction } from './transaction-index.ts'

export type { LogHooks, LogRefusal, TakenSnapshot } from './log-context.ts'
export type { LogRead } from './log-read.ts'
export type { FoundRecord } from './log-reader.ts'

/** The results of looking into a log. */
type Findable = LogRead | FoundRecord | null

/**
 * One partition's log: record batches are appended and read, and go when retention says so. State changes synchronously; what
 * the disk does about it comes back through `onProgress`. Which batches there may be is decided by `replica`.
 */
export class Log {
  readonly path: string
  readonly group: JournalGroup
  /** Term, vote, marks and cuts. */
  readonly replica: LogReplica
  /** The batches, for those who check and rewrite files behind the back of readers: the scrub and compaction. */
  readonly batches: LogBatches
  readonly corruptions = new Corruptions()
  /** Called, synchronously, when written or durable end, the durability of a mark, or `refusal` changed. */
  onProgress: (() => void) | null = null
  /** Whether somebody waits for what is written before it is durable. Asked before each small write, which is else synced by the same call. */
  isWrittenAwaited: () => boolean = () => true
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
      () => this.replica.progressed(),
      () => this.isWrittenAwaited(),
    )
    this.replica = new LogReplica({
      batches: this.batches,
      damage: opened.damage,
      onProgress: () => this.onProgress?.(),
      restore: () => {
        this.corruptions.forget(this.startOffset, this.endOffset)
        return this.restoreState()
      },
    })
    this.#unwatchHealth = context.health.onFailure((failure) => {
      this.batches.appender.failed(failure)
      this.onProgress?.()
    })
    for (const range of missingRanges(opened.segments)) this.corruptions.add(range)
    const firstBase = opened.segments[0]!.baseOffset
    if (opened.damage === null) this.batches.appender.start()
    else if (firstBase > this.startOffset)
      this.corruptions.add({ baseOffset: this.startOffset, endOffset: firstBase })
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

  /** Next offset to be given; counts what is queued. */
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
    return this.batches.segments.count
  }

  /** Limit of retention, set by the owner. Nothing below it is ever cut off. */
  get highWatermark(): number {
    return this.batches.highWatermark
  }

  set highWatermark(offset: number) {
    this.batches.highWatermark = offset
  }

  get config(): LogConfig {
    return this.batches.config
  }

  /** Takes effect with the next append, roll or retention pass. */
  set config(config: LogConfig) {
    this.batches.config = config
  }

  /** First offset that has not been compacted; null: the log never was, and has no gaps. */
  get cleanedEnd(): number | null {
    return this.batches.cleanedEnd
  }

  /** No record from here on has made an earlier one go, not even where a compaction is under way or was broken off. */
  get compactedTo(): number {
    return Math.max(this.batches.cleanedEnd ?? 0, this.batches.compactingTo)
  }

  /** Sets how far the log is compacted; for compaction. */
  set cleanedEnd(offset: number | null) {
    this.batches.cleanedEnd = offset
  }

  /** Read only for others. */
  get marks(): Marks {
    return this.group.marks
  }

  /** The damage for which the log is read and takes nothing, though the disk is well: records are missing. */
  get damage(): StorageError | null {
    return this.replica.damage
  }

  /** Whether the log has corrupt ranges that other replicas may replace at any time. */
  get isBeingRepaired(): boolean {
    return this.corruptions.count > 0 && this.replica.hasOtherVoters
  }

  /** The refusal with which `append` would be answered now, or null. */
  refusal(): LogRefusal | null {
    if (this.#context.health.failure !== null) return 'failed'
    if (this.#isClosed) return 'closed'
    if (this.damage !== null) return 'damaged'
    const { lack } = this.batches.appender
    if (lack !== null) return lack === 'no-space' ? 'full' : lack
    return this.#context.health.isStalled ? 'stalled' : null
  }

  /** Whether there is hardly any room on the disk, so that records of clients are to be refused. */
  get isShort(): boolean {
    return this.#context.health.isShort
  }

  /**
   * Takes one validated batch, stamped with an offset of at least `endOffset` and the term of the last mark. The bytes
   * are borrowed until `writtenEndOffset` has passed them (on a full disk that may be long after whoever sent them was
   * answered) or the log is closed. A batch that starts a new segment has the hooks take a snapshot first: what is
   * derived from a batch is derived after this returns.
   */
  append(batch: Buffer): void {
    assert(this.refusal() === null && !this.batches.isCutting, 'cannot append to a log that is not writable')
    assert(
      batchLeaderEpoch(batch, 0) === this.marks.last().term,
      "a batch's leader epoch must match the log's current term",
    )
    this.batches.append(batch)
    this.#context.busyLogs.add(this)
  }

  /** Moves the end up to `offset`: the leader has no batch before it, compaction has left none. See LogBatches.fillTo. */
  fillTo(offset: number): void {
    this.batches.fillTo(offset)
  }

  /**
   * Whole batches, from the one that holds `fromOffset` on (E5): up to `maxBytes`, or one whole batch above it where
   * `atLeastOneBatch` (E3); never beyond `limitOffset`, which is a batch boundary; of one segment. What was not yet
   * written is not read. A promise where headers must be looked up on the disk.
   */
  read(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
  ): LogRead | Promise<LogRead> {
    return this.#read(fromOffset, maxBytes, limitOffset, atLeastOneBatch)
  }

  /** The same for a replica, which also gets batches without records where they say something of a producer. */
  readForReplica(fromOffset: number, maxBytes: number, limitOffset: number): LogRead | Promise<LogRead> {
    return this.#read(fromOffset, maxBytes, limitOffset, true, isFilling)
  }

  /** Most reads are answered at once, and take no more than the reader does. */
  #read(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    skips?: BatchFilter,
  ): LogRead | Promise<LogRead> {
    const { reader, isCutting } = this.batches
    const read = isCutting ? null : reader.read(fromOffset, maxBytes, limitOffset, atLeastOneBatch, skips)
    if (read !== null && !(read instanceof Promise)) return read
    return this.#readLate(read, [fromOffset, maxBytes, limitOffset, atLeastOneBatch, skips])
  }

  #readLate(begun: Promise<LogRead> | null, asked: Parameters<LogReader['read']>): Promise<LogRead> {
    const find = (): LogRead | Promise<LogRead> => this.batches.reader.read(...asked)
    return begun === null ? this.#behindCuts(find) : this.#unlessCut(begun, find)
  }

  /** While the log is cut its files hold what it has no more, and for a moment its indexes do not agree with them: readers wait. */
  async #behindCuts<Found extends Findable>(find: () => Found | Promise<Found>): Promise<Found> {
    while (this.batches.isCutting) await this.batches.cutEnds()
    const found = find()
    return found instanceof Promise ? await this.#unlessCut(found, find) : found
  }

  /** Looks again where a cut has begun since: what was found may be of what is gone, and what was not may be there. */
  #unlessCut<Found extends Findable>(
    found: Promise<Found>,
    find: () => Found | Promise<Found>,
  ): Promise<Found> {
    const { cutCount } = this.batches
    return found.then(
      (late) => {
        if (this.batches.cutCount === cutCount) return late
        if (late !== null && 'source' in late) releaseSource(late.source)
        return this.#behindCuts(find)
      },
      (error: unknown) => {
        if (this.batches.cutCount === cutCount) throw error
        return this.#behindCuts(find)
      },
    )
  }

  /** The file that has the batch of an offset. */
  pathOf(offset: number): string {
    const { list } = this.batches.segments
    return list[segmentIndexOf(list, offset)]!.logPath
  }

  /** The first record that is not before `timestampMs`, below `limitOffset` (E13). */
  offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<FoundRecord | null> {
    return this.#behindCuts(() => this.batches.reader.offsetForTimestamp(timestampMs, limitOffset))
  }

  /** The first record with the latest timestamp, below `limitOffset` (E13: −3). */
  maxTimestampOffset(limitOffset: number): Promise<FoundRecord | null> {
    return this.#behindCuts(() => this.batches.reader.maxTimestampOffset(limitOffset))
  }

  /** Kafka's OffsetForLeaderEpoch (E15). */
  endOffsetForEpoch(epoch: number): { epoch: number; endOffset: number } {
    return this.marks.endOffsetForEpoch(epoch, this.endOffset)
  }

  /**
   * Shows every written batch from the one that holds `offset` on; below the start of the log, what is still there. Whole,
   * unless `walk` reads less. The bytes are borrowed during the call. Keeps no turn of the event loop for long.
   */
  async forEachBatchFrom(offset: number, visit: ReplayVisitor, walk = walkVerifiedBatches): Promise<void> {
    const from = Math.max(offset, this.batches.segments.list[0]!.baseOffset)
    await replayBatches(this.batches, from, this.writtenEndOffset, visit, walk)
  }

  /** A marker that was appended has aborted a transaction. */
  addAborted(transaction: AbortedTransaction): void {
    this.batches.aborted.add(transaction)
  }

  /** The aborted transactions with records among the offsets from `from` to before `end`, by first offset (E11). */
  abortedBetween(from: number, end: number): readonly AbortedTransaction[] {
    return this.batches.aborted.between(from, end)
  }

  /**
   * Moves the start of the log up to `offset`, at most the high watermark. Resolves when that is on stable storage, and to
   * the number of segments that go, because they lie below it.
   */
  async advanceStartTo(offset: number): Promise<number> {
    assert(offset <= this.highWatermark, 'the log start offset must not exceed the high watermark')
    if (this.#isClosed) throw new StorageError('missing', this.path, 'the log is closed')
    // In the cached mode that may lie behind what a power cut leaves: the log would end before its start.
    if (offset > this.durableEndOffset) await this.flushTo(offset)
    if (this.batches.isCutting) return 0
    const moved = this.replica.moveStart(offset)
    // It may move on meanwhile, and a crash take that back: what lies between is still needed then.
    const { startOffset } = this
    await moved
    return this.#deleteBelow(startOffset)
  }

  async #deleteBelow(startOffset: number): Promise<number> {
    const { segments, appender, aborted, snapshots } = this.batches
    if (!this.batches.isCutting && !this.#isClosed) await releaseActiveSegment(this, startOffset)
    if (this.batches.isCutting || this.#isClosed) return 0
    const count = await segments.deleteBelow(startOffset, appender.segment, this.config)
    aborted.forgetBelow(startOffset)
    this.corruptions.forget(startOffset, this.endOffset)
    if (count > 0) await snapshots.prune(segments.list)
    return count
  }

  /** Has the last segment get no more batches. Resolves to whether there was room for another one. */
  beginSegment(): Promise<boolean> {
    const { appender } = this.batches
    appender.enqueueSegment(this.batches.roll(this.endOffset))
    return appender.drainedUnlessFull()
  }

  /** The offset at which the log would begin if retention deleted now what it lets go. `times`: it would keep so many times as much. */
  retainedFrom(nowMs: number, times = 1): number {
    const { list } = this.batches.segments
    const blockedEnd = this.#expiredBlockedEnd(nowMs, times)
    if (blockedEnd !== null) return blockedEnd
    const count = this.#countExpired(nowMs, this.highWatermark, times)
    return count === 0 ? this.startOffset : (list[count]?.baseOffset ?? this.endOffset)
  }

  /** If an expired segment has a write that waits for disk space, the end of its committed records. Otherwise null. */
  #expiredBlockedEnd(nowMs: number, times = 1): number | null {
    const { lack, segment } = this.batches.appender
    if (lack !== 'no-space') return null
    const count = this.#countExpired(nowMs, segment.endOffset, times)
    return count > this.batches.segments.list.indexOf(segment) ? this.highWatermark : null
  }

  #countExpired(nowMs: number, highWatermark: number, times = 1): number {
    // -1 is no limit, and stays below 0.
    const retentionMs = this.config.retentionMs * times
    const retentionBytes = this.config.retentionBytes * times
    const limits = { retentionMs, retentionBytes, nowMs, highWatermark }
    return this.config.deletes ? countExpiredSegments(this.batches.segments.retained(), limits) : 0
  }

  /** Deletes what retention lets go, below the high watermark and `neededFrom`. Resolves to the number of segments. */
  async applyRetention(nowMs: number, neededFrom = Number.POSITIVE_INFINITY): Promise<number> {
    const { segments, isCutting, reader } = this.batches
    reader.expireRecentWrites()
    if (isCutting || this.refusal() === 'failed' || this.#isClosed || this.damage !== null) return 0
    // The log starts within an unstored batch. Waiting for it on a full disk would block the retention of all logs.
    if (this.startOffset > this.durableEndOffset) return 0
    const blockedEnd = this.#expiredBlockedEnd(nowMs)
    if (blockedEnd !== null) return this.advanceStartTo(Math.min(blockedEnd, neededFrom))
    const before = segments.count
    const expired = this.#countExpired(nowMs, Math.min(this.highWatermark, neededFrom))
    if (expired === 0) return this.advanceStartTo(this.startOffset)
    let startOffset = segments.list[Math.min(expired, before - 1)]!.baseOffset
    const { endOffset } = this
    // If the disk is too full for a new segment, the last one stays, and deleting the others frees space.
    if (expired === before && (await this.beginSegment())) startOffset = endOffset
    return this.#isClosed ? 0 : this.advanceStartTo(startOffset)
  }

  /** Brings to the disk what makes a restart quick: index entries and, now and then, a snapshot. null: it is there. */
  checkpoint(): Promise<void> | null {
    const { segments, snapshots, isCutting } = this.batches
    if (!segments.active.hasUnwritten && !snapshots.isDue) return null
    if (this.refusal() !== null || isCutting) return null
    const done = this.#checkpoint().catch((error: unknown) => {
      // Closed meanwhile, or deleted: there is nothing to be brought to the disk any more.
      if (!this.#isClosed) throw error
    })
    this.#checkpointing = done.catch(() => {})
    return done
  }

  /** Whether the file that takes the next batches is open. */
  get isOpen(): boolean {
    return this.batches.segments.active.file.shared !== null
  }

  /** Resolves to false where that file has no name any more. */
  async isActiveFileThere(): Promise<boolean> {
    const { context, segments } = this.batches
    const { active } = segments
    const isMoving = (): boolean =>
      this.batches.isCutting ||
      active.file.isPinned ||
      this.refusal() === 'closed' ||
      segments.active !== active
    if (isMoving() || !active.isOnDisk) return true
    try {
      return (await context.fileSystem.stat(active.logPath)) !== null || isMoving()
    } catch (error) {
      // Who writes to it hears more of that.
      if (error instanceof StorageError) return true
      throw error
    }
  }

  async #checkpoint(): Promise<void> {
    const { segments, snapshots, appender } = this.batches
    await segments.active.persistIndexes()
    if (!snapshots.isDue || this.refusal() !== null || this.batches.isCutting) return
    const offset = this.endOffset
    snapshots.take(offset)
    if (!(await appender.flushed()) || this.endOffset < offset) return
    await snapshots.writeTaken(offset)
    await snapshots.prune(segments.list)
  }

  /** Restores the producer state and the aborted transactions. `names` lists the log's directory, if that is known. */
  async restoreState(names: readonly string[] | null = null): Promise<void> {
    await restoreState(this.batches, names ?? (await this.#context.fileSystem.list(this.path)))
  }

  /** Resolves when what is before `endOffset` is on stable storage. In the cached mode it may be committed before. */
  flushTo(endOffset: number): Promise<void> {
    return this.batches.appender.flush(endOffset)
  }

  /** Resolves when everything appended so far is on stable storage. */
  flushAll(): Promise<void> {
    return this.batches.appender.flush()
  }

  /** Waits as `flushAll` does, and resolves to true; to false as soon as there is no room or descriptor for it. */
  flushedUnlessFull(): Promise<boolean> {
    return this.batches.appender.flushed()
  }

  /**
   * Ends in order, with indexes and a snapshot complete. What the full disk keeps from being written was never acknowledged:
   * it is dropped, with what was derived from it. The journal says that the log needs no scan, not this.
   */
  async close(): Promise<void> {
    if (this.#isClosed) return
    if (this.#context.health.failure === null && this.damage === null) {
      await this.batches.complete()
      this.replica.complete()
    }
    await this.abandon()
  }

  /** Abandons a log whose directory is to go: a cut that is under way ends first, since it would find no files. */
  async discard(): Promise<void> {
    const { batches } = this
    this.#isClosed = true
    // A cut waits for what is queued, and on a full disk for ever.
    if (batches.isCutting && !(await batches.appender.drainedUnlessFull())) await batches.appender.close()
    while (batches.isCutting) await batches.cutEnds()
    await this.abandon()
  }

  /** Lets go of files and memory and writes nothing more. */
  async abandon(): Promise<void> {
    const { segments, appender, run } = this.batches
    this.#isClosed = true
    this.#context.busyLogs.delete(this)
    await appender.close()
    // Another log may come to lie at its path.
    await this.#checkpointing
    await segments.close()
    this.#unwatchHealth()
    run.clear()
  }
}
