import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import { RUN_MESSAGES_TOPIC } from '../../model/formats/service-records.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import type { InternalTopic } from '../../state-machine/internal-topic.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import { SourceReader } from '../../state-machine/service/input/source-reader.ts'
import type { DefinitionStatus, ServiceAccess } from '../../state-machine/service/service-access.ts'
import { isInternalTopic } from '../metadata/internal-topics.ts'
import { consumesMirrored } from '../metadata/link-selection.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import type { SourceDependencies } from './partition-leader-query.ts'
import { SourceReadLimits } from './source-read-limits.ts'

type ReaderDependencies = SourceDependencies & { readonly access: Pick<ServiceAccess, 'sourceDenial'> }

/** The reader of one source partition and the offset at which it stops. */
interface ReaderState {
  /** The partition's reader, or null until it is started. */
  reader: SourceReader | null
  /**
   * The offset at which reading stops: the log end offset when the topic stopped being a source, or infinity
   * while it is one.
   */
  untilOffset: number
}

const CREATE_TOPIC_RETRY_MS = 1_000

/** Skips mirrored records, also after a promotion, unless `includesMirrored` returns true. Their own cluster acts on them. */
class LocalRecords extends SourcePartition {
  includesMirrored = () => false

  override async visit(offset: number, consume: (record: RecordCursor) => boolean): Promise<number> {
    const { marks } = this.partition.log
    if (offset >= marks.mirroredEnd || this.includesMirrored()) return super.visit(offset, consume)
    // A topic that was attached for a failback has local records before the mirrored ones.
    const skipTo = (from: number): number => {
      const index = marks.indexAt(from)
      return Math.min(marks.at(index).mirroredEnd ?? 0, marks.endOffsetOf(index, this.lastStableOffset))
    }
    if (skipTo(offset) > offset) return Math.min(skipTo(offset), this.lastStableOffset)
    return super.visit(offset, (record) => skipTo(record.offset) > record.offset || consume(record))
  }
}

/**
 * Feeds a built-in service from its source (input) topics. Runs one reader per source partition that this
 * broker leads, and follows changes of topics and leadership. Creates the service's internal topic when the
 * first source appears.
 */
export class SourceReaderManager {
  readonly #service: InputClient
  readonly #topic: InternalTopic
  readonly #sources: ServiceSources
  readonly #dependencies: ReaderDependencies
  readonly #states = new Map<Partition, ReaderState>()
  readonly #limits: SourceReadLimits
  #isStartingReaders = false
  #subscriptions: readonly (() => void)[] = []
  #isClosed = false

  constructor(
    service: InputClient,
    topic: InternalTopic,
    sources: ServiceSources,
    dependencies: ReaderDependencies,
  ) {
    this.#service = service
    this.#topic = topic
    this.#sources = sources
    this.#dependencies = dependencies
    this.#limits = new SourceReadLimits(
      service,
      {
        limitOf: (partition) => this.#states.get(partition)?.untilOffset ?? null,
        drain: (partition, untilOffset) => this.#addReader(partition, untilOffset),
      },
      dependencies,
    )
  }

  start(): void {
    const { metadata, registry } = this.#dependencies
    this.#subscriptions = [
      registry.onLeadership((partition, isLeading) => {
        if (isLeading) this.#onBecomeLeader(partition)
        else this.#removeReader(partition)
      }),
      // Partitions have already received their new config when this callback runs.
      metadata.subscribe((change) => {
        // A snapshot hides a config that was set and removed again.
        if (change.kind === 'snapshot-loaded') this.#reconcileLedPartitions()
        if (change.kind !== 'topic-configs-changed') return
        for (const partition of registry.partitions())
          if (partition.topicId === change.topic.id && partition.replica.isReadyLeader)
            this.#applyTopicConfig(partition)
      }),
    ]
    this.#reconcileLedPartitions()
  }

  #reconcileLedPartitions(): void {
    for (const partition of this.#dependencies.registry.partitions())
      if (partition.replica.isReadyLeader) this.#onBecomeLeader(partition)
  }

  close(): void {
    this.#isClosed = true
    for (const unsubscribe of this.#subscriptions) unsubscribe()
    this.#limits.close()
    for (const { reader } of this.#states.values()) reader?.close()
  }

  /**
   * Returns whether the partition is being fed to the service. Stays true after the topic stops being a
   * source, until the earlier records are consumed.
   */
  isReading(partition: Partition): boolean {
    return this.#states.has(partition)
  }

  /**
   * Returns the first offset of a partition that the service may not have processed, or null if it is not
   * being read.
   */
  firstUnreadOffset(partition: Partition): number | null {
    const state = this.#states.get(partition)
    return state === undefined ? null : (state.reader?.unreadFrom ?? 0)
  }

  /**
   * Yields each source topic with the reason why it is paused, or null if it is not.
   *
   * Only the leader of partition 0 reports a topic, so that the cluster counts it once. After the source
   * config is removed, partition 0 may already be drained, so every partition with unread records is
   * reported.
   */
  *statuses(): Iterable<DefinitionStatus> {
    for (const [{ topic, topicId, index }, { untilOffset }] of this.#states)
      if (index === 0 || untilOffset !== Number.POSITIVE_INFINITY)
        yield [topic, this.#dependencies.access.sourceDenial(topicId)]
  }

  /** Returns whether it is still unknown if the partition's previous leader left records unread. */
  isUnchecked(partition: Partition): boolean {
    return this.#limits.isUnchecked(partition)
  }

  #onBecomeLeader(partition: Partition): void {
    this.#applyTopicConfig(partition)
    const mayHaveBeenSource = this.#sources.definitionOf !== undefined && !isInternalTopic(partition.topic)
    if (mayHaveBeenSource && !this.isReading(partition)) this.#limits.check(partition)
  }

  #addReader(partition: Partition, untilOffset: number): void {
    this.#states.set(partition, { reader: null, untilOffset })
    if (!this.#isStartingReaders) void this.#startPendingReaders()
  }

  #removeReader(partition: Partition): void {
    this.#states.get(partition)?.reader?.close()
    this.#states.delete(partition)
  }

  /**
   * Starts reading the partition if its topic is a source. If the topic has stopped being one, limits reading
   * to the current log end offset.
   */
  #applyTopicConfig(partition: Partition): void {
    const isSource = this.#sources.reads(partition.topic, partition.config)
    const state = this.#states.get(partition)
    if (state === undefined) {
      if (isSource) this.#addReader(partition, Number.POSITIVE_INFINITY)
    } else if (isSource !== (state.untilOffset === Number.POSITIVE_INFINITY)) {
      state.untilOffset = isSource ? Number.POSITIVE_INFINITY : partition.log.endOffset
      this.#applyLimit(partition, state)
    }
  }

  #applyLimit(partition: Partition, { reader, untilOffset }: ReaderState): void {
    if (reader === null) return
    void this.#limits.store(partition)
    reader.readUntil(untilOffset, () => {
      this.#removeReader(partition)
      void this.#limits.store(partition)
    })
  }

  #createReader(partition: Partition): SourceReader {
    const { access, batchThreads, environment, logger, metadata } = this.#dependencies
    const source = new LocalRecords(partition, batchThreads, environment)
    source.includesMirrored = () =>
      consumesMirrored(metadata.image, this.#sources.readsMirroredUnlessSharedAs, partition.topic)
    const mirroredEnd = () =>
      partition.config.mirror === null ? partition.log.marks.mirroredEnd : Number.MAX_SAFE_INTEGER
    // Never null, because readers start only after the service's internal topic exists.
    const machineOf = (key: string) => this.#service.partitionOf(key)!
    // Services can refer to the records of other topics by offset, so they must not consume an offset twice. A mirror that
    // is copied again has no records that they refer to, but a failover can give its old offsets to local ones.
    const canRewind = partition.topic === RUN_MESSAGES_TOPIC || partition.config.mirror !== null
    return new SourceReader({
      source,
      consumers: this.#service,
      createDigest: (isFineGrained) =>
        this.#sources.createDigest(partition.topic, machineOf, isFineGrained, source.id, mirroredEnd()),
      isPaused: () => this.#sources.isIndexOnly !== true && access.sourceDenial(partition.topicId) !== null,
      hasLost: canRewind ? (offset) => hasLost(partition, offset) : undefined,
      environment,
      logger,
    })
  }

  /**
   * Starts the pending readers, one per event loop iteration. Each reader queries every state machine for its
   * position, and a topic may have thousands of partitions.
   */
  async #startPendingReaders(): Promise<void> {
    const { environment } = this.#dependencies
    this.#isStartingReaders = true
    // Creating the topic can fail while the disk is full.
    while (!(await this.#topic.ensure()) && !this.#isClosed) await sleep(environment, CREATE_TOPIC_RETRY_MS)
    const timeSlice = new TimeSlice(environment)
    for (const [partition, state] of this.#states) {
      if (this.#isClosed) return
      if (state.reader !== null) continue
      state.reader = this.#createReader(partition)
      state.reader.start()
      this.#applyLimit(partition, state)
      await timeSlice.next()
    }
    this.#isStartingReaders = false
  }
}

/** Resolves to whether a log ends before an offset that has been consumed. A deposed leader's log proves nothing. */
async function hasLost({ log, replica }: Partition, offset: number): Promise<boolean> {
  return offset > log.endOffset && log.damage === null && (await replica.confirmLeadership()) !== false
}
