import { batchBaseOffset } from '../../protocol/record-batch.ts'
import { isStorageError } from '../files/storage-error.ts'
import type { walkBatches } from './batch-header-scan.ts'
import type { LogBatches } from './log-batches.ts'
import { segmentIndexOf } from './log-reader.ts'
import { OffsetOrderValidator } from './offset-order-validator.ts'
import { checkSegmentComplete } from './segment.ts'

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
    checkSegmentComplete(segment)
    try {
      await segment.file.use(async (file) => {
        const start = await batches.reader.batchPosition(segment, nextOffset)
        const order = new OffsetOrderValidator(segment)
        await walk(file, segment.logPath, start, batches.writtenBytes(segment), (buffer, at, position) => {
          order.check(buffer, at, position)
          if (batchBaseOffset(buffer, at) >= limitOffset) return false
          visit(buffer, at)
          return true
        })
      })
    } catch (error) {
      // Continue if the segment was deleted or compacted before it could be opened.
      if (!isStorageError(error, 'missing') || segments.includes(segment)) throw error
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
