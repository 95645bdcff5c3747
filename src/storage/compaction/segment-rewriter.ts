import { getOrCreate } from '../../base/collections.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/timing.ts'
import { DECOMPRESSION_LIMITS, gzipAsync } from '../../protocol/compression.ts'
import { batchIsControl, batchNextOffset } from '../../protocol/record-batch.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import { CLEANED_SUFFIX } from '../files/file-names.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { walkBatches, walkHeaders } from '../log/batch-header-scan.ts'
import type { Log } from '../log/log.ts'
import type { LogContext } from '../log/log-context.ts'
import type { LogSegments } from '../log/log-segments.ts'
import { OffsetOrderValidator } from '../log/offset-order-validator.ts'
import { checkSegmentComplete, Segment } from '../log/segment.ts'
import { BATCH_UNFINISHED, type CompactionFilter, NEEDS_COMPRESSION } from './compaction-filter.ts'

/** How long a scan may run before it yields to the event loop. */
const SLICE_MS = 4
/** How much a scan reads before the throttle applies. */
const THROTTLE_STEP_BYTES = 1024 * 1024

const queues = new WeakMap<Log, { readonly queue: SerialQueue; runCount: number }>()

/** Returns whether a `SegmentRewriter` uses the log, so that another one would have to wait. */
export function isBeingRewritten(log: Log): boolean {
  return (queues.get(log)?.runCount ?? 0) > 0
}

export interface RewriteOptions {
  /** The run stops unless the active segment starts at or after this offset. */
  readonly endOffset: number
  /** I/O throttle for reads and writes combined. */
  readonly bytesPerSecondMax: number
  /** A further limit that several runs share. It is called with the bytes read and written since the last call. */
  sharedThrottle?(bytes: number): Promise<void>
  /** Polled between time slices. Return true to cancel the run. */
  isStopped(): boolean
}

/** The next step of a segment scan after a batch. `pause` yields and then visits the same batch again. */
type ScanAction = 'continue' | 'pause' | 'stop'

/**
 * Called for each batch of a segment. `decompressed` is set if the batch was decompressed off the main
 * thread.
 */
export type BatchVisitor = (buffer: Buffer, position: number, decompressed: Buffer | null) => ScanAction

/** Thrown between time slices to cancel a run. */
export class RewriteStoppedError extends Error {}

/** One throttled and time-sliced run of scans and rewrites of a log's segments, for compaction, erasure or encryption. */
export class SegmentRewriter {
  readBytes = 0
  writtenBytes = 0
  readonly #log: Log
  readonly #options: RewriteOptions
  readonly #context: LogContext
  readonly #segments: LogSegments
  #startedMs = 0
  #throttledBytes = 0
  #wasDelayedByOthers = false
  readonly #changeCount: number

  constructor(log: Log, options: RewriteOptions) {
    this.#log = log
    this.#options = options
    this.#context = log.batches.context
    this.#segments = log.batches.segments
    this.#changeCount = log.changeCount
  }

  /**
   * Runs `work` while no other run uses the log. Resolves to false if it was cancelled, or the log was closed or
   * truncated.
   * @throws StorageError on I/O errors. ENOSPC, EMFILE and corrupt data leave the log unchanged. Any other
   * write or fsync error also fails the data directory.
   */
  run(work: () => Promise<void>): Promise<boolean> {
    const runs = getOrCreate(queues, this.#log, () => ({ queue: new SerialQueue(), runCount: 0 }))
    runs.runCount++
    return runs.queue.run(async () => {
      this.#startedMs = this.#nowMs()
      try {
        await work()
        return true
      } catch (error) {
        if (error instanceof RewriteStoppedError || this.#log.appendRejection() !== null) return false
        throw error
      } finally {
        runs.runCount--
      }
    })
  }

  /**
   * Rolls the log if `segment` is the active one, and resolves to whether the segment can be rewritten now.
   * @throws StorageError if the disk has no space for a copy of the segment
   */
  async prepareRewrite(segment: Segment): Promise<boolean> {
    const log = this.#log
    if (segment === this.#segments.active && !(await log.rollSegment())) return false
    // Uncommitted records could be truncated, and the segment must be sealed before it is replaced.
    const isSealed = log.batches.appender.segment.baseOffset > segment.baseOffset
    if (!isSealed || Math.min(log.highWatermark, log.durableEndOffset) < segment.endOffset) return false
    // Filling the disk would also stop producers.
    if (log.spareDiskBytes < segment.byteLength)
      throw new StorageError('no-space', segment.logPath, 'the disk has no space for a copy of the segment')
    return true
  }

  /** Replaces adjacent sealed segments with one segment that has what `filter` retains, unless nothing changes. */
  async rewrite(filter: CompactionFilter, group: readonly Segment[]): Promise<void> {
    const first = group[0]!
    const last = group.at(-1)!
    const { createdMs, modifiedMs } = last
    const cleaned = new Segment(this.#log.batches, first.baseOffset, { createdMs, modifiedMs })
    const path = `${first.logPath}${CLEANED_SUFFIX}`
    this.throwIfStopped()
    const file = await this.#log.guardWrite(() => cleaned.file.openTemporary(path), path)
    let isSwapped = false
    try {
      filter.startSegment()
      for (const segment of group) await this.#filterSegment(filter, segment, cleaned, file, segment === last)
      if (!filter.isChanged && group.length === 1) return
      await this.#log.guardWrite(() => file.sync(), path)
      this.throwIfStopped()
      const { batches } = this.#log
      if (filter.purgedEnd > 0) await this.#context.journal.durable(batches.raisePurgedEnd(filter.purgedEnd))
      this.throwIfStopped()
      cleaned.file.adoptTemporary(file)
      isSwapped = await this.#segments.swapSegments({
        oldSegments: group,
        newSegment: cleaned,
        deleteDelayMs: this.#log.config.fileDeleteDelayMs,
        beforeSwap: () => {
          // Evict cached batches: they may include aborted records that the transaction index will no longer
          // list.
          batches.invalidateUpTo(cleaned.endOffset)
          return batches.transactionIndex.merge(cleaned.baseOffset, cleaned.endOffset, filter.droppedMarkers)
        },
        onSwapped: () => {
          if (filter.purgedEnd > 0) batches.purgeCount++
        },
        isStopped: () => this.#options.isStopped(),
      })
      if (!isSwapped) throw new RewriteStoppedError()
      // Each roll leaves a producer snapshot, and no retention deletes those of a compacted log.
      if (group.length > 1 && this.#log.ownsFiles)
        await this.#log.guardWrite(() => batches.snapshots.prune(this.#segments.list), batches.path)
    } finally {
      if (!isSwapped) await this.#discard(cleaned, file, path)
    }
  }

  async #discard(cleaned: Segment, file: OpenFile, path: string): Promise<void> {
    await cleaned.file.closeTemporary(file)
    // If this fails, the next startup deletes the file.
    if (this.#log.ownsFiles) await this.#context.fileSystem.unlink(path).catch(() => {})
  }

  async #filterSegment(
    filter: CompactionFilter,
    segment: Segment,
    cleaned: Segment,
    file: OpenFile,
    isLast: boolean,
  ): Promise<void> {
    const { indexIntervalBytes } = this.#log.config
    const endOffset = isLast ? await this.#lastBatchEnd(segment) : -1
    let written = cleaned.byteLength
    let synced = written
    const flush = async (): Promise<void> => {
      if (filter.pendingCompression !== null) {
        filter.compressed = await gzipAsync(filter.pendingCompression)
        filter.pendingCompression = null
      }
      const bytes = filter.output.subarray(0, filter.outputBytes)
      if (bytes.length === 0) return
      await this.#log.guardWrite(() => writeFully(file, [bytes], written), segment.logPath)
      written += bytes.length
      this.writtenBytes += bytes.length
      filter.clearOutput()
      // A throttled run has time for small fsyncs. One large fsync at the end would delay those of producers.
      if (written - synced < THROTTLE_STEP_BYTES / 2 || (this.#aheadMs() <= 0 && !this.#wasDelayedByOthers))
        return
      synced = written
      await this.#log.guardWrite(() => file.sync(), segment.logPath)
    }
    const visit: BatchVisitor = (buffer, position, decompressed) => {
      if (filter.isFull) return 'pause'
      const at = filter.add(buffer, position, batchNextOffset(buffer, position) === endOffset, decompressed)
      if (at === NEEDS_COMPRESSION || at === BATCH_UNFINISHED) return 'pause'
      if (at >= 0) cleaned.add(filter.output, at, indexIntervalBytes)
      return 'continue'
    }
    await this.scan(segment, visit, flush)
  }

  /** Returns the offset after the last batch in the segment file, or −1 if the file is empty. */
  #lastBatchEnd(segment: Segment): Promise<number> {
    return this.#withFile(segment, async (file) => {
      await segment.loadIndexes(this.#log.config.indexIntervalBytes)
      const index = segment.offsetIndex
      const from = index === null || index.count === 0 ? 0 : index.positionAt(index.count - 1)
      let endOffset = -1
      await walkHeaders(file, segment.logPath, from, segment.byteLength, (buffer, at) => {
        endOffset = batchNextOffset(buffer, at)
        return true
      })
      return endOffset
    })
  }

  /** Visits a segment's written batches in throttled time slices, and awaits `onPause` after each slice. */
  async scan(
    segment: Segment,
    visit: BatchVisitor,
    onPause: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    checkSegmentComplete(segment)
    const end = this.#log.batches.writtenBytes(segment)
    await this.#withFile(segment, async (file) => {
      let at = 0
      let action = 'continue' as ScanAction
      let sliceStartMs = 0
      const decompressor = new BatchDecompressor()
      const order = new OffsetOrderValidator(segment)
      const onBatch = (buffer: Buffer, position: number, filePosition: number): boolean => {
        order.check(buffer, position, filePosition)
        const nowMs = this.#nowMs()
        // Reading a new chunk yielded to the event loop, so a new time slice starts.
        if (position === 0) sliceStartMs = nowMs
        const isSliceOver = nowMs - sliceStartMs > SLICE_MS || filePosition - at >= THROTTLE_STEP_BYTES
        if (isSliceOver || !decompressor.prepare(buffer, position, filePosition)) action = 'pause'
        else action = visit(buffer, position, decompressor.decompressed)
        return action === 'continue'
      }
      while (at < end && action !== 'stop') {
        this.throwIfStopped()
        const next = await walkBatches(file, segment.logPath, at, end, onBatch)
        this.readBytes += next - at
        at = next
        await decompressor.waitUntilReady()
        await onPause()
        await this.#throttle()
      }
    })
  }

  /** Returns how far the run is ahead of its throttle. */
  #aheadMs(): number {
    const dueMs = ((this.readBytes + this.writtenBytes) / this.#options.bytesPerSecondMax) * 1000
    return Math.ceil(this.#startedMs + dueMs - this.#nowMs())
  }

  async #throttle(): Promise<void> {
    const waitMs = this.#aheadMs()
    if (waitMs > 1) await sleep(this.#context.environment, Math.min(waitMs, 1000))
    if (this.#options.sharedThrottle === undefined) return
    const bytes = this.readBytes + this.writtenBytes - this.#throttledBytes
    this.#throttledBytes += bytes
    const startMs = this.#nowMs()
    await this.#options.sharedThrottle(bytes)
    this.#wasDelayedByOthers = this.#nowMs() - startMs >= 1
  }

  throwIfStopped(): void {
    const isStopped = this.#options.isStopped() || this.#log.appendRejection() !== null || this.wasTruncated
    if (isStopped) throw new RewriteStoppedError()
  }

  /**
   * Returns whether the log was truncated, discarded or repaired during this run. It may then hold
   * records that the run has not seen.
   */
  get wasTruncated(): boolean {
    const { endOffset } = this.#options
    const { isTruncating } = this.#log.batches
    if (this.#log.changeCount !== this.#changeCount) return true
    return this.#log.isBeingRepaired || isTruncating || endOffset > this.#segments.active.baseOffset
  }

  async #withFile<T>(segment: Segment, use: (file: OpenFile) => Promise<T>): Promise<T> {
    try {
      return await segment.file.use(use)
    } finally {
      // The segment is open now. Register it with the cache, which decides when to close it.
      this.#segments.cacheSealed(segment)
    }
  }

  #nowMs(): number {
    return this.#context.environment.monotonicMs()
  }
}

/**
 * Decompresses the current batch of a compaction scan off the main thread, if doing so inline would block the
 * event loop.
 */
class BatchDecompressor {
  /** The decompressed current batch, or null if the caller should read the original bytes. */
  decompressed: Buffer | null = null
  #filePosition = -1
  #pending: Promise<void> | null = null

  /**
   * Returns true if the batch can be read now. Otherwise starts decompressing it: leave `buffer` unchanged,
   * await `waitUntilReady`, and call again.
   */
  prepare(buffer: Buffer, position: number, filePosition: number): boolean {
    if (filePosition === this.#filePosition) return true
    this.decompressed = null
    this.#filePosition = filePosition
    if (batchIsControl(buffer, position) || !needsAsyncDecompression(buffer, position)) return true
    this.#pending = decompressBatchAsync(buffer, position, DECOMPRESSION_LIMITS).then((result) => {
      this.decompressed = Buffer.isBuffer(result) ? result : null
    })
    return false
  }

  async waitUntilReady(): Promise<void> {
    await this.#pending
    this.#pending = null
  }
}
