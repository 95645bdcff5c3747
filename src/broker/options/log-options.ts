import { boolean, double, int, list, long, string } from '../../base/options.ts'
import {
  FIXED_CLEANER_BUFFERS,
  FIXED_CLEANER_LOAD_FACTOR,
  NO_THREAD_POOLS,
  NO_TIERED_STORAGE,
  NO_UNCLEAN_ELECTION,
  SHARED_CHECKPOINT,
  SINGLE_DATA_DIR,
  SINGLE_LZ4_LEVEL,
  USES_DURABILITY,
} from './compatibility-reasons.ts'
import { validateGzipLevel, validateUnlimitedOrPositive } from './validators.ts'

/** The broker options for log storage, including the defaults of topic configs. */
export const logOptions = {
  'compression.gzip.level': int('-1', 'Default for the topic config compression.gzip.level.', {
    min: -1,
    max: 9,
    check: validateGzipLevel,
    dynamic: true,
  }),
  'compression.lz4.level': int('9', 'Default for the topic config compression.lz4.level.', {
    min: 1,
    max: 17,
    dynamic: true,
    ignoredReason: SINGLE_LZ4_LEVEL,
  }),
  'compression.type': string('producer', 'Default for the topic config compression.type.', {
    oneOf: ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'],
    dynamic: true,
  }),
  'compression.zstd.level': int('3', 'Default for the topic config compression.zstd.level.', {
    min: -131072,
    max: 22,
    dynamic: true,
  }),
  'cordoned.log.dirs': list('', 'Data directories that accept no new partitions.', {
    dynamic: true,
    ignoredReason: SINGLE_DATA_DIR,
  }),
  'log.cleaner.backoff.ms': long(
    '15000',
    'Time that the log cleaner sleeps when no log needs compaction, in milliseconds.',
    {
      min: 0,
      dynamic: true,
    },
  ),
  'log.cleaner.dedupe.buffer.size': long(
    '134217728',
    "Memory for the log cleaner's deduplication table, in bytes.",
    {
      dynamic: true,
      kafkaDifference:
        'when unset, the log cleaner uses 16 MiB, which holds about 600,000 keys; logs with more keys take several passes',
    },
  ),
  'log.cleaner.delete.retention.ms': long('86400000', 'Default for the topic config delete.retention.ms.', {
    min: 0,
    dynamic: true,
  }),
  'log.cleaner.enable': boolean('true', 'Enables the log cleaner, which compacts topics.'),
  'log.cleaner.io.buffer.load.factor': double(
    '0.9',
    "Load factor of the log cleaner's deduplication table, from 0 to 1.",
    {
      dynamic: true,
      ignoredReason: FIXED_CLEANER_LOAD_FACTOR,
    },
  ),
  'log.cleaner.io.buffer.size': int(
    '524288',
    "Memory of the log cleaner's read and write buffers, in bytes.",
    {
      min: 0,
      dynamic: true,
      ignoredReason: FIXED_CLEANER_BUFFERS,
    },
  ),
  'log.cleaner.io.max.bytes.per.second': double(
    '1.7976931348623157E308',
    'Maximum read and write rate of the log cleaner, in bytes per second.',
    { dynamic: true },
  ),
  'log.cleaner.max.compaction.lag.ms': long(
    '9223372036854775807',
    'Default for the topic config max.compaction.lag.ms.',
    { min: 1, dynamic: true },
  ),
  'log.cleaner.min.cleanable.ratio': double(
    '0.5',
    'Default for the topic config min.cleanable.dirty.ratio.',
    {
      min: 0,
      max: 1,
      dynamic: true,
    },
  ),
  'log.cleaner.min.compaction.lag.ms': long('0', 'Default for the topic config min.compaction.lag.ms.', {
    min: 0,
    dynamic: true,
  }),
  'log.cleaner.threads': int('1', 'Number of log cleaner threads.', {
    min: 0,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'log.cleanup.policy': list('delete', 'Default for the topic config cleanup.policy.', {
    oneOf: ['compact', 'delete'],
    dynamic: true,
  }),
  'log.dir': list('millrace-data', 'Data directory, used when log.dirs is not set.', {
    kafkaDifference: "Kafka's default is /tmp/kafka-logs",
  }),
  'log.dir.failure.timeout.ms': long(
    '30000',
    'Time after which a broker shuts down if it cannot report a failed data directory, in milliseconds.',
    { min: 1, ignoredReason: SINGLE_DATA_DIR },
  ),
  'log.dirs': list(null, 'The data directory. Exactly one is supported.'),
  'log.flush.interval.messages': long('9223372036854775807', 'Default for the topic config flush.messages.', {
    min: 1,
    dynamic: true,
    ignoredReason: USES_DURABILITY,
  }),
  'log.flush.interval.ms': long(null, 'Default for the topic config flush.ms.', {
    dynamic: true,
    ignoredReason: USES_DURABILITY,
  }),
  'log.flush.offset.checkpoint.interval.ms': int(
    '60000',
    'Interval between writes of the recovery point checkpoint, in milliseconds.',
    {
      min: 0,
    },
  ),
  'log.flush.scheduler.interval.ms': long(
    '9223372036854775807',
    'Interval between checks for logs that need a flush, in milliseconds.',
    { ignoredReason: USES_DURABILITY },
  ),
  'log.flush.start.offset.checkpoint.interval.ms': int(
    '60000',
    'Interval between writes of the log start offset checkpoint, in milliseconds.',
    { ignoredReason: SHARED_CHECKPOINT, min: 0 },
  ),
  'log.free.low.percent': int(
    '10',
    'The broker warns when free disk space falls below this percentage of the file system (capped at 20 GiB). 0 disables the warning.',
    { min: 0, max: 50, isMillraceOnly: true },
  ),
  'log.free.critical.percent': int(
    '5',
    'When free disk space falls below this percentage of the file system (capped at 10 GiB), the broker transfers leadership to other replicas or rejects new records. 0 disables this.',
    { min: 0, max: 50, isMillraceOnly: true },
  ),
  'log.index.interval.bytes': int('4096', 'Default for the topic config index.interval.bytes.', {
    min: 0,
    dynamic: true,
  }),
  'log.index.size.max.bytes': int('10485760', 'Default for the topic config segment.index.bytes.', {
    min: 4,
    dynamic: true,
  }),
  'log.local.retention.bytes': long('-2', 'Default for the topic config local.retention.bytes.', {
    min: -2,
    dynamic: true,
    ignoredReason: NO_TIERED_STORAGE,
  }),
  'log.local.retention.ms': long('-2', 'Default for the topic config local.retention.ms.', {
    min: -2,
    dynamic: true,
    ignoredReason: NO_TIERED_STORAGE,
  }),
  'log.message.timestamp.after.max.ms': long(
    '3600000',
    'Default for the topic config message.timestamp.after.max.ms.',
    { min: 0, dynamic: true },
  ),
  'log.message.timestamp.before.max.ms': long(
    '9223372036854775807',
    'Default for the topic config message.timestamp.before.max.ms.',
    { min: 0, dynamic: true },
  ),
  'log.message.timestamp.type': string('CreateTime', 'Default for the topic config message.timestamp.type.', {
    oneOf: ['CreateTime', 'LogAppendTime'],
    dynamic: true,
  }),
  'log.preallocate': boolean('false', 'Default for the topic config preallocate.', {
    dynamic: true,
  }),
  'log.retention.bytes': long('-1', 'Default for the topic config retention.bytes.', { dynamic: true }),
  'log.retention.check.interval.ms': long(
    '300000',
    'Interval between checks for segments that retention can delete, in milliseconds.',
    { min: 1 },
  ),
  'log.retention.hours': int(
    '168',
    'Default for retention.ms in hours, used when neither log.retention.ms nor log.retention.minutes is set.',
    { check: validateUnlimitedOrPositive },
  ),
  'log.retention.minutes': int(
    null,
    'Default for retention.ms in minutes, used when log.retention.ms is not set.',
    { check: validateUnlimitedOrPositive },
  ),
  'log.retention.ms': long(null, 'Default for the topic config retention.ms.', {
    check: validateUnlimitedOrPositive,
    dynamic: true,
  }),
  'log.roll.hours': int('168', 'Default for segment.ms in hours, used when log.roll.ms is not set.', {
    min: 1,
  }),
  'log.roll.jitter.hours': int(
    '0',
    'Default for segment.jitter.ms in hours, used when log.roll.jitter.ms is not set.',
    { min: 0 },
  ),
  'log.roll.jitter.ms': long(null, 'Default for the topic config segment.jitter.ms.', { dynamic: true }),
  'log.roll.ms': long(null, 'Default for the topic config segment.ms.', { dynamic: true }),
  'log.scrub.interval.ms': long(
    '604800000',
    'Time in which the background scrubber verifies the checksums of all closed log segments once, in milliseconds. -1 disables scrubbing.',
    { check: validateUnlimitedOrPositive, isMillraceOnly: true },
  ),
  'log.segment.bytes': int('1073741824', 'Default for the topic config segment.bytes.', {
    min: 1048576,
    dynamic: true,
  }),
  'log.segment.delete.delay.ms': long('60000', 'Default for the topic config file.delete.delay.ms.', {
    min: 0,
    dynamic: true,
  }),
  'message.max.bytes': int('1048588', 'Default for the topic config max.message.bytes.', {
    min: 0,
    dynamic: true,
  }),
  'min.insync.replicas': int('1', 'Default for the topic config min.insync.replicas.', {
    min: 1,
    dynamic: true,
  }),
  'num.recovery.threads.per.data.dir': int('2', 'Number of threads that load a data directory at start.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'unclean.leader.election.enable': boolean(
    'false',
    'Default for the topic config unclean.leader.election.enable.',
    {
      dynamic: true,
      ignoredReason: NO_UNCLEAN_ELECTION,
    },
  ),
  durability: string(
    'fsync',
    'Default for the topic config durability: whether a write is acknowledged after fsync or once it is in the page cache.',
    {
      oneOf: ['fsync', 'cached'],
      dynamic: true,
      isMillraceOnly: true,
    },
  ),
}
