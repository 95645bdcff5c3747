import type { Environment } from '../../base/environment.ts'
import type { OpenSystem } from '../../machine/system/system.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'

const RETRY_MS = 1_000
/** Leaderships that begin within this time are checked together. */
const BATCH_MS = 100

interface Dependencies {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly environment: Environment
}

/** The readers of one service on this broker. */
interface Readers {
  /** Returns the offset up to which a partition is being read: infinity without a limit, or null if it is not read. */
  limitOf(partition: Partition): number | null
  /** Reads a partition up to an offset, although its topic's config no longer makes it a source. */
  drain(partition: Partition, untilOffset: number): void
}

/**
 * Stores in a service's log how far each source partition must be read. If a config such as `delayed.target` is removed
 * during a failover, the new leader cannot see from the config that the partition has unread records. It finds them here.
 */
export class SourceLimits {
  readonly #system: OpenSystem
  readonly #readers: Readers
  readonly #around: Dependencies
  /** The leader epoch in which each running `store` was last requested. */
  readonly #storing = new Map<Partition, number>()
  /** The log end offset at which each unchecked leadership began. */
  #unchecked = new Map<Partition, number>()
  /** The partitions that were taken from `#unchecked` for the running check. */
  #checking = new Map<Partition, number>()
  #isChecking = false
  #isClosed = false

  constructor(system: OpenSystem, readers: Readers, around: Dependencies) {
    this.#system = system
    this.#readers = readers
    this.#around = around
  }

  close(): void {
    this.#isClosed = true
  }

  /** Stores a partition's current limit. Retries until the leader epoch ends: in a later one, a partition without a reader may still have unread records. */
  async store(partition: Partition): Promise<void> {
    const { replica } = partition
    const isRunning = this.#storing.has(partition)
    this.#storing.set(partition, replica.leaderEpoch)
    if (isRunning) return
    const source = { topicId: partition.topicId, partition: partition.index }
    for (
      let retryMs = 10;
      !this.#isClosed && replica.isLed && replica.leaderEpoch === this.#storing.get(partition);
      retryMs = Math.min(RETRY_MS, 2 * retryMs)
    ) {
      const untilOffset = this.#readers.limitOf(partition)
      if (!(await this.#system.storeLimit({ source, untilOffset }))) await this.#pause(retryMs)
      else if (untilOffset === this.#readers.limitOf(partition)) break
    }
    this.#storing.delete(partition)
  }

  /** Drains a newly led partition that is not a source, if its previous leader had not finished reading it. */
  check(partition: Partition): void {
    this.#unchecked.set(partition, partition.log.endOffset)
    if (!this.#isChecking) void this.#checkAll()
  }

  /** Returns whether `check` has yet to find out if a partition has unread records. */
  isUnchecked(partition: Partition): boolean {
    return this.#unchecked.has(partition) || this.#checking.has(partition)
  }

  async #checkAll(): Promise<void> {
    const { metadata, registry } = this.#around
    this.#isChecking = true
    let pauseMs = BATCH_MS
    while (this.#unchecked.size > 0) {
      await this.#pause(pauseMs)
      if (this.#isClosed) return
      const batch = this.#unchecked
      this.#checking = batch
      this.#unchecked = new Map()
      // A stale image may lack the config, or the service's own topic.
      const limits = (await metadata.barrier.pass()) ? await this.#system.storedLimits() : null
      this.#checking = new Map()
      pauseMs = limits === null ? RETRY_MS : BATCH_MS
      if (limits === null) this.#unchecked = new Map([...batch, ...this.#unchecked])
      for (const { source, untilOffset } of limits ?? []) {
        const partition = registry.getById(source.topicId, source.partition)
        const endOffset = partition === undefined ? undefined : batch.get(partition)
        if (endOffset === undefined || !partition?.replica.isLed || this.#isClosed) continue
        if (this.#readers.limitOf(partition) === null)
          this.#readers.drain(partition, Math.min(untilOffset!, endOffset))
      }
    }
    this.#isChecking = false
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#around.environment.setTimer(delayMs, resolve))
  }
}
