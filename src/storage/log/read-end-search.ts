import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import type { OpenFile } from '../files/file-system.ts'
import { nullIfDamaged, StorageError } from '../files/storage-error.ts'
import { walkHeaders, walkHeadersAndMarkers } from './batch-header-scan.ts'
import { OffsetOrderValidator } from './offset-order-validator.ts'
import type { Segment } from './segment.ts'

/** The read size for a scan from an index entry: enough for one index interval and a typical batch. */
export const LOOKUP_CHUNK_BYTES = 16384

/** The location of a batch in its segment file, and its offsets. */
export interface BatchLocation {
  readonly position: number
  readonly byteLength: number
  readonly baseOffset: number
  readonly endOffset: number
}

/** The end of a batch, as an offset and as a byte position in the segment file. */
export interface BatchBoundary {
  readonly offset: number
  readonly position: number
}

/**
 * The bounds of a log read. The read includes the batch `first`, and ends at or before both `positionMax` and
 * `limitOffset`.
 */
export interface ReadEndSearch {
  readonly first: BatchLocation
  readonly positionMax: number
  /** The number of bytes written to the segment file. */
  readonly fileEnd: number
  readonly limitOffset: number
}

/**
 * Finds the end of a read from the last index entry within its bounds. Earlier batch headers are not read.
 */
export async function findIndexedEnd(
  segment: Segment,
  file: OpenFile,
  search: ReadEndSearch,
): Promise<BatchBoundary> {
  const { first, positionMax, fileEnd, limitOffset } = search
  const end = { offset: first.endOffset, position: first.position + first.byteLength }
  const index = segment.offsetIndex
  const entry = Math.min(
    index?.floorByPosition(positionMax) ?? -1,
    index?.floorByOffset(limitOffset - 1 - segment.baseOffset) ?? -1,
  )
  const entryPosition = entry < 0 ? -1 : index!.positionAt(entry)
  const order = new OffsetOrderValidator(segment, first.endOffset)
  const visit = (buffer: Buffer, at: number, position: number): boolean => {
    order.check(buffer, at, position)
    if (position === entryPosition) {
      end.offset = batchBaseOffset(buffer, at)
      end.position = position
      index!.setBaseOffset(entry, end.offset - segment.baseOffset)
    }
    const batchEnd = position + batchBytes(buffer, at)
    if (batchEnd > positionMax || batchNextOffset(buffer, at) > limitOffset) return false
    end.offset = batchNextOffset(buffer, at)
    end.position = batchEnd
    return true
  }
  const start = Math.max(end.position, entryPosition)
  // A read returns the batches before any damage. The read that starts at the damage reports it.
  await walkHeaders(file, segment.logPath, start, fileEnd, visit, LOOKUP_CHUNK_BYTES).catch(nullIfDamaged)
  return end
}

/**
 * Finds the end of a read by checking the offsets of every batch in it, and ends the read before the first
 * wrong one. A batch's CRC does not cover its base offset, so a consumer cannot detect a corrupt one. It
 * would continue from the wrong offset and skip records.
 * @throws StorageError `corrupt` if the first batch overlaps the second in a compacted log
 */
export async function findVerifiedEnd(
  segment: Segment,
  file: OpenFile,
  { first, positionMax, fileEnd, limitOffset }: ReadEndSearch,
  isCompacted: boolean,
): Promise<BatchBoundary> {
  const end = { offset: first.endOffset, position: first.position + first.byteLength }
  const previous = { offset: first.baseOffset, position: first.position }
  let hasOverlap = false
  const visit = (buffer: Buffer, at: number, position: number): boolean => {
    const baseOffset = batchBaseOffset(buffer, at)
    hasOverlap = baseOffset < end.offset
    if (hasOverlap || (baseOffset > end.offset && !isCompacted)) return false
    const batchEnd = position + batchBytes(buffer, at)
    const nextOffset = batchNextOffset(buffer, at)
    if (batchEnd > positionMax || nextOffset > Math.min(limitOffset, segment.endOffset)) return false
    previous.offset = end.offset
    previous.position = end.position
    end.offset = nextOffset
    end.position = batchEnd
    return true
  }
  await walkHeadersAndMarkers(file, segment.logPath, end.position, fileEnd, visit).catch(nullIfDamaged)
  if (!hasOverlap || !isCompacted) return end
  // A compacted log may have gaps, so either of the two overlapping batches can be the corrupt one.
  if (previous.position > first.position) return previous
  throw overlapError(segment, first)
}

/** Throws StorageError `corrupt` if the offsets of `batch` overlap those of the next batch in the file. */
export async function checkNoOverlap(
  segment: Segment,
  file: OpenFile,
  batch: BatchLocation,
  fileEnd: number,
): Promise<void> {
  let hasOverlap = false
  const visit = (buffer: Buffer, at: number): boolean => {
    hasOverlap = batchBaseOffset(buffer, at) < batch.endOffset
    return false
  }
  const start = batch.position + batch.byteLength
  await walkHeaders(file, segment.logPath, start, fileEnd, visit, BATCH_HEADER_BYTES).catch(nullIfDamaged)
  if (hasOverlap) throw overlapError(segment, batch)
}

function overlapError({ logPath }: Segment, { baseOffset, position }: BatchLocation): StorageError {
  return new StorageError('corrupt', logPath, `the batch at offset ${baseOffset} overlaps the next batch`, {
    position,
  })
}
