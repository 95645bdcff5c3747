import { boolean, className, int, list, long, millraceOnly, string } from '../../base/options.ts'
import {
  ignored,
  NO_CLIENT_METRICS,
  NO_JVM,
  NO_METRIC_SAMPLING,
  NO_PURGATORY,
  NO_THREAD_POOLS,
  TOKEN_BUCKET_QUOTAS,
} from './ignored-option-reasons.ts'

/** The limit of `processes`. It keeps the default Kafka ports of a host below its default peer ports. */
export const PROCESSES_MAX = 64

function validateProcessCount(text: string): string | null {
  const isValid = text.trim() === 'auto' || (/^\s*[1-9]\d*\s*$/.test(text) && Number(text) <= PROCESSES_MAX)
  return isValid ? null : `Value must be auto, or a number from 1 to ${PROCESSES_MAX}`
}

/** The general broker options: identity, topic creation, response limits, metrics and quotas. */
export const generalOptions = {
  'auto.create.topics.enable': boolean(
    'true',
    'Creates a missing topic when a client requests its metadata and allows automatic creation.',
  ),
  'auto.leader.rebalance.enable': boolean(
    'true',
    'Periodically moves partition leadership back to preferred replicas that are in sync.',
  ),
  ...millraceOnly({
    'broker.host.id': string(
      null,
      'Identifies the machine of this broker, if other brokers share it. Automatic placement puts at most one replica of a partition, and one metadata voter, on a machine. `millrace start --processes` sets it. If not set, the broker counts as a machine of its own.',
      { scope: 'broker' },
    ),
    processes: string(
      '1',
      `Number of broker processes that \`millrace start\` runs on this host, from 1 to ${PROCESSES_MAX}. The value auto runs one per core, but at most one per GiB of memory. The processes share the configured addresses and the data directory.`,
      { check: validateProcessCount, scope: 'broker' },
    ),
  }),
  'broker.id': int('-1', 'An older name for node.id.', { scope: 'broker' }),
  'broker.rack': string(null, 'The rack of this broker, reported to clients.', { scope: 'broker' }),
  'default.replication.factor': int(
    '3',
    'Replication factor of topics created without one, capped at the number of hosts (see broker.host.id). Such topics gain replicas when hosts join. If this option is not set, DescribeConfigs returns the capped value.',
    { kafkaDifference: "Kafka's default is 1, and Kafka never adds replicas automatically" },
  ),
  'delete.topic.enable': boolean('true', 'Lets clients delete topics.'),
  'fetch.max.bytes': int(
    '57671680',
    'Maximum size of a fetch response, in bytes. A single larger batch is still returned.',
    { min: 1024 },
  ),
  'max.incremental.fetch.session.cache.slots': int('1000', 'Maximum number of incremental fetch sessions.', {
    min: 0,
  }),
  'max.request.partition.size.limit': int(
    '2000',
    'Maximum number of partitions in one DescribeTopicPartitions response.',
    { min: 1 },
  ),
  'node.id': int('1', 'The ID of this broker, unique in its cluster.', {
    min: 0,
    kafkaDifference: 'Kafka has no default',
    scope: 'broker',
  }),
  'num.partitions': int('1', 'Number of partitions of topics created without a partition count.', { min: 1 }),
  'process.roles': list('broker,controller', 'Roles of this process: broker, controller or both.', {
    oneOf: ['broker', 'controller'],
    kafkaDifference: 'Kafka has no default',
    ignoredReason: 'every broker can take part in the metadata quorum',
  }),
  'producer.id.expiration.ms': int(
    '86400000',
    'Idle time after which the state of an idempotent producer is dropped, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'telemetry.max.bytes': int('1048576', 'Maximum size of a push of client metrics, in bytes.', {
    min: 1,
    ignoredReason: NO_CLIENT_METRICS,
  }),
  'background.threads': int('10', 'Number of threads for background work.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  ...ignored(NO_PURGATORY, {
    'delete.records.purgatory.purge.interval.requests': int(
      '1',
      'Number of completed DeleteRecords requests between purges of the purgatory.',
    ),
    'fetch.purgatory.purge.interval.requests': int(
      '1000',
      'Number of completed fetch requests between purges of the purgatory.',
    ),
    'producer.purgatory.purge.interval.requests': int(
      '1000',
      'Number of completed produce requests between purges of the purgatory.',
    ),
    'share.fetch.purgatory.purge.interval.requests': int(
      '1000',
      'Number of completed share fetch requests between purges of the purgatory.',
    ),
  }),
  ...ignored(NO_JVM, {
    'alter.config.policy.class.name': className(null, 'Java class that validates configuration changes.'),
    'create.topic.policy.class.name': className(null, 'Java class that validates topic creation requests.'),
    'config.providers': list('', 'Names of the providers that resolve placeholders in this configuration.', {
      dynamic: true,
    }),
    'kafka.metrics.polling.interval.secs': int(
      '10',
      'Polling interval of the metrics reporters, in seconds.',
      { min: 1 },
    ),
    'kafka.metrics.reporters': list('', "Java classes that report the broker's Yammer metrics."),
    'metric.reporters': list(
      'org.apache.kafka.common.metrics.JmxReporter',
      "Classes that report the broker's metrics.",
      { dynamic: true },
    ),
  }),
  ...ignored(NO_METRIC_SAMPLING, {
    'metrics.num.samples': int('2', 'Number of samples used to compute a metric.', { min: 1 }),
    'metrics.recording.level': string('INFO', 'Which metrics are recorded: INFO, DEBUG or TRACE.'),
    'metrics.sample.window.ms': long('30000', 'Duration of each metric sample, in milliseconds.', { min: 1 }),
  }),
  'quota.scope': string(
    'broker',
    'Whether the producer_byte_rate and consumer_byte_rate quotas apply per broker or across the whole cluster.',
    { oneOf: ['broker', 'cluster'], dynamic: true, isMillraceOnly: true },
  ),
  'quota.window.num': int(
    '11',
    'Number of windows of unused quota that a client can accumulate and spend in one burst.',
    { min: 1, kafkaDifference: TOKEN_BUCKET_QUOTAS },
  ),
  'quota.window.size.seconds': int(
    '1',
    'Duration of one client quota window, in seconds. It is also the longest single throttle for fetch and request quotas.',
    { min: 1, kafkaDifference: TOKEN_BUCKET_QUOTAS },
  ),
  'client.quota.callback.class': className(null, 'Java class that sets client quotas.', {
    ignoredReason: NO_JVM,
  }),
  'max.broker.partitions': int(
    '50000',
    'Maximum total number of partitions. Requests to create topics or partitions beyond it are rejected.',
    { min: 1, isMillraceOnly: true },
  ),
}
