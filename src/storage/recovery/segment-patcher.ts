import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchCrc,
  batchLeaderEpoch,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { baseName, parseFileOffset } from '../files/file-names.ts'
import { type OpenFile, withFile, writeFully } from '../files/file-system.ts'
import type { Log } from '../log/log.ts'
import { intactBatchPrefix, type ReplicaBatchSource } from './segment-repair.ts'
import { findValidBatches, scanSegment } from './segment-scan.ts'

const SLICE_BYTES = 1048576

/** A damaged part of a segment file, starting at the patcher's current position. */
interface DamagedRange {
  readonly endOffset: number
  /** The position of the next valid batch, or infinity. */
  readonly endPosition: number
}

/**
 * Repairs the segment file that prevented a log from opening, by overwriting its damaged bytes with the same
 * batches from other replicas. It needs no leader: batches with the same offset and leader epoch are
 * identical on every replica, committed or not (Raft's Log Matching). It never overwrites a valid batch, so
 * it is safe to interrupt.
 */
export class SegmentPatcher {
  readonly #log: Log
  readonly #path: string
  readonly #isStopped: () => boolean
  /** The file is valid up to this position and offset. */
  #position = 0
  #offset: number
  #damagedRange: DamagedRange | null = null

  private constructor(log: Log, path: string, baseOffset: number, isStopped: () => boolean) {
    this.#log = log
    this.#path = path
    this.#offset = baseOffset
    this.#isStopped = isStopped
  }

  /** Creates a patcher for a damaged log. Returns null if the damage is not in a segment file. */
  static forLog(log: Log, isStopped: () => boolean): SegmentPatcher | null {
    const path = log.damage?.path ?? ''
    const baseOffset = parseFileOffset(baseName(path), '.log')
    if (baseOffset === null) return null
    return new SegmentPatcher(log, path, baseOffset, isStopped)
  }

  /**
   * Checks whether any source replica has the first damaged batch. Changes no data.
   * @throws StorageError if file I/O fails
   */
  canPatch(sources: readonly ReplicaBatchSource[]): Promise<boolean> {
    return this.#withFile(async (file) => (await this.#fetchNext(file, sources)) !== null)
  }

  /**
   * Durably overwrites as many damaged batches as the sources can supply. The log must be reopened
   * afterwards.
   * @throws StorageError if file I/O fails
   */
  apply(sources: readonly ReplicaBatchSource[]): Promise<void> {
    return this.#withFile(async (file) => {
      for (;;) {
        const batches = await this.#fetchNext(file, sources)
        if (batches === null) break
        // An encrypted file that lost its header looks like a plain one without a valid batch. Emptying it restores the header.
        const hasNoValidBatch = this.#position === 0 && this.#damagedRange!.endPosition === Infinity
        if (hasNoValidBatch && file.isAppendable?.() === false && !this.#isCompacted) await file.truncate(0)
        await writeFully(file, [batches.bytes], this.#position)
        this.#position += batches.bytes.length
        this.#offset = batches.endOffset
      }
      await file.sync()
    })
  }

  #withFile<T>(use: (file: OpenFile) => Promise<T>): Promise<T> {
    return withFile(this.#log.batches.context.fileSystem, this.#path, 'update', use)
  }

  async #fetchNext(
    file: OpenFile,
    sources: readonly ReplicaBatchSource[],
  ): Promise<{ bytes: Buffer; endOffset: number } | null> {
    if (this.#damagedRange === null || this.#offset >= this.#damagedRange.endOffset)
      this.#damagedRange = await this.#findDamagedRange(file)
    const range = this.#damagedRange
    if (range === null) return null
    if (this.#isCompacted) return this.#fetchIdentical(file, sources, range)
    for (const source of sources) {
      const bytes = this.#isStopped() ? null : await source(this.#offset, range.endOffset)
      if (bytes === null) continue
      const fitting = bytes.subarray(0, range.endPosition - this.#position)
      const prefix = intactBatchPrefix(fitting, this.#log.marks, range.endOffset)
      if (prefix.bytes.length > 0 && batchBaseOffset(bytes, 0) === this.#offset) return prefix
    }
    // Erasure may have removed the same records here and on a source.
    return this.#fetchIdentical(file, sources, range)
  }

  /** Whether compaction may have changed the batches at the cursor, so that they can differ between replicas. */
  get #isCompacted(): boolean {
    const { compactedTo, batches, startOffset } = this.#log
    return Math.max(compactedTo, batches.purgedEnd) > Math.max(this.#offset, startOffset)
  }

  /**
   * Fetches one batch that may lack records, if the damaged bytes prove that this replica had the same batch:
   * they have its offset, and its CRC or its records. Any other batch could bring back a deleted key.
   */
  async #fetchIdentical(
    file: OpenFile,
    sources: readonly ReplicaBatchSource[],
    { endOffset: to, endPosition }: DamagedRange,
  ): Promise<{ bytes: Buffer; endOffset: number } | null> {
    const header = Buffer.alloc(BATCH_HEADER_BYTES)
    await file.read(header, this.#position)
    const from = batchBaseOffset(header, 0)
    if (!(from >= this.#offset && from < to) || (from > this.#offset && !this.#isCompacted)) return null
    for (const source of sources) {
      const read = this.#isStopped() ? null : await source(from, to)
      const fitting = read?.subarray(0, endPosition - this.#position)
      if (
        !fitting ||
        findValidBatchPrefix(fitting, 0, fitting.length, { from, to, epoch: null }).position === 0
      )
        continue
      const bytes = fitting.subarray(0, batchBytes(fitting, 0))
      if (
        batchBaseOffset(bytes, 0) !== from ||
        !this.#log.marks.isValidEpochAt(batchLeaderEpoch(bytes, 0), from)
      )
        continue
      const records = Buffer.alloc(bytes.length - BATCH_HEADER_BYTES)
      await file.read(records, this.#position + BATCH_HEADER_BYTES)
      const hasSameRecords = records.length > 0 && records.equals(bytes.subarray(BATCH_HEADER_BYTES))
      if (hasSameRecords || batchCrc(bytes, 0) === batchCrc(header, 0))
        return { bytes, endOffset: batchNextOffset(bytes, 0) }
    }
    return null
  }

  /** Moves the cursor to the next damaged batch. Returns null if the file has none. */
  async #findDamagedRange(file: OpenFile): Promise<DamagedRange | null> {
    const { marks, replica, endOffset, batches, path } = this.#log
    const fileBytes = await file.byteLength()
    while (this.#position < fileBytes) {
      if (this.#isStopped()) return null
      const { position, error } = await scanSegment(file, this.#position, fileBytes, {
        expectedOffset: this.#offset,
        allowsGaps: this.#isCompacted,
        isEpochValid: (baseOffset, epoch) => marks.isValidEpochAt(epoch, baseOffset),
        stopPosition: Math.min(fileBytes, this.#position + SLICE_BYTES),
        onValidBatch: (buffer, at) => {
          this.#offset = batchNextOffset(buffer, at)
        },
      })
      this.#position = position
      if (error !== null) break
    }
    let end = Math.max(endOffset, replica.claim?.offset ?? 0)
    for (const name of await batches.context.fileSystem.list(path)) {
      const isLater = `${path}/${name}` > this.#path
      if (isLater) end = Math.min(end, parseFileOffset(name, '.log') ?? end)
    }
    const next = await findValidBatches(file, this.#position + 1, fileBytes, this.#offset + 1, true)
    end = Math.min(end, next.firstOffset ?? end)
    if (end <= this.#offset) return null
    return { endOffset: end, endPosition: next.firstPosition ?? Number.POSITIVE_INFINITY }
  }
}
