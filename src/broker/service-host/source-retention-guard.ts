import { calendarMs, type Environment } from '../../base/environment.ts'
import type { Route } from '../../state-machine/partition-of-key.ts'
import type { SourceStart } from '../../state-machine/service/adapter/adapter-command.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { SourceRemoval } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import type { SourceReaderManager } from './source-reader-manager.ts'

/**
 * How long a state machine that failed to respond is not queried about other partitions. Each failed query
 * can take 30 seconds.
 */
const QUERY_BACKOFF_MS = 60_000

type QueriedService = Pick<
  InputClient,
  'isDrained' | 'neededByAny' | 'neededFrom' | 'partitionCount' | 'partitionOf'
>

type Readers = Pick<SourceReaderManager, 'isReading' | 'isUnchecked' | 'firstUnreadOffset'>

/**
 * Keeps retention and compaction from removing records that a service has not processed yet or will read
 * again. The metadata shows which topics that applies to, so no other topic depends on the service (ADR 79).
 */
export class SourceRetentionGuard {
  readonly #service: QueriedService
  readonly #sources: ServiceSources
  readonly #readers: Readers
  readonly #environment: Environment
  readonly #metadata: Pick<MetadataNode, 'image' | 'submit'>
  /** For each former source partition, the `sequence` of the config removal after which the service finished. */
  readonly #drained = new WeakMap<Partition, number>()
  /** The monotonic time until which each unresponsive state machine is not queried. */
  readonly #backoffUntilMs = new Map<number | null, number>()
  /** The topics for which `#markIfDrained` is running. */
  readonly #checkedTopics = new Set<string>()

  constructor(
    service: QueriedService,
    sources: ServiceSources,
    readers: Readers,
    metadata: Pick<MetadataNode, 'image' | 'submit'>,
    environment: Environment,
  ) {
    this.#metadata = metadata
    this.#service = service
    this.#sources = sources
    this.#readers = readers
    this.#environment = environment
  }

  /**
   * Returns the first offset that retention must keep for the service, or null if normal retention applies.
   * Also covers partitions that the service used to read.
   *
   * The offset is 0 (keep everything) if the service is unavailable. It is also 0 on followers, which adopt
   * the leader's log start offset.
   */
  firstNeededOffset(partition: Partition): Promise<number> | null {
    const { config, replica } = partition
    const isFormer = this.#isNotCurrentSource(partition)
    if (isFormer && partition.index === 0 && replica.isReadyLeader) void this.#markIfDrained(partition)
    if (isFormer && this.#isReleased(partition)) return null
    if (this.#sources.ownerOf === undefined) return this.#firstUnreadOffset(partition, isFormer)
    // Compaction can remove records anywhere in the log.
    const desiredStartOffset = config.isCompacted
      ? replica.lastStableOffset
      : partition.startOffsetAfterRetention(calendarMs(this.#environment))
    if (isFormer && desiredStartOffset === partition.startOffset)
      return Promise.resolve(partition.startOffset)
    return replica.isReadyLeader
      ? this.#queryWithBackoff(partition, desiredStartOffset, isFormer)
      : Promise.resolve(0)
  }

  /**
   * Records in the metadata that the service has finished with all partitions of a former source. This does not
   * wait until records expire, because a full disk may have made the service unavailable by then.
   */
  async #markIfDrained(partition: Partition): Promise<void> {
    const { topic, topicId } = partition
    const removal = this.#undrainedRemovalOf(partition)
    if (removal === undefined || this.#checkedTopics.has(topic)) return
    this.#checkedTopics.add(topic)
    try {
      for (const { index } of this.#metadata.image.topicsById.get(topicId)?.partitions ?? []) {
        const source = { topicId, partition: index }
        const query = { source, startOffset: 0, desiredStartOffset: 0, isFormer: true }
        const neededOffset = await this.#query(this.#sources.ownerOf?.(source, topic) ?? null, query)
        if (neededOffset !== Number.POSITIVE_INFINITY) return
      }
      await this.#metadata.submit({ kind: 'mark-drained', topicId, removal })
    } finally {
      this.#checkedTopics.delete(topic)
    }
  }

  /**
   * Returns the first offset that the service has not read, or null if it needs nothing. Uses only local
   * state, so that retention can free a full disk even while the service is unavailable.
   */
  #firstUnreadOffset(partition: Partition, isFormer: boolean): Promise<number> | null {
    if (!isFormer) return Promise.resolve(this.#readers.firstUnreadOffset(partition) ?? 0)
    return this.#readers.isUnchecked(partition) ? Promise.resolve(0) : null
  }

  /**
   * Returns the offset below which the service allows compaction, or null if it imposes no limit. Unlike
   * retention, compaction also queries the service on followers.
   */
  compactionLimit(partition: Partition): Promise<number> | null {
    const isFormer = this.#isNotCurrentSource(partition)
    if (isFormer && this.#isReleased(partition)) return null
    if (this.#service.partitionCount === 0) return Promise.resolve(0)
    return this.#queryWithBackoff(partition, partition.startOffset, isFormer)
  }

  #isNotCurrentSource(partition: Partition): boolean {
    return !this.#sources.reads(partition.topic, partition.config) && !this.#readers.isReading(partition)
  }

  /**
   * Makes the service drop its references to records before `startOffset`, ahead of a client's DeleteRecords
   * request. Resolves to whether it succeeded.
   */
  async releaseRecordsBefore(
    { topic, topicId, index, config }: Partition,
    startOffset: number,
  ): Promise<boolean> {
    if (this.#sources.ownerOf === undefined) return true
    if (!this.#sources.reads(topic, config) || this.#service.partitionCount === 0) return true
    const source = { topicId, partition: index }
    const query = { source, startOffset, desiredStartOffset: startOffset, isClientDeletion: true }
    return (await this.#service.neededFrom(this.#sources.ownerOf(source, topic), query)) !== null
  }

  /** Returns whether the service is known to need nothing from a partition that it does not read now. */
  #isReleased(partition: Partition): boolean {
    const removal = this.#undrainedRemovalOf(partition)
    return removal === undefined || removal.sequence === this.#drained.get(partition)
  }

  #undrainedRemovalOf({ topic, config }: Partition): SourceRemoval | undefined {
    // If the service's internal topic does not exist, the service has never read anything.
    if (this.#service.partitionCount === 0) return undefined
    return config.undrainedRemovals.find(({ name }) =>
      this.#sources.reads(topic, { sourceValues: { [name]: '' } }),
    )
  }

  async #queryWithBackoff(
    partition: Partition,
    desiredStartOffset: number,
    isFormer: boolean,
  ): Promise<number> {
    const { topic, topicId, index } = partition
    const source = { topicId, partition: index }
    const query = { source, startOffset: partition.startOffset, desiredStartOffset, isFormer }
    const routingKey = this.#sources.ownerOf?.(source, topic) ?? null
    const machine = routingKey === null ? null : this.#service.partitionOf(routingKey)
    const backoffUntilMs = this.#backoffUntilMs.get(machine) ?? 0
    if (isFormer && this.#environment.monotonicMs() < backoffUntilMs) return 0
    const removal = isFormer ? this.#undrainedRemovalOf(partition) : undefined
    const neededOffset = await this.#query(routingKey, query)
    if (neededOffset === null) {
      this.#backoffUntilMs.set(machine, this.#environment.monotonicMs() + QUERY_BACKOFF_MS)
      return 0
    }
    // The service cannot come to need more of a partition that it no longer reads. Records that it still
    // needs are kept however long it is unavailable.
    if (removal !== undefined && neededOffset === Number.POSITIVE_INFINITY)
      this.#drained.set(partition, removal.sequence)
    return neededOffset
  }

  /**
   * Resolves to the first offset that the service needs, or to null if one of its state machines is
   * unavailable.
   */
  async #query(routingKey: Route | null, query: SourceStart): Promise<number | null> {
    // Followers and new leaders have no reader for a former source that is still being drained.
    const isFormer = query.isFormer === true && (await this.#service.isDrained(query.source))
    if (isFormer === null) return null
    if (routingKey !== null) return this.#service.neededFrom(routingKey, { ...query, isFormer })
    return isFormer ? Number.POSITIVE_INFINITY : this.#service.neededByAny({ ...query, isFormer })
  }
}
