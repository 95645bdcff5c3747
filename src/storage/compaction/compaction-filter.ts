import { ASYNC_GZIP_BYTES_MIN, type CompressionCodec, compress } from '../../protocol/compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchHasDeleteHorizon,
  batchHasLogAppendTime,
  batchIsControl,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
  COMPRESSION_MASK,
  DELETE_HORIZON_BIT,
  emptyBatch,
  isBatchCrcValid,
  NO_TIMESTAMP,
  readBatchHeader,
  writeBatchHeader,
} from '../../protocol/record-batch.ts'
import { isKeyedProducerId, keyTimeOf } from '../../protocol/record-batch-key.ts'
import { RecordCursor, varlongBytes, writeVarint, writeVarlong } from '../../protocol/records.ts'
import { doubleCapacity } from '../log/sparse-index.ts'
import { CompactionTransactionTracker } from './compaction-transaction-tracker.ts'
import type { OffsetMap } from './offset-map.ts'

const OUTPUT_BYTES = 1048576
const VARINT_BYTES_MAX = 10

/** Result of `CompactionFilter.add`: the caller must gzip the retained records, then add the batch again. */
export const NEEDS_COMPRESSION = -2
export const BATCH_UNFINISHED = -3

/**
 * Work budget of compaction per event loop iteration. Each record costs `RECORD_COST` plus 1 per key byte.
 */
export const SLICE_COST_MAX = 524288
const RECORD_COST = 64

/** Estimates the work of reading the current record and hashing its key, in the units of `SLICE_COST_MAX`. */
export function recordCost(cursor: RecordCursor): number {
  return RECORD_COST + Math.max(0, cursor.keyLength)
}

/**
 * Which records of a batch to retain. `unfinished` means that the work budget ran out before the end of the
 * batch.
 */
type Selection = 'all' | 'some' | 'unfinished'

/** The rules that decide when compaction may remove tombstones, markers and empty batches. */
export interface PurgeRules {
  readonly nowMs: number
  /** The time from `nowMs` to new delete horizons, or null to set none. */
  readonly deleteRetentionMs: number | null
  /** Tombstones and markers from this offset on are kept, even past the delete horizon. Default: no limit. */
  readonly purgeEndMax?: number
  /**
   * Returns whether this is its producer's last batch, whose header must be retained to rebuild the producer
   * state.
   */
  isLastOfProducer(buffer: Buffer, position: number): boolean
}

/** Selects the latest record of each key. */
interface LatestRecords {
  readonly offsetMap: OffsetMap
  /**
   * The exclusive end of the offset range that `offsetMap` covers. Records at or after this offset are always
   * retained.
   */
  readonly mapEndOffset: number
}

/** The records of one partition that erasure removes. */
export interface ErasedRecords {
  /** No record at or after this offset is erased. */
  readonly endOffset: number
  /** The work of one `isErased` call, as a multiple of hashing the key once. */
  readonly cost: number
  isErased(record: RecordCursor): boolean
}

interface CompactionFilterOptions extends PurgeRules {
  readonly records: LatestRecords | ErasedRecords
  readonly transactions: CompactionTransactionTracker
}

/**
 * Filters record batches during log compaction. Retains the latest record of each key and drops aborted
 * records.
 *
 * Tombstones and transaction markers are retained until their delete horizon (KIP-534). The first pass that
 * finds nothing left for them to delete sets the horizon to `nowMs + delete.retention.ms`, stored as the
 * batch's base timestamp. Offsets, epochs and sequence numbers never change. A batch that needs no change is
 * copied byte for byte.
 */
export class CompactionFilter {
  /** The retained batches, concatenated. Valid until `clearOutput` is called. */
  output: Buffer = Buffer.allocUnsafe(OUTPUT_BYTES)
  outputBytes = 0
  /** Offsets of the transaction markers that were removed. */
  readonly droppedMarkers: number[] = []
  /** The offset after the last tombstone or marker that was purged since `startSegment`, or 0. */
  purgedEnd = 0
  /** Whether any batch was modified or removed since `startSegment`. */
  isChanged = false
  /** The number of batches that were copied unchanged because they are corrupt or malformed. */
  unreadableCount = 0
  /** The number of records that erasure has removed. A batch that is added again can count twice. */
  erasedCount = 0
  /** Records that the caller must gzip into `compressed` before it adds their batch again. */
  pendingCompression: Buffer | null = null
  /** The gzipped form of `pendingCompression`, set by the caller. */
  compressed: Buffer | null = null
  readonly #options: CompactionFilterOptions
  readonly #cursor = new RecordCursor(emptyBatch(0, 1, 0))
  #starts = new Int32Array(1024)
  #ends = new Int32Array(1024)
  #timestamps = new Float64Array(1024)
  /** The number of records retained so far from the current batch. */
  #retainedCount = 0
  #retainedBytes = 0
  /** Whether the current batch is only partly processed. */
  #isMidBatch = false
  #maxTimestamp = NO_TIMESTAMP
  #hasTombstone = false
  #isCopy = false

  constructor(options: CompactionFilterOptions) {
    this.#options = options
  }

  /**
   * Creates a filter that removes only the `erased` records. It retains every batch header and transaction marker, so
   * batch boundaries, producer state and transaction outcomes do not change.
   */
  static forErasure(erased: ErasedRecords): CompactionFilter {
    const transactions = new CompactionTransactionTracker([])
    const rules = { nowMs: 0, deleteRetentionMs: null, purgeEndMax: 0, isLastOfProducer: () => true }
    return new CompactionFilter({ ...rules, transactions, records: erased })
  }

  /** Creates a filter that copies every batch byte for byte, and reports a change so that the file is replaced. */
  static forCopy(): CompactionFilter {
    const filter = CompactionFilter.forErasure({ endOffset: 0, cost: 1, isErased: () => false })
    filter.#isCopy = true
    return filter
  }

  get isFull(): boolean {
    return this.outputBytes >= OUTPUT_BYTES
  }

  /** Empties `output`. Call this after writing its contents to disk. */
  clearOutput(): void {
    this.outputBytes = 0
  }

  /** Resets the filter for a new output segment. */
  startSegment(): void {
    this.outputBytes = 0
    this.isChanged = this.#isCopy
    this.purgedEnd = 0
    this.#isMidBatch = false
    this.droppedMarkers.length = 0
  }

  /**
   * Filters the batch at `position`. Returns its position in `output`, −1 if it was dropped, or one of:
   * - `NEEDS_COMPRESSION`: gzip `pendingCompression` off the main thread, set `compressed`, and add the batch
   *   again.
   * - `BATCH_UNFINISHED`: yield to the event loop and add the batch again, possibly from another buffer.
   * @param mustRetain Retain the batch header even if no record remains.
   * @param decompressed The decompressed batch, if the caller has it.
   */
  add(buffer: Buffer, position: number, mustRetain: boolean, decompressed: Buffer | null = null): number {
    if (this.#isCopy) return this.#copy(buffer, position)
    const { transactions, records, nowMs, deleteRetentionMs } = this.#options
    const isControl = batchIsControl(buffer, position)
    const isOrphanMarker = isControl && transactions.onControlBatch(buffer, position)
    const shouldDiscard = isControl
      ? isOrphanMarker && this.#canPurge(buffer, position)
      : transactions.isAborted(buffer, position)
    // The header of a corrupt batch must not decide that the batch is removed.
    if (!this.#isMidBatch && !isBatchCrcValid(buffer, position)) return this.#copyUnreadable(buffer, position)
    const mustRetainHeader = mustRetain || 'isErased' in records || this.#isLastOfProducer(buffer, position)
    const selection = shouldDiscard ? 'some' : this.#selectRecords(buffer, position, isControl, decompressed)
    if (selection === 'unfinished') return BATCH_UNFINISHED
    if (selection === 'all') return this.#copyUnreadable(buffer, position)
    if (shouldDiscard) this.#retainedCount = 0
    if (shouldDiscard && isControl) this.purgedEnd = batchLastOffset(buffer, position) + 1
    if (this.#retainedCount === 0) {
      if (isControl) this.droppedMarkers.push(batchLastOffset(buffer, position))
      this.isChanged = true
      return mustRetainHeader ? this.#writeEmptyBatch(buffer, position) : -1
    }
    const needsHorizon =
      deleteRetentionMs !== null &&
      (isOrphanMarker || this.#hasTombstone) &&
      !batchHasDeleteHorizon(buffer, position)
    if (!needsHorizon && this.#retainedCount === batchRecordCount(buffer, position))
      return this.#copy(buffer, position)
    this.isChanged = true
    return this.#writeFilteredBatch(buffer, position, needsHorizon ? nowMs + deleteRetentionMs : null)
  }

  #canPurge(buffer: Buffer, position: number): boolean {
    const { nowMs, purgeEndMax = Number.POSITIVE_INFINITY } = this.#options
    return isPastHorizon(buffer, position, nowMs) && batchLastOffset(buffer, position) < purgeEndMax
  }

  #isLastOfProducer(buffer: Buffer, position: number): boolean {
    return batchProducerId(buffer, position) >= 0 && this.#options.isLastOfProducer(buffer, position)
  }

  /**
   * Selects the records to retain, resuming an unfinished batch. Returns `all` if the records are malformed.
   */
  #selectRecords(
    buffer: Buffer,
    position: number,
    isControl: boolean,
    decompressed: Buffer | null,
  ): Selection {
    const cursor = this.#cursor
    const keepsTombstones = !this.#canPurge(buffer, position)
    const [readable, at] = decompressed === null ? [buffer, position] : [decompressed, 0]
    if (this.#isMidBatch) cursor.relocate(readable, at)
    else {
      this.#retainedCount = 0
      this.#retainedBytes = 0
      this.#maxTimestamp = NO_TIMESTAMP
      this.#hasTombstone = false
      if (batchRecordCount(buffer, position) === 0) return 'some'
      cursor.reset(readable, at)
    }
    const { records } = this.#options
    let budget = SLICE_COST_MAX / ('cost' in records ? records.cost : 1)
    this.#isMidBatch = true
    while (budget > 0) {
      if (!cursor.next()) {
        this.#isMidBatch = false
        return cursor.error === null ? 'some' : 'all'
      }
      budget -= recordCost(cursor)
      if (!isControl && !this.#shouldRetainRecord(keepsTombstones)) continue
      if (!isControl && cursor.valueLength < 0) this.#hasTombstone = true
      this.#retainRecord()
    }
    return 'unfinished'
  }

  #shouldRetainRecord(keepsTombstones: boolean): boolean {
    const cursor = this.#cursor
    const { records } = this.#options
    if ('isErased' in records) {
      if (!records.isErased(cursor)) return true
      this.erasedCount++
      return false
    }
    const { offsetMap, mapEndOffset } = records
    if (cursor.offset >= mapEndOffset) return true
    if (cursor.keyLength < 0) return false
    if (cursor.valueLength < 0 && !keepsTombstones) {
      this.purgedEnd = cursor.offset + 1
      return false
    }
    return cursor.offset >= offsetMap.offsetOf(cursor.bytes, cursor.keyPosition, cursor.keyLength)
  }

  #retainRecord(): void {
    const { recordPosition, recordEnd, timestamp, origin } = this.#cursor
    const index = this.#retainedCount++
    if (index === this.#starts.length) {
      this.#starts = doubleCapacity(this.#starts)
      this.#ends = doubleCapacity(this.#ends)
      this.#timestamps = doubleCapacity(this.#timestamps)
    }
    this.#starts[index] = recordPosition - origin
    this.#ends[index] = recordEnd - origin
    this.#timestamps[index] = timestamp
    this.#retainedBytes += recordEnd - recordPosition
    if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp
  }

  #copyUnreadable(buffer: Buffer, position: number): number {
    this.unreadableCount++
    return this.#copy(buffer, position)
  }

  #copy(buffer: Buffer, position: number): number {
    const bytes = batchBytes(buffer, position)
    const at = this.#reserve(bytes)
    buffer.copy(this.output, at, position, position + bytes)
    this.outputBytes = at + bytes
    return at
  }

  #writeEmptyBatch(buffer: Buffer, position: number): number {
    const at = this.#reserve(BATCH_HEADER_BYTES)
    const header = readBatchHeader(buffer, position)
    this.outputBytes = at + BATCH_HEADER_BYTES
    writeBatchHeader(this.output, at, this.outputBytes, {
      ...header,
      attributes: header.attributes & ~(COMPRESSION_MASK | DELETE_HORIZON_BIT),
      baseTimestamp: isKeyedProducerId(header.producerId) ? keyTimeOf(buffer, position) : NO_TIMESTAMP,
      recordCount: 0,
    })
    return at
  }

  #writeFilteredBatch(buffer: Buffer, position: number, horizonMs: number | null): number {
    const compression = batchCompression(buffer, position)
    const isUncompressed = compression === 'none' || typeof compression === 'number'
    // A new base timestamp can lengthen two varints per record: the timestamp delta and the record length.
    const bodyBytesMax = this.#retainedBytes + this.#retainedCount * VARINT_BYTES_MAX * 2
    const at = this.#reserve(BATCH_HEADER_BYTES + (isUncompressed ? bodyBytesMax : 0))
    const body = isUncompressed ? this.output : Buffer.allocUnsafe(bodyBytesMax)
    const bodyStart = isUncompressed ? at + BATCH_HEADER_BYTES : 0
    const bodyEnd = this.#writeRecords(body, bodyStart, horizonMs)
    let bytes = BATCH_HEADER_BYTES + bodyEnd - bodyStart
    let target = at
    if (!isUncompressed) {
      const block = this.#compress(compression, body.subarray(0, bodyEnd))
      if (block === null) return NEEDS_COMPRESSION
      bytes = BATCH_HEADER_BYTES + block.length
      target = this.#reserve(bytes)
      block.copy(this.output, target + BATCH_HEADER_BYTES)
    }
    const header = readBatchHeader(buffer, position)
    this.outputBytes = target + bytes
    writeBatchHeader(this.output, target, this.outputBytes, {
      ...header,
      attributes: horizonMs === null ? header.attributes : header.attributes | DELETE_HORIZON_BIT,
      baseTimestamp: horizonMs ?? header.baseTimestamp,
      maxTimestamp: batchHasLogAppendTime(buffer, position) ? header.maxTimestamp : this.#maxTimestamp,
      recordCount: this.#retainedCount,
    })
    return target
  }

  /**
   * Returns the compressed records, or null if the caller must first gzip `pendingCompression` off the main
   * thread.
   */
  #compress(codec: CompressionCodec, body: Buffer): Buffer | null {
    const { compressed } = this
    this.compressed = null
    if (compressed !== null) return compressed
    if (codec !== 'gzip' || body.length < ASYNC_GZIP_BYTES_MIN) return compress(codec, body)
    this.pendingCompression = body
    return null
  }

  /**
   * Writes the retained records and returns the end position. Rebases timestamp deltas on `horizonMs`, if
   * given.
   */
  #writeRecords(target: Buffer, start: number, horizonMs: number | null): number {
    const { bytes: source, origin } = this.#cursor
    let at = start
    for (let index = 0; index < this.#retainedCount; index++) {
      const recordStart = origin + this.#starts[index]!
      const recordEnd = origin + this.#ends[index]!
      if (horizonMs === null) {
        at += source.copy(target, at, recordStart, recordEnd)
        continue
      }
      let from = recordStart
      while (source[from++]! >= 0x80);
      const attributes = source[from++]!
      while (source[from++]! >= 0x80);
      const delta = this.#timestamps[index]! - horizonMs
      at = writeVarint(target, at, 1 + varlongBytes(delta) + recordEnd - from)
      target[at++] = attributes
      at = writeVarlong(target, at, delta)
      at += source.copy(target, at, from, recordEnd)
    }
    return at
  }

  /** Grows `output` to fit `bytes` more bytes, and returns the position to write at. */
  #reserve(bytes: number): number {
    const needed = this.outputBytes + bytes
    if (needed > this.output.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.output.length * 2))
      this.output.copy(larger, 0, 0, this.outputBytes)
      this.output = larger
    }
    return this.outputBytes
  }
}

/** Returns whether the batch has a delete horizon that has passed. */
function isPastHorizon(buffer: Buffer, position: number, nowMs: number): boolean {
  return batchHasDeleteHorizon(buffer, position) && batchBaseTimestamp(buffer, position) <= nowMs
}
