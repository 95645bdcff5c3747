/**
 * The sizes and checksums of a segment's files, stored in the Raft journal. Startup uses them to verify the
 * files without reading the batches. Kafka's index formats have no checksum, and a segment file does not
 * record its expected size.
 */
export interface SegmentSummary {
  /** The length of the `.index` file when it was last written, and the CRC-32C of those bytes. */
  readonly indexBytes: number
  readonly indexCrc: number
  /** The length of the `.timeindex` file when it was last written, and the CRC-32C of those bytes. */
  readonly timeIndexBytes: number
  readonly timeIndexCrc: number
  /** The segment's final size, end offset and largest timestamp, or null while the segment is active. */
  readonly closed: ClosedSegment | null
}

/** The final size, end offset and largest timestamp of a segment that has been rolled. */
export interface ClosedSegment {
  readonly byteLength: number
  readonly endOffset: number
  readonly maxTimestamp: number
  readonly maxTimestampOffset: number
  /** See `extendFingerprint`. */
  readonly fingerprint: number
}

const FNV_PRIME = 16777619

/** The fingerprint of a segment that was reopened or truncated without reading all of its batch headers. */
export const NO_FINGERPRINT = -1

/**
 * Adds a batch to a segment's fingerprint, which starts at 0. It reveals what batch CRCs cannot: a batch that
 * has moved within an offset gap, or the file of another partition. 30 bits need no heap allocation in V8.
 */
export function extendFingerprint(fingerprint: number, baseOffset: number, maxTimestamp: number): number {
  if (fingerprint === NO_FINGERPRINT) return fingerprint
  return (Math.imul(fingerprint ^ baseOffset, FNV_PRIME) ^ maxTimestamp) & 0x3fffffff
}

/**
 * Encodes a summary for the journal: four numbers for the indexes, and five more if the segment is closed.
 */
export function encodeSegmentSummary(summary: SegmentSummary): number[] {
  const { indexBytes, indexCrc, timeIndexBytes, timeIndexCrc, closed } = summary
  const fields = [indexBytes, indexCrc, timeIndexBytes, timeIndexCrc]
  if (closed === null) return fields
  return [
    ...fields,
    closed.byteLength,
    closed.endOffset,
    closed.maxTimestamp,
    closed.maxTimestampOffset,
    closed.fingerprint,
  ]
}

/** Decodes the result of `encodeSegmentSummary`. */
export function decodeSegmentSummary(fields: readonly number[]): SegmentSummary {
  const field = (index: number): number => fields[index]!
  const closed =
    fields.length > 4
      ? {
          byteLength: field(4),
          endOffset: field(5),
          maxTimestamp: field(6),
          maxTimestampOffset: field(7),
          fingerprint: field(8),
        }
      : null
  return {
    indexBytes: field(0),
    indexCrc: field(1),
    timeIndexBytes: field(2),
    timeIndexCrc: field(3),
    closed,
  }
}
