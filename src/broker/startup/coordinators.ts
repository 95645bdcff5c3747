import type { Uuid } from '../../base/uuid.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { GROUP_CONFIG_DEFAULTS, type GroupConfig } from '../coordinator/groups/group-config.ts'
import { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import {
  TRANSACTION_CONFIG_DEFAULTS,
  type TransactionConfig,
} from '../coordinator/transactions/transaction-config.ts'
import { OFFSETS_TOPIC, TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { resolveBrokerOption } from '../options/resolved-option.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { BrokerSettings } from './broker-settings.ts'
import { StateMachineTopic } from './state-machine-topic.ts'
import { TransactionMarkerWriter } from './transaction-marker-writer.ts'

/** The group coordinator, the transaction coordinator and their supporting components. */
export interface Coordinators {
  readonly coordinator: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly markerWriter: TransactionMarkerWriter
  readonly producerIds: ProducerIdAllocator
}

/**
 * Creates the group and transaction coordinators. Resolves when they have loaded the partitions that this
 * broker leads.
 */
export async function openCoordinators(
  { options, environment, logger }: BrokerSettings,
  components: {
    readonly metadata: MetadataNode
    readonly registry: PartitionRegistry
    readonly localTopics: LocalTopics
    readonly calls: PartitionLeaderRpc | null
  },
  defaults: TopicConfig,
): Promise<Coordinators> {
  const { metadata, registry, localTopics, calls } = components
  const offsetsTopic = new StateMachineTopic({
    topic: OFFSETS_TOPIC,
    metadata,
    registry,
    localTopics,
    calls: null,
  })
  const topics = knownTopicsOf(metadata)
  const coordinator = new GroupCoordinator({
    topic: offsetsTopic,
    topics,
    config: groupConfigOf(options),
    environment,
    logger,
    batchBytesMax: defaults.messageBytesMax,
    commitTimeoutMs: options.get('offsets.commit.timeout.ms'),
  })
  metadata.subscribe((change) => {
    if (change.kind === 'topic-deleted') coordinator.onTopicDeleted(change.topic.name, change.topic.id)
  })
  await offsetsTopic.attachHost(coordinator.host)
  const producerIds = new ProducerIdAllocator(metadata)
  const markerWriter = new TransactionMarkerWriter(registry, coordinator, calls, metadata.barrier)
  const transactionTopic = new StateMachineTopic({
    topic: TRANSACTION_TOPIC,
    metadata,
    registry,
    localTopics,
    calls,
  })
  const transactions = new TransactionCoordinator({
    topic: transactionTopic,
    targets: markerWriter,
    topics,
    config: transactionConfigOf(options),
    isVerificationEnabled: () => {
      const name = 'transaction.partition.verification.enable'
      return resolveBrokerOption(name, options, metadata.image.dynamicConfigs).value === 'true'
    },
    environment,
    logger,
    batchBytesMax: defaults.messageBytesMax,
    nextProducerId: async () => {
      const allocated = await producerIds.next()
      return 'producerId' in allocated ? allocated.producerId : null
    },
  })
  await transactionTopic.attachHost(transactions.host)
  return { coordinator, transactions, markerWriter, producerIds }
}

function knownTopicsOf({ image, barrier }: MetadataNode) {
  return {
    idOf: (name: string) => image.topics.get(name)?.id ?? null,
    hasId: (topicId: Uuid) => image.topicsById.has(topicId),
    passBarrier: () => barrier.pass(),
  }
}

function transactionConfigOf(options: BrokerOptions): TransactionConfig {
  return {
    ...TRANSACTION_CONFIG_DEFAULTS,
    timeoutMsMax: options.get('transaction.max.timeout.ms'),
    timeoutCheckMs: options.get('transaction.abort.timed.out.transaction.cleanup.interval.ms'),
    idExpirationMs: options.get('transactional.id.expiration.ms'),
    expirationCheckMs: options.get('transaction.remove.expired.transaction.cleanup.interval.ms'),
    completionWaitMs: options.get('add.partitions.to.txn.retry.backoff.max.ms'),
    memoryBytesMax: options.get('transaction.coordinator.memory.max.bytes'),
  }
}

function groupConfigOf(options: BrokerOptions): GroupConfig {
  const isDelaySet = options.configuredText('group.initial.rebalance.delay.ms') !== null
  return {
    ...GROUP_CONFIG_DEFAULTS,
    sessionTimeoutMsMin: options.get('group.min.session.timeout.ms'),
    sessionTimeoutMsMax: options.get('group.max.session.timeout.ms'),
    initialRebalanceDelayMs: isDelaySet ? options.get('group.initial.rebalance.delay.ms') : null,
    membersMax: options.get('group.max.size'),
    memoryBytesMax: options.get('group.coordinator.memory.max.bytes'),
    offsetMetadataLengthMax: options.get('offset.metadata.max.bytes'),
    offsetsRetentionMs: options.get('offsets.retention.minutes') * 60_000,
    offsetsRetentionCheckMs: options.get('offsets.retention.check.interval.ms'),
  }
}
