import { EVERYTHING } from '../../base/access.ts'
import type { Uuid } from '../../base/uuid.ts'
import { leadershipOf, reachableBrokers } from '../api/admin/cluster-view.ts'
import { createAdminHandlers } from '../api/admin/handlers.ts'
import { FetchSessions } from '../api/data/fetch-sessions.ts'
import { dataHandlers } from '../api/data/handlers.ts'
import { readReplicasOf } from '../api/data/read-replicas.ts'
import { groupHandlers } from '../api/groups/handlers.ts'
import type { CoordinatorLocator } from '../api/groups/ports.ts'
import { securityHandlers } from '../api/security/handlers.ts'
import { notingChanges } from '../api/security/noted-changes.ts'
import { StrandedClients } from '../api/stranded-clients.ts'
import { transactionHandlers } from '../api/transactions/handlers.ts'
import { guardsOf } from '../authorization/guards-of.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { LeaderElections } from '../cluster/leader-elections.ts'
import type { MetadataQuorum } from '../cluster/metadata-quorum.ts'
import { OFFSETS_TOPIC, TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { createDispatcher, type Dispatcher } from '../net/dispatcher.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { BatchThreads } from '../partition/batch-threads.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { adminPorts } from './admin-ports.ts'
import type { BrokerSettings } from './broker-settings.ts'
import type { Coordinators } from './coordinators.ts'
import type { Security } from './security.ts'
import type { Systems } from './systems.ts'

/** The services that the handlers work on. */
export interface BrokerServices extends Coordinators {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly localTopics: LocalTopics
  readonly batchThreads: BatchThreads
  /** null: the broker is alone. */
  readonly elections: LeaderElections | null
  readonly quorum: MetadataQuorum
  readonly health: BrokerHealth
  readonly quotas: ClientQuotas
  readonly security: Security
  /** null: the broker hosts no services. */
  readonly systems: Systems | null
}

/** The dispatcher of every API that this broker serves, and nothing else. `isTimed`: requests are measured. */
export function createBrokerDispatcher(
  settings: BrokerSettings,
  services: BrokerServices,
  isTimed: boolean,
): Dispatcher {
  const { options, environment, logger } = settings
  const { metadata, registry, coordinator, transactions, targets, producerIds } = services
  const { accounts, rules, delegationTokens: tokens, audit } = services.security
  const authorizer = services.security.authorizerOfApis
  const { image } = metadata
  const topics = topicLookup(metadata)
  const createsTopics = () => options.get('auto.create.topics.enable')
  const guards = authorizer === null ? null : guardsOf({ authorizer, environment, topics, createsTopics })
  const stranded = new StrandedClients(environment, () =>
    services.quorum.isIsolatedFrom(image.brokers.keys()),
  )
  const admin = createAdminHandlers(adminPorts(settings, services, () => dispatcher.served.advertised))
  const groups = groupHandlers({
    environment,
    coordinator,
    topics,
    groupLocator: locatorOf(coordinator.host, OFFSETS_TOPIC, options, services),
    transactionLocator: locatorOf(transactions.host, TRANSACTION_TOPIC, options, services),
  })
  const dispatcher: Dispatcher = createDispatcher({
    environment,
    logger,
    isTimed,
    quotas: services.quotas,
    guards: audit === null ? guards : notingChanges(guards, audit),
    handlers: {
      ...dataHandlers({
        registry,
        environment,
        sessions: new FetchSessions(environment, options.get('max.incremental.fetch.session.cache.slots')),
        brokersFor: (connection) => reachableBrokers({ metadata, options }, connection),
        readReplicas: readReplicasOf(options, metadata),
        responseBytesMax: options.get('fetch.max.bytes'),
        producerIds,
        transactions,
        batchThreads: services.batchThreads,
        quotas: services.quotas,
        authorizer,
      }),
      ...securityHandlers({
        accounts,
        rules,
        tokens,
        authorizer: authorizer ?? EVERYTHING,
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
        targets,
        topics,
        partitions: registry,
      }),
    },
  })
  return dispatcher
}

function topicLookup({ image }: MetadataNode) {
  return {
    idOf: (name: string) => image.topics.get(name)?.id ?? null,
    nameOf: (id: Uuid) => image.topicsById.get(id)?.name ?? null,
    partitionCountOf: (name: string) => image.topics.get(name)?.partitions.length ?? 0,
    names: () => image.topics.keys(),
  }
}

/** The way to the brokers that lead the partitions of a coordinator's topic. */
function locatorOf(
  host: Omit<CoordinatorLocator, 'leaderOf'>,
  topic: string,
  options: BrokerOptions,
  { metadata, localTopics: partitions }: BrokerServices,
): CoordinatorLocator {
  return {
    ensureTopic: () => host.ensureTopic(),
    partitionOf: (key) => host.partitionOf(key),
    leaderOf: (index, connection) => {
      const named = metadata.image.topics.get(topic)
      const partition = named?.partitions[index]
      if (named === undefined || partition === undefined) return null
      const { leaderId, led } = leadershipOf({ metadata, partitions }, named, partition)
      const brokers = led ? reachableBrokers({ metadata, options }, connection) : []
      return brokers.find(({ nodeId }) => nodeId === leaderId) ?? null
    },
  }
}
