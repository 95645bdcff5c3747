/** The properties of a segment that determine whether retention deletes it. */
export interface SegmentRetentionInfo {
  readonly byteLength: number
  /** The largest record timestamp, or the file's timestamp if no record has one. */
  readonly timestampMs: number
  /** The offset after the segment's last record. */
  readonly endOffset: number
}

/**
 * Returns how many of the oldest segments retention deletes, by Kafka's rules. A segment expires if its
 * newest record is older than `retention.ms`, or if the log still has `retention.bytes` without it. Counting
 * stops at the high watermark or the first unexpired segment. A non-empty active segment can expire too; the
 * caller must then roll first.
 */
export function countExpiredSegments(
  segments: readonly SegmentRetentionInfo[],
  limits: { nowMs: number; retentionMs: number; retentionBytes: number; highWatermark: number },
): number {
  let excessBytes = -1
  if (limits.retentionBytes >= 0) {
    excessBytes = segments.reduce((sum, segment) => sum + segment.byteLength, 0) - limits.retentionBytes
  }
  let count = 0
  for (const segment of segments) {
    // An earlier segment is empty only if its file was lost. It must not keep the segments after it forever.
    const isEmptyTail = segment.byteLength === 0 && count === segments.length - 1
    if (isEmptyTail || segment.endOffset > limits.highWatermark) break
    const isTooOld = limits.retentionMs >= 0 && limits.nowMs - segment.timestampMs > limits.retentionMs
    const exceedsRetentionBytes = excessBytes >= segment.byteLength
    if (!isTooOld && !exceedsRetentionBytes) break
    excessBytes -= segment.byteLength
    count++
  }
  return count
}
