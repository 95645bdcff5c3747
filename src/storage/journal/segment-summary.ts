/**
 * The journal's description of a segment, by which startup verifies the segment's files without reading its batches.
 * Kafka's index formats have no checksum, and a segment file does not record where it should end.
 */
export interface SegmentSummary {
  /** The length of the `.index` file when it was last written, and the CRC-32C of those bytes. */
  readonly indexBytes: number
  readonly indexCrc: number
  /** The same for the `.timeindex` file. */
  readonly timeIndexBytes: number
  readonly timeIndexCrc: number
  /** null while the segment is active. */
  readonly closed: ClosedSegment | null
}

/** The contents of a segment that receives no more batches. */
export interface ClosedSegment {
  readonly byteLength: number
  readonly endOffset: number
  readonly maxTimestamp: number
  readonly maxTimestampOffset: number
}

/** Encodes a summary for the journal: four numbers for the indexes, and four more if the segment is closed. */
export function summaryFields(summary: SegmentSummary): number[] {
  const { indexBytes, indexCrc, timeIndexBytes, timeIndexCrc, closed } = summary
  const fields = [indexBytes, indexCrc, timeIndexBytes, timeIndexCrc]
  if (closed === null) return fields
  return [...fields, closed.byteLength, closed.endOffset, closed.maxTimestamp, closed.maxTimestampOffset]
}

/** Decodes the result of `summaryFields`. */
export function summaryOf(fields: readonly number[]): SegmentSummary {
  const at = (index: number): number => fields[index]!
  const closed =
    fields.length > 4
      ? { byteLength: at(4), endOffset: at(5), maxTimestamp: at(6), maxTimestampOffset: at(7) }
      : null
  return { indexBytes: at(0), indexCrc: at(1), timeIndexBytes: at(2), timeIndexCrc: at(3), closed }
}
