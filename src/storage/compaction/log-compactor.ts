import { sleep } from '../../base/timing.ts'
import { DECOMPRESSION_LIMITS, gzipAsync } from '../../protocol/compression.ts'
import {
  batchIsControl,
  batchLastOffset,
  batchMaxTimestamp,
  batchNextOffset,
  emptyBatch,
  isBatchCrcValid,
} from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/records.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import { CLEANED_SUFFIX } from '../files/file-names.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { readHeaderAt, walkBatches, walkHeaders } from '../log/batch-header-scan.ts'
import type { Log } from '../log/log.ts'
import type { LogContext } from '../log/log-context.ts'
import type { LogSegments } from '../log/log-segments.ts'
import { OffsetOrderValidator } from '../log/offset-order-validator.ts'
import { checkSegmentComplete, RELATIVE_OFFSET_MAX, Segment } from '../log/segment.ts'
import type { TransactionIndex } from '../log/transaction-index.ts'
import {
  BATCH_UNFINISHED,
  CompactionFilter,
  NEEDS_COMPRESSION,
  type PurgeRules,
  recordCost,
  SLICE_COST_MAX,
} from './compaction-filter.ts'
import { CompactionTransactionTracker } from './compaction-transaction-tracker.ts'
import { OffsetMap } from './offset-map.ts'
import { SIP_KEY_BYTES } from './sip-hash.ts'

/** How long compaction may run before it yields to the event loop. */
const SLICE_MS = 4
const INDEX_ENTRY_BYTES_MAX = 12

/**
 * Determines which records may be compacted, and when compaction is overdue. All times are in milliseconds.
 */
interface CompactionLimits {
  /**
   * Records at or after this offset are not compacted. It is the last stable offset, or lower if earlier
   * records are still needed.
   */
  readonly limitOffset: number
  readonly nowMs: number
  readonly lagMsMin: number
  readonly lagMsMax: number
}

/** The range of a log that is eligible for compaction. It ends at a segment boundary. */
export interface CompactionCandidate {
  /** The exclusive end offset of the last eligible segment. */
  readonly endOffset: number
  /** The fraction of the range's bytes that has not been compacted yet, from 0 to 1. */
  readonly dirtyRatio: number
  /** Whether the oldest uncompacted record has exceeded the maximum compaction lag. */
  readonly isOverdue: boolean
}

export interface CompactionRunOptions extends PurgeRules {
  readonly endOffset: number
  /** Memory limit of the key-to-offset map. Compaction takes several passes if the keys do not fit. */
  readonly offsetMapBytesMax: number
  /** I/O throttle for reads and writes combined. */
  readonly bytesPerSecondMax: number
  /** Polled between time slices. Return true to cancel the compaction. */
  isStopped(): boolean
  /**
   * Durably stores the offset up to which the log is compacted. Called after each pass, and before a log's
   * first compaction.
   */
  persistCleanedEnd(): Promise<void>
}

export interface CompactionResult {
  /**
   * False if compaction was cancelled or the log was closed. Segments that were already compacted stay
   * compacted.
   */
  readonly isComplete: boolean
  readonly passes: number
  readonly readBytes: number
  readonly writtenBytes: number
}

/** The next step of a segment scan after a batch. `pause` yields and then visits the same batch again. */
type ScanAction = 'continue' | 'pause' | 'stop'

/**
 * Called for each batch of a segment. `decompressed` is set if the batch was decompressed off the main
 * thread.
 */
type BatchVisitor = (buffer: Buffer, position: number, decompressed: Buffer | null) => ScanAction

/** Thrown between time slices to cancel a compaction run. */
class CompactionStoppedError extends Error {}

/**
 * Compacts one log (KIP-58, KIP-534), retaining the latest record of each key at its original offset.
 *
 * A segment is compacted only if durable records follow it, so a log never ends in compacted data. Adjacent
 * segments are merged. The last batch of a merged segment is retained, even if empty, so that the file shows
 * its end offset.
 */
export class LogCompactor {
  readonly #log: Log
  readonly #context: LogContext
  readonly #segments: LogSegments
  readonly #aborted: TransactionIndex
  #readBytes = 0
  #writtenBytes = 0
  #startedMs = 0
  #changeCount = 0

  constructor(log: Log) {
    this.#log = log
    this.#context = log.batches.context
    this.#segments = log.batches.segments
    this.#aborted = log.batches.transactionIndex
  }

  /**
   * The first uncompacted offset. Falls back to the log start offset if the stored value is out of range, as
   * it can be after a log of the same name was deleted.
   */
  get firstDirtyOffset(): number {
    const { startOffset, endOffset, cleanedEnd } = this.#log
    const cleaned = cleanedEnd ?? startOffset
    return cleaned > endOffset || cleaned < startOffset ? startOffset : cleaned
  }

  /** Returns the range that is eligible for compaction, or null if there is none. */
  async findCandidate(limits: CompactionLimits): Promise<CompactionCandidate | null> {
    // With an incomplete index, an aborted record could replace the committed value of its key.
    if (this.#log.appendRejection() !== null || this.#aborted.incompleteEnd > this.#log.startOffset)
      return null
    if (this.#log.isBeingRepaired) return null
    const { list } = this.#segments
    const dirtyFrom = this.firstDirtyOffset
    const committedEnd = Math.min(this.#log.highWatermark, this.#log.durableEndOffset)
    let cleanBytes = 0
    let dirtyBytes = 0
    let endOffset = dirtyFrom
    let firstDirty: Segment | null = null
    for (let index = 0; index + 1 < list.length; index++) {
      const segment = list[index]!
      const next = list[index + 1]!.baseOffset
      if (next >= committedEnd || next > limits.limitOffset) break
      if (next <= dirtyFrom || segment.baseOffset < dirtyFrom) {
        cleanBytes += segment.byteLength
        continue
      }
      if (limits.lagMsMin > 0 && segment.maxTimestamp > limits.nowMs - limits.lagMsMin) break
      firstDirty ??= segment
      dirtyBytes += segment.byteLength
      endOffset = next
    }
    if (firstDirty === null) return null
    const isOverdue = await this.#isOverdue(firstDirty, limits)
    return { endOffset, dirtyRatio: dirtyBytes / (cleanBytes + dirtyBytes), isOverdue }
  }

  async #isOverdue(segment: Segment, { nowMs, lagMsMax }: CompactionLimits): Promise<boolean> {
    const cutoffMs = nowMs - lagMsMax
    if (cutoffMs <= 0) return false
    if (segment.firstTimestamp < 0 && segment.byteLength > 0) {
      const header = await this.#withFile(segment, (file) =>
        readHeaderAt(file, segment.logPath, 0, segment.byteLength),
      )
      segment.firstTimestamp = batchMaxTimestamp(header, 0)
    }
    return segment.firstTimestamp >= 0 && segment.firstTimestamp < cutoffMs
  }

  /**
   * Compacts the log up to `options.endOffset`, which comes from `findCandidate`.
   * @throws StorageError on I/O errors. ENOSPC, EMFILE and corrupt data leave the log unchanged. Any other
   * write or fsync error also fails the data directory.
   */
  async run(options: CompactionRunOptions): Promise<CompactionResult> {
    this.#readBytes = 0
    this.#writtenBytes = 0
    this.#startedMs = this.#nowMs()
    this.#changeCount = this.#log.batches.truncationCount + this.#log.corruptRanges.repairCount
    let passes = 0
    let isComplete = false
    try {
      while (this.firstDirtyOffset < options.endOffset) {
        await this.#runPass(options)
        passes++
      }
      isComplete = true
    } catch (error) {
      const isUnavailable = this.#log.appendRejection() !== null
      if (!(error instanceof CompactionStoppedError) && !isUnavailable) throw error
    }
    return { isComplete, passes, readBytes: this.#readBytes, writtenBytes: this.#writtenBytes }
  }

  async #runPass(options: CompactionRunOptions): Promise<void> {
    if (this.#log.cleanedEnd === null) await this.#allowOffsetGaps(options)
    const { offsetMap, mapEndOffset } = await this.#buildOffsetMap(options)
    const { startOffset, batches } = this.#log
    batches.compactionTargetOffset = Math.max(batches.compactionTargetOffset, mapEndOffset)
    const transactions = new CompactionTransactionTracker(
      this.#aborted.between(startOffset, options.endOffset),
    )
    const filter = new CompactionFilter({ ...options, offsetMap, mapEndOffset, transactions })
    for (const group of this.#groupSegments(mapEndOffset)) await this.#compactGroup(options, filter, group)
    if (this.#wasTruncated(options)) throw new CompactionStoppedError()
    this.#log.cleanedEnd = mapEndOffset
    await options.persistCleanedEnd()
  }

  /**
   * Durably flags the log as compacted before any record is removed. Otherwise recovery would treat offset
   * gaps as corruption.
   */
  async #allowOffsetGaps(options: CompactionRunOptions): Promise<void> {
    this.#log.cleanedEnd = this.#log.startOffset
    try {
      await options.persistCleanedEnd()
    } catch (error) {
      this.#log.cleanedEnd = null
      throw error
    }
  }

  /**
   * Maps each key to its latest offset, from the first dirty offset until the range ends or the map is full.
   */
  async #buildOffsetMap(
    options: CompactionRunOptions,
  ): Promise<{ offsetMap: OffsetMap; mapEndOffset: number }> {
    const from = this.firstDirtyOffset
    const offsetMap = new OffsetMap({
      baseOffset: from,
      recordsMax: options.endOffset - from,
      bytesMax: options.offsetMapBytesMax,
      secret: this.#context.environment.randomBytes(SIP_KEY_BYTES),
    })
    const transactions = new CompactionTransactionTracker(this.#aborted.between(from, options.endOffset))
    let mapEndOffset = options.endOffset
    const cursor = new RecordCursor(emptyBatch(0, 1, 0))
    let isMidBatch = false
    const collectKeys: BatchVisitor = (buffer, position, decompressed) => {
      const [readable, at] = decompressed === null ? [buffer, position] : [decompressed, 0]
      if (isMidBatch) cursor.relocate(readable, at)
      else {
        if (batchLastOffset(buffer, position) < from) return 'continue'
        if (batchIsControl(buffer, position)) {
          transactions.onControlBatch(buffer, position)
          return 'continue'
        }
        if (transactions.isAborted(buffer, position) || !isBatchCrcValid(buffer, position)) return 'continue'
        cursor.reset(readable, at)
      }
      isMidBatch = true
      for (let budget = SLICE_COST_MAX; budget > 0; budget -= recordCost(cursor)) {
        if (!cursor.next()) {
          isMidBatch = false
          return 'continue'
        }
        const { offset, keyLength } = cursor
        if (keyLength < 0 || offset < from) continue
        if (offsetMap.put(cursor.bytes, cursor.keyPosition, keyLength, offset)) continue
        mapEndOffset = offset
        return 'stop'
      }
      return 'pause'
    }
    for (const segment of this.#segmentsInRange(from, options.endOffset)) {
      await this.#scanSegment(options, segment, collectKeys)
      if (mapEndOffset < options.endOffset) break
    }
    return { offsetMap, mapEndOffset }
  }

  /** Returns the segments that overlap `[from, endOffset)`. */
  #segmentsInRange(from: number, endOffset: number): Segment[] {
    const { list } = this.#segments
    return list.filter((segment, index) => {
      const next = list[index + 1]?.baseOffset ?? Number.POSITIVE_INFINITY
      return next > from && segment.baseOffset < endOffset
    })
  }

  /**
   * Splits the segments before `mapEndOffset` into groups of adjacent segments that each fit into one
   * segment.
   */
  #groupSegments(mapEndOffset: number): Segment[][] {
    const { segmentBytesMax, segmentIndexBytesMax, indexIntervalBytes } = this.#log.config
    const bytesMax = Math.min(
      segmentBytesMax,
      (segmentIndexBytesMax / INDEX_ENTRY_BYTES_MAX) * Math.max(1, indexIntervalBytes),
    )
    const groups: Segment[][] = []
    let group: Segment[] = []
    let bytes = 0
    for (const segment of this.#segmentsInRange(-1, mapEndOffset)) {
      const exceedsLimits =
        bytes + segment.byteLength > bytesMax ||
        segment.endOffset - (group[0]?.baseOffset ?? 0) > RELATIVE_OFFSET_MAX
      if (group.length > 0 && exceedsLimits) {
        groups.push(group)
        group = []
        bytes = 0
      }
      group.push(segment)
      bytes += segment.byteLength
    }
    if (group.length > 0) groups.push(group)
    return groups
  }

  async #compactGroup(
    options: CompactionRunOptions,
    filter: CompactionFilter,
    group: readonly Segment[],
  ): Promise<void> {
    const first = group[0]!
    const last = group.at(-1)!
    const cleaned = new Segment(this.#log.batches, first.baseOffset, { createdMs: last.createdMs })
    const path = `${first.logPath}${CLEANED_SUFFIX}`
    this.#throwIfStopped(options)
    const file = await this.#log.guardWrite(() => cleaned.file.openTemporary(path), path)
    let isSwapped = false
    try {
      filter.startSegment()
      for (const segment of group)
        await this.#filterSegment(options, filter, segment, cleaned, file, segment === last)
      if (!filter.isChanged && group.length === 1) return
      await this.#log.guardWrite(() => file.sync(), path)
      this.#throwIfStopped(options)
      const { batches } = this.#log
      if (filter.purgedEnd > 0) await this.#context.journal.durable(batches.raisePurgedEnd(filter.purgedEnd))
      this.#throwIfStopped(options)
      cleaned.file.adoptTemporary(file)
      isSwapped = await this.#segments.swapSegments({
        oldSegments: group,
        newSegment: cleaned,
        deleteDelayMs: this.#log.config.fileDeleteDelayMs,
        beforeSwap: () => {
          // Evict cached batches: they may include aborted records that the transaction index will no longer
          // list.
          batches.tailCache.dropUpTo(cleaned.endOffset)
          return this.#aborted.merge(cleaned.baseOffset, cleaned.endOffset, filter.droppedMarkers)
        },
        onSwapped: () => {
          if (filter.purgedEnd > 0) batches.purgeCount++
        },
        isStopped: () => options.isStopped(),
      })
      if (!isSwapped) throw new CompactionStoppedError()
    } finally {
      if (!isSwapped) await this.#discard(cleaned, file, path)
    }
  }

  async #discard(cleaned: Segment, file: OpenFile, path: string): Promise<void> {
    await cleaned.file.closeTemporary(file)
    // If this fails, the next startup deletes the file.
    if (this.#log.appendRejection() === null) await this.#context.fileSystem.unlink(path).catch(() => {})
  }

  async #filterSegment(
    options: CompactionRunOptions,
    filter: CompactionFilter,
    segment: Segment,
    cleaned: Segment,
    file: OpenFile,
    isLast: boolean,
  ): Promise<void> {
    const { indexIntervalBytes } = this.#log.config
    const endOffset = isLast ? await this.#lastBatchEnd(segment) : -1
    let written = cleaned.byteLength
    const flush = async (): Promise<void> => {
      if (filter.pendingCompression !== null) {
        filter.compressed = await gzipAsync(filter.pendingCompression)
        filter.pendingCompression = null
      }
      const bytes = filter.output.subarray(0, filter.outputBytes)
      if (bytes.length === 0) return
      await this.#log.guardWrite(() => writeFully(file, [bytes], written), segment.logPath)
      written += bytes.length
      this.#writtenBytes += bytes.length
      filter.clearOutput()
    }
    const visit: BatchVisitor = (buffer, position, decompressed) => {
      if (filter.isFull) return 'pause'
      const at = filter.add(buffer, position, batchNextOffset(buffer, position) === endOffset, decompressed)
      if (at === NEEDS_COMPRESSION || at === BATCH_UNFINISHED) return 'pause'
      if (at >= 0) cleaned.add(filter.output, at, indexIntervalBytes)
      return 'continue'
    }
    await this.#scanSegment(options, segment, visit, flush)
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

  /** Visits a segment's batches in throttled time slices, and awaits `onPause` after each slice. */
  async #scanSegment(
    options: CompactionRunOptions,
    segment: Segment,
    visit: BatchVisitor,
    onPause: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    checkSegmentComplete(segment)
    const end = segment.byteLength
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
        if (nowMs - sliceStartMs > SLICE_MS || !decompressor.prepare(buffer, position, filePosition))
          action = 'pause'
        else action = visit(buffer, position, decompressor.decompressed)
        return action === 'continue'
      }
      while (at < end && action !== 'stop') {
        this.#throwIfStopped(options)
        const next = await walkBatches(file, segment.logPath, at, end, onBatch)
        this.#readBytes += next - at
        at = next
        await decompressor.waitUntilReady()
        await onPause()
        await this.#throttle(options)
      }
    })
  }

  async #throttle({ bytesPerSecondMax }: CompactionRunOptions): Promise<void> {
    const dueMs = ((this.#readBytes + this.#writtenBytes) / bytesPerSecondMax) * 1000
    const waitMs = Math.ceil(this.#startedMs + dueMs - this.#nowMs())
    if (waitMs <= 1) return
    await sleep(this.#context.environment, Math.min(waitMs, 1000))
  }

  #throwIfStopped(options: CompactionRunOptions): void {
    const isStopped =
      options.isStopped() || this.#log.appendRejection() !== null || this.#wasTruncated(options)
    if (isStopped) throw new CompactionStoppedError()
  }

  /**
   * Returns whether the log was truncated, discarded or repaired during this compaction run. It may then hold
   * records that the run has not seen.
   */
  #wasTruncated({ endOffset }: CompactionRunOptions): boolean {
    const { truncationCount, isTruncating } = this.#log.batches
    if (truncationCount + this.#log.corruptRanges.repairCount !== this.#changeCount) return true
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
