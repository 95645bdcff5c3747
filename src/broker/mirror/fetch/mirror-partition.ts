import { rethrowAssertion } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { FetchOutcome } from '../../../kafka-client/consume/fetch-request.ts'
import type { MirrorPartitionStatus, MirrorSource } from '../../../model/broker/link.ts'
import type { Owner } from '../../../model/security/owner.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  emptyBatch,
} from '../../../protocol/record-batch.ts'
import { erasureEntries } from '../../metadata/erasures.ts'
import { tombstoneLagMsMax } from '../../options/mirror-configs.ts'
import type { Partition } from '../../partition/partition.ts'
import type { MirrorDependencies } from '../mirror-dependencies.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import {
  attach,
  isFollowingSource,
  isMirrorMarkCommitted,
  markDiverged,
  seal,
  whenEndReached,
} from './mirror-marks.ts'
import { batchAt, checkRecords, invalidBatchError, isSameBatch, readLastBatch } from './source-batches.ts'

const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 5_000
const MARK_POLL_MS = 10
const MARK_POLLS_MAX = 200
const ERROR_LENGTH_MAX = 500
const OPEN_TRANSACTIONS_MAX = 10_000
/** The maximum offset range of a mirror. Every 2^31 offsets need a segment, even if they have no records. */
const OFFSET_SPAN_MAX = 2 ** 41
/** The highest offset at which a mirror can start, and how far it moves its empty log at a time. */
const START_OFFSET_MAX = 2 ** 46
const START_STEP = 2 ** 37
/** The topics from which Kafka Streams deletes each record once it has processed it. Joins use the second form. */
const REPARTITION_TOPIC = /-repartition$|-subscription-(registration|response)-(\d+-)?topic$/i

/** A condition that retries cannot fix. */
export class MirrorStopped extends Error {
  readonly state: 'diverged' | 'overtaken'

  constructor(state: MirrorStopped['state'], reason: string) {
    super(`${reason}; to mirror the topic again, export any records that you need and delete it`)
    this.state = state
  }
}

/** A partition's leader epoch and topic ID in the source's metadata. */
interface SourceRoute {
  readonly leaderEpoch: number
  readonly topicId: Uuid
}

/** A leader's knowledge of the source. Outlives a change of the link or the topic's config. Times are monotonic. */
interface SourceProgress {
  endOffset: number | null
  stableOffset: number | null
  caughtUpAtMs: number | null
  /** The latest time at which the mirror had no record that the source had deleted by a tombstone. */
  consistentAtMs: number | null
}

/**
 * Copies one partition while this broker leads it, and while its config and link stay the same. `SourceLink`
 * gives it a route, and the `FetchLoop` of that route calls `begin` and then `receive` for each response. Any
 * failure drops the route, so that the mirror is compared with the source again.
 */
export class MirrorPartition {
  readonly partition: Partition
  /** Null for a log that was left unsealed when its topic became writable. */
  readonly mirror: MirrorSource | null
  readonly progress: SourceProgress
  state: MirrorPartitionStatus['state'] = 'starting'
  route: SourceRoute | null = null
  /** The next offset to fetch, or null before `begin`. */
  fetchOffset: number | null = null
  /** The monotonic time before which no new route is looked up. */
  retryAtMs = 0
  /** The owner of the link, who needs the permission to write the topic. */
  owner: Owner | undefined
  readonly #dependencies: MirrorDependencies
  readonly #stopped = new AbortController()
  #error: string | null = null
  #retryCount = 0
  /** The mirror's last batch, until it has been compared with the source's. */
  #uncompared: Buffer | null = null
  /** The offset from which the source has erased the records of a topic that is being attached. */
  #comparableEnd = Number.POSITIVE_INFINITY
  /** The end of the last batch that `begin` has found. */
  #recordsEnd = 0
  /** Whether this is a new mirror without records, which starts wherever the source starts. */
  #isNew = false
  /** The log end offset before the latest response, which must be committed before the next fetch. */
  #previousEndOffset = 0
  #isMovingStart = false
  /** The version of the ACLs under which the owner could last write. */
  #allowedVersion = -1

  constructor(partition: Partition, dependencies: MirrorDependencies, progress?: SourceProgress) {
    this.partition = partition
    this.mirror = partition.config.mirror
    this.#dependencies = dependencies
    this.progress = progress ?? {
      endOffset: null,
      stableOffset: null,
      caughtUpAtMs: null,
      consistentAtMs: null,
    }
  }

  get isStopped(): boolean {
    return this.#stopped.signal.aborted
  }

  /** Whether the source is no longer contacted for this partition. */
  get isFinished(): boolean {
    return this.isStopped || this.state === 'diverged' || this.state === 'overtaken'
  }

  stop(): void {
    this.#stopped.abort()
  }

  /**
   * Confirms that the config is current, because an old one could append to a topic that was promoted. Then seals
   * the log if that is due. Resolves to whether the partition should be fetched.
   */
  async start(): Promise<boolean> {
    const { metadata, environment } = this.#dependencies
    while (!(await metadata.barrier.pass()) && !this.isStopped) {
      this.#report('unavailable', 'the controller of this cluster is unreachable')
      await sleep(environment, RETRY_MS_MAX / 10, this.#stopped.signal)
    }
    this.#report('starting', null)
    if (this.mirror?.phase === 'mirroring') return !this.isStopped
    for (let attempt = 1; !(await seal(this.partition, environment, () => !this.isStopped)); attempt++) {
      if (this.isStopped) return false
      this.#error = this.partition.linkRejection()?.message ?? null
      await sleep(environment, Math.min(attempt * MARK_POLL_MS, RETRY_MS_MAX / 10), this.#stopped.signal)
    }
    this.#report('sealed', null)
    return false
  }

  status(): MirrorPartitionStatus {
    const { topic, index, replica } = this.partition
    const { endOffset, stableOffset, caughtUpAtMs, consistentAtMs } = this.progress
    const ageOf = (atMs: number | null) =>
      atMs === null ? null : Math.round(this.#dependencies.environment.monotonicMs() - atMs)
    return {
      topic,
      partition: index,
      state: this.state,
      error: this.#error,
      endOffset: replica.highWatermark,
      sourceEndOffset: endOffset,
      sourceStableOffset: stableOffset,
      lagMs: ageOf(caughtUpAtMs),
      consistentAgeMs: ageOf(consistentAtMs),
    }
  }

  /** Records a failure. Unless it is a `MirrorStopped`, the partition is retried with backoff. */
  fail(error: unknown): void {
    rethrowAssertion(error)
    this.route = null
    this.fetchOffset = null
    const delayMs = backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX)
    this.retryAtMs = this.#dependencies.environment.monotonicMs() + delayMs
    const message = sourceErrorMessage(error)
    this.#report(
      error instanceof MirrorStopped ? error.state : 'unavailable',
      message.slice(0, ERROR_LENGTH_MAX),
    )
    if (this.state === 'diverged') void this.#storeDivergence()
  }

  /** The source can compact away the evidence before the next comparison. */
  async #storeDivergence(): Promise<void> {
    while (!this.isStopped && isFollowingSource(this.partition)) {
      markDiverged(this.partition)
      await sleep(this.#dependencies.environment, RETRY_MS_MAX / 10, this.#stopped.signal)
    }
  }

  #report(state: MirrorPartitionStatus['state'], error: string | null): void {
    if (this.isFinished) return
    const { topic, index: partition } = this.partition
    if (state === 'diverged' || state === 'overtaken')
      this.#dependencies.logger.error('stopped mirroring a partition', {
        topic,
        partition,
        state,
        reason: error,
      })
    this.state = state
    this.#error = error
  }

  /** Whether the next request must wait for local replication. */
  get isBackedUp(): boolean {
    const { replica, log } = this.partition
    return replica.highWatermark < (this.fetchOffset === null ? log.endOffset : this.#previousEndOffset)
  }

  /** @throws Error if the partition cannot be written now */
  checkWritable(): void {
    if (this.isStopped) throw new Error('the mirror was stopped')
    const rejection = this.partition.linkRejection()
    if (rejection !== null) throw new Error(rejection.message)
    if (this.partition.log.isLowOnSpace) throw new Error('the broker is critically low on disk space')
    const { owners } = this.#dependencies
    if (this.#allowedVersion === owners.version) return
    const denial = owners.check(this.owner, [
      { operation: 'write', type: 'topic', name: this.partition.topic },
    ])
    if (denial !== null) throw new Error(denial)
    this.#allowedVersion = owners.version
  }

  /** Sets the first offset to fetch, given the source's log start offset and high watermark. */
  async begin(sourceStart: number, sourceEnd: number): Promise<void> {
    const { log, isMirroring } = this.partition
    if (!isAscending(0, sourceStart, sourceEnd))
      throw new Error(`the source reported the invalid offsets ${sourceStart} to ${sourceEnd}`)
    this.progress.endOffset = sourceEnd
    if (sourceEnd < log.endOffset)
      throw new MirrorStopped(
        'diverged',
        `the source ends at offset ${sourceEnd}, but the mirror at ${log.endOffset}`,
      )
    const last = await readLastBatch(this.partition, Math.min(log.endOffset, this.#comparableEnd))
    this.#recordsEnd = last === null ? 0 : batchNextOffset(last, 0)
    this.#isNew = last === null && !isMirroring
    this.#uncompared = last !== null && batchNextOffset(last, 0) > sourceStart ? last : null
    this.progress.consistentAtMs ??= await this.#initialConsistentMs()
    this.fetchOffset = Math.max(
      sourceStart,
      this.#uncompared ? batchBaseOffset(this.#uncompared, 0) : log.endOffset,
    )
  }

  /** Returns a new leader's `consistentAtMs`: the stored time, or else that of the last append. */
  async #initialConsistentMs(): Promise<number> {
    const { environment } = this.#dependencies
    const { log, config } = this.partition
    const path = log.segmentPathOf(log.endOffset - 1)
    const wallMs = config.isCompacted
      ? Number(this.mirror!.consistentMs ?? (await log.batches.context.fileSystem.stat(path))?.modifiedMs)
      : null
    return environment.monotonicMs() - (wallMs ? Math.max(0, environment.wallMs() - wallMs) : 0)
  }

  /**
   * Compares or appends the batches of a fetch response, up to the first invalid one. The buffer is retained until
   * the log is written.
   * @param turns Lets only one partition of a response continue per event loop iteration.
   */
  async receive(
    { bytes, highWatermark, lastStableOffset, logStartOffset }: FetchOutcome,
    turns: SerialQueue,
  ): Promise<void> {
    const { environment } = this.#dependencies
    const { log, config } = this.partition
    const receivedAtMs = environment.monotonicMs()
    if (!isAscending(0, lastStableOffset, highWatermark) || logStartOffset > this.fetchOffset!)
      throw new Error(`the source reported the invalid offsets ${logStartOffset} to ${highWatermark}`)
    this.progress.endOffset = highWatermark
    this.progress.stableOffset = lastStableOffset
    this.#previousEndOffset = log.endOffset
    const timeSlice = new TimeSlice(environment)
    let batch = batchAt(bytes, 0, this.fetchOffset!, config)
    if (batch === null && this.fetchOffset! < lastStableOffset && this.fetchOffset! > log.endOffset) return
    for (let position = 0; batch !== null; batch = batchAt(bytes, position, this.fetchOffset!, config)) {
      const pending = this.#receiveBatch(batch, position === 0, highWatermark)
      if (pending !== undefined) await pending
      position += batch.length
      if (timeSlice.isExpired) await turns.run(() => timeSlice.next())
    }
    if (this.#uncompared !== null) return
    await this.#prepareAppend(this.fetchOffset!)
    if (log.endOffset >= lastStableOffset) this.#onCaughtUp(receivedAtMs, logStartOffset)
    if (logStartOffset > this.partition.startOffset) void this.#followStart(logStartOffset)
    this.#retryCount = 0
    this.#report('mirroring', null)
  }

  #receiveBatch(batch: Buffer, isFirst: boolean, highWatermark: number): Promise<void> | void {
    const { log, config } = this.partition
    const baseOffset = batchBaseOffset(batch, 0)
    const nextOffset = batchNextOffset(batch, 0)
    const offset = this.fetchOffset!
    if (nextOffset <= offset || nextOffset > highWatermark || (baseOffset < offset && !isFirst))
      throw invalidBatchError(offset, `its offsets ${baseOffset} to ${nextOffset - 1} are out of order`)
    if (this.#uncompared !== null || baseOffset < log.endOffset) this.#compare(batch)
    if (nextOffset <= log.endOffset) {
      this.fetchOffset = nextOffset
      return
    }
    const { environment, batchThreads } = this.#dependencies
    const checking = checkRecords(batch, config, environment.wallMs(), batchThreads)
    if (checking === undefined && offset <= log.endOffset && this.#isAttached) return this.#append(batch)
    return (async () => {
      await checking
      await this.#prepareAppend(Math.min(offset, baseOffset))
      this.#append(batch)
    })()
  }

  /** Checks the first batch after `begin`, and any batch at offsets that the mirror has. */
  #compare(batch: Buffer): void {
    const { log, config } = this.partition
    const last = this.#uncompared
    const overlaps = batchRecordCount(batch, 0) > 0 && batchBaseOffset(batch, 0) < log.endOffset
    if (overlaps && last === null && this.#isErasedHere(batch)) return
    if (!overlaps && last !== null && !config.isCompacted && !this.partition.isMirroring) {
      this.#comparableEnd = batchBaseOffset(last, 0)
      throw new Error(`the source has erased offset ${this.#comparableEnd}; comparing the records before it`)
    }
    // Otherwise, compaction or erasure explains a missing batch only if the source is known to have had it.
    const isConsistent = overlaps
      ? last !== null && isSameBatch(last, batch, config.isCompacted)
      : last === null || isFollowingSource(this.partition)
    if (!isConsistent)
      throw new MirrorStopped(
        'diverged',
        `the source has ${overlaps ? 'other' : 'no'} records at offset ${this.fetchOffset}`,
      )
    this.#uncompared = null
  }

  /** Whether the source's batch is in a gap at the end of the mirror that erasure can have left. */
  #isErasedHere(batch: Buffer): boolean {
    const { log, config } = this.partition
    const isInGap =
      batchBaseOffset(batch, 0) >= this.#recordsEnd && batchNextOffset(batch, 0) <= log.endOffset
    // Before it is attached, the log may have had other records there.
    return (
      isInGap &&
      isFollowingSource(this.partition) &&
      (!config.isCompacted || erasureEntries(this.#dependencies.metadata.image).length > 0)
    )
  }

  get #isAttached(): boolean {
    return isFollowingSource(this.partition) && isMirrorMarkCommitted(this.partition)
  }

  /** Whether the source deletes only records that nobody needs any more, so that the mirror may skip them. */
  get #isRepartition(): boolean {
    const { topic, config } = this.partition
    return config.retentionMs < 0 && config.retentionBytes < 0 && REPARTITION_TOPIC.test(topic)
  }

  /** Makes the log ready for a source whose records start at `offset` or below. */
  async #prepareAppend(offset: number): Promise<void> {
    const { partition } = this
    const { log, producers } = partition
    if (offset > log.endOffset && !this.#isNew && !this.#isRepartition)
      throw new MirrorStopped(
        'overtaken',
        `the source deleted offsets ${log.endOffset} to ${offset - 1} before they were copied`,
      )
    if (offset > log.endOffset && offset > START_OFFSET_MAX)
      throw new Error(`the source starts at offset ${offset}, but the limit is ${START_OFFSET_MAX}`)
    while (offset > log.endOffset) {
      this.checkWritable()
      log.fillGapTo(Math.min(offset, log.endOffset + START_STEP))
      if (!(await whenEndReached(partition, 'committed'))) throw new Error('local replication failed')
      this.checkWritable()
      await partition.deleteBefore(log.endOffset)
    }
    for (let polls = 0; !this.#isAttached; polls++) {
      this.checkWritable()
      if (polls === MARK_POLLS_MAX) throw new Error('local replication failed')
      if (!partition.isMirroring && producers.openTransactionCount > 0)
        throw new Error('a transaction of this cluster is still open in the topic')
      if (!isFollowingSource(partition)) attach(partition)
      await sleep(this.#dependencies.environment, MARK_POLL_MS)
    }
    this.#isNew = false
    this.#comparableEnd = Number.POSITIVE_INFINITY
  }

  #append(batch: Buffer): void {
    const { log, producers, config } = this.partition
    const baseOffset = batchBaseOffset(batch, 0)
    const nextOffset = batchNextOffset(batch, 0)
    this.checkWritable()
    // tidy: allow local-log: only local segments count
    if (nextOffset - log.startOffset > OFFSET_SPAN_MAX)
      throw invalidBatchError(baseOffset, `a mirror cannot span more than ${OFFSET_SPAN_MAX} offsets`)
    if (
      producers.openTransactionCount >= OPEN_TRANSACTIONS_MAX &&
      batchIsTransactional(batch, 0) &&
      !batchIsControl(batch, 0) &&
      !producers.hasOpenTransaction(batchProducerId(batch, 0))
    )
      throw invalidBatchError(baseOffset, `more than ${OPEN_TRANSACTIONS_MAX} transactions would be open`)
    if (this.partition.startOffset === log.endOffset)
      this.progress.consistentAtMs = this.#dependencies.environment.monotonicMs()
    if (config.isCompacted && nextOffset - log.endOffset > batchRecordCount(batch, 0)) this.#checkTombstones()
    // Replicas of the source fill their gaps with empty batches of different sizes.
    this.partition.appendMirrored(
      baseOffset < log.endOffset ? emptyBatch(log.endOffset, nextOffset, 0) : batch,
    )
    this.fetchOffset = nextOffset
  }

  /** Stops before a gap from which the source may have purged a tombstone for a record that the mirror has. */
  #checkTombstones(): void {
    const { log, config } = this.partition
    const lagMs = this.#dependencies.environment.monotonicMs() - this.progress.consistentAtMs!
    if (lagMs <= tombstoneLagMsMax(config)) return
    throw new MirrorStopped(
      'overtaken',
      `the mirror was behind for longer than delete.retention.ms, and the source has compacted records after offset ${log.endOffset}`,
    )
  }

  #onCaughtUp(atMs: number, sourceStart: number): void {
    const { progress, partition } = this
    const open =
      progress.stableOffset === progress.endOffset ? partition.producers.oldestOpenTransaction() : null
    if (
      open !== null &&
      open.transactionFirstOffset >= sourceStart &&
      progress.endOffset === partition.log.endOffset
    )
      throw new MirrorStopped(
        'overtaken',
        `the source no longer has the marker of the transaction at offset ${open.transactionFirstOffset}`,
      )
    progress.caughtUpAtMs = atMs
    progress.consistentAtMs = atMs
  }

  /** Deletes the records that the source has deleted. After a failure, the next response tries again. */
  async #followStart(sourceStart: number): Promise<void> {
    if (this.#isMovingStart) return
    const { partition } = this
    const offset = Math.min(sourceStart, partition.log.endOffset)
    this.#isMovingStart = true
    try {
      if (!(await whenEndReached(partition, 'committed'))) return
      if (!(await this.#dependencies.registry.beforeDeleteRecords(partition, offset))) return
      if (!this.isStopped && !partition.isFullyFenced()) await partition.deleteBefore(offset)
    } catch (error) {
      rethrowAssertion(error)
    } finally {
      this.#isMovingStart = false
    }
  }
}

function isAscending(first: number, second: number, third: number): boolean {
  return first <= second && second <= third && Number.isSafeInteger(third)
}
