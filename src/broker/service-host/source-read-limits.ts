import { backoffMs } from '../../base/backoff.ts'
import { sleep } from '../../base/timing.ts'
import type { InputClient } from '../../state-machine/service/input/input-client.ts'
import type { Partition } from '../partition/partition.ts'
import type { SourceDependencies } from './partition-leader-query.ts'

const RETRY_MS = 1_000
/**
 * Partitions whose leadership this broker gains within this window are checked together for records that a
 * built-in service has not read.
 */
const BATCH_WINDOW_MS = 100

type Dependencies = Pick<SourceDependencies, 'metadata' | 'registry' | 'environment'>

/** The readers that feed one service from the source partitions that this broker leads. */
interface Readers {
  /**
   * Returns the offset up to which a partition is being read: infinity without a limit, or null if it is not
   * read.
   */
  limitOf(partition: Partition): number | null
  /** Reads a partition up to an offset, although its topic's config no longer makes it a source. */
  drain(partition: Partition, untilOffset: number): void
}

/**
 * Persists, in a service's own log, the offset up to which the service must read each source (input)
 * partition.
 *
 * If a config such as `delayed.target` is removed during a failover, the config no longer shows the new
 * leader that the partition has unread records. The stored limit does.
 */
export class SourceReadLimits {
  readonly #service: InputClient
  readonly #readers: Readers
  readonly #dependencies: Dependencies
  /**
   * The partitions for which a built-in service's stop offset is being persisted, each with the leader epoch
   * of the latest `store` call.
   */
  readonly #storing = new Map<Partition, number>()
  /**
   * The partitions that await a check for records that a built-in service has not read, each with its log end
   * offset when this broker became the leader.
   */
  #unchecked = new Map<Partition, number>()
  /** The partitions that are being checked for records that a built-in service has not read. */
  #checking = new Map<Partition, number>()
  #isChecking = false
  #isClosed = false

  constructor(service: InputClient, readers: Readers, dependencies: Dependencies) {
    this.#service = service
    this.#readers = readers
    this.#dependencies = dependencies
  }

  close(): void {
    this.#isClosed = true
  }

  /**
   * Persists the offset up to which a partition must be read. Retries only until the leader epoch ends: in a
   * later epoch, a partition without a reader may still have unread records.
   */
  async store(partition: Partition): Promise<void> {
    const { replica } = partition
    const isRunning = this.#storing.has(partition)
    this.#storing.set(partition, replica.leaderEpoch)
    if (isRunning) return
    const source = { topicId: partition.topicId, partition: partition.index }
    let retryCount = 0
    while (!this.#isClosed && replica.isReadyLeader && replica.leaderEpoch === this.#storing.get(partition)) {
      const untilOffset = this.#readers.limitOf(partition)
      if (!(await this.#service.storeLimit({ source, untilOffset })))
        await sleep(this.#dependencies.environment, backoffMs(retryCount++, 10, RETRY_MS))
      else if (untilOffset === this.#readers.limitOf(partition)) break
    }
    this.#storing.delete(partition)
  }

  /**
   * Checks in the background whether the previous leader left unread records in a partition that is no longer
   * a source. If so, feeds those records to the service.
   */
  check(partition: Partition): void {
    this.#unchecked.set(partition, partition.log.endOffset)
    if (!this.#isChecking) void this.#checkAll()
  }

  /** Returns whether `check` has yet to find out if a partition has unread records. */
  isUnchecked(partition: Partition): boolean {
    return this.#unchecked.has(partition) || this.#checking.has(partition)
  }

  async #checkAll(): Promise<void> {
    const { metadata, registry } = this.#dependencies
    this.#isChecking = true
    let delayMs = BATCH_WINDOW_MS
    while (this.#unchecked.size > 0) {
      await sleep(this.#dependencies.environment, delayMs)
      if (this.#isClosed) return
      const batch = this.#unchecked
      this.#checking = batch
      this.#unchecked = new Map()
      // The config or the service's internal topic may be missing from a stale metadata image.
      const limits = (await metadata.barrier.pass()) ? await this.#service.storedLimits() : null
      this.#checking = new Map()
      delayMs = limits === null ? RETRY_MS : BATCH_WINDOW_MS
      if (limits === null) this.#unchecked = new Map([...batch, ...this.#unchecked])
      for (const { source, untilOffset } of limits ?? []) {
        const partition = registry.getById(source.topicId, source.partition)
        const endOffset = partition === undefined ? undefined : batch.get(partition)
        if (endOffset === undefined || !partition?.replica.isReadyLeader || this.#isClosed) continue
        if (this.#readers.limitOf(partition) === null)
          this.#readers.drain(partition, Math.min(untilOffset!, endOffset))
      }
    }
    this.#isChecking = false
  }
}
