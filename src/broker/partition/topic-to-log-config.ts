import type { LogConfig } from '../../storage/log/log-config.ts'
import type { TopicConfig } from '../options/topic-config.ts'

/** Returns the part of a topic's configuration that its log needs. */
export function logConfigOf(config: TopicConfig): LogConfig {
  return {
    segmentBytesMax: config.segmentBytesMax,
    // The active segment is never compacted, so it must roll within the maximum compaction lag.
    segmentMs: config.isCompacted ? Math.min(config.segmentMs, config.maxCompactionLagMs) : config.segmentMs,
    segmentJitterMs: config.segmentJitterMs,
    indexIntervalBytes: config.indexIntervalBytes,
    segmentIndexBytesMax: config.segmentIndexBytesMax,
    retentionMs: config.localRetentionMs,
    retentionBytes: config.localRetentionBytes,
    fileDeleteDelayMs: config.fileDeleteDelayMs,
    shouldPreallocate: config.shouldPreallocate,
    // A mirror follows the log start offset of its source instead. Archived records can always be deleted here.
    hasDeletePolicy: config.archiveEpoch !== null || (config.hasDeletePolicy && config.mirror === null),
    isUploaded: config.archiveEpoch !== null && !config.isArchiveReadOnly,
    durability: config.durability,
  }
}
