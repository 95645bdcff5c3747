import { encryptedNetwork } from '../../base/node-network.ts'
import { BUILT_IN_SERVICES } from '../../extensions/services.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import type { Keyring } from '../../security/model/keyring.ts'
import type { TlsTerminator } from '../../security/tls/tls-terminator.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { checkDirectoryFormat } from '../../storage/directory/directory-format.ts'
import { TIMER_SPILL_FILE_NAME } from '../../storage/files/file-names.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import { AuditTopicWriter } from '../auth/audit-topic-writer.ts'
import { BrokerSecurity } from '../auth/broker-security.ts'
import { openPeerTls } from '../auth/listener-tls.ts'
import { SecretsKeyManager } from '../auth/secrets-key-manager.ts'
import type { AddressClaimReceiver } from '../cluster/address-claims.ts'
import { BrokerHealth } from '../cluster/broker-health.ts'
import { ClusterClock } from '../cluster/cluster-clock.ts'
import type { BrokerIdentity } from '../cluster/cluster-join.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { MetadataQuorumMonitor } from '../cluster/metadata-quorum-monitor.ts'
import { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import { ReplicationTransport } from '../cluster/replication-transport.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerMetrics } from '../metrics/broker-metrics.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import { processDescriptorBudget } from '../net/open-files.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'
import { type TopicConfig, topicConfigOf } from '../options/topic-config.ts'
import { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import { STANDALONE_NETWORK } from '../partition/consensus.ts'
import { LocalTopics } from '../partition/local-topics.ts'
import { logConfigOf } from '../partition/log-config-of.ts'
import { PartitionRegistry } from '../partition/partition-registry.ts'
import { EffectWriter } from '../service-host/effect-writer.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import { createBrokerDispatcher, type DispatcherComponents } from './broker-dispatcher.ts'
import type { BrokerHttpServer } from './broker-http-server.ts'
import type { BoundAddress, BrokerSettings, ClientListener, SettingsWithClock } from './broker-settings.ts'
import {
  establishBrokerIdentity,
  openClusterMember,
  resolveAdvertisedEndpoints,
  startAddressClaimReceiver,
} from './cluster-bootstrap.ts'
import { openCoordinators } from './coordinators.ts'
import { createEgressSender, type SettingsWithSender } from './egress-sender.ts'
import { createEndpointAdmission } from './endpoint-admission.ts'
import { GatewayListeners } from './gateway-listeners.ts'
import { openKafkaListeners } from './kafka-listeners.ts'
import { createLogFileSlots } from './log-file-slots.ts'
import { type MaintenanceTasks, startMaintenanceTasks } from './maintenance-tasks.ts'
import { openMetadata, reconcileLogs } from './metadata-log.ts'
import { type BrokerQuotas, openQuotas } from './quotas.ts'
import { createReplicationThrottleRules } from './replication-throttle-rules.ts'
import { reportUnsafeRecoveries } from './report-unsafe-recoveries.ts'

/** The components that are created at startup and live as long as the broker. */
interface BrokerComponents extends MaintenanceTasks {
  /** This broker's cluster membership, or null for a standalone broker. */
  readonly member: ClusterMember | null
  readonly addressClaims: AddressClaimReceiver | null
  readonly settings: BrokerSettings
  readonly directory: DataDirectory
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  readonly localTopics: LocalTopics
  readonly coordinator: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly batchThreads: BatchWorkerPool
  /** The built-in services, or null if the broker hosts none. */
  readonly services: HostedServices | null
  readonly listeners: readonly ClientListener[]
  readonly dispatcher: RequestDispatcher
  readonly quotas: BrokerQuotas
  readonly security: BrokerSecurity
  /** The HTTP server, or null if the broker has no HTTP listener. */
  readonly httpServer: BrokerHttpServer | null
}

const TAIL_CACHE_BYTES = 16 * 1024 * 1024
const CLOSE_TIMEOUT_MS = 10_000

/**
 * A running broker. This class is the composition root: it only creates, connects and closes the other
 * components. One process can run several brokers, each with its own data directory.
 */
export class Broker {
  readonly #components: BrokerComponents
  readonly #failureCallbacks: ((error: Error) => void)[] = []
  #failure: Error | null = null
  readonly #peerTls: TlsTerminator | null
  #gatewayListeners: GatewayListeners | null = null
  #closing: Promise<void> | null = null

  private constructor(components: BrokerComponents, peerTls: TlsTerminator | null) {
    this.#peerTls = peerTls
    this.#components = components
    components.directory.onFailure = (error) => {
      components.settings.logger.error('data directory failed, shutting down', {
        path: error.path,
        reason: error.message,
      })
      components.httpServer?.onFailed(error)
      components.member?.scheduleDisconnect()
      this.#reportFailure(error)
    }
    components.member?.membershipEnded.catch((error: Error) => this.#reportFailure(error))
    void components.addressClaims?.stopped.then((error) => this.#reportFailure(error))
  }

  #reportFailure(error: Error): void {
    this.#failure ??= error
    for (const callback of this.#failureCallbacks) callback(error)
  }

  /**
   * Opens the data directory, recovers its logs and starts serving clients. Nothing is left open if startup
   * fails.
   * @throws StorageError if the data directory is locked, damaged or full
   * @throws the operating system's error if a port cannot be bound
   */
  static start(input: BrokerSettings): Promise<Broker> {
    let onSettled = () => {}
    const startupSettled = new Promise<void>((resolve) => {
      onSettled = resolve
    })
    return Broker.#start(input, startupSettled).finally(onSettled)
  }

  static async #start(input: BrokerSettings, startupSettled: Promise<void>): Promise<Broker> {
    const clock = new ClusterClock(input.environment, input.logger)
    const withClock = { ...input, clock, environment: clock.environment }
    let broker: Broker | null = null
    const descriptors = withClock.descriptors ?? processDescriptorBudget()
    const withDefaults = {
      descriptors,
      admission: createEndpointAdmission(withClock),
      services: BUILT_IN_SERVICES.map((service) => service.clone()),
      sender: createEgressSender({ ...withClock, descriptors }, () => broker?.ports ?? null, startupSettled),
      ...withClock,
    }
    const httpServer = await openHttpServer(withDefaults)
    const metered =
      httpServer === null ? withDefaults : { ...withDefaults, fileSystem: httpServer.fileSystem }
    let settings: typeof metered = metered
    let peerTls: TlsTerminator | null = null
    try {
      // Bootstrapping and joining can write to the data directory before it is opened.
      await checkDirectoryFormat(input.fileSystem ?? nodeFileSystem, input.options.dataDirectory)
      peerTls = await openPeerTls(metered)
      if (peerTls !== null) settings = { ...metered, encryptedNetwork: encryptedNetwork(peerTls) }
      const identity = await establishBrokerIdentity(settings)
      const options = settings.options.withNodeId(identity.nodeId)
      broker = new Broker(await openBroker({ ...settings, options }, httpServer, identity), peerTls)
    } catch (error) {
      peerTls?.close()
      await httpServer?.close()
      throw error
    }
    try {
      broker.#gatewayListeners = await GatewayListeners.open(settings, broker.#components.security)
    } catch (error) {
      await broker.close()
      throw error
    }
    return broker
  }

  get nodeId(): number {
    return this.#components.directory.nodeId
  }

  get clusterId(): string {
    return this.#components.directory.clusterId
  }

  get dataDirectory(): string {
    return this.#components.directory.path
  }

  get listeners(): readonly BoundAddress[] {
    const { options } = this.#components.settings
    return options.listeners.map(({ host }, index) => ({
      host,
      port: this.#components.listeners[index]!.port,
    }))
  }

  /** The bound address of the HTTP listener, or null if there is none. */
  get http(): BoundAddress | null {
    return this.#components.httpServer?.address ?? null
  }

  /**
   * The bound address of the gRPC listener for Envoy's rate limit service (RLS), or null if there is none.
   */
  get rls(): BoundAddress | null {
    return this.#gatewayListeners?.rls ?? null
  }

  /** The bound address of the Redis protocol (RESP) listener, or null if there is none. */
  get resp(): BoundAddress | null {
    return this.#gatewayListeners?.resp ?? null
  }

  /** The address at which other brokers connect to this one, or null for a standalone broker. */
  get peerAddress(): BoundAddress | null {
    return this.#components.member?.address ?? null
  }

  /** The ports of all listeners, or null until all listeners are open. */
  get ports(): readonly number[] | null {
    if (this.#gatewayListeners === null) return null
    const otherAddresses = [this.http, this.rls, this.resp, this.peerAddress].filter(
      (address) => address !== null,
    )
    return [...this.listeners, ...otherAddresses].map(({ port }) => port)
  }

  /** The metrics served at `/metrics`, or null if the broker has no HTTP listener. */
  get metrics(): BrokerMetrics | null {
    return this.#components.httpServer?.metrics ?? null
  }

  /** The Kafka APIs and versions that this broker advertises to clients. */
  get apis(): readonly AdvertisedApi[] {
    return this.#components.dispatcher.served.advertised
  }

  /**
   * Takes a consistent cluster snapshot for a backup, which blocks producers for a few milliseconds. See
   * `ClusterSnapshotCoordinator.take`.
   */
  takeClusterSnapshot(
    ...args: Parameters<MaintenanceTasks['clusterSnapshots']['take']>
  ): ReturnType<MaintenanceTasks['clusterSnapshots']['take']> {
    return this.#components.clusterSnapshots.take(...args)
  }

  /**
   * Registers a callback for fatal errors, such as a failed data directory or removal from the cluster. The
   * caller must still close the broker afterwards.
   */
  onFailure(callback: (error: Error) => void): void {
    this.#failureCallbacks.push(callback)
    if (this.#failure !== null) callback(this.#failure)
  }

  /**
   * Shuts down gracefully: completes in-flight requests, flushes accepted writes, and closes the data
   * directory so that the next start needs no recovery scan.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { compactor, coordinator, directory, logMaintenance, batchThreads, scrubber } = this.#components
    const {
      localTopics,
      listeners,
      metadata,
      httpServer,
      quotas,
      registry,
      security,
      services,
      transactions,
    } = this.#components
    httpServer?.onDraining()
    await this.#gatewayListeners?.close()
    await security.audit?.close()
    await this.#components.member?.prepareShutdown(registry)
    logMaintenance.close()
    localTopics.close()
    registry.drain()
    coordinator.host.close()
    transactions.host.close()
    await services?.close()
    await Promise.all(listeners.map((listener) => listener.close(CLOSE_TIMEOUT_MS)))
    security.close()
    metadata.close()
    await Promise.all([compactor.close(), batchThreads.close(), scrubber.close()])
    registry.close()
    await this.#components.member?.close()
    this.#peerTls?.close()
    quotas.clients.cluster.close()
    try {
      await directory.close()
    } finally {
      await httpServer?.close()
    }
  }
}

/** Returns whether the error comes from a failed system call, such as binding a port. */
function isSyscallError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error
}

/**
 * Opens the HTTP server, or resolves to null if the broker runs without one. The HTTP code is imported only
 * if a listener is configured.
 */
async function openHttpServer(settings: BrokerSettings): Promise<BrokerHttpServer | null> {
  if (settings.options.httpListener === null) return null
  const { BrokerHttpServer } = await import('./broker-http-server.ts')
  try {
    return await BrokerHttpServer.open(settings)
  } catch (error) {
    if (settings.isHttpListenerOptional !== true || !isSyscallError(error)) throw error
    const address = settings.options.get('http.listener')
    settings.logger.warn(
      'failed to open the HTTP listener, continuing without HTTP; choose another address with --http HOST:PORT',
      {
        address,
        reason: error.message,
      },
    )
    return null
  }
}

async function openBroker(
  settings: SettingsWithSender & SettingsWithClock,
  httpServer: BrokerHttpServer | null,
  identity: BrokerIdentity,
): Promise<BrokerComponents> {
  const { options, environment, logger } = settings
  const replication = options.peerListener === null ? null : new ReplicationTransport(environment)
  const network = replication ?? STANDALONE_NETWORK
  const registry = new PartitionRegistry({ nodeId: options.nodeId, environment, logger, network })
  const defaults = topicConfigOf(new Map(), options)
  const directory = await DataDirectory.open({
    path: options.dataDirectory,
    fileSystem: settings.fileSystem ?? nodeFileSystem,
    environment,
    logger,
    nodeId: options.nodeId,
    clusterId: identity.clusterId,
    directoryId: identity.directoryId,
    tailCache: new TailCache(TAIL_CACHE_BYTES),
    ...(settings.processId === undefined ? {} : { processId: settings.processId }),
    configOf: () => logConfigOf(defaults),
    ...(settings.descriptors === undefined ? {} : { fileSlots: createLogFileSlots(settings.descriptors) }),
    checkpointMs: options.get('log.flush.offset.checkpoint.interval.ms'),
    hooksOf: (topic, index) => registry.hooksOf(topic, index),
    diskSpaceLimits: options.diskSpaceLimits,
  })
  let member: ClusterMember | null = null
  try {
    httpServer?.onRecovered(directory)
    member = replication === null ? null : await openClusterMember(settings, directory, replication, identity)
    const cluster = { ...identity, member }
    const components = await createComponents(settings, directory, registry, defaults, httpServer, cluster)
    if (directory.health.failure !== null) throw directory.health.failure
    return components
  } catch (error) {
    await member?.close()
    registry.close()
    await directory.close()
    throw error
  }
}

async function createComponents(
  settings: SettingsWithSender & SettingsWithClock,
  directory: DataDirectory,
  registry: PartitionRegistry,
  defaults: TopicConfig,
  httpServer: BrokerHttpServer | null,
  cluster: BrokerIdentity & { readonly member: ClusterMember | null },
): Promise<BrokerComponents> {
  const { environment, logger } = settings
  const { member } = cluster
  registry.attach(directory)
  const metadata = await openMetadata(settings, directory, registry, defaults, cluster)
  const addressClaims = startAddressClaimReceiver(settings, cluster, metadata)
  registry.setImage(metadata.image)
  const localTopics = new LocalTopics({ registry, metadata, environment, logger })
  await localTopics.start(await reconcileLogs(settings, directory, metadata))
  const calls = member === null ? null : new PartitionLeaderRpc(member.peers, registry)
  const coordinators = await openCoordinators(settings, { metadata, registry, localTopics, calls }, defaults)
  const batchThreads = new BatchWorkerPool()
  const quotas = openQuotas(settings, metadata, member)
  const { producerIds } = coordinators
  const security = await openSecurity(settings, { metadata, registry, producerIds, calls })
  const core = { metadata, registry, localTopics, batchThreads, calls, quotas: quotas.clients, security }
  const secretsKey = await SecretsKeyManager.open(settings, metadata, member?.peers ?? null)
  const health = new BrokerHealth({
    ...settings,
    ...cluster,
    ...coordinators,
    ...core,
    claims: addressClaims,
    secretsKey,
  })
  const components = { health, ...core, ...coordinators, ...clusterComponents(member, registry, environment) }
  const services = await openServices(settings, components, secretsKey.keyring)
  attachServices(settings, services, registry, health)
  const dispatcher = createBrokerDispatcher(settings, { ...components, services }, httpServer !== null)
  const { sockets, listeners } = await openClientListeners(settings, dispatcher, metadata, quotas, security)
  await reportUnsafeRecoveries(settings, directory.path, security.audit)
  member?.attachPartitions(
    registry,
    directory.health,
    createReplicationThrottleRules(settings.options, metadata, registry, environment),
  )
  await member?.registerAddresses(await resolveAdvertisedEndpoints(settings, listeners))
  const maintenance = startMaintenanceTasks(settings, { directory, registry, metadata, services, member })
  httpServer?.onReady({
    ...components,
    dispatcher,
    listeners: sockets,
    peers: member?.peers ?? null,
    ...maintenance,
    clock: settings.clock,
    services: services?.hosts ?? new Map(),
    pauseMonitor: services?.pauseMonitor ?? null,
  })
  return {
    ...{ member, addressClaims, settings, directory, registry, metadata, localTopics },
    coordinator: coordinators.coordinator,
    transactions: coordinators.transactions,
    ...maintenance,
    batchThreads,
    services,
    listeners,
    dispatcher,
    quotas,
    security,
    httpServer,
  }
}

/** Connects the services to record deletion, health reporting and fencing token checks. */
function attachServices(
  settings: BrokerSettings,
  services: HostedServices | null,
  registry: PartitionRegistry,
  health: BrokerHealth,
): void {
  if (services !== null) {
    registry.beforeDeleteRecords = (partition, offset) => services.releaseRecordsBefore(partition, offset)
    health.serviceProblems = () => services.truncationMonitor.problems()
  }
  for (const { lockTokensOf } of settings.services ?? [])
    if (lockTokensOf !== null) registry.tokensOf = lockTokensOf
}

/** Sets up authentication, authorization and the audit log, which the broker writes to an internal topic. */
function openSecurity(
  settings: BrokerSettings,
  dependencies: ConstructorParameters<typeof EffectWriter>[0] & { readonly metadata: MetadataNode },
): Promise<BrokerSecurity> {
  const auditWriter = new AuditTopicWriter(dependencies.metadata, new EffectWriter(dependencies))
  return BrokerSecurity.open(settings, dependencies.metadata, (records) => auditWriter.write(records))
}

/**
 * Opens the Kafka listeners. `sockets` lists the real TCP listeners, and is empty if the settings inject
 * another implementation.
 */
async function openClientListeners(
  settings: BrokerSettings,
  dispatcher: RequestDispatcher,
  metadata: MetadataNode,
  quotas: BrokerQuotas,
  security: BrokerSecurity,
): Promise<{ readonly sockets: readonly KafkaListener[]; readonly listeners: readonly ClientListener[] }> {
  if (settings.openClientListeners !== undefined) {
    const saslOptionsFor = (name: string) => security.saslOptionsFor(name)
    return { sockets: [], listeners: await settings.openClientListeners(dispatcher, saslOptionsFor) }
  }
  const sockets = await openKafkaListeners(settings, dispatcher, metadata, quotas.connections, security)
  return { sockets, listeners: sockets }
}

/**
 * Returns the components behind the leader election and metadata quorum APIs. A standalone broker describes
 * the quorum from its local log.
 */
function clusterComponents(
  member: ClusterMember | null,
  registry: PartitionRegistry,
  environment: BrokerSettings['environment'],
): Pick<DispatcherComponents, 'elections' | 'quorum'> {
  const metadataLog = registry.privatePartition(METADATA_TOPIC)!
  return {
    elections: member?.startLeaderElections(registry) ?? null,
    quorum: member?.quorum ?? new MetadataQuorumMonitor(metadataLog, null, environment),
  }
}

/**
 * Starts the built-in services, or resolves to null if none is configured. The hosting code is imported only
 * if needed.
 */
async function openServices(
  settings: SettingsWithSender,
  components: Omit<DispatcherComponents, 'services'> & { readonly calls: PartitionLeaderRpc | null },
  keyring: Keyring,
): Promise<HostedServices | null> {
  const { services = [], sender, environment, logger } = settings
  if (services.length === 0) return null
  const { HostedServices } = await import('../service-host/hosted-services.ts')
  const { fileSystem = nodeFileSystem, options } = settings
  const timerSpillFile = { fileSystem, path: `${options.dataDirectory}/${TIMER_SPILL_FILE_NAME}` }
  return HostedServices.open(services, {
    ...components,
    options,
    sender,
    keyring,
    environment,
    logger,
    timerSpillFile,
  })
}
