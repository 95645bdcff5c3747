import { boolean, int, list, long, string } from '../../base/options.ts'
import {
  BUILT_IN_TIERED_STORAGE,
  ignored,
  MANAGED_INTERNALLY,
  NO_KRAFT,
  NO_THREAD_POOLS,
  PUSH_REPLICATION,
  SHARED_CHECKPOINT,
  SINGLE_DATA_DIR,
  TOKEN_BUCKET_QUOTAS,
} from './ignored-option-reasons.ts'

/** The value of replica.selector.class with which consumers read from a replica in their rack. */
export const RACK_AWARE_SELECTOR = 'org.apache.kafka.common.replica.RackAwareReplicaSelector'

/** Kafka's broker options for the controller, the metadata log and replica fetching. */
export const clusterOptions = {
  'alter.log.dirs.replication.quota.window.num': int(
    '11',
    'Number of samples kept for the quota on moves between data directories.',
    { min: 1, ignoredReason: SINGLE_DATA_DIR },
  ),
  'alter.log.dirs.replication.quota.window.size.seconds': int(
    '1',
    'Duration of each sample for the quota on moves between data directories, in seconds.',
    { min: 1, ignoredReason: SINGLE_DATA_DIR },
  ),
  'broker.heartbeat.interval.ms': int(
    '2000',
    'Interval between broker heartbeats to the controller, in milliseconds.',
    { ignoredReason: NO_KRAFT },
  ),
  'broker.session.timeout.ms': int(
    '9000',
    'Time without a heartbeat after which the controller fences a broker, in milliseconds.',
  ),
  'controlled.shutdown.enable': boolean(
    'true',
    'Transfers partition leadership to other brokers before shutdown.',
    {
      ignoredReason: MANAGED_INTERNALLY,
    },
  ),
  ...ignored(NO_KRAFT, {
    'controller.listener.names': list(null, 'Listeners of the controller.'),
    'controller.quorum.append.linger.ms': int(
      '25',
      'Time that the controller waits to batch writes, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.auto.join.enable': boolean(
      'false',
      'Lets a controller join the quorum automatically.',
    ),
    'controller.quorum.bootstrap.servers': list('', 'Addresses used to discover the controller quorum.'),
    'controller.quorum.election.backoff.max.ms': int(
      '1000',
      'Maximum backoff between controller elections, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.election.timeout.ms': int(
      '1000',
      'Time without an elected controller after which a new election starts, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.fetch.max.bytes': int(
      '1048576',
      'Maximum size of a metadata fetch response, in bytes.',
      { min: 1 },
    ),
    'controller.quorum.fetch.snapshot.max.bytes': int(
      '1048576',
      'Maximum size of a metadata snapshot chunk, in bytes.',
      { min: 1 },
    ),
    'controller.quorum.fetch.timeout.ms': int(
      '2000',
      'Time without a response from the active controller after which an election starts, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.request.timeout.ms': int(
      '2000',
      'Timeout for requests between controllers, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.retry.backoff.ms': int(
      '20',
      'Backoff before a request between controllers is retried, in milliseconds.',
      { min: 0 },
    ),
    'controller.quorum.voters': list('', 'The voters of the controller quorum, as a list of id@host:port.'),
  }),
  'controller.quota.window.num': int(
    '11',
    'Number of windows of unused controller mutation quota that a client can accumulate and spend in one burst.',
    { min: 1 },
  ),
  'controller.quota.window.size.seconds': int(
    '1',
    'Duration of one controller mutation quota window, in seconds.',
    { min: 1 },
  ),
  'controller.socket.timeout.ms': int(
    '30000',
    'Socket timeout of requests to the controller, in milliseconds.',
    {
      ignoredReason: NO_KRAFT,
    },
  ),
  'follower.fetch.last.tiered.offset.enable': boolean(
    'false',
    'Lets a new follower start at the last tiered offset.',
    { dynamic: true, ignoredReason: BUILT_IN_TIERED_STORAGE },
  ),
  'initial.broker.registration.timeout.ms': int(
    '60000',
    "Timeout for a broker's initial registration with the controller, in milliseconds.",
    { ignoredReason: NO_KRAFT },
  ),
  'leader.imbalance.check.interval.seconds': long(
    '300',
    'Interval between checks for partitions that are not led by their preferred replica, in seconds.',
    { min: 1 },
  ),
  'metadata.log.dir': string(null, 'Directory of the metadata log.', { ignoredReason: SINGLE_DATA_DIR }),
  ...ignored(NO_KRAFT, {
    'metadata.log.max.record.bytes.between.snapshots': long(
      '20971520',
      'Bytes of metadata records between two snapshots.',
      { min: 1 },
    ),
    'metadata.log.max.snapshot.interval.ms': long(
      '3600000',
      'Maximum time between metadata snapshots, in milliseconds.',
      { min: 0 },
    ),
    'metadata.log.segment.bytes': int('1073741824', 'Segment size of the metadata log, in bytes.', {
      min: 8388608,
    }),
    'metadata.log.segment.ms': long(
      '604800000',
      "Age at which the metadata log's segment is rolled, in milliseconds.",
    ),
    'metadata.max.idle.interval.ms': int(
      '500',
      'Interval at which the active controller writes no-op records, in milliseconds.',
      { min: 0 },
    ),
    'metadata.max.retention.bytes': long(
      '104857600',
      'Maximum retained size of the metadata log and its snapshots, in bytes.',
    ),
    'metadata.max.retention.ms': long(
      '604800000',
      'Retention time of the metadata log and its snapshots, in milliseconds.',
    ),
  }),
  'num.replica.alter.log.dirs.threads': int(
    null,
    'Number of threads that move replicas between data directories.',
    {
      ignoredReason: SINGLE_DATA_DIR,
    },
  ),
  'num.replica.fetchers': int('1', 'Number of threads that replicate from each source broker.', {
    min: 1,
    dynamic: true,
    ignoredReason: NO_THREAD_POOLS,
  }),
  ...ignored(PUSH_REPLICATION, {
    'replica.fetch.backoff.ms': int('1000', 'Backoff after a follower fetch fails, in milliseconds.', {
      min: 0,
    }),
    'replica.fetch.max.bytes': int('1048576', 'Maximum bytes that a follower fetches per partition.', {
      min: 0,
    }),
    'replica.fetch.min.bytes': int('1', 'Minimum bytes that a follower fetch waits for.'),
    'replica.fetch.response.max.bytes': int(
      '10485760',
      'Maximum size of a follower fetch response, in bytes.',
      { min: 0 },
    ),
    'replica.fetch.wait.max.ms': int('500', "Time a follower's fetch waits for records, in milliseconds."),
  }),
  'replica.high.watermark.checkpoint.interval.ms': long(
    '5000',
    'Interval between writes of the high watermark checkpoint, in milliseconds.',
    { ignoredReason: SHARED_CHECKPOINT },
  ),
  'replica.lag.time.max.ms': long(
    '30000',
    'A follower that has not caught up for this many milliseconds is removed from the in-sync replicas (ISR).',
  ),
  'replica.selector.class': string(
    null,
    'Selects the replica that consumers read from: one in their own rack (KIP-392), or the leader. When unset, consumers read from the leader.',
    { oneOf: [RACK_AWARE_SELECTOR, 'org.apache.kafka.common.replica.LeaderSelector'] },
  ),
  'replica.socket.receive.buffer.bytes': int('65536', "Receive buffer of a follower's socket, in bytes.", {
    ignoredReason: PUSH_REPLICATION,
  }),
  'replica.socket.timeout.ms': int('30000', "Socket timeout of a follower's fetch, in milliseconds.", {
    ignoredReason: PUSH_REPLICATION,
  }),
  'replication.quota.window.num': int('11', 'Number of samples kept for replication quotas.', {
    min: 1,
    ignoredReason: TOKEN_BUCKET_QUOTAS,
  }),
  'replication.quota.window.size.seconds': int(
    '1',
    'Duration of each sample for replication quotas, in seconds.',
    {
      min: 1,
      ignoredReason: TOKEN_BUCKET_QUOTAS,
    },
  ),
}
