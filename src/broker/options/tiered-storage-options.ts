import { boolean, int, long, millraceOnly, string } from '../../base/options.ts'
import { BUILT_IN_TIERED_STORAGE, ignored } from './ignored-option-reasons.ts'

/** Kafka's broker options for its tiered storage plugins. They are accepted for compatibility. */
const kafkaOptions = ignored(BUILT_IN_TIERED_STORAGE, {
  'remote.fetch.max.wait.ms': int('500', 'Time a fetch waits for the remote tier, in milliseconds.', {
    min: 1,
    dynamic: true,
  }),
  'remote.list.offsets.request.timeout.ms': long(
    '30000',
    'Timeout for an offset lookup on the remote tier, in milliseconds.',
    { min: 1, dynamic: true },
  ),
  'remote.log.index.file.cache.total.size.bytes': long(
    '1073741824',
    'Bytes of index files of the remote tier kept locally.',
    { min: 1, dynamic: true },
  ),
  'remote.log.manager.copier.thread.pool.size': int(
    '10',
    'Number of threads that copy segments to the remote tier.',
    { min: 1, dynamic: true },
  ),
  'remote.log.manager.copy.max.bytes.per.second': long(
    '9223372036854775807',
    'Maximum rate of copying to the remote tier, in bytes per second.',
    { min: 1, dynamic: true },
  ),
  'remote.log.manager.copy.quota.window.num': int('11', 'Number of samples kept for the remote copy quota.', {
    min: 1,
  }),
  'remote.log.manager.copy.quota.window.size.seconds': int(
    '1',
    'Duration of each sample for the remote copy quota, in seconds.',
    { min: 1 },
  ),
  'remote.log.manager.expiration.thread.pool.size': int(
    '10',
    'Number of threads that delete expired segments of the remote tier.',
    { min: 1, dynamic: true },
  ),
  'remote.log.manager.fetch.quota.window.num': int(
    '11',
    'Number of samples kept for the remote fetch quota.',
    { min: 1 },
  ),
  'remote.log.manager.fetch.quota.window.size.seconds': int(
    '1',
    'Duration of each sample for the remote fetch quota, in seconds.',
    { min: 1 },
  ),
  'remote.log.manager.follower.thread.pool.size': int(
    '2',
    'Number of threads of followers on the remote tier.',
    { min: 1, dynamic: true },
  ),
  'remote.log.manager.task.interval.ms': long(
    '30000',
    'Interval between runs of the tiering tasks, in milliseconds.',
    { min: 1 },
  ),
  'remote.log.manager.thread.pool.size': int('2', 'Number of threads of the tiering tasks.', { min: 1 }),
  'remote.log.metadata.custom.metadata.max.bytes': int(
    '128',
    'Maximum size of the custom metadata that a storage plugin may attach to a segment, in bytes.',
    { min: 0 },
  ),
  'remote.log.metadata.manager.class.name': string(
    'org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager',
    "Java class that keeps the remote tier's metadata.",
  ),
  'remote.log.metadata.manager.class.path': string(null, "Class path of the remote tier's metadata class."),
  'remote.log.metadata.manager.impl.prefix': string(
    'rlmm.config.',
    "Prefix of the settings of the remote tier's metadata class.",
  ),
  'remote.log.metadata.manager.listener.name': string(
    null,
    "Listener that the remote tier's metadata class connects to.",
  ),
  'remote.log.reader.max.pending.tasks': int('100', 'Maximum number of queued reads from the remote tier.', {
    min: 1,
  }),
  'remote.log.reader.threads': int('10', 'Number of threads that read from the remote tier.', {
    min: 1,
    dynamic: true,
  }),
  'remote.log.storage.manager.class.name': string(
    null,
    'Java class that stores segments on the remote tier.',
  ),
  'remote.log.storage.manager.class.path': string(null, "Class path of the remote tier's storage class."),
  'remote.log.storage.manager.impl.prefix': string(
    'rsm.config.',
    "Prefix of the settings of the remote tier's storage class.",
  ),
  'remote.log.storage.system.enable': boolean('false', 'Enables tiered storage.'),
})

/** The broker options for tiered storage. */
export const tieredStorageOptions = {
  ...kafkaOptions,
  'remote.log.manager.fetch.max.bytes.per.second': long(
    '9223372036854775807',
    "Maximum rate of a broker's downloads from the archive, in bytes per second. With the default, the broker limits them only while clients produce to it, to 50 MB/s plus twice the produce rate.",
    { min: 1, dynamic: true, scope: 'broker' },
  ),
  ...millraceOnly({
    'remote.storage.url': string(
      null,
      'The archive of tiered topics: s3://BUCKET/PREFIX, or the absolute path of a directory that all brokers share. For another S3 service than AWS, append ?endpoint=URL. Must be the same on all brokers.',
      { check: validateArchiveUrl, scope: 'broker', sharedPart: () => 'set' },
    ),
    'remote.storage.key.file': string(
      null,
      'File with the 32-byte key that encrypts the archive, in base64 or hex. An archive is encrypted from its creation, or never.',
      { scope: 'broker', sharedPart: () => 'set' },
    ),
    'remote.delete.delay.ms': long(
      '604800000',
      'How long archived objects are kept after their records were deleted, in milliseconds. Backups that are younger than this stay complete.',
      { min: 0 },
    ),
  }),
}

function validateArchiveUrl(text: string): string | null {
  const isValid =
    /^(s3:\/\/[^/?@]+(\/[^?]*)?(\?((endpoint=https?:\/\/[^&@]+|region=[\w-]+)(&|$))+)?|\/.*[^/])$/.test(text)
  return isValid
    ? null
    : 'Value must be s3://BUCKET/PREFIX, optionally with ?endpoint=URL&region=NAME, or an absolute path without a final slash'
}
