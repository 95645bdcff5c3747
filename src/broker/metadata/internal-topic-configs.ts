import { SERVICE_CALLS_TOPICS } from '../../extensions/service-topics-and-configs.ts'
import { RUN_MESSAGES_TOPIC } from '../../model/formats/service-records.ts'
import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { HISTORY_TOPICS, isProtectedTopic } from '../../security/protected-topics.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { SOURCE_CONFIG_NAMES } from '../options/service-topic-configs.ts'
import { THROTTLE_CONFIG_NAMES } from '../options/topic-config.ts'
import { isInternalTopic, SERVICE_BATCH_BYTES_MAX } from './internal-topics.ts'
import type { ConfigChange } from './metadata-event.ts'

const RETENTION_CONFIG_NAMES = ['retention.ms', 'retention.bytes', 'segment.ms', 'segment.bytes']
/**
 * Configs that cannot be changed on Kafka's internal topics, because they would delete offsets and
 * transactions or copy them to another topic.
 */
const FIXED_ON_KAFKA_TOPICS = [
  'cleanup.policy',
  'fence.enable',
  'fence.required',
  'remote.storage.enable',
  ...SOURCE_CONFIG_NAMES,
]

const STATE_SEGMENT_BYTES = 64 * 1024 * 1024
const COPIES_RETENTION_MS = 3_600_000
const HISTORY_RETENTION_MS = 7 * 86_400_000
/** Without a size limit, one user's runs or webhook attempts could fill the disk. */
const HISTORY_RETENTION_BYTES = 1024 * 1024 * 1024
/** Retention never deletes a run message that a service has not read, so this limits only the processed ones. */
const RUN_MESSAGES_RETENTION_BYTES = 256 * 1024 * 1024

/** Returns the configs that the broker gives an internal topic in place of its own defaults. */
function builtInConfigs(topic: string, options: BrokerOptions): Readonly<Record<string, string | number>> {
  if (!isProtectedTopic(topic)) return { 'cleanup.policy': 'compact' }
  const common = {
    'cleanup.policy': 'delete',
    'compression.type': 'producer',
    durability: 'fsync',
    'max.message.bytes': SERVICE_BATCH_BYTES_MAX,
    'retention.bytes': -1,
  }
  if (topic === AUDIT_TOPIC)
    return {
      ...common,
      'retention.ms': options.get('audit.retention.ms'),
      'retention.bytes': options.get('audit.retention.bytes'),
    }
  if (SERVICE_CALLS_TOPICS.includes(topic))
    return {
      ...common,
      'retention.ms': HISTORY_RETENTION_MS,
      'retention.bytes':
        topic === RUN_MESSAGES_TOPIC ? RUN_MESSAGES_RETENTION_BYTES : HISTORY_RETENTION_BYTES,
      'segment.bytes': STATE_SEGMENT_BYTES,
    }
  if (HISTORY_TOPICS.has(topic))
    return { ...common, 'retention.ms': HISTORY_RETENTION_MS, 'retention.bytes': HISTORY_RETENTION_BYTES }
  // A busy service can write gigabytes during the default delay.
  const trimmed = { ...common, 'file.delete.delay.ms': 0 }
  // Retention deletes a record in a `_copies` topic only once the service has released it.
  if (topic.endsWith('_copies'))
    return { ...trimmed, 'retention.ms': COPIES_RETENTION_MS, 'segment.bytes': STATE_SEGMENT_BYTES }
  // A service trims its log by size, after a checkpoint. With a short `log.roll.ms`, a quiet log would collect
  // thousands of segments until then, which each new leader has to open.
  return {
    ...trimmed,
    'retention.ms': -1,
    'segment.bytes': 2 * SERVICE_BATCH_BYTES_MAX,
    'segment.ms': HISTORY_RETENTION_MS,
  }
}

function isAlterable(topic: string, config: string): boolean {
  if (!isProtectedTopic(topic)) return !FIXED_ON_KAFKA_TOPICS.includes(config)
  if (THROTTLE_CONFIG_NAMES.includes(config)) return true
  // A calls topic is a queue of work, so its records must not expire early. A size limit frees a full disk.
  if (SERVICE_CALLS_TOPICS.includes(topic)) return config === 'retention.bytes'
  return HISTORY_TOPICS.has(topic) && RETENTION_CONFIG_NAMES.includes(config)
}

/**
 * Returns the overrides that apply to a topic. The fixed configs of an internal topic follow from its name,
 * so neither a broker default nor the stored configs can change them.
 */
export function effectiveOverrides(
  topic: string,
  stored: ReadonlyMap<string, string>,
  options: BrokerOptions,
): ReadonlyMap<string, string> {
  if (!isInternalTopic(topic)) return stored
  const overrides = new Map<string, string>()
  for (const [name, value] of Object.entries(builtInConfigs(topic, options)))
    overrides.set(name, String(value))
  for (const [name, value] of stored) if (isAlterable(topic, name)) overrides.set(name, value)
  return overrides
}

/**
 * Returns an error message if a change would alter a fixed config of an internal topic, otherwise null.
 * Repeating the fixed value is allowed, because clients of AlterConfigs send back every config that they have
 * read.
 */
export function fixedConfigError(
  topic: string,
  changes: readonly ConfigChange[],
  options: BrokerOptions,
): string | null {
  if (!isInternalTopic(topic)) return null
  const fixed = effectiveOverrides(topic, new Map(), options)
  for (const [name, value] of changes)
    if (value !== null && !isAlterable(topic, name) && value !== fixed.get(name))
      return `Cannot set ${name} on internal topic ${topic}: the broker manages this config`
  return null
}
