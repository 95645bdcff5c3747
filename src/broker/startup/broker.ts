import { ErrorBoundary } from '../../base/error-boundary.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import { IpNetwork } from '../../base/ip-network.ts'
import { encryptedNetwork, nodeNetwork } from '../../base/node-network.ts'
import { useTimeZoneDirectory } from '../../base/time-zone-directory.ts'
import { DirectHttpSender } from '../../egress/direct-http-sender.ts'
import { createSystemDnsLookup, localAddresses } from '../../egress/system-dns-lookup.ts'
import type { AdminBackend } from '../../gateway/admin/admin-backend.ts'
import { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import { Isolation } from '../../model/broker/isolation.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { checkDirectoryFormat } from '../../storage/directory/directory-format.ts'
import { throwIfRestoreUnfinished } from '../../storage/directory/restore-marker.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import { migrateDirectory } from '../../storage/migration/migrate-directory.ts'
import { LazyArchive } from '../archive/lazy-archive.ts'
import { AuditTopicWriter } from '../auth/audit-topic-writer.ts'
import { BrokerSecurity } from '../auth/broker-security.ts'
import { openPeerTls } from '../auth/listener-tls.ts'
import { SecretsKeyManager } from '../auth/secrets-key-manager.ts'
import type { BoundAddress, BrokerSettings } from '../broker-settings.ts'
import { ACTIVITY_QUERY, ACTIVITY_REQUEST } from '../cluster/activity-schema.ts'
import { BrokerHealth } from '../cluster/broker-health.ts'
import { ClusterClock } from '../cluster/cluster-clock.ts'
import type { ClusterSnapshotCoordinator } from '../cluster/cluster-snapshot-coordinator.ts'
import { serveLogRanges } from '../cluster/log-ranges.ts'
import { MetadataQuorumMonitor } from '../cluster/metadata-quorum/metadata-quorum-monitor.ts'
import { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import { ReplicationTransport } from '../cluster/replication-transport.ts'
import { WriteFenceCoordinator } from '../cluster/write-fence-coordinator.ts'
import { openEncryption } from '../encryption/open-encryption.ts'
import { ENVELOPE_REQUEST, ENVELOPE_STEP } from '../envelope/envelope-schema.ts'
import { LazyErasures, reserveErasedOffsets } from '../erasure/lazy-erasures.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { BrokerMetrics } from '../metrics/broker-metrics.ts'
import { LazyLinkControl } from '../mirror/control/lazy-link-control.ts'
import { LazyMirrors } from '../mirror/lazy-mirrors.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import { processDescriptorBudget } from '../net/open-file-limit.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import { STANDALONE_NETWORK } from '../partition/consensus.ts'
import { LocalTopics } from '../partition/local-topics.ts'
import { PartitionRegistry } from '../partition/partition-registry.ts'
import { logConfigOf } from '../partition/topic-to-log-config.ts'
import { EffectWriter } from '../service-host/effect-writer.ts'
import { BUILT_IN_SERVICES, HostedServices } from '../service-host/hosted-services.ts'
import { KeyedBatchWriter } from '../service-host/keyed-batch-writer.ts'
import { registerRedriveProgress } from '../service-host/redrive-progress.ts'
import { LazyShareDelivery } from '../share/lazy-share-delivery.ts'
import { LazyShareState } from '../share/state/lazy-share-state.ts'
import type { AdminComponents, BrokerAdminBackend } from './admin-backend.ts'
import { brokerCapacities } from './broker-capacities.ts'
import type { BrokerComponents, ResolvedSettings, ServingComponents } from './broker-components.ts'
import { createBrokerDispatcher } from './broker-dispatcher.ts'
import type { BrokerHttpServer } from './broker-http-server.ts'
import {
  establishBrokerIdentity,
  openClusterMember,
  resolveAdvertisedEndpoints,
  startAddressClaimReceiver,
} from './cluster-bootstrap.ts'
import { openCoordinators } from './coordinators.ts'
import { GatewayListeners } from './gateway-listeners.ts'
import { openKafkaListeners } from './kafka-listeners.ts'
import { createLogFileSlots } from './log-file-descriptor-budget.ts'
import { startMaintenanceTasks } from './maintenance-tasks.ts'
import { MetadataLogRepairedError, openMetadata, reconcileLogs } from './metadata-log.ts'
import { openQuotas } from './quotas.ts'
import { createReplicationThrottleRules } from './replication-throttle-rules.ts'
import { reportUnsafeRecoveries } from './report-unsafe-recoveries.ts'

/** All components of a broker that has started. */
interface OpenComponents extends ServingComponents {
  /** The HTTP server, or null if the broker has no HTTP listener. */
  readonly httpServer: BrokerHttpServer | null
  readonly gateways: GatewayListeners
  readonly clock: ClusterClock
}

const TAIL_CACHE_BYTES = 16 * 1024 * 1024
const CLOSE_TIMEOUT_MS = 10_000

/**
 * A running broker. This class is the composition root: it only creates, connects and closes the other
 * components. One process can run several brokers, each with its own data directory.
 */
export class Broker {
  readonly #options: BrokerOptions
  readonly #components: OpenComponents
  readonly #failureCallbacks: ((error: Error) => void)[] = []
  #failure: Error | null = null
  #closing: Promise<void> | null = null

  private constructor({ options, logger }: BrokerSettings, components: OpenComponents) {
    this.#options = options
    this.#components = components
    components.directory.onFailure = (error) => {
      logger.error('data directory failed, shutting down', { path: error.path, reason: error.message })
      components.httpServer?.onFailed(error)
      components.member?.scheduleDisconnect()
      this.#reportFailure(error)
    }
    components.member?.membershipEnded.catch((error: Error) => this.#reportFailure(error))
    void components.claims?.stopped.then((error) => this.#reportFailure(error))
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
  static async start(input: BrokerSettings): Promise<Broker> {
    const zoneWarning = useTimeZoneDirectory(input.options.get('time.zone.data.dir') || null)
    if (zoneWarning !== null) input.logger.warn('ignored time.zone.data.dir', { reason: zoneWarning })
    let broker: Broker | null = null
    let onSettled = () => {}
    const startupSettled = new Promise<void>((resolve) => {
      onSettled = resolve
    })
    const clock = new ClusterClock(input.environment, input.logger)
    const descriptors = input.descriptors ?? processDescriptorBudget()
    const withClock = { ...input, descriptors, clock, environment: clock.environment }
    const hostPorts = () => broker && [...broker.ports, ...(input.supervision?.hostPorts() ?? [])]
    const settings = {
      fileSystem: nodeFileSystem,
      network: nodeNetwork,
      errorBoundary: ErrorBoundary.of(input),
      tlsByListener: new Map(),
      isolation: new Isolation(),
      admission: createEndpointAdmission(withClock),
      services: BUILT_IN_SERVICES.map((service) => service.clone()),
      sender: createEgressSender(withClock, hostPorts, startupSettled),
      ...withClock,
    }
    const opened: Partial<OpenComponents> = {}
    try {
      add(opened, { encryption: await openEncryption(settings) })
      const { fileSystem } = opened.encryption ?? settings
      broker = new Broker(settings, await openComponents({ ...settings, fileSystem }, opened))
      return broker
    } catch (error) {
      await closeComponents(opened)
      if (error instanceof MetadataLogRepairedError) return Broker.start(input)
      throw error
    } finally {
      onSettled()
    }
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
    return this.#options.listeners.map(({ host }, index) => ({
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
    return this.#components.gateways.rls
  }

  /** The bound address of the Redis protocol (RESP) listener, or null if there is none. */
  get resp(): BoundAddress | null {
    return this.#components.gateways.resp
  }

  /** The bound address of the webhook portal's listener, or null if there is none. */
  get portal(): BoundAddress | null {
    return this.#components.gateways.portal
  }

  /** The address at which other brokers connect to this one, or null for a standalone broker. */
  get peerAddress(): BoundAddress | null {
    return this.#components.member?.address ?? null
  }

  /** The ports of all listeners. */
  get ports(): readonly number[] {
    const addresses = [...this.listeners, this.http, this.rls, this.resp, this.portal, this.peerAddress]
    return addresses.flatMap((address) => address?.port ?? [])
  }

  /** The metrics served at `/metrics`, or null if the broker has no HTTP listener. */
  get metrics(): BrokerMetrics | null {
    return this.#components.httpServer?.metrics ?? null
  }

  /** The Kafka APIs and versions that this broker advertises to clients. */
  get apis(): readonly AdvertisedApi[] {
    return this.#components.dispatcher.served.advertised
  }

  /** The entry point to the operations on links. */
  get links(): LazyLinkControl {
    return this.#components.links
  }

  /** The entry point to the links that copy topics from other clusters. */
  get mirrors(): LazyMirrors {
    return this.#components.mirrors
  }

  /** The entry point to tiered storage. */
  get archive(): LazyArchive {
    return this.#components.archive
  }

  /** The entry point to the erasure of records by key. */
  get erasures(): LazyErasures {
    return this.#components.erasures
  }

  /** Encryption at rest, or null if it is off. */
  get encryption(): BrokerComponents['encryption'] {
    return this.#components.encryption
  }

  /** Takes consistent cluster snapshots for backups. */
  get clusterSnapshots(): ClusterSnapshotCoordinator {
    return this.#components.clusterSnapshots
  }

  /** Fences the cluster, and runs the steps of a planned switch. */
  get writeFence(): WriteFenceCoordinator {
    return this.#components.writeFence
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
    this.#closing ??= closeComponents(this.#components)
    return this.#closing
  }
}

/**
 * Adds components to `opened`, so that they are closed if a later step of startup fails. Also narrows the
 * type of `opened`, so the compiler rejects a step that uses a component before it exists.
 */
function add<Opened extends object, Name extends keyof OpenComponents>(
  opened: Opened,
  components: Pick<OpenComponents, Name>,
): asserts opened is Opened & Pick<OpenComponents, Name> {
  Object.assign(opened, components)
}

/** Opens all components of a broker, and adds each one to `opened` as soon as it exists. */
async function openComponents(
  initial: ResolvedSettings,
  opened: Partial<OpenComponents> & Pick<OpenComponents, 'encryption'>,
): Promise<OpenComponents> {
  const { environment, logger } = initial
  const gateways = () => opened.gateways
  add(opened, { clock: initial.clock, httpServer: await openHttpServer(initial) })
  const metered = { ...initial, fileSystem: opened.httpServer?.fileSystem ?? initial.fileSystem }
  // Bootstrapping and joining can write to the data directory before it is opened.
  await throwIfRestoreUnfinished(initial.fileSystem, initial.options.dataDirectory)
  await migrateDirectory({ ...initial, path: initial.options.dataDirectory })
  await checkDirectoryFormat(initial.fileSystem, initial.options.dataDirectory)
  add(opened, { peerTls: await openPeerTls(metered) })
  const peerNetwork = opened.peerTls === null ? initial.network : encryptedNetwork(opened.peerTls)
  add(opened, { identity: await establishBrokerIdentity({ ...metered, network: peerNetwork }) })
  const { nodeId } = opened.identity
  const settings = { ...metered, options: initial.options.withNodeId(nodeId) }

  const replication =
    settings.options.peerListener && new ReplicationTransport(environment, settings.options.raftTimeouts)
  const network = replication ?? STANDALONE_NETWORK
  const services = () => opened.services ?? null
  add(opened, { registry: new PartitionRegistry({ nodeId, environment, logger, network, services }) })
  const defaults = topicConfigOf(new Map(), settings.options)
  add(opened, { directory: await openDataDirectory(settings, opened, defaults) })
  opened.httpServer?.onRecovered(opened.directory)
  add(opened, {
    member: replication && (await openClusterMember(settings, opened, replication, peerNetwork)),
  })
  opened.registry.attach(opened.directory)
  add(opened, { metadata: await openMetadata(settings, opened, defaults) })
  add(opened, { claims: startAddressClaimReceiver(settings, opened) })
  const { registry, directory, member, metadata } = opened
  registry.image = metadata.image
  add(opened, { localTopics: new LocalTopics({ ...settings, registry, metadata }) })
  await opened.localTopics.start(await reconcileLogs(settings, directory, metadata))
  add(opened, { calls: member && new PartitionLeaderRpc(member.peers, registry) })
  add(opened, { archive: new LazyArchive({ ...initial, ...opened, options: settings.options }) })
  await opened.archive.start()

  add(opened, await openCoordinators(settings, opened, defaults))
  add(opened, { batchThreads: new BatchWorkerPool() })
  const keysMax = dynamicOption('http.idempotency.keys.max', settings.options, metadata)
  add(opened, { keyedBatches: new KeyedBatchWriter({ ...opened, environment, keysMax }) })
  add(opened, openQuotas(settings, metadata, member))
  const effects = new EffectWriter({ ...opened, environment })
  const audit = new AuditTopicWriter(metadata, effects)
  add(opened, { security: await BrokerSecurity.open(settings, metadata, (records) => audit.write(records)) })
  const secretsKey = await SecretsKeyManager.open(settings, metadata, member?.peers ?? null)
  add(opened, { elections: member?.startLeaderElections() ?? null })
  const metadataLog = registry.privatePartition(METADATA_TOPIC)!
  add(opened, { quorum: member?.quorum ?? new MetadataQuorumMonitor(metadataLog, null, environment) })
  const portalUrl = () => settings.options.portalUrl(gateways()?.portal?.port)
  const hosting = { ...settings, ...opened, effects, keyring: secretsKey.keyring, portalUrl }
  const redriveProgress = registerRedriveProgress(hosting)
  add(opened, { services: new HostedServices(settings.services, { ...hosting, redriveProgress }) })
  const takeSnapshot = () => opened.clusterSnapshots!.take({ isPartial: false })
  add(opened, { writeFence: new WriteFenceCoordinator({ ...hosting, ...opened, takeSnapshot }) })
  add(opened, { shareState: new LazyShareState({ ...settings, ...opened }) })
  add(opened, { shareDelivery: new LazyShareDelivery({ ...settings, ...opened }) })
  add(opened, { mirrors: new LazyMirrors({ ...hosting, owners: opened.services.owners }) })
  add(opened, { links: new LazyLinkControl({ ...hosting, ...opened, owners: opened.services.owners }) })
  const heldPartitions = () => opened.logMaintenance?.heldPartitions ?? []
  const backups = () => opened.clusterSnapshots?.backups ?? []
  const capacities = () => brokerCapacities(settings, opened)
  add(opened, {
    health: new BrokerHealth({ ...settings, ...opened, secretsKey, heldPartitions, backups, capacities }),
  })
  await opened.services.start()
  await opened.shareState.start()
  await opened.shareState.importFromKafka()
  serveLogRanges(opened)
  await settings.supervision?.waitToServe()
  return startServing(settings, opened)
}

/** Opens the client listeners and starts the background tasks, and adds them to `opened`. */
async function startServing(
  settings: ResolvedSettings,
  opened: BrokerComponents & Pick<OpenComponents, 'httpServer' | 'clock'>,
): Promise<OpenComponents> {
  const { registry, directory, member, metadata, security, httpServer } = opened
  add(opened, { dispatcher: createBrokerDispatcher(settings, opened, httpServer !== null) })
  opened.quorum.trackIsolation(settings.isolation, () => metadata.image.brokers.keys(), settings.logger)
  await reserveErasedOffsets(opened)
  const injected = await settings.openClientListeners?.(opened.dispatcher, (name) =>
    security.saslOptionsFor(name),
  )
  const tcpListeners =
    injected === undefined ? await openKafkaListeners(settings, opened, opened.dispatcher) : []
  add(opened, { listeners: injected ?? tcpListeners })
  for (const { traffic } of tcpListeners) settings.admission.otherTraffic.push(() => traffic.receivedBytes)
  const loadAdminBackend = serveAdminBackend(settings, opened, tcpListeners)
  await reportUnsafeRecoveries(settings, directory.path, security.audit)
  const throttles = createReplicationThrottleRules(settings.options, metadata, registry, settings.environment)
  member?.attachPartitions(directory.health, throttles)
  if (member !== null) {
    const endpoints = await resolveAdvertisedEndpoints(settings, opened.listeners)
    await member.registerAddresses({ endpoints, httpUrl: httpServer?.advertisedUrl(endpoints[0]!.host) })
  }
  add(opened, startMaintenanceTasks(settings, opened))
  add(opened, { erasures: new LazyErasures({ ...settings, ...opened }) })
  opened.links.start(loadAdminBackend)
  if (directory.health.failure !== null) throw directory.health.failure
  add(opened, { gateways: new GatewayListeners() })
  await opened.gateways.open(settings, security, httpServer)
  // `Broker` handles disk failures only from its construction on.
  if (directory.health.failure !== null) throw directory.health.failure
  // This must be the last step: a ready broker serves on every listener, and its startup can no longer fail.
  httpServer?.onReady(opened, tcpListeners, loadAdminBackend)
  return opened
}

/** Closes the components of a running broker, or those that a failed startup has opened. */
async function closeComponents(opened: Partial<OpenComponents>): Promise<void> {
  const { httpServer, registry, member, security, listeners = [] } = opened
  httpServer?.onDraining()
  await opened.gateways?.close()
  opened.links?.close()
  await security?.audit?.close()
  opened.services?.prepareShutdown()
  // A controlled shutdown requires a broker that has attached its partitions and registered its addresses.
  if (opened.gateways !== undefined) await member?.prepareShutdown()
  opened.mirrors?.close()
  opened.logMaintenance?.close()
  opened.archive?.close()
  const erasuresClosed = opened.erasures?.close()
  opened.localTopics?.close()
  registry?.drain()
  opened.shareDelivery?.close()
  opened.shareState?.close()
  opened.coordinator?.host.close()
  opened.transactions?.host.close()
  await opened.services?.close()
  await Promise.all(listeners.map((listener) => listener.close(CLOSE_TIMEOUT_MS)))
  security?.close()
  opened.metadata?.close()
  await Promise.all([
    opened.compactor?.close(),
    opened.batchThreads?.close(),
    opened.scrubber?.close(),
    opened.encryption?.close(),
    erasuresClosed,
  ])
  registry?.close()
  const clockClosed = opened.clock?.close()
  // A write to a failed disk may never return.
  if (opened.directory?.health.failure === null) await clockClosed
  await member?.close()
  opened.peerTls?.close()
  opened.quotas?.cluster.close()
  try {
    await opened.directory?.close()
  } finally {
    await httpServer?.close()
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
async function openHttpServer(settings: ResolvedSettings): Promise<BrokerHttpServer | null> {
  if (settings.options.httpListener === null) return null
  const { BrokerHttpServer } = await import('./broker-http-server.ts')
  try {
    return await BrokerHttpServer.open(settings)
  } catch (error) {
    if (settings.isHttpListenerOptional !== true || settings.supervision || !isSyscallError(error))
      throw error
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

function openDataDirectory(
  settings: ResolvedSettings,
  { identity, registry }: Pick<BrokerComponents, 'identity' | 'registry'>,
  defaults: TopicConfig,
): Promise<DataDirectory> {
  const { options } = settings
  return DataDirectory.open({
    ...settings,
    ...identity,
    path: options.dataDirectory,
    tailCache: new TailCache(TAIL_CACHE_BYTES),
    configOf: () => logConfigOf(defaults),
    fileSlots: createLogFileSlots(settings.descriptors),
    checkpointMs: options.get('log.flush.offset.checkpoint.interval.ms'),
    hooksOf: (topic, index) => registry.hooksOf(topic, index),
    diskSpaceLimits: options.diskSpaceLimits,
  })
}

/**
 * Creates the default client for outbound HTTP requests, such as webhook deliveries, with SSRF protection.
 * @param ports returns the ports of the broker's own listeners, or null while they are being opened
 */
function createEgressSender(
  { options, environment, descriptors }: BrokerSettings,
  ports: () => readonly number[] | null,
  started: Promise<void>,
): HttpSender {
  return new DirectHttpSender({
    environment,
    descriptors,
    allowed: options.get('egress.allowed.networks').map((text) => new IpNetwork(text)),
    tenantAllowed: options.get('egress.tenant.allowed.networks').map((text) => new IpNetwork(text)),
    listeners: { ports, addresses: localAddresses },
    started,
    lookup: createSystemDnsLookup(),
  })
}

/**
 * The minimum request memory, in request bodies of the maximum size. One user may use half of the memory and
 * must fit two bodies.
 */
const REQUEST_BODIES_MIN = 4

/**
 * Creates the admission control (connection, memory and waiting-request limits) for the HTTP, Redis and gRPC
 * listeners.
 */
function createEndpointAdmission({ options, environment }: BrokerSettings): AdmissionControl {
  return new AdmissionControl(environment, {
    'endpoint.max.connections.per.user': options.get('endpoint.max.connections.per.user'),
    'endpoint.max.unauthenticated.connections': options.get('endpoint.max.unauthenticated.connections'),
    'endpoint.request.memory.max.bytes': Math.max(
      options.get('endpoint.request.memory.max.bytes'),
      REQUEST_BODIES_MIN * options.get('http.request.max.bytes'),
    ),
    'http.max.waiting.requests': options.get('http.max.waiting.requests'),
    'http.max.waiting.requests.per.user': options.get('http.max.waiting.requests.per.user'),
  })
}

/**
 * Serves the admin API's requests from other brokers, which a broker without an HTTP listener must do too.
 * Returns a function that loads the backend on first use.
 */
function serveAdminBackend(
  settings: ResolvedSettings,
  components: AdminComponents,
  listeners: readonly KafkaListener[],
): () => Promise<AdminBackend> {
  let loading: Promise<BrokerAdminBackend> | undefined
  const load = () => {
    loading ??= import('./admin-backend.ts').then(
      ({ BrokerAdminBackend }) => new BrokerAdminBackend(settings, components, listeners),
    )
    return loading
  }
  const peers = components.member?.peers
  peers?.serve(ENVELOPE_REQUEST, ENVELOPE_STEP, async (step, _from, peer) =>
    (await load()).receiver.handle(step, peer),
  )
  peers?.serve(ACTIVITY_REQUEST, ACTIVITY_QUERY, async (query) => (await load()).localActivity(query))
  return load
}
