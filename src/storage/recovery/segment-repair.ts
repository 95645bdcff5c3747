import { assert } from '../../base/assert.ts'
import { sleep } from '../../base/timing.ts'
import {
  BATCH_HEADER_BYTES,
  batchAttributes,
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import type { Marks } from '../../raft/model/term-marks.ts'
import { CLEANED_SUFFIX, REPAIR_TEMP_SUFFIX } from '../files/file-names.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import { createEmptyBatches } from '../log/empty-batches.ts'
import type { Log } from '../log/log.ts'
import { Segment } from '../log/segment.ts'
import { findValidBatches, scanSegment } from './segment-scan.ts'

/** The number of bytes to copy at a time, before pausing for `PAUSE_MS`. */
const SLICE_BYTES = 1048576
const PAUSE_MS = 20

/**
 * Fetches consecutive committed batches in the offset range `[from, to)` from another replica. The batches
 * start at `from`, or at that replica's log start if it is higher. Resolves to null if they are unavailable
 * for now, or to an empty buffer if they no longer exist. The caller must validate them.
 */
export type ReplicaBatchSource = (from: number, to: number) => Promise<Buffer | null>

/**
 * The result of a segment repair.
 * - `repaired`: every batch was restored.
 * - `unavailable`: no replica supplied the corrupt batches.
 * - `cancelled`: the segment or log was removed, or the repair was stopped.
 * - `needs-resync`: the entire log must be replicated again (ADR 44), because another replica has discarded or
 *   erased the records, or the producer state may come from a corrupt header.
 */
type SegmentRepairOutcome = 'repaired' | 'unavailable' | 'cancelled' | 'needs-resync'

/**
 * Replaces a corrupt segment with a new file, built from its valid batches and from batches fetched from
 * other replicas. Committed batches are identical on all replicas, except in a compacted log. There,
 * the entire segment is fetched from sources that use `readForRepair` (ADR 44). The old file is not changed
 * until the new file is durable.
 * @throws StorageError from `run` if file I/O fails
 */
export class SegmentRepair {
  /** The number of bytes fetched from other replicas. */
  fetchedBytes = 0
  #needsResync = false
  readonly #isCompacted: boolean
  readonly #canResync: boolean
  #hasGaps = false
  readonly #log: Log
  readonly #segment: Segment
  readonly #sources: readonly ReplicaBatchSource[]
  readonly #isStopped: () => boolean
  readonly #newSegment: Segment
  constructor(
    log: Log,
    segment: Segment,
    options: {
      readonly sources: readonly ReplicaBatchSource[]
      readonly isStopped: () => boolean
      readonly isCompacted?: boolean
      /**
       * Whether the entire log can be replicated again. False for the metadata log, which has no transactions
       * and cannot be replaced while the broker runs.
       */
      readonly canResync?: boolean
    },
  ) {
    this.#canResync = options.canResync ?? true
    this.#isCompacted = options.isCompacted ?? false
    assert(
      this.#isCompacted || log.cleanedEnd === null,
      'a compacted log needs sources that use readForRepair',
    )
    this.#log = log
    this.#segment = segment
    this.#sources = options.sources
    this.#isStopped = options.isStopped
    const { baseOffset, createdMs, modifiedMs, jitterMs } = segment
    this.#newSegment = new Segment(log.batches, baseOffset, { createdMs, modifiedMs, jitterMs })
  }

  async run(): Promise<SegmentRepairOutcome> {
    if (this.#isCancelled) return 'cancelled'
    const path = `${this.#segment.logPath}${REPAIR_TEMP_SUFFIX}`
    const newSegment = this.#newSegment
    const file = await newSegment.file.openTemporary(path)
    let isSwapped = false
    try {
      if (!(await this.#copy(file)))
        return this.#isCancelled ? 'cancelled' : this.#needsResync ? 'needs-resync' : 'unavailable'
      await this.#log.guardWrite(() => file.sync(), path)
      if (this.#isCompacted && !(await this.#markDirty())) return 'unavailable'
      const { batches } = this.#log
      if (this.#hasGaps) await batches.context.journal.durable(batches.allowGaps())
      newSegment.file.adoptTemporary(file)
      isSwapped = await this.#swap(path)
      return isSwapped ? 'repaired' : 'cancelled'
    } finally {
      if (!isSwapped) await this.#discard(file, path)
    }
  }

  get #isCancelled(): boolean {
    const { batches } = this.#log
    const rejection = this.#log.appendRejection()
    if (this.#isStopped() || rejection === 'closed' || rejection === 'failed' || batches.isTruncating)
      return true
    return !batches.segments.list.includes(this.#segment)
  }

  /**
   * Makes compaction process the segment again: it may hold values that this replica had already removed.
   * Resolves to false if this replica may have purged the tombstones of such values.
   */
  async #markDirty(): Promise<boolean> {
    const { batches } = this.#log
    const { journal } = batches.context
    const { baseOffset } = this.#segment
    if (this.#isCancelled) return false
    batches.allowGaps()
    const endOffset = Math.min(batches.cleanedEnd!, baseOffset)
    batches.cleanedEnd = endOffset
    await journal.durableUnlessFull(journal.append({ type: 'cleaned', ref: batches.group.ref, endOffset }))
    return batches.purgedEnd <= Math.max(baseOffset, batches.startOffset)
  }

  /**
   * Copies the valid batches to `file` and fetches the rest from other replicas. Resolves to false if the new
   * file is incomplete.
   */
  async #copy(file: OpenFile): Promise<boolean> {
    const { byteLength, endOffset } = this.#segment
    if (this.#isCompacted) return await this.#fetch(file, endOffset)
    for (let position = 0; position < byteLength; ) {
      if (this.#isCancelled) return false
      const next = await this.#segment.file.use((oldFile) => this.#copySlice(oldFile, file, position))
      position = next.position
      if (
        next.missingEndOffset !== null &&
        !(await this.#fetch(file, next.missingEndOffset, next.damagedHeader))
      )
        return false
      await sleep(this.#log.batches.context.environment, PAUSE_MS)
    }
    // The file may have been lost, or truncated at a batch boundary.
    if (this.#newSegment.endOffset < endOffset && !(await this.#fetch(file, endOffset))) return false
    return this.#newSegment.endOffset === endOffset
  }

  /**
   * Copies about 1 MiB of valid batches from `position`. Resolves to the position at which to continue and,
   * if corrupt batches were skipped, their end offset.
   */
  async #copySlice(
    oldFile: OpenFile,
    file: OpenFile,
    position: number,
  ): Promise<{ position: number; missingEndOffset: number | null; damagedHeader?: Buffer }> {
    const { byteLength, endOffset } = this.#segment
    const newSegment = this.#newSegment
    const copied: Buffer[] = []
    const writePosition = newSegment.byteLength
    const scan = await scanSegment(oldFile, position, byteLength, {
      expectedOffset: newSegment.endOffset,
      allowsGaps: false,
      isEpochValid: (baseOffset, epoch) => this.#log.marks.isValidEpochAt(epoch, baseOffset),
      stopPosition: Math.min(byteLength, position + SLICE_BYTES),
      onValidBatch: (buffer, at) => {
        copied.push(Buffer.from(buffer.subarray(at, at + batchBytes(buffer, at))))
        this.#add(buffer, at)
      },
    })
    if (copied.length > 0)
      await this.#log.guardWrite(() => writeFully(file, copied, writePosition), newSegment.logPath)
    if (scan.error === null) return { position: scan.position, missingEndOffset: null }
    const next = await findValidBatches(oldFile, scan.position + 1, byteLength, newSegment.endOffset, true)
    const damagedHeader = Buffer.alloc(BATCH_HEADER_BYTES)
    if (scan.error === 'bad-crc') await oldFile.read(damagedHeader, scan.position)
    return {
      position: next.firstPosition ?? byteLength,
      missingEndOffset: next.firstOffset ?? endOffset,
      damagedHeader,
    }
  }

  /**
   * Fetches the missing batches below offset `to` from other replicas and appends them to `file`. Resolves to
   * whether that succeeded.
   */
  async #fetch(file: OpenFile, to: number, damagedHeader?: Buffer): Promise<boolean> {
    if (to > this.#log.highWatermark) return false
    while (this.#newSegment.endOffset < to) {
      if (this.#isCancelled) return false
      const batches = await (this.#isCompacted ? this.#fetchCompacted(to) : this.#fetchNext(to))
      if (batches === null) return false
      this.#needsResync =
        this.#canResync && damagedHeader !== undefined && hasProducerMismatch(damagedHeader, batches[0]!)
      if (this.#needsResync) return false
      const writePosition = this.#newSegment.byteLength
      for (const bytes of batches) {
        for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) this.#add(bytes, at)
        this.fetchedBytes += bytes.length
      }
      await this.#log.guardWrite(() => writeFully(file, batches, writePosition), this.#segment.logPath)
      if (this.#isCompacted) await sleep(this.#log.batches.context.environment, PAUSE_MS)
    }
    return true
  }

  /**
   * Fetches the next batches from the first source that has them, or resolves to null if none does. Empty
   * batches replace records below the log start offset.
   */
  async #fetchNext(to: number): Promise<readonly Buffer[] | null> {
    const from = this.#newSegment.endOffset
    const { startOffset, marks } = this.#log
    if (to <= startOffset) return createEmptyBatches(marks, from, to)
    let discardedEnd = to + 1
    for (const source of this.#sources) {
      const bytes = await source(from, to)
      if (bytes === null) continue
      const validBatches = intactBatchPrefix(bytes, marks, to).bytes
      const first = validBatches.length > 0 ? batchBaseOffset(validBatches, 0) : bytes.length === 0 ? to : -1
      if (first === from) return [validBatches]
      if (first > from && first <= startOffset) return createEmptyBatches(marks, from, first)
      if (first > from || (first < 0 && this.#canResync && startsWithFilteredBatch(bytes, from, to)))
        discardedEnd = Math.min(discardedEnd, first)
    }
    this.#needsResync = this.#canResync && discardedEnd <= to
    if (discardedEnd > to || this.#needsResync) return null
    this.#hasGaps = true
    return createEmptyBatches(marks, from, discardedEnd)
  }

  /**
   * Fetches the next batches for the repair of a compacted segment from another replica. Offset gaps are
   * expected, and empty batches fill a gap at the start or the end.
   */
  async #fetchCompacted(to: number): Promise<readonly Buffer[] | null> {
    const from = this.#newSegment.endOffset
    const { startOffset, marks } = this.#log
    if (to <= startOffset) return createEmptyBatches(marks, from, to)
    for (const source of this.#sources) {
      const bytes = await source(Math.max(from, startOffset), to)
      if (bytes === null) continue
      if (bytes.length === 0) return createEmptyBatches(marks, from, to)
      if (findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null }).position < bytes.length)
        continue
      let isConsistent = batchBaseOffset(bytes, 0) >= from
      for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
        isConsistent &&= marks.isValidEpochAt(batchLeaderEpoch(bytes, at), batchBaseOffset(bytes, at))
      if (isConsistent) return [...createEmptyBatches(marks, from, batchBaseOffset(bytes, 0)), bytes]
    }
    return null
  }

  #add(buffer: Buffer, at: number): void {
    this.#newSegment.add(buffer, at, this.#log.config.indexIntervalBytes)
  }

  #swap(path: string): Promise<boolean> {
    const { batches, config } = this.#log
    const { fileSystem } = batches.context
    return batches.segments.swapSegments({
      oldSegments: [this.#segment],
      newSegment: this.#newSegment,
      deleteDelayMs: config.fileDeleteDelayMs,
      beforeSwap: async () => {
        await fileSystem.rename(path, `${this.#segment.logPath}${CLEANED_SUFFIX}`)
        // The tail cache holds positions in the old file.
        batches.invalidateUpTo(this.#newSegment.endOffset)
      },
      isStopped: this.#isStopped,
    })
  }

  async #discard(file: OpenFile, path: string): Promise<void> {
    await this.#newSegment.file.closeTemporary(file)
    // The next startup deletes any file that cannot be removed now.
    const { fileSystem } = this.#log.batches.context
    for (const leftoverPath of [path, `${this.#segment.logPath}${CLEANED_SUFFIX}`])
      if (this.#log.ownsFiles) await fileSystem.unlink(leftoverPath).catch(() => {})
  }
}

/**
 * Returns the leading batches of `bytes` that are contiguous, end by offset `to`, have a valid CRC and leader
 * epoch, and still have all their records. `endOffset` is the offset after them, or -1 if there are none.
 */
export function intactBatchPrefix(
  bytes: Buffer,
  marks: Marks,
  to: number,
): { bytes: Buffer; endOffset: number } {
  let at = 0
  let endOffset = -1
  while (at < bytes.length && validateBatchHeader(bytes, at, bytes.length) === null) {
    const base = batchBaseOffset(bytes, at)
    const next = batchNextOffset(bytes, at)
    if ((at > 0 && base !== endOffset) || next > to || batchRecordCount(bytes, at) !== next - base) break
    if (!marks.isValidEpochAt(batchLeaderEpoch(bytes, at), base) || !isBatchCrcValid(bytes, at)) break
    endOffset = next
    at += batchBytes(bytes, at)
  }
  return { bytes: bytes.subarray(0, at), endOffset }
}

/** Whether `bytes` start with a valid batch from which erasure or compaction has removed records. */
function startsWithFilteredBatch(bytes: Buffer, from: number, to: number): boolean {
  if (findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null }).position === 0) return false
  return batchRecordCount(bytes, 0) < batchNextOffset(bytes, 0) - batchBaseOffset(bytes, 0)
}

/**
 * Whether a corrupt copy of `batch` differs in the header fields that decide its transaction. Startup replays
 * those fields without checking the CRC of the records.
 */
function hasProducerMismatch(damaged: Buffer, batch: Buffer): boolean {
  if (batchBaseOffset(damaged, 0) !== batchBaseOffset(batch, 0)) return false
  if (batchBytes(damaged, 0) !== batchBytes(batch, 0)) return false
  return [batchAttributes, batchProducerId, batchProducerEpoch].some(
    (field) => field(damaged, 0) !== field(batch, 0),
  )
}
