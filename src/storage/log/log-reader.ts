import type { BytePart, ByteSource } from '../../base/byte-source.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { firstRecordAtOrAfter, maxTimestampRecord, type TimedOffset } from '../../protocol/records.ts'
import type { SharedFile } from '../files/shared-file.ts'
import { isUnreadable, StorageError } from '../files/storage-error.ts'
import { readExactly, walkHeaders } from './batch-walk.ts'
import { BoundaryRing } from './boundary-ring.ts'
import { bytesRead, emptyRead, type LogRead, OUT_OF_RANGE, regionRead } from './log-read.ts'
import { checkComplete } from './missing-records.ts'
import { OffsetOrder } from './offset-order.ts'
import {
  type Boundary,
  checkNoOverlap,
  type EndSearch,
  type FoundBatch,
  findIndexedEnd,
  findVerifiedEnd,
  LOOKUP_CHUNK_BYTES,
} from './read-end.ts'
import type { Segment } from './segment.ts'
import type { SegmentCache } from './segment-cache.ts'
import type { OffsetIndex } from './sparse-index.ts'
import type { CachedRun } from './tail-cache.ts'
import { readBatch, unpackedForLoop } from './whole-batch.ts'

/** The most bytes in memory that go out from there; beyond it sendfile from the page cache is cheaper. */
const SLICED_BYTES_MAX = 65536
const SLICES_MAX = 64
/** The most bytes that are read ahead of an answer, but for one batch, of a file that the disk did not give once. */
const SUSPECT_BYTES_MAX = 1048576

export interface FoundRecord extends TimedOffset {
  readonly leaderEpoch: number
}

/** The parts of a log that reading needs. */
interface ReadableLog {
  readonly startOffset: number
  readonly endOffset: number
  readonly writtenEndOffset: number
  /** The offset up to which the log was compacted, if it ever was: there may be batches without records. */
  readonly cleanedEnd: number | null
  readonly config: { readonly indexIntervalBytes: number }
  writtenBytes(segment: Segment): number
}

/** Index of the segment that `offset` falls into: the last one that does not start behind it. */
export function segmentIndexOf(segments: readonly Segment[], offset: number): number {
  let low = 0
  let high = segments.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (segments[middle]!.baseOffset <= offset) low = middle + 1
    else high = middle
  }
  return Math.max(0, low - 1)
}

/**
 * The reader of a log: finds where offsets lie. At the tail, and for a reader that goes on where the last read ended, it
 * answers from memory; otherwise it looks at headers around an index entry.
 */
export class LogReader {
  readonly #log: ReadableLog
  readonly #segments: readonly Segment[]
  readonly #run: CachedRun
  readonly #cache: SegmentCache
  readonly #ring = new BoundaryRing()

  constructor(log: ReadableLog, segments: readonly Segment[], run: CachedRun, cache: SegmentCache) {
    this.#log = log
    this.#segments = segments
    this.#run = run
    this.#cache = cache
  }

  /** Boundaries may have changed: the log was cut. */
  forget(): void {
    this.#ring.clear()
  }

  /** Makes later reads verify the offsets of all batches written so far. See `findVerifiedEnd`. */
  expireRecentWrites(): void {
    for (const segment of this.#segments) segment.recentBytes = 0
  }

  /** `skips`: the batches that the answer does not begin with. */
  read(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    skips: BatchFilter = isEmptied,
  ): LogRead | Promise<LogRead> {
    const log = this.#log
    if (fromOffset < log.startOffset || fromOffset > log.endOffset) return OUT_OF_RANGE
    const limit = Math.min(limitOffset, log.writtenEndOffset)
    if (fromOffset >= limit) return emptyRead(fromOffset)
    return (
      this.#readCached(fromOffset, maxBytes, limit, atLeastOneBatch) ??
      this.#readIndexed(fromOffset, maxBytes, limit) ??
      this.#readSlowly(fromOffset, maxBytes, limit, atLeastOneBatch, skips)
    )
  }

  #readCached(fromOffset: number, maxBytes: number, limit: number, atLeastOneBatch: boolean): LogRead | null {
    const run = this.#run
    const from = run.find(fromOffset)
    if (from < 0) return null
    const first = run.at(from)
    if (first.segment.file.isSuspect) return null
    let end = run.endWithin(from, limit, first.position + maxBytes)
    if (end === from) {
      if (!atLeastOneBatch || first.endOffset > limit) return emptyRead(fromOffset)
      end = from + 1
    }
    const last = run.at(end - 1)
    const byteLength = last.position + last.byteLength - first.position
    const parts = end - from <= SLICES_MAX && byteLength <= SLICED_BYTES_MAX ? this.#slices(from, end) : null
    if (parts === null && first.segment.file.shared === null) return null
    const source: ByteSource =
      parts === null
        ? { byteLength, parts: [first.segment.file.region(first.position, byteLength)] }
        : { byteLength, parts }
    return { source, endOffset: last.endOffset }
  }

  #slices(from: number, end: number): BytePart[] | null {
    const parts: BytePart[] = []
    for (let index = from; index < end; index++) {
      const { bytes } = this.#run.at(index)
      if (bytes === null) return null
      parts.push(bytes)
    }
    return parts
  }

  /** Answers if start and end of the read are boundaries that are known. */
  #readIndexed(fromOffset: number, maxBytes: number, limit: number): LogRead | null {
    // What it knows of boundaries does not say whether an emptied batch lies there (E17).
    if (this.#log.cleanedEnd !== null) return null
    const segment = this.#segmentOf(fromOffset)
    const { offsetIndex } = segment
    const { shared, isSuspect } = segment.file
    if (offsetIndex === null || shared === null || isSuspect) return null
    const start = this.#knownStart(segment, offsetIndex, fromOffset)
    if (start < 0 || !segment.isRecent(start)) return null
    this.#touch(segment)
    const limitPosition = this.#knownLimit(segment, offsetIndex, limit)
    if (limitPosition > start && limitPosition - start <= maxBytes) {
      return regionRead(shared, start, limitPosition, Math.min(limit, segment.endOffset))
    }
    // Where the limit is what ends the read, an entry before it would be too early.
    if (start + maxBytes >= this.#log.writtenBytes(segment)) return null
    const entry = offsetIndex.floorByPosition(start + maxBytes)
    if (entry < 0 || offsetIndex.positionAt(entry) <= start || offsetIndex.baseAt(entry) < 0) return null
    if (segment.baseOffset + offsetIndex.lastAt(entry) >= limit) return null
    const endOffset = segment.baseOffset + offsetIndex.baseAt(entry)
    const end = offsetIndex.positionAt(entry)
    this.#ring.remember(segment, endOffset, end)
    return regionRead(shared, start, end, endOffset)
  }

  #knownStart(segment: Segment, index: OffsetIndex, offset: number): number {
    if (offset === segment.baseOffset) return 0
    const position = this.#ring.find(segment, offset)
    return position >= 0 ? position : index.positionOfBatchWith(offset - segment.baseOffset)
  }

  /** The position where what may be read of the segment ends, or −1. */
  #knownLimit(segment: Segment, index: OffsetIndex, limit: number): number {
    const log = this.#log
    if (limit === log.writtenEndOffset || limit >= segment.endOffset) return log.writtenBytes(segment)
    const cached = this.#run.find(limit)
    if (cached >= 0) {
      const batch = this.#run.at(cached)
      if (batch.segment === segment && batch.baseOffset === limit) return batch.position
    }
    const remembered = this.#ring.find(segment, limit)
    return remembered >= 0 ? remembered : index.positionOfBatchFrom(limit - segment.baseOffset)
  }

  async #readSlowly(
    fromOffset: number,
    maxBytes: number,
    limit: number,
    atLeastOneBatch: boolean,
    skips: BatchFilter,
  ): Promise<LogRead> {
    let offset = fromOffset
    for (;;) {
      if (offset < this.#log.startOffset) return OUT_OF_RANGE
      const segment = this.#segmentOf(offset)
      const read = await this.#withSegment(segment, (shared) =>
        this.#readSegment(segment, shared, offset, maxBytes, limit, atLeastOneBatch, skips),
      )
      if (read === 'gone') continue
      if (read !== 'behind') return read
      // Replaced meanwhile: what takes its place may go further.
      if (!this.#segments.includes(segment)) continue
      // Nothing of this segment is left from `offset` on: there is a gap before the next.
      checkComplete(segment)
      this.#checkGap(segment, offset, segment.byteLength)
      const next = this.#segments[segmentIndexOf(this.#segments, offset) + 1]
      if (next === undefined || next.baseOffset >= limit) return emptyRead(fromOffset)
      offset = next.baseOffset
    }
  }

  async #readSegment(
    segment: Segment,
    shared: SharedFile,
    offset: number,
    maxBytes: number,
    limit: number,
    atLeastOneBatch: boolean,
    skips: BatchFilter,
  ): Promise<LogRead | 'behind'> {
    const fileEnd = this.#log.writtenBytes(segment)
    const bytesMax = segment.file.isSuspect ? Math.min(maxBytes, SUSPECT_BYTES_MAX) : maxBytes
    const found = await this.#findBatch(segment, shared, offset, fileEnd, skips)
    if (found === null) return 'behind'
    if (found.baseOffset > offset) this.#checkGap(segment, offset, found.position)
    if (found.baseOffset >= limit) return emptyRead(offset)
    // A limit lies between two batches: this one's last offset is not what it was. Whoever heard of nothing here would go on behind the limit.
    if (found.endOffset > limit)
      throw new StorageError(
        'corrupt',
        segment.logPath,
        `the batch at offset ${found.baseOffset} extends past the end of the segment`,
        {
          position: found.position,
        },
      )
    if (found.byteLength > bytesMax) {
      if (!atLeastOneBatch) return emptyRead(offset)
      this.#ring.remember(segment, found.endOffset, found.position + found.byteLength)
      return this.#lend(segment, shared, found, found.position + found.byteLength, found.endOffset)
    }
    const search = { first: found, positionMax: found.position + bytesMax, fileEnd, limit }
    const end = await this.#findEnd(segment, shared, search)
    this.#ring.remember(segment, found.baseOffset, found.position)
    this.#ring.remember(segment, end.offset, end.position)
    return this.#lend(segment, shared, found, end.position, end.offset)
  }

  /** Compaction leaves gaps, and nothing else does: in a log that was never compacted a file is gone, or part of one. */
  #checkGap(segment: Segment, offset: number, position: number): void {
    if (this.#log.cleanedEnd !== null) return
    throw new StorageError('corrupt', segment.logPath, `records starting at offset ${offset} are missing`, {
      position,
    })
  }

  /** The bytes from `first` on, which of a file that the disk did not give once are in memory before they are promised. */
  async #lend(
    segment: Segment,
    shared: SharedFile,
    first: FoundBatch,
    end: number,
    endOffset: number,
  ): Promise<LogRead> {
    const { position } = first
    if (!segment.file.isSuspect) return regionRead(shared, position, end, endOffset)
    const firstEnd = position + first.byteLength
    try {
      return bytesRead(await readExactly(shared.file, segment.logPath, position, end), endOffset)
    } catch (error) {
      if (!isUnreadable(error) || end === firstEnd) throw error
      return bytesRead(await readExactly(shared.file, segment.logPath, position, firstEnd), first.endOffset)
    }
  }

  /** The batch that holds `offset`, or the first behind it in the segment, of those that `skips` leaves; null where there is none. */
  async #findBatch(
    segment: Segment,
    shared: SharedFile,
    offset: number,
    fileEnd: number,
    skips: BatchFilter | null = null,
  ): Promise<FoundBatch | null> {
    const index = segment.offsetIndex
    const entry = index?.floorByOffset(offset - segment.baseOffset) ?? -1
    const from = entry < 0 ? 0 : index!.positionAt(entry)
    const order = new OffsetOrder(
      segment,
      entry < 0 ? segment.baseOffset : segment.baseOffset + index!.lastAt(entry),
    )
    let found: FoundBatch | null = null
    await walkHeaders(
      shared.file,
      segment.logPath,
      from,
      fileEnd,
      (buffer, at, position) => {
        order.check(buffer, at, position)
        if (batchLastOffset(buffer, at) < offset) return true
        if (skips?.(buffer, at, offset)) return true
        found = {
          position,
          byteLength: batchBytes(buffer, at),
          baseOffset: batchBaseOffset(buffer, at),
          endOffset: batchNextOffset(buffer, at),
        }
        return false
      },
      LOOKUP_CHUNK_BYTES,
    )
    if (found !== null && order.followsGap) await checkNoOverlap(segment, shared.file, found, fileEnd)
    return found
  }

  /** The last batch boundary up to `positionMax` and `limit`, at least behind `first`. */
  #findEnd(segment: Segment, shared: SharedFile, search: EndSearch): Boundary | Promise<Boundary> {
    const { first, positionMax, limit } = search
    if (!segment.isRecent(first.position))
      return findVerifiedEnd(segment, shared.file, search, this.#log.cleanedEnd !== null)
    const known = segment.offsetIndex === null ? -1 : this.#knownLimit(segment, segment.offsetIndex, limit)
    if (known > first.position && known <= positionMax)
      return { offset: Math.min(limit, segment.endOffset), position: known }
    return findIndexedEnd(segment, shared.file, search)
  }

  /** Position of the batch that holds `offset`, or of the first behind it; the end where there is none. */
  async batchPosition(segment: Segment, offset: number): Promise<number> {
    if (offset === segment.baseOffset) return 0
    const position = await this.#withSegment(segment, async (shared) => {
      const fileEnd = this.#log.writtenBytes(segment)
      return (await this.#findBatch(segment, shared, offset, fileEnd))?.position ?? fileEnd
    })
    if (position === 'gone') throw new StorageError('missing', segment.logPath, 'the segment was deleted')
    return position
  }

  /** The first record that is not before `timestampMs` (E13), below `limit`. */
  async offsetForTimestamp(timestampMs: number, limit: number): Promise<FoundRecord | null> {
    for (const segment of [...this.#segments]) {
      if (segment.maxTimestamp < timestampMs) continue
      if (segment.baseOffset >= limit) return null
      const found = await this.#withSegment(segment, (shared) =>
        this.#findTimestamp(segment, shared, timestampMs),
      )
      if (found === null) checkComplete(segment)
      if (found === 'gone' || found === null) continue
      return found.offset < limit ? found : null
    }
    return null
  }

  async #findTimestamp(
    segment: Segment,
    shared: SharedFile,
    timestampMs: number,
  ): Promise<FoundRecord | null> {
    const entry = segment.timeIndex?.floorByTimestamp(timestampMs) ?? -1
    const near = entry < 0 ? -1 : segment.timeIndex!.offsetAt(entry)
    const offsetEntry = segment.offsetIndex?.floorByOffset(near) ?? -1
    let from = offsetEntry < 0 ? 0 : segment.offsetIndex!.positionAt(offsetEntry)
    const fileEnd = this.#log.writtenBytes(segment)
    while (from < fileEnd) {
      const at = await walkHeaders(
        shared.file,
        segment.logPath,
        from,
        fileEnd,
        (buffer, position) => batchMaxTimestamp(buffer, position) < timestampMs,
      )
      if (at >= fileEnd) return null
      const batch = await readBatch(segment, shared, at)
      const plain = await unpackedForLoop(batch)
      const record =
        plain === null
          ? { offset: Math.max(this.#log.startOffset, batchBaseOffset(batch, 0)), timestamp: timestampMs }
          : firstRecordAtOrAfter(plain, 0, timestampMs, this.#log.startOffset)
      if (record !== null) return { ...record, leaderEpoch: batchLeaderEpoch(batch, 0) }
      from = at + batch.length
    }
    return null
  }

  /** The first record with the largest timestamp of all (E13), if below `limit`. */
  async maxTimestampOffset(limit: number): Promise<FoundRecord | null> {
    let latest: Segment | null = null
    for (const segment of this.#segments) {
      if (segment.maxTimestamp >= 0 && segment.maxTimestamp > (latest?.maxTimestamp ?? -1)) latest = segment
    }
    if (latest === null) return null
    const segment = latest
    const offset = segment.maxTimestampOffset
    const found = await this.#withSegment(segment, async (shared) => {
      const batch = await this.#findBatch(segment, shared, offset, this.#log.writtenBytes(segment))
      if (batch === null) return null
      const bytes = await readBatch(segment, shared, batch.position)
      const plain = await unpackedForLoop(bytes)
      const record =
        plain === null
          ? { offset: batchNextOffset(bytes, 0) - 1, timestamp: batchMaxTimestamp(bytes, 0) }
          : maxTimestampRecord(plain, 0)
      return record === null ? null : { ...record, leaderEpoch: batchLeaderEpoch(bytes, 0) }
    })
    return found === 'gone' || found === null || found.offset >= limit ? null : found
  }

  /** Runs `use` with file and indexes at hand. 'gone': the segment was deleted before it could be opened. */
  async #withSegment<T>(segment: Segment, use: (shared: SharedFile) => Promise<T>): Promise<T | 'gone'> {
    let shared: SharedFile
    try {
      shared = await segment.file.hold()
    } catch (error) {
      if (!this.#segments.includes(segment)) return 'gone'
      throw error
    }
    try {
      if (this.#segments.includes(segment)) {
        await this.#loadIndexes(segment)
        this.#touch(segment)
      }
      return await use(shared)
    } finally {
      shared.release()
    }
  }

  /** Loads the indexes of a segment. A broken file has none: what lies before the break is found by its headers. */
  async #loadIndexes(segment: Segment): Promise<void> {
    try {
      await segment.loadIndexes(this.#log.config.indexIntervalBytes)
    } catch (error) {
      if (!isUnreadable(error)) throw error
    }
  }

  #touch(segment: Segment): void {
    const segments = this.#segments
    if (segment !== segments[segments.length - 1] && segments.includes(segment)) this.#cache.touch(segment)
  }

  #segmentOf(offset: number): Segment {
    const segments = this.#segments
    return segments[segmentIndexOf(segments, offset)]!
  }
}

/** A choice among the batches that a read from `offset` comes upon. */
export type BatchFilter = (buffer: Buffer, at: number, offset: number) => boolean

/** A reader never gets a batch without records alone (E17). One that has bytes for some is damaged, and no reason to go on behind it. */
const isEmptied: BatchFilter = (buffer, at) =>
  batchRecordCount(buffer, at) === 0 && batchBytes(buffer, at) === BATCH_HEADER_BYTES

/**
 * A replica gets what an emptied batch says of its producer. One that fills a gap says nothing, and may begin before the end of that
 * replica's log.
 */
export const isFilling: BatchFilter = (buffer, at, offset) =>
  isEmptied(buffer, at, offset) && (batchProducerId(buffer, at) < 0 || batchBaseOffset(buffer, at) < offset)
