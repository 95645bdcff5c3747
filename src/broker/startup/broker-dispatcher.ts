import { filterInBackground } from '../../base/background-scan.ts'
import { withTimeout } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ALLOW_ALL_AUTHORIZER } from '../../model/security/access-control.ts'
import { createTopicVisibility } from '../../model/security/permissions.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import type { CreateTopicsRequest } from '../../protocol/generated/index.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { AppendRejection } from '../../storage/log/log-context.ts'
import type { AdminPorts, LogDirectory } from '../api/admin/handler-dependencies.ts'
import { createAdminHandlers } from '../api/admin/handlers.ts'
import { partitionLeaderOf, reachableBrokers } from '../api/admin/reachable-brokers.ts'
import type { FetchOptions } from '../api/data/fetch.ts'
import { FetchSessions } from '../api/data/fetch-sessions.ts'
import { dataHandlers } from '../api/data/handlers.ts'
import { createReplicaSelector } from '../api/data/replica-selector.ts'
import type { CoordinatorLocator } from '../api/groups/handler-dependencies.ts'
import { groupHandlers } from '../api/groups/handlers.ts'
import { withChangeAuditing } from '../api/security/change-auditing.ts'
import { securityHandlers } from '../api/security/handlers.ts'
import { describeLinkRolesHandler } from '../api/security/link-roles.ts'
import { StrandedClients } from '../api/stranded-clients.ts'
import { transactionHandlers } from '../api/transactions/handlers.ts'
import { validateListenerCertificates } from '../auth/listener-tls.ts'
import { createRequestGuards } from '../auth/request-checks/create-request-guards.ts'
import { LinkQueries } from '../erasure/link-queries.ts'
import { METADATA_TOPIC, OFFSETS_TOPIC, TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import { reservingLinkOf } from '../metadata/link-selection.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import { resolveByDns } from '../net/host-connection-limits.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'
import { createDispatcher } from '../net/request-dispatcher.ts'
import { mirrorOf } from '../options/mirror-configs.ts'
import { enabledSourceOptions } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { createUserShareConfig } from '../service-host/service-memory-config.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'
import { createRedriveHandlers } from './redrive-handlers.ts'

/** How long FindCoordinator waits for the local logs of a new internal topic. */
const OPEN_WAIT_MS = 1_000

/**
 * Creates the dispatcher with the handlers and authorization guards of every Kafka API that this broker
 * serves.
 * @param isTimed whether to measure request durations for metrics
 */
export function createBrokerDispatcher(
  settings: ResolvedSettings,
  components: BrokerComponents,
  isTimed: boolean,
  authorizer = components.security.kafkaApiAuthorizer,
): RequestDispatcher {
  const { options, environment, logger } = settings
  const { metadata, registry, coordinator, transactions, markerWriter } = components
  const { accounts, acls, delegationTokens: tokens, audit } = components.security
  const { image } = metadata
  const topics = createTopicLookup(components)
  const isAutoCreateEnabled = () => options.get('auto.create.topics.enable')
  const guards =
    authorizer === null ? null : createRequestGuards({ authorizer, environment, topics, isAutoCreateEnabled })
  const stranded = new StrandedClients(environment, () =>
    components.quorum.isIsolatedFrom(image.brokers.keys()),
  )
  const admin = createAdminHandlers(
    createAdminPorts(settings, components, authorizer, () => dispatcher.served.advertised),
  )
  const groups = groupHandlers({
    environment,
    coordinator,
    topics,
    disabledTypes: (['consumer', 'streams'] as const).filter(
      (type) => !options.get('group.coordinator.rebalance.protocols').includes(type),
    ),
    shareState: components.shareState,
    visibilityFor: (connection) =>
      authorizer === null ? undefined : createTopicVisibility(authorizer, connection),
    createTopics: (request, context) =>
      dispatcher.guardedHandler('CreateTopics')(withoutReservedTopics(request, image), context),
    groupLocator: createCoordinatorLocator(coordinator.host, OFFSETS_TOPIC, settings, components),
    transactionLocator: createCoordinatorLocator(transactions.host, TRANSACTION_TOPIC, settings, components),
  })
  const dispatcher: RequestDispatcher = createDispatcher({
    environment,
    logger,
    errorBoundary: settings.errorBoundary,
    isTimed,
    quotas: components.quotas,
    guards: audit === null ? guards : withChangeAuditing(guards, audit),
    handlers: {
      ...createDataHandlers(settings, components, authorizer),
      ...securityHandlers({
        accounts,
        acls,
        tokens,
        authorizer: authorizer ?? ALLOW_ALL_AUTHORIZER,
        environment,
      }),
      ...createLinkHandlers(settings, components, authorizer),
      ...createRedriveHandlers(components, authorizer !== null),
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

/** Creates the handlers that write and read the records of local partitions. */
function createDataHandlers(
  { options, environment }: ResolvedSettings,
  components: BrokerComponents,
  authorizer: FetchOptions['authorizer'],
) {
  const { metadata, registry, quotas, producerIds, transactions, batchThreads } = components
  const fetchOptions: FetchOptions = {
    registry,
    environment,
    sessions: new FetchSessions(
      environment,
      options.get('max.incremental.fetch.session.cache.slots'),
      createUserShareConfig(options, metadata),
    ),
    brokersFor: (connection) => reachableBrokers({ metadata, options }, connection),
    replicaSelector: createReplicaSelector(options, metadata),
    responseBytesMax: options.get('fetch.max.bytes'),
    quotas,
    authorizer,
  }
  return {
    ...dataHandlers({ ...fetchOptions, producerIds, transactions, batchThreads }),
    ...components.shareDelivery.handlers(fetchOptions),
  }
}

/** Creates the handlers of the private APIs, which the links of other clusters use. */
function createLinkHandlers(
  { options, environment }: ResolvedSettings,
  { metadata, security }: BrokerComponents,
  authorizer: FetchOptions['authorizer'],
) {
  const isAllowedIfNoAcl = options.get('allow.everyone.if.no.acl.found')
  return {
    ...new LinkQueries(metadata, authorizer ?? ALLOW_ALL_AUTHORIZER, environment).handlers,
    DescribeLinkRoles: describeLinkRolesHandler(security.tables, isAllowedIfNoAcl, environment),
  }
}

function createTopicLookup({ metadata: { image }, registry }: BrokerComponents) {
  return {
    idOf: (name: string) => image.topics.get(name)?.id ?? null,
    nameOf: (id: Uuid) => image.topicsById.get(id)?.name ?? null,
    isMirror: (name: string) => mirrorOf(image.topics.get(name)?.configs ?? new Map()) !== null,
    partitionCountOf: (name: string) => image.topics.get(name)?.partitions.length ?? 0,
    isForeignEpoch(name: string, index: number, leaderEpoch: number): boolean {
      if (leaderEpoch <= (image.topics.get(name)?.partitions[index]?.leaderEpoch ?? -1)) return false
      // Kafka stores any epoch, and so do we without a mirror. Only a replica has the marks that show a former one.
      const marks = registry.get(name, index)?.log.marks
      return marks === undefined ? image.links.size > 0 : marks.last().mirroredEnd !== undefined
    },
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
  { options, environment }: ResolvedSettings,
  { metadata, localTopics: partitions }: BrokerComponents,
): CoordinatorLocator {
  return {
    ensureTopic: async () => {
      const topicId = metadata.image.topics.get(topic)?.id
      if (topicId === undefined) return host.ensureTopic()
      // Another request can have just created the topic. NOT_COORDINATOR would then crash librdkafka's admin client.
      await withTimeout(environment, OPEN_WAIT_MS, partitions.whenOpen(topicId), false)
      return true
    },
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

/** Adapts the broker's components to the interface that the Kafka admin API handlers use. */
function createAdminPorts(
  settings: ResolvedSettings,
  components: BrokerComponents,
  authorizer: FetchOptions['authorizer'],
  advertisedApis: () => readonly AdvertisedApi[],
): AdminPorts {
  const { metadata, registry, localTopics, elections, quorum, quotas } = components
  const { options, environment } = settings
  const visibility = authorizer?.unaudited ?? authorizer ?? ALLOW_ALL_AUTHORIZER
  return {
    metadata,
    options,
    environment,
    partitions: localTopics,
    elections,
    logDirectory: createLogDirectory(settings, registry),
    describeQuorum: () => quorum.describe(),
    checkHealth: (caller) =>
      components.health.report((type, name) => visibility.allows(caller, 'describe', type, name)),
    advertisedApis,
    logLevels: () => new Map([['root', 'INFO']]),
    validateCertificates: (configs, changedNames) =>
      validateListenerCertificates(options, configs, changedNames),
    prepareAlterations: async (alterations) => components.services.removalGuard.prepare(alterations),
    ownerOf: (caller, topic, configs) => {
      const values = new Map(configs.map(({ name, value }) => [name, value?.trim() ?? '']))
      const permissions = enabledSourceOptions(values).flatMap((option) =>
        option.permissions(topic, values.get(option.name)),
      )
      return JSON.stringify(components.services.owners.ownerOf(caller, permissions))
    },
    groupOwnerOf: (caller) => JSON.stringify(components.services.owners.ownerForAnyTopic(caller)),
    quotas,
    resolveHost: resolveByDns,
  }
}

function createLogDirectory(
  { options, environment, fileSystem }: ResolvedSettings,
  registry: PartitionRegistry,
): LogDirectory {
  const path = options.dataDirectory
  const metadataPartition = registry.privatePartition(METADATA_TOPIC)!
  const isFull = ({ log }: Partition): boolean => log.appendRejection() === 'full' || log.isLowOnSpace
  return {
    path,
    sizeOf: (topic, index) => registry.get(topic, index)?.log.sizeBytes ?? null,
    archivedSizeOf: (topic, index) => registry.get(topic, index)?.archive?.status?.archivedBytes ?? null,
    async space() {
      try {
        const [totalBytes, usableBytes] = await Promise.all([
          fileSystem.totalBytes(path),
          fileSystem.freeBytes(path),
        ])
        const full = await filterInBackground(environment, registry.partitions(), isFull)
        // An in-memory file system may report an infinite size, which the Kafka protocol cannot encode.
        return {
          totalBytes: clampToSafeInteger(totalBytes),
          usableBytes: full.length > 0 ? 0 : clampToSafeInteger(usableBytes),
        }
      } catch (error) {
        if (error instanceof StorageError) return null
        throw error
      }
    },
    hasFailed: () => OFFLINE_REASONS.has(metadataPartition.log.appendRejection()),
  }
}

/** The reasons for a rejected write that mean that the entire data directory is offline. */
const OFFLINE_REASONS = new Set<AppendRejection | null>(['failed', 'stalled'])

function clampToSafeInteger(bytes: number): number {
  return Math.min(bytes, Number.MAX_SAFE_INTEGER)
}

/** The internal topics of a streams group are created automatically, so they must not take the names that a link selects. */
function withoutReservedTopics(request: CreateTopicsRequest, image: MetadataImage): CreateTopicsRequest {
  return { ...request, topics: request.topics.filter(({ name }) => reservingLinkOf(image, name) === null) }
}
