import { assert } from '../../base/assert.ts'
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
} from '../../protocol/record-batch.ts'
import { offsetName } from '../files/file-names.ts'
import type { FileSystem, OpenFile } from '../files/file-system.ts'
import type { OpenFiles } from '../files/open-files.ts'
import { isUnreadable, StorageError, unlessLack } from '../files/storage-error.ts'
import { walkHeaders } from './batch-walk.ts'
import { markSegmentDeleted, unlinkDeletedSegment } from './deleted-segment.ts'
import { IndexFiles } from './index-files.ts'
import type { LogConfig } from './log-config.ts'
import { SegmentFile } from './segment-file.ts'
import type { SegmentSummaries } from './segment-summaries.ts'
import { OFFSET_ENTRY_BYTES, OffsetIndex, TIME_ENTRY_BYTES, TimeIndex } from './sparse-index.ts'

const RELATIVE_OFFSET_MAX = 2 ** 31 - 1
const NO_TIMESTAMP = -1
/**
 * A segment of a log: `<base offset>.log` with its `.index` and `.timeindex`, in Kafka's bytes. What is queued for the
 * file counts as part of the segment; whoever reads the file keeps to what was written. Indexes lag on the disk and are
 * rebuilt if they are missing or fail their checksum: the log file alone is the truth. As long as no other segment follows
 * and they have no entries there are no files of them: what they would save is less than to open them.
 */
export class Segment {
  readonly baseOffset: number
  readonly path: string
  readonly createdMs: number
  readonly jitterMs: number
  readonly file: SegmentFile
  readonly #fileSystem: FileSystem
  readonly #openFiles: OpenFiles
  readonly #files: IndexFiles
  readonly #summaries: SegmentSummaries | null
  /** The first offset of the records that the file has lost, up to `endOffset`; null if it has lost none. */
  missingFrom: number | null = null
  byteLength = 0
  /** Bytes appended since the last retention check. They have had too little time to be corrupted on disk. */
  recentBytes = 0
  /** The offset behind the last batch. */
  endOffset: number
  maxTimestamp = NO_TIMESTAMP
  /** Last offset of the batch that has the largest timestamp. */
  maxTimestampOffset = NO_TIMESTAMP
  /** Timestamp that segment.ms counts from: the first batch's largest. */
  firstTimestamp = NO_TIMESTAMP
  #offsetIndex: OffsetIndex | null
  #timeIndex: TimeIndex | null
  #loading: Promise<void> | null = null
  /** The reason why no index can be made of the file, once that was tried. */
  #unindexable: StorageError | null = null
  #bytesSinceEntry = 0
  /** Length at which the index files were found complete, as long as nothing has changed them; −1: not known. */
  #completeAt = -1
  #persisting: Promise<void> = Promise.resolve()

  constructor(options: {
    fileSystem: FileSystem
    openFiles: OpenFiles
    directory: string
    baseOffset: number
    createdMs: number
    jitterMs: number
    isOnDisk: boolean
    /** null: index files are never trusted, and their checksums are not stored. */
    summaries: SegmentSummaries | null
    /** Whether there is an index file, or may be; false if not said. */
    hasIndexFiles?: boolean
    /** Length that the file is made with: as in Kafka of zeros, which take no room on most file systems. 0 if not said. */
    preallocatedBytes?: number
  }) {
    this.#fileSystem = options.fileSystem
    this.baseOffset = options.baseOffset
    this.endOffset = options.baseOffset
    this.path = `${options.directory}/${offsetName(options.baseOffset)}`
    this.createdMs = options.createdMs
    this.jitterMs = options.jitterMs
    this.#openFiles = options.openFiles
    this.#summaries = options.summaries
    this.file = new SegmentFile({
      openFiles: options.openFiles,
      path: `${this.path}.log`,
      isOnDisk: options.isOnDisk,
      preallocatedBytes: options.preallocatedBytes ?? 0,
    })
    this.#files = new IndexFiles(options.fileSystem, this.path, options.hasIndexFiles ?? false)
    this.#offsetIndex = options.isOnDisk ? null : new OffsetIndex()
    this.#timeIndex = options.isOnDisk ? null : new TimeIndex()
  }

  get logPath(): string {
    return this.file.path
  }

  /** The offset index, if it is in memory, or null: see loadIndexes. */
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
    return this.#files.areThere
  }

  /** Whether the file has been made. */
  get isOnDisk(): boolean {
    return this.file.isOnDisk
  }

  /** Whether `position` lies within the last `recentBytes` of the file. */
  isRecent(position: number): boolean {
    return position >= this.byteLength - this.recentBytes
  }

  /** Whether `batch` belongs into a new segment: by size, age, full index, or an offset too far from the base. */
  shouldRoll(batch: Buffer, config: LogConfig): boolean {
    const bytes = batchBytes(batch, 0)
    if (batchLastOffset(batch, 0) - this.baseOffset > RELATIVE_OFFSET_MAX) return true
    if (this.byteLength === 0) return false
    if (this.byteLength + bytes > config.segmentBytesMax) return true
    if (this.#ageMs(batchMaxTimestamp(batch, 0)) > config.segmentMs - this.jitterMs) return true
    return this.#isIndexFull(config.segmentIndexBytesMax)
  }

  /** The age of the segment, as Kafka has it: by timestamps of the records where they have any. */
  #ageMs(timestampMs: number): number {
    return this.firstTimestamp >= 0 ? timestampMs - this.firstTimestamp : timestampMs - this.createdMs
  }

  #isIndexFull(indexBytesMax: number): boolean {
    const offsetEntriesMax = Math.floor(indexBytesMax / OFFSET_ENTRY_BYTES)
    const timeEntriesMax = Math.floor(indexBytesMax / TIME_ENTRY_BYTES)
    return this.#offsetIndex!.count >= offsetEntriesMax || this.#timeIndex!.count >= timeEntriesMax - 1
  }

  /** Takes a batch (its header is enough) as the next one of the segment. Returns its position. */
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
    if (this.#bytesSinceEntry > indexIntervalBytes) {
      this.#offsetIndex!.append(lastOffset - this.baseOffset, position, baseOffset - this.baseOffset)
      this.#timeIndex!.append(this.maxTimestamp, this.maxTimestampOffset - this.baseOffset)
      this.#bytesSinceEntry = 0
    }
    this.#bytesSinceEntry += bytes
    this.byteLength = position + bytes
    this.endOffset = lastOffset + 1
    return position
  }

  /**
   * Brings both indexes into memory: from their files or, where these make no sense, from the log file. Throws StorageError
   * (see isUnreadable) where that is broken too; it is not gone through again for that.
   */
  loadIndexes(indexIntervalBytes: number): Promise<void> {
    if (this.#offsetIndex !== null && this.#timeIndex !== null) return Promise.resolve()
    if (this.#unindexable !== null) return Promise.reject(this.#unindexable)
    this.#loading ??= this.#load(indexIntervalBytes)
      .catch((error: unknown) => {
        if (isUnreadable(error)) this.#unindexable = error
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

  /** Loads both indexes from their files. Resolves to false if the files do not match the checksums in the journal. */
  async loadIndexFiles(): Promise<boolean> {
    const summary = this.#summaries?.get(this.baseOffset)
    if (summary === undefined || (summary.closed?.byteLength ?? this.byteLength) !== this.byteLength)
      return false
    const loaded = await this.#files.load(summary, this.byteLength)
    if (loaded === null) return false
    this.#offsetIndex = loaded.offsetIndex
    this.#timeIndex = loaded.timeIndex
    return true
  }

  /** Adds a batch that a file holds, as `add` does: the file may be damaged. */
  #addFound(buffer: Buffer, at: number, indexIntervalBytes: number): void {
    const baseOffset = batchBaseOffset(buffer, at)
    const isAhead = batchLastOffset(buffer, at) - this.baseOffset <= RELATIVE_OFFSET_MAX
    if (baseOffset < this.endOffset || !isAhead)
      throw new StorageError(
        'corrupt',
        this.logPath,
        `offsets are out of order: ${baseOffset} follows ${this.endOffset - 1}`,
        {
          position: this.byteLength,
        },
      )
    this.add(buffer, at, indexIntervalBytes)
  }

  /**
   * Takes the first `byteLength` bytes of the file, which are whole batches, for what the segment holds, with new indexes.
   * Other batches follow.
   */
  async rebuild(byteLength: number, indexIntervalBytes: number): Promise<void> {
    const found = await this.#foundInFile(byteLength, indexIntervalBytes)
    this.byteLength = found.byteLength
    this.endOffset = found.endOffset
    this.#takeIndexes(found)
    if (this.hasUnwritten) await this.#replaceFiles(false)
  }

  /**
   * Rebuilds both indexes of a segment whose length and end offset are known. If that fails, nothing changes. With
   * `stopsAtCorruption`, an invalid header does not fail the rebuild, and the records from there on count as missing.
   */
  async #rebuildIndexes(indexIntervalBytes: number, stopsAtCorruption = false): Promise<void> {
    const found = await this.#foundInFile(this.byteLength, indexIntervalBytes, stopsAtCorruption)
    found.#addLastTimestamp()
    const isShort = found.endOffset < this.endOffset
    // Retention and timestamp lookups must still account for the missing records.
    if (isShort && this.maxTimestamp > found.maxTimestamp) {
      found.maxTimestamp = this.maxTimestamp
      found.maxTimestampOffset = this.maxTimestampOffset
    }
    this.#takeIndexes(found)
    if (isShort) this.missingFrom = found.endOffset
    else if (found.byteLength === this.byteLength) await this.#replaceFiles(true)
  }

  /** This segment as the headers in its file have it, put together beside it: others use it meanwhile. */
  async #foundInFile(
    byteLength: number,
    indexIntervalBytes: number,
    stopsAtCorruption = false,
  ): Promise<Segment> {
    const { baseOffset, createdMs, jitterMs, isOnDisk } = this
    const directory = this.path.slice(0, this.path.lastIndexOf('/'))
    const found = new Segment({
      fileSystem: this.#fileSystem,
      openFiles: this.#openFiles,
      ...{ directory, baseOffset, createdMs, jitterMs, isOnDisk, summaries: null },
    })
    found.beginAnew()
    const add = (buffer: Buffer, at: number): boolean => {
      found.#addFound(buffer, at, indexIntervalBytes)
      return true
    }
    try {
      await this.file.use((file) => walkHeaders(file, this.logPath, 0, byteLength, add))
    } catch (error) {
      if (!stopsAtCorruption || !isUnreadable(error) || error.fault !== 'corrupt') throw error
    }
    return found
  }

  /** Puts the indexes in the place of the files, as far as there is room. */
  #replaceFiles(isClosed: boolean): Promise<void> {
    return this.#writeFiles(isClosed, (offsets, times) => this.#files.replace(offsets, times))
  }

  /** Uses what was found from this turn on. */
  #takeIndexes(found: Segment): void {
    this.#offsetIndex = found.#offsetIndex
    this.#timeIndex = found.#timeIndex
    this.maxTimestamp = found.maxTimestamp
    this.maxTimestampOffset = found.maxTimestampOffset
    this.firstTimestamp = found.firstTimestamp
    this.#bytesSinceEntry = found.#bytesSinceEntry
    this.#completeAt = -1
  }

  /** Forgets what it holds: the file is gone through again from its start. */
  beginAnew(): void {
    this.#offsetIndex = new OffsetIndex()
    this.#timeIndex = new TimeIndex()
    this.byteLength = 0
    this.endOffset = this.baseOffset
    this.maxTimestamp = NO_TIMESTAMP
    this.maxTimestampOffset = NO_TIMESTAMP
    this.firstTimestamp = NO_TIMESTAMP
    this.#bytesSinceEntry = 0
    this.#completeAt = -1
  }

  /** Frees the indexes of a segment that gets no more batches. */
  dropIndexes(): void {
    if (this.file.isPinned) return
    this.#offsetIndex = null
    this.#timeIndex = null
  }

  /**
   * Takes over a file of `byteLength` bytes that end in a whole batch: walks what lies behind the last index entry, so
   * that end, timestamps and distance to the next entry are known. Nothing before it is read but the first header.
   */
  async resume(byteLength: number, indexIntervalBytes: number): Promise<void> {
    this.byteLength = byteLength
    this.missingFrom = null
    if (!this.hasIndexFiles || !(await this.loadIndexFiles()))
      return this.rebuild(byteLength, indexIntervalBytes)
    await this.truncateTo(byteLength, indexIntervalBytes)
    this.#completeAt = byteLength
  }

  /**
   * Opens a closed segment, which the next one follows at `nextOffset`. No file is read if the summary in the journal
   * matches. Otherwise the batch headers are scanned, and `missingFrom` is set if they end too early.
   */
  async describe(byteLength: number, nextOffset: number, indexIntervalBytes: number): Promise<void> {
    const closed = this.#summaries?.get(this.baseOffset)?.closed
    this.byteLength = byteLength
    this.endOffset = nextOffset
    this.maxTimestamp = closed?.maxTimestamp ?? NO_TIMESTAMP
    this.maxTimestampOffset = closed?.maxTimestampOffset ?? NO_TIMESTAMP
    if (closed?.byteLength === byteLength && closed.endOffset === nextOffset) return
    await this.#rebuildIndexes(indexIntervalBytes, true)
  }

  /** Whether a batch starts at `position` whose last offset is `relativeLast` behind the base. */
  async isBatchAt(position: number, relativeLast: number): Promise<boolean> {
    const header = Buffer.alloc(BATCH_HEADER_BYTES)
    if ((await this.file.use((file) => file.read(header, position))) < header.length) return false
    return (
      batchMagic(header, 0) === BATCH_MAGIC && batchLastOffset(header, 0) === this.baseOffset + relativeLast
    )
  }

  /**
   * Makes `position`, a batch boundary, the end: indexes, end offset and timestamps follow; the file's length and the
   * index files do not (see cutFiles). The indexes are in memory.
   */
  async truncateTo(position: number, indexIntervalBytes: number): Promise<void> {
    await this.file.use((file) => this.#truncateTo(file, position, indexIntervalBytes))
  }

  async #truncateTo(file: OpenFile, position: number, indexIntervalBytes: number): Promise<void> {
    const offsetIndex = this.#offsetIndex!
    const timeIndex = this.#timeIndex!
    this.#completeAt = -1
    this.missingFrom = null
    offsetIndex.truncateToPosition(position)
    const entry = offsetIndex.count - 1
    const entryEnd = entry < 0 ? this.baseOffset : this.baseOffset + offsetIndex.lastAt(entry) + 1
    timeIndex.truncateToOffset(entryEnd - this.baseOffset)
    const lastTime = timeIndex.count - 1
    this.maxTimestamp = lastTime < 0 ? NO_TIMESTAMP : timeIndex.timestampAt(lastTime)
    this.maxTimestampOffset = lastTime < 0 ? NO_TIMESTAMP : this.baseOffset + timeIndex.offsetAt(lastTime)
    const from = entry < 0 ? 0 : offsetIndex.positionAt(entry)
    if (from > 0) {
      await walkHeaders(
        file,
        this.logPath,
        0,
        position,
        (buffer, at) => {
          this.firstTimestamp = batchMaxTimestamp(buffer, at)
          return false
        },
        64,
      )
    } else this.firstTimestamp = NO_TIMESTAMP
    this.byteLength = from
    this.endOffset = entry < 0 ? this.baseOffset : -1
    this.#bytesSinceEntry = 0
    await walkHeaders(file, this.logPath, from, position, (buffer, at, filePosition) => {
      if (filePosition === from && entry >= 0) this.#resumeAtEntry(buffer, at, entry)
      else this.#addFound(buffer, at, indexIntervalBytes)
      return true
    })
  }

  /** The batch of the last index entry: counted, but its entry is there. */
  #resumeAtEntry(buffer: Buffer, at: number, entry: number): void {
    const base = batchBaseOffset(buffer, at) - this.baseOffset
    const last = batchLastOffset(buffer, at) - this.baseOffset
    if (last !== this.#offsetIndex!.lastAt(entry)) {
      throw new StorageError('corrupt', `${this.path}.index`, 'an index entry does not match the segment')
    }
    this.#offsetIndex!.learnBase(entry, base)
    this.endOffset = batchNextOffset(buffer, at)
    this.#bytesSinceEntry = batchBytes(buffer, at)
    this.byteLength += this.#bytesSinceEntry
    if (batchMaxTimestamp(buffer, at) > this.maxTimestamp) {
      this.maxTimestamp = batchMaxTimestamp(buffer, at)
      this.maxTimestampOffset = this.endOffset - 1
    }
  }

  /** Writes index entries that are not yet in the files. Not synced: what is lost is rebuilt. */
  persistIndexes(): Promise<void> {
    return this.hasUnwritten ? this.#writeIndexes() : Promise.resolve()
  }

  /** Whether the index files lag behind, as far as is known. */
  get hasUnwritten(): boolean {
    if (!this.isOnDisk || this.#completeAt === this.byteLength) return false
    return this.hasIndexFiles || (this.#offsetIndex?.count ?? 0) > 0
  }

  #writeIndexes(): Promise<void> {
    this.#completeAt = -1
    return this.#writeFiles(false, (offsets, times) => this.#files.append(offsets, times))
  }

  /** Runs one write of the index files at a time. Stores their checksums in the journal unless `write` returns false. */
  #writeFiles(
    isClosed: boolean,
    write: (offsets: OffsetIndex, times: TimeIndex) => Promise<unknown>,
  ): Promise<void> {
    const done = this.#persisting.then(async () => {
      if (this.#offsetIndex === null || this.#timeIndex === null) return
      const { byteLength, endOffset, maxTimestamp, maxTimestampOffset } = this
      if ((await write(this.#offsetIndex, this.#timeIndex)) === false) return
      const closed = isClosed ? { byteLength, endOffset, maxTimestamp, maxTimestampOffset } : null
      this.#summaries?.set(this.baseOffset, this.#files.summary(closed))
    })
    this.#persisting = done.catch(() => {})
    return done
  }

  /** Ends the segment: its largest timestamp becomes the last time index entry, as Kafka has it. */
  #addLastTimestamp(): void {
    if (this.maxTimestamp < 0) return
    this.#timeIndex!.append(this.maxTimestamp, this.maxTimestampOffset - this.baseOffset)
  }

  /**
   * Nothing more comes: gives back what room is left, and completes the indexes on the disk; durably where another segment
   * follows, since then nobody looks whether they are complete. The log file has been synced.
   */
  async seal(isFollowed: boolean): Promise<void> {
    if (this.file.hasRoom) await this.#giveBackRoom(isFollowed)
    if (!isFollowed && !this.hasUnwritten) return
    this.#completeAt = -1
    this.#addLastTimestamp()
    if (isFollowed) await this.#writeFiles(true, (offsets, times) => this.#files.complete(offsets, times))
    else await this.#writeIndexes().catch(unlessLack)
  }

  /**
   * Durable before the next segment is made: of all but the last, the length of the file is taken for its end. In the last one a
   * start finds what could not be cut off for a lack.
   */
  async #giveBackRoom(isFollowed: boolean): Promise<void> {
    const cut = this.file.cutTo(this.byteLength)
    await (isFollowed ? cut : cut.catch(unlessLack))
    if (!this.file.hasRoom) await this.file.sync()
  }

  /** Cuts the log file, and the index files, to what the segment holds. */
  async cutFiles(): Promise<void> {
    await this.file.cutTo(this.byteLength)
    if (this.hasUnwritten) await this.#writeIndexes().catch(unlessLack)
  }

  /** Renames the files for deletion, of one that was replaced those that are no longer true. Who holds the file reads on. */
  markDeleted(isReplaced = false): Promise<void> {
    return markSegmentDeleted(this.#fileSystem, this.path, isReplaced)
  }

  /** Removes the renamed files. */
  unlinkDeleted(): Promise<void> {
    return unlinkDeletedSegment(this.#fileSystem, this.path)
  }
}
