import { assert } from '../../base/assert.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import {
  BATCH_HEADER_BYTES,
  BATCH_MAGIC,
  batchBaseOffset,
  batchBytes,
  batchLastOffset,
  batchMagic,
  batchMaxTimestamp,
  batchNextOffset,
  batchRecordCount,
  NO_TIMESTAMP,
} from '../../protocol/record-batch.ts'
import { formatFileOffset } from '../files/file-names.ts'
import type { FileSystem, OpenFile } from '../files/file-system.ts'
import type { OpenFileCache } from '../files/open-file-cache.ts'
import {
  ignoreResourceExhaustion,
  isCorruptOrUnreadable,
  isStorageError,
  StorageError,
} from '../files/storage-error.ts'
import { extendFingerprint, NO_FINGERPRINT } from '../journal/segment-summary.ts'
import { readHeaderAt, walkHeaders } from './batch-header-scan.ts'
import { IndexFiles } from './index-files.ts'
import type { LogConfig } from './log-config.ts'
import { markSegmentDeleted, unlinkDeletedSegment } from './segment-deletion.ts'
import { SegmentFile } from './segment-file.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex, TIME_ENTRY_BYTES, TimeIndex } from './sparse-index.ts'

/** The largest offset that a segment can hold, relative to its base offset. */
export const RELATIVE_OFFSET_MAX = 2 ** 31 - 1

/** The partition directory that a segment belongs to. */
interface SegmentDirectory {
  readonly context: { readonly fileSystem: FileSystem; readonly openFiles: OpenFileCache }
  readonly path: string
  /**
   * The store for index checksums. If null, index files are never trusted and their checksums are not
   * stored.
   */
  readonly summaries: SegmentSummaryStore | null
}

interface SegmentOptions {
  readonly createdMs: number
  /** Default: `createdMs`. */
  readonly modifiedMs?: number
  /** The time subtracted from `segment.ms` for this segment. Default: 0. */
  readonly jitterMs?: number
  /** Whether the `.log` file exists. Default: false. */
  readonly isOnDisk?: boolean
  /** Whether an index file may exist. Default: false. */
  readonly hasIndexFiles?: boolean
  /**
   * The initial file size. As in Kafka, the file is sparse and uses no space on most file systems. Default:
   * 0.
   */
  readonly preallocatedBytes?: number
}

/**
 * A log segment in Kafka's format: `<base offset>.log` with its `.index` and `.timeindex`. The size and end
 * offset include queued batches, so readers must stay within the written bytes.
 *
 * The `.log` file is the source of truth. Index files may lag, and are rebuilt if they are missing or fail
 * their checksum. An active segment gets no index files until it has index entries, because opening them
 * would cost more than they save.
 */
export class Segment {
  readonly baseOffset: number
  readonly path: string
  readonly createdMs: number
  readonly jitterMs: number
  readonly file: SegmentFile
  readonly #directory: SegmentDirectory
  readonly #indexFiles: IndexFiles
  /** The first offset of the records that the file has lost, up to `endOffset`; null if it has lost none. */
  missingFrom: number | null = null
  /** When this replica last appended a batch. After a restart, the modification time of the file. */
  modifiedMs: number
  byteLength = 0
  /** Bytes appended since the last retention check. They have had too little time to be corrupted on disk. */
  recentBytes = 0
  /** The offset after the last batch. */
  endOffset: number
  maxTimestamp = NO_TIMESTAMP
  /** Last offset of the batch that has the largest timestamp. */
  maxTimestampOffset = NO_TIMESTAMP
  /** The largest timestamp of the first batch, from which `segment.ms` is measured. */
  firstTimestamp = NO_TIMESTAMP
  /** A hash of the batches' offsets and timestamps, which the scrubber verifies. */
  fingerprint = NO_FINGERPRINT
  #offsetIndex: OffsetIndex | null
  #timeIndex: TimeIndex | null
  #loading: Promise<void> | null = null
  /** The error from a failed index rebuild, cached so that the corrupt file is not scanned again. */
  #indexBuildError: StorageError | null = null
  #bytesSinceIndexEntry = 0
  /** The segment size for which the index files are known to be up to date, or -1 if unknown. */
  #indexedFileBytes = -1
  readonly #indexWrites = new SerialQueue()

  constructor(directory: SegmentDirectory, baseOffset: number, options: SegmentOptions) {
    const { fileSystem, openFiles } = directory.context
    const { isOnDisk = false, hasIndexFiles = false, preallocatedBytes = 0 } = options
    this.#directory = directory
    this.baseOffset = baseOffset
    this.endOffset = baseOffset
    this.path = `${directory.path}/${formatFileOffset(baseOffset)}`
    this.createdMs = options.createdMs
    this.modifiedMs = options.modifiedMs ?? options.createdMs
    this.jitterMs = options.jitterMs ?? 0
    this.file = new SegmentFile({ openFiles, path: `${this.path}.log`, isOnDisk, preallocatedBytes })
    this.#indexFiles = new IndexFiles(fileSystem, this.path, hasIndexFiles)
    this.#offsetIndex = isOnDisk ? null : new OffsetIndex()
    this.#timeIndex = isOnDisk ? null : new TimeIndex()
  }

  get logPath(): string {
    return this.file.path
  }

  /** The offset index, or null if it is not in memory. See `loadIndexes`. */
  get offsetIndex(): OffsetIndex | null {
    return this.#offsetIndex
  }

  get timeIndex(): TimeIndex | null {
    return this.#timeIndex
  }

  get indexBytes(): number {
    return (this.#offsetIndex?.byteLength ?? 0) + (this.#timeIndex?.byteLength ?? 0)
  }

  get hasIndexFiles(): boolean {
    return this.#indexFiles.mayExist
  }

  /** Whether the `.log` file has been created. */
  get isOnDisk(): boolean {
    return this.file.isOnDisk
  }

  /**
   * Whether `position` lies in the part of the segment file that was appended since the last retention check.
   */
  isRecent(position: number): boolean {
    return position >= this.byteLength - this.recentBytes
  }

  /**
   * Returns whether `batch` needs a new segment because of size, age, a full index or relative offset
   * overflow.
   * @param leadMs The minimum jitter to subtract from `segment.ms`.
   */
  shouldRoll(batch: Buffer, config: LogConfig, nowMs: number, leadMs: number): boolean {
    const bytes = batchBytes(batch, 0)
    if (batchLastOffset(batch, 0) - this.baseOffset > RELATIVE_OFFSET_MAX) return true
    if (this.byteLength === 0) return false
    if (this.byteLength + bytes > config.segmentBytesMax || this.file.isAppendable?.() === false) return true
    const ageMsMax = config.segmentMs - Math.max(this.jitterMs, leadMs)
    if (this.#ageMs(batchMaxTimestamp(batch, 0)) > ageMsMax) return true
    // Measured from a timestamp in the future, the age of every later batch is negative.
    if (config.isUploaded && this.firstTimestamp > nowMs && nowMs - this.createdMs > ageMsMax) return true
    return this.#isIndexFull(config.segmentIndexBytesMax)
  }

  /**
   * Returns the segment's age at `timestampMs`. As in Kafka, uses record timestamps if the records have them.
   */
  #ageMs(timestampMs: number): number {
    return this.firstTimestamp >= 0 ? timestampMs - this.firstTimestamp : timestampMs - this.createdMs
  }

  #isIndexFull(indexBytesMax: number): boolean {
    const offsetEntriesMax = Math.floor(indexBytesMax / OFFSET_ENTRY_BYTES)
    const timeEntriesMax = Math.floor(indexBytesMax / TIME_ENTRY_BYTES)
    return this.#offsetIndex!.count >= offsetEntriesMax || this.#timeIndex!.count >= timeEntriesMax - 1
  }

  /**
   * Updates the size, offsets and indexes for the next batch, without writing it. Reads only the header.
   * Returns the batch's file position.
   */
  add(buffer: Buffer, at: number, indexIntervalBytes: number): number {
    const position = this.byteLength
    const bytes = batchBytes(buffer, at)
    const baseOffset = batchBaseOffset(buffer, at)
    const lastOffset = batchLastOffset(buffer, at)
    const timestamp = batchMaxTimestamp(buffer, at)
    assert(baseOffset >= this.endOffset, 'offsets within a segment must increase')
    if (position === 0) this.firstTimestamp = timestamp
    // A batch that compaction has emptied has no record with that timestamp.
    if (timestamp > this.maxTimestamp && batchRecordCount(buffer, at) > 0) {
      this.maxTimestamp = timestamp
      this.maxTimestampOffset = lastOffset
    }
    if (this.#bytesSinceIndexEntry > indexIntervalBytes) {
      this.#offsetIndex!.append(lastOffset - this.baseOffset, position, baseOffset - this.baseOffset)
      this.#timeIndex!.append(this.maxTimestamp, this.maxTimestampOffset - this.baseOffset)
      this.#bytesSinceIndexEntry = 0
    }
    this.#bytesSinceIndexEntry += bytes
    this.fingerprint = extendFingerprint(position === 0 ? 0 : this.fingerprint, baseOffset, timestamp)
    this.byteLength = position + bytes
    this.endOffset = lastOffset + 1
    return position
  }

  /**
   * Loads both indexes from their files, or rebuilds them from the `.log` file if those are invalid.
   * @throws StorageError if the `.log` file is unreadable too. Later calls fail without scanning it again.
   */
  loadIndexes(indexIntervalBytes: number): Promise<void> {
    if (this.#offsetIndex !== null && this.#timeIndex !== null) return Promise.resolve()
    if (this.#indexBuildError !== null) return Promise.reject(this.#indexBuildError)
    this.#loading ??= this.#load(indexIntervalBytes)
      .catch((error: unknown) => {
        if (isCorruptOrUnreadable(error)) this.#indexBuildError = error
        throw error
      })
      .finally(() => {
        this.#loading = null
      })
    return this.#loading
  }

  async #load(indexIntervalBytes: number): Promise<void> {
    if (!(await this.loadIndexFiles())) await this.#rebuildIndexes(indexIntervalBytes)
  }

  /**
   * Loads both indexes from their files. Resolves to false if the files do not match the checksums in the
   * journal.
   */
  async loadIndexFiles(): Promise<boolean> {
    const summary = this.#directory.summaries?.get(this.baseOffset)
    if (summary === undefined || (summary.closed?.byteLength ?? this.byteLength) !== this.byteLength)
      return false
    const loaded = await this.#indexFiles.load(summary, this.byteLength)
    if (loaded === null) return false
    this.#offsetIndex = loaded.offsetIndex
    this.#timeIndex = loaded.timeIndex
    return true
  }

  /**
   * Like `add`, for a batch read from disk. Throws StorageError `corrupt` if its offsets are out of order.
   */
  #addScanned(buffer: Buffer, at: number, indexIntervalBytes: number): void {
    const baseOffset = batchBaseOffset(buffer, at)
    const isInRange = batchLastOffset(buffer, at) - this.baseOffset <= RELATIVE_OFFSET_MAX
    if (baseOffset < this.endOffset || !isInRange) {
      const message = `offsets are out of order: ${baseOffset} follows ${this.endOffset - 1}`
      throw new StorageError('corrupt', this.logPath, message, { position: this.byteLength })
    }
    this.add(buffer, at, indexIntervalBytes)
  }

  /**
   * Rebuilds an active segment's state and indexes from the first `byteLength` bytes of its file, which must
   * be complete batches.
   */
  async rebuild(byteLength: number, indexIntervalBytes: number): Promise<void> {
    const scanned = await this.#scanFile(byteLength, indexIntervalBytes)
    this.byteLength = scanned.byteLength
    this.endOffset = scanned.endOffset
    this.fingerprint = scanned.fingerprint
    this.#adoptIndexes(scanned)
    if (this.hasDirtyIndexes) await this.#replaceIndexFiles(false)
  }

  /**
   * Rebuilds both indexes of a segment whose length and end offset are known. If that fails, nothing changes.
   * With `stopsAtCorruption`, an invalid header does not fail the rebuild, and the records from there on
   * count as missing.
   */
  async #rebuildIndexes(indexIntervalBytes: number, stopsAtCorruption = false): Promise<void> {
    const scanned = await this.#scanFile(this.byteLength, indexIntervalBytes, stopsAtCorruption)
    scanned.#addLastTimestamp()
    const hasMissingRecords = scanned.endOffset < this.endOffset
    // Retention and timestamp lookups must still account for the missing records.
    if (hasMissingRecords && this.maxTimestamp > scanned.maxTimestamp) {
      scanned.maxTimestamp = this.maxTimestamp
      scanned.maxTimestampOffset = this.maxTimestampOffset
    }
    this.#adoptIndexes(scanned)
    if (hasMissingRecords) this.missingFrom = scanned.endOffset
    else if (scanned.byteLength === this.byteLength) await this.#replaceIndexFiles(true)
  }

  /**
   * Scans the file's batch headers into a separate `Segment` object, so that this segment stays usable during
   * the scan.
   */
  async #scanFile(
    byteLength: number,
    indexIntervalBytes: number,
    stopsAtCorruption = false,
  ): Promise<Segment> {
    const scanned = new Segment(this.#directory, this.baseOffset, { createdMs: this.createdMs })
    const add = (buffer: Buffer, at: number): boolean => {
      scanned.#addScanned(buffer, at, indexIntervalBytes)
      return true
    }
    try {
      await this.file.use((file) => walkHeaders(file, this.logPath, 0, byteLength, add))
    } catch (error) {
      if (!stopsAtCorruption || !isStorageError(error, 'corrupt')) throw error
    }
    return scanned
  }

  /** Replaces the index files with the in-memory indexes, if disk space allows. */
  #replaceIndexFiles(isClosed: boolean): Promise<void> {
    return this.#updateIndexFiles(isClosed, (offsetIndex, timeIndex) =>
      this.#indexFiles.replace(offsetIndex, timeIndex),
    )
  }

  /** Switches to the indexes and timestamps of `scanned` in one synchronous step. */
  #adoptIndexes(scanned: Segment): void {
    this.#offsetIndex = scanned.#offsetIndex
    this.#timeIndex = scanned.#timeIndex
    this.maxTimestamp = scanned.maxTimestamp
    this.maxTimestampOffset = scanned.maxTimestampOffset
    this.firstTimestamp = scanned.firstTimestamp
    this.#bytesSinceIndexEntry = scanned.#bytesSinceIndexEntry
    this.#indexedFileBytes = -1
  }

  /** Resets the in-memory state to empty, so that the file can be scanned from its start. */
  reset(): void {
    this.#offsetIndex = new OffsetIndex()
    this.#timeIndex = new TimeIndex()
    this.byteLength = 0
    this.endOffset = this.baseOffset
    this.maxTimestamp = NO_TIMESTAMP
    this.maxTimestampOffset = NO_TIMESTAMP
    this.firstTimestamp = NO_TIMESTAMP
    this.#bytesSinceIndexEntry = 0
    this.#indexedFileBytes = -1
  }

  /** Frees the in-memory indexes of a sealed segment. */
  unloadIndexes(): void {
    if (this.file.isPinned) return
    this.#offsetIndex = null
    this.#timeIndex = null
  }

  /**
   * Opens an existing file for appending at `byteLength`, a batch boundary. Restores the end offset,
   * timestamps and index state. With valid index files, reads only the first header and the headers from the
   * last index entry on.
   */
  async openActive(byteLength: number, indexIntervalBytes: number): Promise<void> {
    this.byteLength = byteLength
    this.missingFrom = null
    if (!this.hasIndexFiles || !(await this.loadIndexFiles()))
      return this.rebuild(byteLength, indexIntervalBytes)
    await this.truncateTo(byteLength, indexIntervalBytes)
    this.#indexedFileBytes = byteLength
  }

  /**
   * Opens a sealed segment whose successor starts at `nextOffset`. No file is read if the summary in the
   * journal matches. Otherwise the batch headers are scanned, and `missingFrom` is set if they end too early.
   */
  async openSealed(byteLength: number, nextOffset: number, indexIntervalBytes: number): Promise<void> {
    const closed = this.#directory.summaries?.get(this.baseOffset)?.closed
    this.byteLength = byteLength
    this.endOffset = nextOffset
    this.maxTimestamp = closed?.maxTimestamp ?? NO_TIMESTAMP
    this.maxTimestampOffset = closed?.maxTimestampOffset ?? NO_TIMESTAMP
    if (closed?.byteLength === byteLength && closed.endOffset === nextOffset)
      this.fingerprint = closed.fingerprint
    else await this.#rebuildIndexes(indexIntervalBytes, true)
  }

  /** Checks whether a batch starts at file `position` and has the last offset `baseOffset + relativeLast`. */
  async isBatchAt(position: number, relativeLast: number): Promise<boolean> {
    const header = Buffer.alloc(BATCH_HEADER_BYTES)
    if ((await this.file.use((file) => file.read(header, position))) < header.length) return false
    return (
      batchMagic(header, 0) === BATCH_MAGIC && batchLastOffset(header, 0) === this.baseOffset + relativeLast
    )
  }

  /**
   * Truncates the in-memory indexes, end offset and timestamps to file `position`, a batch boundary. The
   * indexes must be loaded. Call `truncateFiles` to truncate the files.
   */
  async truncateTo(position: number, indexIntervalBytes: number): Promise<void> {
    await this.file.use((file) => this.#truncateTo(file, position, indexIntervalBytes))
  }

  async #truncateTo(file: OpenFile, position: number, indexIntervalBytes: number): Promise<void> {
    const offsetIndex = this.#offsetIndex!
    const timeIndex = this.#timeIndex!
    this.#indexedFileBytes = -1
    this.missingFrom = null
    offsetIndex.truncateToPosition(position)
    const entry = offsetIndex.count - 1
    const entryEnd = entry < 0 ? this.baseOffset : this.baseOffset + offsetIndex.lastOffsetAt(entry) + 1
    timeIndex.truncateToOffset(entryEnd - this.baseOffset)
    const lastTimeEntry = timeIndex.count - 1
    this.maxTimestamp = lastTimeEntry < 0 ? NO_TIMESTAMP : timeIndex.timestampAt(lastTimeEntry)
    this.maxTimestampOffset =
      lastTimeEntry < 0 ? NO_TIMESTAMP : this.baseOffset + timeIndex.offsetAt(lastTimeEntry)
    const from = entry < 0 ? 0 : offsetIndex.positionAt(entry)
    this.firstTimestamp =
      from > 0 ? batchMaxTimestamp(await readHeaderAt(file, this.logPath, 0, position), 0) : NO_TIMESTAMP
    this.fingerprint = NO_FINGERPRINT
    this.byteLength = from
    this.endOffset = entry < 0 ? this.baseOffset : -1
    this.#bytesSinceIndexEntry = 0
    await walkHeaders(file, this.logPath, from, position, (buffer, at, filePosition) => {
      if (filePosition === from && entry >= 0) this.#resumeAtEntry(buffer, at, entry)
      else this.#addScanned(buffer, at, indexIntervalBytes)
      return true
    })
  }

  /**
   * Updates the segment's in-memory state for the batch to which the last index entry points, without adding
   * another index entry.
   */
  #resumeAtEntry(buffer: Buffer, at: number, entry: number): void {
    const base = batchBaseOffset(buffer, at) - this.baseOffset
    const last = batchLastOffset(buffer, at) - this.baseOffset
    if (last !== this.#offsetIndex!.lastOffsetAt(entry)) {
      throw new StorageError('corrupt', `${this.path}.index`, 'an index entry does not match the segment')
    }
    this.#offsetIndex!.setBaseOffset(entry, base)
    this.endOffset = batchNextOffset(buffer, at)
    this.#bytesSinceIndexEntry = batchBytes(buffer, at)
    this.byteLength += this.#bytesSinceIndexEntry
    if (batchMaxTimestamp(buffer, at) > this.maxTimestamp && batchRecordCount(buffer, at) > 0) {
      this.maxTimestamp = batchMaxTimestamp(buffer, at)
      this.maxTimestampOffset = this.endOffset - 1
    }
  }

  /** Writes new index entries to the files. Does not fsync, because lost entries can be rebuilt. */
  persistIndexes(): Promise<void> {
    return this.hasDirtyIndexes ? this.#writeIndexes() : Promise.resolve()
  }

  /** Whether the index files may be out of date. */
  get hasDirtyIndexes(): boolean {
    if (!this.isOnDisk || this.#indexedFileBytes === this.byteLength) return false
    return this.hasIndexFiles || (this.#offsetIndex?.count ?? 0) > 0
  }

  #writeIndexes(): Promise<void> {
    this.#indexedFileBytes = -1
    return this.#updateIndexFiles(false, (offsetIndex, timeIndex) =>
      this.#indexFiles.append(offsetIndex, timeIndex),
    )
  }

  /**
   * Runs one write of the index files at a time. Stores their checksums in the journal unless `write` returns
   * false.
   */
  #updateIndexFiles(
    isClosed: boolean,
    write: (offsetIndex: OffsetIndex, timeIndex: TimeIndex) => Promise<unknown>,
  ): Promise<void> {
    return this.#indexWrites.run(async () => {
      if (this.#offsetIndex === null || this.#timeIndex === null) return
      const { byteLength, endOffset, maxTimestamp, maxTimestampOffset, fingerprint } = this
      if ((await write(this.#offsetIndex, this.#timeIndex)) === false) return
      const closed = isClosed
        ? { byteLength, endOffset, maxTimestamp, maxTimestampOffset, fingerprint }
        : null
      this.#directory.summaries?.set(this.baseOffset, this.#indexFiles.summary(closed))
    })
  }

  /** Appends the segment's largest timestamp as the final time index entry, as Kafka does. */
  #addLastTimestamp(): void {
    if (this.maxTimestamp < 0) return
    this.#timeIndex!.append(this.maxTimestamp, this.maxTimestampOffset - this.baseOffset)
  }

  /**
   * Finalizes the segment on a roll or close: trims preallocated space and writes the remaining index
   * entries. If `hasNextSegment`, also fsyncs the indexes, because recovery does not rescan sealed segments.
   * The `.log` file must already be fsynced.
   */
  async seal(hasNextSegment: boolean): Promise<void> {
    if (this.file.hasPreallocatedSpace) await this.#trimPreallocation(hasNextSegment)
    if (!hasNextSegment && !this.hasDirtyIndexes) return
    this.#indexedFileBytes = -1
    this.#addLastTimestamp()
    if (hasNextSegment)
      await this.#updateIndexFiles(true, (offsetIndex, timeIndex) =>
        this.#indexFiles.appendAndSync(offsetIndex, timeIndex),
      )
    else await this.#writeIndexes().catch(ignoreResourceExhaustion)
  }

  /**
   * Truncates the unused preallocated space. This must be durable before the next segment is created, because
   * recovery treats a sealed segment's file size as its end. The last segment may stay untrimmed on a full
   * disk, since recovery detects that.
   */
  async #trimPreallocation(hasNextSegment: boolean): Promise<void> {
    const truncation = this.file.truncateTo(this.byteLength)
    await (hasNextSegment ? truncation : truncation.catch(ignoreResourceExhaustion))
    if (!this.file.hasPreallocatedSpace) await this.file.sync()
  }

  /** Truncates the `.log` file and the index files to match the in-memory state. */
  async truncateFiles(): Promise<void> {
    await this.file.truncateTo(this.byteLength)
    if (this.hasDirtyIndexes) await this.#writeIndexes().catch(ignoreResourceExhaustion)
  }

  /**
   * Renames the files to `*.deleted`, except the `.txnindex` if `isReplaced`. Readers with an open handle can
   * continue.
   */
  markDeleted(isReplaced = false): Promise<void> {
    return markSegmentDeleted(this.#directory.context.fileSystem, this.path, isReplaced)
  }

  /** Removes the segment's `*.deleted` files. */
  unlinkDeleted(): Promise<void> {
    return unlinkDeletedSegment(this.#directory.context.fileSystem, this.path)
  }
}

/**
 * Throws StorageError `corrupt` if the segment has lost records. Call it before concluding anything from
 * their absence.
 */
export function checkSegmentComplete({ missingFrom, endOffset, logPath }: Segment): void {
  if (missingFrom === null) return
  const message = `records from offset ${missingFrom} to ${endOffset - 1} are missing: a segment file was lost or truncated`
  throw new StorageError('corrupt', logPath, message)
}
