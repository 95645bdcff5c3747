import { assert } from '../../base/assert.ts'
import { batchBaseOffset, batchRecordCount } from '../../protocol/record-batch.ts'
import { asStorageError, isUnreadable, type StorageError } from '../files/storage-error.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { Appender } from './appender.ts'
import { emptyBatches } from './empty-batches.ts'
import type { LogConfig } from './log-config.ts'
import type { LogContext, OpenedLog } from './log-context.ts'
import { LogReader } from './log-reader.ts'
import { LogSegments } from './log-segments.ts'
import { LogSnapshots } from './log-snapshots.ts'
import type { Segment } from './segment.ts'
import type { SegmentSummaries } from './segment-summaries.ts'
import type { CachedRun } from './tail-cache.ts'
import { TransactionIndex } from './transaction-index.ts'

/**
 * The batches of one log, wherever they are by now (queued, cached, in segments), and what is kept by their offsets. It
 * owns where the log ends: there it grows, and there it is cut. Of terms it knows nothing: whoever cuts has told the journal.
 */
export class LogBatches {
  readonly context: LogContext
  readonly path: string
  readonly group: JournalGroup
  readonly segments: LogSegments
  readonly summaries: SegmentSummaries
  readonly aborted: TransactionIndex
  readonly snapshots: LogSnapshots
  readonly run: CachedRun
  readonly appender: Appender
  readonly reader: LogReader
  config: LogConfig
  /** The high watermark: nothing below it is cut off, and nothing from there on is deleted. */
  highWatermark: number
  /** First offset that has not been compacted; null: the log never was, and has no gaps. */
  cleanedEnd: number | null
  /** The end of the furthest compaction that was begun since the start. */
  compactingTo = 0
  /** The number of segment swaps since startup that purged tombstones or transaction markers. */
  purgeCount = 0
  readonly #onProgress: () => void
  #endOffset: number
  #isCutting = false
  /** Counts the cuts that have begun. */
  cutCount = 0
  #cutWaiters: (() => void)[] = []

  /**
   * `onProgress` is called, synchronously, when written or durable end changed, or what the appender lacks. `isWrittenAwaited`: see
   * `Log`.
   */
  constructor(
    context: LogContext,
    opened: OpenedLog,
    onProgress: () => void,
    isWrittenAwaited: () => boolean,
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
    this.aborted = new TransactionIndex(context.fileSystem, path, opened.summaries)
    this.snapshots = new LogSnapshots(context, path, opened.hooks, (offset) =>
      this.aborted.persist(this.segments.baseOffsets(), offset),
    )
    this.run = context.tailCache.openRun()
    const { active } = this.segments
    this.#endOffset = active.endOffset
    this.appender = new Appender({
      fileSystem: context.fileSystem,
      environment: context.environment,
      health: context.health,
      directory: path,
      segment: active,
      endOffset: active.endOffset,
      isCached: () => this.config.durability === 'cached',
      isWrittenAwaited,
      onRoll: (from, to) => this.#completeRoll(from, to),
      onProgress,
    })
    this.reader = new LogReader(this, this.segments.list, this.run, context.segmentCache)
  }

  get startOffset(): number {
    return this.group.startOffset
  }

  /** Next offset to be given; counts what is queued. */
  get endOffset(): number {
    return this.#endOffset
  }

  get writtenEndOffset(): number {
    return this.appender.writtenEnd
  }

  get durableEndOffset(): number {
    return this.appender.durableEnd
  }

  /** Bytes of a segment that are in its file. */
  writtenBytes(segment: Segment): number {
    return this.appender.writtenBytes(segment)
  }

  /** Whether a cut is not yet on stable storage: nothing else may change the log until then. */
  get isCutting(): boolean {
    return this.#isCutting
  }

  /** See Log.append. */
  append(batch: Buffer): void {
    const baseOffset = batchBaseOffset(batch, 0)
    if (baseOffset < this.#endOffset) this.#beginAt(baseOffset)
    if (baseOffset > this.#endOffset) this.fillTo(baseOffset)
    const isEmptied = batchRecordCount(batch, 0) === 0
    if (isEmptied) this.allowGaps()
    const segment = this.#add(batch)
    const end = segment.endOffset
    // No reader gets an empty batch alone (E17): it is looked for in the file.
    if (isEmptied) this.run.clear()
    else this.run.add(batch, baseOffset, end, segment, segment.byteLength - batch.length)
  }

  /** The first batch of an empty log begins before the log starts: some of its records are deleted. */
  #beginAt(baseOffset: number): void {
    const { list, byteLength } = this.segments
    assert(list.length === 1 && byteLength === 0 && !list[0]!.isOnDisk, 'log offsets must increase')
    list.pop()
    this.#endOffset = baseOffset
    this.appender.startOver(this.segments.add(baseOffset, this.config))
  }

  /**
   * Moves the end up to `offset` by batches without records: compaction elsewhere has left none there. So offsets follow on
   * each other in the files, which is what the scan after a crash goes by.
   */
  fillTo(offset: number): void {
    this.allowGaps()
    for (const batch of emptyBatches(this.group.marks, this.#endOffset, offset)) this.#add(batch)
    this.run.clear()
  }

  /** Notes that there may be batches without records. Returns the LSN behind which the disk has that. */
  allowGaps(): number {
    const { journal } = this.context
    this.cleanedEnd ??= this.startOffset
    return this.group.hasGaps ? journal.lastLsn : journal.append({ type: 'gaps', ref: this.group.ref })
  }

  /** See JournalGroup.purgedEnd. */
  get purgedEnd(): number {
    return this.group.purgedEnd
  }

  /** Raises `purgedEnd`. Returns the LSN that must be durable before the log lacks a tombstone or marker below `offset`. */
  raisePurgedEnd(offset: number): number {
    const { journal } = this.context
    if (offset <= this.purgedEnd) return journal.lastLsn
    return journal.append({ type: 'purged', ref: this.group.ref, endOffset: offset })
  }

  /** Puts a batch at the end, and returns the segment that it is in. */
  #add(batch: Buffer): Segment {
    let segment = this.segments.active
    if (segment.shouldRoll(batch, this.config)) segment = this.roll(this.#endOffset)
    const position = segment.add(batch, 0, this.config.indexIntervalBytes)
    segment.recentBytes += batch.length
    this.#endOffset = segment.endOffset
    this.snapshots.bytesSince += batch.length
    this.appender.enqueue(batch, segment, position, this.#endOffset)
    return segment
  }

  /** Begins a segment, whose file is made when something is written to it. */
  roll(baseOffset: number): Segment {
    this.snapshots.take(baseOffset)
    return this.segments.add(baseOffset, this.config)
  }

  /** `from` is synced and gets no more batches. */
  async #completeRoll(from: Segment, to: Segment): Promise<void> {
    await this.snapshots.writeTaken(to.baseOffset)
    await from.seal(true)
    this.segments.sealed(from)
  }

  /**
   * Ends the log at `offset`, a boundary of batches, at once. The files follow when the journal is durable up to `lsn`, where
   * it says so. `whenCut` is done when they are too, before anything is written again. If the records before `offset`
   * are corrupt or missing, `onDamage` is called and the files are left unfinished. Any other error fails the directory.
   */
  async cutTo(
    offset: number,
    lsn: number,
    whenCut: () => Promise<void>,
    onDamage: (fault: StorageError) => void,
  ): Promise<void> {
    this.#isCutting = true
    this.cutCount++
    this.#endOffset = offset
    this.appender.cut(offset)
    this.run.truncateTo(offset)
    this.reader.forget()
    await this.#whileStill(async () => {
      await this.context.journal.durable(lsn)
      const positionOf = (segment: Segment): Promise<number> => this.reader.batchPosition(segment, offset)
      await this.segments.cutTo(offset, this.config, positionOf)
      await this.appender.cutFiles(this.segments.active, offset)
      await this.snapshots.removeBeyond(offset)
      await this.aborted.truncateTo(offset, this.segments.baseOffsets())
      await whenCut()
    }, onDamage)
  }

  /** Empties the log as `cutTo` does, but nothing is left: it goes on at `startOffset`. */
  async startOver(startOffset: number, lsn: number, whenCut: () => Promise<void>): Promise<void> {
    this.#isCutting = true
    this.cutCount++
    this.#endOffset = startOffset
    this.highWatermark = Math.max(this.highWatermark, startOffset)
    this.appender.cut(-1)
    this.run.clear()
    this.reader.forget()
    await this.#whileStill(async () => {
      await this.context.journal.durable(lsn)
      await this.segments.replaceAll(startOffset, this.config)
      await this.snapshots.removeBeyond(-1)
      await this.aborted.truncateTo(-1, [])
      this.appender.startOver(this.segments.active)
      await whenCut()
    })
  }

  /** Runs `change` while the appender stands still. */
  async #whileStill(change: () => Promise<void>, onDamage?: (fault: StorageError) => void): Promise<void> {
    await this.appender.drained()
    await this.appender.pause()
    try {
      await change()
    } catch (error) {
      const failure = asStorageError(error, this.path)
      if (onDamage !== undefined && isUnreadable(error)) onDamage(error)
      else {
        this.context.health.fail(failure)
        throw failure
      }
    } finally {
      this.#isCutting = false
      this.appender.resume()
      for (const wake of this.#cutWaiters.splice(0)) wake()
    }
    this.#onProgress()
  }

  /** Resolves when the cut that is under way has ended, however. */
  cutEnds(): Promise<void> {
    return new Promise((resolve) => this.#cutWaiters.push(resolve))
  }

  /**
   * Brings everything to the disk, with indexes and a snapshot. What the full disk keeps from being written was never
   * acknowledged: it is dropped, with what was derived from it.
   */
  async complete(): Promise<void> {
    // During a truncation, the producer state either includes the removed batches or is only partly restored.
    const isStateCurrent = !this.#isCutting
    if (await this.appender.flushed()) {
      // Where little was appended since the last one, the next start goes through that.
      if (isStateCurrent && this.snapshots.isDueAtClose) this.snapshots.take(this.#endOffset)
      await this.segments.active.seal(false)
    } else await this.#dropQueued()
    await this.snapshots.writeTaken(this.#endOffset)
  }

  async #dropQueued(): Promise<void> {
    this.#endOffset = this.appender.writtenEnd
    this.appender.cut(this.#endOffset)
    this.run.truncateTo(this.#endOffset)
    this.snapshots.forgetBeyond(this.#endOffset)
    // What was written before may not have been synced, and the next start believes what was closed.
    if (this.appender.segment.isOnDisk) await this.appender.segment.file.sync()
    await this.context.fileSystem.syncDirectory(this.path)
  }
}
