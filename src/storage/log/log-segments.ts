import type { Timer } from '../../base/environment.ts'
import { offsetOfName } from '../files/file-names.ts'
import { syncNames } from '../files/file-system.ts'
import { untilNothingLacks } from '../files/lack-retry.ts'
import { asStorageError, isLack } from '../files/storage-error.ts'
import { markSegmentDeleted, unlinkDeletedSegment } from './deleted-segment.ts'
import type { LogConfig } from './log-config.ts'
import type { LogContext } from './log-context.ts'
import { checkComplete } from './missing-records.ts'
import type { RetainedSegment } from './retention.ts'
import { Segment } from './segment.ts'
import type { SegmentSummaries } from './segment-summaries.ts'
import { decideSwap, finishSwap } from './segment-swaps.ts'

/** Segments that compaction has made one of. */
interface SegmentSwap {
  /** Neighbours. */
  readonly old: readonly Segment[]
  /** The new segment, as a pinned file with the suffix `.cleaned`; it has the base offset of the first old one. */
  readonly fresh: Segment
  /** The time for which the old files stay for those who read them. */
  readonly deleteDelayMs: number
  /** Runs when nothing can come in between any more, and may lack room: nothing has changed then. */
  before(): Promise<void>
  /** Called in the same turn in which readers start to see the new segment. */
  swapped?(): void
  /** The broker stops: what lacks room is left to the next start. */
  isStopped(): boolean
}

/** The segments of one log, oldest first, at least one; the last takes appends. */
export class LogSegments {
  readonly list: Segment[]
  readonly #context: LogContext
  readonly #directory: string
  readonly #summaries: SegmentSummaries
  /** The change of files that is under way. */
  #changing: Promise<unknown> = Promise.resolve()
  #isClosed = false
  /** The timers of the removal of deleted segments' files; what is cancelled is done at the next opening. */
  readonly #removals = new Set<Timer>()

  constructor(context: LogContext, directory: string, segments: Segment[], summaries: SegmentSummaries) {
    this.#summaries = summaries
    this.#context = context
    this.#directory = directory
    this.list = segments
  }

  get count(): number {
    return this.list.length
  }

  get active(): Segment {
    return this.list[this.list.length - 1]!
  }

  /** Changes of files come one after the other, so that each finds the names as they were left. */
  #exclusive<T>(change: () => Promise<T>): Promise<T> {
    const done = this.#changing.then(change)
    this.#changing = done.catch(() => {})
    return done
  }

  baseOffsets(): readonly number[] {
    return this.list.map((segment) => segment.baseOffset)
  }

  get byteLength(): number {
    return this.list.reduce((sum, segment) => sum + segment.byteLength, 0)
  }

  /** Puts a new segment, which has no file yet, at `index`. Default: at the end. */
  add(baseOffset: number, config: LogConfig, index = this.list.length): Segment {
    const { fileSystem, openFiles, environment } = this.#context
    const jitterMsMax = Math.min(config.segmentJitterMs, config.segmentMs)
    const segment = new Segment({
      fileSystem,
      openFiles,
      directory: this.#directory,
      baseOffset,
      createdMs: environment.wallMs(),
      jitterMs: Math.floor(environment.random() * jitterMsMax),
      isOnDisk: false,
      summaries: this.#summaries,
      preallocatedBytes: config.preallocates ? config.segmentBytesMax : 0,
    })
    this.list.splice(index, 0, segment)
    return segment
  }

  /** Notes that nothing more is written to a segment: what of it is in memory may go when others need the room. */
  sealed(segment: Segment): void {
    if (this.list.includes(segment)) this.#context.segmentCache.touch(segment)
  }

  /**
   * Removes the segments that start behind `offset`, names and all, and makes it the end of the last one left: `positionOf`
   * says where in its file that is. The file itself is not cut.
   */
  async cutTo(
    offset: number,
    config: LogConfig,
    positionOf: (segment: Segment) => Promise<number>,
  ): Promise<void> {
    await this.#exclusive(() => this.#cutBehind(offset, config))
    const { active } = this
    // What was to be its first batch has been cut off before it was written.
    if (!active.isOnDisk) return active.beginAnew()
    if (active.missingFrom !== null && offset > active.missingFrom) checkComplete(active)
    const end = offset >= active.endOffset ? active.byteLength : await positionOf(active)
    await active.truncateTo(end, config.indexIntervalBytes)
  }

  async #cutBehind(offset: number, config: LogConfig): Promise<void> {
    const before = this.list.length
    while (this.list.length > 1 && this.active.baseOffset > offset) await this.#remove(this.list.pop()!)
    if (this.list.length < before) await this.#context.fileSystem.syncDirectory(this.#directory)
    this.#summaries.retain(this.baseOffsets())
    const { active } = this
    this.#context.segmentCache.forget(active)
    if (!active.isOnDisk) return
    await active.loadIndexes(config.indexIntervalBytes)
  }

  /** Removes them all; one that starts at `startOffset` takes their place. */
  replaceAll(startOffset: number, config: LogConfig): Promise<void> {
    return this.#exclusive(async () => {
      // The list must never be empty across an await: checkpoints and retention read `active` at any time.
      const removed = this.list.splice(0)
      this.add(startOffset, config)
      for (const segment of removed) await this.#remove(segment)
      await this.#context.fileSystem.syncDirectory(this.#directory)
      this.#summaries.retain([])
    })
  }

  /** Deletes the segment files that recovery left out of a corrupt log. They would overlap what is replicated next. */
  removeUnlisted(): Promise<void> {
    return this.#exclusive(async () => {
      const { fileSystem } = this.#context
      const listed = new Set(this.list.filter(({ isOnDisk }) => isOnDisk).map(({ baseOffset }) => baseOffset))
      for (const name of await fileSystem.list(this.#directory)) {
        const baseOffset = offsetOfName(name, '.log')
        if (baseOffset === null || listed.has(baseOffset)) continue
        const path = `${this.#directory}/${name.slice(0, -'.log'.length)}`
        await markSegmentDeleted(fileSystem, path, false)
        await unlinkDeletedSegment(fileSystem, path)
      }
      await fileSystem.syncDirectory(this.#directory)
    })
  }

  /**
   * Puts `fresh` in the place of `old`. False: those are not there any more, and nothing has changed. Readers that hold an old
   * file read on. Where room or descriptors are lacking nothing has changed, or it goes on when there are some. What else fails
   * here ends the directory.
   */
  compact(swap: SegmentSwap): Promise<boolean> {
    return this.#exclusive(async () => {
      const { old, fresh } = swap
      const { health } = this.#context
      const at = this.list.indexOf(old[0]!)
      const areThere = at >= 0 && old.every((segment, index) => this.list[at + index] === segment)
      if (!areThere || this.#isClosed || health.failure !== null) return false
      try {
        await swap.before()
        await decideSwap(this.#context.fileSystem, this.#directory, fresh.baseOffset)
        this.list.splice(at, old.length, fresh)
        swap.swapped?.()
        await this.#goThrough(swap)
      } catch (error) {
        if (!isLack(error)) health.fail(asStorageError(error, fresh.path))
        throw error
      } finally {
        fresh.file.isPinned = false
      }
      this.sealed(fresh)
      this.#summaries.retain(this.baseOffsets())
      this.#unlinkLater(old, swap.deleteDelayMs)
      return true
    })
  }

  /** Carries out a decided swap, from which there is no way back. */
  async #goThrough(swap: SegmentSwap): Promise<void> {
    const { old, fresh } = swap
    const { fileSystem, segmentCache } = this.#context
    for (const segment of old) {
      segmentCache.forget(segment)
      segment.file.retire()
    }
    for (const segment of old)
      await this.#whenThereIsRoom(swap, () => segment.markDeleted(segment === old[0]))
    // The old indexes are gone for good before there is a log file that they don't belong to.
    await this.#whenThereIsRoom(swap, () => syncNames(fileSystem, this.#directory))
    // As long as the swap is not finished a start makes them anew: from then on nobody looks whether they are whole.
    await fresh.seal(true)
    await this.#whenThereIsRoom(swap, () => finishSwap(fileSystem, this.#directory, fresh.baseOffset))
    await this.#whenThereIsRoom(swap, () => syncNames(fileSystem, this.#directory))
  }

  /** Repeats `step` until it lacks nothing. */
  #whenThereIsRoom({ isStopped }: SegmentSwap, step: () => Promise<void>): Promise<void> {
    return untilNothingLacks(this.#context.environment, step, () => this.#isClosed || isStopped())
  }

  async #remove(segment: Segment): Promise<void> {
    this.#context.segmentCache.forget(segment)
    segment.file.closeFile()
    if (!segment.isOnDisk) return
    await segment.markDeleted()
    await segment.unlinkDeleted()
  }

  /**
   * Deletes what lies wholly below `startOffset`, of the segments before `busy`: at once for readers to come, the files
   * after the delay. Resolves to the number of segments.
   */
  deleteBelow(startOffset: number, busy: Segment, config: LogConfig): Promise<number> {
    return this.#exclusive(() => this.#deleteBelow(startOffset, busy, config))
  }

  async #deleteBelow(startOffset: number, busy: Segment, config: LogConfig): Promise<number> {
    let count = 0
    while (this.list.length > 1 && this.list[0] !== busy && this.list[1]!.baseOffset <= startOffset) {
      const segment = this.list.shift()!
      count++
      this.#context.segmentCache.forget(segment)
      segment.file.closeFile()
      await this.#deleteLater(segment, config.fileDeleteDelayMs)
    }
    if (count > 0) this.#summaries.retain(this.baseOffsets())
    return count
  }

  async #deleteLater(segment: Segment, delayMs: number): Promise<void> {
    await segment.markDeleted().catch((error: unknown) => this.#removalFailed(error, segment.path))
    this.#unlinkLater([segment], delayMs)
  }

  #unlinkLater(segments: readonly Segment[], delayMs: number): void {
    const { environment, health } = this.#context
    const removal = environment.setTimer(health.deleteDelayMs(delayMs), () => {
      this.#removals.delete(removal)
      void this.#exclusive(async () => {
        for (const segment of segments) {
          if (this.#isClosed || health.failure !== null) return
          await segment.unlinkDeleted()
        }
      }).catch((error: unknown) => this.#removalFailed(error, this.#directory))
    })
    if (this.#isClosed) removal.cancel()
    else this.#removals.add(removal)
  }

  /** Fails the directory, but not for a lack of room or descriptors: the files are then removed at the next opening. */
  #removalFailed(error: unknown, path: string): void {
    if (!isLack(error)) this.#context.health.fail(asStorageError(error, path))
  }

  /** The segments as retention sees them. */
  retained(): RetainedSegment[] {
    return this.list.map((segment) => ({
      byteLength: segment.byteLength,
      timestampMs: segment.maxTimestamp >= 0 ? segment.maxTimestamp : segment.createdMs,
      endOffset: segment.endOffset,
    }))
  }

  /** Resolves when no change of files is under way. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const removal of this.#removals) removal.cancel()
    this.#removals.clear()
    await this.#changing
    for (const segment of this.list) {
      this.#context.segmentCache.forget(segment)
      segment.file.closeFile()
    }
  }
}
