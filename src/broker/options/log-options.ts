import { boolean, double, int, list, long, type OptionTable, password } from '../../base/options.ts'
import {
  NO_THREAD_POOLS,
  SHARED_CHECKPOINT,
  SINGLE_DATA_DIR,
  USES_DURABILITY,
} from './ignored-option-reasons.ts'
import { type TopicDefaultOptions, type TopicOption, topicOptions } from './topic-options.ts'
import { validateUnlimitedOrPositive } from './validators.ts'

/** The broker options for log storage, including the defaults of topic configs. */
export const logOptions = withTopicDefaults({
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
      scope: 'broker',
    },
  ),
  'log.cleaner.enable': boolean('true', 'Enables the log cleaner, which compacts topics.'),
  'log.cleaner.io.buffer.load.factor': double(
    '0.9',
    "Load factor of the log cleaner's deduplication table, from 0 to 1.",
    {
      dynamic: true,
      ignoredReason: "the log cleaner's load factor is fixed at 0.75",
    },
  ),
  'log.cleaner.io.buffer.size': int(
    '524288',
    "Memory of the log cleaner's read and write buffers, in bytes.",
    {
      min: 0,
      dynamic: true,
      ignoredReason: 'the log cleaner uses fixed-size buffers',
    },
  ),
  'log.cleaner.io.max.bytes.per.second': double(
    '1.7976931348623157E308',
    'Maximum read and write rate of the log cleaner, in bytes per second.',
    { dynamic: true, scope: 'broker' },
  ),
  'log.cleaner.threads': int('1', 'Number of log cleaner threads.', {
    min: 0,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'log.dir': list('millrace-data', 'Data directory, used when log.dirs is not set.', {
    kafkaDifference: "Kafka's default is /tmp/kafka-logs",
    scope: 'broker',
  }),
  'log.dir.failure.timeout.ms': long(
    '30000',
    'Time after which a broker shuts down if it cannot report a failed data directory, in milliseconds.',
    { min: 1, ignoredReason: SINGLE_DATA_DIR },
  ),
  'log.dirs': list(null, 'The data directory. Exactly one is supported.', { scope: 'broker' }),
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
    { min: 0, max: 50, isMillraceOnly: true, scope: 'broker' },
  ),
  'log.free.critical.percent': int(
    '5',
    'When free disk space falls below this percentage of the file system (capped at 10 GiB), the broker transfers leadership to other replicas or rejects new records. 0 disables this.',
    { min: 0, max: 50, isMillraceOnly: true, scope: 'broker' },
  ),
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
  'erasure.io.max.bytes.per.second': long(
    '52428800',
    'Maximum rate at which a broker reads and writes segments to erase records, in bytes per second.',
    { min: 1024, dynamic: true, isMillraceOnly: true, scope: 'broker' },
  ),
  'log.encryption.key.file': password(
    null,
    'Path of the file with the key for encryption at rest: 32 bytes in base64 or hex. To rotate it, put the new key on the first line and keep the old key below it.',
    { isMillraceOnly: true, scope: 'broker', sharedPart: () => 'set' },
  ),
  'log.encryption.key.command': password(
    null,
    'Shell command that prints the key for encryption at rest, in the format of log.encryption.key.file.',
    { isMillraceOnly: true, scope: 'broker', sharedPart: () => 'set' },
  ),
  'log.encryption.key.reload.interval.ms': int(
    '300000',
    'Interval at which a broker reads its encryption key again to detect a rotation, in milliseconds.',
    { min: 100, isMillraceOnly: true },
  ),
  'log.encryption.retire.old.keys': boolean(
    'false',
    'Whether a broker rewrites the segments that were encrypted before the last key rotation, and then drops their data keys.',
    { dynamic: true, isMillraceOnly: true },
  ),
  'log.encryption.io.max.bytes.per.second': long(
    '52428800',
    'Maximum rate at which a broker reads and writes existing segments to encrypt them, in bytes per second.',
    { min: 4194304, dynamic: true, isMillraceOnly: true, scope: 'broker' },
  ),
  'log.scrub.interval.ms': long(
    '604800000',
    'Time in which the background scrubber verifies the checksums of all closed log segments once, in milliseconds. -1 disables scrubbing.',
    { check: validateUnlimitedOrPositive, isMillraceOnly: true },
  ),
  'num.recovery.threads.per.data.dir': int('2', 'Number of threads that load a data directory at start.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
})

/**
 * Adds the broker options that topic configs declare. DescribeConfigs returns the resulting order: Kafka's
 * options are inserted alphabetically, and Millrace's come last.
 */
function withTopicDefaults<Table extends OptionTable>(table: Table): Table & TopicDefaultOptions {
  const entries = Object.entries(table)
  for (const [name, { brokerOption, brokerDoc, ...option }] of Object.entries<TopicOption>(topicOptions)) {
    if (brokerOption === undefined) continue
    const doc = brokerDoc ?? `Default for the topic config ${name}.`
    const next = option.isMillraceOnly ? -1 : entries.findIndex(([other]) => other > brokerOption)
    entries.splice(next === -1 ? entries.length : next, 0, [brokerOption, { ...option, doc }])
  }
  return Object.fromEntries(entries) as Table & TopicDefaultOptions
}
