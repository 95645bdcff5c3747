import { rethrowAssertion } from '../../base/assert.ts'
import { expiryMs } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask, withTimeout } from '../../base/timing.ts'
import type { Partition } from './partition.ts'
import type { PartitionTaskContext } from './partition-registry.ts'

/** The interval between retention checks while disk space is low. */
const LOW_DISK_INTERVAL_MS = 10_000
/** How long a partition that waits for a built-in service may delay the retention of the next partition. */
const SERVICE_WAIT_MS_MAX = 100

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
  /** The partitions whose retention is waiting for a service or the archive. */
  readonly #waiting = new Set<Partition>()
  /** The partitions that keep expired records for a service, and the level at which that was logged. */
  readonly #holds = new Map<Partition, 'info' | 'warn'>()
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

  /** The partitions in which the last retention check kept expired records for a built-in service. */
  get heldPartitions(): readonly Partition[] {
    return [...this.#holds.keys()]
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
      if (!isEmpty(partition) && !this.#waiting.has(partition)) await this.#maintain(partition)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    for (const partition of this.#holds.keys())
      if (isEmpty(partition) || this.#options.registry.get(partition.topic, partition.index) !== partition)
        this.#holds.delete(partition)
  }

  async #maintain(partition: Partition): Promise<void> {
    const { environment, producerExpirationMs, firstNeededOffset } = this.#options
    const nowMs = expiryMs(environment)
    partition.producers.expire(nowMs, producerExpirationMs())
    const { keys } = partition.producers
    if (!keys.isEmpty) await new TimeSlice(environment).run(keys.removeExpired())
    // Only a leader moves the log start offset. A follower deletes the segments below the start that it has
    // adopted.
    const limit = partition.replica.isReadyLeader ? firstNeededOffset(partition) : partition.log.startOffset
    const applied = this.#applyRetention(partition, nowMs, limit)
    if (!(limit instanceof Promise) && partition.config.archiveEpoch === null) return applied
    this.#waiting.add(partition)
    // Unlike the timeout, this lets a late AssertionError stop the process.
    void applied.then(() => this.#waiting.delete(partition))
    await withTimeout(environment, SERVICE_WAIT_MS_MAX, applied, undefined)
  }

  async #applyRetention(
    partition: Partition,
    nowMs: number,
    limit: Promise<number> | number | null,
  ): Promise<void> {
    const { topic, index, log } = partition
    const { logger } = this.#options
    try {
      // The services were not queried about archived records that are listed or uploaded from now on.
      const isTiered = partition.config.archiveEpoch !== null
      const expiredEnd = isTiered ? partition.startOffsetAfterRetention(nowMs) : Number.POSITIVE_INFINITY
      const firstNeededOffset = await limit
      this.#trackHold(partition, nowMs, firstNeededOffset)
      const { startOffset } = log
      const deleted = await partition.applyRetention(
        nowMs,
        Math.min(firstNeededOffset ?? expiredEnd, expiredEnd),
      )
      if (deleted === 0 && log.startOffset === startOffset) return
      this.deletedSegments += deleted
      partition.replica.onLogStartMoved()
      const fields = { topic, partition: index, deleted }
      if (isTiered)
        logger.info('retention deleted segments of a tiered topic from the local disk', {
          ...fields,
          localStartOffset: log.startOffset,
        })
      else logger.info('retention deleted segments', { ...fields, logStartOffset: log.startOffset })
    } catch (error) {
      rethrowAssertion(error)
      this.failures++
      logger.error('failed to apply log retention', { topic, partition: index, reason: String(error) })
    }
  }

  #trackHold(partition: Partition, nowMs: number, firstNeededOffset: number | null): void {
    const { topic, index, replica } = partition
    const isHeld =
      replica.isReadyLeader &&
      firstNeededOffset !== null &&
      Math.max(firstNeededOffset, partition.startOffset) < partition.startOffsetAfterRetention(nowMs)
    const level = this.#options.isDiskSpaceLow?.() ? 'warn' : 'info'
    if (!isHeld) this.#holds.delete(partition)
    if (!isHeld || this.#holds.get(partition) === level) return
    this.#holds.set(partition, level)
    this.#options.logger[level]('retention kept expired records that a built-in service may still need', {
      topic,
      partition: index,
      action:
        "if 'millrace cluster health' lists a service's partition, restore it; to give up the records, run 'millrace records delete' or delete the topic",
    })
  }
}

/** Returns whether a partition has no records or producer state that could expire. */
function isEmpty({ log, producers, startOffset }: Partition): boolean {
  return log.segmentCount === 1 && log.sizeBytes === 0 && producers.isEmpty && startOffset === log.startOffset
}
