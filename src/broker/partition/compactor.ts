import { type Environment, expiryMs, latestWallMs, type Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import {
  type CompactionCandidate,
  type CompactionResult,
  LogCompaction,
} from '../../storage/compaction/log-compaction.ts'
import { asStorageError, isLack, isUnreadable } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Partition } from './partition.ts'
import type { PartitionRegistry } from './registry.ts'

export interface CompactorSettings {
  /** Pause when there is nothing to be done. */
  readonly backoffMs: number
  /** Memory of the table of keys, while a log is compacted. */
  readonly keyBytesMax: number
  readonly bytesPerSecondMax: number
}

/** The counters of compaction since the start. Read only for others. */
export class CompactionCounters {
  runs = 0
  failures = 0
  readBytes = 0
  writtenBytes = 0
  durationMs = 0
  /** The ratio of the dirtiest log when the logs were last looked at; 0 where none is to be compacted. */
  dirtyRatioMax = 0
}

interface Dirty {
  readonly partition: Partition
  readonly candidate: CompactionCandidate
}

/** The log cleaner: compacts logs, one at a time, first what has waited too long, then the dirtiest. */
export class Compactor {
  readonly counters = new CompactionCounters()
  readonly #registry: PartitionRegistry
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #settings: () => CompactorSettings
  readonly #keepCleanedEnds: () => Promise<void>
  readonly #neededFrom: (partition: Partition) => Promise<number> | null
  readonly #passBarrier: () => Promise<boolean>
  /** Logs that could not be read, and how often they had been healed then: left alone until that is more, or the next start. */
  readonly #unreadable = new WeakMap<Log, number>()
  #timer: Timer | null = null
  #working: Promise<void> | null = null
  #isClosed = false

  constructor(options: {
    registry: PartitionRegistry
    environment: Environment
    logger: Logger
    settings: () => CompactorSettings
    /** See DataDirectory.keepCleanedEnds. */
    keepCleanedEnds: () => Promise<void>
    /** The first offset that somebody still needs as it is; null: there is none. */
    neededFrom: (partition: Partition) => Promise<number> | null
    /** See `ReadBarrier.pass`. Stale configs could compact a topic that must now keep every record. */
    passBarrier: () => Promise<boolean>
  }) {
    this.#registry = options.registry
    this.#environment = options.environment
    this.#logger = options.logger
    this.#settings = options.settings
    this.#keepCleanedEnds = options.keepCleanedEnds
    this.#neededFrom = options.neededFrom
    this.#passBarrier = options.passBarrier
  }

  start(): void {
    if (this.#isClosed) return
    this.#timer = this.#environment.setTimer(this.#settings().backoffMs, () => {
      void this.compactAll().then(() => this.start())
    })
  }

  /** Resolves when no log is being compacted any more; what was begun is undone or completed. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#working
  }

  /** Compacts until nothing is dirty enough. Never rejects. */
  compactAll(): Promise<void> {
    this.#working ??= this.#compactAll().finally(() => {
      this.#working = null
    })
    return this.#working
  }

  async #compactAll(): Promise<void> {
    // A log that was stopped at is looked at again in the next round.
    const seen = new Set<Log>()
    while (!this.#isClosed) {
      const dirtiest = await this.#dirtiest(seen)
      if (dirtiest === null) return
      const { log, config } = dirtiest.partition
      seen.add(log)
      if (!(await this.#passBarrier())) return
      if (dirtiest.partition.config === config) await this.#compact(dirtiest)
    }
  }

  async #dirtiest(seen: ReadonlySet<Log>): Promise<Dirty | null> {
    let found: Dirty | null = null
    let dirtyRatioMax = 0
    const turn = new Turn(this.#environment)
    for (const partition of [...this.#registry.partitions()]) {
      if (turn.isOver) await turn.next()
      const { log, config } = partition
      const isLeftAlone = this.#unreadable.get(log) === log.corruptions.healedCount
      if (!config.isCompacted || seen.has(log) || isLeftAlone) continue
      const candidate = await this.#candidateOf(partition)
      if (candidate === null || this.#isClosed) continue
      dirtyRatioMax = Math.max(dirtyRatioMax, candidate.dirtyRatio)
      if (!candidate.isOverdue && candidate.dirtyRatio <= config.minCleanableDirtyRatio) continue
      if (found === null || comesBefore(candidate, found.candidate)) found = { partition, candidate }
    }
    this.counters.dirtyRatioMax = dirtyRatioMax
    return found
  }

  async #candidateOf(partition: Partition): Promise<CompactionCandidate | null> {
    const { log, config, replica } = partition
    try {
      const neededFrom = (await this.#neededFrom(partition)) ?? Number.POSITIVE_INFINITY
      return await new LogCompaction(log).candidate({
        limitOffset: Math.min(replica.lastStableOffset, neededFrom),
        nowMs: expiryMs(this.#environment),
        lagMsMin: config.minCompactionLagMs,
        lagMsMax: config.maxCompactionLagMs,
      })
    } catch (error) {
      this.#failed(partition, error)
      return null
    }
  }

  async #compact({ partition, candidate }: Dirty): Promise<void> {
    const { log, config, producers } = partition
    const { keyBytesMax, bytesPerSecondMax } = this.#settings()
    const bytesBefore = log.sizeBytes
    const purgeEndMax = purgeEndMaxOf(partition)
    const startMs = this.#environment.monotonicMs()
    const nowMs = expiryMs(this.#environment)
    try {
      const result = await new LogCompaction(log).run({
        endOffset: candidate.endOffset,
        nowMs,
        // New delete horizons count from the present, even while the expiry time is held back.
        deleteRetentionMs: config.deleteRetentionMs + latestWallMs(this.#environment) - nowMs,
        purgeEndMax,
        keyBytesMax,
        bytesPerSecondMax,
        isLastOfProducer: (buffer, position) => producers.isLastOfProducer(buffer, position),
        isStopped: () => this.#isClosed,
        cleanedEndMoved: this.#keepCleanedEnds,
      })
      const elapsedMs = this.#environment.monotonicMs() - startMs
      this.#count(result, elapsedMs)
      this.#logger.info('log compacted', {
        topic: partition.topic,
        partition: partition.index,
        ...result,
        ...(purgeEndMax < candidate.endOffset ? { tombstonesKeptFrom: purgeEndMax } : {}),
        bytesBefore,
        bytesAfter: log.sizeBytes,
        elapsedMs: Math.round(elapsedMs),
      })
    } catch (error) {
      this.#failed(partition, error)
    }
  }

  #count(result: CompactionResult, elapsedMs: number): void {
    this.counters.runs++
    this.counters.readBytes += result.readBytes
    this.counters.writtenBytes += result.writtenBytes
    this.counters.durationMs += elapsedMs
  }

  #failed(partition: Partition, error: unknown): void {
    this.counters.failures++
    const failure = asStorageError(error, partition.log.path)
    if (!isLack(failure)) this.#unreadable.set(partition.log, partition.log.corruptions.healedCount)
    if (isUnreadable(failure)) partition.readFailed(failure)
    const { topic, index } = partition
    this.#logger.error('log compaction failed', { topic, partition: index, reason: failure.message })
  }
}

/**
 * The offset from which a leader keeps expired tombstones and markers, so that connected followers can catch up without
 * starting over. This saves work; PurgeGuard provides the safety. A follower that is offline holds nothing back.
 */
function purgeEndMaxOf({ log, replica: { consensus } }: Partition): number {
  let limit = Number.POSITIVE_INFINITY
  for (const follower of consensus.followers)
    if (consensus.isReached(follower)) limit = Math.min(limit, consensus.matchOf(follower)?.offset ?? 0)
  // Any purge restarts a copy that has not yet passed the purged offset.
  return limit < log.batches.purgedEnd ? 0 : limit
}

function comesBefore(one: CompactionCandidate, other: CompactionCandidate): boolean {
  if (one.isOverdue !== other.isOverdue) return one.isOverdue
  return one.dirtyRatio > other.dirtyRatio
}
