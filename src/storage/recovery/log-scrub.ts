import { batchNextOffset } from '../../protocol/record-batch.ts'
import type { SharedFile } from '../files/shared-file.ts'
import { StorageError } from '../files/storage-error.ts'
import type { LostOffsets } from '../log/corruptions.ts'
import type { Log } from '../log/log.ts'
import type { LogSegments } from '../log/log-segments.ts'
import type { Segment } from '../log/segment.ts'
import { scanSegment, searchBeyond } from './log-scan.ts'
import type { ScanFault } from './recovery-table.ts'

/** Bytes that are checked in one turn of the event loop. */
const SLICE_BYTES = 1048576

/** A stretch of a log that can't be read any more, and where it lies. */
export interface Corruption extends LostOffsets {
  readonly path: string
  readonly position: number
  readonly fault: ScanFault
}

/** The place up to which a segment has been checked. */
interface ScrubCursor {
  readonly segment: Segment
  position: number
  /** Offset that the batch there has at least. */
  expectedOffset: number
}

/**
 * The scrub of one log: reads segments that get no more batches again, batch by batch, for what the disk has changed
 * since. Nothing is cut: what can't be read any more is remembered, so that readers are told and do not get it,
 * until it is brought back from another copy (SegmentMend). It is found again after a start.
 */
export class LogScrub {
  readonly #log: Log
  readonly #segments: LogSegments

  constructor(log: Log) {
    this.#log = log
    this.#segments = log.batches.segments
  }

  /** Segments that get no more batches, as they are now. */
  sealed(): readonly Segment[] {
    const { list } = this.#segments
    return list.slice(0, Math.max(0, list.indexOf(this.#log.batches.appender.segment)))
  }

  begin(segment: Segment): ScrubCursor {
    return { segment, position: 0, expectedOffset: segment.baseOffset }
  }

  /**
   * Checks the next megabyte or so. Resolves to the bytes that were read, 0 when the segment is through or gone; what is
   * found is added to the corruptions of the log, and passed to `found`.
   */
  async step(cursor: ScrubCursor, found: (corruption: Corruption) => void): Promise<number> {
    const { segment, position } = cursor
    if (!this.#segments.list.includes(segment) || position >= segment.byteLength) return 0
    const shared = await this.#hold(segment)
    if (shared === null) return 0
    try {
      const end = Math.min(segment.byteLength, position + SLICE_BYTES)
      const scan = await scanSegment(shared.file, position, segment.byteLength, {
        expectedOffset: cursor.expectedOffset,
        allowsGaps: true,
        endOffset: segment.endOffset,
        epochFits: (baseOffset, epoch) =>
          baseOffset < segment.endOffset && this.#log.marks.allows(epoch, baseOffset),
        rewrites: false,
        stopsAt: end,
        accept: (buffer, at) => {
          cursor.expectedOffset = batchNextOffset(buffer, at)
        },
      })
      cursor.position = scan.position
      if (scan.fault !== null) await this.#broken(cursor, scan.fault, shared.file, found)
      return Math.max(1, cursor.position - position)
    } finally {
      shared.release()
      this.#segments.sealed(segment)
    }
  }

  /** The file of the segment; null: the segment is gone. One that somebody has removed is there again, empty: all of it is damaged. */
  async #hold(segment: Segment): Promise<SharedFile | null> {
    try {
      return await segment.file.hold()
    } catch (error) {
      if (!(error instanceof StorageError) || error.fault !== 'missing') throw error
      if (!this.#segments.list.includes(segment)) return null
    }
    const empty = await this.#log.batches.context.fileSystem.open(segment.logPath, 'append-or-create')
    await empty.close()
    return segment.file.hold()
  }

  /** Notes what is broken and goes on behind it: at the next batch that is whole. */
  async #broken(
    cursor: ScrubCursor,
    fault: ScanFault,
    file: Parameters<typeof searchBeyond>[0],
    found: (corruption: Corruption) => void,
  ): Promise<void> {
    const { segment, position, expectedOffset } = cursor
    const next = await searchBeyond(file, position + 1, segment.byteLength, expectedOffset, true)
    cursor.position = next.firstPosition ?? segment.byteLength
    cursor.expectedOffset = next.firstOffset ?? segment.endOffset
    const corruption: Corruption = {
      baseOffset: expectedOffset,
      endOffset: Math.min(segment.endOffset, next.firstOffset ?? segment.endOffset),
      path: segment.logPath,
      position,
      fault,
    }
    if (!this.#segments.list.includes(segment)) return
    // What the disk does not give now it may give later: whoever reads it hears so from the disk itself.
    if (fault === 'unreadable' || this.#log.corruptions.add(corruption)) found(corruption)
  }
}
