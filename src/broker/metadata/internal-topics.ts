import type { Uuid } from '../../base/uuid.ts'
import { AUDIT_TOPIC } from '../../protocol/audit-topic.ts'
import { HISTORY_TOPICS, isProtectedTopic, STATE_TOPIC_PREFIX } from '../../protocol/protected-topics.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { BROKER_DEFAULT } from './metadata-command.ts'

/** The topic of the log that this folder's machine lives in. It is not a topic of the image. */
export const METADATA_TOPIC = '__millrace_metadata'

/** The id of the metadata log's topic: the same in every cluster; in ASCII, so that a dump tells what it is. */
export const METADATA_TOPIC_ID = 'millrace-metadat' as Uuid

/** The name of Kafka's own metadata log: in a directory copied from Kafka it is left as it is, and its name is never given. */
export const KAFKA_METADATA_TOPIC = '__cluster_metadata'

export const OFFSETS_TOPIC = '__consumer_offsets'

export const TRANSACTION_TOPIC = '__transaction_state'

const KAFKA_INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  OFFSETS_TOPIC,
  TRANSACTION_TOPIC,
  '__share_group_state',
])

/** The topic of a system on the log. */
export function systemTopic(system: string): string {
  return STATE_TOPIC_PREFIX + system.replaceAll('-', '_')
}

/** True for a topic that belongs to the broker: clients cannot create, write to or delete it. */
export function isInternalTopic(name: string): boolean {
  return KAFKA_INTERNAL_TOPICS.has(name) || (isProtectedTopic(name) && name !== METADATA_TOPIC)
}

/** True for a name that no client may create. */
export function isReservedTopic(name: string): boolean {
  return name === METADATA_TOPIC || name === KAFKA_METADATA_TOPIC || isInternalTopic(name)
}

/** How an internal topic is created. */
export interface InternalTopicShape {
  readonly name: string
  readonly partitionCount: number
  /** Or BROKER_DEFAULT. */
  readonly replicationFactor: number
  readonly configs: ReadonlyMap<string, string>
}

/** The number of replicas that an internal topic has where there are as many brokers. */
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

/** The shape of an internal topic that this release serves, else null. Never more replicas than brokers. */
export function internalTopicShape(
  name: string,
  options: BrokerOptions,
  brokerCount: number,
): InternalTopicShape | null {
  if (name === TRANSACTION_TOPIC) return transactionTopicShape(options, brokerCount)
  if (name === AUDIT_TOPIC) return auditTopicShape(options)
  // One partition keeps a history in order.
  if (HISTORY_TOPICS.has(name)) return systemTopicShape(name, 1)
  if (name !== OFFSETS_TOPIC) return null
  return {
    name,
    partitionCount: options.get('offsets.topic.num.partitions'),
    replicationFactor: Math.min(internalReplicationFactor(name, options), brokerCount),
    configs: new Map([
      ['cleanup.policy', 'compact'],
      ['compression.type', 'producer'],
      ['segment.bytes', String(options.get('offsets.topic.segment.bytes'))],
    ]),
  }
}

/** Largest batch of a system's topic: whatever comes of one command lies in one batch. */
export const SYSTEM_BATCH_BYTES_MAX = 8 * 1024 * 1024

/** The shape of a service's state or history topic. Its configs follow from its name: see `effectiveOverrides`. */
export function systemTopicShape(name: string, partitionCount: number): InternalTopicShape {
  return { name, partitionCount, replicationFactor: BROKER_DEFAULT, configs: new Map() }
}

/** The retention is stored with the topic, so that it is the same on brokers whose own configs differ. */
function auditTopicShape(options: BrokerOptions): InternalTopicShape {
  const configs = new Map([
    ['retention.ms', String(options.get('audit.retention.ms'))],
    ['retention.bytes', String(options.get('audit.retention.bytes'))],
  ])
  return { ...systemTopicShape(AUDIT_TOPIC, 1), configs }
}

/** The shape of __transaction_state, which never asks for more replicas in sync than there are. */
function transactionTopicShape(options: BrokerOptions, brokerCount: number): InternalTopicShape {
  const replicationFactor = Math.min(internalReplicationFactor(TRANSACTION_TOPIC, options), brokerCount)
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
