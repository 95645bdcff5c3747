import { expiryMs } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { type CompactionCandidate, LogCompactor } from '../../storage/compaction/log-compactor.ts'
import {
  asStorageError,
  isCorruptOrUnreadable,
  isResourceExhaustion,
} from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import {
  type DynamicBrokerConfigs,
  resolveBrokerOption,
  type StaticSettings,
} from '../options/resolved-option.ts'
import type { CleanupOptions } from './log-maintenance.ts'
import type { Partition } from './partition.ts'

interface CompactorSettings {
  /** How long to wait when no log needs compaction. */
  readonly backoffMs: number
  /** The memory limit for the key-to-offset map during a compaction (`log.cleaner.dedupe.buffer.size`). */
  readonly keyBytesMax: number
  readonly bytesPerSecondMax: number
}

/** Log compaction metrics since startup. Only the compactor updates them. */
export class CompactionCounters {
  runs = 0
  failures = 0
  readBytes = 0
  writtenBytes = 0
  durationMs = 0
  /** The highest dirty ratio of any log at the last check, or 0 if no log needs compaction. */
  dirtyRatioMax = 0
}

interface DirtyLog {
  readonly partition: Partition
  readonly candidate: CompactionCandidate
}

interface CompactorOptions extends CleanupOptions {
  settings: () => CompactorSettings
  /** Persists the offset up to which each log is compacted. See `DataDirectory.persistCleanedEnds`. */
  persistCleanedEnds: () => Promise<void>
}

/**
 * The log cleaner. Compacts one log at a time: first those past `max.compaction.lag.ms`, then the dirtiest.
 */
export class Compactor {
  readonly counters = new CompactionCounters()
  readonly #options: CompactorOptions
  /**
   * The logs that failed to compact, each with its repair count at that time. They are skipped until the next
   * repair or restart.
   */
  readonly #unreadableLogs = new WeakMap<Log, number>()
  readonly #task: PeriodicTask
  #currentRun: Promise<void> | null = null

  constructor(options: CompactorOptions) {
    this.#options = options
    const intervalMs = () => options.settings().backoffMs
    this.#task = new PeriodicTask(options.environment, intervalMs, () => {
      this.#currentRun = this.#compactAll()
      return this.#currentRun
    })
  }

  start(): void {
    this.#task.start()
  }

  /** Stops the compactor. Resolves when the compaction in progress has been completed or rolled back. */
  async close(): Promise<void> {
    this.#task.close()
    await this.#currentRun
  }

  /** Compacts every log that is overdue or above its dirty ratio threshold. Never rejects. */
  async #compactAll(): Promise<void> {
    // Each log is compacted at most once per round. An unfinished log continues in the next round.
    const seen = new Set<Log>()
    while (!this.#task.isClosed) {
      const dirtiest = await this.#findDirtiest(seen)
      if (dirtiest === null) return
      const { log, config } = dirtiest.partition
      seen.add(log)
      if (!(await this.#options.passBarrier())) return
      if (dirtiest.partition.config === config) await this.#compact(dirtiest)
    }
  }

  async #findDirtiest(seen: ReadonlySet<Log>): Promise<DirtyLog | null> {
    let found: DirtyLog | null = null
    let dirtyRatioMax = 0
    const timeSlice = new TimeSlice(this.#options.environment)
    for (const partition of [...this.#options.registry.partitions()]) {
      if (timeSlice.isExpired) await timeSlice.next()
      const { log, config } = partition
      const isAwaitingRepair = this.#unreadableLogs.get(log) === log.corruptRanges.repairCount
      if (!config.isCompacted || seen.has(log) || isAwaitingRepair) continue
      const candidate = await this.#candidateOf(partition)
      if (candidate === null || this.#task.isClosed) continue
      dirtyRatioMax = Math.max(dirtyRatioMax, candidate.dirtyRatio)
      if (!candidate.isOverdue && candidate.dirtyRatio <= config.minCleanableDirtyRatio) continue
      if (found === null || hasHigherPriority(candidate, found.candidate)) found = { partition, candidate }
    }
    this.counters.dirtyRatioMax = dirtyRatioMax
    return found
  }

  async #candidateOf(partition: Partition): Promise<CompactionCandidate | null> {
    const { log, config, replica } = partition
    try {
      const firstNeededOffset = (await this.#options.firstNeededOffset(partition)) ?? Number.POSITIVE_INFINITY
      return await new LogCompactor(log).findCandidate({
        limitOffset: Math.min(replica.lastStableOffset, firstNeededOffset),
        nowMs: expiryMs(this.#options.environment),
        lagMsMin: config.minCompactionLagMs,
        lagMsMax: config.maxCompactionLagMs,
      })
    } catch (error) {
      this.#handleFailure(partition, error)
      return null
    }
  }

  async #compact({ partition, candidate }: DirtyLog): Promise<void> {
    const { log, config, producers } = partition
    const { keyBytesMax, bytesPerSecondMax } = this.#options.settings()
    const bytesBefore = log.sizeBytes
    const purgeEndMax = purgeEndMaxOf(partition)
    const startMs = this.#options.environment.monotonicMs()
    // A restored consumer has yet to read the tombstones.
    const nowMs = partition.isRetentionHeld() ? 0 : expiryMs(this.#options.environment)
    try {
      const result = await new LogCompactor(log).run({
        endOffset: candidate.endOffset,
        nowMs,
        // New delete horizons count from the present, even while the expiry time is held back. While
        // expiry is paused, the present may be unknown, so a later pass sets them.
        deleteRetentionMs:
          nowMs === 0 ? null : config.deleteRetentionMs + this.#options.environment.wallMs() - nowMs,
        purgeEndMax,
        offsetMapBytesMax: keyBytesMax,
        bytesPerSecondMax,
        isLastOfProducer: (buffer, position) => producers.isLastOfProducer(buffer, position),
        isStopped: () => this.#task.isClosed,
        persistCleanedEnd: this.#options.persistCleanedEnds,
      })
      const elapsedMs = this.#options.environment.monotonicMs() - startMs
      this.counters.runs++
      this.counters.readBytes += result.readBytes
      this.counters.writtenBytes += result.writtenBytes
      this.counters.durationMs += elapsedMs
      this.#options.logger.info('log compacted', {
        topic: partition.topic,
        partition: partition.index,
        ...result,
        ...(purgeEndMax < candidate.endOffset ? { tombstonesKeptFrom: purgeEndMax } : {}),
        bytesBefore,
        bytesAfter: log.sizeBytes,
        elapsedMs: Math.round(elapsedMs),
      })
    } catch (error) {
      this.#handleFailure(partition, error)
    }
  }

  #handleFailure(partition: Partition, error: unknown): void {
    this.counters.failures++
    const failure = asStorageError(error, partition.log.path)
    if (!isResourceExhaustion(failure))
      this.#unreadableLogs.set(partition.log, partition.log.corruptRanges.repairCount)
    if (isCorruptOrUnreadable(failure)) partition.reportReadError(failure)
    const { topic, index } = partition
    this.#options.logger.error('log compaction failed', { topic, partition: index, reason: failure.message })
  }
}

/**
 * Returns the offset from which a leader keeps expired tombstones and transaction markers, so that connected
 * followers can catch up without starting over. This only saves work; `PurgeGuard` provides the safety.
 * Offline followers are ignored.
 */
function purgeEndMaxOf({ log, replica: { consensus } }: Partition): number {
  let limit = Number.POSITIVE_INFINITY
  for (const follower of consensus.followers)
    if (consensus.isReachable(follower)) limit = Math.min(limit, consensus.matchOf(follower)?.offset ?? 0)
  // Any purge would restart the replication of a follower that has not yet passed the purged offset.
  return limit < log.batches.purgedEnd ? 0 : limit
}

function hasHigherPriority(a: CompactionCandidate, b: CompactionCandidate): boolean {
  if (a.isOverdue !== b.isOverdue) return a.isOverdue
  return a.dirtyRatio > b.dirtyRatio
}

/**
 * The default memory limit for compaction's key-to-offset map. Smaller than Kafka's, which assumes a larger
 * heap, so a log with very many keys needs more passes.
 */
const DEDUPE_BUFFER_BYTES_DEFAULT = 16 * 1024 * 1024
const BACKOFF_MS_MIN = 100
const BYTES_PER_SECOND_MIN = 1024

/** Returns the settings of the compactor (Kafka's log cleaner) from the current broker configs. */
export function compactorSettingsOf(
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): CompactorSettings {
  const resolveOption = (name: string) => resolveBrokerOption(name, options, dynamic)
  const dedupeBufferSize = resolveOption('log.cleaner.dedupe.buffer.size')
  return {
    backoffMs: Math.max(BACKOFF_MS_MIN, Number(resolveOption('log.cleaner.backoff.ms').value)),
    keyBytesMax:
      dedupeBufferSize.source === 'default' ? DEDUPE_BUFFER_BYTES_DEFAULT : Number(dedupeBufferSize.value),
    bytesPerSecondMax: Math.max(
      BYTES_PER_SECOND_MIN,
      Number(resolveOption('log.cleaner.io.max.bytes.per.second').value),
    ),
  }
}
