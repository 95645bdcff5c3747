/**
 * The topic settings that apply to a partition's log. They have the same meaning as in Kafka; -1 means no
 * limit.
 */
export interface LogConfig {
  /** `segment.bytes`: the log rolls before a batch that would make the segment larger than this. */
  readonly segmentBytesMax: number
  /** `segment.ms`: the log rolls before a batch that is this much newer than the segment's first batch. */
  readonly segmentMs: number
  /**
   * The maximum random time subtracted from `segmentMs` for each segment, so that logs do not all roll at
   * once.
   */
  readonly segmentJitterMs: number
  readonly indexIntervalBytes: number
  readonly segmentIndexBytesMax: number
  readonly retentionMs: number
  readonly retentionBytes: number
  /** How long a deleted segment's `*.deleted` files are kept before they are removed. */
  readonly fileDeleteDelayMs: number
  /**
   * Whether a new segment file is created at its maximum size. The file is trimmed when the segment is
   * sealed.
   */
  readonly shouldPreallocate: boolean
  /**
   * Whether `cleanup.policy` includes `delete`. If not, segments are deleted only when the log start offset
   * passes them.
   */
  readonly hasDeletePolicy: boolean
  /**
   * Whether closed segments are uploaded to an archive. A timestamp in the future then delays neither the roll nor
   * the deletion of a local segment (KAFKA-20609).
   */
  readonly isUploaded: boolean
  /**
   * When a batch may be acknowledged: after fsync (`fsync`), or after the write, with fsync in the background
   * (`cached`).
   */
  readonly durability: 'fsync' | 'cached'
}

export const DEFAULT_LOG_CONFIG: LogConfig = {
  segmentBytesMax: 1073741824,
  segmentMs: 604800000,
  segmentJitterMs: 0,
  indexIntervalBytes: 4096,
  segmentIndexBytesMax: 10485760,
  retentionMs: 604800000,
  retentionBytes: -1,
  fileDeleteDelayMs: 60000,
  shouldPreallocate: false,
  hasDeletePolicy: true,
  isUploaded: false,
  durability: 'fsync',
}
