import { StorageError } from '../files/storage-error.ts'
import type { CorruptRange } from './corrupt-ranges.ts'
import type { Segment } from './segment.ts'

/**
 * Returns the offset ranges whose segment files were found lost or truncated at startup. Every segment ends
 * at the next segment's base offset, even after compaction, which keeps the last batch of a segment. So any
 * gap between segments is damage.
 */
export function missingRanges(segments: readonly Segment[]): CorruptRange[] {
  return segments.flatMap(({ missingFrom, endOffset }) =>
    missingFrom === null ? [] : [{ baseOffset: missingFrom, endOffset }],
  )
}

/**
 * Throws StorageError `corrupt` if the segment has lost records. Call it before concluding anything from
 * their absence.
 */
export function checkSegmentComplete({ missingFrom, endOffset, logPath }: Segment): void {
  if (missingFrom === null) return
  const message = `records from offset ${missingFrom} to ${endOffset - 1} are missing: a segment file was lost or truncated`
  throw new StorageError('corrupt', logPath, message)
}
