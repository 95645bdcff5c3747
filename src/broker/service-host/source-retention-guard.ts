import { calendarMs, type Environment } from '../../base/environment.ts'
import type { SourceStart } from '../../state-machine/service/adapter/adapter-command.ts'
import type { ServiceSources } from '../../state-machine/service/define-service.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import type { SourceReaderManager } from './source-reader-manager.ts'

/**
 * How long retention waits for an unavailable service before it deletes records anyway. If the topic is known
 * to have been a service's input, retention waits indefinitely.
 */
const UNAVAILABLE_WAIT_MS_MAX = 3_600_000
/**
 * How long a state machine that failed to respond is not queried about other partitions. Each failed query
 * can take 30 seconds.
 */
const QUERY_BACKOFF_MS = 60_000

/**
 * The monotonic time from which retention may proceed without consulting the service, for a partition that
 * the service does not read. Valid only for `config`, because the service may have read the partition under
 * another topic config.
 */
interface RetentionRelease {
  readonly config: TopicConfig
  readonly releaseAtMs: number
}

type QueriedService = Pick<
  InputClient,
  'isDrained' | 'neededByAny' | 'neededFrom' | 'partitionCount' | 'partitionOf'
>

type Readers = Pick<SourceReaderManager, 'isReading' | 'isUnchecked' | 'firstUnreadOffset'>

/**
 * Keeps retention and compaction from removing records that a service has not processed yet or will read
 * again.
 */
export class SourceRetentionGuard {
  readonly #service: QueriedService
  readonly #sources: ServiceSources
  readonly #readers: Readers
  readonly #environment: Environment
  #releases = new WeakMap<Partition, RetentionRelease>()
  /** The monotonic time until which each unresponsive state machine is not queried. */
  readonly #backoffUntilMs = new Map<number | null, number>()
  /**
   * Backoff deadlines for querying which records a built-in service needs before retention is due. They are
   * kept separately, because these failures must not delay retention.
   */
  readonly #earlyBackoffUntilMs = new Map<number | null, number>()

  constructor(service: QueriedService, sources: ServiceSources, readers: Readers, environment: Environment) {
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
    const { config, log, replica } = partition
    const isFormer = this.#isNotCurrentSource(partition)
    // If the service's internal topic does not exist, the service has never read anything.
    if (isFormer && this.#service.partitionCount === 0) return null
    if (this.#sources.ownerOf === undefined) return this.#firstUnreadOffset(partition, isFormer)
    // Compaction can remove records anywhere in the log.
    const desiredStartOffset = config.isCompacted
      ? replica.lastStableOffset
      : log.startOffsetAfterRetention(calendarMs(this.#environment))
    if (isFormer && desiredStartOffset === log.startOffset) return this.#queryEarly(partition)
    if (isFormer && this.#isReleased(partition)) return null
    return replica.isReadyLeader
      ? this.#queryWithBackoff(partition, desiredStartOffset, isFormer)
      : Promise.resolve(0)
  }

  /**
   * Queries the service before retention has anything to delete. By then, a full disk may have made it
   * unavailable.
   */
  #queryEarly(partition: Partition): Promise<number> | null {
    const isCached = this.#releases.get(partition)?.config === partition.config
    if (isCached || !partition.replica.isReadyLeader) return null
    return this.#queryWithBackoff(partition, partition.log.startOffset, true, this.#earlyBackoffUntilMs)
  }

  /**
   * Returns the first offset that the service has not read, or null if it needs nothing. Uses only local
   * state, so that retention can free a full disk even while the service is unavailable.
   */
  #firstUnreadOffset(partition: Partition, isFormer: boolean): Promise<number> | null {
    if (!isFormer) return Promise.resolve(this.#readers.firstUnreadOffset(partition) ?? 0)
    return this.#readers.isUnchecked(partition) && !this.#isReleased(partition) ? Promise.resolve(0) : null
  }

  /**
   * Clears the cache of partitions that the service does not need. Call this if changes of topic configs may
   * have been missed.
   */
  reset(): void {
    this.#releases = new WeakMap()
  }

  /**
   * Must be called after every change of a partition's topic config. A partition that the service did not
   * need stays that way unless it has become a source, so lowering `retention.ms` frees a full disk without
   * the service.
   */
  onConfigChanged(partition: Partition): void {
    const { topic, config } = partition
    if (this.#releases.get(partition)?.releaseAtMs === 0 && !this.#sources.reads(topic, config))
      this.#releases.set(partition, { config, releaseAtMs: 0 })
    else this.#releases.delete(partition)
  }

  /**
   * Returns the offset below which the service allows compaction, or null if it imposes no limit. Unlike
   * retention, compaction also queries the service on followers.
   */
  compactionLimit(partition: Partition): Promise<number> | null {
    const isFormer = this.#isNotCurrentSource(partition)
    if (this.#service.partitionCount === 0) return isFormer ? null : Promise.resolve(0)
    if (isFormer && this.#isReleased(partition)) return null
    return this.#queryWithBackoff(partition, partition.log.startOffset, isFormer)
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

  #isReleased(partition: Partition): boolean {
    const { config } = partition
    const nowMs = this.#environment.monotonicMs()
    const release = this.#releases.get(partition)
    if (release?.config === config) return nowMs >= release.releaseAtMs
    if (!config.hasBeenSource)
      this.#releases.set(partition, { config, releaseAtMs: nowMs + UNAVAILABLE_WAIT_MS_MAX })
    return false
  }

  async #queryWithBackoff(
    partition: Partition,
    desiredStartOffset: number,
    isFormer: boolean,
    backoffs = this.#backoffUntilMs,
  ): Promise<number> {
    const { topic, topicId, index, config, log } = partition
    const source = { topicId, partition: index }
    const query = { source, startOffset: log.startOffset, desiredStartOffset, isFormer }
    const routingKey = this.#sources.ownerOf?.(source, topic) ?? null
    const machine = routingKey === null ? null : this.#service.partitionOf(routingKey)
    const backoffUntilMs = backoffs.get(machine) ?? 0
    if (isFormer && this.#environment.monotonicMs() < backoffUntilMs) return 0
    const releases = this.#releases
    const neededOffset = await this.#query(routingKey, query)
    if (neededOffset === null) {
      backoffs.set(machine, this.#environment.monotonicMs() + QUERY_BACKOFF_MS)
      return 0
    }
    // The service cannot come to need more of a partition that it no longer reads. Records that it still
    // needs are kept however long it is unavailable.
    const releaseAtMs = neededOffset === Number.POSITIVE_INFINITY ? 0 : Number.POSITIVE_INFINITY
    // Do not cache the result if the config may have changed during the query.
    if (isFormer && partition.config === config) releases.set(partition, { config, releaseAtMs })
    return neededOffset
  }

  /**
   * Resolves to the first offset that the service needs, or to null if one of its state machines is
   * unavailable.
   */
  async #query(routingKey: string | null, query: SourceStart): Promise<number | null> {
    // Followers and new leaders have no reader for a former source that is still being drained.
    const isFormer = query.isFormer === true && (await this.#service.isDrained(query.source))
    if (isFormer === null) return null
    if (routingKey !== null) return this.#service.neededFrom(routingKey, { ...query, isFormer })
    return isFormer ? Number.POSITIVE_INFINITY : this.#service.neededByAny({ ...query, isFormer })
  }
}
