import type { Uuid } from '../../base/uuid.ts'
import { ALLOW_ALL_AUTHORIZER } from '../../security/model/access-control.ts'
import { partitionLeaderOf, reachableBrokers } from '../api/admin/cluster-view.ts'
import { createAdminHandlers } from '../api/admin/handlers.ts'
import { FetchSessions } from '../api/data/fetch-sessions.ts'
import { dataHandlers } from '../api/data/handlers.ts'
import { createReplicaSelector } from '../api/data/replica-selector.ts'
import { groupHandlers } from '../api/groups/handlers.ts'
import type { CoordinatorLocator } from '../api/groups/ports.ts'
import { withChangeAuditing } from '../api/security/change-auditing.ts'
import { securityHandlers } from '../api/security/handlers.ts'
import { StrandedClients } from '../api/stranded-clients.ts'
import { transactionHandlers } from '../api/transactions/handlers.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import { createRequestGuards } from '../auth/request-checks/create-request-guards.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { MetadataQuorumMonitor } from '../cluster/metadata-quorum-monitor.ts'
import type { PreferredLeaderElections } from '../cluster/preferred-leader-elections.ts'
import { OFFSETS_TOPIC, TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import { createDispatcher, type RequestDispatcher } from '../net/request-dispatcher.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import { createAdminPorts } from './admin-ports.ts'
import type { BrokerSettings } from './broker-settings.ts'
import type { Coordinators } from './coordinators.ts'

/** The broker components that the Kafka API handlers use. */
export interface DispatcherComponents extends Coordinators {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly localTopics: LocalTopics
  readonly batchThreads: BatchWorkerPool
  /** Runs leader elections on request. Null for a standalone broker. */
  readonly elections: PreferredLeaderElections | null
  readonly quorum: MetadataQuorumMonitor
  readonly health: BrokerHealth
  readonly quotas: ClientQuotas
  readonly security: BrokerSecurity
  /** The built-in services, or null if the broker hosts none. */
  readonly services: HostedServices | null
}

/**
 * Creates the dispatcher with the handlers and authorization guards of every Kafka API that this broker
 * serves.
 * @param isTimed whether to measure request durations for metrics
 */
export function createBrokerDispatcher(
  settings: BrokerSettings,
  components: DispatcherComponents,
  isTimed: boolean,
): RequestDispatcher {
  const { options, environment, logger } = settings
  const { metadata, registry, coordinator, transactions, markerWriter, producerIds } = components
  const { accounts, acls, delegationTokens: tokens, audit } = components.security
  const authorizer = components.security.kafkaApiAuthorizer
  const { image } = metadata
  const topics = createTopicLookup(metadata)
  const isAutoCreateEnabled = () => options.get('auto.create.topics.enable')
  const guards =
    authorizer === null ? null : createRequestGuards({ authorizer, environment, topics, isAutoCreateEnabled })
  const stranded = new StrandedClients(environment, () =>
    components.quorum.isIsolatedFrom(image.brokers.keys()),
  )
  const admin = createAdminHandlers(
    createAdminPorts(settings, components, () => dispatcher.served.advertised),
  )
  const groups = groupHandlers({
    environment,
    coordinator,
    topics,
    groupLocator: createCoordinatorLocator(coordinator.host, OFFSETS_TOPIC, options, components),
    transactionLocator: createCoordinatorLocator(transactions.host, TRANSACTION_TOPIC, options, components),
  })
  const dispatcher: RequestDispatcher = createDispatcher({
    environment,
    logger,
    isTimed,
    quotas: components.quotas,
    guards: audit === null ? guards : withChangeAuditing(guards, audit),
    handlers: {
      ...dataHandlers({
        registry,
        environment,
        sessions: new FetchSessions(environment, options.get('max.incremental.fetch.session.cache.slots')),
        brokersFor: (connection) => reachableBrokers({ metadata, options }, connection),
        replicaSelector: createReplicaSelector(options, metadata),
        responseBytesMax: options.get('fetch.max.bytes'),
        producerIds,
        transactions,
        batchThreads: components.batchThreads,
        quotas: components.quotas,
        authorizer,
      }),
      ...securityHandlers({
        accounts,
        acls,
        tokens,
        authorizer: authorizer ?? ALLOW_ALL_AUTHORIZER,
        environment,
      }),
      ...admin,
      ...groups,
      Metadata: stranded.wrap(admin.Metadata),
      FindCoordinator: stranded.wrap(groups.FindCoordinator),
      ...transactionHandlers({
        environment,
        transactions,
        groups: coordinator,
        targets: markerWriter,
        topics,
        partitions: registry,
      }),
    },
  })
  return dispatcher
}

function createTopicLookup({ image }: MetadataNode) {
  return {
    idOf: (name: string) => image.topics.get(name)?.id ?? null,
    nameOf: (id: Uuid) => image.topicsById.get(id)?.name ?? null,
    partitionCountOf: (name: string) => image.topics.get(name)?.partitions.length ?? 0,
    names: () => image.topics.keys(),
  }
}

/**
 * Creates the FindCoordinator lookup, which maps a key to a partition of the coordinator's internal topic and
 * to that partition's leader.
 */
function createCoordinatorLocator(
  host: Omit<CoordinatorLocator, 'leaderOf'>,
  topic: string,
  options: BrokerOptions,
  { metadata, localTopics: partitions }: DispatcherComponents,
): CoordinatorLocator {
  return {
    ensureTopic: () => host.ensureTopic(),
    partitionOf: (key) => host.partitionOf(key),
    leaderOf: (index, connection) => {
      const topicImage = metadata.image.topics.get(topic)
      const partition = topicImage?.partitions[index]
      if (topicImage === undefined || partition === undefined) return null
      const { leaderId, hasLeader } = partitionLeaderOf({ metadata, partitions }, topicImage, partition)
      const brokers = hasLeader ? reachableBrokers({ metadata, options }, connection) : []
      return brokers.find(({ nodeId }) => nodeId === leaderId) ?? null
    },
  }
}
