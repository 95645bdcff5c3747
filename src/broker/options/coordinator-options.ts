import { boolean, int, list, long, type OptionDetails, short, string } from '../../base/options.ts'
import { deadLetterOptions } from './dead-letter-options.ts'
import type { GroupOptionName } from './group-options.ts'
import { COALESCED_WRITES, FIXED_LOAD_BUFFER, ignored, NO_THREAD_POOLS } from './ignored-option-reasons.ts'

/** Returns a function that defines a broker option with the given relation to a group config. */
function groupConfigOption(relation: string) {
  return (config: GroupOptionName, defaultValue: string, details?: OptionDetails) =>
    int(defaultValue, `${relation} the group config ${config}.`, details)
}

const defaultOf = groupConfigOption('Default for')
const upperBound = groupConfigOption('Upper bound of')
const lowerBound = groupConfigOption('Lower bound of')

/** The broker options for groups, committed offsets and transactions. */
export const coordinatorOptions = {
  ...deadLetterOptions,
  'group.consumer.assignment.interval.ms': defaultOf('consumer.assignment.interval.ms', '1000', {
    min: 0,
    dynamic: true,
  }),
  'group.consumer.assignors': list(
    'uniform,range',
    'Server-side assignors for consumer groups. The first is the default.',
    {
      oneOf: ['uniform', 'range'],
      check: (text) => (text.trim() === '' ? 'Value must name at least one assignor' : null),
    },
  ),
  'group.consumer.heartbeat.interval.ms': defaultOf('consumer.heartbeat.interval.ms', '5000', { min: 1 }),
  'group.consumer.max.assignment.interval.ms': upperBound('consumer.assignment.interval.ms', '15000', {
    min: 0,
  }),
  'group.consumer.max.heartbeat.interval.ms': upperBound('consumer.heartbeat.interval.ms', '15000', {
    min: 1,
  }),
  'group.consumer.max.session.timeout.ms': upperBound('consumer.session.timeout.ms', '60000', { min: 1 }),
  'group.consumer.max.size': int('2147483647', 'Maximum number of members in a consumer group.', {
    min: 1,
  }),
  'group.consumer.migration.policy': string(
    'bidirectional',
    'The directions in which a group may migrate between the classic and consumer protocols.',
    { oneOf: ['DISABLED', 'DOWNGRADE', 'UPGRADE', 'BIDIRECTIONAL'], ignoreCase: true },
  ),
  'group.consumer.min.assignment.interval.ms': lowerBound('consumer.assignment.interval.ms', '0', {
    min: 0,
  }),
  'group.consumer.min.heartbeat.interval.ms': lowerBound('consumer.heartbeat.interval.ms', '5000', {
    min: 1,
  }),
  'group.consumer.min.session.timeout.ms': lowerBound('consumer.session.timeout.ms', '45000', { min: 1 }),
  'group.consumer.session.timeout.ms': defaultOf('consumer.session.timeout.ms', '45000', { min: 1 }),
  'group.coordinator.append.linger.ms': int(
    '-1',
    'Time that the group coordinator waits to batch writes, in milliseconds. -1 means adaptive.',
    { min: -1, ignoredReason: COALESCED_WRITES },
  ),
  'group.coordinator.background.threads': int('2', 'Background threads of the group coordinator.', {
    min: 1,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'group.coordinator.cached.buffer.max.bytes': int(
    '1048588',
    'Maximum size of a write buffer that the group coordinator keeps for reuse, in bytes.',
    { min: 524288, dynamic: true, ignoredReason: COALESCED_WRITES },
  ),
  'group.coordinator.rebalance.protocols': list(
    'classic,consumer,streams',
    'The enabled group rebalance protocols. Classic and share groups are always enabled.',
    { oneOf: ['consumer', 'classic', 'share', 'streams'] },
  ),
  'group.coordinator.threads': int('4', 'Number of threads of the group coordinator.', {
    min: 1,
    ignoredReason: NO_THREAD_POOLS,
  }),
  'group.initial.rebalance.delay.ms': int(
    '3000',
    'Time that an empty group waits for more members before its first rebalance, in milliseconds.',
    { kafkaDifference: 'when unset, the initial rebalance delay adapts to how quickly members join' },
  ),
  'group.coordinator.memory.max.bytes': long(
    '536870912',
    'Memory limit for all consumer groups (members, pending member IDs and committed offsets), in bytes. All offsets may use 3/4 of it. One group may use 1/16 for members and 1/8 for offsets.',
    { min: 1048576, isMillraceOnly: true },
  ),
  'group.share.memory.max.bytes': long(
    '134217728',
    'Memory limit for share sessions and for the in-flight records of the partitions that this broker leads, in bytes. New sessions and share-partitions are rejected at 75% of it.',
    { min: 1048576, isMillraceOnly: true },
  ),
  'group.share.state.memory.max.bytes': long(
    '134217728',
    'Memory limit for the durable state and the unsent dead letters of all share groups in the cluster, in bytes. Use the same value on every broker. service.memory.per.user.percent limits the part of one user.',
    { min: 1048576, isMillraceOnly: true, dynamic: true },
  ),
  'group.max.session.timeout.ms': int(
    '1800000',
    'Maximum session timeout that a group member may request, in milliseconds.',
  ),
  'group.max.size': int('2147483647', 'Maximum number of members in a classic consumer group.', { min: 1 }),
  'group.min.session.timeout.ms': int(
    '6000',
    'Minimum session timeout that a group member may request, in milliseconds.',
  ),
  'group.share.assignment.interval.ms': defaultOf('share.assignment.interval.ms', '1000', {
    min: 0,
    dynamic: true,
  }),
  'group.share.assignors': list('simple', 'Server-side assignors of share groups.', {
    ignoredReason: 'share groups always use the simple assignor',
  }),
  'group.share.delivery.count.limit': defaultOf('share.delivery.count.limit', '5', { min: 2, max: 10 }),
  'group.share.heartbeat.interval.ms': defaultOf('share.heartbeat.interval.ms', '5000', { min: 1 }),
  'group.share.max.assignment.interval.ms': upperBound('share.assignment.interval.ms', '15000', { min: 0 }),
  'group.share.max.delivery.count.limit': upperBound('share.delivery.count.limit', '10', {
    min: 5,
    max: 25,
  }),
  'group.share.max.heartbeat.interval.ms': upperBound('share.heartbeat.interval.ms', '15000', { min: 1 }),
  'group.share.max.partition.max.record.locks': upperBound('share.partition.max.record.locks', '4000', {
    min: 2000,
    max: 10000,
  }),
  'group.share.max.record.lock.duration.ms': upperBound('share.record.lock.duration.ms', '60000', {
    min: 30000,
    max: 3600000,
  }),
  'group.share.max.session.timeout.ms': upperBound('share.session.timeout.ms', '60000', { min: 1 }),
  'group.share.max.share.sessions': int('2000', 'Maximum number of share sessions.', { min: 1 }),
  'group.share.max.size': int('200', 'Maximum number of members in a share group.', { min: 1, max: 1000 }),
  'group.share.min.assignment.interval.ms': lowerBound('share.assignment.interval.ms', '0', { min: 0 }),
  'group.share.min.delivery.count.limit': lowerBound('share.delivery.count.limit', '2', { min: 2, max: 5 }),
  'group.share.min.heartbeat.interval.ms': lowerBound('share.heartbeat.interval.ms', '5000', { min: 1 }),
  'group.share.min.partition.max.record.locks': lowerBound('share.partition.max.record.locks', '100', {
    min: 100,
    max: 2000,
  }),
  'group.share.min.record.lock.duration.ms': lowerBound('share.record.lock.duration.ms', '15000', {
    min: 1000,
    max: 30000,
  }),
  'group.share.min.session.timeout.ms': lowerBound('share.session.timeout.ms', '45000', { min: 1 }),
  'group.share.partition.max.record.locks': defaultOf('share.partition.max.record.locks', '2000', {
    min: 100,
    max: 10000,
  }),
  'group.share.record.lock.duration.ms': defaultOf('share.record.lock.duration.ms', '30000', {
    min: 1000,
    max: 3600000,
  }),
  'group.share.session.timeout.ms': defaultOf('share.session.timeout.ms', '45000', { min: 1 }),
  'group.streams.assignment.interval.ms': defaultOf('streams.assignment.interval.ms', '1000', {
    min: 0,
    dynamic: true,
  }),
  'group.streams.heartbeat.interval.ms': defaultOf('streams.heartbeat.interval.ms', '5000', { min: 1 }),
  'group.streams.initial.rebalance.delay.ms': defaultOf('streams.initial.rebalance.delay.ms', '3000', {
    min: 0,
  }),
  'group.streams.max.assignment.interval.ms': upperBound('streams.assignment.interval.ms', '15000', {
    min: 0,
  }),
  'group.streams.max.heartbeat.interval.ms': upperBound('streams.heartbeat.interval.ms', '15000', {
    min: 1,
  }),
  'group.streams.max.session.timeout.ms': upperBound('streams.session.timeout.ms', '60000', { min: 1 }),
  'group.streams.max.size': int('2147483647', 'Maximum number of members in a streams group.', { min: 1 }),
  'group.streams.max.standby.replicas': upperBound('streams.num.standby.replicas', '2', { min: 0 }),
  'group.streams.min.assignment.interval.ms': lowerBound('streams.assignment.interval.ms', '0', { min: 0 }),
  'group.streams.min.heartbeat.interval.ms': lowerBound('streams.heartbeat.interval.ms', '5000', {
    min: 1,
  }),
  'group.streams.min.session.timeout.ms': lowerBound('streams.session.timeout.ms', '45000', { min: 1 }),
  'group.streams.num.standby.replicas': defaultOf('streams.num.standby.replicas', '0', { min: 0 }),
  'group.streams.session.timeout.ms': defaultOf('streams.session.timeout.ms', '45000', { min: 1 }),
  'offset.metadata.max.bytes': int(
    '4096',
    'Maximum size of the metadata string in an offset commit, in bytes.',
  ),
  'offsets.commit.timeout.ms': int(
    '5000',
    'An offset commit fails if it is not durable within this many milliseconds.',
    { min: 1 },
  ),
  'offsets.load.buffer.size': int('5242880', 'Bytes read at a time when the offsets topic is loaded.', {
    min: 1,
    ignoredReason: FIXED_LOAD_BUFFER,
  }),
  'offsets.retention.check.interval.ms': long(
    '600000',
    'Interval between checks for expired consumer offsets, in milliseconds.',
    {
      min: 1,
    },
  ),
  'offsets.retention.minutes': int(
    '10080',
    "Time that committed offsets are retained after a group's last member leaves or its last commit, in minutes.",
    { min: 1 },
  ),
  'offsets.topic.compression.codec': int(
    '0',
    'Compression codec ID for the offsets topic. 0 means no compression.',
    {
      ignoredReason: 'internal topics are not compressed',
    },
  ),
  'offsets.topic.num.partitions': int(
    '50',
    'Number of partitions of the offsets topic. It cannot change after the topic is created.',
    {
      min: 1,
    },
  ),
  'offsets.topic.replication.factor': short(
    '3',
    'Replication factor of the offsets topic, capped at the number of hosts.',
    {
      min: 1,
      kafkaDifference:
        'Kafka does not create the topic until there are enough brokers for the replication factor',
    },
  ),
  'offsets.topic.segment.bytes': int('104857600', 'Segment size of the offsets topic, in bytes.', { min: 1 }),
  'add.partitions.to.txn.retry.backoff.max.ms': int(
    '100',
    "Maximum time that a request waits for the producer's previous transaction to complete, in milliseconds. After that, the client must retry.",
    { min: 0, kafkaDifference: 'in Kafka, this is the maximum backoff between internal retries' },
  ),
  'add.partitions.to.txn.retry.backoff.ms': int(
    '20',
    'Initial backoff before the broker retries adding a partition to a transaction, in milliseconds.',
    { min: 1, ignoredReason: 'the request waits for the previous transaction instead of retrying' },
  ),
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': int(
    '10000',
    'Interval between checks for timed-out transactions, in milliseconds.',
    { min: 1 },
  ),
  'transaction.coordinator.memory.max.bytes': long(
    '134217728',
    'Memory limit for all transactional IDs and the partitions of their open transactions, in bytes. At the limit, new IDs and partitions are rejected until other transactions end or expire.',
    { min: 1048576, isMillraceOnly: true },
  ),
  'transaction.max.timeout.ms': int(
    '900000',
    'Maximum transaction timeout that a producer may request, in milliseconds.',
    {
      min: 1,
    },
  ),
  'transaction.partition.verification.enable': boolean(
    'true',
    'Verifies that a partition was added to the transaction before accepting transactional records for it.',
    { dynamic: true },
  ),
  'transaction.remove.expired.transaction.cleanup.interval.ms': int(
    '3600000',
    'Interval between checks for expired transactional IDs, in milliseconds.',
    { min: 1 },
  ),
  'transaction.state.log.load.buffer.size': int(
    '5242880',
    'Bytes read at a time when the transaction topic is loaded.',
    { min: 1, ignoredReason: FIXED_LOAD_BUFFER },
  ),
  'transaction.state.log.min.isr': int('2', 'min.insync.replicas of the transaction topic.', {
    min: 1,
  }),
  'transaction.state.log.num.partitions': int('50', 'Number of partitions of the transaction topic.', {
    min: 1,
  }),
  'transaction.state.log.replication.factor': short(
    '3',
    'Replication factor of the transaction topic, capped at the number of hosts.',
    {
      min: 1,
      kafkaDifference:
        'Kafka does not create the topic until there are enough brokers for the replication factor',
    },
  ),
  'transaction.state.log.segment.bytes': int(
    '104857600',
    'Segment size of the transaction topic, in bytes.',
    {
      min: 1,
    },
  ),
  'transaction.two.phase.commit.enable': boolean(
    'false',
    'Lets producers take part in an externally coordinated two-phase commit (KIP-939).',
    { ignoredReason: 'two-phase commit (InitProducerId version 6) is not supported' },
  ),
  'transactional.id.expiration.ms': int(
    '604800000',
    'Idle time after which a transactional ID expires, in milliseconds.',
    { min: 1 },
  ),
  ...ignored("Millrace stores share state in its own format, without Kafka's share coordinator", {
    'share.coordinator.append.linger.ms': int(
      '-1',
      'Time that the share coordinator waits to batch writes, in milliseconds. -1 means adaptive.',
      { min: -1 },
    ),
    'share.coordinator.cached.buffer.max.bytes': int(
      '1048588',
      'Maximum size of a write buffer that the share coordinator keeps for reuse, in bytes.',
      { min: 524288, dynamic: true },
    ),
    'share.coordinator.load.buffer.size': int(
      '5242880',
      'Bytes read at a time when the share state topic is loaded.',
      { min: 1 },
    ),
    'share.coordinator.snapshot.update.records.per.snapshot': int(
      '500',
      "Updates between two snapshots of a share partition's state.",
      { min: 0, max: 500 },
    ),
    'share.coordinator.state.topic.compression.codec': int(
      '0',
      'Compression codec ID for the share state topic. 0 means no compression.',
    ),
    'share.coordinator.state.topic.min.isr': short('2', 'min.insync.replicas of the share state topic.', {
      min: 1,
    }),
    'share.coordinator.state.topic.num.partitions': int(
      '50',
      'Number of partitions of the share state topic.',
      { min: 1 },
    ),
    'share.coordinator.state.topic.replication.factor': short(
      '3',
      'Replication factor of the share state topic.',
      { min: 1 },
    ),
    'share.coordinator.state.topic.segment.bytes': int(
      '104857600',
      'Segment size of the share state topic, in bytes.',
      { min: 1 },
    ),
    'share.coordinator.threads': int('1', 'Number of threads of the share coordinator.', { min: 1 }),
    'share.coordinator.write.timeout.ms': int(
      '5000',
      'Time after which a write of the share coordinator fails, in milliseconds.',
      { min: 1 },
    ),
  }),
}
