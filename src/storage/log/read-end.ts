import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
} from '../../protocol/record-batch.ts'
import type { OpenFile } from '../files/file-system.ts'
import { isUnreadable, StorageError } from '../files/storage-error.ts'
import { walkHeaders, walkOutlines } from './batch-walk.ts'
import { OffsetOrder } from './offset-order.ts'
import type { Segment } from './segment.ts'

/** Bytes to read around an index entry: its interval and a batch of ordinary size. */
export const LOOKUP_CHUNK_BYTES = 16384

/** The location of a batch in its segment file, and its offsets. */
export interface FoundBatch {
  readonly position: number
  readonly byteLength: number
  readonly baseOffset: number
  readonly endOffset: number
}

/** The end of a batch, as an offset and as a byte position in the segment file. */
export interface Boundary {
  readonly offset: number
  readonly position: number
}

/** The bounds of a read. It includes `first`, and ends at or before `positionMax` and the offset `limit`. */
export interface EndSearch {
  readonly first: FoundBatch
  readonly positionMax: number
  /** The number of bytes written to the segment file. */
  readonly fileEnd: number
  readonly limit: number
}

/** Finds the end of a read from the last index entry within its bounds. Earlier batch headers are not read. */
export async function findIndexedEnd(segment: Segment, file: OpenFile, search: EndSearch): Promise<Boundary> {
  const { first, positionMax, fileEnd, limit } = search
  const end = { offset: first.endOffset, position: first.position + first.byteLength }
  const index = segment.offsetIndex
  const entry = Math.min(
    index?.floorByPosition(positionMax) ?? -1,
    index?.floorByOffset(limit - 1 - segment.baseOffset) ?? -1,
  )
  const entryPosition = entry < 0 ? -1 : index!.positionAt(entry)
  const order = new OffsetOrder(segment, first.endOffset)
  const visit = (buffer: Buffer, at: number, position: number): boolean => {
    order.check(buffer, at, position)
    if (position === entryPosition) {
      end.offset = batchBaseOffset(buffer, at)
      end.position = position
      index!.learnBase(entry, end.offset - segment.baseOffset)
    }
    const batchEnd = position + batchBytes(buffer, at)
    if (batchEnd > positionMax || batchNextOffset(buffer, at) > limit) return false
    end.offset = batchNextOffset(buffer, at)
    end.position = batchEnd
    return true
  }
  const start = Math.max(end.position, entryPosition)
  await walkHeaders(file, segment.logPath, start, fileEnd, visit, LOOKUP_CHUNK_BYTES).catch(ignoreDamage)
  return end
}

/**
 * Finds the end of a read by checking the offsets of every batch in it, and ends the read before the first wrong one.
 * A batch's CRC does not cover its base offset, so a consumer cannot detect a corrupt one. It would continue from the
 * wrong offset and skip records.
 * @throws StorageError `corrupt` if the first batch overlaps the second in a compacted log
 */
export async function findVerifiedEnd(
  segment: Segment,
  file: OpenFile,
  { first, positionMax, fileEnd, limit }: EndSearch,
  isCompacted: boolean,
): Promise<Boundary> {
  const end = { offset: first.endOffset, position: first.position + first.byteLength }
  const previous = { offset: first.baseOffset, position: first.position }
  let hasOverlap = false
  const visit = (buffer: Buffer, at: number, position: number): boolean => {
    const baseOffset = batchBaseOffset(buffer, at)
    hasOverlap = baseOffset < end.offset
    if (hasOverlap || (baseOffset > end.offset && !isCompacted)) return false
    const batchEnd = position + batchBytes(buffer, at)
    const nextOffset = batchNextOffset(buffer, at)
    if (batchEnd > positionMax || nextOffset > Math.min(limit, segment.endOffset)) return false
    previous.offset = end.offset
    previous.position = end.position
    end.offset = nextOffset
    end.position = batchEnd
    return true
  }
  await walkOutlines(file, segment.logPath, end.position, fileEnd, visit).catch(ignoreDamage)
  if (!hasOverlap || !isCompacted) return end
  // A compacted log may have gaps, so either of the two overlapping batches can be the corrupt one.
  if (previous.position > first.position) return previous
  throw overlapError(segment, first)
}

/** Throws StorageError `corrupt` if the offsets of `batch` overlap those of the next batch in the file. */
export async function checkNoOverlap(
  segment: Segment,
  file: OpenFile,
  batch: FoundBatch,
  fileEnd: number,
): Promise<void> {
  let hasOverlap = false
  const visit = (buffer: Buffer, at: number): boolean => {
    hasOverlap = batchBaseOffset(buffer, at) < batch.endOffset
    return false
  }
  const start = batch.position + batch.byteLength
  await walkHeaders(file, segment.logPath, start, fileEnd, visit, BATCH_HEADER_BYTES).catch(ignoreDamage)
  if (hasOverlap) throw overlapError(segment, batch)
}

function overlapError({ logPath }: Segment, { baseOffset, position }: FoundBatch): StorageError {
  return new StorageError('corrupt', logPath, `the batch at offset ${baseOffset} overlaps the next batch`, {
    position,
  })
}

/** The batches before the damage are returned. The read that starts at the damage reports it. */
function ignoreDamage(error: unknown): void {
  if (!isUnreadable(error)) throw error
}
