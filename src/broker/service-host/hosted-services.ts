import { AssertionError } from '../../base/assert.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import { errorFields } from '../../base/logger.ts'
import { boundedString } from '../../base/peer-schemas.ts'
import { sleep, withTimeout } from '../../base/timing.ts'
import { SERVICES } from '../../extensions/services.ts'
import { partitionOfKey } from '../../kafka-client/produce/partitioner.ts'
import type { LockTokenRange } from '../../model/broker/fencing-token.ts'
import type { HealthProblem, ResourceWarning } from '../../model/broker/health-report.ts'
import type { Isolation } from '../../model/broker/isolation.ts'
import { SERVICE_MESSAGE_BYTES_MAX } from '../../model/broker/large-values.ts'
import type { OutboxQuery, OutboxSnapshot } from '../../model/broker/outboxes.ts'
import type { Redelivery, RedeliveryResult } from '../../model/broker/redrive.ts'
import type { Keyring } from '../../model/security/keyring.ts'
import { BATCH_HEADER_BYTES } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import {
  areRecordsValid,
  NO_RECORD_CONSTRAINTS,
  validateUncompressedRecords,
} from '../../protocol/records-validation.ts'
import type {
  BuiltInService,
  RunningService,
  ServiceSources,
} from '../../state-machine/service/define-service.ts'
import { lazyService, prepareErasure } from '../../state-machine/service/define-service.ts'
import type { SourceTopics } from '../../state-machine/service/input/source-topics.ts'
import type { LinkedResource } from '../../state-machine/service/linked-resource.ts'
import type { MemoryConfig } from '../../state-machine/service/memory-budget.ts'
import type {
  EffectRecord,
  EffectRouter,
  PartitionId,
  SourceRecord,
} from '../../state-machine/service/service-machine.ts'
import type { ServicePort } from '../../state-machine/service/service-port.ts'
import { TIMER_BLOCK_BYTES } from '../../state-machine/timers/timer-block-store.ts'
import { TimerService } from '../../state-machine/timers/timer-service.ts'
import { TIMER_SPILL_FILE_NAME } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { SpillFile } from '../../storage/files/spill-file.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import { StateMachineTopic } from '../cluster/state-machine-topic.ts'
import { lineageOf } from '../metadata/cluster-lineage.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import { isInternalTopic, serviceTopic, serviceTopicSpec } from '../metadata/internal-topics.ts'
import { linkOf } from '../metadata/links.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { storedPartitionCount } from '../metadata/planning/service-partitions.ts'
import { servicePartitionCounts } from '../options/service-options.ts'
import { recordRulesFor } from '../options/service-record-rules.ts'
import { enabledSourceOptions } from '../options/service-topic-configs.ts'
import { recordsRejection } from '../partition/batch-validation.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ServiceHooks } from '../partition/service-hooks.ts'
import { type DeadLetterDependencies, DeadLetterRetentionGuard } from './dead-letter-retention-guard.ts'
import { SourceRemovalGuard } from './drain-input-on-config-removal.ts'
import type { EffectWriter } from './effect-writer.ts'
import { registerKeySearch } from './key-index.ts'
import type { LinkableService, LinkedServices } from './links/linked-services.ts'
import { type LeaderRouting, registerLeaderQuery, type SourceDependencies } from './partition-leader-query.ts'
import { PausedDefinitionMonitor } from './paused-definition-monitor.ts'
import { RecordLookup } from './record-lookup.ts'
import { createSourceFinder, registerSourceQueries } from './remote-input-reads.ts'
import { createServiceMemoryConfig, watchFractions, watchReplicaCounts } from './service-memory-config.ts'
import type { ReportDependencies } from './service-memory-reports.ts'
import { BrokerServiceAccess } from './service-topic-authorizer.ts'
import { SharedServiceMemory } from './shared-service-memory.ts'
import { SourceReaderManager } from './source-reader-manager.ts'
import { SourceRetentionGuard } from './source-retention-guard.ts'
import { TruncatedServiceMonitor } from './truncated-service-monitor.ts'
import { waitForOutput } from './unwritten-output.ts'
import { WorkerRetentionGuard } from './worker-retention-guard.ts'

/** The services that a broker hosts by default. Each one loads its code on first use. */
export const BUILT_IN_SERVICES = SERVICES.map(({ manifest, load }) => lazyService(manifest, load))

/** The memory for the index of a history topic, as a fraction of `service.memory.bytes` and in addition to it. */
const KEY_INDEX_SHARE = 0.05
/** How long a health check waits for the list of outboxes. */
const OUTBOX_LIST_MS_MAX = 500
const NEW_TOPIC_MS = 5_000
const LEADER_POLL_MS = 20

type OutboxPort = ServicePort<never, readonly OutboxSnapshot[], OutboxQuery>

/** Recognizes the erased records that services still have in memory. */
interface ErasedInputs {
  has(source: PartitionId, offset: number, key: Buffer | null): boolean
  isServiceCopy(record: EffectRecord): boolean
}

/** The broker components that the built-in services depend on. */
interface HostedServicesDependencies
  extends DeadLetterDependencies,
    Pick<ReportDependencies, 'member' | 'serviceMemoryBytes'> {
  readonly localTopics: LocalTopics
  readonly security: BrokerSecurity
  readonly effects: EffectWriter
  /** The client for outbound HTTP requests. Closed together with the services. */
  readonly sender: HttpSender
  readonly keyring: Keyring
  /** Returns the base URL of webhook portal links, or null if none is configured. */
  readonly portalUrl: () => string | null
  readonly isolation: Isolation
  readonly fileSystem: FileSystem
  readonly descriptors?: DescriptorBudget
}

/**
 * Runs the built-in services, such as locks and webhooks, on this broker and connects them to its partitions
 * and metadata.
 */
export class HostedServices implements ServiceHooks {
  /** The running services, by name. */
  readonly hosts = new Map<string, RunningService>()
  /** The running services that have `copiesRecords`, by the name of their topic. */
  readonly copyingHosts = new Map<string, RunningService>()
  /** Counts the outbox rows that relays have sent to this broker. */
  readonly relayedRows = { applied: 0, failed: 0 }
  /** Returns the records that erasure requests cover. Null until there is a request. */
  erased: (() => ErasedInputs) | null = null
  readonly memory: SharedServiceMemory
  readonly #fractions
  readonly removalGuard: SourceRemovalGuard
  readonly #truncationMonitor: TruncatedServiceMonitor
  readonly owners: OwnerAuthorizer
  readonly pauseMonitor: PausedDefinitionMonitor
  /** The work for the links that have `services`. Null until there is such a link. */
  links: LinkedServices | null = null
  readonly #hostsWithOutput = new Map<string, RunningService>()
  readonly #linkable: LinkableService[] = []
  readonly #queryLinkStatus
  readonly #readers: SourceReaderManager[] = []
  /** One retention guard for each service that consumes source topics. */
  readonly #sourceRetentionGuards: SourceRetentionGuard[] = []
  /** One retention guard for each service whose workers read topics directly. */
  readonly #workerRetentionGuards: WorkerRetentionGuard[] = []
  readonly #deadLetterGuard: DeadLetterRetentionGuard
  readonly #timers: TimerService
  readonly #queries: Omit<SourceTopics, 'find'>
  readonly #records: RecordLookup
  readonly #services: readonly BuiltInService[]
  readonly #dependencies: HostedServicesDependencies
  #locks: { readonly service: BuiltInService; readonly topic: StateMachineTopic } | null = null
  /**
   * The services whose code failed to load, by name. Node.js caches a failed import, so a retry would fail.
   */
  readonly #loadFailures = new Map<string, HealthProblem>()
  readonly #erasureChecks = {
    isErased: ({ source, offset, key }: SourceRecord) => this.erased?.().has(source, offset, key) === true,
    isErasedCopy: (record: EffectRecord) => this.erased?.().isServiceCopy(record) === true,
  }
  #isClosed = false

  constructor(services: readonly BuiltInService[], dependencies: HostedServicesDependencies) {
    const { options, metadata, fileSystem, environment, logger } = dependencies
    this.#services = services
    this.#dependencies = dependencies
    const path = `${options.dataDirectory}/${TIMER_SPILL_FILE_NAME}`
    const blocks = new SpillFile({ fileSystem, path, blockBytes: TIMER_BLOCK_BYTES, logger })
    this.#timers = new TimerService({ environment, logger, blocks })
    this.removalGuard = new SourceRemovalGuard(metadata, environment)
    this.owners = new OwnerAuthorizer(dependencies)
    this.pauseMonitor = new PausedDefinitionMonitor(this.owners, environment, logger)
    this.#truncationMonitor = new TruncatedServiceMonitor(this.hosts, options, metadata)
    this.#fractions = watchFractions(
      services.map(({ name }) => name),
      options,
      metadata,
    )
    this.memory = new SharedServiceMemory({ ...dependencies, hosts: this.hosts, fractions: this.#fractions })
    const indexBytesMax = () => this.memory.budget.totalBytes * KEY_INDEX_SHARE
    const queries = registerSourceQueries(dependencies)
    this.#queries = {
      ...queries,
      endOf: this.#awaitingFirstLeader(queries.endOf),
      offsetAt: this.#awaitingFirstLeader(queries.offsetAt),
      findByKeys: this.#awaitingFirstLeader(registerKeySearch(dependencies, indexBytesMax)),
    }
    this.#deadLetterGuard = new DeadLetterRetentionGuard(dependencies, this.#queries, this)
    this.#records = new RecordLookup(dependencies, this.#deadLetterGuard)
    this.#queryLinkStatus = registerLeaderQuery(
      dependencies,
      'link-services',
      boundedString(249),
      async (_, link) => this.links?.localStatus(link) ?? null,
    )
  }

  /** Makes a query wait for the first leader of a topic that was created less than `NEW_TOPIC_MS` ago. */
  #awaitingFirstLeader<Body, Result>(query: (source: PartitionId, body: Body) => Promise<Result | null>) {
    const { localTopics, environment } = this.#dependencies
    return async (source: PartitionId, body: Body) => {
      for (;;) {
        const result = await query(source, body)
        if (result !== null || this.#isClosed || localTopics.ageMsOf(source.topicId) >= NEW_TOPIC_MS)
          return result
        await sleep(environment, LEADER_POLL_MS)
      }
    }
  }

  /**
   * Starts the services. Resolves when the state machines that this broker leads are loaded and the reading
   * of source topics has been started. Retention, compaction and client listeners must not start earlier.
   */
  async start(): Promise<void> {
    const { options, metadata } = this.#dependencies
    metadata.subscribe((change) => {
      if (change.kind !== 'topic-deleted') return
      for (const host of this.hosts.values()) host.topicDeleted(change.topic.id)
    })
    this.#warnAboutIgnoredPartitionCounts()
    for (const service of this.#services)
      await this.startService(service, {
        ...createServiceMemoryConfig(options, metadata, service.name),
        totalBytes: () => this.memory.budget.totalBytes,
        fraction: () => this.#fractions().get(service.name)!,
        isShared: () => this.memory.budget.isShared,
        lenderFor: (partition) => this.memory.open(service.name, partition),
      })
    this.memory.reports.task.start()
    metadata.subscribe(({ kind }) => {
      if (kind === 'link-configs-changed') void this.#refreshLinks()
    })
    this.#deadLetterGuard.start()
    await this.#refreshLinks()
  }

  /** The components for queries to the leaders of partitions. */
  get routing(): LeaderRouting & SourceDependencies {
    return this.#dependencies
  }

  async #refreshLinks(): Promise<void> {
    const { image } = this.#dependencies.metadata
    if (this.links === null && [...image.links.keys()].some((name) => linkOf(image, name)?.services))
      await this.loadLinks()
    if (!this.#isClosed) this.links?.refresh()
  }

  /** Loads the code that shares services with other clusters. */
  async loadLinks(): Promise<LinkedServices> {
    const { LinkedServices } = await import('./links/linked-services.ts')
    const owners = this.owners
    const services = this.#linkable
    const queryStatus = this.#queryLinkStatus
    this.links ??= new LinkedServices({ ...this.#dependencies, owners, services, queryStatus })
    return this.links
  }

  #warnAboutIgnoredPartitionCounts(): void {
    const { options, metadata, logger } = this.#dependencies
    const entries = options.get('service.partitions')
    for (const [service, configured] of servicePartitionCounts(entries)) {
      const actual = storedPartitionCount(metadata.image, service)
      if (actual === configured || !entries.includes(`${service}:${configured}`)) continue
      const message =
        'ignored an entry of service.partitions: the count was fixed when the cluster was created'
      logger.warn(message, { service, configured, actual })
    }
  }

  /** Starts one service. The broker also calls this for internal services that have their own memory budget. */
  async startService(service: BuiltInService, memory: MemoryConfig): Promise<void> {
    const dependencies = this.#dependencies
    const { metadata, registry, sender, environment, logger } = dependencies
    const name = serviceTopic(service.name)
    const partitionCount = storedPartitionCount(metadata.image, service.name) ?? service.partitionCount
    const topic = new StateMachineTopic(name, dependencies, serviceTopicSpec(name, partitionCount))
    const access = new BrokerServiceAccess(service, this.owners, metadata)
    const find = createSourceFinder(
      metadata,
      service.workersReadTopics ? workerSources(service) : service.sources,
    )
    const delegated = new Map<string, LinkedResource>()
    const host = service.open({
      links: { delegated, lineage: () => lineageOf(metadata.image) },
      topic,
      plannedPartitionCount: () => partitionCount,
      replicaCounts: watchReplicaCounts(name, partitionCount, metadata),
      access,
      routeOf: createRecordRouter(metadata, registry, access.internalTopics),
      targets: dependencies.effects,
      ...(service.copiesRecords && this.#erasureChecks),
      sourceTopics: { ...this.#queries, find },
      isDeleted: (topicId) => metadata.barrier.isAbsent((image) => image.topicsById.get(topicId)),
      isLossAccepted: (partition, startOffset) =>
        this.#truncationMonitor.isLossAccepted(service.name, partition, startOffset),
      restoredTerm: () => metadata.image.lastIssued.restoredTerm,
      timerService: this.#timers,
      lookups: this.#records.forService(service, partitionCount),
      lockTokensOf: (lock) => this.tokensOf(lock),
      sender,
      keyring: dependencies.keyring,
      portalUrl: dependencies.portalUrl,
      redriveProgress: dependencies.redriveProgress,
      isolation: dependencies.isolation,
      peerOf: (peer) => this.#services.find((other) => other.name === peer)?.port,
      featureLevel: () => releaseLevelOf(metadata.image),
      validateRecord: (topic, record) => validateServiceRules(metadata, topic, record),
      environment,
      logger,
      batchBytesMax: SERVICE_MESSAGE_BYTES_MAX,
      valueBytesMax: dynamicOption('service.value.bytes.max', dependencies.options, metadata),
      memory,
    })
    this.hosts.set(service.name, host)
    if (service.memorySplit?.output !== 0) this.#hostsWithOutput.set(service.name, host)
    if (service.copiesRecords) this.copyingHosts.set(name, host)
    if (service.isLazy) await topic.attachHostOnFirstUse(host.partitions, () => this.#load(service))
    else await topic.attachHost(host.partitions)
    if (service.issuesFencingTokens) this.#locks = { service, topic }
    if (service.linked) this.#linkable.push({ service, host, topic, delegated })
    if (service.workersReadTopics)
      this.#workerRetentionGuards.push(new WorkerRetentionGuard(host.input, environment))
    const readers =
      service.sources &&
      new SourceReaderManager(host.input, topic, service.sources, { ...dependencies, access })
    this.pauseMonitor.watch(service.name, function* () {
      yield* host.status.statuses()
      yield* readers?.statuses() ?? []
    })
    if (service.sources === null || readers === null) return
    this.#readers.push(readers)
    this.removalGuard.add({ input: host.input, topic, sources: service.sources })
    this.#sourceRetentionGuards.push(
      new SourceRetentionGuard(host.input, service.sources, readers, metadata, environment),
    )
    readers.start()
  }

  /** Loads a service's code, and resolves to whether the service may run. */
  async #load(service: BuiltInService): Promise<boolean> {
    try {
      await service.load()
      return !this.#isClosed
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const message = `failed to load the code of the ${service.name} service; restart the broker`
      this.#dependencies.logger.error(message, errorFields(error))
      this.#loadFailures.set(service.name, { kind: 'service-load-failed', message })
      return false
    }
  }

  /** Stops the timers and workers of all services at once. Resolves when the services have been loaded again. */
  reload(): Promise<unknown> {
    return Promise.all([...this.hosts.values()].map(({ partitions }) => partitions.reload()))
  }

  async tokensOf(lock: string): Promise<LockTokenRange | null> {
    const locks = this.#locks
    return locks !== null && (await locks.topic.activate()) ? locks.service.lockTokensOf(lock) : null
  }

  /** See `BuiltInService.redeliver`. */
  redeliver(serviceName: string, redelivery: Redelivery): Promise<RedeliveryResult> {
    const service = this.#services.find(({ name }) => name === serviceName)
    return service?.redeliver(redelivery) ?? Promise.resolve('unavailable')
  }

  /** Resolves to the names of the services that process a topic's new records, or to null if that is unknown. */
  async servicesReading(topic: string): Promise<string[] | null> {
    const { metadata } = this.#dependencies
    const topicId = metadata.image.topics.get(topic)?.id
    const hasWorker = topicId !== undefined && (await this.hasWorkerPosition({ topicId, partition: 0 }))
    if (hasWorker === null) return null
    return this.#services
      .filter(({ sources, workersReadTopics }) =>
        workersReadTopics ? hasWorker : createSourceFinder(metadata, sources)(topic) !== null,
      )
      .map(({ name }) => name)
  }

  /** Prepares the services that are in use for an erasure. Resolves to the name of one that is unavailable, or null. */
  async prepareErasure(): Promise<string | null> {
    for (const service of this.#services) {
      const isUsed = this.#dependencies.metadata.image.topics.has(serviceTopic(service.name))
      if (isUsed && !(await prepareErasure(service))) return service.name
    }
    return null
  }

  /** Waits until a fenced cluster's services have written their output. Resolves to descriptions of what is left. */
  waitForOutput(): Promise<readonly string[]> {
    return waitForOutput(this.#hostsWithOutput, this.#dependencies, () => this.#isClosed)
  }

  healthProblems(): readonly HealthProblem[] {
    return [...this.#loadFailures.values(), ...this.#truncationMonitor.problems()]
  }

  *healthWarnings(): Iterable<ResourceWarning | null> {
    for (const { status } of this.hosts.values()) yield* status.healthWarnings()
    yield* this.#deadLetterGuard.healthWarnings()
  }

  async localOutboxes(): Promise<readonly OutboxSnapshot[] | null | undefined> {
    const { metadata, environment } = this.#dependencies
    if (!metadata.image.topics.has(serviceTopic('relay'))) return undefined
    const port = this.#services.find(({ name }) => name === 'relay')?.port as OutboxPort | undefined
    if (!port?.isLeaderFor(0)) return null
    const reply = await withTimeout(environment, OUTBOX_LIST_MS_MAX, port.query(0, { kind: 'list' }), null)
    return Array.isArray(reply) ? reply : null
  }

  firstNeededOffset(partition: Partition): Promise<number> | null {
    const guards = [...this.#sourceRetentionGuards, ...this.#workerRetentionGuards, this.#deadLetterGuard]
    return lowestOffset(guards.map((guard) => guard.firstNeededOffset(partition)))
  }

  /** Resolves to whether a worker, such as a webhook's, has stored a position in a partition, or to null if that is unknown. */
  async hasWorkerPosition(source: PartitionId): Promise<boolean | null> {
    const results = await Promise.all(this.#workerRetentionGuards.map((guard) => guard.hasPosition(source)))
    return results.includes(null) ? null : results.includes(true)
  }

  compactionLimit(partition: Partition): Promise<number> | null {
    return lowestOffset(this.#sourceRetentionGuards.map((guard) => guard.compactionLimit(partition)))
  }

  async beforeDeleteRecords(partition: Partition, offset: number): Promise<boolean> {
    const results = await Promise.all(
      this.#sourceRetentionGuards.map((guard) => guard.releaseRecordsBefore(partition, offset)),
    )
    return !results.includes(false)
  }

  /**
   * Runs each service's `commandBeforeShutdown` in the partitions that this broker leads. Does not wait for the commit,
   * which needs a majority: the handover of a leadership and the closing of a log do that.
   */
  prepareShutdown(): void {
    for (const { name, commandBeforeShutdown: command } of this.#services)
      if (command !== undefined)
        void this.hosts.get(name)?.partitions.submitToAll({ kind: 'command', command })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.memory.reports.task.close()
    this.owners.close()
    this.pauseMonitor.close()
    this.#deadLetterGuard.close()
    for (const readers of this.#readers) readers.close()
    for (const host of this.hosts.values()) host.close()
    await Promise.all([this.#timers.close(), this.#dependencies.sender.close(), this.links?.close()])
  }
}

/**
 * Returns the topics that a service with workers can read: any non-internal topic, its history topic (read on
 * behalf of clients), and its topics of requested calls.
 */
function workerSources({ historyTopic, callsTopics = [] }: BuiltInService): Pick<ServiceSources, 'reads'> {
  return {
    reads: (topic) => !isInternalTopic(topic) || topic === historyTopic || callsTopics.includes(topic),
  }
}

function validateServiceRules(metadata: MetadataNode, name: string, record: EffectRecord): string | null {
  const topic = metadata.image.topics.get(name)
  if (topic === undefined) return null
  const serviceRules = recordRulesFor(enabledSourceOptions(topic.configs))
  const batch = encodeBatch({ records: [record] })
  const constraints = { ...NO_RECORD_CONSTRAINTS, serviceRules }
  const validation = validateUncompressedRecords(batch, batch, BATCH_HEADER_BYTES, batch.length, constraints)
  // Resolving the whole config is too slow for each item of a bulk request.
  if (areRecordsValid(validation) && validation.ignoredHeader === undefined) return null
  return recordsRejection(validation, metadata.topicConfig(topic))?.message ?? null
}

/** Combines limits on retention or compaction. Null means that there is no limit. */
export function lowestOffset(results: readonly (Promise<number> | null)[]): Promise<number> | null {
  const offsets = results.filter((offset) => offset !== null)
  return offsets.length === 0 ? null : Promise.all(offsets).then((values) => Math.min(...values))
}

/**
 * Creates the partitioner for records that services produce. A record keeps its original partition number if
 * both topics have the same partition count. Otherwise keys are hashed as in Kafka's producer, and records
 * without a key go to a random partition.
 */
function createRecordRouter(
  { image }: MetadataNode,
  registry: PartitionRegistry,
  internalTopics: readonly string[],
): EffectRouter {
  return (name, { key }, random, origin) => {
    const topic = image.topics.get(name)
    // Any other internal topic is the log of a state machine, which must not contain foreign records.
    if (topic === undefined || (topic.internal && !internalTopics.includes(name))) return 'no-topic'
    if (key === null && registry.get(name, 0)?.config.requiresKeys === true) return 'needs-key'
    const count = topic.partitions.length
    if (origin !== undefined && image.topicsById.get(origin.topicId)?.partitions.length === count)
      return { topicId: topic.id, partition: origin.partition }
    const partition = key === null ? Math.floor(random() * count) : partitionOfKey(key, count)
    return { topicId: topic.id, partition }
  }
}
