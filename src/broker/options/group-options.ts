import { boolean, int, string } from '../../base/options.ts'
import { validateOffsetReset } from './validators.ts'

export type GroupOptionName = keyof typeof groupOptions

/** The per-group configs of consumer, share and streams groups. `GroupSettings` has their effective values. */
export const groupOptions = {
  'consumer.assignment.interval.ms': int(
    '1000',
    'Minimum time between assignments of a consumer group, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'consumer.heartbeat.interval.ms': int(
    '5000',
    'Heartbeat interval for members of a consumer group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'consumer.session.timeout.ms': int(
    '45000',
    'Time without a heartbeat after which a member is removed from a consumer group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'errors.deadletterqueue.copy.record.enable': boolean(
    'false',
    "Copies a record's key and value to its dead letter. Otherwise, the dead letter has only headers that identify the record.",
    { dynamic: true },
  ),
  'errors.deadletterqueue.topic.name': string(
    '',
    'Dead-letter topic for the records that a share group rejects or that reach the delivery limit. Empty means none. The topic needs errors.deadletterqueue.group.enable=true.',
    { dynamic: true },
  ),
  'share.assignment.interval.ms': int(
    '1000',
    'Minimum time between assignments of a share group, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'share.auto.offset.reset': string(
    'latest',
    'Where a share group without offsets starts: latest, earliest or by_duration:PnDTnHnMn.nS.',
    { check: validateOffsetReset, dynamic: true },
  ),
  'share.delivery.count.limit': int(
    '5',
    'Maximum number of delivery attempts for a record in a share group.',
    { min: 2, dynamic: true },
  ),
  'share.heartbeat.interval.ms': int(
    '5000',
    'Heartbeat interval for members of a share group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'share.isolation.level': string(
    'read_uncommitted',
    'Whether a share group sees records of open and aborted transactions.',
    { oneOf: ['read_committed', 'read_uncommitted'], dynamic: true },
  ),
  'share.partition.max.record.locks': int(
    '2000',
    'Maximum number of record locks that a share group may hold per partition.',
    { min: 100, dynamic: true },
  ),
  'share.record.lock.duration.ms': int(
    '30000',
    'Duration of the acquisition lock on a record in a share group, in milliseconds.',
    { min: 1000, dynamic: true },
  ),
  'share.redelivery.backoff.max.ms': int(
    '60000',
    'Delay at which share.redelivery.backoff.ms stops doubling, in milliseconds.',
    { min: 0, max: 3_600_000, dynamic: true, isMillraceOnly: true },
  ),
  'share.redelivery.backoff.ms': int(
    '0',
    'Delay before a share group delivers a failed record for the second time, in milliseconds. It doubles with each further delivery. 0 means no delay.',
    { min: 0, max: 3_600_000, dynamic: true, isMillraceOnly: true },
  ),
  'share.renew.acknowledge.enable': boolean(
    'true',
    'Lets members of a share group renew the acquisition lock on a record.',
    { dynamic: true },
  ),
  'share.session.timeout.ms': int(
    '45000',
    'Time without a heartbeat after which a member is removed from a share group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'streams.assignment.interval.ms': int(
    '1000',
    'Minimum time between assignments of a streams group, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'streams.heartbeat.interval.ms': int(
    '5000',
    'Heartbeat interval for members of a streams group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'streams.initial.rebalance.delay.ms': int(
    '3000',
    'Time that an empty streams group waits for more members before its first assignment, in milliseconds.',
    { min: 0, dynamic: true },
  ),
  'streams.num.standby.replicas': int('0', 'Number of standby replicas for each task of a streams group.', {
    min: 0,
    dynamic: true,
  }),
  'streams.session.timeout.ms': int(
    '45000',
    'Time without a heartbeat after which a member is removed from a streams group, in milliseconds.',
    { min: 1, dynamic: true },
  ),
}
