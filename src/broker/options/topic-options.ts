import { boolean, double, int, list, long, string } from '../../base/options.ts'
import {
  NO_TIERED_STORAGE,
  NO_UNCLEAN_ELECTION,
  SINGLE_LZ4_LEVEL,
  USES_DURABILITY,
} from './compatibility-reasons.ts'
import { mustBeFalse, validateGzipLevel, validateThrottledReplicas } from './validators.ts'

/** The definitions of all topic configs, both Kafka's and Millrace's. */
export const topicOptions = {
  'cleanup.policy': list(
    'delete',
    'How old data is removed: delete removes segments by age or size, and compact keeps the latest record for each key. You can list both. An empty list keeps all data.',
    {
      oneOf: ['compact', 'delete'],
      dynamic: true,
    },
  ),
  'compression.gzip.level': int(
    '-1',
    "gzip level of batches the broker compresses, -1 for gzip's own default.",
    { min: -1, max: 9, check: validateGzipLevel, dynamic: true },
  ),
  'compression.lz4.level': int('9', 'lz4 level of batches the broker compresses.', {
    min: 1,
    max: 17,
    dynamic: true,
    ignoredReason: SINGLE_LZ4_LEVEL,
  }),
  'compression.type': string(
    'producer',
    "Compression codec of stored batches. The value producer keeps the producer's codec.",
    { oneOf: ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'], dynamic: true },
  ),
  'compression.zstd.level': int('3', 'zstd level of batches the broker compresses.', {
    min: -131072,
    max: 22,
    dynamic: true,
  }),
  'delete.retention.ms': long(
    '86400000',
    'Time that a compacted topic retains a tombstone after compacting it, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'file.delete.delay.ms': long(
    '60000',
    'Delay between removing a segment from the log and deleting its files, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'flush.messages': long('9223372036854775807', 'Number of records after which the log is flushed to disk.', {
    min: 1,
    dynamic: true,
    ignoredReason: USES_DURABILITY,
  }),
  'flush.ms': long('9223372036854775807', 'Time after which the log is flushed to disk, in milliseconds.', {
    min: 0,
    dynamic: true,
    ignoredReason: USES_DURABILITY,
  }),
  'follower.replication.throttled.replicas': list(
    '',
    'Followers to which follower.replication.throttled.rate applies while they are out of sync, as a list of partition:broker, or * for all.',
    { check: validateThrottledReplicas, dynamic: true },
  ),
  'index.interval.bytes': int('4096', 'Bytes of records between two entries of the offset index.', {
    min: 0,
    dynamic: true,
  }),
  'leader.replication.throttled.replicas': list(
    '',
    'Leaders to which leader.replication.throttled.rate applies, as a list of partition:broker, or * for all.',
    { check: validateThrottledReplicas, dynamic: true },
  ),
  'local.retention.bytes': long(
    '-2',
    'Bytes kept on local disk of a tiered topic; -2 means retention.bytes.',
    { min: -2, dynamic: true, ignoredReason: NO_TIERED_STORAGE },
  ),
  'local.retention.ms': long(
    '-2',
    'Local retention time of a tiered topic, in milliseconds. -2 means retention.ms.',
    {
      min: -2,
      dynamic: true,
      ignoredReason: NO_TIERED_STORAGE,
    },
  ),
  'max.compaction.lag.ms': long(
    '9223372036854775807',
    'Maximum time a record may wait for compaction, in milliseconds.',
    {
      min: 1,
      dynamic: true,
    },
  ),
  'max.message.bytes': int('1048588', 'Maximum size of a record batch after compression, in bytes.', {
    min: 0,
    dynamic: true,
  }),
  'message.timestamp.after.max.ms': long(
    '3600000',
    "Maximum time that a record's timestamp may be ahead of the broker's clock, in milliseconds. Applies only to CreateTime.",
    { min: 0, dynamic: true },
  ),
  'message.timestamp.before.max.ms': long(
    '9223372036854775807',
    "Maximum time that a record's timestamp may be behind the broker's clock, in milliseconds. Applies only to CreateTime.",
    { min: 0, dynamic: true },
  ),
  'message.timestamp.type': string(
    'CreateTime',
    "The source of record timestamps: the producer's clock (CreateTime) or the broker's clock (LogAppendTime).",
    { oneOf: ['CreateTime', 'LogAppendTime'], dynamic: true },
  ),
  'min.cleanable.dirty.ratio': double(
    '0.5',
    'Fraction of a compacted log that must be uncompacted before compaction runs again.',
    { min: 0, max: 1, dynamic: true },
  ),
  'min.compaction.lag.ms': long('0', 'Minimum time a record stays uncompacted, in milliseconds.', {
    min: 0,
    dynamic: true,
  }),
  'min.insync.replicas': int(
    '1',
    'Minimum number of in-sync replicas required to accept a write with acks=all. Capped at the number of replicas of the partition.',
    {
      min: 1,
      dynamic: true,
    },
  ),
  preallocate: boolean('false', 'Preallocates the file of each new segment.', {
    dynamic: true,
  }),
  'remote.log.copy.disable': boolean('false', 'Stops copying segments to the remote tier.', {
    dynamic: true,
    ignoredReason: NO_TIERED_STORAGE,
  }),
  'remote.log.delete.on.disable': boolean(
    'false',
    'Deletes remote segments when tiered storage is disabled for the topic.',
    { dynamic: true, ignoredReason: NO_TIERED_STORAGE },
  ),
  'remote.storage.enable': boolean('false', 'Keeps older segments on a remote tier.', {
    check: mustBeFalse(NO_TIERED_STORAGE),
    dynamic: true,
    ignoredReason: NO_TIERED_STORAGE,
  }),
  'retention.bytes': long(
    '-1',
    'Maximum size of a partition before its oldest segments are deleted, in bytes. -1 means no limit.',
    {
      dynamic: true,
    },
  ),
  'retention.ms': long(
    '604800000',
    'Age after which a segment is deleted, in milliseconds. -1 means no limit.',
    {
      min: -1,
      dynamic: true,
    },
  ),
  'segment.bytes': int('1073741824', 'Maximum size of one segment file, in bytes.', {
    min: 1048576,
    dynamic: true,
  }),
  'segment.index.bytes': int('10485760', 'Maximum size of one index file, in bytes.', {
    min: 4,
    dynamic: true,
  }),
  'segment.jitter.ms': long(
    '0',
    'Maximum random jitter subtracted from segment.ms, in milliseconds, so that segments do not all roll at once.',
    { min: 0, dynamic: true },
  ),
  'segment.ms': long(
    '604800000',
    'Age at which the active segment is rolled even when it is not full, in milliseconds.',
    {
      min: 1,
      dynamic: true,
    },
  ),
  'unclean.leader.election.enable': boolean(
    'false',
    'Allows an out-of-sync replica to become leader as a last resort, which can lose data.',
    { dynamic: true, ignoredReason: NO_UNCLEAN_ELECTION },
  ),
  'counter.enable': boolean(
    'false',
    "Treats each record of the topic as an increment of one of the broker's built-in counters. The record's key names the counter, and the topic name is the counter namespace.",
    { dynamic: true, isMillraceOnly: true },
  ),
  'delayed.target': string(
    '',
    'Makes this topic a delay topic. Each record is delivered to the named target topic at the time in its deliver-at or deliver-after header.',
    { dynamic: true, isMillraceOnly: true },
  ),
  'fence.enable': boolean(
    'false',
    'Rejects records whose fence.lock and fence.token headers carry a stale fencing token for a distributed lock.',
    { dynamic: true, isMillraceOnly: true },
  ),
  'fence.required': boolean(
    'false',
    'Rejects records that carry a stale fencing token for a distributed lock, like fence.enable, and also records without the fence.lock and fence.token headers. Built-in services cannot write to such a topic.',
    { dynamic: true, isMillraceOnly: true },
  ),
  durability: string(
    'fsync',
    "When a write is acknowledged: after it is synced to disk (fsync), or once it is in the operating system's page cache (cached).",
    { oneOf: ['fsync', 'cached'], dynamic: true, isMillraceOnly: true },
  ),
}
