import { StorageError } from '../files/storage-error.ts'
import type { LostOffsets } from './corruptions.ts'
import type { Segment } from './segment.ts'

/**
 * The offset ranges whose segment files were lost or truncated, as found at startup. Every segment ends where the next one
 * starts, even after compaction, which keeps the last batch of a segment. So any gap between two segments is damage.
 */
export function missingRanges(segments: readonly Segment[]): LostOffsets[] {
  return segments.flatMap(({ missingFrom, endOffset }) =>
    missingFrom === null ? [] : [{ baseOffset: missingFrom, endOffset }],
  )
}

/** Throws StorageError `corrupt` if the segment has lost records. Call it before concluding anything from their absence. */
export function checkComplete({ missingFrom, endOffset, logPath }: Segment): void {
  if (missingFrom === null) return
  const what = `records from offset ${missingFrom} to ${endOffset - 1} are missing: a segment file was lost or truncated`
  throw new StorageError('corrupt', logPath, what)
}
