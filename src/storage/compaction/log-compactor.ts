import {
  batchIsControl,
  batchLastOffset,
  batchMaxTimestamp,
  emptyBatch,
  isBatchCrcValid,
} from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/records.ts'
import { readHeaderAt } from '../log/batch-header-scan.ts'
import type { Log } from '../log/log.ts'
import type { LogContext } from '../log/log-context.ts'
import type { LogSegments } from '../log/log-segments.ts'
import { RELATIVE_OFFSET_MAX, type Segment } from '../log/segment.ts'
import type { TransactionIndex } from '../log/transaction-index.ts'
import { CompactionFilter, type PurgeRules, recordCost, SLICE_COST_MAX } from './compaction-filter.ts'
import { CompactionTransactionTracker } from './compaction-transaction-tracker.ts'
import { OffsetMap } from './offset-map.ts'
import {
  type BatchVisitor,
  type RewriteOptions,
  RewriteStoppedError,
  SegmentRewriter,
} from './segment-rewriter.ts'
import { SIP_KEY_BYTES } from './sip-hash.ts'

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

export interface CompactionRunOptions extends PurgeRules, RewriteOptions {
  /** Memory limit of the key-to-offset map. Compaction takes several passes if the keys do not fit. */
  readonly offsetMapBytesMax: number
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
      const header = await segment.file
        .use((file) => readHeaderAt(file, segment.logPath, 0, segment.byteLength))
        .finally(() => this.#segments.cacheSealed(segment))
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
    const rewriter = new SegmentRewriter(this.#log, options)
    let passes = 0
    const isComplete = await rewriter.run(async () => {
      for (; this.firstDirtyOffset < options.endOffset; passes++) await this.#runPass(options, rewriter)
    })
    return { isComplete, passes, readBytes: rewriter.readBytes, writtenBytes: rewriter.writtenBytes }
  }

  async #runPass(options: CompactionRunOptions, rewriter: SegmentRewriter): Promise<void> {
    if (this.#log.cleanedEnd === null) await this.#allowOffsetGaps(options)
    const { offsetMap, mapEndOffset } = await this.#buildOffsetMap(options, rewriter)
    const { startOffset, batches } = this.#log
    batches.compactionTargetOffset = Math.max(batches.compactionTargetOffset, mapEndOffset)
    const transactions = new CompactionTransactionTracker(
      this.#aborted.between(startOffset, options.endOffset),
    )
    const filter = new CompactionFilter({ ...options, transactions, records: { offsetMap, mapEndOffset } })
    for (const group of this.#groupSegments(mapEndOffset)) await rewriter.rewrite(filter, group)
    if (rewriter.wasTruncated) throw new RewriteStoppedError()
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
    rewriter: SegmentRewriter,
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
      await rewriter.scan(segment, collectKeys)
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
}
