import type { HttpSender } from '../../base/http-sender.ts'
import type { Keyring } from '../../base/keyring.ts'
import { partitionOfKey } from '../../client/partitioner.ts'
import { MOMENT_BLOCK_BYTES } from '../../machine/moments/moment-blocks.ts'
import { MomentService } from '../../machine/moments/moment-service.ts'
import type { MemoryConfig } from '../../machine/system/memory-budget.ts'
import type { OpenSystem, System, SystemSources } from '../../machine/system/system.ts'
import type { RouteOf } from '../../machine/system/system-machine.ts'
import { BlockFile } from '../../storage/files/block-file.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import {
  isInternalTopic,
  SYSTEM_BATCH_BYTES_MAX,
  systemTopic,
  systemTopicShape,
} from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ProducerIdBlocks } from '../metadata/producer-id-blocks.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { AwaitedRecords } from './awaited-records.ts'
import { CoordinatorPartitions } from './coordinator-partitions.ts'
import { EffectPartitions } from './effect-partitions.ts'
import { NeededRecords } from './needed-records.ts'
import { Owners } from './owners.ts'
import { PauseMonitor } from './pause-monitor.ts'
import { RecordsAgain } from './records-again.ts'
import type { Security } from './security.ts'
import { BrokerServiceAccess } from './service-access.ts'
import { memoryConfigOf } from './service-memory.ts'
import { SourceEnds } from './source-ends.ts'
import { SourcePages } from './source-pages.ts'
import type { SourceLeaders } from './source-question.ts'
import { SourceReaders, type SourceSurroundings } from './source-readers.ts'
import { SourceRemovals } from './source-removals.ts'
import { TruncatedServices } from './truncated-services.ts'

/** The dependencies of hosted systems. */
export interface SystemHosting extends SourceSurroundings, SourceLeaders {
  readonly options: BrokerOptions
  readonly localTopics: LocalTopics
  readonly security: Security
  readonly producerIds: ProducerIdBlocks
  /** Closed with the systems. */
  readonly sender: HttpSender
  readonly keyring: Keyring
  /** The file to which moments that are far away are moved out of memory. */
  readonly momentFile: { readonly fileSystem: FileSystem; readonly path: string }
}

/** The systems on the log that this broker hosts. */
export class Systems {
  /** The hosted systems by name. */
  readonly hosts = new Map<string, OpenSystem>()
  readonly removals: SourceRemovals
  readonly truncated: TruncatedServices
  readonly owners: Owners
  readonly pauses: PauseMonitor
  readonly #readers: SourceReaders[] = []
  /** One for each service that has sources. */
  readonly #needed: NeededRecords[] = []
  /** The systems whose workers read topics by themselves. */
  readonly #awaited: AwaitedRecords[] = []
  readonly #moments: MomentService
  readonly #sender: HttpSender

  private constructor(moments: MomentService, hosting: SystemHosting, removals: SourceRemovals) {
    this.owners = new Owners(hosting)
    this.pauses = new PauseMonitor(this.owners, hosting.environment, hosting.logger)
    const { options, metadata } = hosting
    this.removals = removals
    this.truncated = new TruncatedServices(this.hosts, options, metadata)
    this.#moments = moments
    this.#sender = hosting.sender
  }

  /** Resolves when the machines of all systems serve that have a topic, and their sources are read. */
  static async open(systems: readonly System[], hosting: SystemHosting): Promise<Systems> {
    const { environment, logger, momentFile } = hosting
    const blocks = new BlockFile({ ...momentFile, blockBytes: MOMENT_BLOCK_BYTES, logger })
    const removals = new SourceRemovals(hosting.metadata, environment)
    const opened = new Systems(new MomentService({ environment, logger, blocks }), hosting, removals)
    const ends = new SourceEnds(hosting)
    const pages = new SourcePages(hosting)
    const lookups = new RecordsAgain(hosting)
    const { metadata, registry } = hosting
    metadata.subscribe((change) => {
      if (change.kind === 'snapshot-loaded') for (const needed of opened.#needed) needed.reset()
      if (change.kind === 'topic-configs-changed')
        for (const { index } of change.topic.partitions) {
          const partition = registry.getById(change.topic.id, index)
          if (partition !== undefined) for (const needed of opened.#needed) needed.configChanged(partition)
        }
      if (change.kind !== 'topic-deleted') return
      for (const host of opened.hosts.values()) host.topicDeleted(change.topic.id)
    })
    const names = systems.map(({ name }) => name)
    for (const system of systems) {
      const memory = memoryConfigOf(system.name, names, hosting.options, metadata)
      await opened.#add(system, hosting, { ends, pages, lookups }, memory)
    }
    return opened
  }

  async #add(
    system: System,
    hosting: SystemHosting,
    { ends, pages, lookups }: { ends: SourceEnds; pages: SourcePages; lookups: RecordsAgain },
    memory: MemoryConfig,
  ): Promise<void> {
    const { metadata, registry, localTopics, producerIds, calls, sender, environment, logger } = hosting
    const name = systemTopic(system.name)
    const shape = systemTopicShape(name, system.partitionCount)
    const topic = new CoordinatorPartitions({ topic: name, shape, metadata, registry, localTopics, calls })
    const access = new BrokerServiceAccess(system, this.owners, metadata)
    const open = system.open({
      topic,
      access,
      routeOf: routesOf(metadata, registry, access.ownTopics),
      targets: new EffectPartitions({ metadata, registry, producerIds, calls }),
      sourceTopics: {
        ...ends.of(system.hasWorkers ? anySource(system) : system.sources),
        passBarrier: () => metadata.barrier.pass(),
        read: (source, offset) => pages.read(source, offset),
        follow: (source, offset) => pages.follow(source, offset),
      },
      isDeleted: (topicId) => metadata.barrier.isAbsent((image) => image.topicsById.get(topicId)),
      isLossAccepted: (partition, startOffset) =>
        this.truncated.isAccepted(system.name, partition, startOffset),
      agendas: this.#moments,
      lookups: lookups.of(system),
      tokensOf: (lock) => registry.tokensOf(lock),
      sender,
      keyring: hosting.keyring,
      environment,
      logger,
      batchBytesMax: SYSTEM_BATCH_BYTES_MAX,
      memory,
    })
    this.hosts.set(system.name, open)
    await topic.serve(open)
    if (system.hasWorkers) this.#awaited.push(new AwaitedRecords(open, environment, this.owners))
    const readers = system.sources && new SourceReaders(open, topic, system.sources, { ...hosting, access })
    this.pauses.watch(system.name, function* () {
      yield* open.statuses()
      yield* readers?.statuses() ?? []
    })
    if (system.sources === null || readers === null) return
    this.#readers.push(readers)
    this.removals.add({ system: open, topic, sources: system.sources })
    this.#needed.push(new NeededRecords(open, system.sources, readers, environment))
    readers.start()
  }

  /** The first offset of a partition that systems still need; null: none does. See `NeededRecords.from`. */
  neededFrom(partition: Partition): Promise<number> | null {
    return least([...this.#needed, ...this.#awaited].map((records) => records.from(partition)))
  }

  /** The offset before which systems need nothing that compaction would take away; null: none needs anything. */
  compactedTo(partition: Partition): Promise<number> | null {
    return least(this.#needed.map((needed) => needed.compactedTo(partition)))
  }

  /** Has all systems forget what lies before an offset, which a client wants deleted. Resolves to whether they have. */
  async forgetBefore(partition: Partition, offset: number): Promise<boolean> {
    const answers = await Promise.all(this.#needed.map((needed) => needed.forgetBefore(partition, offset)))
    return !answers.includes(false)
  }

  async close(): Promise<void> {
    this.owners.close()
    this.pauses.close()
    for (const readers of this.#readers) readers.close()
    for (const host of this.hosts.values()) host.close()
    await Promise.all([this.#moments.close(), this.#sender.close()])
  }
}

/** Workers read whichever topic their state names. What they have written themselves is read for clients, and what others want of them. */
function anySource({ historyTopic, callsTopic }: System): Pick<SystemSources, 'reads'> {
  return { reads: (topic) => !isInternalTopic(topic) || topic === historyTopic || topic === callsTopic }
}

function least(answers: readonly (Promise<number> | null)[]): Promise<number> | null {
  const offsets = answers.filter((offset) => offset !== null)
  return offsets.length === 0 ? null : Promise.all(offsets).then((all) => Math.min(...all))
}

/** Routes a record to the partition where Kafka's own producers would put it. */
function routesOf(
  { image }: MetadataNode,
  registry: PartitionRegistry,
  ownTopics: readonly string[],
): RouteOf {
  return (name, { key }, random, origin) => {
    const topic = image.topics.get(name)
    // An internal one has a machine, which would find records that it has not written.
    if (topic === undefined || (topic.internal && !ownTopics.includes(name))) return 'no-topic'
    if (key === null && registry.get(name, 0)?.config.requiresKeys === true) return 'needs-key'
    const count = topic.partitions.length
    if (origin !== undefined && image.topicsById.get(origin.topicId)?.partitions.length === count)
      return { topicId: topic.id, partition: origin.partition }
    const partition = key === null ? Math.floor(random() * count) : partitionOfKey(key, count)
    return { topicId: topic.id, partition }
  }
}
