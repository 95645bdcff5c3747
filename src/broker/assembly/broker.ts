import type { Keyring } from '../../base/keyring.ts'
import { encryptedNetwork } from '../../base/node-network.ts'
import { SYSTEMS } from '../../extensions/systems.ts'
import type { AdvertisedApi } from '../../protocol/api.ts'
import type { TlsGate } from '../../security/tls/tls-gate.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { MOMENTS_NAME } from '../../storage/files/file-names.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import type { ClaimReceiver } from '../cluster/address-claims.ts'
import { BrokerHealth } from '../cluster/broker-health.ts'
import { ClusterClock } from '../cluster/cluster-clock.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import type { BrokerIdentity } from '../cluster/joining.ts'
import { LeaderCalls } from '../cluster/leader-calls.ts'
import { MetadataQuorum } from '../cluster/metadata-quorum.ts'
import { Replication } from '../cluster/replication.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Metrics } from '../metrics/metrics.ts'
import type { Dispatcher } from '../net/dispatcher.ts'
import type { Listener } from '../net/listener.ts'
import { processDescriptors } from '../net/open-files.ts'
import { type TopicConfig, topicConfigOf } from '../options/topic-config.ts'
import { BatchThreads } from '../partition/batch-threads.ts'
import { ALONE } from '../partition/consensus.ts'
import { LocalTopics } from '../partition/local-topics.ts'
import { logConfigOf } from '../partition/log-config-of.ts'
import { PartitionRegistry } from '../partition/registry.ts'
import { admissionOf } from './admission.ts'
import { AuditTopic } from './audit-topic.ts'
import type { BoundAddress, BrokerSettings, ClientPort, ClockedSettings } from './broker-settings.ts'
import { endpointsOf, identityOf, openMember, receiveClaims } from './cluster.ts'
import { openCoordinators } from './coordinators.ts'
import { copyRulesOf } from './copy-rules.ts'
import { EffectPartitions } from './effect-partitions.ts'
import { openPeerGate } from './encryption.ts'
import { LimitPorts } from './limit-ports.ts'
import { openListeners } from './listeners.ts'
import { logFileSlots } from './log-file-slots.ts'
import { openMetadata, reconcileLogs } from './metadata-log.ts'
import type { Observation } from './observation.ts'
import { ownSender, type SendingSettings } from './own-sender.ts'
import { openQuotas, type Quotas } from './quotas.ts'
import { tellRecoveries } from './recovery-notes.ts'
import { SecretsKey } from './secrets-key.ts'
import { Security } from './security.ts'
import { type BrokerServices, createBrokerDispatcher } from './served-apis.ts'
import type { Systems } from './systems.ts'
import { startUpkeep, type Upkeep } from './upkeep.ts'

/** The parts that are made once and live as long as the broker. */
interface Parts extends Upkeep {
  /** null: the broker is alone. */
  readonly member: ClusterMember | null
  readonly claims: ClaimReceiver | null
  readonly settings: BrokerSettings
  readonly directory: DataDirectory
  readonly registry: PartitionRegistry
  readonly metadata: MetadataNode
  readonly localTopics: LocalTopics
  readonly coordinator: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly batchThreads: BatchThreads
  /** null: there are none. */
  readonly systems: Systems | null
  readonly listeners: readonly ClientPort[]
  readonly dispatcher: Dispatcher
  readonly quotas: Quotas
  readonly security: Security
  /** null: nobody is shown anything. */
  readonly observation: Observation | null
}

const TAIL_CACHE_BYTES = 16 * 1024 * 1024
const CLOSE_MS_MAX = 10_000

/**
 * A whole broker in one object: the composition of everything else, and nothing beside. Several may live in one process;
 * each owns its data directory.
 */
export class Broker {
  readonly #parts: Parts
  readonly #failureCallbacks: ((error: Error) => void)[] = []
  #failure: Error | null = null
  readonly #peerGate: TlsGate | null
  #limitPorts: LimitPorts | null = null
  #closing: Promise<void> | null = null

  private constructor(parts: Parts, peerGate: TlsGate | null) {
    this.#peerGate = peerGate
    this.#parts = parts
    parts.directory.onFailure = (error) => {
      parts.settings.logger.error('data directory failed, shutting down', {
        path: error.path,
        reason: error.message,
      })
      parts.observation?.failed(error)
      parts.member?.leave()
      this.#failed(error)
    }
    parts.member?.membershipEnded.catch((error: Error) => this.#failed(error))
    void parts.claims?.stopped.then((error) => this.#failed(error))
  }

  #failed(error: Error): void {
    this.#failure ??= error
    for (const callback of this.#failureCallbacks) callback(error)
  }

  /**
   * Opens the data directory, replays what was there, and serves. Rejects with an error of the storage (StorageError:
   * locked, damaged, no space) or of the system (a port that is taken), and leaves nothing open then.
   */
  static start(unchecked: BrokerSettings): Promise<Broker> {
    let onEnded = () => {}
    const started = new Promise<void>((resolve) => {
      onEnded = resolve
    })
    return Broker.#start(unchecked, started).finally(onEnded)
  }

  static async #start(unchecked: BrokerSettings, started: Promise<void>): Promise<Broker> {
    const clock = new ClusterClock(unchecked.environment, unchecked.logger)
    const given = { ...unchecked, clock, environment: clock.environment }
    let broker: Broker | null = null
    const descriptors = given.descriptors ?? processDescriptors()
    const counted = {
      descriptors,
      admission: admissionOf(given),
      systems: SYSTEMS.map((system) => system.another()),
      sender: ownSender({ ...given, descriptors }, () => broker?.ports ?? null, started),
      ...given,
    }
    const observation = await observe(counted)
    const metered = observation === null ? counted : { ...counted, fileSystem: observation.fileSystem }
    let settings: typeof metered = metered
    let gate: TlsGate | null = null
    try {
      gate = await openPeerGate(metered)
      if (gate !== null) settings = { ...metered, encryptedNetwork: encryptedNetwork(gate) }
      const identity = await identityOf(settings)
      const options = settings.options.withNodeId(identity.nodeId)
      broker = new Broker(await open({ ...settings, options }, observation, identity), gate)
    } catch (error) {
      gate?.close()
      await observation?.close()
      throw error
    }
    try {
      broker.#limitPorts = await LimitPorts.open(settings, broker.#parts.security)
    } catch (error) {
      await broker.close()
      throw error
    }
    return broker
  }

  get nodeId(): number {
    return this.#parts.directory.nodeId
  }

  get clusterId(): string {
    return this.#parts.directory.clusterId
  }

  get dataDirectory(): string {
    return this.#parts.directory.path
  }

  get listeners(): readonly BoundAddress[] {
    const { options } = this.#parts.settings
    return options.listeners.map(({ host }, index) => ({ host, port: this.#parts.listeners[index]!.port }))
  }

  /** The address of the HTTP listener, as bound; null: there is none. */
  get http(): BoundAddress | null {
    return this.#parts.observation?.address ?? null
  }

  /** The address where Envoy asks for rate limits, as bound; null: there is none. */
  get rls(): BoundAddress | null {
    return this.#limitPorts?.rls ?? null
  }

  /** The address where clients of Redis ask for rate limits, as bound; null: there is none. */
  get resp(): BoundAddress | null {
    return this.#limitPorts?.resp ?? null
  }

  /** The address for other brokers; null: the broker is alone. */
  get peerAddress(): BoundAddress | null {
    return this.#parts.member?.address ?? null
  }

  /** The ports of all listeners; null: not all are open yet. */
  get ports(): readonly number[] | null {
    if (this.#limitPorts === null) return null
    const others = [this.http, this.rls, this.resp, this.peerAddress].filter((address) => address !== null)
    return [...this.listeners, ...others].map(({ port }) => port)
  }

  /** The metrics shown at `/metrics`; null: nobody is shown anything. */
  get metrics(): Metrics | null {
    return this.#parts.observation?.metrics ?? null
  }

  /** The APIs that are served, with their versions, as clients are told. */
  get apis(): readonly AdvertisedApi[] {
    return this.#parts.dispatcher.served.advertised
  }

  /** See `Cuts.take`. */
  takeCut(...wish: Parameters<Upkeep['cuts']['take']>): ReturnType<Upkeep['cuts']['take']> {
    return this.#parts.cuts.take(...wish)
  }

  /** Calls back when the broker can be of no more use: its directory has failed, or its cluster has removed it. It is still to be closed. */
  onFailure(callback: (error: Error) => void): void {
    this.#failureCallbacks.push(callback)
    if (this.#failure !== null) callback(this.#failure)
  }

  /** Answers what was asked, writes what was taken, and leaves a directory that opens without a scan. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { compactor, coordinator, directory, housekeeping, batchThreads, scrubber } = this.#parts
    const {
      localTopics,
      listeners,
      metadata,
      observation,
      quotas,
      registry,
      security,
      systems,
      transactions,
    } = this.#parts
    observation?.draining()
    await this.#limitPorts?.close()
    await security.audit?.close()
    await this.#parts.member?.handOver(registry)
    housekeeping.close()
    localTopics.close()
    registry.drain()
    coordinator.host.close()
    transactions.host.close()
    await systems?.close()
    await Promise.all(listeners.map((listener) => listener.close(CLOSE_MS_MAX)))
    security.close()
    metadata.close()
    await Promise.all([compactor.close(), batchThreads.close(), scrubber.close()])
    registry.close()
    await this.#parts.member?.close()
    this.#peerGate?.close()
    quotas.clients.cluster.close()
    try {
      await directory.close()
    } finally {
      await observation?.close()
    }
  }
}

/** Whether the system has refused something, such as a port. */
function isOfSystem(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && 'syscall' in error
}

/** Without an HTTP listener nothing of what serves it is loaded. */
async function observe(settings: BrokerSettings): Promise<Observation | null> {
  if (settings.options.httpListener === null) return null
  const { Observation } = await import('./observation.ts')
  try {
    return await Observation.open(settings)
  } catch (error) {
    if (settings.mayBeWithoutHttp !== true || !isOfSystem(error)) throw error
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

async function open(
  settings: SendingSettings & ClockedSettings,
  observation: Observation | null,
  identity: BrokerIdentity,
): Promise<Parts> {
  const { options, environment, logger } = settings
  const replication = options.peerListener === null ? null : new Replication(environment)
  const network = replication ?? ALONE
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
    ...(settings.descriptors === undefined ? {} : { fileSlots: logFileSlots(settings.descriptors) }),
    checkpointMs: options.get('log.flush.offset.checkpoint.interval.ms'),
    hooksOf: (topic, index) => registry.hooksOf(topic, index),
    roomLimits: options.roomLimits,
  })
  let member: ClusterMember | null = null
  try {
    observation?.recovered(directory)
    member = replication === null ? null : await openMember(settings, directory, replication, identity)
    const cluster = { ...identity, member }
    const parts = await compose(settings, directory, registry, defaults, observation, cluster)
    if (directory.health.failure !== null) throw directory.health.failure
    return parts
  } catch (error) {
    await member?.close()
    registry.close()
    await directory.close()
    throw error
  }
}

async function compose(
  settings: SendingSettings & ClockedSettings,
  directory: DataDirectory,
  registry: PartitionRegistry,
  defaults: TopicConfig,
  observation: Observation | null,
  cluster: BrokerIdentity & { readonly member: ClusterMember | null },
): Promise<Parts> {
  const { environment, logger } = settings
  registry.attach(directory)
  const metadata = await openMetadata(settings, directory, registry, defaults, cluster)
  const claims = receiveClaims(settings, cluster, metadata)
  registry.know(metadata.image)
  const localTopics = new LocalTopics({ registry, metadata, environment, logger })
  await localTopics.start(await reconcileLogs(settings, directory, metadata))
  const calls = cluster.member === null ? null : new LeaderCalls(cluster.member.peers, registry)
  const coordinators = await openCoordinators(settings, { metadata, registry, localTopics, calls }, defaults)
  const batchThreads = new BatchThreads()
  const quotas = openQuotas(settings, metadata, cluster.member)
  const { producerIds } = coordinators
  const security = await openSecurity(settings, { metadata, registry, producerIds, calls })
  const own = { metadata, registry, localTopics, batchThreads, calls, quotas: quotas.clients, security }
  const secretsKey = await SecretsKey.open(settings, metadata, cluster.member?.peers ?? null)
  const health = new BrokerHealth({ ...settings, ...cluster, ...coordinators, ...own, claims, secretsKey })
  const services = {
    health,
    ...own,
    ...coordinators,
    ...clusterServices(cluster.member, registry, environment),
  }
  const systems = await openSystems(settings, services, secretsKey.keyring)
  if (systems !== null) registry.forgetBefore = (partition, offset) => systems.forgetBefore(partition, offset)
  if (systems !== null) health.serviceProblems = () => systems.truncated.problems()
  for (const { tokensOf } of settings.systems ?? []) if (tokensOf !== null) registry.tokensOf = tokensOf
  const dispatcher = createBrokerDispatcher(settings, { ...services, systems }, observation !== null)
  const { sockets, listeners } = await openPorts(settings, dispatcher, metadata, quotas, security)
  const { member } = cluster
  await tellRecoveries(settings, directory.path, security.audit)
  member?.serve(registry, directory.health, copyRulesOf(settings.options, metadata, registry, environment))
  await member?.announce(await endpointsOf(settings, listeners))
  const upkeep = startUpkeep(settings, { directory, registry, metadata, systems, member })
  observation?.ready({
    ...services,
    dispatcher,
    listeners: sockets,
    peers: member?.peers ?? null,
    ...upkeep,
    clock: settings.clock,
    systems: systems?.hosts ?? new Map(),
    pauses: systems?.pauses ?? null,
  })
  return {
    ...{ member, claims, settings, directory, registry, metadata, localTopics },
    coordinator: coordinators.coordinator,
    transactions: coordinators.transactions,
    ...upkeep,
    batchThreads,
    systems,
    listeners,
    dispatcher,
    quotas,
    security,
    observation,
  }
}

/** The users, rights and audit log of the broker, which writes that to a topic by itself. */
function openSecurity(
  settings: BrokerSettings,
  parts: ConstructorParameters<typeof EffectPartitions>[0] & { readonly metadata: MetadataNode },
): Promise<Security> {
  const auditTopic = new AuditTopic(parts.metadata, new EffectPartitions(parts))
  return Security.open(settings, parts.metadata, (records) => auditTopic.write(records))
}

/** The ports for clients, and those of them that are sockets of this machine. */
async function openPorts(
  settings: BrokerSettings,
  dispatcher: Dispatcher,
  metadata: MetadataNode,
  quotas: Quotas,
  security: Security,
): Promise<{ readonly sockets: readonly Listener[]; readonly listeners: readonly ClientPort[] }> {
  if (settings.openPorts !== undefined) {
    const loginOf = (name: string) => security.loginOf(name)
    return { sockets: [], listeners: await settings.openPorts(dispatcher, loginOf) }
  }
  const sockets = await openListeners(settings, dispatcher, metadata, quotas.connections, security)
  return { sockets, listeners: sockets }
}

/** The services for questions about the cluster as a whole. A broker that is alone answers them by itself. */
function clusterServices(
  member: ClusterMember | null,
  registry: PartitionRegistry,
  environment: BrokerSettings['environment'],
): Pick<BrokerServices, 'elections' | 'quorum'> {
  const metadataLog = registry.ownPartition(METADATA_TOPIC)!
  return {
    elections: member?.electionsOf(registry) ?? null,
    quorum: member?.quorum ?? new MetadataQuorum(metadataLog, null, environment),
  }
}

/** Without systems nothing of what hosts them is loaded. */
async function openSystems(
  settings: SendingSettings,
  services: Omit<BrokerServices, 'systems'> & { readonly calls: LeaderCalls | null },
  keyring: Keyring,
): Promise<Systems | null> {
  const { systems = [], sender, environment, logger } = settings
  if (systems.length === 0) return null
  const { Systems } = await import('./systems.ts')
  const { fileSystem = nodeFileSystem, options } = settings
  const momentFile = { fileSystem, path: `${options.dataDirectory}/${MOMENTS_NAME}` }
  return Systems.open(systems, { ...services, options, sender, keyring, environment, logger, momentFile })
}
