import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import type { LostOffsets } from '../../storage/log/corruptions.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Segment } from '../../storage/log/segment.ts'
import { rebuildAbortedTransactions } from '../../storage/log/state-restore.ts'
import { type BatchSource, SegmentMend } from '../../storage/recovery/segment-mend.ts'
import { LeaderlessRepair } from './leaderless-repair.ts'
import type { Partition } from './partition.ts'
import { producerHooks } from './producer-hooks.ts'
import type { PartitionRegistry } from './registry.ts'

/** The delay before a failed repair is retried. It doubles after each attempt, up to the maximum. */
const RETRY_MS_MIN = 250
const RETRY_MS = 30_000
/** Pause between two reads of a copy that is only looked at. */
const PAUSE_MS = 20
/** The time in which somebody leads after this broker has given it up, or nobody does for a while. */
const ELECTION_MS = 5000

interface Damaged {
  readonly partition: Partition
  readonly segment: Segment
  /** The offset up to which the log was committed when nobody had what is missing; -1: that was not asked yet. */
  committedEnd: number
  /** When `committedEnd` last changed. */
  committedSinceMs: number
}

/** A partition's replica on another broker, from which committed batches can be read. */
export interface ReplicaSource {
  readonly node: number
  readonly read: BatchSource
  /** See `readForRepair`. */
  readonly readCompacted: BatchSource
}

/** The copies of partitions that other brokers have. */
export interface OtherCopies {
  /** Each as a source; the leader's is the first. If `isCommitted` is false, they also return uncommitted batches. */
  of(partition: Partition, isCommitted?: boolean): readonly ReplicaSource[]
  /** Transfers the leadership to the broker `node`, if that broker can take it. */
  leadElsewhere(partition: Partition, node: number): Promise<void>
}

/**
 * Has segments that the disk has changed made whole by what other replicas hold, one after the other. Until then their readers are
 * answered CORRUPT_MESSAGE. A partition without other replicas stays as it is. Each replica compacts for itself, so that in a compacted
 * log a record may be missing here because of one that is missing there: such a log is copied again as a whole.
 * If no replica is intact, its segments are replaced one by one, as far as ADR 44 allows that.
 */
export class Healer {
  /** Segments that were made whole since the start. */
  healedCount = 0
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #registry: PartitionRegistry
  readonly #copies: OtherCopies
  readonly #leaderless: LeaderlessRepair
  #damaged: Damaged[] = []
  #retryMs = RETRY_MS_MIN
  /** The earliest time of each partition's next handover. It limits the rate if several replicas are corrupt. */
  readonly #nextHandOverMs = new WeakMap<Partition, number>()
  #timer: Timer | null = null
  #working: Promise<void> | null = null
  #isClosed = false

  constructor(options: {
    readonly environment: Environment
    readonly logger: Logger
    readonly registry: PartitionRegistry
    readonly copies: OtherCopies
  }) {
    this.#environment = options.environment
    this.#logger = options.logger
    this.#registry = options.registry
    this.#copies = options.copies
    this.#leaderless = new LeaderlessRepair({
      ...options,
      sourcesOf: (partition) => options.copies.of(partition, false).map(({ read }) => read),
      reopened: (partition) => this.addCorrupt(partition),
    })
    options.registry.onLeadership((partition, isLeading) => {
      // Deferred, because the listener runs inside the Raft group's callback.
      if (isLeading && partition.log.corruptions.count > 0) queueMicrotask(() => this.addCorrupt(partition))
    })
  }

  /** Starts the repair of a corrupt segment, and hands over the leadership if this broker has it. */
  add(partition: Partition, segment: Segment): void {
    if (this.#isClosed) return
    void this.#handOver(partition)
    if (this.#damaged.some((other) => other.segment === segment)) return
    this.#damaged.push({ partition, segment, committedEnd: -1, committedSinceMs: 0 })
    this.#retryMs = RETRY_MS_MIN
    this.#work()
  }

  /** Starts the repair of every segment of a partition that has a known corrupt range. */
  addCorrupt(partition: Partition): void {
    const { corruptions, batches } = partition.log
    if (corruptions.count === 0) return
    for (const segment of batches.segments.list.slice(0, -1))
      if (corruptions.within(segment.baseOffset, segment.endOffset).length > 0) this.add(partition, segment)
  }

  /** Resolves when nothing is being written any more. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await Promise.all([this.#working, this.#leaderless.close()])
  }

  #work(): void {
    if (this.#working !== null || this.#isClosed) return
    this.#timer?.cancel()
    this.#working = this.#healAll().finally(() => {
      this.#working = null
      if (this.#damaged.length === 0 || this.#isClosed) return
      this.#timer = this.#environment.setTimer(this.#retryMs, () => this.#work())
      this.#retryMs = Math.min(RETRY_MS, 2 * this.#retryMs)
    })
  }

  async #healAll(): Promise<void> {
    const left: Damaged[] = []
    for (let next = this.#damaged[0]; next !== undefined && !this.#isClosed; next = this.#damaged[0]) {
      const isDone = await this.#heal(next)
      this.#damaged.shift()
      if (!isDone) left.push(next)
    }
    this.#damaged.push(...left)
  }

  /** Returns whether nothing is left to be done. */
  async #heal(damaged: Damaged): Promise<boolean> {
    const { partition, segment } = damaged
    const { log, topic, index, config } = partition
    const fields = { topic, partition: index, path: segment.logPath }
    const isCompacted = log.cleanedEnd !== null || config.isCompacted
    const sources = this.#copies.of(partition).map((copy) => (isCompacted ? copy.readCompacted : copy.read))
    if (sources.length === 0 || log.refusal() === 'closed') return true
    if (!log.batches.segments.list.includes(segment)) {
      // Compaction may have moved the corrupt batch to another segment.
      this.addCorrupt(partition)
      return await this.#rebuildAborted(partition)
    }
    await this.#handOver(partition)
    // Only committed records are the same on all replicas. After a restart, the high watermark is not known at first.
    if (log.corruptions.readEnd(log.highWatermark) < segment.endOffset) {
      this.#giveWay(damaged)
      return false
    }
    try {
      if (isCompacted && (await this.#renew(partition))) return true
      if (isCompacted && !isReplaceable(log, segment)) return false
      const canCopy = this.#registry.get(topic, index) === partition
      const mend = new SegmentMend(log, segment, {
        sources,
        isCompacted,
        canCopy,
        isStopped: () => this.#isClosed,
      })
      const outcome = await mend.run()
      if (outcome === 'needs-copy') return await this.#renew(partition)
      if (outcome === 'whole') {
        this.healedCount++
        log.corruptions.healed(segment.baseOffset, segment.endOffset)
        this.#logger.info('repaired corrupt records from another replica', {
          ...fields,
          bytes: mend.fetchedBytes,
        })
      }
      if (outcome === 'unavailable' && !isCompacted) this.#giveWay(damaged)
      return outcome !== 'unavailable' && (await this.#rebuildAborted(partition))
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#logger.warn('failed to repair a corrupt segment', { ...fields, reason: String(error) })
      return false
    }
  }

  /** Rebuilds a `.txnindex` file that was lost together with a segment. Resolves to false if that must be retried. */
  async #rebuildAborted({ log, topic, index }: Partition): Promise<boolean> {
    try {
      await rebuildAbortedTransactions(log.batches, producerHooks().hooks)
      return true
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const fields = { topic, partition: index, reason: String(error) }
      this.#logger.warn('failed to rebuild the index of aborted transactions', fields)
      return false
    }
  }

  /** Transfers the leadership of a corrupt log to a replica that can serve the corrupt ranges, if there is one. */
  async #handOver(partition: Partition): Promise<void> {
    const { log, topic, index, replica } = partition
    const nowMs = this.#environment.monotonicMs()
    if (!replica.isLed || nowMs < (this.#nextHandOverMs.get(partition) ?? nowMs)) return
    const ranges = log.corruptions.within(log.startOffset, log.highWatermark)
    if (ranges.length === 0) return
    this.#nextHandOverMs.set(partition, nowMs + ELECTION_MS)
    for (const { node, read } of this.#copies.of(partition)) {
      if (!(await canServe(read, ranges, log)) || this.#isClosed || !replica.isLed) continue
      await this.#copies.leadElsewhere(partition, node)
      if (replica.consensus.isLeading) continue
      this.#logger.warn('handed over the leadership of a corrupt log', { topic, partition: index, to: node })
      return
    }
  }

  /**
   * Only what is committed is brought back. Where a leader has committed nothing for long, and what comes next is damaged, its followers can't be sent
   * that: another one is to lead, which has it, or goes on without it. Where no other one can lead this one does again.
   */
  #giveWay(damaged: Damaged): void {
    const { log, topic, index, replica } = damaged.partition
    const { highWatermark, endOffset } = log
    const from = log.corruptions.readEnd(highWatermark)
    const nowMs = this.#environment.monotonicMs()
    const hasMoved = damaged.committedEnd !== highWatermark
    if (!hasMoved && nowMs - damaged.committedSinceMs < RETRY_MS) return
    damaged.committedEnd = highWatermark
    damaged.committedSinceMs = nowMs
    if (replica.consensus.leader === null) log.replica.stickAt(null)
    if (hasMoved || !replica.consensus.isLeading || from >= endOffset) return
    this.#logger.error(
      'uncommitted records are corrupt; stepping down as leader so that another replica takes over, possibly without those records',
      { topic, partition: index, from, endOffset },
    )
    log.replica.stickAt(from)
    replica.resign()
  }

  /** Has a replica begin anew from its leader's log, once that is known to be whole: what is good here is dropped too. */
  async #renew(partition: Partition): Promise<boolean> {
    const { log, topic, index, replica } = partition
    const { consensus } = replica
    // Deleted meanwhile, or a log of the broker itself.
    if (this.#registry.get(topic, index) !== partition) return true
    if (consensus.isLeading) {
      const copies = this.#copies.of(partition)
      const areWhole = await Promise.all(copies.map(({ read }) => this.#isWhole(read, log)))
      if (!areWhole.includes(true)) return false
      await this.#copies.leadElsewhere(partition, copies[areWhole.indexOf(true)]!.node)
    }
    for (let waited = 0; consensus.leader === null && waited < ELECTION_MS; waited += PAUSE_MS)
      await this.#pause()
    const [leaderCopy] = this.#copies.of(partition)
    if (consensus.isLeading || consensus.leader === null || leaderCopy === undefined) return false
    if (!(await this.#isWhole(leaderCopy.read, log))) return false
    const { endOffset } = log
    if (!(await this.#registry.renew(partition))) return false
    this.healedCount++
    log.corruptions.healed(0, Number.POSITIVE_INFINITY)
    this.#logger.info(
      `discarded a corrupt ${partition.config.isCompacted ? 'compacted ' : ''}log; replicating it again from the leader`,
      {
        ...{ topic, partition: index, endOffset },
      },
    )
    return true
  }

  async #isWhole(copy: BatchSource, { startOffset, highWatermark }: Log): Promise<boolean> {
    for (let from = startOffset; from < highWatermark && !this.#isClosed; await this.#pause()) {
      const bytes = await copy(from, highWatermark)
      if (bytes === null) return false
      if (bytes.length === 0) return true
      const found = wholeBatchesIn(bytes, 0, bytes.length, { from, to: highWatermark, epoch: null })
      if (found.position < bytes.length) return false
      from = found.endOffset
    }
    return !this.#isClosed
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#environment.setTimer(PAUSE_MS, resolve))
  }
}

/** Whether a segment of a compacted log may be replaced with batches from other replicas. Known corruption pauses compaction. */
function isReplaceable(
  { corruptions, batches, startOffset }: Log,
  { baseOffset, endOffset }: Segment,
): boolean {
  return (
    corruptions.within(baseOffset, endOffset).length > 0 &&
    batches.purgedEnd <= Math.max(baseOffset, startOffset)
  )
}

/** Whether another replica returns valid batches at the start of each of the ranges. */
async function canServe(read: BatchSource, ranges: readonly LostOffsets[], log: Log): Promise<boolean> {
  for (const { baseOffset } of ranges) {
    const from = Math.max(baseOffset, log.startOffset)
    const to = log.highWatermark
    const bytes = await read(from, to)
    if (
      bytes === null ||
      wholeBatchesIn(bytes, 0, bytes.length, { from, to, epoch: null }).position < bytes.length
    )
      return false
  }
  return true
}
