import type { Environment } from '../../base/environment.ts'
import type { HttpRoute } from '../../base/http-route.ts'
import { apiReferenceRoutes } from '../../gateway/http/api-reference.ts'
import { type CutTaker, cutRoutes } from '../../gateway/http/cut-routes.ts'
import { Health, healthRoutes } from '../../gateway/http/health.ts'
import type { HttpListener, HttpListenerOptions } from '../../gateway/http/http-listener.ts'
import { HttpRoutes } from '../../gateway/http/http-routes.ts'
import { IdleListener } from '../../gateway/http/idle-listener.ts'
import { openApiRoute } from '../../gateway/http/openapi.ts'
import { profileRoutes } from '../../gateway/http/profile-routes.ts'
import { Profiler } from '../../gateway/http/profiler.ts'
import { RecordAccess } from '../../gateway/http/record-access.ts'
import { recordRoutes } from '../../gateway/http/record-routes.ts'
import type { OwnBroker } from '../../gateway/http/topic-records.ts'
import { apiKeyRoutes } from '../../security/api-keys/routes.ts'
import { clusterKeyRoute } from '../../security/cluster-key-routes.ts'
import { RoleBook } from '../../security/rules/role-book.ts'
import { type AccessBooks, accessRoutes } from '../../security/rules/routes.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { DiskMeter } from '../../storage/files/disk-meter.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { accessMetrics } from '../metrics/access-metrics.ts'
import { type ClockState, clockMetrics } from '../metrics/clock-metrics.ts'
import { type CountedHost, coordinatorMetrics } from '../metrics/coordinator-metrics.ts'
import { endpointMetrics } from '../metrics/endpoint-metrics.ts'
import { LoopDelay } from '../metrics/loop-delay.ts'
import { single } from '../metrics/metric-family.ts'
import { Metrics } from '../metrics/metrics.ts'
import { networkMetrics, peerMetrics } from '../metrics/network-metrics.ts'
import { processMetrics } from '../metrics/process-metrics.ts'
import { quotaMetrics } from '../metrics/quota-metrics.ts'
import { replicationMetrics } from '../metrics/replication-metrics.ts'
import { type BudgetedService, serviceMemoryMetrics } from '../metrics/service-memory-metrics.ts'
import { cleaningMetrics, directoryMetrics, diskMetrics } from '../metrics/storage-metrics.ts'
import { type MeasuredSystem, pauseMetrics, systemMetrics } from '../metrics/system-metrics.ts'
import { type SeriesLimits, topicMetrics } from '../metrics/topic-metrics.ts'
import type { Dispatcher } from '../net/dispatcher.ts'
import type { Listener } from '../net/listener.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { isWildcard } from '../options/listeners.ts'
import type { Compactor } from '../partition/compactor.ts'
import type { Housekeeping } from '../partition/housekeeping.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { Scrubber } from '../partition/scrubber.ts'
import type { BoundAddress, BrokerSettings } from './broker-settings.ts'
import type { Coordinators } from './coordinators.ts'
import { openGate } from './encryption.ts'
import { OwnEntry } from './own-entry.ts'
import type { Security } from './security.ts'

/** The parts of a serving broker that can be observed. */
export interface ObservedParts extends Pick<Coordinators, 'coordinator' | 'transactions'> {
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  readonly health: BrokerHealth
  readonly dispatcher: Dispatcher
  readonly listeners: readonly Listener[]
  readonly compactor: Compactor
  readonly housekeeping: Housekeeping
  readonly scrubber: Scrubber
  readonly clock: ClockState
  readonly quotas: ClientQuotas
  readonly security: Security
  readonly cuts: CutTaker
  /** null if the broker has no inter-broker listener. */
  readonly peers: { readonly relayedCount: number } | null
  /** The systems on the log, by name. */
  readonly systems: ReadonlyMap<string, CountedHost & MeasuredSystem & BudgetedService>
  /** Counts paused definitions. Null if the broker hosts no services. */
  readonly pauses: Parameters<typeof pauseMetrics>[0]
}

const CLOSE_MS_MAX = 2000

/**
 * The broker's HTTP side: health, metrics, profiles. It is open before the data directory is and until everything else is
 * closed, so that whoever asks is told what is going on. A broker without an HTTP listener has none of this, and loads
 * none of it.
 */
export class Observation {
  readonly health = new Health()
  readonly metrics = new Metrics()
  /** The broker's disk, metered. */
  readonly fileSystem: DiskMeter
  readonly #environment: Environment
  readonly #options: BrokerOptions
  readonly #delay: LoopDelay
  readonly #profiler: Profiler
  readonly #records: RecordAccess
  /** undefined: not yet known; null: there is no authorizer. */
  #access: AccessBooks | null | undefined
  /** null: not yet known. */
  #cuts: CutTaker | null = null
  #security: Security | null = null
  readonly #entry: OwnEntry
  #listener: HttpListener | IdleListener | null = null
  #recoveryStartedMs = 0

  private constructor(options: BrokerOptions, environment: Environment, fileSystem: FileSystem) {
    this.#options = options
    this.#environment = environment
    this.#delay = new LoopDelay(environment)
    this.#profiler = new Profiler(environment)
    this.#records = new RecordAccess(environment)
    this.#entry = new OwnEntry(options, 'HTTP')
    this.fileSystem = new DiskMeter(fileSystem, environment)
  }

  /** Opens the listener that `http.listener` names. Rejects with the system's error (EADDRINUSE and the like). */
  static async open(settings: BrokerSettings): Promise<Observation> {
    const { options, environment, logger, fileSystem } = settings
    const observation = new Observation(options, environment, fileSystem ?? nodeFileSystem)
    const { health, metrics } = observation
    metrics.add(processMetrics(observation.#delay))
    metrics.add({
      families: [
        single('gauge', 'millrace_ready', '1 if the broker is ready for clients, otherwise 0.', () =>
          health.isReady ? 1 : 0,
        ),
      ],
    })
    metrics.add(diskMetrics(observation.fileSystem))
    metrics.add(endpointMetrics(settings.admission?.endpoints ?? []))
    const routes = new HttpRoutes()
    routes.add(...healthRoutes(health), metricsRoute(metrics, observation.#delay))
    const isChosen = settings.mayBeWithoutHttp !== true
    routes.add(...profileRoutes(isChosen ? observation.#profiler : null))
    routes.add(...recordRoutes(observation.#records))
    routes.add(...accessRoutes(() => observation.#access), ...apiKeyRoutes(() => observation.#entry.keyBook))
    routes.add(clusterKeyRoute(() => observation.#security))
    routes.add(...cutRoutes(() => observation.#cuts), ...(settings.httpRoutes ?? []))
    for (const system of settings.systems ?? []) routes.add(...system.routes)
    routes.add(openApiRoute(routes), ...apiReferenceRoutes())
    const listening = {
      ...options.httpListener!,
      routes,
      isLoadedAtOnce: isChosen,
      environment,
      logger,
      connectionsMax: options.get('http.max.connections'),
      descriptors: settings.descriptors,
      admission: settings.admission,
      bodyBytesMax: options.get('http.request.max.bytes'),
      headerTimeoutMs: options.get('http.header.timeout.ms'),
      entry: observation.#entry,
      hostNames: options.hostNames,
      encryption: await openGate(settings, { name: 'HTTP' }),
    }
    observation.#listener =
      isChosen || listening.encryption !== null
        ? await openListener(listening)
        : await IdleListener.open(listening)
    // Where nobody has asked for a listener it begins with the first scrape.
    if (isChosen) observation.#delay.start()
    observation.#recoveryStartedMs = environment.monotonicMs()
    logger.info('serving HTTP', { ...observation.address })
    return observation
  }

  /** The address as bound. */
  get address(): BoundAddress {
    return { host: this.#options.httpListener!.host, port: this.#listener?.port ?? 0 }
  }

  /** The data directory is open. */
  recovered(directory: DataDirectory): void {
    const openingMs = this.#environment.monotonicMs() - this.#recoveryStartedMs
    this.health.phase = 'loading'
    this.health.isFull = () => directory.health.refusesRecords
    this.metrics.add(directoryMetrics(directory, this.fileSystem, openingMs))
  }

  /** Clients can connect, and everything is loaded. */
  ready(parts: ObservedParts): void {
    const { coordinator, transactions, registry } = parts
    const limits = this.#seriesLimits()
    this.metrics.add(networkMetrics(parts.dispatcher.counters, parts.listeners))
    this.metrics.add(peerMetrics(parts.peers))
    this.metrics.add(quotaMetrics(parts.quotas))
    this.metrics.add(accessMetrics(parts.security.counters))
    this.metrics.add(topicMetrics(registry, limits))
    this.metrics.add(
      replicationMetrics(
        registry,
        ({ topicId, index }) =>
          parts.metadata.image.topicsById.get(topicId)?.partitions[index]?.replicas.length ?? 0,
      ),
    )
    this.metrics.add(coordinatorMetrics(coordinator, transactions, registry, limits, parts.systems))
    this.metrics.add(cleaningMetrics(parts.compactor.counters, parts.housekeeping, parts.scrubber))
    this.metrics.add(clockMetrics(parts.clock))
    this.metrics.add(systemMetrics(parts.systems.values()))
    this.metrics.add(pauseMetrics(parts.pauses))
    this.metrics.add(serviceMemoryMetrics(parts.systems))
    const { rules, tables, audit } = parts.security
    this.#access = rules && { rules, roles: new RoleBook(tables, rules, this.#environment), audit }
    this.#cuts = parts.cuts
    this.#security = parts.security
    this.#entry.open(parts.security)
    if (parts.listeners.length > 0)
      this.#records.open(this.#ownBroker(registry.nodeId, parts.listeners, parts.security))
    this.health.countBehind = () => parts.health.countUnready()
    this.health.phase = 'ready'
  }

  draining(): void {
    this.health.phase = 'draining'
    void this.#records.drain()
  }

  failed(error: Error): void {
    this.health.failure = error.message
  }

  /** Leaves nothing open. */
  async close(): Promise<void> {
    this.#delay.close()
    this.#profiler.stop()
    await this.#records.close()
    await this.#listener?.close(CLOSE_MS_MAX)
  }

  /** The address at which this process reaches its own broker, by the first listener for clients that wants no certificate of them, where there is one. */
  #ownBroker(nodeId: number, listeners: readonly Listener[], security: Security): OwnBroker {
    const index = Math.max(
      0,
      listeners.findIndex(({ neededCertificate }) => neededCertificate === null),
    )
    const listener = listeners[index]!
    const { port } = listener
    const { host } = this.#options.listeners[index]!
    return { nodeId, host: isWildcard(host) ? '127.0.0.1' : host, port, access: security.accessBy(listener) }
  }

  #seriesLimits(): SeriesLimits {
    return {
      topicsMax: this.#options.get('metrics.topics.max'),
      partitionsMax: this.#options.get('metrics.partitions.max'),
      groupsMax: this.#options.get('metrics.groups.max'),
    }
  }
}

/** The listener that somebody has asked for: all that serves HTTP is loaded before clients come. */
async function openListener(options: HttpListenerOptions): Promise<HttpListener> {
  const { HttpListener } = await import('../../gateway/http/http-listener.ts')
  return HttpListener.open(options)
}

function metricsRoute(metrics: Metrics, delay: LoopDelay): HttpRoute {
  return {
    method: 'GET',
    path: '/metrics',
    needs: { operation: 'describe', type: 'cluster' },
    isPlain: true,
    operation: 'getMetrics',
    summary: 'Get Prometheus metrics',
    description: 'Returns the current metrics of this broker. In a cluster, scrape every broker.',
    example: { response: '# TYPE millrace_ready gauge\nmillrace_ready 1\n' },
    answers: {
      200: {
        type: 'string',
        contentMediaType: 'text/plain',
        description: 'The metrics in the Prometheus text format.',
      },
    },
    async handle() {
      delay.start()
      const { contentType, text } = await metrics.scrape()
      return { status: 200, contentType, body: text }
    },
  }
}
