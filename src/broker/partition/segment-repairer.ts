import { AssertionError } from '../../base/assert.ts'
import { backoffMs } from '../../base/backoff.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { sleep } from '../../base/timing.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import type { CorruptRange } from '../../storage/log/corrupt-ranges.ts'
import type { Log } from '../../storage/log/log.ts'
import { rebuildAbortedTransactions } from '../../storage/log/restore-log-state.ts'
import type { Segment } from '../../storage/log/segment.ts'
import { type ReplicaBatchSource, SegmentRepair } from '../../storage/recovery/segment-repair.ts'
import { LeaderlessRepair } from './leaderless-repair.ts'
import type { Partition } from './partition.ts'
import type { PartitionRegistry, PartitionTaskContext } from './partition-registry.ts'
import { createProducerHooks } from './producer-state-log-hooks.ts'

/** The delay before a failed repair is retried. It doubles after each attempt, up to the maximum. */
const RETRY_MS_MIN = 250
const RETRY_MS_MAX = 30_000
/** The pause between reads while another replica is checked for corruption. */
const PAUSE_MS = 20
/** A leader steps down if corrupt uncommitted records block commits for this long. */
const STUCK_MS_MAX = 30_000
/** How long to allow for an election after this broker gives up the leadership. */
const ELECTION_WAIT_MS = 5000

interface DamagedSegment {
  readonly partition: Partition
  readonly segment: Segment
  /** The high watermark at the last failed repair attempt, or -1 before the first. */
  committedEnd: number
  /** The monotonic time at which `committedEnd` last changed. */
  committedSinceMs: number
}

/** A partition's replica on another broker, from which committed batches can be read. */
export interface ReplicaSource {
  readonly node: number
  readonly read: ReplicaBatchSource
  /** Reads batches for the repair of a compacted log. See `readForRepair`. */
  readonly readCompacted: ReplicaBatchSource
}

/** Gives access to the replicas on other brokers, for repairs. */
export interface RemoteReplicas {
  /**
   * Returns the other replicas of a partition, leader first. If `isCommitted` is false, their reads also
   * return uncommitted batches.
   */
  sourcesOf(partition: Partition, isCommitted?: boolean): readonly ReplicaSource[]
  /** Transfers the leadership to the broker `node`, if that broker can take it. */
  transferLeadership(partition: Partition, node: number): Promise<void>
}

/**
 * Repairs corrupt segments from other replicas, one at a time. Until then, reads of the corrupt records
 * return CORRUPT_MESSAGE. A partition without other replicas is left unchanged.
 *
 * A compacted log is replicated again in full, because replicas compact independently: a record may have been
 * removed here in favour of one that was removed there. If no replica is intact, segments are replaced
 * individually, as far as ADR 44 allows.
 */
export class SegmentRepairer {
  /** The number of segments repaired since startup. */
  repairedCount = 0
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #registry: PartitionRegistry
  readonly #remoteReplicas: RemoteReplicas
  readonly #leaderlessRepair: LeaderlessRepair
  #queue: DamagedSegment[] = []
  #retryCount = 0
  /**
   * The earliest time of each partition's next leadership transfer. Limits the rate of transfers if several
   * replicas are corrupt.
   */
  readonly #nextTransferMs = new WeakMap<Partition, number>()
  #timer: Timer | null = null
  #currentRun: Promise<void> | null = null
  #isClosed = false

  constructor(options: PartitionTaskContext & { readonly remoteReplicas: RemoteReplicas }) {
    this.#environment = options.environment
    this.#logger = options.logger
    this.#registry = options.registry
    this.#remoteReplicas = options.remoteReplicas
    this.#leaderlessRepair = new LeaderlessRepair({
      ...options,
      sourcesOf: (partition) => options.remoteReplicas.sourcesOf(partition, false).map(({ read }) => read),
      rebuild: (partition, patch) => options.registry.rebuildReplica(partition, patch),
      onReopened: (partition) => this.addCorruptSegments(partition),
    })
    options.registry.onLeadership((partition, isLeader) => {
      // Deferred, because the listener runs inside the Raft group's callback.
      if (isLeader && partition.log.corruptRanges.count > 0)
        queueMicrotask(() => this.addCorruptSegments(partition))
    })
  }

  /**
   * Starts the repair of a corrupt segment, and transfers the partition's leadership if this broker has it.
   */
  add(partition: Partition, segment: Segment): void {
    if (this.#isClosed) return
    void this.#transferLeadership(partition)
    if (this.#queue.some((queued) => queued.segment === segment)) return
    this.#queue.push({ partition, segment, committedEnd: -1, committedSinceMs: 0 })
    this.#retryCount = 0
    this.#startRun()
  }

  /** Starts the repair of every segment of a partition that has a known corrupt range. */
  addCorruptSegments(partition: Partition): void {
    const { corruptRanges, batches } = partition.log
    if (corruptRanges.count === 0) return
    for (const segment of batches.segments.list.slice(0, -1))
      if (corruptRanges.overlapping(segment.baseOffset, segment.endOffset).length > 0)
        this.add(partition, segment)
  }

  /** Stops repairing. Resolves when no repair is in progress. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await Promise.all([this.#currentRun, this.#leaderlessRepair.close()])
  }

  #startRun(): void {
    if (this.#currentRun !== null || this.#isClosed) return
    this.#timer?.cancel()
    this.#currentRun = this.#repairAll().finally(() => {
      this.#currentRun = null
      if (this.#queue.length === 0 || this.#isClosed) return
      const delayMs = backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX)
      this.#timer = this.#environment.setTimer(delayMs, () => this.#startRun())
    })
  }

  async #repairAll(): Promise<void> {
    const remaining: DamagedSegment[] = []
    for (let next = this.#queue[0]; next !== undefined && !this.#isClosed; next = this.#queue[0]) {
      const isDone = await this.#repair(next)
      this.#queue.shift()
      if (!isDone) remaining.push(next)
    }
    this.#queue.push(...remaining)
  }

  /** Attempts to repair one segment. Resolves to false if the attempt must be retried. */
  async #repair(damaged: DamagedSegment): Promise<boolean> {
    const { partition, segment } = damaged
    const { log, topic, index, config } = partition
    const fields = { topic, partition: index, path: segment.logPath }
    const isCompacted = log.cleanedEnd !== null || config.isCompacted
    const sources = this.#remoteReplicas
      .sourcesOf(partition)
      .map((source) => (isCompacted ? source.readCompacted : source.read))
    if (sources.length === 0 || log.appendRejection() === 'closed') return true
    if (!log.batches.segments.list.includes(segment)) {
      // Compaction may have moved the corrupt batch to another segment.
      this.addCorruptSegments(partition)
      return await this.#rebuildTransactionIndex(partition)
    }
    await this.#transferLeadership(partition)
    // Only committed records are the same on all replicas. After a restart, the high watermark is not known
    // at first.
    if (log.corruptRanges.readableEndOffset(log.highWatermark) < segment.endOffset) {
      this.#stepDownIfStuck(damaged)
      return false
    }
    try {
      if (isCompacted && (await this.#rebuildFromLeader(partition))) return true
      if (isCompacted && !isReplaceable(log, segment)) return false
      const canResync = this.#registry.get(topic, index) === partition
      const isStopped = () => this.#isClosed
      const repair = new SegmentRepair(log, segment, { sources, isCompacted, canResync, isStopped })
      const outcome = await repair.run()
      if (outcome === 'needs-resync') return await this.#rebuildFromLeader(partition)
      if (outcome === 'repaired') {
        this.repairedCount++
        log.corruptRanges.markRepaired(segment.baseOffset, segment.endOffset)
        this.#logger.info('repaired corrupt records from another replica', {
          ...fields,
          bytes: repair.fetchedBytes,
        })
      }
      if (outcome === 'unavailable' && !isCompacted) this.#stepDownIfStuck(damaged)
      return outcome !== 'unavailable' && (await this.#rebuildTransactionIndex(partition))
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#logger.warn('failed to repair a corrupt segment', { ...fields, reason: String(error) })
      return false
    }
  }

  /**
   * Rebuilds a `.txnindex` file that was lost together with a segment. Resolves to false if that must be
   * retried.
   */
  async #rebuildTransactionIndex({ log, topic, index }: Partition): Promise<boolean> {
    try {
      // At the end of time, the separate state holds no idempotency keys.
      await rebuildAbortedTransactions(log.batches, createProducerHooks(() => Number.POSITIVE_INFINITY).hooks)
      return true
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const fields = { topic, partition: index, reason: String(error) }
      this.#logger.warn('failed to rebuild the index of aborted transactions', fields)
      return false
    }
  }

  /**
   * Transfers the leadership of a corrupt log to a replica that can serve the corrupt ranges, if there is
   * one.
   */
  async #transferLeadership(partition: Partition): Promise<void> {
    const { log, topic, index, replica } = partition
    const nowMs = this.#environment.monotonicMs()
    if (!replica.isReadyLeader || nowMs < (this.#nextTransferMs.get(partition) ?? nowMs)) return
    const ranges = log.corruptRanges.overlapping(log.startOffset, log.highWatermark)
    if (ranges.length === 0) return
    this.#nextTransferMs.set(partition, nowMs + ELECTION_WAIT_MS)
    for (const { node, read } of this.#remoteReplicas.sourcesOf(partition)) {
      if (!(await canServe(read, ranges, log)) || this.#isClosed || !replica.isReadyLeader) continue
      await this.#remoteReplicas.transferLeadership(partition, node)
      if (replica.consensus.isRaftLeader) continue
      this.#logger.warn('handed over the leadership of a corrupt log', { topic, partition: index, to: node })
      return
    }
  }

  /**
   * Steps down if corrupt uncommitted records have blocked commits for a long time. Such records can be
   * neither repaired nor replicated. The next leader either has them or continues without them. If no other
   * replica can be elected, this one leads again.
   */
  #stepDownIfStuck(damaged: DamagedSegment): void {
    const { log, topic, index, replica } = damaged.partition
    const { highWatermark, endOffset } = log
    const from = log.corruptRanges.readableEndOffset(highWatermark)
    const nowMs = this.#environment.monotonicMs()
    const hasMoved = damaged.committedEnd !== highWatermark
    if (!hasMoved && nowMs - damaged.committedSinceMs < STUCK_MS_MAX) return
    damaged.committedEnd = highWatermark
    damaged.committedSinceMs = nowMs
    if (replica.consensus.leader === null) log.replica.setUnreadableOffset(null)
    if (hasMoved || !replica.consensus.isRaftLeader || from >= endOffset) return
    this.#logger.error(
      'uncommitted records are corrupt; stepping down as leader so that another replica takes over, possibly without those records',
      { topic, partition: index, from, endOffset },
    )
    log.replica.setUnreadableOffset(from)
    replica.resign()
  }

  /**
   * Discards the entire local log and replicates it again, after verifying that the leader's log is intact.
   * Resolves to false if that must be retried.
   */
  async #rebuildFromLeader(partition: Partition): Promise<boolean> {
    const { log, topic, index, replica } = partition
    const { consensus } = replica
    // The partition was deleted meanwhile, or is one of the broker's private logs.
    if (this.#registry.get(topic, index) !== partition) return true
    if (consensus.isRaftLeader) {
      const sources = this.#remoteReplicas.sourcesOf(partition)
      const intactFlags = await Promise.all(sources.map(({ read }) => this.#isIntact(read, log)))
      if (!intactFlags.includes(true)) return false
      await this.#remoteReplicas.transferLeadership(partition, sources[intactFlags.indexOf(true)]!.node)
    }
    for (let waitedMs = 0; consensus.leader === null && waitedMs < ELECTION_WAIT_MS; waitedMs += PAUSE_MS)
      await this.#pause()
    const [leaderSource] = this.#remoteReplicas.sourcesOf(partition)
    if (consensus.isRaftLeader || consensus.leader === null || leaderSource === undefined) return false
    if (!(await this.#isIntact(leaderSource.read, log))) return false
    const { endOffset } = log
    if (!(await this.#registry.rebuildReplica(partition))) return false
    this.repairedCount++
    log.corruptRanges.markRepaired(0, Number.POSITIVE_INFINITY)
    this.#logger.info(
      `discarded a corrupt ${partition.config.isCompacted ? 'compacted ' : ''}log; replicating it again from the leader`,
      { topic, partition: index, endOffset },
    )
    return true
  }

  async #isIntact(source: ReplicaBatchSource, { startOffset, highWatermark }: Log): Promise<boolean> {
    for (let from = startOffset; from < highWatermark && !this.#isClosed; await this.#pause()) {
      const bytes = await source(from, highWatermark)
      if (bytes === null) return false
      if (bytes.length === 0) return true
      const found = findValidBatchPrefix(bytes, 0, bytes.length, { from, to: highWatermark, epoch: null })
      if (found.position < bytes.length) return false
      from = found.endOffset
    }
    return !this.#isClosed
  }

  #pause(): Promise<void> {
    return sleep(this.#environment, PAUSE_MS)
  }
}

/**
 * Returns whether a segment of a compacted log may be replaced with batches from other replicas. Known
 * corruption pauses compaction.
 */
function isReplaceable(log: Log, { baseOffset, endOffset }: Segment): boolean {
  const isCorrupt = log.corruptRanges.overlapping(baseOffset, endOffset).length > 0
  return isCorrupt && log.batches.purgedEnd <= Math.max(baseOffset, log.startOffset)
}

/** Returns whether another replica has valid batches at the start of each range. */
async function canServe(
  read: ReplicaBatchSource,
  ranges: readonly CorruptRange[],
  log: Log,
): Promise<boolean> {
  for (const { baseOffset } of ranges) {
    const from = Math.max(baseOffset, log.startOffset)
    const to = log.highWatermark
    const bytes = await read(from, to)
    if (bytes === null) return false
    const valid = findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch: null })
    if (valid.position < bytes.length) return false
  }
  return true
}
