import { partitionPoint } from '../../base/collections.ts'
import { EVENT_LOOP_LIMITS, loadCodecIfNeeded } from '../../protocol/compression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchCompression,
  batchLastOffset,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
} from '../../protocol/record-batch.ts'
import { firstRecordAtOrAfter, maxTimestampRecord, type OffsetAndTimestamp } from '../../protocol/records.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../protocol/records-body.ts'
import type { RefCountedFile } from '../files/ref-counted-file.ts'
import { isCorruptOrUnreadable, nullIfDamaged, StorageError } from '../files/storage-error.ts'
import { readExactly, readHeaderAt, walkHeaders } from './batch-header-scan.ts'
import { findLatestRecord, LatestBatches } from './latest-record.ts'
import {
  bufferReadResult,
  emptyReadResult,
  type LogReadResult,
  OUT_OF_RANGE,
  regionReadResult,
} from './log-read-result.ts'
import { OffsetOrderValidator } from './offset-order-validator.ts'
import {
  type BatchBoundary,
  type BatchLocation,
  checkNoOverlap,
  findIndexedEnd,
  findVerifiedEnd,
  LOOKUP_CHUNK_BYTES,
  type ReadEndSearch,
} from './read-end-search.ts'
import { ReadPositionCache } from './read-position-cache.ts'
import { checkSegmentComplete, type Segment } from './segment.ts'
import type { SegmentIndexCache } from './segment-index-cache.ts'
import type { OffsetIndex } from './sparse-index.ts'
import type { LogTailCache } from './tail-cache.ts'

/** The largest read that is served from memory. For larger reads, sendfile from the page cache is cheaper. */
const MEMORY_READ_BYTES_MAX = 65536
const MEMORY_READ_BATCHES_MAX = 64
/** The size limit of a read that is copied to memory (see `SegmentFile.allowsRegions`). A single batch may exceed it. */
const BUFFERED_READ_BYTES_MAX = 1048576

/** The offset, timestamp and leader epoch of a record that was looked up by timestamp. */
export interface TimestampLookupResult extends OffsetAndTimestamp {
  readonly leaderEpoch: number
}

/** The log state that `LogReader` needs. */
interface ReadableLog {
  readonly startOffset: number
  readonly endOffset: number
  readonly writtenEndOffset: number
  /**
   * The offset up to which the log was compacted, or null if it never was. A compacted log may contain empty
   * batches.
   */
  readonly cleanedEnd: number | null
  readonly gapsEnd: number
  readonly config: { readonly indexIntervalBytes: number }
  writtenBytes(segment: Segment): number
}

/** Returns the index of the last segment whose base offset is at or below `offset`, or 0 if there is none. */
export function segmentIndexOf(segments: readonly Segment[], offset: number): number {
  return Math.max(0, partitionPoint(segments, ({ baseOffset }) => baseOffset <= offset) - 1)
}

/**
 * Locates batches in a log by offset or timestamp. Tail reads and sequential reads are resolved from memory
 * if possible. Other reads scan the batch headers from the nearest index entry.
 */
export class LogReader {
  readonly #log: ReadableLog
  readonly #segments: readonly Segment[]
  readonly #tailCache: LogTailCache
  readonly #segmentCache: SegmentIndexCache
  readonly #positionCache = new ReadPositionCache()
  /** The scan of a partly deleted segment for its largest timestamp. The next lookup continues at `position`. */
  #remainder: { readonly segment: Segment; readonly latest: LatestBatches; position: number } | null = null

  constructor(
    log: ReadableLog,
    segments: readonly Segment[],
    tailCache: LogTailCache,
    segmentCache: SegmentIndexCache,
  ) {
    this.#log = log
    this.#segments = segments
    this.#tailCache = tailCache
    this.#segmentCache = segmentCache
  }

  /** Clears the cached file positions, which a truncation invalidates. */
  clearPositionCache(): void {
    this.#positionCache.clear()
    this.#remainder = null
  }

  /** Makes later reads verify the offsets of all batches written so far. See `findVerifiedEnd`. */
  expireRecentWrites(): void {
    for (const segment of this.#segments) segment.recentBytes = 0
  }

  /**
   * Reads batches from `fromOffset`; see `Log.read`. Leading batches that match `shouldSkip` are left out.
   */
  read(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    shouldSkip: BatchSkipPredicate = isEmptyBatch,
  ): LogReadResult | Promise<LogReadResult> {
    const log = this.#log
    if (fromOffset < log.startOffset || fromOffset > log.endOffset) return OUT_OF_RANGE
    const readEndOffset = Math.min(limitOffset, log.writtenEndOffset)
    if (fromOffset >= readEndOffset) return emptyReadResult(fromOffset)
    return (
      this.#readCached(fromOffset, maxBytes, readEndOffset, atLeastOneBatch) ??
      this.#readIndexed(fromOffset, maxBytes, readEndOffset) ??
      this.#readFromDisk(fromOffset, maxBytes, readEndOffset, atLeastOneBatch, shouldSkip)
    )
  }

  /** Returns the batch that contains `offset`, or null if finding its exact bounds would need I/O. */
  locateInMemory(offset: number): BatchLocation | null {
    const cached = this.#tailCache.find(offset)
    if (cached >= 0) return this.#tailCache.at(cached)
    const { offsetIndex: index, baseOffset } = this.#segmentOf(offset)
    if (index === null || offset < this.#log.gapsEnd) return null
    const entry = index.floorByOffset(offset - baseOffset - 1) + 1
    if (entry + 1 >= index.count) return null
    const base = index.baseOffsetAt(entry)
    const end = index.lastOffsetAt(entry) + 1
    // The size is known only if the next batch is indexed too.
    if (base < 0 || base > offset - baseOffset || index.baseOffsetAt(entry + 1) !== end) return null
    const position = index.positionAt(entry)
    const byteLength = index.positionAt(entry + 1) - position
    return { position, byteLength, baseOffset: baseOffset + base, endOffset: baseOffset + end }
  }

  #readCached(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
  ): LogReadResult | null {
    const tailCache = this.#tailCache
    const from = tailCache.find(fromOffset)
    if (from < 0) return null
    const first = tailCache.at(from)
    if (first.segment.file.hasHadReadError) return null
    let end = tailCache.endIndexWithin(from, limitOffset, first.position + maxBytes)
    if (end === from) {
      if (!atLeastOneBatch || first.endOffset > limitOffset) return emptyReadResult(fromOffset)
      end = from + 1
    }
    const last = tailCache.at(end - 1)
    const byteLength = last.position + last.byteLength - first.position
    const isSmall = end - from <= MEMORY_READ_BATCHES_MAX && byteLength <= MEMORY_READ_BYTES_MAX
    const bytes = isSmall ? tailCache.copy(from, end, byteLength) : null
    if (bytes !== null) return bufferReadResult(bytes, last.endOffset)
    const { shared, allowsRegions } = first.segment.file
    if (shared === null || !allowsRegions) return null
    return regionReadResult(shared, first.position, first.position + byteLength, last.endOffset)
  }

  /** Serves a read without I/O if its start and end positions are known in memory. Otherwise returns null. */
  #readIndexed(fromOffset: number, maxBytes: number, limitOffset: number): LogReadResult | null {
    // Cached positions do not show whether compaction has emptied the batch there (E17).
    if (fromOffset < this.#log.gapsEnd) return null
    const segment = this.#segmentOf(fromOffset)
    const { offsetIndex } = segment
    const { shared, allowsRegions } = segment.file
    if (offsetIndex === null || shared === null || !allowsRegions) return null
    const start = this.#cachedStartPosition(segment, offsetIndex, fromOffset)
    if (start < 0 || !segment.isRecent(start)) return null
    this.#touch(segment)
    const limitPosition = this.#cachedLimitPosition(segment, offsetIndex, limitOffset)
    if (limitPosition > start && limitPosition - start <= maxBytes) {
      return regionReadResult(shared, start, limitPosition, Math.min(limitOffset, segment.endOffset))
    }
    // If the offset limit ends the read, stopping at an earlier index entry would return too little.
    if (start + maxBytes >= this.#log.writtenBytes(segment)) return null
    const entry = offsetIndex.floorByPosition(start + maxBytes)
    if (entry < 0 || offsetIndex.positionAt(entry) <= start || offsetIndex.baseOffsetAt(entry) < 0)
      return null
    if (segment.baseOffset + offsetIndex.lastOffsetAt(entry) >= limitOffset) return null
    const endOffset = segment.baseOffset + offsetIndex.baseOffsetAt(entry)
    const end = offsetIndex.positionAt(entry)
    this.#positionCache.add(segment, endOffset, end)
    return regionReadResult(shared, start, end, endOffset)
  }

  #cachedStartPosition(segment: Segment, index: OffsetIndex, offset: number): number {
    if (offset === segment.baseOffset) return 0
    const position = this.#positionCache.find(segment, offset)
    return position >= 0 ? position : index.positionOfBatchContaining(offset - segment.baseOffset)
  }

  /**
   * Returns the file position at which `limitOffset` ends a read of the segment, or -1 if that needs I/O to
   * find.
   */
  #cachedLimitPosition(segment: Segment, index: OffsetIndex, limitOffset: number): number {
    const log = this.#log
    if (limitOffset === log.writtenEndOffset || limitOffset >= segment.endOffset)
      return log.writtenBytes(segment)
    const cached = this.#tailCache.find(limitOffset)
    if (cached >= 0) {
      const batch = this.#tailCache.at(cached)
      if (batch.segment === segment && batch.baseOffset === limitOffset) return batch.position
    }
    const position = this.#positionCache.find(segment, limitOffset)
    return position >= 0 ? position : index.positionOfBatchStartingAt(limitOffset - segment.baseOffset)
  }

  async #readFromDisk(
    fromOffset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    shouldSkip: BatchSkipPredicate,
  ): Promise<LogReadResult> {
    let offset = fromOffset
    for (;;) {
      if (offset < this.#log.startOffset) return OUT_OF_RANGE
      const segment = this.#segmentOf(offset)
      const read = await this.#withSegment(segment, (shared) =>
        this.#readSegment(segment, shared, offset, maxBytes, limitOffset, atLeastOneBatch, shouldSkip),
      )
      if (read === 'deleted') continue
      if (read !== 'past-end') return read
      // The segment was replaced during the read, and its replacement may cover more offsets.
      if (!this.#segments.includes(segment)) continue
      // The segment has no records at or after `offset`, so there is a gap before the next segment.
      checkSegmentComplete(segment)
      this.#checkGap(segment, offset, segment.byteLength)
      const next = this.#segments[segmentIndexOf(this.#segments, offset) + 1]
      if (next === undefined || next.baseOffset >= limitOffset) return emptyReadResult(limitOffset)
      offset = next.baseOffset
    }
  }

  async #readSegment(
    segment: Segment,
    shared: RefCountedFile,
    offset: number,
    maxBytes: number,
    limitOffset: number,
    atLeastOneBatch: boolean,
    shouldSkip: BatchSkipPredicate,
  ): Promise<LogReadResult | 'past-end'> {
    const fileEnd = this.#log.writtenBytes(segment)
    const bytesMax = segment.file.allowsRegions ? maxBytes : Math.min(maxBytes, BUFFERED_READ_BYTES_MAX)
    const found = await this.#findBatch(segment, shared, offset, fileEnd, shouldSkip)
    if (found === null) return 'past-end'
    if (found.baseOffset > offset) this.#checkGap(segment, offset, found.position)
    if (found.baseOffset >= limitOffset) return emptyReadResult(limitOffset)
    // The limit is always a batch boundary, so this batch's last offset is corrupt. An empty result would
    // make the caller skip ahead to the limit.
    if (found.endOffset > limitOffset) {
      const message = `the batch at offset ${found.baseOffset} extends past the end of the segment`
      throw new StorageError('corrupt', segment.logPath, message, { position: found.position })
    }
    if (found.byteLength > bytesMax) {
      if (!atLeastOneBatch) return emptyReadResult(offset)
      this.#positionCache.add(segment, found.endOffset, found.position + found.byteLength)
      return this.#createResult(segment, shared, found, found.position + found.byteLength, found.endOffset)
    }
    const search = { first: found, positionMax: found.position + bytesMax, fileEnd, limitOffset }
    const end = await this.#findEnd(segment, shared, search)
    this.#positionCache.add(segment, found.baseOffset, found.position)
    this.#positionCache.add(segment, end.offset, end.position)
    return this.#createResult(segment, shared, found, end.position, end.offset)
  }

  /**
   * Throws StorageError `corrupt` for an offset gap in a log that was never compacted. Such a gap means that
   * file data was lost.
   */
  #checkGap(segment: Segment, offset: number, position: number): void {
    if (this.#log.cleanedEnd !== null) return
    throw new StorageError('corrupt', segment.logPath, `records starting at offset ${offset} are missing`, {
      position,
    })
  }

  /**
   * Creates the read result for the bytes from batch `first` to position `end`. Normally that is a file
   * region. If the file has had a read error, the bytes are read now, so that an error surfaces before the
   * response is sent. The same applies while file descriptors are scarce.
   */
  async #createResult(
    segment: Segment,
    shared: RefCountedFile,
    first: BatchLocation,
    end: number,
    endOffset: number,
  ): Promise<LogReadResult> {
    const { position } = first
    if (segment.file.allowsRegions) return regionReadResult(shared, position, end, endOffset)
    const firstEnd = position + first.byteLength
    try {
      return bufferReadResult(await readExactly(shared.file, segment.logPath, position, end), endOffset)
    } catch (error) {
      if (!isCorruptOrUnreadable(error) || end === firstEnd) throw error
      return bufferReadResult(
        await readExactly(shared.file, segment.logPath, position, firstEnd),
        first.endOffset,
      )
    }
  }

  /**
   * Finds the segment's first batch that contains or follows `offset` and does not match `shouldSkip`.
   * Resolves to null if there is none.
   */
  async #findBatch(
    segment: Segment,
    shared: RefCountedFile,
    offset: number,
    fileEnd: number,
    shouldSkip: BatchSkipPredicate | null = null,
  ): Promise<BatchLocation | null> {
    const index = segment.offsetIndex
    const entry = index?.floorByOffset(offset - segment.baseOffset) ?? -1
    const from = entry < 0 ? 0 : index!.positionAt(entry)
    const order = new OffsetOrderValidator(
      segment,
      entry < 0 ? segment.baseOffset : segment.baseOffset + index!.lastOffsetAt(entry),
    )
    let found: BatchLocation | null = null
    const visit = (buffer: Buffer, at: number, position: number): boolean => {
      order.check(buffer, at, position)
      if (batchLastOffset(buffer, at) < offset) return true
      if (shouldSkip?.(buffer, at, offset)) return true
      found = {
        position,
        byteLength: batchBytes(buffer, at),
        baseOffset: batchBaseOffset(buffer, at),
        endOffset: batchNextOffset(buffer, at),
      }
      return false
    }
    await walkHeaders(shared.file, segment.logPath, from, fileEnd, visit, LOOKUP_CHUNK_BYTES)
    if (found !== null && order.followsGap) await checkNoOverlap(segment, shared.file, found, fileEnd)
    return found
  }

  /**
   * Finds the last batch boundary within the size and offset limits of `search`. The first batch is always
   * included.
   */
  #findEnd(
    segment: Segment,
    shared: RefCountedFile,
    search: ReadEndSearch,
  ): BatchBoundary | Promise<BatchBoundary> {
    const { first, positionMax, limitOffset } = search
    if (!segment.isRecent(first.position))
      return findVerifiedEnd(segment, shared.file, search, this.#log.cleanedEnd !== null)
    const limitPosition =
      segment.offsetIndex === null ? -1 : this.#cachedLimitPosition(segment, segment.offsetIndex, limitOffset)
    if (limitPosition > first.position && limitPosition <= positionMax)
      return { offset: Math.min(limitOffset, segment.endOffset), position: limitPosition }
    return findIndexedEnd(segment, shared.file, search)
  }

  /**
   * Resolves to the file position of the first batch that contains or follows `offset`, or to the end of the
   * file if there is none.
   */
  async batchPosition(segment: Segment, offset: number): Promise<number> {
    if (offset === segment.baseOffset) return 0
    const position = await this.#withSegment(segment, async (shared) => {
      const fileEnd = this.#log.writtenBytes(segment)
      return (await this.#findBatch(segment, shared, offset, fileEnd))?.position ?? fileEnd
    })
    if (position === 'deleted') throw new StorageError('missing', segment.logPath, 'the segment was deleted')
    return position
  }

  /**
   * Finds the first record with a timestamp at or after `timestampMs` (E13). Resolves to null if there is
   * none below `limitOffset`.
   */
  async offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<TimestampLookupResult | null> {
    for (const segment of [...this.#segments]) {
      if (segment.maxTimestamp < timestampMs) continue
      if (segment.baseOffset >= limitOffset) return null
      const found = await this.#withSegment(segment, (shared) =>
        this.#findTimestamp(segment, shared, timestampMs),
      )
      if (found === null) checkSegmentComplete(segment)
      if (found === 'deleted' || found === null) continue
      return found.offset < limitOffset ? found : null
    }
    return null
  }

  async #findTimestamp(
    segment: Segment,
    shared: RefCountedFile,
    timestampMs: number,
  ): Promise<TimestampLookupResult | null> {
    const entry = segment.timeIndex?.floorByTimestamp(timestampMs) ?? -1
    const relativeOffset = entry < 0 ? -1 : segment.timeIndex!.offsetAt(entry)
    const offsetEntry = segment.offsetIndex?.floorByOffset(relativeOffset) ?? -1
    let from = offsetEntry < 0 ? 0 : segment.offsetIndex!.positionAt(offsetEntry)
    const fileEnd = this.#log.writtenBytes(segment)
    const isTooEarly = (buffer: Buffer, at: number): boolean => batchMaxTimestamp(buffer, at) < timestampMs
    while (from < fileEnd) {
      const at = await walkHeaders(shared.file, segment.logPath, from, fileEnd, isTooEarly)
      if (at >= fileEnd) return null
      const batch = await readSegmentBatch(segment, shared, at)
      // The CRC does not cover the base offset. A lookup by offset checks it against the neighbouring batches.
      if ((await this.#findBatch(segment, shared, batchBaseOffset(batch, 0), fileEnd))?.position !== at)
        throw new StorageError('corrupt', segment.logPath, 'the batch has a wrong offset', { position: at })
      const record = await findRecordByTimestamp(batch, timestampMs, this.#log.startOffset)
      if (record !== null) return record
      from = at + batch.length
    }
    return null
  }

  /**
   * Finds the first record with the largest timestamp from the log start offset on (E13). Resolves to null
   * unless that record is below `limitOffset`.
   */
  async maxTimestampOffset(limitOffset: number): Promise<TimestampLookupResult | null> {
    for (;;) {
      const { startOffset } = this.#log
      const segments = this.#segments.filter(({ endOffset }) => endOffset > startOffset)
      let isStale = false
      const latest = await findLatestRecord(segments, async (segment) => {
        const found = await this.#withSegment(segment, (shared) =>
          this.#findLatest(segment, shared, startOffset),
        )
        isStale ||= found === 'deleted'
        return found === 'deleted' ? null : found
      })
      if (!isStale) return latest !== null && latest.offset < limitOffset ? latest : null
    }
  }

  async #findLatest(
    segment: Segment,
    shared: RefCountedFile,
    startOffset: number,
  ): Promise<TimestampLookupResult | null> {
    const { maxTimestamp: timestamp, maxTimestampOffset: offset } = segment
    // The batch cannot be read yet, and is above the limit of every client.
    if (offset >= this.#log.writtenEndOffset) return { offset, timestamp, leaderEpoch: -1 }
    const fileEnd = this.#log.writtenBytes(segment)
    const readLatest = async ({ position }: { readonly position: number }) =>
      findLatestInBatch(await readSegmentBatch(segment, shared, position), startOffset)
    const indexed = offset < startOffset ? null : await this.#findBatch(segment, shared, offset, fileEnd)
    const found = indexed && (await readLatest(indexed))
    if (segment.baseOffset >= startOffset || found?.timestamp === timestamp) return found
    // The largest timestamp was deleted, and the time index has no entry for a smaller one that follows it.
    if (this.#remainder?.segment !== segment || this.#remainder.latest.startOffset !== startOffset)
      this.#remainder = { segment, latest: new LatestBatches(startOffset), position: 0 }
    const remainder = this.#remainder
    remainder.position ||= (await this.#findBatch(segment, shared, startOffset, fileEnd))?.position ?? fileEnd
    const { latest, position: from } = remainder
    remainder.position = await walkHeaders(
      shared.file,
      segment.logPath,
      from,
      fileEnd,
      (buffer, at, position) => {
        latest.add(buffer, at, position)
        return true
      },
    )
    return findLatestRecord(latest.batches, readLatest)
  }

  /**
   * Runs `use` with the segment's file open and its indexes loaded. Resolves to 'deleted' if the segment was
   * deleted before it could be opened.
   */
  async #withSegment<T>(
    segment: Segment,
    use: (shared: RefCountedFile) => Promise<T>,
  ): Promise<T | 'deleted'> {
    let shared: RefCountedFile
    try {
      shared = await segment.file.acquire()
    } catch (error) {
      if (!this.#segments.includes(segment)) return 'deleted'
      throw error
    }
    try {
      if (this.#segments.includes(segment)) {
        // A corrupt segment stays unindexed. The batches before the corruption are found by scanning headers.
        await segment.loadIndexes(this.#log.config.indexIntervalBytes).catch(nullIfDamaged)
        this.#touch(segment)
      }
      return await use(shared)
    } finally {
      shared.release()
    }
  }

  #touch(segment: Segment): void {
    const segments = this.#segments
    if (segment !== segments[segments.length - 1] && segments.includes(segment))
      this.#segmentCache.touch(segment)
  }

  #segmentOf(offset: number): Segment {
    const segments = this.#segments
    return segments[segmentIndexOf(segments, offset)]!
  }
}

/** Returns true if a read from `offset` should skip the batch at position `at` in `buffer`. */
export type BatchSkipPredicate = (buffer: Buffer, at: number, offset: number) => boolean

/**
 * Matches batches without records, which a consumer must never receive alone (E17). A batch with a record
 * count of 0 but a non-empty body is corrupt, and must not be skipped.
 */
const isEmptyBatch: BatchSkipPredicate = (buffer, at) =>
  batchRecordCount(buffer, at) === 0 && batchBytes(buffer, at) === BATCH_HEADER_BYTES

/**
 * Matches the empty batches that replication skips: they only fill an offset gap, and may start before the
 * follower's log end. Empty batches that carry producer state are still replicated.
 */
export const isGapFillerBatch: BatchSkipPredicate = (buffer, at, offset) =>
  isEmptyBatch(buffer, at, offset) &&
  (batchProducerId(buffer, at) < 0 || batchBaseOffset(buffer, at) < offset)

/**
 * Reads the complete batch at file position `at` and loads its compression codec.
 * @throws StorageError `corrupt` if no valid batch starts there
 */
async function readSegmentBatch(segment: Segment, { file }: RefCountedFile, at: number): Promise<Buffer> {
  const header = await readHeaderAt(file, segment.logPath, at, segment.byteLength)
  const batch = await readExactly(file, segment.logPath, at, at + batchBytes(header, 0))
  if (!isBatchCrcValid(batch, 0))
    throw new StorageError('corrupt', segment.logPath, 'the batch fails its CRC check', { position: at })
  await loadCodecIfNeeded(batchCompression(batch, 0))
  return batch
}

/** Finds a verified batch's first record from `minOffset` on whose timestamp is at least `timestampMs`. */
export async function findRecordByTimestamp(
  batch: Buffer,
  timestampMs: number,
  minOffset: number,
): Promise<TimestampLookupResult | null> {
  await loadCodecIfNeeded(batchCompression(batch, 0))
  const readableBatch = await decompressIfExpensive(batch)
  const record =
    readableBatch === null
      ? { offset: Math.max(minOffset, batchBaseOffset(batch, 0)), timestamp: timestampMs }
      : firstRecordAtOrAfter(readableBatch, 0, timestampMs, minOffset)
  return record && { ...record, leaderEpoch: batchLeaderEpoch(batch, 0) }
}

/** Finds a verified batch's first record with the largest timestamp from `minOffset` on. */
export async function findLatestInBatch(
  batch: Buffer,
  minOffset: number,
): Promise<TimestampLookupResult | null> {
  await loadCodecIfNeeded(batchCompression(batch, 0))
  const readableBatch = await decompressIfExpensive(batch)
  const record =
    readableBatch === null
      ? { offset: batchNextOffset(batch, 0) - 1, timestamp: batchMaxTimestamp(batch, 0) }
      : maxTimestampRecord(readableBatch, 0, minOffset)
  return record && { ...record, leaderEpoch: batchLeaderEpoch(batch, 0) }
}

/**
 * Decompresses a batch asynchronously if doing so inline would block the event loop; otherwise returns it
 * unchanged. Resolves to null if the batch is too large to decompress.
 */
async function decompressIfExpensive(batch: Buffer): Promise<Buffer | null> {
  if (!needsAsyncDecompression(batch)) return batch
  const decompressed = await decompressBatchAsync(batch, 0, EVENT_LOOP_LIMITS)
  if (Buffer.isBuffer(decompressed)) return decompressed
  return decompressed.kind === 'too-large' ? null : batch
}
