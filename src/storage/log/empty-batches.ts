import { emptyBatch } from '../../protocol/record-batch.ts'
import type { Marks } from '../../raft/model/term-marks.ts'

/** The maximum number of offsets that one batch can span. */
const BATCH_OFFSETS_MAX = 2 ** 31

/**
 * Creates batches without records to fill the offset range `[from, to)`. Each batch has the Raft term of its
 * offsets as its leader epoch (ADR 14).
 */
export function createEmptyBatches(marks: Marks, from: number, to: number): Buffer[] {
  const batches: Buffer[] = []
  for (let offset = from; offset < to; ) {
    const index = marks.indexAt(offset)
    const mark = marks.at(index)
    const markEnd = offset < mark.startOffset ? mark.startOffset : marks.endOffsetOf(index, to)
    const end = Math.min(to, markEnd, offset + BATCH_OFFSETS_MAX)
    batches.push(emptyBatch(offset, end, mark.term))
    offset = end
  }
  return batches
}
