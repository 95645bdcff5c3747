import { type ByteSource, EMPTY_SOURCE, releaseSource } from '../../base/byte-source.ts'
import { appendTimeMs, type Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { withTimeout } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { LockTokenLookup } from '../../model/broker/fencing-token.ts'
import { WRITE_FENCED_MESSAGE } from '../../model/broker/write-fence.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  batchBaseOffset,
  batchBaseTimestamp,
  batchIsControl,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  stampBatch,
  stampCreateTime,
  stampLogAppendTime,
} from '../../protocol/record-batch.ts'
import { MIRRORING_MIN } from '../../raft/model/term-marks.ts'
import { isCorruptOrUnreadable, StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogReadResult, TimestampLookupResult } from '../../storage/log/log.ts'
import { isGapFillerBatch } from '../../storage/log/log-reader.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import type { TransactionMarker } from '../coordinator/transactions/transaction-marker-sender.ts'
import { mirrorReadOnlyMessage } from '../options/mirror-configs.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { ArchiveTier } from './archive-tier.ts'
import {
  type BatchRejection,
  batchSizeRejection,
  createRejection,
  decompressionLimitsOf,
  recordsRejection,
  type ValidatedBatch,
  validateRecordsInline,
} from './batch-validation.ts'
import { FencingTokenValidator } from './fencing-token-validator.ts'
import type { LogStartScope } from './leader-log-start.ts'
import type { PartitionRead } from './partition-read.ts'
import { RecentRejections } from './recent-produce-rejections.ts'
import { type Acknowledgement, type Isolation, NO_EPOCH, Replica, type ReplicaOptions } from './replica.ts'
import { STORAGE_ERROR_MESSAGES } from './storage-error-messages.ts'
import { followsLostBatches, isDoubtfulRetry, isUnknownProducer } from './surviving-producers.ts'
import { fillTailGap } from './tail-gap.ts'
import { logConfigOf } from './topic-to-log-config.ts'
import {
  isAdmitted,
  type TransactionAdmission,
  TransactionAdmissions,
} from './transaction-verification-guards.ts'

/**
 * Returns the result of a failed read. The watermarks are -1, so that clients do not mistake them for updates
 * (E7).
 */
export function failedRead(errorCode: number = ERROR_CODES.OFFSET_OUT_OF_RANGE): PartitionRead {
  return {
    errorCode,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    source: EMPTY_SOURCE,
    endOffset: -1,
    abortedTransactions: null,
  }
}

/** The result of an append. The batch may be acknowledged only when the log has reached `endOffset`. */
type AppendResult =
  | {
      readonly errorCode: 0
      readonly baseOffset: number
      readonly endOffset: number
      /** The timestamp that the broker assigned, or -1 if the topic uses CreateTime. */
      readonly logAppendTimeMs: number
    }
  | BatchRejection

/** The minimum interval between log messages about failed reads of one partition. */
const ERROR_LOG_INTERVAL_MS = 10_000
/** How long the broker's own readers wait for the archive by default. The download continues afterwards. */
const ARCHIVE_WAIT_MS = 5_000
const NO_TRANSACTIONS: readonly AbortedTransaction[] = []

const PRODUCER_ERRORS = {
  'not-admitted': [ERROR_CODES.INVALID_TXN_STATE, 'cannot write: the producer has no open transaction'],
  'out-of-order': [
    ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER,
    "the producer's sequence number is out of order",
  ],
  fenced: [ERROR_CODES.INVALID_PRODUCER_EPOCH, 'the producer was fenced by a newer producer epoch'],
  'in-transaction': [
    ERROR_CODES.INVALID_TXN_STATE,
    'the batch is not valid while this producer has an open transaction',
  ],
} as const

/** The rejection for producers while the remaining disk space is reserved for the broker's own writes. */
const LOW_DISK_SPACE = createRejection(
  ERROR_CODES.KAFKA_STORAGE_ERROR,
  'the broker is critically low on disk space',
)

/** Clients report this error. After OUT_OF_ORDER_SEQUENCE_NUMBER, they would write the batch again unnoticed. */
const DOUBTFUL_RETRY = createRejection(
  ERROR_CODES.INVALID_PRODUCER_ID_MAPPING,
  'another batch has the same producer id and sequence numbers, probably from another cluster; create a new producer',
)

const WRITE_FENCED = createRejection(ERROR_CODES.POLICY_VIOLATION, WRITE_FENCED_MESSAGE)

const OVERTAKING = createRejection(
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  'an earlier batch for this partition may have been rejected: retry',
)

/** The rejection by a leader whose log is a mirror although its metadata shows an ordinary topic. */
const NOT_SEALED = createRejection(
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  'the link of this partition is being added or removed: retry',
)

interface PartitionOptions
  extends Omit<ReplicaOptions, 'onElected' | 'onReadError' | 'onFollowerDiverged' | 'onDamageTruncated'> {
  topic: string
  topicId: Uuid
  index: number
  config: TopicConfig
  logger: Logger
  /** Called with the path of a log file that is missing or unreadable. */
  onDamage: (path: string) => void
  /** Looks up the valid fencing tokens of a lock, for topics with `fence.enable`. */
  tokensOf: LockTokenLookup
  /** Returns whether the cluster is fenced. Default: never. */
  isWriteFenced?: () => boolean
  /** Whether the fence also stops links. Default: `isWriteFenced`. */
  isFullyFenced?: () => boolean
  /** Returns whether retention waits for the operator's release. Default: never. */
  isRetentionHeld?: () => boolean
  /** Returns null if the broker has no archive, or the topic is internal. */
  createArchiveTier?: (partition: Partition) => ArchiveTier | null
}

/**
 * The produce and fetch path of one partition: validates batches, assigns offsets and serves committed
 * records. `Replica` tracks the leadership and the high watermark. All state changes are synchronous.
 */
export class Partition {
  readonly topic: string
  readonly topicId: Uuid
  readonly index: number
  readonly log: Log
  readonly producers: ProducerStateManager
  readonly replica: Replica
  readonly traffic = new PartitionTraffic()
  /** The permissions of producers to start a transaction in this partition (KIP-890 verification guards). */
  readonly admissions = new TransactionAdmissions()
  /** The retriable errors recently returned to idempotent producers. */
  readonly recentRejections: RecentRejections
  /** Returns whether the cluster is fenced. `append` then rejects new batches, but `appendInternal` does not. */
  readonly isWriteFenced: () => boolean
  readonly isFullyFenced: () => boolean
  /** Returns whether retention waits for the operator's release. No record then expires, by age or by size. */
  readonly isRetentionHeld: () => boolean
  /** The topic's config. A change takes effect with the next append. */
  config: TopicConfig
  /** The offset below which this leader assigns none, because an erasure request would remove the new records. */
  nextOffsetMin = 0
  /** Called with each batch that this leader appends. The buffer is borrowed. */
  onAppend: ((batch: Buffer) => void) | null = null
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #onDamage: (path: string) => void
  #nextReadErrorLogMs = Number.NEGATIVE_INFINITY
  readonly #tokensOf: LockTokenLookup
  /**
   * Checks the distributed lock fencing tokens of produced records. Null until the first batch arrives while
   * `fence.enable` is set.
   */
  #tokenValidator: FencingTokenValidator | null = null
  #isDraining = false
  readonly #createArchiveTier: PartitionOptions['createArchiveTier']
  #archive: ArchiveTier | null = null

  constructor(options: PartitionOptions) {
    this.topic = options.topic
    this.topicId = options.topicId
    this.index = options.index
    this.log = options.log
    this.producers = options.producers
    this.replica = new Replica({
      ...options,
      rebuild: () => {
        options.logger.warn(
          this.log.damage === null
            ? 'the leader has purged tombstones or transaction markers that this replica lacks; replicating the log again'
            : 'found corrupt or missing records during a log truncation; replicating them again from the leader',
          { topic: this.topic, partition: this.index, endOffset: this.log.endOffset },
        )
        return options.rebuild()
      },
      onDamageTruncated: () =>
        options.logger.warn('truncated a corrupt log; this replica cannot lead until it has caught up', {
          topic: this.topic,
          partition: this.index,
          intactToOffset: this.log.endOffset,
          missingToOffset: this.log.replica.claim?.offset,
        }),
      allowedLocalStart: (offset) => this.#allowedLocalStart(offset),
      onReadError: (error) => this.reportReadError(error),
      onFollowerDiverged: (replica, endOffset) =>
        options.logger.error(
          "a follower's committed records differ from the leader's; stopped replicating to that follower",
          { topic: this.topic, partition: this.index, replica, endOffset },
        ),
      onElected: () => {
        this.admissions.revokeAll()
        if (!this.replica.isSoleVoter) this.recentRejections.onElected()
      },
    })
    this.config = options.config
    this.#environment = options.environment
    this.#logger = options.logger
    this.#tokensOf = options.tokensOf
    this.isWriteFenced = options.isWriteFenced ?? (() => false)
    this.isFullyFenced = options.isFullyFenced ?? this.isWriteFenced
    this.isRetentionHeld = options.isRetentionHeld ?? (() => false)
    this.recentRejections = new RecentRejections(options.environment)
    this.#onDamage = options.onDamage
    this.#createArchiveTier = options.createArchiveTier
  }

  /** The records below the local log. Null if the broker has no archive, or the topic is internal. */
  get archive(): ArchiveTier | null {
    this.#archive ??= this.#createArchiveTier?.(this) ?? null
    return this.#archive
  }

  /**
   * The first offset that can be read, from the archive or the local log. It is 0 while that is unknown, so that no
   * reader skips records.
   */
  get startOffset(): number {
    return this.#knownStartOffset ?? 0
  }

  get #knownStartOffset(): number | null {
    const { archive } = this
    return archive !== null
      ? archive.startOffset
      : this.config.archiveEpoch === null
        ? this.log.startOffset
        : null
  }

  /** The start offset to report to clients, or -1 if it is unknown. See `LeaderLogStart.reportedOffset`. */
  get reportedStartOffset(): number {
    return Math.min(this.replica.reportedStartOffset, this.#knownStartOffset ?? -1)
  }

  #allowedLocalStart(offset: number): number {
    // A broker without an archive creates its tier soon after it learns that a topic is tiered.
    return this.archive?.allowedLocalStart(offset) ?? (this.config.archiveEpoch === null ? offset : 0)
  }

  /** Like `Replica.whenStartReplicated`, for `startOffset`. A replica that keeps archived records does not delay it. */
  whenStartReplicated(scope: LogStartScope, timeoutMs: number): Promise<number> {
    return this.replica.whenStartReplicated(scope, timeoutMs, this.#knownStartOffset ?? undefined)
  }

  /** Returns whether `offset` is at or above the start of the local log. */
  isLocal(offset: number): boolean {
    return offset >= this.log.startOffset
  }

  /** Whether disk space is low, and the deletion of expired records can free some. Archived records use none. */
  get isRetentionUrgent(): boolean {
    return this.log.isLowOnSpace && (this.config.archiveEpoch === null || this.config.isArchiveReadOnly)
  }

  /** Like `Log.offsetForTimestamp`, over both tiers. @throws StorageError */
  offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<TimestampLookupResult | null> {
    return (this.archive ?? this.log).offsetForTimestamp(timestampMs, limitOffset)
  }

  /** Like `Log.maxTimestampOffset`, over both tiers. @throws StorageError */
  maxTimestampOffset(limitOffset: number): Promise<TimestampLookupResult | null> {
    return (this.archive ?? this.log).maxTimestampOffset(limitOffset)
  }

  /** Returns the value that retention would give `startOffset` now. `factor` multiplies the time and size limits. */
  startOffsetAfterRetention(nowMs: number, factor = 1): number {
    if (this.isRetentionHeld()) return this.startOffset
    return (this.archive ?? this.log).startOffsetAfterRetention(nowMs, factor)
  }

  /** Like `startOffsetAfterRetention`, but without the size limit. Only for internal topics, which have no archive. */
  startOffsetAfterTimeLimit(nowMs: number, factor: number): number {
    if (this.isRetentionHeld()) return this.startOffset
    return this.log.startOffsetAfterRetention(nowMs, factor, Number.POSITIVE_INFINITY)
  }

  /**
   * Deletes the expired records below `firstNeededOffset`, and the local segments that a tiered topic no longer
   * needs. Resolves to the number of deleted segments.
   */
  applyRetention(nowMs: number, firstNeededOffset: number): Promise<number> {
    if (this.#knownStartOffset === null) return Promise.resolve(0)
    const limit = this.isRetentionHeld() ? Math.min(firstNeededOffset, this.startOffset) : firstNeededOffset
    return (this.archive ?? this.log).applyRetention(nowMs, limit)
  }

  /**
   * Advances `startOffset` to `offset`, which must not exceed the high watermark. Resolves when that is durable on
   * this broker.
   */
  deleteBefore(offset: number): Promise<void> {
    const { archive, config, replica } = this
    if (archive === null && config.archiveEpoch !== null)
      return Promise.reject(new Error('the archive is not open'))
    return (archive ?? replica).deleteBefore(offset)
  }

  /**
   * Assigns offsets to a produced batch and appends it. Synchronous, so offsets follow the order of the
   * calls.
   * @param batch Must have passed `validateProducedBatch` and its CRC check. The buffer is modified in place
   * and retained until written, so the caller must never change it again.
   * @param validated An earlier validation result. If null, or if the topic's config has changed since, the
   * size and records are validated here.
   * @param admission Required if the batch starts a transaction in this partition.
   */
  append(
    batch: Buffer,
    acknowledgement: Acknowledgement,
    validated: ValidatedBatch | null = null,
    admission: TransactionAdmission | null = null,
  ): AppendResult {
    const config = this.config
    const isValidated = validated !== null && validated.config === config
    const rejection =
      this.appendRejection(acknowledgement) ??
      (this.log.isLowOnSpace ? LOW_DISK_SPACE : isValidated ? null : batchSizeRejection(batch, config))
    if (rejection !== null) return rejection
    if (this.isWriteFenced()) {
      // An error for the retry of a stored batch would make the application send it to the next cluster again.
      const retried = batchProducerId(batch, 0) < 0 ? null : this.#checkProducer(batch, admission)
      return retried !== null && 'endOffset' in retried ? retried : WRITE_FENCED
    }
    const nowMs = appendTimeMs(this.#environment, batchBaseTimestamp(batch, 0))
    const validation = isValidated
      ? validated.validation
      : validateRecordsInline(batch, config, nowMs, decompressionLimitsOf(config))
    const recordRejection = recordsRejection(validation, config)
    if (recordRejection !== null) return recordRejection
    const usesLogAppendTime = config.messageTimestampType === 'LogAppendTime'
    if (batchProducerId(batch, 0) >= 0) {
      const producerResult = this.#checkProducer(batch, admission)
      if (producerResult !== null) return producerResult
    }
    if (config.checksFencingTokens) {
      this.#tokenValidator ??= new FencingTokenValidator(this.#tokensOf, this.#environment)
      const tokenRejection = this.#tokenValidator.validate(batch, config, this.replica.leaderEpoch)
      if (tokenRejection !== null) return tokenRejection
    }
    if (usesLogAppendTime) stampLogAppendTime(batch, 0, nowMs)
    else stampCreateTime(batch, 0, validation.maxTimestamp)
    const baseOffset = this.#stampAndAppend(batch)
    this.traffic.recordProduce(batch)
    return {
      errorCode: 0,
      baseOffset,
      endOffset: this.log.endOffset,
      logAppendTimeMs: usesLogAppendTime ? nowMs : -1,
    }
  }

  /** Applies the topic's config to this partition and its log, from the next append on. */
  configure(config: TopicConfig): void {
    this.config = config
    this.log.config = logConfigOf(config)
  }

  /**
   * Appends a batch that the broker created itself, such as state machine events. Ordering and buffer
   * ownership are as for `append`.
   */
  appendInternal(batch: Buffer): AppendResult {
    const rejection = this.appendRejection('written')
    if (rejection !== null) return rejection
    const baseOffset = this.#stampAndAppend(batch)
    return { errorCode: 0, baseOffset, endOffset: this.log.endOffset, logAppendTimeMs: -1 }
  }

  /** Fills the log of a writable leader with empty batches up to `nextOffsetMin`. */
  skipErasedOffsets(): void {
    const isDue = this.log.endOffset < this.nextOffsetMin && !this.isWriteFenced()
    if (isDue && this.appendRejection('written') === null) this.log.fillGapTo(this.nextOffsetMin)
  }

  /**
   * Appends a transaction marker, even if the producer has written nothing to this partition (E12). Fails
   * with INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED if an epoch is stale.
   */
  appendMarker(marker: TransactionMarker): AppendResult {
    if (this.config.mirror !== null) return this.#appendMarkerToMirror(marker)
    const errorCode = this.checkMarker(marker)
    if (errorCode !== 0)
      return createRejection(errorCode, 'the transaction marker has a stale producer or coordinator epoch')
    return this.appendInternal(encodeMarkerBatch(marker, this.#environment.wallMs()))
  }

  /**
   * Ends a transaction that was open when the topic became a mirror. Any other marker of a local coordinator is
   * acknowledged but not written, because it would take an offset of the source.
   */
  #appendMarkerToMirror(marker: TransactionMarker): AppendResult {
    const rejection = this.#writeRejection('written')
    if (rejection !== null) return rejection
    const baseOffset = this.log.endOffset
    if (
      !this.isMirroring &&
      this.producers.hasOpenTransaction(marker.producerId) &&
      this.checkMarker(marker) === 0
    )
      this.#stampAndAppend(encodeMarkerBatch(marker, this.#environment.wallMs()))
    return { errorCode: 0, baseOffset, endOffset: this.log.endOffset, logAppendTimeMs: -1 }
  }

  /** Whether a link has attached this log and has not sealed it yet. Only `appendMirrored` can then write. */
  get isMirroring(): boolean {
    return this.log.marks.mirroredEnd >= MIRRORING_MIN
  }

  /** Returns the reason why a link cannot write to this partition now, or null. */
  linkRejection(): BatchRejection | null {
    return this.#writeRejection('written') ?? (this.isFullyFenced() ? WRITE_FENCED : null)
  }

  /**
   * Appends a validated batch of another cluster at its own base offset, and changes only its leader epoch. The
   * caller must have checked `linkRejection`. The buffer is retained until written.
   */
  appendMirrored(batch: Buffer): void {
    stampBatch(batch, 0, batchBaseOffset(batch, 0), this.replica.leaderEpoch)
    this.replica.append(batch)
  }

  /**
   * Returns 0 if the transaction marker may be written, or an error code if the partition has seen a newer
   * producer or coordinator epoch.
   */
  checkMarker(marker: TransactionMarker): number {
    const { producerId, producerEpoch, coordinatorEpoch, transactionVersion } = marker
    const result = this.producers.checkMarker(producerId, producerEpoch, coordinatorEpoch, transactionVersion)
    if (result === 'ok') return 0
    return ERROR_CODES[result === 'fenced' ? 'INVALID_PRODUCER_EPOCH' : 'TRANSACTION_COORDINATOR_FENCED']
  }

  /**
   * Reads complete batches, starting with the one that contains `offset`, up to `maxBytes`. With
   * `atLeastOne`, the first batch is returned even if it is larger (E3). The caller must release the result's
   * `source`.
   *
   * An offset between the high watermark and the log end gives an empty result, because acks=1 producers know
   * uncommitted offsets. Beyond the log end, a leader returns OFFSET_OUT_OF_RANGE, and a follower
   * OFFSET_NOT_AVAILABLE.
   * @param limitOffset A batch boundary above `offset` at which the read ends at the latest.
   * @param client The connection or share group that reads. If given, the call does not wait for the archive, but
   * returns an empty result with `download`.
   * @param isCopy Also return leading empty batches that carry producer state. Without them, a copy of the log would
   * accept the retry of an erased batch.
   */
  read(
    offset: number,
    maxBytes: number,
    isolation: Isolation,
    atLeastOne: boolean,
    limitOffset = Number.POSITIVE_INFINITY,
    client?: object | string,
    isCopy = false,
  ): PartitionRead | Promise<PartitionRead> {
    // A new leader serves no records until it has learned the log start offset from a majority.
    const end = this.replica.consensus.role === 'elected' ? offset : this.replica.readEnd(isolation)
    if (offset < this.log.startOffset)
      return (
        this.archive?.read({ offset, maxBytes, isolation, atLeastOne, limitOffset, client }) ??
        failedRead(this.#knownStartOffset === null ? ERROR_CODES.OFFSET_NOT_AVAILABLE : undefined)
      )
    // Before the range check: OFFSET_OUT_OF_RANGE would make a consumer reset its position.
    if (offset >= this.replica.highWatermark && this.replica.isDamagedSoleReplica)
      return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    if (offset > this.log.endOffset)
      return failedRead(this.replica.isLeaderForClients ? undefined : ERROR_CODES.OFFSET_NOT_AVAILABLE)
    const isReadCommitted = isolation === 'committed'
    // During a truncation, the open and aborted transactions are unknown.
    if (isReadCommitted && this.log.replica.isTruncating) return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    if (
      isReadCommitted &&
      (this.log.replica.isStateLost || offset < this.log.batches.transactionIndex.incompleteEnd)
    )
      return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    if (offset >= end || (maxBytes <= 0 && !atLeastOne))
      return this.createRead(EMPTY_SOURCE, offset, isReadCommitted ? NO_TRANSACTIONS : null)
    const limit = Math.min(end, limitOffset, this.log.corruptRanges.readableEndOffset(offset))
    if (limit <= offset) return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    const read = this.log.read(offset, maxBytes, limit, atLeastOne, isCopy ? isGapFillerBatch : undefined)
    if (!(read instanceof Promise)) return this.#fromLogRead(read, offset, isReadCommitted)
    return read.then(
      (result) => {
        const isUsable = offset >= this.log.startOffset || ('source' in result && !isReadCommitted)
        if (isUsable) return this.#fromLogRead(result, offset, isReadCommitted)
        // The records have left the local log during the read, and their aborted transactions with them.
        if ('source' in result) releaseSource(result.source)
        return this.read(offset, maxBytes, isolation, atLeastOne, limitOffset, client, isCopy)
      },
      (error: unknown) => failedRead(this.reportReadError(error)),
    )
  }

  /**
   * Reads at least one batch, like `read` followed by `fillTailGap`. Fails with OFFSET_NOT_AVAILABLE if the archive
   * needs more than `waitMs`.
   */
  async readWithTimeout(
    offset: number,
    maxBytes: number,
    isolation: Isolation,
    waitMs = ARCHIVE_WAIT_MS,
  ): Promise<PartitionRead> {
    const environment = this.#environment
    for (const endMs = environment.monotonicMs() + waitMs; ; ) {
      const read = await this.read(offset, maxBytes, isolation, true, undefined, this.topicId)
      if (read.download === undefined) return fillTailGap(read, offset, isolation, this.log.marks)
      const remainingMs = endMs - environment.monotonicMs()
      if (remainingMs <= 0) return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
      await withTimeout(environment, remainingMs, read.download, undefined)
    }
  }

  /**
   * Logs a failed log read, requests a corruption check of the file, and returns the Kafka error code for the
   * client. Rethrows any error that is not a StorageError.
   */
  reportReadError(error: unknown): number {
    if (!(error instanceof StorageError)) throw error
    const nowMs = this.#environment.monotonicMs()
    if (nowMs >= this.#nextReadErrorLogMs) {
      this.#nextReadErrorLogMs = nowMs + ERROR_LOG_INTERVAL_MS
      const fields = { topic: this.topic, partition: this.index, error: error.message }
      this.#logger.error('failed to read a partition log', fields)
    }
    if (error.kind === 'missing' || isCorruptOrUnreadable(error)) this.#onDamage(error.path)
    return error.kind === 'corrupt' ? ERROR_CODES.CORRUPT_MESSAGE : ERROR_CODES.KAFKA_STORAGE_ERROR
  }

  /**
   * Stops accepting batches and wakes delayed fetches, for shutdown. Batches already appended are still
   * committed.
   */
  drain(): void {
    this.#isDraining = true
    this.replica.wakeReaders()
  }

  /** Whether the partition rejects appends because the broker is shutting down. */
  get isDraining(): boolean {
    return this.#isDraining
  }

  /** The effective `min.insync.replicas`. As in Kafka, it is capped at the number of replicas. */
  get minInsyncReplicas(): number {
    return Math.min(this.config.minInsyncReplicas, this.replica.consensus.voters.current.length)
  }

  /**
   * Returns the reason why the partition currently rejects all appends, or null if it accepts valid batches.
   */
  appendRejection(acknowledgement: Acknowledgement): BatchRejection | null {
    const { mirror } = this.config
    if (mirror !== null) return createRejection(ERROR_CODES.POLICY_VIOLATION, mirrorReadOnlyMessage(mirror))
    return this.#writeRejection(acknowledgement) ?? (this.isMirroring ? NOT_SEALED : null)
  }

  #writeRejection(acknowledgement: Acknowledgement): BatchRejection | null {
    const isSteppingDown = this.#isDraining || this.replica.isResigning
    const leaderError = isSteppingDown
      ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      : this.replica.checkLeader(NO_EPOCH)
    if (leaderError !== 0)
      return createRejection(leaderError, 'this broker is not the leader of the partition')
    if (acknowledgement === 'committed' && this.minInsyncReplicas > this.replica.inSync.length)
      return createRejection(
        ERROR_CODES.NOT_ENOUGH_REPLICAS,
        `the partition has ${this.replica.inSync.length} in-sync replica(s), but min.insync.replicas is ${this.minInsyncReplicas}`,
      )
    const rejection = this.log.appendRejection()
    if (rejection === null) return null
    return createRejection(ERROR_CODES.KAFKA_STORAGE_ERROR, STORAGE_ERROR_MESSAGES[rejection])
  }

  #checkProducer(batch: Buffer, admission: TransactionAdmission | null): AppendResult | null {
    const result = this.producers.check(batch, 0, admission?.startsAtZero ?? false)
    if (result.kind === 'out-of-order' && followsLostBatches(batch, this.producers, this.log.marks))
      return this.recentRejections.mayOvertake(batch) ? OVERTAKING : null
    if (
      result.kind === 'ok' &&
      this.recentRejections.overtakes(batch) &&
      isUnknownProducer(batch, this.producers)
    )
      return OVERTAKING
    if (result.kind === 'duplicate' && isDoubtfulRetry(batch, result, this.log.marks)) return DOUBTFUL_RETRY
    if (result.kind === 'duplicate')
      return {
        errorCode: 0,
        baseOffset: result.baseOffset,
        endOffset: result.lastOffset + 1,
        // Kafka returns this timestamp for duplicates even on CreateTime topics.
        logAppendTimeMs: result.timestampMs,
      }
    if (result.kind === 'ok' && isAdmitted(batch, admission, this.admissions, this.producers)) return null
    const [errorCode, message] = PRODUCER_ERRORS[result.kind === 'ok' ? 'not-admitted' : result.kind]
    return createRejection(errorCode, message)
  }

  /** Sets the batch's base offset and leader epoch, and appends the batch. Returns the base offset. */
  #stampAndAppend(batch: Buffer): number {
    if (this.log.endOffset < this.nextOffsetMin) this.skipErasedOffsets()
    const baseOffset = this.log.endOffset
    stampBatch(batch, 0, baseOffset, this.replica.leaderEpoch)
    this.replica.append(batch)
    this.onAppend?.(batch)
    if (batchIsControl(batch, 0))
      this.admissions.revoke(batchProducerId(batch, 0), batchProducerEpoch(batch, 0))
    return baseOffset
  }

  #fromLogRead(read: LogReadResult, offset: number, isReadCommitted: boolean): PartitionRead {
    // A replica that was reset during the read may not have reached this offset again.
    if ('outOfRange' in read)
      return failedRead(this.replica.isLeaderForClients ? undefined : ERROR_CODES.OFFSET_NOT_AVAILABLE)
    const { source, endOffset } = read
    if (isReadCommitted && this.log.replica.isTruncating) {
      releaseSource(source)
      return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    }
    const aborted = isReadCommitted ? this.log.abortedTransactionsBetween(offset, endOffset) : null
    return this.createRead(source, endOffset, aborted)
  }

  /** Returns a successful read result with the partition's current watermarks. */
  createRead(
    source: ByteSource,
    endOffset: number,
    aborted: PartitionRead['abortedTransactions'],
  ): PartitionRead {
    return {
      errorCode: 0,
      highWatermark: this.replica.highWatermark,
      lastStableOffset: this.replica.lastStableOffset,
      logStartOffset: this.reportedStartOffset,
      source,
      endOffset,
      abortedTransactions: aborted,
    }
  }
}

/** Encodes a transaction marker as a control batch, without its base offset and leader epoch (E12). */
export function encodeMarkerBatch(marker: TransactionMarker, timestampMs: number): Buffer {
  return encodeEndTransactionMarker({ ...marker, committed: marker.isCommit, timestamp: timestampMs })
}

/** Counts the bytes and records produced to and fetched from one partition since this broker opened it. */
class PartitionTraffic {
  producedBytes = 0
  producedRecords = 0
  fetchedBytes = 0
  fetchedRecords = 0

  /** Counts an appended batch. */
  recordProduce(batch: Buffer): void {
    this.producedBytes += batch.length
    this.producedRecords += batchRecordCount(batch, 0)
  }

  /** Counts the bytes and the offset range returned in a fetch response. */
  recordFetch(byteLength: number, fromOffset: number, endOffset: number): void {
    this.fetchedBytes += byteLength
    this.fetchedRecords += endOffset - fromOffset
  }
}
