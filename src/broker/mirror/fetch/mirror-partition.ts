import { assert, rethrowAssertion } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import { isKafkaError } from '../../../kafka-client/client-error.ts'
import type { FetchOutcome } from '../../../kafka-client/consume/fetch-request.ts'
import type { Link, MirrorPartitionStatus, MirrorSource, OffsetRange } from '../../../model/broker/link.ts'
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
import { eraseBatches } from '../../../storage/erasure/erase-records.ts'
import { linkOf } from '../../metadata/links.ts'
import type { Partition } from '../../partition/partition.ts'
import type { MirrorDependencies } from '../mirror-dependencies.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import { acceptedRangesOf, coversRange } from './accepted-gaps.ts'
import type { Difference } from './compare-logs.ts'
import { LagTracker } from './lag-tracker.ts'
import type { MirrorErasures } from './mirror-erasures.ts'
import {
  abortOldestTransaction,
  hasFlag,
  isFollowingSource,
  isMirrorMarkCommitted,
  type MirrorFlags,
  mirrorLogOf,
  seal,
  trySetFlags,
  whenEndReached,
} from './mirror-marks.ts'
import {
  assertTransition,
  type Cursor,
  isRepartitionTopic,
  type MirrorPhase,
  MirrorStopped,
  matchLastBatch,
  planResume,
  planSkip,
  revealsGap,
  type SourceRoute,
} from './mirror-steps.ts'
import { ANY_COMPARISON, type ComparedSource, type PartitionVerifier } from './partition-verifier.ts'
import { batchAt, checkRecords, invalidBatchError, readLastBatch } from './source-batches.ts'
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

/** A leader's knowledge of the source. Outlives a change of the link or the topic's config. */
class SourceProgress {
  startOffset: number | null = null
  endOffset: number | null = null
  /** The monotonic time of the latest response, or of its request if the mirror has reached `endOffset`. */
  contactMs = Number.NEGATIVE_INFINITY
  /** The source's leader epoch in the latest route. */
  leaderEpoch: number | null = null
  skippedCount = 0
  readonly lag = new LagTracker()
  readonly outcomes = new TransactionOutcomes()
}

/** The services that a partition gets from the link that copies it. */
export interface MirrorLink extends ComparedSource {
  onSkipped(count: number): void
}

/**
 * Copies one partition while this broker leads it, and while its config and link stay the same. `MirrorPhase` has the
 * states, and `mirror-steps.ts` decides what each batch of the source means. This class does the I/O.
 *
 * `SourceLink` calls `setRoute`. The `FetchLoop` of that route calls `begin`, and then `receive` for each response, one
 * at a time. No other loop may fetch the partition meanwhile. `close` and a failed comparison can end the work during any `await`, so `checkWritable` precedes each write.
 */
export class MirrorPartition {
  readonly partition: Partition
  /** Null for a log that was left unsealed when its topic became writable. */
  readonly mirror: MirrorSource | null
  readonly link: Link | null
  readonly progress: SourceProgress
  readonly #dependencies: MirrorDependencies
  readonly #erasures: MirrorErasures
  readonly #verifier: PartitionVerifier
  readonly #closed = new AbortController()
  #phase: MirrorPhase = { name: 'starting' }
  /** The outcome of the latest attempt to fetch. It is only reported, and no decision depends on it. */
  #health: Pick<MirrorPartitionStatus, 'state' | 'error'> = { state: 'starting', error: null }
  #retryCount = 0
  /** The log end offset before the latest response, which must be committed before the next fetch. */
  #previousEndOffset = 0
  #isMovingStart = false
  /** The version of the ACLs under which the link's owner could last write. */
  #allowedVersion = -1

  constructor(
    verifier: PartitionVerifier,
    dependencies: MirrorDependencies,
    erasures: MirrorErasures,
    progress = new SourceProgress(),
  ) {
    this.partition = verifier.partition
    this.mirror = this.partition.config.mirror
    this.link = this.mirror && linkOf(dependencies.metadata.image, this.mirror.link)
    this.progress = progress
    this.#dependencies = dependencies
    this.#erasures = erasures
    this.#verifier = verifier
  }

  get phase(): MirrorPhase {
    return this.#phase
  }

  /** Whether the source is no longer contacted for this partition. */
  get isFinished(): boolean {
    return this.#phase.name === 'stopped' || this.#phase.name === 'closed'
  }

  get route(): SourceRoute | null {
    return this.#phase.name === 'routed' ? this.#phase.route : (this.#cursor?.route ?? null)
  }

  /** The next offset to fetch, or null before `begin`. */
  get fetchOffset(): number | null {
    return this.#cursor?.offset ?? null
  }

  get #cursor(): Cursor | null {
    return 'cursor' in this.#phase ? this.#phase.cursor : null
  }

  /** Whether the next request must wait for local replication. */
  get isBackedUp(): boolean {
    const { replica, log } = this.partition
    return replica.highWatermark < (this.#cursor === null ? log.endOffset : this.#previousEndOffset)
  }

  /** Work that was waiting when the partition finished must not revive it. */
  #enter(phase: MirrorPhase): void {
    if (this.isFinished && phase.name !== 'closed') return
    assertTransition(this.#phase, phase)
    this.#phase = phase
  }

  close(): void {
    this.#enter({ name: 'closed' })
    this.#closed.abort()
  }

  /**
   * Confirms that the config is current, because an old one could append to a topic that was promoted. Then seals
   * the log if that is due. Afterwards, a partition that should be fetched is `unrouted`.
   */
  async start(): Promise<void> {
    const { metadata, environment } = this.#dependencies
    while (!(await metadata.barrier.pass()) && !this.isFinished) {
      this.#health = { state: 'unavailable', error: 'the controller of this cluster is unreachable' }
      await sleep(environment, RETRY_MS_MAX / 10, this.#closed.signal)
    }
    this.#health = { state: 'starting', error: null }
    if (this.mirror?.phase === 'mirroring') {
      if (this.link === null) return this.fail(new Error(`link ${this.mirror.link} does not exist`))
      return this.#enter(this.link.isPaused ? { name: 'paused' } : { name: 'unrouted', retryAtMs: 0 })
    }
    this.#enter({ name: 'sealing' })
    for (let attempt = 1; !(await seal(this.partition, environment, () => !this.isFinished)); attempt++) {
      if (this.isFinished) return
      this.#health = { state: 'starting', error: this.partition.linkRejection()?.message ?? null }
      await this.#waitForMark(attempt)
    }
    this.#enter({ name: 'sealed' })
  }

  setRoute(route: SourceRoute): void {
    // Another replica of the source can have other records than the one that was compared.
    if (route.leaderEpoch !== (this.progress.leaderEpoch ?? route.leaderEpoch)) this.#verifier.reset()
    this.progress.leaderEpoch = route.leaderEpoch
    this.#enter({ name: 'routed', route })
  }

  /** Call this for a new connection. The source may have restarted and lost records. */
  onReconnect(): void {
    if (this.#cursor !== null) this.#enter({ name: 'routed', route: this.#cursor.route })
  }

  /** Records a failure. Unless it is a `MirrorStopped`, the partition is retried with backoff. */
  fail(error: unknown): void {
    rethrowAssertion(error)
    if (this.isFinished) return
    const { environment, logger } = this.#dependencies
    if (error instanceof MirrorStopped) {
      const { topic, index: partition } = this.partition
      this.#enter({ name: 'stopped', reason: error })
      const { state, error: reason } = this.#report()
      logger.error('stopped mirroring a partition', { topic, partition, state, reason })
      // The source can compact away the evidence of a divergence before the next attempt.
      if (error.state === 'diverged') void this.#storeAfterStop({ diverged: true })
      return
    }
    const delayMs = backoffMs(this.#retryCount++, RETRY_MS_MIN, RETRY_MS_MAX)
    this.#enter({ name: 'unrouted', retryAtMs: environment.monotonicMs() + delayMs })
    // This is routine while retention moves the source's start. `begin` finds out what it means.
    const isRoutine = isKafkaError(error, 'OFFSET_OUT_OF_RANGE') && this.#retryCount <= RANGE_RETRIES_MAX
    const message = sourceErrorMessage(error).slice(0, ERROR_LENGTH_MAX)
    this.#health = isRoutine ? { state: 'starting', error: null } : { state: 'unavailable', error: message }
  }

  /** Stops the partition because a comparison has found a difference. The flag makes the next leader find it too. */
  onDifference({ reason, gaps }: Difference): void {
    if (this.mirror?.phase !== 'mirroring') return
    this.fail(new MirrorStopped('overtaken', reason, gaps ?? 'copy'))
    void this.#storeAfterStop({ unverified: true })
  }

  async #storeAfterStop(flags: MirrorFlags): Promise<void> {
    const { partition } = this
    for (let attempt = 1; this.#phase.name === 'stopped' && partition.isMirroring; attempt++) {
      if (trySetFlags(partition, flags)) return
      await this.#waitForMark(attempt)
    }
  }

  #waitForMark(attempt: number) {
    const delayMs = Math.min(attempt * MARK_POLL_MS, RETRY_MS_MAX / 10)
    return sleep(this.#dependencies.environment, delayMs, this.#closed.signal)
  }

  status(): MirrorPartitionStatus {
    const { partition, progress } = this
    const phase = this.#phase
    const nowMs = this.#dependencies.environment.monotonicMs()
    this.#advanceLag()
    const { completeAtMs } = progress.lag
    const { state, error } = this.#report()
    const remedy = phase.name === 'stopped' ? phase.reason.remedy : this.#startGap()
    const isInContact = state === 'mirroring' && nowMs - progress.contactMs <= CONTACT_MS_MAX
    return {
      topic: partition.topic,
      partition: partition.index,
      state,
      error,
      leaderEpoch: partition.replica.leaderEpoch,
      endOffset: partition.replica.highWatermark,
      sourceEndOffset: isInContact ? progress.endOffset : null,
      lagMs: completeAtMs === null ? null : Math.ceil(nowMs - completeAtMs),
      isMatched: state !== 'diverged' && (isFollowingSource(partition) || partition.log.endOffset === 0),
      doubt: this.#doubt(),
      gaps: typeof remedy === 'string' ? null : remedy,
      skippedCount: progress.skippedCount,
    }
  }

  #report(): Pick<MirrorPartitionStatus, 'state' | 'error'> {
    const phase = this.#phase
    if (phase.name === 'paused' || phase.name === 'sealed') return { state: phase.name, error: null }
    if (phase.name !== 'stopped') return this.#health
    const { state, message, remedy } = phase.reason
    return { state, error: message.slice(0, ERROR_LENGTH_MAX) + this.#advice(remedy) }
  }

  get #isVerified(): boolean {
    return isFollowingSource(this.partition) && !hasFlag(this.partition, 'unverified')
  }

  /** A tombstone that the mirror may have missed is a lost write too, so the lag grows until the comparison has ended. */
  #advanceLag(): void {
    if (!this.isFinished && this.#isVerified)
      this.progress.lag.advance(this.partition.replica.lastStableOffset)
  }

  #doubt(): string | null {
    const { startOffset } = this.partition
    const sourceStart = this.progress.startOffset
    const gap = this.#startGap()
    if (gap !== null)
      return `it has deleted offsets ${sourceStart} to ${startOffset - 1}, which the source still has${this.#advice(gap)}`
    const { state, message } = this.#verifier.status()
    if (!this.#isVerified)
      return `it has not been compared with the source yet${state === 'failed' ? ` (${message})` : ''}`
    return (sourceStart ?? 0) > startOffset ? 'it still has records that the source has deleted' : null
  }

  /** Returns what only this cluster has deleted, as before a failback, unless an operator has accepted it. */
  #startGap(): readonly OffsetRange[] | null {
    const { partition } = this
    const start = this.progress.startOffset ?? Number.POSITIVE_INFINITY
    const end = partition.startOffset
    return start >= end || coversRange(acceptedRangesOf(this.link, partition), start, end)
      ? null
      : [[start, end]]
  }

  #advice(remedy: MirrorStopped['remedy']): string {
    const { topic, index } = this.partition
    if (remedy === 'delete')
      return '; to mirror the topic again, export any records that you need and delete it'
    const command = `millrace link repair ${this.mirror?.link} --topics ${topic} --partitions ${index}`
    return `; run '${command} --copy-again'${remedy === 'copy' ? '' : ', or --accept-gap instead'}`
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
    const denial = owners.check(this.link?.owner, [
      { operation: 'write', type: 'topic', name: this.partition.topic },
    ])
    if (denial !== null) throw new Error(denial)
    this.#allowedVersion = owners.version
  }

  /** Leaves the phase `routed`, given the source's log start offset and high watermark. */
  async begin(sourceStart: number, sourceEnd: number): Promise<void> {
    const { partition, progress } = this
    const { log, producers } = partition
    const route = this.route!
    if (!isAscending(0, sourceStart, sourceEnd))
      throw new Error(`the source reported the invalid offsets ${sourceStart} to ${sourceEnd}`)
    progress.startOffset = sourceStart
    const last = await readLastBatch(partition, log.endOffset)
    const mirror = mirrorLogOf(partition)
    const isAttached = mirror.attachment !== 'detached'
    const unknown =
      isAttached && !progress.outcomes.isComplete(producers) ? producers.oldestOpenTransaction() : null
    const rereadOffset = unknown?.transactionFirstOffset ?? log.endOffset
    const { offset, toMatch } = planResume(mirror, [sourceStart, sourceEnd], last, rereadOffset)
    // Records that the mirror had before can be copied again only while it is catching up.
    if (!isAttached || mirror.isCatchingUp) this.#erasures.requireValid()
    progress.outcomes.restart()
    const cursor = { route, offset, hadRecords: last !== null }
    this.#enter(toMatch ? { name: 'matching', cursor, lastBatch: toMatch } : { name: 'copying', cursor })
  }

  /**
   * Matches or appends the batches of a fetch response, up to the first invalid one. The buffer is retained until
   * the log is written.
   * @param sentAtMs The monotonic time at which the request was sent.
   * @param turns Lets only one partition of a response continue per event loop iteration.
   */
  async receive(
    { bytes, aborted, highWatermark, lastStableOffset, logStartOffset }: FetchOutcome,
    sentAtMs: number,
    turns: SerialQueue,
    link: MirrorLink,
  ): Promise<void> {
    const { environment } = this.#dependencies
    const { progress, partition } = this
    const { log } = partition
    const cursor = this.#cursor!
    if (!isAscending(0, lastStableOffset, highWatermark) || logStartOffset > cursor.offset)
      throw new Error(`the source reported the invalid offsets ${logStartOffset} to ${highWatermark}`)
    // Millrace reports -1 until a new leader knows its start.
    if (logStartOffset >= 0) progress.startOffset = logStartOffset
    progress.endOffset = highWatermark
    progress.contactMs = environment.monotonicMs()
    this.#previousEndOffset = log.endOffset
    const timeSlice = new TimeSlice(environment)
    const filter = new AbortedTransactionFilter(aborted)
    let batch = batchAt(bytes, 0, cursor.offset)
    if (cursor.offset > log.endOffset) {
      // The source's start can lie inside its first batch, which the mirror then needs as a whole.
      if (batch === null && cursor.offset < lastStableOffset) return
      const start = Math.min(cursor.offset, batch === null ? cursor.offset : batchBaseOffset(batch, 0))
      if (start > log.endOffset) await this.#skipTo(start, cursor, link)
    }
    for (let position = 0; batch !== null; batch = batchAt(bytes, position, cursor.offset)) {
      const baseOffset = batchBaseOffset(batch, 0)
      const nextOffset = batchNextOffset(batch, 0)
      const { offset } = cursor
      if (nextOffset <= offset || nextOffset > highWatermark || (baseOffset < offset && position > 0))
        throw invalidBatchError(offset, `its offsets ${baseOffset} to ${nextOffset - 1} are out of order`)
      const pending = this.#receiveBatch(batch, filter.accepts(batch, 0))
      if (pending !== undefined) await pending
      cursor.offset = nextOffset
      position += batch.length
      if (timeSlice.isExpired) await turns.run(() => timeSlice.next())
    }
    // A delayed response still proves a lag, but not the absence of one.
    if (cursor.offset >= highWatermark) progress.contactMs = sentAtMs
    if (this.#phase.name !== 'copying') return
    await this.#attach({})
    this.#advanceLag()
    const asOfMs = Math.min(sentAtMs, cursor.route.confirmedMs)
    if (Number.isFinite(asOfMs)) progress.lag.add(asOfMs, highWatermark)
    if (log.endOffset >= lastStableOffset) await this.#onCaughtUp(log.endOffset === highWatermark, link)
    if (logStartOffset > partition.startOffset) void this.#followStart(logStartOffset)
    this.#retryCount = 0
    this.#health = { state: 'mirroring', error: null }
  }

  /**
   * Returns a promise only if the batch needs a mark, a worker thread or an erasure.
   * @param isVisible Whether a `read_committed` consumer of the source gets the records.
   */
  #receiveBatch(batch: Buffer, isVisible: boolean): Promise<void> | void {
    const { partition } = this
    const mirror = mirrorLogOf(partition)
    const phase = this.#phase
    const match = phase.name === 'matching' ? matchLastBatch(mirror, phase.lastBatch, batch) : null
    const isSuspect = match === null ? revealsGap(mirror, batch) : match === 'unproven'
    if (phase.name === 'matching' && match !== 'earlier')
      this.#enter({ name: 'copying', cursor: phase.cursor })
    if (batchNextOffset(batch, 0) <= mirror.endOffset) {
      this.progress.outcomes.reread(batch, isVisible, partition.producers)
      return isSuspect ? this.#markUnverified() : undefined
    }
    const { environment, batchThreads } = this.#dependencies
    const checking = checkRecords(batch, partition.config, batchThreads)
    const erased = this.#erasures.recordsOf(partition)
    const isPlain =
      !isSuspect && checking === undefined && batchBaseOffset(batch, 0) >= (erased?.endOffset ?? 0)
    if (isPlain && this.#isAttached) return this.#append(batch, isVisible)
    return (async () => {
      await checking
      const retained = erased && (await eraseBatches(batch, erased, environment))
      // The mark precedes the batch in the log, so no successor has the gap without the flag.
      await (isSuspect ? this.#markUnverified() : this.#attach({}))
      this.#append(retained ?? batch, isVisible)
    })()
  }

  async #markUnverified(): Promise<void> {
    await this.#attach({ unverified: true })
    // A comparison that has started before this point has not seen the gap.
    this.#verifier.reset()
  }

  get #isAttached(): boolean {
    return isFollowingSource(this.partition) && isMirrorMarkCommitted(this.partition)
  }

  /** Attaches the log unless it follows the source already, and sets these flags. Resolves when that mark is committed. */
  async #attach(flags: MirrorFlags): Promise<void> {
    const { partition } = this
    const { log, producers } = partition
    assert(this.mirror?.phase === 'mirroring', 'a log that is being sealed must not be attached again')
    const attaching = !isFollowingSource(partition) && {
      diverged: false,
      // Only the last batch of an existing log was matched.
      unverified: partition.startOffset < log.endOffset,
      catchingUp: !partition.isMirroring && this.progress.endOffset! > log.endOffset,
    }
    if (attaching) this.#verifier.reset()
    for (let polls = 0; ; polls++) {
      this.checkWritable()
      if (polls === MARK_POLLS_MAX) throw new Error('local replication failed')
      if (!partition.isMirroring && producers.openTransactionCount > 0)
        throw new Error('a transaction of this cluster is still open in the topic')
      if (trySetFlags(partition, { ...attaching, ...flags }) && isMirrorMarkCommitted(partition)) return
      await sleep(this.#dependencies.environment, MARK_POLL_MS)
    }
  }

  /** Follows a source that has deleted all the mirror's records, and more. @throws MirrorStopped if the gap needs an operator */
  async #skipTo(offset: number, { hadRecords }: Cursor, link: MirrorLink): Promise<void> {
    const { partition, progress } = this
    const { environment, logger } = this.#dependencies
    const { log, topic, index } = partition
    const from = log.endOffset
    const skip = planSkip(mirrorLogOf(partition), offset, {
      hadRecords,
      isRepartition: isRepartitionTopic(topic, partition.config),
      accepted: acceptedRangesOf(this.link, partition),
    })
    if (offset > START_OFFSET_MAX)
      throw new Error(`the source starts at offset ${offset}, but the limit is ${START_OFFSET_MAX}`)
    // The source's retention continues, and can overtake the mirror again before it has caught up.
    if (skip === 'counted') await this.#attach({ catchingUp: true })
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
    if (skip === 'harmless') return
    const count = offset - from
    progress.skippedCount += count
    link.onSkipped(count)
    logger.info('skipped records that expired at the source', { topic, partition: index, from, count })
  }

  #append(batch: Buffer, isVisible: boolean): void {
    const { log, producers } = this.partition
    const baseOffset = batchBaseOffset(batch, 0)
    const nextOffset = batchNextOffset(batch, 0)
    this.checkWritable()
    assert(this.#phase.name === 'copying', 'the last batch must be matched before another is appended')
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
  }

  /** Runs when the mirror has all decided records. @param isAtEnd Whether the source has no undecided ones either. */
  async #onCaughtUp(isAtEnd: boolean, link: MirrorLink): Promise<void> {
    const { partition } = this
    const open = isAtEnd ? partition.producers.oldestOpenTransaction() : null
    if (open !== null)
      throw new MirrorStopped(
        'overtaken',
        `the source no longer has the marker of the transaction at offset ${open.transactionFirstOffset}`,
      )
    if (hasFlag(partition, 'catchingUp')) await this.#attach({ catchingUp: false })
    if (!hasFlag(partition, 'unverified')) return
    // Every gap resets the verifier, so a result that it has is newer than the last gap.
    if (this.#verifier.status().state === 'equal') await this.#attach({ unverified: false })
    else void this.#verifier.compare(link, ANY_COMPARISON)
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
      if (!this.isFinished && !partition.isFullyFenced()) await partition.deleteBefore(offset)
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
