import { METADATA_TOPIC } from '../../base/metadata-topic.ts'
import type { Uuid } from '../../base/uuid.ts'
import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { HISTORY_TOPICS, isProtectedTopic, STATE_TOPIC_PREFIX } from '../../security/protected-topics.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { BROKER_DEFAULT } from './metadata-command.ts'

export { METADATA_TOPIC }

/**
 * The topic id of the metadata log. It is the same in every cluster, and is ASCII so that it is recognizable
 * in a hex dump.
 */
export const METADATA_TOPIC_ID = 'millrace-metadat' as Uuid

/**
 * The topic name of Kafka's own metadata log. The name is reserved, and such a log in a directory copied from
 * Kafka is left untouched.
 */
export const KAFKA_METADATA_TOPIC = '__cluster_metadata'

export const OFFSETS_TOPIC = '__consumer_offsets'

export const TRANSACTION_TOPIC = '__transaction_state'

/** The topic in which Kafka stores the state of share groups. It exists only in a directory copied from Kafka. */
export const KAFKA_SHARE_STATE_TOPIC = '__share_group_state'

const KAFKA_INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  OFFSETS_TOPIC,
  TRANSACTION_TOPIC,
  KAFKA_SHARE_STATE_TOPIC,
])

/** Returns the name of the internal topic that stores a built-in service's state. */
export function serviceTopic(service: string): string {
  return STATE_TOPIC_PREFIX + service.replaceAll('-', '_')
}

/** True for a topic that belongs to the broker: clients cannot create, write to or delete it. */
export function isInternalTopic(name: string): boolean {
  return KAFKA_INTERNAL_TOPICS.has(name) || (isProtectedTopic(name) && name !== METADATA_TOPIC)
}

/** True for a name that no client may create. */
export function isReservedTopic(name: string): boolean {
  return name === METADATA_TOPIC || name === KAFKA_METADATA_TOPIC || isInternalTopic(name)
}

/** The settings with which an internal topic is created. */
export interface InternalTopicSpec {
  readonly name: string
  readonly partitionCount: number
  /** The number of replicas, or `BROKER_DEFAULT`. */
  readonly replicationFactor: number
  readonly configs: ReadonlyMap<string, string>
}

/**
 * Returns the configured replication factor of an internal topic, before it is capped at the number of
 * hosts.
 */
export function internalReplicationFactor(name: string, options: BrokerOptions): number {
  switch (name) {
    case OFFSETS_TOPIC:
      return options.get('offsets.topic.replication.factor')
    case TRANSACTION_TOPIC:
      return options.get('transaction.state.log.replication.factor')
    default:
      return options.get('default.replication.factor')
  }
}

/**
 * Returns the creation settings of an internal topic, or null if this release defines none for the name. The
 * replication factor never exceeds `hostCount`.
 */
export function internalTopicSpec(
  name: string,
  options: BrokerOptions,
  hostCount: number,
): InternalTopicSpec | null {
  if (name === TRANSACTION_TOPIC) return transactionTopicSpec(options, hostCount)
  if (name === AUDIT_TOPIC) return auditTopicSpec(options)
  // A single partition keeps the history totally ordered.
  if (HISTORY_TOPICS.has(name)) return serviceTopicSpec(name, 1)
  if (name !== OFFSETS_TOPIC) return null
  return {
    name,
    partitionCount: options.get('offsets.topic.num.partitions'),
    replicationFactor: Math.min(internalReplicationFactor(name, options), hostCount),
    configs: new Map([
      ['cleanup.policy', 'compact'],
      ['compression.type', 'producer'],
      ['segment.bytes', String(options.get('offsets.topic.segment.bytes'))],
    ]),
  }
}

/** The `max.message.bytes` of a service's topics. Its own log may have batches up to `SERVICE_MESSAGE_BYTES_MAX`. */
export const SERVICE_BATCH_BYTES_MAX = 8 * 1024 * 1024

/**
 * Returns the creation settings of a service's state or history topic. Its configs follow from its name: see
 * `effectiveOverrides`.
 */
export function serviceTopicSpec(name: string, partitionCount: number): InternalTopicSpec {
  return { name, partitionCount, replicationFactor: BROKER_DEFAULT, configs: new Map() }
}

/**
 * Returns the creation settings of the audit topic. Retention is stored with the topic, so that it is the
 * same on brokers whose static configs differ.
 */
function auditTopicSpec(options: BrokerOptions): InternalTopicSpec {
  const configs = new Map([
    ['retention.ms', String(options.get('audit.retention.ms'))],
    ['retention.bytes', String(options.get('audit.retention.bytes'))],
  ])
  return { ...serviceTopicSpec(AUDIT_TOPIC, 1), configs }
}

/**
 * Returns the creation settings of `__transaction_state`. `min.insync.replicas` is capped at the replication
 * factor.
 */
function transactionTopicSpec(options: BrokerOptions, hostCount: number): InternalTopicSpec {
  const replicationFactor = Math.min(internalReplicationFactor(TRANSACTION_TOPIC, options), hostCount)
  return {
    name: TRANSACTION_TOPIC,
    partitionCount: options.get('transaction.state.log.num.partitions'),
    replicationFactor,
    configs: new Map([
      ['cleanup.policy', 'compact'],
      ['compression.type', 'uncompressed'],
      [
        'min.insync.replicas',
        String(Math.min(options.get('transaction.state.log.min.isr'), replicationFactor)),
      ],
      ['segment.bytes', String(options.get('transaction.state.log.segment.bytes'))],
      ['unclean.leader.election.enable', 'false'],
    ]),
  }
}
