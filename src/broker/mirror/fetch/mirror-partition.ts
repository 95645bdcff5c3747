import { assert, rethrowAssertion } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { isKafkaError } from '../../../kafka-client/client-error.ts'
import type { FetchOutcome } from '../../../kafka-client/consume/fetch-request.ts'
import type { MirrorPartitionStatus, MirrorSource } from '../../../model/broker/link.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { AbortedTransactionFilter } from '../../../protocol/aborted-transaction-filter.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
  batchRecordCount,
  emptyBatch,
} from '../../../protocol/record-batch.ts'
import { TERMS_SKIPPED } from '../../../raft/model/unsafe-recovery-term-gap.ts'
import type { ErasedRecords } from '../../../storage/compaction/compaction-filter.ts'
import { eraseBatches } from '../../../storage/erasure/erase-records.ts'
import { mayHaveGaps } from '../../../storage/log/range-checksum.ts'
import { erasureEntries } from '../../metadata/erasures.ts'
import type { Partition } from '../../partition/partition.ts'
import type { MirrorDependencies } from '../mirror-dependencies.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import type { Difference } from './compare-logs.ts'
import { LagTracker } from './lag-tracker.ts'
import type { MirrorErasures } from './mirror-erasures.ts'
import {
  abortOldestTransaction,
  hasFlag,
  isFollowingSource,
  isMirrorMarkCommitted,
  isVerified,
  type MirrorFlags,
  seal,
  trySetFlags,
  whenEndReached,
} from './mirror-marks.ts'
import { batchAt, checkRecords, invalidBatchError, isSameBatch, readLastBatch } from './source-batches.ts'
import { TransactionOutcomes } from './transaction-outcomes.ts'

const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 5_000
const RANGE_RETRIES_MAX = 3
const MARK_POLL_MS = 10
const MARK_POLLS_MAX = 200
const ERROR_LENGTH_MAX = 500
/** After this time without a response, the end of the source is unknown. An idle source responds twice per second. */
const CONTACT_MS_MAX = 5_000
const OPEN_TRANSACTIONS_MAX = 10_000
/** The maximum offset range of a mirror. Every 2^31 offsets need a segment, even if they have no records. */
const OFFSET_SPAN_MAX = 2 ** 41
/** The highest offset at which a mirror can start, and how far it moves its empty log at a time. */
const START_OFFSET_MAX = 2 ** 46
const START_STEP = 2 ** 37
/** The topics from which Kafka Streams deletes each record once it has processed it. Joins use the second form. */
const REPARTITION_TOPIC = /-repartition$|-subscription-(registration|response)-(\d+-)?topic$/i

const NO_FLAGS: MirrorFlags = {}

/** A condition that retries cannot fix. */
export class MirrorStopped extends Error {
  readonly state: 'diverged' | 'overtaken'
  /** The repair: a new mirror topic, a new copy of the partition, or also the flags that accept the gap. */
  readonly remedy: 'delete' | 'copy' | MirrorFlags

  constructor(state: MirrorStopped['state'], reason: string, remedy: MirrorStopped['remedy'] = 'copy') {
    super(reason)
    this.state = state
    this.remedy = remedy
  }
}

/** A partition's leader, leader epoch and topic ID in the source's metadata. */
interface SourceRoute {
  readonly nodeId: number
  readonly leaderEpoch: number
  readonly topicId: Uuid
  /** The monotonic time until which the leader is known to have had no successor. It can be infinite in both directions. */
  confirmedMs: number
  isDeposed?: true
}

/** A leader's knowledge of the source. Outlives a change of the link or the topic's config. */
class SourceProgress {
  startOffset: number | null = null
  endOffset: number | null = null
  /** The monotonic time of the latest response. */
  contactMs = Number.NEGATIVE_INFINITY
  /** The source's leader epoch in the latest response that was processed. */
  leaderEpoch = 0
  skippedCount = 0
  readonly lag = new LagTracker()
  readonly outcomes = new TransactionOutcomes()
}

/** The services that a partition gets from the link that copies it. */
export interface MirrorLink {
  /** Compares the partition with its source, when it is its turn. See `verifyMirror`. */
  verify(partition: MirrorPartition, onStart: () => void): Promise<Difference | null>
  onSkipped(count: number): void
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
  /** Null while the link is paused. */
  link: MirrorLink | null = null
  /** Why the partition is `diverged` or `overtaken`. */
  stopReason: MirrorStopped | null = null
  /** Counts the events after which a comparison that is in progress proves nothing. */
  gapCount = 0
  readonly #dependencies: MirrorDependencies
  readonly #erasures: MirrorErasures
  #erased: { readonly version: number; readonly records: ErasedRecords | null } | null = null
  readonly #stopped = new AbortController()
  #error: string | null = null
  #retryCount = 0
  /** The mirror's last batch, until it has been compared with the source's. */
  #uncompared: Buffer | null = null
  /** The batches below this offset are fetched only for the outcomes of their transactions. */
  #rereadEnd = 0
  #isVerifying = false
  #verifyError: string | null = null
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

  constructor(
    partition: Partition,
    dependencies: MirrorDependencies,
    erasures: MirrorErasures,
    progress = new SourceProgress(),
  ) {
    this.partition = partition
    this.mirror = partition.config.mirror
    this.#dependencies = dependencies
    this.#erasures = erasures
    this.progress = progress
  }

  /** The records that erasure requests cover, or null if there are none. */
  get erased(): ErasedRecords | null {
    const { version } = this.#erasures
    if (this.#erased?.version !== version)
      this.#erased = {
        version,
        records: this.#erasures.recordsOf(this.partition),
      }
    return this.#erased.records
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
    if (this.mirror?.phase === 'mirroring') {
      if (this.partition.config.isCompacted) await this.#storeFlags({ compacted: true })
      return !this.isStopped
    }
    for (let attempt = 1; !(await seal(this.partition, environment, () => !this.isStopped)); attempt++) {
      if (this.isStopped) return false
      this.#error = this.partition.linkRejection()?.message ?? null
      await this.#waitForMark(attempt)
    }
    this.#report('sealed', null)
    return false
  }

  status(): MirrorPartitionStatus {
    const { partition, progress } = this
    const { topic, index, replica } = partition
    const nowMs = this.#dependencies.environment.monotonicMs()
    this.#advanceLag()
    const { completeAtMs } = progress.lag
    const isInContact = this.state === 'mirroring' && nowMs - progress.contactMs <= CONTACT_MS_MAX
    return {
      topic,
      partition: index,
      state: this.state,
      error: this.#error,
      leaderEpoch: replica.leaderEpoch,
      endOffset: replica.highWatermark,
      sourceEndOffset: isInContact ? progress.endOffset : null,
      lagMs: completeAtMs === null ? null : Math.ceil(nowMs - completeAtMs),
      isMatched: this.state !== 'diverged' && (isFollowingSource(partition) || partition.log.endOffset === 0),
      doubt: this.#doubt(),
      skippedCount: progress.skippedCount,
    }
  }

  /** A tombstone that the mirror may have missed is a lost write too, so the lag grows until the comparison has ended. */
  #advanceLag(): void {
    if (!this.isFinished && isVerified(this.partition))
      this.progress.lag.advance(this.partition.replica.lastStableOffset)
  }

  #doubt(): string | null {
    const { partition } = this
    const sourceStart = this.progress.startOffset
    if (!isVerified(partition))
      return `it has not been compared with the source yet${this.#verifyError === null ? '' : ` (${this.#verifyError})`}`
    if (this.#hasStartGap)
      return `it has deleted offsets ${sourceStart} to ${partition.startOffset - 1}, which the source still has${this.#advice({ startAccepted: true })}`
    return (sourceStart ?? 0) > partition.startOffset
      ? 'it still has records that the source has deleted'
      : null
  }

  /** Whether this cluster has deleted more than the source, as before a failback or when tiering was turned off. */
  get #hasStartGap(): boolean {
    const { partition, progress } = this
    return (
      partition.startOffset > (progress.startOffset ?? Number.POSITIVE_INFINITY) &&
      !hasFlag(partition, 'startAccepted')
    )
  }

  #advice(remedy: MirrorStopped['remedy']): string {
    const { topic, index } = this.partition
    if (remedy === 'delete')
      return '; to mirror the topic again, export any records that you need and delete it'
    const command = `millrace link repair ${this.mirror?.link} --topics ${topic} --partitions ${index}`
    return `; run '${command} --copy-again'${remedy === 'copy' ? '' : ', or --accept-gap instead'}`
  }

  /** Accepts the gap that has stopped the mirror, or that is at its start. Resolves to false if there is none. */
  async acceptGap(): Promise<boolean> {
    const remedy = this.stopReason?.remedy ?? (this.#hasStartGap ? { startAccepted: true } : 'copy')
    if (typeof remedy === 'string' || this.mirror?.phase !== 'mirroring') return false
    await this.#storeFlags(remedy)
    return !this.isStopped
  }

  /** Resolves when an attached log has committed these flags, or this object has stopped. */
  async #storeFlags(flags: MirrorFlags): Promise<void> {
    const { partition } = this
    for (let attempt = 1; !this.isStopped && partition.isMirroring; attempt++) {
      if (trySetFlags(partition, flags) && isMirrorMarkCommitted(partition)) return
      await this.#waitForMark(attempt)
    }
  }

  #waitForMark(attempt: number) {
    const delayMs = Math.min(attempt * MARK_POLL_MS, RETRY_MS_MAX / 10)
    return sleep(this.#dependencies.environment, delayMs, this.#stopped.signal)
  }

  /** Records a failure. Unless it is a `MirrorStopped`, the partition is retried with backoff. */
  fail(error: unknown): void {
    rethrowAssertion(error)
    this.route = null
    this.fetchOffset = null
    const delayMs = backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX)
    this.retryAtMs = this.#dependencies.environment.monotonicMs() + delayMs
    const message = sourceErrorMessage(error).slice(0, ERROR_LENGTH_MAX)
    if (error instanceof MirrorStopped && !this.isFinished) {
      this.stopReason = error
      this.#report(error.state, message + this.#advice(error.remedy))
      // The source can compact away the evidence before the next comparison.
      if (error.state === 'diverged') void this.#storeFlags({ diverged: true })
    } else if (isKafkaError(error, 'OFFSET_OUT_OF_RANGE') && this.#retryCount <= RANGE_RETRIES_MAX)
      // This is routine while retention moves the source's start. `begin` finds out what it means.
      this.#report('starting', null)
    else this.#report('unavailable', message)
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
    if (this.isFinished) throw new Error('the mirror was stopped')
    if (this.route?.isDeposed) throw new Error('the source has elected another leader')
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
    const { log, isMirroring, producers } = this.partition
    if (!isAscending(0, sourceStart, sourceEnd))
      throw new Error(`the source reported the invalid offsets ${sourceStart} to ${sourceEnd}`)
    this.progress.startOffset = sourceStart
    if (sourceEnd < log.endOffset)
      throw new MirrorStopped(
        'diverged',
        `the source ends at offset ${sourceEnd}, but the mirror at ${log.endOffset}`,
      )
    const last = await readLastBatch(this.partition, Math.min(log.endOffset, this.#comparableEnd))
    this.#recordsEnd = last === null ? 0 : batchNextOffset(last, 0)
    this.#isNew = last === null && !isMirroring
    // Records that the mirror had before can be copied again only while it is catching up.
    if (!isMirroring || hasFlag(this.partition, 'catchingUp')) this.#erasures.requireValid()
    this.#uncompared = last !== null && batchNextOffset(last, 0) > sourceStart ? last : null
    this.#rereadEnd = Math.max(
      sourceStart,
      this.#uncompared ? batchBaseOffset(this.#uncompared, 0) : log.endOffset,
    )
    const { outcomes } = this.progress
    outcomes.restart()
    const unknown = isMirroring && !outcomes.isComplete(producers) ? producers.oldestOpenTransaction() : null
    this.fetchOffset = Math.max(
      sourceStart,
      Math.min(this.#rereadEnd, unknown?.transactionFirstOffset ?? this.#rereadEnd),
    )
  }

  /**
   * Compares or appends the batches of a fetch response, up to the first invalid one. The buffer is retained until
   * the log is written.
   * @param sentAtMs The monotonic time at which the request was sent.
   * @param turns Lets only one partition of a response continue per event loop iteration.
   */
  async receive(
    { bytes, aborted, highWatermark, lastStableOffset, logStartOffset }: FetchOutcome,
    sentAtMs: number,
    turns: SerialQueue,
  ): Promise<void> {
    const { environment } = this.#dependencies
    const { progress, partition } = this
    const { log } = partition
    const { confirmedMs, leaderEpoch } = this.route!
    if (!isAscending(0, lastStableOffset, highWatermark) || logStartOffset > this.fetchOffset!)
      throw new Error(`the source reported the invalid offsets ${logStartOffset} to ${highWatermark}`)
    // Millrace reports -1 until a new leader knows its start.
    if (logStartOffset >= 0) progress.startOffset = logStartOffset
    progress.endOffset = highWatermark
    progress.contactMs = environment.monotonicMs()
    this.#previousEndOffset = log.endOffset
    const timeSlice = new TimeSlice(environment)
    const filter = new AbortedTransactionFilter(aborted)
    let batch = batchAt(bytes, 0, this.fetchOffset!)
    if (batch === null && this.fetchOffset! < lastStableOffset && this.fetchOffset! > log.endOffset) return
    for (let position = 0; batch !== null; batch = batchAt(bytes, position, this.fetchOffset!)) {
      const pending = this.#receiveBatch(batch, position === 0, filter.accepts(batch, 0), highWatermark)
      if (pending !== undefined) await pending
      position += batch.length
      if (timeSlice.isExpired) await turns.run(() => timeSlice.next())
    }
    if (this.#uncompared !== null) return
    await this.#prepareAppend(this.fetchOffset!, NO_FLAGS)
    // The source's log was replaced, as by a new copy in a chain of links. It can lack a key, and still end with the same batch.
    if (leaderEpoch - progress.leaderEpoch >= TERMS_SKIPPED && partition.config.isCompacted)
      await this.#markUnverified()
    progress.leaderEpoch = leaderEpoch
    this.#advanceLag()
    const asOfMs = Math.min(sentAtMs, confirmedMs)
    if (Number.isFinite(asOfMs)) progress.lag.add(asOfMs, highWatermark)
    if (log.endOffset >= lastStableOffset) await this.#onCaughtUp(log.endOffset === highWatermark)
    if (logStartOffset > partition.startOffset) void this.#followStart(logStartOffset)
    this.#retryCount = 0
    this.#report('mirroring', null)
  }

  /** @param isVisible Whether a `read_committed` consumer of the source gets the records. */
  #receiveBatch(
    batch: Buffer,
    isFirst: boolean,
    isVisible: boolean,
    highWatermark: number,
  ): Promise<void> | void {
    const { partition } = this
    const { log, config, producers } = partition
    const baseOffset = batchBaseOffset(batch, 0)
    const nextOffset = batchNextOffset(batch, 0)
    const offset = this.fetchOffset!
    if (nextOffset <= offset || nextOffset > highWatermark || (baseOffset < offset && !isFirst))
      throw invalidBatchError(offset, `its offsets ${baseOffset} to ${nextOffset - 1} are out of order`)
    const isCompared =
      nextOffset > this.#rereadEnd && (this.#uncompared !== null || baseOffset < log.endOffset)
    const isUnproven = isCompared && !this.#compare(batch)
    if (isUnproven) this.gapCount++
    if (nextOffset <= log.endOffset) {
      this.progress.outcomes.reread(batch, isVisible, producers)
      this.fetchOffset = nextOffset
      return isUnproven ? this.#prepareAppend(offset, { unverified: true }) : undefined
    }
    const { environment, batchThreads } = this.#dependencies
    const checking = checkRecords(batch, config, batchThreads)
    const { erased } = this
    const isPlain = !isUnproven && !this.#hasGap(batch) && baseOffset >= (erased?.endOffset ?? 0)
    if (isPlain && checking === undefined && offset <= log.endOffset && this.#isAttached)
      return this.#append(batch, isVisible)
    return (async () => {
      await checking
      const retained = erased && (await eraseBatches(batch, erased, environment))
      await this.#prepareAppend(Math.min(offset, baseOffset), NO_FLAGS)
      // The mark precedes the batch in the log, so no successor has the gap without the flag.
      if (isUnproven || this.#hasGap(batch)) await this.#markUnverified()
      this.#append(retained ?? batch, isVisible)
    })()
  }

  async #markUnverified(): Promise<void> {
    this.gapCount++
    await this.#prepareAppend(0, { unverified: true })
    // No comparison that has started meanwhile has seen the gap.
    this.gapCount++
  }

  /** Whether the source has removed records in or before a batch. That cannot affect a mirror without records. */
  #hasGap(batch: Buffer): boolean {
    const { partition } = this
    const { endOffset } = partition.log
    return (
      batchNextOffset(batch, 0) - endOffset > batchRecordCount(batch, 0) && partition.startOffset < endOffset
    )
  }

  /**
   * Checks the first batch after `begin`, and any batch at offsets that the mirror has. Returns false if the source no
   * longer has the mirror's last batch as it was copied, and could thus have replaced it.
   */
  #compare(batch: Buffer): boolean {
    const { log, config } = this.partition
    const last = this.#uncompared
    const overlaps = batchRecordCount(batch, 0) > 0 && batchBaseOffset(batch, 0) < log.endOffset
    if (overlaps && last === null && this.#isErasedHere(batch)) return true
    if (!overlaps && last !== null && !config.isCompacted && !this.partition.isMirroring) {
      this.#comparableEnd = batchBaseOffset(last, 0)
      // This is progress, so the next attempt need not wait longer.
      this.#retryCount = 0
      throw new Error(`the source has erased offset ${this.#comparableEnd}; comparing the records before it`)
    }
    // Otherwise, compaction or erasure explains a missing batch only if the source is known to have had it.
    const isFollowing = isFollowingSource(this.partition)
    // The source can compact a topic before the link has copied the new policy.
    const isConsistent = overlaps
      ? last !== null && isSameBatch(last, batch, config.isCompacted || isFollowing)
      : last === null || isFollowing
    if (!isConsistent)
      throw new MirrorStopped(
        'diverged',
        `the source has ${overlaps ? 'other' : 'no'} records at offset ${this.fetchOffset}`,
      )
    this.#uncompared = null
    return last === null || (overlaps && isSameBatch(last, batch, false))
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

  /** Makes the log ready for a source whose records start at `offset` or below, and commits a mark with `flags`. */
  async #prepareAppend(offset: number, flags: MirrorFlags): Promise<void> {
    const { partition } = this
    const { log, producers, config } = partition
    assert(this.mirror?.phase === 'mirroring', 'a log that is being sealed must not be attached again')
    if (offset > log.endOffset) await this.#skipTo(offset)
    if (flags === NO_FLAGS && this.#isAttached) return
    // Only the last batch of an existing log was compared. Compaction on either side can hide a difference before it,
    // also if the topic is no longer compacted.
    const isDoubtful =
      hasFlag(partition, 'diverged') ||
      Number.isFinite(this.#comparableEnd) ||
      ((config.isCompacted || mayHaveGaps(log)) && partition.startOffset < log.endOffset)
    const attaching = !isFollowingSource(partition) && {
      diverged: false,
      compacted: config.isCompacted || hasFlag(partition, 'compacted'),
      unverified: isDoubtful,
      catchingUp: !partition.isMirroring && this.progress.endOffset! > log.endOffset,
    }
    for (let polls = 0; ; polls++) {
      this.checkWritable()
      if (polls === MARK_POLLS_MAX) throw new Error('local replication failed')
      if (!partition.isMirroring && producers.openTransactionCount > 0)
        throw new Error('a transaction of this cluster is still open in the topic')
      if (trySetFlags(partition, { ...attaching, ...flags }) && isMirrorMarkCommitted(partition)) break
      await sleep(this.#dependencies.environment, MARK_POLL_MS)
    }
    this.#isNew = false
    this.#comparableEnd = Number.POSITIVE_INFINITY
  }

  /** Follows a source that has deleted all the mirror's records, and more. @throws MirrorStopped if the gap needs an operator */
  async #skipTo(offset: number): Promise<void> {
    const { partition, progress } = this
    const { environment, logger } = this.#dependencies
    const { log, topic, index } = partition
    const from = log.endOffset
    if (!this.#isNew && !this.#isRepartition && !hasFlag(partition, 'catchingUp'))
      throw new MirrorStopped(
        'overtaken',
        `the source deleted offsets ${from} to ${offset - 1} before they were copied`,
        partition.isMirroring ? { catchingUp: true } : 'copy',
      )
    if (offset > START_OFFSET_MAX)
      throw new Error(`the source starts at offset ${offset}, but the limit is ${START_OFFSET_MAX}`)
    // The markers of the open transactions can be in the gap. Their records are deleted below, so the outcome is irrelevant.
    for (const timeSlice = new TimeSlice(environment); partition.isMirroring && log.endOffset < offset; ) {
      this.checkWritable()
      const producerId = abortOldestTransaction(partition, environment.wallMs())
      if (producerId === null) break
      progress.outcomes.delete(producerId)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    do {
      this.checkWritable()
      if (offset > log.endOffset) log.fillGapTo(Math.min(offset, log.endOffset + START_STEP))
      if (!(await whenEndReached(partition, 'committed'))) throw new Error('local replication failed')
      this.checkWritable()
      await partition.deleteBefore(log.endOffset)
    } while (offset > log.endOffset)
    if (this.#isNew || this.#isRepartition) return
    progress.skippedCount += offset - from
    this.link?.onSkipped(offset - from)
    logger.info('skipped records that expired at the source', {
      topic,
      partition: index,
      from,
      count: offset - from,
    })
  }

  #append(batch: Buffer, isVisible: boolean): void {
    const { log, producers } = this.partition
    const baseOffset = batchBaseOffset(batch, 0)
    const nextOffset = batchNextOffset(batch, 0)
    this.checkWritable()
    assert(isFollowingSource(this.partition), 'only an attached log may get the batches of a source')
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
    const followsGap = baseOffset > log.endOffset || batchRecordCount(batch, 0) === 0
    if (baseOffset >= log.endOffset && !this.progress.outcomes.admit(batch, isVisible, followsGap, producers))
      throw new MirrorStopped(
        'overtaken',
        `the source may have purged the marker of a transaction before offset ${baseOffset}`,
      )
    // Replicas of the source fill their gaps with empty batches of different sizes.
    this.partition.appendMirrored(
      baseOffset < log.endOffset ? emptyBatch(log.endOffset, nextOffset, 0) : batch,
    )
    this.fetchOffset = nextOffset
  }

  /** Runs when the mirror has all decided records. @param isAtEnd Whether the source has no undecided ones either. */
  async #onCaughtUp(isAtEnd: boolean): Promise<void> {
    const { partition, progress } = this
    const open = isAtEnd ? partition.producers.oldestOpenTransaction() : null
    if (open !== null)
      throw new MirrorStopped(
        'overtaken',
        `the source no longer has the marker of the transaction at offset ${open.transactionFirstOffset}`,
      )
    if (hasFlag(partition, 'catchingUp')) await this.#prepareAppend(0, { catchingUp: false })
    if (hasFlag(partition, 'startAccepted') && partition.startOffset <= progress.startOffset!)
      await this.#prepareAppend(0, { startAccepted: false })
    if (!this.#isVerifying && !isVerified(partition)) void this.#verify()
  }

  /** Compares the log with the source in the background. Without a verdict, the next response starts again. */
  async #verify(): Promise<void> {
    const { partition } = this
    const { environment } = this.#dependencies
    const verified = { unverified: false, compacted: partition.config.isCompacted }
    let gapCount = -1
    this.#isVerifying = true
    try {
      const difference = await this.link!.verify(this, () => {
        gapCount = this.gapCount
      })
      this.#verifyError = null
      // A gap that the mirror has met meanwhile can hide a tombstone for a record that was already compared.
      if (gapCount !== this.gapCount) return
      if (difference !== null)
        throw new MirrorStopped('overtaken', difference.reason, difference.isGap ? verified : 'copy')
      while (!this.isFinished && gapCount === this.gapCount && !trySetFlags(partition, verified))
        await this.#waitForMark(1)
    } catch (error) {
      rethrowAssertion(error)
      if (error instanceof MirrorStopped) return this.fail(error)
      this.#verifyError = sourceErrorMessage(error).slice(0, ERROR_LENGTH_MAX)
      await sleep(environment, RETRY_MS_MAX, this.#stopped.signal)
    } finally {
      this.#isVerifying = false
    }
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
