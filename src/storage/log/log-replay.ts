import { batchBaseOffset } from '../../protocol/record-batch.ts'
import { StorageError } from '../files/storage-error.ts'
import type { walkBatches } from './batch-walk.ts'
import type { LogBatches } from './log-batches.ts'
import { segmentIndexOf } from './log-reader.ts'
import { checkComplete } from './missing-records.ts'
import { OffsetOrder } from './offset-order.ts'
import type { Segment } from './segment.ts'

/** A function that is called for each batch of a replay, whole, at `position`; the bytes are borrowed during the call. */
export type ReplayVisitor = (buffer: Buffer, position: number) => void

/**
 * Replays the batches from the one that holds `offset` up to `limit`, in order, and as much of them as `walk` reads;
 * others run after every chunk read. Throws StorageError `corrupt` if records are missing or out of order.
 */
export async function replayBatches(
  batches: LogBatches,
  offset: number,
  limit: number,
  visit: ReplayVisitor,
  walk: typeof walkBatches,
): Promise<void> {
  const segments = batches.segments.list
  let next = offset
  while (next < limit) {
    const segment = segments[segmentIndexOf(segments, next)]!
    try {
      await replaySegment(batches, segment, next, limit, visit, walk)
    } catch (error) {
      // Deleted or compacted before it could be opened.
      if (!isMissing(error) || segments.includes(segment)) throw error
      next = Math.max(next, segments[0]!.baseOffset)
      continue
    }
    const index = segments.indexOf(segment)
    if (index === segments.length - 1) return
    // Compacted or deleted meanwhile, but it was seen to its end: on with what follows.
    next = index < 0 ? Math.max(segment.endOffset, segments[0]!.baseOffset) : segments[index + 1]!.baseOffset
  }
}

function isMissing(error: unknown): boolean {
  return error instanceof StorageError && error.fault === 'missing'
}

async function replaySegment(
  batches: LogBatches,
  segment: Segment,
  offset: number,
  limit: number,
  visit: ReplayVisitor,
  walk: typeof walkBatches,
): Promise<void> {
  checkComplete(segment)
  const shared = await segment.file.hold()
  try {
    const start = await batches.reader.batchPosition(segment, offset)
    const order = new OffsetOrder(segment)
    const each = (buffer: Buffer, position: number, filePosition: number): boolean => {
      order.check(buffer, position, filePosition)
      if (batchBaseOffset(buffer, position) >= limit) return false
      visit(buffer, position)
      return true
    }
    await walk(shared.file, segment.logPath, start, batches.writtenBytes(segment), each)
  } finally {
    shared.release()
  }
}
