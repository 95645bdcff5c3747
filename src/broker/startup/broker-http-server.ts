import { SERVICE_INPUT_TOPICS } from '../../extensions/service-topics-and-configs.ts'
import type { AdminBackend } from '../../gateway/admin/admin-backend.ts'
import type { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import { HttpRequestStats } from '../../gateway/admission/http-request-stats.ts'
import type { LocalBrokerAddress } from '../../gateway/http/gateway-kafka-client.ts'
import { HealthProbes } from '../../gateway/http/health.ts'
import type { HttpListener } from '../../gateway/http/http-listener.ts'
import { LazyHttpListener, type LoadListener } from '../../gateway/http/lazy-http-listener.ts'
import { LazyRecordHandlers } from '../../gateway/http/lazy-record-handlers.ts'
import { httpProblemError } from '../../gateway/http/problem.ts'
import { Profiler } from '../../gateway/http/profiler.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { RoleStore } from '../../security/acl/role-store.ts'
import type { AclRouteContext } from '../../security/acl/routes.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { type MeteredFileSystem, meteredFileSystem } from '../../storage/files/metered-file-system.ts'
import { HttpEndpointAuth } from '../auth/http-endpoint-auth.ts'
import { openListenerTls } from '../auth/listener-tls.ts'
import type { BoundAddress } from '../broker-settings.ts'
import { encryptionMetrics } from '../encryption/encryption-metrics.ts'
import { erasureMetrics } from '../erasure/erasure-metrics.ts'
import { automaticTopicCreation } from '../metadata/metadata-command.ts'
import { archiveMetrics } from '../metrics/archive-metrics.ts'
import { authMetrics } from '../metrics/auth-metrics.ts'
import { BrokerMetrics } from '../metrics/broker-metrics.ts'
import {
  backupLagMetric,
  backupMetrics,
  capacityMetric,
  clockMetrics,
  configMetrics,
  downBrokersMetric,
  replicationMetrics,
} from '../metrics/cluster-metrics.ts'
import { coordinatorMetrics } from '../metrics/coordinator-metrics.ts'
import { groupLagMetrics } from '../metrics/group-lag.ts'
import { gauge } from '../metrics/metric-family.ts'
import { linkSyncMetrics, mirrorMetrics } from '../metrics/mirror-metrics.ts'
import {
  certificateMetric,
  endpointMetrics,
  httpMetrics,
  internalErrorMetric,
  networkMetrics,
  peerMetrics,
  quotaMetrics,
} from '../metrics/network-metrics.ts'
import { EventLoopDelayMonitor, processMetrics } from '../metrics/process-metrics.ts'
import {
  linkServiceMetrics,
  pausedDefinitionMetric,
  serviceMemoryMetrics,
  serviceMetrics,
} from '../metrics/service-metrics.ts'
import { shareMetrics } from '../metrics/share-metrics.ts'
import { directoryMetrics, diskMetrics, logMaintenanceMetrics } from '../metrics/storage-metrics.ts'
import { idempotencyKeyMetrics, topicMetrics } from '../metrics/topic-metrics.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import { formatHostAndPort } from '../options/host-and-port.ts'
import { isWildcard } from '../options/listeners.ts'
import type { Partition } from '../partition/partition.ts'
import type { ResolvedSettings, ServingComponents } from './broker-components.ts'

const CLOSE_TIMEOUT_MS = 2000

/**
 * The broker's HTTP server: health checks, metrics, profiling and the REST API.
 *
 * It opens before the data directory and closes last, so that health checks work during recovery and
 * shutdown. A broker without an HTTP listener never loads this module.
 */
export class BrokerHttpServer {
  readonly health = new HealthProbes()
  readonly metrics: BrokerMetrics
  /** The broker's file system, wrapped to collect disk metrics. */
  readonly fileSystem: MeteredFileSystem
  /** The admission controls whose listeners the metrics report. */
  readonly admissions: AdmissionControl[]
  /** The request counts of the webhook portal, which the metrics report apart from those of the API. */
  readonly portalStats: HttpRequestStats
  readonly #settings: ResolvedSettings
  readonly #loopDelay: EventLoopDelayMonitor
  readonly #profiler: Profiler
  readonly #records: LazyRecordHandlers
  /**
   * The stores behind the ACL and role routes. Undefined until the broker is ready, and null if it has no
   * authorizer.
   */
  #aclContext: AclRouteContext | null | undefined
  /** The broker components that serve clients, or null until the broker is ready. */
  #components: ServingComponents | null = null
  /** Loads the backend of the HTTP admin API. Null while the broker is starting or shutting down. */
  #loadAdminBackend: (() => Promise<AdminBackend>) | null = null
  readonly #auth: HttpEndpointAuth
  #listener: HttpListener | LazyHttpListener | null = null
  #recoveryStartedMs = 0

  private constructor(settings: ResolvedSettings) {
    const { environment, fileSystem } = settings
    this.#settings = settings
    this.metrics = new BrokerMetrics(environment)
    this.admissions = [settings.admission]
    this.portalStats = new HttpRequestStats(environment)
    this.#loopDelay = new EventLoopDelayMonitor(environment)
    this.#profiler = new Profiler(environment)
    this.#records = new LazyRecordHandlers(environment)
    this.#auth = new HttpEndpointAuth(settings)
    this.fileSystem = meteredFileSystem(fileSystem, environment)
  }

  /**
   * Starts the server on the `http.listener` address.
   * @throws the operating system's error, such as EADDRINUSE, if the address cannot be bound
   */
  static async open(settings: ResolvedSettings): Promise<BrokerHttpServer> {
    const { options, environment, logger } = settings
    const server = new BrokerHttpServer(settings)
    const { health, metrics } = server
    const ready = gauge('millrace_ready', '1 if the broker is ready for clients, otherwise 0.', () =>
      health.isReady ? 1 : 0,
    )
    metrics.add(processMetrics(server.#loopDelay), [ready], diskMetrics(server.fileSystem))
    const endpoints = () => server.admissions.flatMap((admission) => admission.endpoints)
    metrics.add(endpointMetrics(endpoints), [internalErrorMetric(settings.errorBoundary)])
    metrics.add([certificateMetric(settings.tlsByListener)])
    const stats = new HttpRequestStats(environment)
    metrics.add(httpMetrics('http', stats), httpMetrics('portal', server.portalStats))
    const isExplicitlyConfigured = settings.isHttpListenerOptional !== true
    const listenerOptions = {
      ...options.httpListener!,
      isRouterPreloaded: isExplicitlyConfigured,
      environment,
      logger,
      stats,
      connectionsMax: options.get('http.max.connections'),
      descriptors: settings.descriptors,
      admission: settings.admission,
      isolation: settings.isolation,
      errorBoundary: settings.errorBoundary,
      bodyBytesMax: options.get('http.request.max.bytes'),
      headerTimeoutMs: options.get('http.header.timeout.ms'),
      security: server.#auth,
      hostNames: options.hostNames,
      publicOrigins: options.get('http.public.origins') ?? [],
      isConsoleReadOnly: options.get('console.read.only'),
      encryption: await openListenerTls(settings, { name: 'HTTP' }),
    }
    const openListener: LoadListener = async (socketServer) => {
      const routes = await server.#loadRoutes()
      const { HttpListener } = await import('../../gateway/http/http-listener.ts')
      return HttpListener.open({ ...listenerOptions, routes }, socketServer)
    }
    server.#listener =
      isExplicitlyConfigured || listenerOptions.encryption !== null || settings.supervision
        ? await openListener()
        : await LazyHttpListener.open(listenerOptions, openListener)
    // On the default listener, event loop sampling starts only with the first scrape.
    if (isExplicitlyConfigured) server.#loopDelay.task.start()
    server.#recoveryStartedMs = environment.monotonicMs()
    settings.supervision?.onHttpListening(server.address)
    logger.info('serving HTTP', { ...server.address })
    return server
  }

  async #loadRoutes() {
    const { brokerHttpRoutes } = await import('./broker-http-routes.ts')
    return brokerHttpRoutes(this.#settings, {
      health: this.health,
      metrics: this.metrics,
      loopDelay: this.#loopDelay,
      profiler: this.#profiler,
      records: this.#records,
      auth: this.#auth,
      aclContext: () => this.#aclContext,
      components: () => this.#components,
      adminBackend: async () => this.#loadAdminBackend?.() ?? null,
    })
  }

  /** The bound address of the HTTP listener. */
  get address(): BoundAddress {
    return { host: this.#settings.options.httpListener!.host, port: this.#listener?.port ?? 0 }
  }

  /**
   * Returns the base URL at which clients reach this broker itself, without a final slash.
   * @param kafkaHost the advertised host of the first Kafka listener
   */
  advertisedUrl(kafkaHost: string): string {
    const { options } = this.#settings
    const { host, port } = this.address
    const scheme = options.protocolOf('HTTP').endsWith('SSL') ? 'https' : 'http'
    const advertisedHost = isWildcard(host) || host === options.listeners[0]!.host ? kafkaHost : host
    const url =
      options.get('http.advertised.url') ?? `${scheme}://${formatHostAndPort({ host: advertisedHost, port })}`
    return url.replace(/:0(?=\/|$)/, `:${port}`).replace(/\/+$/, '')
  }

  /** Reports that log recovery has finished, and registers the metrics of the data directory. */
  onRecovered(directory: DataDirectory): void {
    const recoveryDurationMs = this.#settings.environment.monotonicMs() - this.#recoveryStartedMs
    this.health.phase = 'loading'
    this.health.isDiskFull = () => directory.health.isRejectingProduce
    this.metrics.add(directoryMetrics(directory, this.fileSystem, recoveryDurationMs))
  }

  /**
   * Reports that the broker is ready for clients, registers the remaining metrics and enables the routes that
   * need a running broker.
   */
  onReady(
    components: ServingComponents,
    listeners: readonly KafkaListener[],
    loadAdminBackend: () => Promise<AdminBackend>,
  ): void {
    const { coordinator, transactions, registry } = components
    const services = components.services.hosts
    const { options, clock } = this.#settings
    const limits = {
      topicsMax: options.get('metrics.topics.max'),
      partitionsMax: options.get('metrics.partitions.max'),
      groupsMax: options.get('metrics.groups.max'),
    }
    const assignedCount = ({ topicId, index }: Partition) =>
      components.metadata.image.topicsById.get(topicId)?.partitions[index]?.replicas.length ?? 0
    this.metrics.add(
      networkMetrics(components.dispatcher.counters, listeners),
      peerMetrics(components.member?.peers ?? null),
      quotaMetrics(components.quotas),
      authMetrics(components.security.counters),
      topicMetrics(registry, limits),
      idempotencyKeyMetrics(components.keyedBatches),
      replicationMetrics(registry, assignedCount),
      groupLagMetrics(this.#settings, components, limits),
      coordinatorMetrics(coordinator, transactions, limits, services),
      logMaintenanceMetrics(components.compactor.counters, components.logMaintenance, components.scrubber),
      shareMetrics(components.shareDelivery.counters, components.shareDelivery.memory),
      linkSyncMetrics(() => components.links.loaded?.controller),
      mirrorMetrics(() => components.mirrors.loaded),
      archiveMetrics(() => components.archive.loaded, registry, limits.topicsMax),
      erasureMetrics(components.erasures),
      encryptionMetrics(components.encryption),
      clockMetrics(clock),
      [downBrokersMetric(components.metadata.image), backupLagMetric(components.clusterSnapshots.lags)],
      backupMetrics(() => components.clusterSnapshots.backups),
      configMetrics(() => components.health.compareConfigs()),
      [capacityMetric(() => components.health.capacities())],
      serviceMetrics(Array.from(services.values(), ({ status }) => status)),
      [pausedDefinitionMetric(() => components.services.pauseMonitor.pausedCounts())],
      serviceMemoryMetrics(services, () => components.services.memory.budget.totalBytes),
      linkServiceMetrics(() => components.services.links?.localStatus() ?? []),
    )
    const { acls, tables, audit } = components.security
    this.#aclContext = acls && { acls, roles: new RoleStore(tables, acls, this.#settings.environment), audit }
    this.#components = components
    this.#loadAdminBackend = loadAdminBackend
    this.#auth.attach(components.security)
    this.#auth.attachSessions(components.security, components.directory.clusterId)
    if (listeners.length > 0)
      this.#records.open(
        this.#localBrokerAddress(registry.nodeId, listeners, components),
        components.keyedBatches,
      )
    this.health.countLaggingReplicas = () => components.health.countUnready()
    this.health.isIsolated = () => this.#settings.isolation.isIsolated
    this.health.phase = 'ready'
  }

  onDraining(): void {
    this.health.phase = 'draining'
    this.#loadAdminBackend = null
    void this.#records.drain()
  }

  onFailed(error: Error): void {
    this.health.failure = error.message
  }

  /** Stops event loop sampling and profiling, and closes the internal Kafka clients and the listener. */
  async close(): Promise<void> {
    this.#loopDelay.task.close()
    this.#profiler.stop()
    await this.#records.close()
    await this.#listener?.close(CLOSE_TIMEOUT_MS)
  }

  /**
   * Returns the address and credentials with which HTTP routes connect to this broker as a Kafka client.
   * Prefers the first listener that requires no client certificate.
   */
  #localBrokerAddress(
    nodeId: number,
    listeners: readonly KafkaListener[],
    { security, metadata }: ServingComponents,
  ): LocalBrokerAddress {
    const index = Math.max(
      0,
      listeners.findIndex(({ requiredCertificate }) => requiredCertificate === null),
    )
    const listener = listeners[index]!
    const { port } = listener
    const { host } = this.#settings.options.listeners[index]!
    return {
      nodeId,
      host: isWildcard(host) ? '127.0.0.1' : host,
      port,
      access: security.internalClientAuthFor(listener),
      async createInputTopic(topic) {
        if (!SERVICE_INPUT_TOPICS.includes(topic)) return false
        const outcome = await metadata.createTopics([automaticTopicCreation(topic)], false)
        if ('rejected' in outcome)
          throw httpProblemError(
            'not-ready',
            `cannot create topic ${topic} without a controller: retry shortly`,
          )
        const { errorCode } = outcome.topics[0]!
        return errorCode === ERROR_CODES.NONE || errorCode === ERROR_CODES.TOPIC_ALREADY_EXISTS
      },
    }
  }
}
