import { batchBaseOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { walkBatches } from './batch-walk.ts'
import type { LogBatches } from './log-batches.ts'
import { segmentIndexOf } from './log-reader.ts'
import { checkSegmentComplete } from './missing-records.ts'
import { OffsetOrderValidator } from './offset-order-validator.ts'
import type { Segment } from './segment.ts'

/** Receives each replayed batch at `position` in `buffer`. The bytes are valid only during the call. */
export type ReplayVisitor = (buffer: Buffer, position: number) => void

/**
 * Visits a log's batches in order, from the batch that contains `offset` up to `limitOffset`. `walk`
 * determines how much of each batch is read. Yields to the event loop after each chunk.
 * @throws StorageError `corrupt` if records are missing or out of order
 */
export async function replayBatches(
  batches: LogBatches,
  offset: number,
  limitOffset: number,
  visit: ReplayVisitor,
  walk: typeof walkBatches,
): Promise<void> {
  const segments = batches.segments.list
  let nextOffset = offset
  while (nextOffset < limitOffset) {
    const segment = segments[segmentIndexOf(segments, nextOffset)]!
    try {
      await replaySegment(batches, segment, nextOffset, limitOffset, visit, walk)
    } catch (error) {
      // Continue if the segment was deleted or compacted before it could be opened.
      if (!isMissingFileError(error) || segments.includes(segment)) throw error
      nextOffset = Math.max(nextOffset, segments[0]!.baseOffset)
      continue
    }
    const index = segments.indexOf(segment)
    if (index === segments.length - 1) return
    // If the segment was compacted or deleted during the replay, it was still read in full. Continue after
    // its end.
    nextOffset =
      index < 0 ? Math.max(segment.endOffset, segments[0]!.baseOffset) : segments[index + 1]!.baseOffset
  }
}

function isMissingFileError(error: unknown): boolean {
  return error instanceof StorageError && error.fault === 'missing'
}

async function replaySegment(
  batches: LogBatches,
  segment: Segment,
  offset: number,
  limitOffset: number,
  visit: ReplayVisitor,
  walk: typeof walkBatches,
): Promise<void> {
  checkSegmentComplete(segment)
  const shared = await segment.file.acquire()
  try {
    const start = await batches.reader.batchPosition(segment, offset)
    const order = new OffsetOrderValidator(segment)
    const visitInOrder = (buffer: Buffer, position: number, filePosition: number): boolean => {
      order.check(buffer, position, filePosition)
      if (batchBaseOffset(buffer, position) >= limitOffset) return false
      visit(buffer, position)
      return true
    }
    await walk(shared.file, segment.logPath, start, batches.writtenBytes(segment), visitInOrder)
  } finally {
    shared.release()
  }
}
