import type { Timer } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { DELETED_SUFFIX, parseFileOffset } from '../files/file-names.ts'
import { syncDirectoryStrict } from '../files/file-system.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import type { LogConfig } from './log-config.ts'
import type { LogContext } from './log-context.ts'
import type { SegmentRetentionInfo } from './retention.ts'
import { checkSegmentComplete, Segment } from './segment.ts'
import { markSegmentDeleted, unlinkDeletedSegment } from './segment-deletion.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'
import { commitSwap, finishSwap } from './segment-swaps.ts'

/** A request to replace adjacent segments with one new segment, after compaction or repair. */
interface SegmentSwap {
  /** The adjacent segments to replace. */
  readonly oldSegments: readonly Segment[]
  /**
   * The replacement, whose file is pinned open and has the suffix `.cleaned`. It has the base offset of the
   * first old segment.
   */
  readonly newSegment: Segment
  /** How long the old files are kept for reads in progress. */
  readonly deleteDelayMs: number
  /**
   * Runs just before the new segment replaces the old ones, while other file changes are excluded. If it
   * fails on a full disk, the swap does not happen.
   */
  beforeSwap(): Promise<void>
  /** Called synchronously when the new segment becomes visible to readers. */
  onSwapped?(): void
  /**
   * Returns whether the broker is shutting down. Steps blocked by a full disk are then left to the next
   * startup.
   */
  isStopped(): boolean
}

/**
 * The segments of one log, oldest first. There is always at least one, and the last is the active segment.
 */
export class LogSegments {
  readonly list: Segment[]
  readonly #context: LogContext
  readonly #directory: string
  readonly #summaries: SegmentSummaryStore
  /** Runs file changes one at a time, so that each sees a consistent directory. */
  readonly #fileChanges = new SerialQueue()
  #isClosed = false
  /**
   * The timers that remove the files of deleted segments. If cancelled, the files are removed when the log is
   * next opened.
   */
  readonly #unlinkTimers = new Set<Timer>()

  constructor(context: LogContext, directory: string, segments: Segment[], summaries: SegmentSummaryStore) {
    this.#summaries = summaries
    this.#context = context
    this.#directory = directory
    this.list = segments
  }

  get active(): Segment {
    return this.list[this.list.length - 1]!
  }

  baseOffsets(): readonly number[] {
    return this.list.map((segment) => segment.baseOffset)
  }

  get byteLength(): number {
    return this.list.reduce((sum, segment) => sum + segment.byteLength, 0)
  }

  /** Inserts a new segment, which has no file yet, at `index`. Default: at the end. */
  add(baseOffset: number, config: LogConfig, index = this.list.length): Segment {
    const { environment } = this.#context
    const jitterMsMax = Math.min(config.segmentJitterMs, config.segmentMs)
    const directory = { context: this.#context, path: this.#directory, summaries: this.#summaries }
    const segment = new Segment(directory, baseOffset, {
      createdMs: environment.wallMs(),
      jitterMs: Math.floor(environment.random() * jitterMsMax),
      preallocatedBytes: config.shouldPreallocate ? config.segmentBytesMax : 0,
    })
    this.list.splice(index, 0, segment)
    return segment
  }

  /** Registers a sealed segment with the index cache, which may then evict its indexes from memory. */
  cacheSealed(segment: Segment): void {
    if (this.list.includes(segment)) this.#context.segmentCache.touch(segment)
  }

  /**
   * Deletes the segments that start after `offset`, and truncates the last remaining segment in memory only.
   * `positionOf` returns the file position of `offset` in that segment.
   */
  async truncateTo(
    offset: number,
    config: LogConfig,
    positionOf: (segment: Segment) => Promise<number>,
  ): Promise<void> {
    await this.#fileChanges.run(() => this.#removeAfter(offset, config))
    const { active } = this
    // The segment's first batch was truncated before it was written.
    if (!active.isOnDisk) return active.reset()
    if (active.missingFrom !== null && offset > active.missingFrom) checkSegmentComplete(active)
    const end = offset >= active.endOffset ? active.byteLength : await positionOf(active)
    await active.truncateTo(end, config.indexIntervalBytes)
  }

  async #removeAfter(offset: number, config: LogConfig): Promise<void> {
    const previousCount = this.list.length
    while (this.list.length > 1 && this.active.baseOffset > offset) await this.#remove(this.list.pop()!)
    if (this.list.length < previousCount) await this.#context.fileSystem.syncDirectory(this.#directory)
    this.#summaries.retain(this.baseOffsets())
    const { active } = this
    this.#context.segmentCache.remove(active)
    if (!active.isOnDisk) return
    await active.loadIndexes(config.indexIntervalBytes)
  }

  /** Deletes all segments and adds an empty segment that starts at `startOffset`. */
  resetTo(startOffset: number, config: LogConfig): Promise<void> {
    return this.#fileChanges.run(async () => {
      // The list must never be empty across an await: checkpoints and retention read `active` at any time.
      const removed = this.list.splice(0)
      this.add(startOffset, config)
      for (const segment of removed) await this.#remove(segment)
      await this.#context.fileSystem.syncDirectory(this.#directory)
      this.#summaries.retain([])
    })
  }

  /**
   * Deletes the segment files that recovery left out of a corrupt log. They would overlap what is replicated
   * next.
   */
  removeUnlisted(): Promise<void> {
    return this.#fileChanges.run(async () => {
      const { fileSystem } = this.#context
      const listed = new Set(this.list.filter(({ isOnDisk }) => isOnDisk).map(({ baseOffset }) => baseOffset))
      for (const name of await fileSystem.list(this.#directory)) {
        const baseOffset = parseFileOffset(name, '.log')
        if (baseOffset === null || listed.has(baseOffset)) continue
        const path = `${this.#directory}/${name.slice(0, -'.log'.length)}`
        await markSegmentDeleted(fileSystem, path, false)
        await unlinkDeletedSegment(fileSystem, path)
      }
      await fileSystem.syncDirectory(this.#directory)
    })
  }

  /**
   * Atomically replaces the old segments with the new segment. Reads in progress continue on the old files.
   * Resolves to false, without changes, if an old segment is no longer in the log.
   *
   * If disk space or file descriptors run out, an uncommitted swap throws without changes, and a committed
   * swap waits. Any other error fails the data directory.
   */
  swapSegments(swap: SegmentSwap): Promise<boolean> {
    return this.#fileChanges.run(async () => {
      const { oldSegments, newSegment } = swap
      const { health } = this.#context
      const firstIndex = this.list.indexOf(oldSegments[0]!)
      const arePresent =
        firstIndex >= 0 && oldSegments.every((segment, index) => this.list[firstIndex + index] === segment)
      if (!arePresent || this.#isClosed || health.failure !== null) return false
      try {
        await swap.beforeSwap()
        await commitSwap(this.#context.fileSystem, this.#directory, newSegment.baseOffset)
        this.list.splice(firstIndex, oldSegments.length, newSegment)
        swap.onSwapped?.()
        await this.#completeSwap(swap)
      } catch (error) {
        health.failUnlessExhausted(error, newSegment.path)
        throw error
      } finally {
        newSegment.file.isPinned = false
      }
      this.cacheSealed(newSegment)
      this.#summaries.retain(this.baseOffsets())
      this.#unlinkLater(oldSegments, swap.deleteDelayMs)
      return true
    })
  }

  /**
   * Deletes the old files and renames the new file after a swap is committed. The swap cannot be rolled back.
   */
  async #completeSwap(swap: SegmentSwap): Promise<void> {
    const { oldSegments, newSegment } = swap
    const { fileSystem, segmentCache } = this.#context
    for (const segment of oldSegments) {
      segmentCache.remove(segment)
      segment.file.retire()
    }
    for (const segment of oldSegments)
      await this.#retryWhileExhausted(swap, () => segment.markDeleted(segment === oldSegments[0]))
    // The old indexes must be durably removed before the new `.log` file appears, because they do not match
    // it.
    await this.#retryWhileExhausted(swap, () => syncDirectoryStrict(fileSystem, this.#directory))
    // Write the indexes first: recovery rebuilds them unconditionally only while the swap is unfinished.
    await newSegment.seal(true)
    await this.#retryWhileExhausted(swap, () =>
      finishSwap(fileSystem, this.#directory, newSegment.baseOffset),
    )
    await this.#retryWhileExhausted(swap, () => syncDirectoryStrict(fileSystem, this.#directory))
  }

  /** Retries `step` while it fails because disk space or file descriptors are exhausted. */
  #retryWhileExhausted({ isStopped }: SegmentSwap, step: () => Promise<void>): Promise<void> {
    return retryOnExhaustion(this.#context.environment, step, () => this.#isClosed || isStopped())
  }

  async #remove(segment: Segment): Promise<void> {
    this.#context.segmentCache.remove(segment)
    segment.file.closeFile()
    if (!segment.isOnDisk) return
    await segment.markDeleted()
    await segment.unlinkDeleted()
  }

  /**
   * Deletes the segments that lie entirely below `startOffset` and precede `writingSegment`. New reads stop
   * seeing them immediately, and the files are removed after `fileDeleteDelayMs`. Resolves to the number
   * deleted.
   */
  deleteBelow(startOffset: number, writingSegment: Segment, config: LogConfig): Promise<number> {
    return this.#fileChanges.run(() => this.#deleteBelow(startOffset, writingSegment, config))
  }

  async #deleteBelow(startOffset: number, writingSegment: Segment, config: LogConfig): Promise<number> {
    let count = 0
    while (
      this.list.length > 1 &&
      this.list[0] !== writingSegment &&
      this.list[1]!.baseOffset <= startOffset
    ) {
      const segment = this.list.shift()!
      count++
      this.#context.segmentCache.remove(segment)
      segment.file.closeFile()
      // After ENOSPC or EMFILE, the files are removed when the log is next opened.
      await segment
        .markDeleted()
        .catch((error) => this.#context.health.failUnlessExhausted(error, segment.path))
      this.#unlinkLater([segment], config.fileDeleteDelayMs)
    }
    if (count > 0) this.#summaries.retain(this.baseOffsets())
    return count
  }

  /** Durably removes the files of deleted and replaced segments now. Reads in progress continue. */
  unlinkDeletedNow(): Promise<void> {
    return this.#fileChanges.run(async () => {
      const { fileSystem } = this.#context
      const names = (await fileSystem.list(this.#directory)).filter((name) => name.endsWith(DELETED_SUFFIX))
      for (const name of names) await fileSystem.unlink(`${this.#directory}/${name}`)
      await syncDirectoryStrict(fileSystem, this.#directory)
    })
  }

  #unlinkLater(segments: readonly Segment[], delayMs: number): void {
    const { environment, health } = this.#context
    const timer = environment.setTimer(health.deleteDelayMs(delayMs), () => {
      this.#unlinkTimers.delete(timer)
      void this.#fileChanges
        .run(async () => {
          for (const segment of segments) {
            if (this.#isClosed || health.failure !== null) return
            await segment.unlinkDeleted()
          }
        })
        .catch((error) => health.failUnlessExhausted(error, this.#directory))
    })
    if (this.#isClosed) timer.cancel()
    else this.#unlinkTimers.add(timer)
  }

  /**
   * Returns the size, timestamp and end offset of each segment, for retention checks. A segment with a timestamp
   * above `timestampMax` ages from its last write instead.
   */
  retentionInfo(timestampMax = Number.POSITIVE_INFINITY): SegmentRetentionInfo[] {
    return this.list.map(({ byteLength, endOffset, maxTimestamp, createdMs, modifiedMs }) => {
      const timestampMs = maxTimestamp >= 0 ? maxTimestamp : createdMs
      return { byteLength, timestampMs: timestampMs > timestampMax ? modifiedMs : timestampMs, endOffset }
    })
  }

  /** Waits for pending file changes, then closes all segment files. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const timer of this.#unlinkTimers) timer.cancel()
    this.#unlinkTimers.clear()
    await this.#fileChanges.settled()
    for (const segment of this.list) {
      this.#context.segmentCache.remove(segment)
      segment.file.closeFile()
    }
  }
}
