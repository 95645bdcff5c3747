import type { HttpSender } from '../../base/http-sender.ts'
import { partitionOfKey } from '../../sdk/kafka/partitioner.ts'
import type { Keyring } from '../../security/model/keyring.ts'
import type {
  BuiltInService,
  RunningService,
  ServiceSources,
} from '../../state-machine/service/define-service.ts'
import type { MemoryConfig } from '../../state-machine/service/memory-budget.ts'
import type { EffectRouter } from '../../state-machine/service/service-machine.ts'
import { TIMER_BLOCK_BYTES } from '../../state-machine/timers/timer-block-store.ts'
import { TimerService } from '../../state-machine/timers/timer-service.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { SpillFile } from '../../storage/files/spill-file.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import {
  isInternalTopic,
  SERVICE_BATCH_BYTES_MAX,
  serviceTopic,
  serviceTopicSpec,
} from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { StateMachineTopic } from '../startup/state-machine-topic.ts'
import { BrokerServiceAccess } from './broker-service-access.ts'
import { EffectWriter } from './effect-writer.ts'
import type { LeaderRouting } from './partition-leader-query.ts'
import { PausedDefinitionMonitor } from './paused-definition-monitor.ts'
import { RecordLookup } from './record-lookup.ts'
import { createServiceMemoryConfig } from './service-memory-config.ts'
import { SourceOffsetLookup } from './source-offset-lookup.ts'
import { SourcePageReader } from './source-page-reader.ts'
import { type SourceDependencies, SourceReaderManager } from './source-reader-manager.ts'
import { SourceRemovalGuard } from './source-removal-guard.ts'
import { SourceRetentionGuard } from './source-retention-guard.ts'
import { TruncatedServiceMonitor } from './truncated-service-monitor.ts'
import { WorkerRetentionGuard } from './worker-retention-guard.ts'

/** The broker components that the built-in services depend on. */
export interface HostedServicesDependencies extends SourceDependencies, LeaderRouting {
  readonly options: BrokerOptions
  readonly localTopics: LocalTopics
  readonly security: BrokerSecurity
  readonly producerIds: ProducerIdAllocator
  /** The client for outbound HTTP requests. Closed together with the services. */
  readonly sender: HttpSender
  readonly keyring: Keyring
  /** The file to which timers that are due far in the future are spilled to save memory. */
  readonly timerSpillFile: { readonly fileSystem: FileSystem; readonly path: string }
}

/**
 * Runs the built-in services, such as locks and webhooks, on this broker and connects them to its partitions
 * and metadata.
 */
export class HostedServices {
  /** The running services, by name. */
  readonly hosts = new Map<string, RunningService>()
  readonly removalGuard: SourceRemovalGuard
  readonly truncationMonitor: TruncatedServiceMonitor
  readonly owners: OwnerAuthorizer
  readonly pauseMonitor: PausedDefinitionMonitor
  readonly #readers: SourceReaderManager[] = []
  /** One retention guard for each service that consumes source topics. */
  readonly #sourceRetentionGuards: SourceRetentionGuard[] = []
  /** One retention guard for each service whose workers read topics directly. */
  readonly #workerRetentionGuards: WorkerRetentionGuard[] = []
  readonly #timers: TimerService
  readonly #sender: HttpSender

  private constructor(
    timers: TimerService,
    dependencies: HostedServicesDependencies,
    removalGuard: SourceRemovalGuard,
  ) {
    this.owners = new OwnerAuthorizer(dependencies)
    this.pauseMonitor = new PausedDefinitionMonitor(
      this.owners,
      dependencies.environment,
      dependencies.logger,
    )
    const { options, metadata } = dependencies
    this.removalGuard = removalGuard
    this.truncationMonitor = new TruncatedServiceMonitor(this.hosts, options, metadata)
    this.#timers = timers
    this.#sender = dependencies.sender
  }

  /**
   * Starts the services. Resolves when the state machines that this broker leads are loaded and the reading
   * of source topics has been started.
   */
  static async open(
    services: readonly BuiltInService[],
    dependencies: HostedServicesDependencies,
  ): Promise<HostedServices> {
    const { environment, logger, timerSpillFile } = dependencies
    const blocks = new SpillFile({ ...timerSpillFile, blockBytes: TIMER_BLOCK_BYTES, logger })
    const removalGuard = new SourceRemovalGuard(dependencies.metadata, environment)
    const hosted = new HostedServices(
      new TimerService({ environment, logger, blocks }),
      dependencies,
      removalGuard,
    )
    const offsetLookup = new SourceOffsetLookup(dependencies)
    const pages = new SourcePageReader(dependencies)
    const lookups = new RecordLookup(dependencies)
    const { metadata, registry } = dependencies
    metadata.subscribe((change) => {
      if (change.kind === 'snapshot-loaded') for (const guard of hosted.#sourceRetentionGuards) guard.reset()
      if (change.kind === 'topic-configs-changed')
        for (const { index } of change.topic.partitions) {
          const partition = registry.getById(change.topic.id, index)
          if (partition !== undefined)
            for (const guard of hosted.#sourceRetentionGuards) guard.onConfigChanged(partition)
        }
      if (change.kind !== 'topic-deleted') return
      for (const host of hosted.hosts.values()) host.topicDeleted(change.topic.id)
    })
    const names = services.map(({ name }) => name)
    for (const service of services) {
      const memory = createServiceMemoryConfig(service.name, names, dependencies.options, metadata)
      await hosted.#startService(service, dependencies, { offsetLookup, pages, lookups }, memory)
    }
    return hosted
  }

  async #startService(
    service: BuiltInService,
    dependencies: HostedServicesDependencies,
    {
      offsetLookup,
      pages,
      lookups,
    }: { offsetLookup: SourceOffsetLookup; pages: SourcePageReader; lookups: RecordLookup },
    memory: MemoryConfig,
  ): Promise<void> {
    const { metadata, registry, localTopics, producerIds, calls, sender, environment, logger } = dependencies
    const name = serviceTopic(service.name)
    const spec = serviceTopicSpec(name, service.partitionCount)
    const topic = new StateMachineTopic({ topic: name, spec, metadata, registry, localTopics, calls })
    const access = new BrokerServiceAccess(service, this.owners, metadata)
    const host = service.open({
      topic,
      access,
      routeOf: createRecordRouter(metadata, registry, access.internalTopics),
      targets: new EffectWriter({ metadata, registry, producerIds, calls }),
      sourceTopics: {
        ...offsetLookup.forSources(service.hasWorkers ? workerSources(service) : service.sources),
        passBarrier: () => metadata.barrier.pass(),
        read: (source, offset) => pages.read(source, offset),
        longPoll: (source, offset) => pages.follow(source, offset),
      },
      isDeleted: (topicId) => metadata.barrier.isAbsent((image) => image.topicsById.get(topicId)),
      isLossAccepted: (partition, startOffset) =>
        this.truncationMonitor.isLossAccepted(service.name, partition, startOffset),
      timerService: this.#timers,
      lookups: lookups.forService(service),
      lockTokensOf: (lock) => registry.tokensOf(lock),
      sender,
      keyring: dependencies.keyring,
      environment,
      logger,
      batchBytesMax: SERVICE_BATCH_BYTES_MAX,
      memory,
    })
    this.hosts.set(service.name, host)
    await topic.attachHost(host)
    if (service.hasWorkers)
      this.#workerRetentionGuards.push(new WorkerRetentionGuard(host, environment, this.owners))
    const readers =
      service.sources && new SourceReaderManager(host, topic, service.sources, { ...dependencies, access })
    this.pauseMonitor.watch(service.name, function* () {
      yield* host.statuses()
      yield* readers?.statuses() ?? []
    })
    if (service.sources === null || readers === null) return
    this.#readers.push(readers)
    this.removalGuard.add({ host, topic, sources: service.sources })
    this.#sourceRetentionGuards.push(new SourceRetentionGuard(host, service.sources, readers, environment))
    readers.start()
  }

  /**
   * Returns the first offset of a partition that retention must keep for any service, or null if no service
   * restricts retention.
   */
  firstNeededOffset(partition: Partition): Promise<number> | null {
    return lowestOffset(
      [...this.#sourceRetentionGuards, ...this.#workerRetentionGuards].map((guard) =>
        guard.firstNeededOffset(partition),
      ),
    )
  }

  /**
   * Returns the offset below which all services allow a partition to be compacted, or null if no service
   * restricts compaction.
   */
  compactionLimit(partition: Partition): Promise<number> | null {
    return lowestOffset(this.#sourceRetentionGuards.map((guard) => guard.compactionLimit(partition)))
  }

  /**
   * Makes all services drop their references to records before `offset`, ahead of a client's DeleteRecords
   * request. Resolves to whether all succeeded.
   */
  async releaseRecordsBefore(partition: Partition, offset: number): Promise<boolean> {
    const results = await Promise.all(
      this.#sourceRetentionGuards.map((guard) => guard.releaseRecordsBefore(partition, offset)),
    )
    return !results.includes(false)
  }

  async close(): Promise<void> {
    this.owners.close()
    this.pauseMonitor.close()
    for (const readers of this.#readers) readers.close()
    for (const host of this.hosts.values()) host.close()
    await Promise.all([this.#timers.close(), this.#sender.close()])
  }
}

/**
 * Returns the topics that a service with workers can read: any non-internal topic, its history topic (read on
 * behalf of clients), and its topic of requested calls.
 */
function workerSources({ historyTopic, callsTopic }: BuiltInService): Pick<ServiceSources, 'reads'> {
  return { reads: (topic) => !isInternalTopic(topic) || topic === historyTopic || topic === callsTopic }
}

function lowestOffset(results: readonly (Promise<number> | null)[]): Promise<number> | null {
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
