import { batchBaseOffset, batchMaxTimestamp, batchNextOffset } from '../../protocol/record-batch.ts'
import type { OpenFile } from '../files/file-system.ts'
import type { RefCountedFile } from '../files/ref-counted-file.ts'
import { isStorageError } from '../files/storage-error.ts'
import { extendFingerprint, NO_FINGERPRINT } from '../journal/segment-summary.ts'
import type { CorruptRange } from '../log/corrupt-ranges.ts'
import type { Log } from '../log/log.ts'
import type { LogSegments } from '../log/log-segments.ts'
import type { Segment } from '../log/segment.ts'
import type { ScanErrorKind } from './recovery-decision.ts'
import { findValidBatches, scanSegment } from './segment-scan.ts'

/** The number of bytes to verify per event loop iteration. */
const SLICE_BYTES = 1048576

/** A corrupt offset range, with its location in the segment file and the kind of error. */
export interface SegmentCorruption extends CorruptRange {
  readonly path: string
  readonly position: number
  readonly error: ScanErrorKind
}

/** The position up to which a segment has been verified. */
interface ScrubCursor {
  readonly segment: Segment
  position: number
  /** The lowest valid base offset for the batch at `position`. */
  expectedOffset: number
  /** The fingerprint of the batches before `position`, unless one of them is corrupt. */
  fingerprint: number
  readonly expectedFingerprint: number
}

/** Returns whether a completed scrub found only valid batches, but not those that were written to the segment. */
export function hasWrongBatches({
  segment,
  position,
  fingerprint,
  expectedFingerprint,
}: ScrubCursor): boolean {
  const isComplete =
    position > 0 && position === segment.byteLength && segment.fingerprint === expectedFingerprint
  const isKnown = fingerprint !== NO_FINGERPRINT && expectedFingerprint !== NO_FINGERPRINT
  return isComplete && isKnown && fingerprint !== expectedFingerprint
}

/**
 * Re-reads a log's sealed segments to detect corruption on disk. Never truncates: a corrupt range is
 * recorded, and readers get an error until `SegmentRepair` restores it from another replica. The ranges
 * are not persisted, and are detected again after a restart.
 */
export class LogScrubber {
  readonly #log: Log
  readonly #segments: LogSegments

  constructor(log: Log) {
    this.#log = log
    this.#segments = log.batches.segments
  }

  /** Returns the segments that are currently sealed, meaning no longer written to. */
  sealedSegments(): readonly Segment[] {
    const { list } = this.#segments
    return list.slice(0, Math.max(0, list.indexOf(this.#log.batches.appender.segment)))
  }

  createCursor(segment: Segment): ScrubCursor {
    return {
      segment,
      position: 0,
      expectedOffset: segment.baseOffset,
      fingerprint: 0,
      expectedFingerprint: segment.fingerprint,
    }
  }

  /**
   * Verifies about 1 MiB from the cursor. Records any corruption in the log and passes it to `onCorruption`.
   * Resolves to the number of bytes covered, or to 0 if the segment is finished or deleted.
   */
  async scrubNext(
    cursor: ScrubCursor,
    onCorruption: (corruption: SegmentCorruption) => void,
  ): Promise<number> {
    const { segment, position } = cursor
    if (!this.#segments.list.includes(segment) || position >= segment.byteLength) return 0
    const shared = await this.#acquireFile(segment)
    if (shared === null) return 0
    try {
      const end = Math.min(segment.byteLength, position + SLICE_BYTES)
      const scan = await scanSegment(shared.file, position, segment.byteLength, {
        expectedOffset: cursor.expectedOffset,
        allowsGaps: true,
        endOffset: segment.endOffset,
        isEpochValid: (baseOffset, epoch) =>
          baseOffset < segment.endOffset && this.#log.marks.isValidEpochAt(epoch, baseOffset),
        stopPosition: end,
        onValidBatch: (buffer, at) => {
          cursor.expectedOffset = batchNextOffset(buffer, at)
          cursor.fingerprint = extendFingerprint(
            cursor.fingerprint,
            batchBaseOffset(buffer, at),
            batchMaxTimestamp(buffer, at),
          )
        },
      })
      cursor.position = scan.position
      if (scan.error !== null) await this.#reportCorruption(cursor, scan.error, shared.file, onCorruption)
      return Math.max(1, cursor.position - position)
    } finally {
      shared.release()
      this.#segments.cacheSealed(segment)
    }
  }

  /**
   * Opens the segment's file, or resolves to null if the segment is no longer in the log. A file that was
   * removed externally is recreated empty, so that the entire segment is reported as corrupt.
   */
  async #acquireFile(segment: Segment): Promise<RefCountedFile | null> {
    try {
      return await segment.file.acquire()
    } catch (error) {
      if (!isStorageError(error, 'missing')) throw error
      if (!this.#segments.list.includes(segment)) return null
    }
    const empty = await this.#log.batches.context.fileSystem.open(segment.logPath, 'append-or-create')
    await empty.close()
    return segment.file.acquire()
  }

  /** Records the corruption at the cursor, and advances the cursor to the next valid batch. */
  async #reportCorruption(
    cursor: ScrubCursor,
    scanError: ScanErrorKind,
    file: OpenFile,
    onCorruption: (corruption: SegmentCorruption) => void,
  ): Promise<void> {
    const { segment, position, expectedOffset } = cursor
    const next = await findValidBatches(file, position + 1, segment.byteLength, expectedOffset, true)
    cursor.fingerprint = NO_FINGERPRINT
    cursor.position = next.firstPosition ?? segment.byteLength
    cursor.expectedOffset = next.firstOffset ?? segment.endOffset
    const corruption: SegmentCorruption = {
      baseOffset: expectedOffset,
      endOffset: Math.min(segment.endOffset, next.firstOffset ?? segment.endOffset),
      path: segment.logPath,
      position,
      error: scanError,
    }
    if (!this.#segments.list.includes(segment)) return
    // A read error may be transient, so the range is not recorded. Readers get the error from the disk
    // itself.
    if (scanError === 'unreadable' || this.#log.corruptRanges.add(corruption)) onCorruption(corruption)
  }
}
