import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import type { InternalTopic } from '../../machine/internal-topic.ts'
import type { DefinitionStatus, ServiceAccess } from '../../machine/system/service-access.ts'
import { SourceReader, type Telling } from '../../machine/system/source-reader.ts'
import type { OpenSystem, SystemSources } from '../../machine/system/system.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BatchThreads } from '../partition/batch-threads.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { SourcePartition } from '../partition/source-partition.ts'
import { SourceLimits } from './source-limits.ts'

/** The dependencies of readers of sources. */
export interface SourceSurroundings {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly batchThreads: BatchThreads
  readonly environment: Environment
  readonly logger: Logger
}

type ReaderSurroundings = SourceSurroundings & { readonly access: Pick<ServiceAccess, 'sourceDenial'> }

/** The reading of one partition. */
interface Reading {
  /** null: it is to begin. */
  reader: SourceReader | null
  /** Where the log ended when the topic's config had the system read no more; infinity: it has it read. */
  untilOffset: number
}

const ENSURE_AGAIN_MS = 1_000

/**
 * Has one system on the log read its sources: a reader for each partition that is led here, of topics as they come and go. The system's
 * own topic is made where there is the first one to be read.
 */
export class SourceReaders {
  readonly #system: OpenSystem
  readonly #topic: InternalTopic
  readonly #sources: SystemSources
  readonly #around: ReaderSurroundings
  readonly #readings = new Map<Partition, Reading>()
  readonly #limits: SourceLimits
  #isBeginning = false
  #unsubscribe: () => void = () => {}
  #isClosed = false

  constructor(system: OpenSystem, topic: InternalTopic, sources: SystemSources, around: ReaderSurroundings) {
    this.#system = system
    this.#topic = topic
    this.#sources = sources
    this.#around = around
    this.#limits = new SourceLimits(
      system,
      {
        limitOf: (partition) => this.#readings.get(partition)?.untilOffset ?? null,
        drain: (partition, untilOffset) => this.#add(partition, untilOffset),
      },
      around,
    )
  }

  start(): void {
    const { metadata, registry } = this.#around
    const ends = [
      registry.onLeadership((partition, isLeading) => {
        if (isLeading) this.#lead(partition)
        else this.#end(partition)
      }),
      // Partitions have their new config by now.
      metadata.subscribe((change) => {
        // A snapshot hides a config that was set and removed again.
        if (change.kind === 'snapshot-loaded') this.#leadAll()
        if (change.kind !== 'topic-configs-changed') return
        for (const partition of registry.partitions())
          if (partition.topicId === change.topic.id && partition.replica.isLed) this.#look(partition)
      }),
    ]
    this.#unsubscribe = () => {
      for (const end of ends) end()
    }
    this.#leadAll()
  }

  #leadAll(): void {
    for (const partition of this.#around.registry.partitions())
      if (partition.replica.isLed) this.#lead(partition)
  }

  close(): void {
    this.#isClosed = true
    this.#unsubscribe()
    this.#limits.close()
    for (const { reader } of this.#readings.values()) reader?.close()
  }

  /** Whether there may be records that the system has not taken yet: also some that came before its config said otherwise. */
  isReading(partition: Partition): boolean {
    return this.#readings.has(partition)
  }

  /** Returns the first offset of a partition that the service may not have processed, or null if it is not being read. */
  unreadFrom(partition: Partition): number | null {
    const reading = this.#readings.get(partition)
    return reading === undefined ? null : (reading.reader?.unreadFrom ?? 0)
  }

  /**
   * The source topics and why each is paused. The leader of partition 0 reports a topic, so that the cluster counts it once.
   * After the config is removed, that partition may be drained, so every partition with unread records is reported.
   */
  *statuses(): Iterable<DefinitionStatus> {
    for (const [{ topic, topicId, index }, { untilOffset }] of this.#readings)
      if (index === 0 || untilOffset !== Number.POSITIVE_INFINITY)
        yield [topic, this.#around.access.sourceDenial(topicId)]
  }

  /** See `SourceLimits.isUnchecked`. */
  isUnchecked(partition: Partition): boolean {
    return this.#limits.isUnchecked(partition)
  }

  #lead(partition: Partition): void {
    this.#look(partition)
    if (!this.isReading(partition) && !isInternalTopic(partition.topic)) this.#limits.check(partition)
  }

  #add(partition: Partition, untilOffset: number): void {
    this.#readings.set(partition, { reader: null, untilOffset })
    if (!this.#isBeginning) void this.#begin()
  }

  #end(partition: Partition): void {
    this.#readings.get(partition)?.reader?.close()
    this.#readings.delete(partition)
  }

  /** Has the partition read, or what it has until now and no more, as its topic's config says. */
  #look(partition: Partition): void {
    const isRead = this.#sources.reads(partition.topic, partition.config)
    const reading = this.#readings.get(partition)
    if (reading === undefined) {
      if (isRead) this.#add(partition, Number.POSITIVE_INFINITY)
    } else if (isRead !== (reading.untilOffset === Number.POSITIVE_INFINITY)) {
      reading.untilOffset = isRead ? Number.POSITIVE_INFINITY : partition.log.endOffset
      this.#limit(partition, reading)
    }
  }

  #limit(partition: Partition, { reader, untilOffset }: Reading): void {
    if (reader === null) return
    void this.#limits.store(partition)
    reader.readUntil(untilOffset, () => {
      this.#end(partition)
      void this.#limits.store(partition)
    })
  }

  #readerOf(partition: Partition): SourceReader {
    const { access, batchThreads, environment, logger } = this.#around
    return new SourceReader({
      source: new SourcePartition(partition, batchThreads, environment),
      takers: this.#system,
      telling: this.#tellingOf(partition),
      startsAt: this.#sources.startsAt,
      isPaused: () => this.#sources.isIndexOnly !== true && access.sourceDenial(partition.topicId) !== null,
      environment,
      logger,
    })
  }

  #tellingOf({ topic, topicId, index }: Partition): Telling {
    const sources = this.#sources
    if (sources.beginDigest === undefined)
      return {
        concerns: (record) => {
          const key = sources.keyOf(record)
          return key === null ? null : this.#system.partitionOf(key)
        },
      }
    // There are readers once there is the system's topic.
    const machineOf = (key: string) => this.#system.partitionOf(key)!
    const source = { topicId, partition: index }
    return { beginDigest: (isFine) => sources.beginDigest(topic, machineOf, isFine, source) }
  }

  /** Has the readers begin one after the other: each asks every machine how far it is, and a topic may have thousands of partitions. */
  async #begin(): Promise<void> {
    const { environment } = this.#around
    this.#isBeginning = true
    // The disk may have no room for it yet.
    while (!(await this.#topic.ensure()) && !this.#isClosed)
      await new Promise<void>((resolve) => environment.setTimer(ENSURE_AGAIN_MS, resolve))
    const turn = new Turn(environment)
    for (const [partition, reading] of this.#readings) {
      if (this.#isClosed) return
      if (reading.reader !== null) continue
      reading.reader = this.#readerOf(partition)
      reading.reader.start()
      this.#limit(partition, reading)
      await turn.next()
    }
    this.#isBeginning = false
  }
}
