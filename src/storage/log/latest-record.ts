import {
  batchBaseOffset,
  batchMaxTimestamp,
  batchNextOffset,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import type { OffsetAndTimestamp } from '../../protocol/records.ts'

/** Consecutive records, such as a segment or an archived block. */
interface RecordRange {
  readonly baseOffset: number
  /** An upper bound, because the record with this timestamp may have been deleted or erased. Negative if none has one. */
  readonly maxTimestamp: number
}

/** A batch, and its byte position in a segment or block. */
interface BatchRange extends RecordRange {
  readonly position: number
}

/**
 * Finds the first record with the largest timestamp (E13). Calls `search` for one range after the other, largest bound
 * first, until no other range can improve the result. That is one call unless a bound is stale.
 * @param ranges In offset order.
 * @param latest The best record outside `ranges`.
 */
export async function findLatestRecord<Range extends RecordRange, Found extends OffsetAndTimestamp>(
  ranges: readonly Range[],
  search: (range: Range, latest: Found | null) => Promise<Found | null>,
  latest: Found | null = null,
): Promise<Found | null> {
  const improves = (timestamp: number, offset: number): boolean =>
    latest === null
      ? timestamp >= 0
      : timestamp > latest.timestamp || (timestamp === latest.timestamp && offset < latest.offset)
  for (const range of ranges.toSorted((a, b) => b.maxTimestamp - a.maxTimestamp)) {
    if (!improves(range.maxTimestamp, range.baseOffset)) break
    const found = await search(range, latest)
    if (found !== null && improves(found.timestamp, found.offset)) latest = found
  }
  return latest
}

/**
 * Selects by their headers the batches that can have the largest timestamp from `startOffset` on: the one that is
 * partly deleted, and the best of the others. Add the batches in offset order.
 */
export class LatestBatches {
  readonly startOffset: number
  #partlyDeleted: BatchRange | null = null
  #whole: BatchRange | null = null

  constructor(startOffset: number) {
    this.startOffset = startOffset
  }

  /** Adds the batch whose header is at `at`. Adding a batch again has no effect. */
  add(buffer: Buffer, at: number, position: number): void {
    // A batch that compaction or erasure has emptied keeps its timestamp.
    if (batchNextOffset(buffer, at) <= this.startOffset || batchRecordCount(buffer, at) === 0) return
    const baseOffset = batchBaseOffset(buffer, at)
    const maxTimestamp = batchMaxTimestamp(buffer, at)
    if (baseOffset < this.startOffset) this.#partlyDeleted = { baseOffset, maxTimestamp, position }
    else if (maxTimestamp > (this.#whole?.maxTimestamp ?? -1))
      this.#whole = { baseOffset, maxTimestamp, position }
  }

  get batches(): BatchRange[] {
    return [this.#partlyDeleted, this.#whole].filter((batch) => batch !== null)
  }
}
