import { expiryMs } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { Partition } from './partition.ts'
import type { PartitionTaskContext } from './partition-registry.ts'

/** The interval between retention checks while disk space is low. */
const LOW_DISK_INTERVAL_MS = 10_000

/** The dependencies of retention and compaction, which both remove records. */
export interface CleanupOptions extends PartitionTaskContext {
  /** Returns the first offset that a built-in service needs kept, or null if there is no such limit. */
  firstNeededOffset: (partition: Partition) => Promise<number> | null
  /**
   * Confirms that this broker's metadata is up to date (`ReadBarrier.pass`). Stale configs could delete
   * records that the topic must now keep.
   */
  passBarrier: () => Promise<boolean>
}

interface LogMaintenanceOptions extends CleanupOptions {
  intervalMs: number
  producerExpirationMs: () => number
  isDiskSpaceLow?: () => boolean
}

/** Periodically applies retention to every log and expires the state of idle producers. */
export class LogMaintenance {
  /** The number of segments that retention has deleted since startup. */
  deletedSegments = 0
  /** The number of times that applying retention to a log has failed. */
  failures = 0
  readonly #options: LogMaintenanceOptions
  readonly #task: PeriodicTask
  /**
   * The time until the next regular retention check. It passes in steps of at most `LOW_DISK_INTERVAL_MS`.
   */
  #remainingMs: number

  constructor(options: LogMaintenanceOptions) {
    this.#options = options
    this.#remainingMs = options.intervalMs
    const stepMs = () => Math.min(this.#remainingMs, LOW_DISK_INTERVAL_MS)
    this.#task = new PeriodicTask(options.environment, stepMs, () => {
      // Reading the clock detects a forward jump, and starts the hour for which expiry ignores that jump.
      expiryMs(options.environment)
      this.#remainingMs -= stepMs()
      return this.#remainingMs <= 0 || options.isDiskSpaceLow?.() ? this.#runIfMetadataCurrent() : null
    })
  }

  start(): void {
    this.#task.start()
  }

  async #runIfMetadataCurrent(): Promise<void> {
    const { passBarrier, intervalMs } = this.#options
    const isCurrent = await passBarrier()
    this.#remainingMs = isCurrent ? intervalMs : Math.min(intervalMs, LOW_DISK_INTERVAL_MS)
    if (isCurrent) await this.runOnce()
  }

  close(): void {
    this.#task.close()
  }

  /**
   * Applies retention and producer expiry to each partition in turn. A failure is logged and does not affect
   * other partitions.
   */
  async runOnce(): Promise<void> {
    const timeSlice = new TimeSlice(this.#options.environment)
    for (const partition of [...this.#options.registry.partitions()]) {
      if (this.#task.isClosed) return
      if (!isEmpty(partition)) await this.#maintain(partition)
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  async #maintain(partition: Partition): Promise<void> {
    const { topic, index, log } = partition
    const { logger } = this.#options
    const nowMs = expiryMs(this.#options.environment)
    partition.producers.expire(nowMs, this.#options.producerExpirationMs())
    try {
      // Only a leader moves the log start offset. A follower deletes the segments below the start that it has
      // adopted.
      const firstNeededOffset = partition.replica.isReadyLeader
        ? await this.#options.firstNeededOffset(partition)
        : log.startOffset
      const { startOffset } = log
      const deleted = await log.applyRetention(nowMs, firstNeededOffset ?? undefined)
      if (deleted === 0 && log.startOffset === startOffset) return
      this.deletedSegments += deleted
      partition.replica.onLogStartMoved()
      const fields = { topic, partition: index, deleted, logStartOffset: log.startOffset }
      logger.info('retention deleted segments', fields)
    } catch (error) {
      this.failures++
      logger.error('failed to apply log retention', { topic, partition: index, reason: String(error) })
    }
  }
}

/** Returns whether a partition has no records or producer state that could expire. */
function isEmpty({ log, producers }: Partition): boolean {
  return log.segmentCount === 1 && log.sizeBytes === 0 && producers.count === 0
}
