import type { OptionDefinition, OptionDetails, OptionType, OptionValue } from '../../base/options.ts'
import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import { USES_DURABILITY } from './ignored-option-reasons.ts'
import { validateGzipLevel, validateThrottledReplicas } from './validators.ts'

/** The optional attributes of a topic config. */
interface TopicOptionDetails<Field, BrokerName, Choice extends string> extends OptionDetails {
  readonly oneOf?: readonly Choice[]
  /** Adds a field of this name to `TopicConfig`, with the parsed value. */
  readonly field?: Field
  /** Adds a broker option of this name that provides the default. It has the same type and bounds. */
  readonly brokerOption?: BrokerName
  /** Replaces the generated description of `brokerOption`. */
  readonly brokerDoc?: string
  /**
   * Use instead of `brokerOption` if several broker options provide the default. Maps their names, by
   * precedence, to the factor that converts their unit. They are declared in log-options.ts.
   */
  readonly brokerSynonyms?: Readonly<Record<string, number>>
}

/** The definition of one topic config. */
export type TopicOption = OptionDefinition & TopicOptionDetails<string, string, string>

function topicOptionFactory<const Type extends OptionType>(type: Type) {
  return <Field extends string = never, BrokerName extends string = never, Choice extends string = string>(
    defaultValue: string,
    doc: string,
    details: TopicOptionDetails<Field, BrokerName, Choice>,
  ) => ({ type, default: defaultValue, doc, dynamic: true, ...details })
}

const boolean = topicOptionFactory('boolean')
const int = topicOptionFactory('int')
const long = topicOptionFactory('long')
const double = topicOptionFactory('double')
const string = topicOptionFactory('string')
const list = topicOptionFactory('list')

const HOUR_MS = 3_600_000
const MINUTE_MS = 60_000

/** The topic configs of the built-in services. The type hides their names, which the core must not use. */
const serviceTopicOptions: object = Object.fromEntries(
  SOURCE_OPTIONS.map(({ name, definition }) => [
    name,
    { ...definition, dynamic: true, isMillraceOnly: true },
  ]),
)

/** The definitions of all topic configs, both Kafka's and Millrace's. */
export const topicOptions = {
  'cleanup.policy': list(
    'delete',
    'How old data is removed: delete removes segments by age or size, and compact keeps the latest record for each key. You can list both. An empty list keeps all data.',
    { oneOf: ['compact', 'delete'], brokerOption: 'log.cleanup.policy' },
  ),
  'compression.gzip.level': int(
    '-1',
    "gzip level of batches the broker compresses, -1 for gzip's own default.",
    { min: -1, max: 9, check: validateGzipLevel, brokerOption: 'compression.gzip.level' },
  ),
  'compression.lz4.level': int('9', 'lz4 level of batches the broker compresses.', {
    min: 1,
    max: 17,
    ignoredReason: 'the LZ4 encoder has only one compression level',
    brokerOption: 'compression.lz4.level',
  }),
  'compression.type': string(
    'producer',
    "Compression codec of stored batches. The value producer keeps the producer's codec.",
    {
      oneOf: ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'],
      brokerOption: 'compression.type',
    },
  ),
  'compression.zstd.level': int('3', 'zstd level of batches the broker compresses.', {
    min: -131072,
    max: 22,
    brokerOption: 'compression.zstd.level',
  }),
  'delete.retention.ms': long(
    '86400000',
    'Time that a compacted topic retains a tombstone after compacting it, in milliseconds.',
    { min: 0, brokerOption: 'log.cleaner.delete.retention.ms', field: 'deleteRetentionMs' },
  ),
  'file.delete.delay.ms': long(
    '60000',
    'Delay between removing a segment from the log and deleting its files, in milliseconds.',
    { min: 0, brokerOption: 'log.segment.delete.delay.ms', field: 'fileDeleteDelayMs' },
  ),
  'flush.messages': long('9223372036854775807', 'Number of records after which the log is flushed to disk.', {
    min: 1,
    ignoredReason: USES_DURABILITY,
    brokerOption: 'log.flush.interval.messages',
  }),
  'flush.ms': long('9223372036854775807', 'Time after which the log is flushed to disk, in milliseconds.', {
    min: 0,
    ignoredReason: USES_DURABILITY,
    brokerSynonyms: { 'log.flush.interval.ms': 1, 'log.flush.scheduler.interval.ms': 1 },
  }),
  'follower.replication.throttled.replicas': list(
    '',
    'Followers to which follower.replication.throttled.rate applies while they are out of sync, as a list of partition:broker, or * for all.',
    { check: validateThrottledReplicas, field: 'throttledFollowers' },
  ),
  'index.interval.bytes': int('4096', 'Bytes of records between two entries of the offset index.', {
    min: 0,
    brokerOption: 'log.index.interval.bytes',
    field: 'indexIntervalBytes',
  }),
  'leader.replication.throttled.replicas': list(
    '',
    'Leaders to which leader.replication.throttled.rate applies, as a list of partition:broker, or * for all.',
    { check: validateThrottledReplicas, field: 'throttledLeaders' },
  ),
  'local.retention.bytes': long(
    '-2',
    'Size of a tiered partition on local disk above which archived segments are deleted there, in bytes. -2 means retention.bytes.',
    { min: -2, brokerOption: 'log.local.retention.bytes' },
  ),
  'local.retention.ms': long(
    '-2',
    'Age after which an archived segment of a tiered topic is deleted from local disk, in milliseconds. -2 means retention.ms.',
    { min: -2, brokerOption: 'log.local.retention.ms' },
  ),
  'max.compaction.lag.ms': long(
    '9223372036854775807',
    'Maximum time a record may wait for compaction, in milliseconds.',
    { min: 1, brokerOption: 'log.cleaner.max.compaction.lag.ms', field: 'maxCompactionLagMs' },
  ),
  'max.message.bytes': int('1048588', 'Maximum size of a record batch after compression, in bytes.', {
    min: 0,
    brokerOption: 'message.max.bytes',
    field: 'messageBytesMax',
  }),
  'message.timestamp.after.max.ms': long(
    '3600000',
    "Maximum time that a record's timestamp may be ahead of the broker's clock, in milliseconds. Applies only to CreateTime.",
    { min: 0, brokerOption: 'log.message.timestamp.after.max.ms', field: 'messageTimestampAfterMaxMs' },
  ),
  'message.timestamp.before.max.ms': long(
    '9223372036854775807',
    "Maximum time that a record's timestamp may be behind the broker's clock, in milliseconds. Applies only to CreateTime.",
    { min: 0, brokerOption: 'log.message.timestamp.before.max.ms', field: 'messageTimestampBeforeMaxMs' },
  ),
  'message.timestamp.type': string(
    'CreateTime',
    "The source of record timestamps: the producer's clock (CreateTime) or the broker's clock (LogAppendTime).",
    {
      oneOf: ['CreateTime', 'LogAppendTime'],
      brokerOption: 'log.message.timestamp.type',
      field: 'messageTimestampType',
    },
  ),
  'min.cleanable.dirty.ratio': double(
    '0.5',
    'Fraction of a compacted log that must be uncompacted before compaction runs again.',
    { min: 0, max: 1, brokerOption: 'log.cleaner.min.cleanable.ratio', field: 'minCleanableDirtyRatio' },
  ),
  'min.compaction.lag.ms': long('0', 'Minimum time a record stays uncompacted, in milliseconds.', {
    min: 0,
    brokerOption: 'log.cleaner.min.compaction.lag.ms',
    field: 'minCompactionLagMs',
  }),
  'min.insync.replicas': int(
    '1',
    'Minimum number of in-sync replicas required to accept a write with acks=all. Capped at the number of replicas of the partition.',
    { min: 1, brokerOption: 'min.insync.replicas', field: 'minInsyncReplicas' },
  ),
  preallocate: boolean('false', 'Preallocates the file of each new segment.', {
    brokerOption: 'log.preallocate',
    field: 'shouldPreallocate',
  }),
  'remote.log.copy.disable': boolean(
    'false',
    'Stops the uploads of a tiered topic. Its archived records stay readable until they expire.',
    { field: 'isArchiveReadOnly' },
  ),
  'remote.log.delete.on.disable': boolean(
    'false',
    'Allows setting remote.storage.enable to false, which deletes the records that are only in the archive.',
    {},
  ),
  'remote.storage.enable': boolean(
    'false',
    'Turns on tiered storage: closed segments are copied to the archive at remote.storage.url.',
    {},
  ),
  'retention.bytes': long(
    '-1',
    'Maximum size of a partition before its oldest segments are deleted, in bytes. -1 means no limit.',
    { brokerOption: 'log.retention.bytes', field: 'retentionBytes' },
  ),
  'retention.ms': long(
    '604800000',
    'Age after which a segment is deleted, in milliseconds. -1 means no limit. A dead-letter topic keeps its pending records unless you set this config on the topic.',
    {
      min: -1,
      brokerSynonyms: {
        'log.retention.ms': 1,
        'log.retention.minutes': MINUTE_MS,
        'log.retention.hours': HOUR_MS,
      },
      field: 'retentionMs',
    },
  ),
  'segment.bytes': int(
    '1073741824',
    'Maximum size of one segment file, in bytes. A tiered topic has a default of 128 MiB.',
    {
      min: 1048576,
      brokerOption: 'log.segment.bytes',
      field: 'segmentBytesMax',
    },
  ),
  'segment.index.bytes': int('10485760', 'Maximum size of one index file, in bytes.', {
    min: 4,
    brokerOption: 'log.index.size.max.bytes',
    field: 'segmentIndexBytesMax',
  }),
  'segment.jitter.ms': long(
    '0',
    'Maximum random jitter subtracted from segment.ms, in milliseconds, so that segments do not all roll at once.',
    {
      min: 0,
      brokerSynonyms: { 'log.roll.jitter.ms': 1, 'log.roll.jitter.hours': HOUR_MS },
      field: 'segmentJitterMs',
    },
  ),
  'segment.ms': long(
    '604800000',
    'Age at which the active segment is rolled even when it is not full, in milliseconds. A broker with many partitions rolls up to a tenth earlier, to spread the work.',
    { min: 1, brokerSynonyms: { 'log.roll.ms': 1, 'log.roll.hours': HOUR_MS }, field: 'segmentMs' },
  ),
  'unclean.leader.election.enable': boolean(
    'false',
    'Allows an out-of-sync replica to become leader as a last resort, which can lose data.',
    {
      ignoredReason: 'Raft elects only a replica that has every committed record',
      brokerOption: 'unclean.leader.election.enable',
    },
  ),
  ...serviceTopicOptions,
  'allow.ignored.headers': boolean(
    'false',
    'Accepts records with a deliver-at or deliver-after header although the topic has no delayed.target. Consumers see them immediately.',
    {
      isMillraceOnly: true,
      brokerOption: 'allow.ignored.headers',
      brokerDoc:
        'Default for the topic config allow.ignored.headers: whether topics without delayed.target accept delay headers.',
      field: 'allowsIgnoredHeaders',
    },
  ),
  'errors.deadletterqueue.group.enable': boolean(
    'false',
    'Lets share groups use this topic as their dead-letter topic.',
    {},
  ),
  'fence.enable': boolean(
    'false',
    'Rejects records whose fence.lock and fence.token headers carry a stale fencing token for a distributed lock.',
    { isMillraceOnly: true },
  ),
  'fence.required': boolean(
    'false',
    'Rejects records that carry a stale fencing token for a distributed lock, like fence.enable, and also records without the fence.lock and fence.token headers. Built-in services cannot write to such a topic.',
    { isMillraceOnly: true, field: 'requiresFence' },
  ),
  durability: string(
    'fsync',
    "When a write is acknowledged: after it is synced to disk (fsync), or once it is in the operating system's page cache (cached).",
    {
      oneOf: ['fsync', 'cached'],
      isMillraceOnly: true,
      brokerOption: 'durability',
      brokerDoc:
        'Default for the topic config durability: whether a write is acknowledged after fsync or once it is in the page cache.',
      field: 'durability',
    },
  ),
}

type Declared = (typeof topicOptions)[keyof typeof topicOptions]

/** The fields of `TopicConfig` that hold the parsed value of one topic config. */
export type TopicOptionFields = {
  readonly [Option in Declared as NonNullable<Option['field']>]: Option['type'] extends 'string'
    ? NonNullable<Option['oneOf']>[number]
    : OptionValue<Option>
}

/** The broker options that topic configs declare with `brokerOption`. */
export type TopicDefaultOptions = {
  readonly [Option in Declared as NonNullable<Option['brokerOption']>]: OptionDefinition<
    Option['type'],
    string
  >
}
