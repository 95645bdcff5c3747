import { type Environment, expiryMs, type Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { Partition } from './partition.ts'
import type { PartitionRegistry } from './partition-registry.ts'

/** The interval between retention checks while disk space is low. */
const LOW_DISK_INTERVAL_MS = 10_000

/** Periodically applies retention to every log and expires the state of idle producers. */
export class LogMaintenance {
  /** The number of segments that retention has deleted since startup. */
  deletedSegments = 0
  /** The number of times that applying retention to a log has failed. */
  failures = 0
  readonly #registry: PartitionRegistry
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #intervalMs: number
  readonly #producerExpirationMs: () => number
  readonly #firstNeededOffset: (partition: Partition) => Promise<number> | null
  readonly #passBarrier: () => Promise<boolean>
  readonly #isDiskSpaceLow: () => boolean
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: {
    registry: PartitionRegistry
    environment: Environment
    logger: Logger
    intervalMs: number
    producerExpirationMs: () => number
    /**
     * Returns the first offset that a built-in service needs kept regardless of retention, or null if there
     * is no such limit.
     */
    firstNeededOffset: (partition: Partition) => Promise<number> | null
    /**
     * Confirms that this broker's metadata is up to date (`ReadBarrier.pass`). Stale configs could delete
     * records that the topic must now keep.
     */
    passBarrier: () => Promise<boolean>
    isDiskSpaceLow?: () => boolean
  }) {
    this.#registry = options.registry
    this.#environment = options.environment
    this.#logger = options.logger
    this.#intervalMs = options.intervalMs
    this.#producerExpirationMs = options.producerExpirationMs
    this.#firstNeededOffset = options.firstNeededOffset
    this.#passBarrier = options.passBarrier
    this.#isDiskSpaceLow = options.isDiskSpaceLow ?? (() => false)
  }

  start(): void {
    this.#schedule(this.#intervalMs)
  }

  #schedule(remainingMs: number): void {
    if (this.#isClosed) return
    const waitMs = Math.min(remainingMs, LOW_DISK_INTERVAL_MS)
    this.#timer = this.#environment.setTimer(waitMs, () => {
      // Reading the clock detects a forward jump, and starts the hour for which expiry ignores that jump.
      expiryMs(this.#environment)
      if (remainingMs > waitMs && !this.#isDiskSpaceLow()) this.#schedule(remainingMs - waitMs)
      else void this.#runIfMetadataCurrent()
    })
  }

  async #runIfMetadataCurrent(): Promise<void> {
    if (!(await this.#passBarrier())) return this.#schedule(Math.min(this.#intervalMs, LOW_DISK_INTERVAL_MS))
    await this.runOnce()
    this.start()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /**
   * Applies retention and producer expiry to each partition in turn. A failure is logged and does not affect
   * other partitions.
   */
  async runOnce(): Promise<void> {
    const timeSlice = new TimeSlice(this.#environment)
    for (const partition of [...this.#registry.partitions()]) {
      if (this.#isClosed) return
      if (!isEmpty(partition)) await this.#maintain(partition, timeSlice)
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  async #maintain(partition: Partition, timeSlice: TimeSlice): Promise<void> {
    const nowMs = expiryMs(this.#environment)
    await partition.producers.expire(nowMs, this.#producerExpirationMs(), timeSlice)
    try {
      // Only a leader moves the log start offset. A follower deletes the segments below the start that it has
      // adopted.
      const firstNeededOffset = partition.replica.isActiveLeader
        ? await this.#firstNeededOffset(partition)
        : partition.log.startOffset
      const { startOffset } = partition.log
      const deleted = await partition.log.applyRetention(nowMs, firstNeededOffset ?? undefined)
      if (deleted === 0 && partition.log.startOffset === startOffset) return
      this.deletedSegments += deleted
      partition.replica.onLogStartMoved()
      const { topic, index, log } = partition
      const fields = { topic, partition: index, deleted, logStartOffset: log.startOffset }
      this.#logger.info('retention deleted segments', fields)
    } catch (error) {
      this.failures++
      this.#logger.error('failed to apply log retention', {
        topic: partition.topic,
        partition: partition.index,
        reason: String(error),
      })
    }
  }
}

/** Returns whether a partition has no records or producer state that could expire. */
function isEmpty({ log, producers }: Partition): boolean {
  return log.segmentCount === 1 && log.sizeBytes === 0 && producers.count === 0
}
