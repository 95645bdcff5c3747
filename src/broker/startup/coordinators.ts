import type { Uuid } from '../../base/uuid.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import { StateMachineTopic } from '../cluster/state-machine-topic.ts'
import { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { GROUP_CONFIG_DEFAULTS, type GroupConfig } from '../coordinator/groups/group-config.ts'
import { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import {
  TRANSACTION_CONFIG_DEFAULTS,
  type TransactionConfig,
} from '../coordinator/transactions/transaction-config.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { OFFSETS_TOPIC, TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import { hasLink } from '../metadata/link-selection.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { groupSettingsLookup } from '../options/group-settings.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import { createUserShareConfig } from '../service-host/service-memory-config.ts'
import type { BrokerComponents } from './broker-components.ts'
import { TransactionMarkerWriter } from './transaction-marker-writer.ts'

/**
 * Creates the group and transaction coordinators. Resolves when they have loaded the partitions that this
 * broker leads.
 */
export async function openCoordinators(
  { options, environment, logger }: BrokerSettings,
  components: Pick<BrokerComponents, 'metadata' | 'registry' | 'localTopics' | 'calls'>,
  defaults: TopicConfig,
): Promise<Pick<BrokerComponents, 'coordinator' | 'transactions' | 'markerWriter' | 'producerIds'>> {
  const { metadata, registry, calls } = components
  const offsetsTopic = new StateMachineTopic(OFFSETS_TOPIC, { ...components, calls: null })
  const topics = knownTopicsOf(metadata)
  const common = { topics, environment, logger, batchBytesMax: defaults.messageBytesMax }
  const coordinator = new GroupCoordinator({
    ...common,
    topic: offsetsTopic,
    catalog: topicCatalogOf(metadata),
    config: groupConfigOf(options, metadata),
    commitTimeoutMs: options.get('offsets.commit.timeout.ms'),
  })
  metadata.subscribe((change) => {
    if (change.kind === 'topic-deleted') coordinator.onTopicDeleted(change.topic.name, change.topic.id)
  })
  await offsetsTopic.attachHost(coordinator.host)
  const producerIds = new ProducerIdAllocator(metadata)
  if (calls !== null) producerIds.reserveForServices()
  const markerWriter = new TransactionMarkerWriter(registry, coordinator, calls, metadata.barrier)
  const transactionTopic = new StateMachineTopic(TRANSACTION_TOPIC, components)
  const transactions = new TransactionCoordinator({
    ...common,
    topic: transactionTopic,
    targets: markerWriter,
    config: transactionConfigOf(options, metadata),
    isVerificationEnabled: dynamicOption('transaction.partition.verification.enable', options, metadata),
    nextProducerId: async (tag) => {
      const allocated = await producerIds.next(tag)
      return 'producerId' in allocated ? allocated.producerId : null
    },
  })
  await transactionTopic.attachHost(transactions.host)
  return { coordinator, transactions, markerWriter, producerIds }
}

function topicCatalogOf(metadata: MetadataNode) {
  const catalog = { byName: metadata.image.topics, byId: metadata.image.topicsById, version: 0 }
  metadata.subscribe(({ kind }) => {
    if (
      kind === 'topic-created' ||
      kind === 'topic-deleted' ||
      kind === 'partitions-added' ||
      kind === 'topic-configs-changed'
    )
      catalog.version++
  })
  return catalog
}

function knownTopicsOf({ image, barrier }: MetadataNode) {
  return {
    idOf: (name: string) => image.topics.get(name)?.id ?? null,
    hasId: (topicId: Uuid) => image.topicsById.has(topicId),
    passBarrier: () => barrier.pass(),
    isQuorumLost: () => barrier.isQuorumLost,
  }
}

function transactionConfigOf(options: BrokerOptions, metadata: MetadataNode): TransactionConfig {
  return {
    ...TRANSACTION_CONFIG_DEFAULTS,
    timeoutMsMax: options.get('transaction.max.timeout.ms'),
    timeoutCheckMs: options.get('transaction.abort.timed.out.transaction.cleanup.interval.ms'),
    idExpirationMs: options.get('transactional.id.expiration.ms'),
    expirationCheckMs: options.get('transaction.remove.expired.transaction.cleanup.interval.ms'),
    completionWaitMs: options.get('add.partitions.to.txn.retry.backoff.max.ms'),
    memoryBytesMax: options.get('transaction.coordinator.memory.max.bytes'),
    userMemoryPercent: createUserShareConfig(options, metadata).userPercent,
  }
}

function groupConfigOf(options: BrokerOptions, metadata: MetadataNode): GroupConfig {
  const isDelaySet = options.configuredText('group.initial.rebalance.delay.ms') !== null
  return {
    ...GROUP_CONFIG_DEFAULTS,
    settingsOf: groupSettingsLookup(options, metadata.image),
    sessionTimeoutMsMin: options.get('group.min.session.timeout.ms'),
    sessionTimeoutMsMax: options.get('group.max.session.timeout.ms'),
    initialRebalanceDelayMs: isDelaySet ? options.get('group.initial.rebalance.delay.ms') : null,
    membersMax: options.get('group.max.size'),
    memoryBytesMax: options.get('group.coordinator.memory.max.bytes'),
    userMemoryPercent: createUserShareConfig(options, metadata).userPercent,
    offsetMetadataLengthMax: options.get('offset.metadata.max.bytes'),
    offsetsRetentionMs: options.get('offsets.retention.minutes') * 60_000,
    offsetsRetentionCheckMs: options.get('offsets.retention.check.interval.ms'),
    hasLink: (topic) => hasLink(metadata.image, topic),
  }
}
