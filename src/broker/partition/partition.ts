import { type ByteSource, EMPTY_SOURCE, releaseSource } from '../../base/byte-source.ts'
import { type Environment, latestWallMs } from '../../base/environment.ts'
import type { TokensOf } from '../../base/fence.ts'
import type { Logger } from '../../base/logger.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  batchIsControl,
  batchProducerEpoch,
  batchProducerId,
  stampBatch,
  stampCreateTime,
  stampLogAppendTime,
} from '../../protocol/record-batch.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import type { Log, LogRead } from '../../storage/log/log.ts'
import type { AbortedTransaction } from '../../storage/log/transaction-index.ts'
import type { ProducerStates } from '../../storage/producers/producer-state.ts'
import type { TransactionMarker } from '../coordinator/transactions/completions.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import { type Admission, Admissions, isAdmitted } from './admissions.ts'
import type { ReplicaNetwork } from './consensus.ts'
import { Fence } from './fence.ts'
import { logConfigOf } from './log-config-of.ts'
import { failedRead, type PartitionRead, ReadFaults } from './partition-read.ts'
import { PartitionTraffic } from './partition-traffic.ts'
import { RecentRefusal } from './recent-refusal.ts'
import {
  type BatchRefusal,
  type JudgedBatch,
  judgeNow,
  type RecordError,
  recordsRefusal,
  sizeRefusal,
  unpackLimits,
} from './record-verdicts.ts'
import { REFUSAL_MESSAGES } from './refusal-messages.ts'
import { type Acknowledgement, type Isolation, NO_EPOCH, Replica } from './replica.ts'
import { markerBatch, markerErrorCode } from './transaction-marker.ts'

/** The outcome of an append. `endOffset` is what must be reached before it may be acknowledged. */
type Appended =
  | {
      readonly errorCode: 0
      readonly baseOffset: number
      readonly endOffset: number
      /** -1 where the timestamps are the producer's. */
      readonly logAppendTimeMs: number
    }
  | BatchRefusal

const DELAY_WARNING_INTERVAL_MS = 3_600_000
const NO_RECORD_ERRORS: readonly RecordError[] = []
const NO_TRANSACTIONS: readonly AbortedTransaction[] = []

/** The refusal of records while there is room left for what the broker itself writes. */
const NO_ROOM = refused(ERROR_CODES.KAFKA_STORAGE_ERROR, 'the broker is critically low on disk space')

/**
 * One partition as its writers and readers see it: it judges batches, gives them their offsets, and answers reads up to
 * what is committed. How far that is, and who leads, is its replica's to say. Every change is synchronous.
 */
export class Partition {
  readonly topic: string
  readonly topicId: Uuid
  readonly index: number
  readonly log: Log
  readonly producers: ProducerStates
  readonly replica: Replica
  readonly traffic = new PartitionTraffic()
  /** The permissions to begin a transaction here. */
  readonly admissions = new Admissions()
  /** The refusals that producers were told of late. */
  readonly refused: RecentRefusal
  /** The config of the topic. Another one takes effect with the next append. */
  config: TopicConfig
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #readFaults: ReadFaults
  readonly #tokensOf: TokensOf
  /** null: no record has come to it that may be under a lock. */
  #fence: Fence | null = null
  #draining = false
  #nextDelayWarningMs = 0

  constructor(options: {
    topic: string
    topicId: Uuid
    index: number
    log: Log
    journal: Journal
    /** The name of the replica here. */
    self: ReplicaId
    network: ReplicaNetwork
    /** Is told when this broker begins to lead the partition, and when it does so no longer. */
    leadershipChanged: (isLeading: boolean) => void
    producers: ProducerStates
    config: TopicConfig
    environment: Environment
    logger: Logger
    awaited: Set<Replica>
    /** Is told of a file of the log that does not give what it should. */
    damaged: (path: string) => void
    /** See PurgeGuardOptions.rebuild. */
    rebuild: () => Promise<boolean>
    /** Is asked about locks in a topic with `fence.enable`. */
    tokensOf: TokensOf
  }) {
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
      damageCut: () =>
        options.logger.warn('truncated a corrupt log; this replica cannot lead until it has caught up', {
          topic: this.topic,
          partition: this.index,
          intactToOffset: this.log.endOffset,
          missingToOffset: this.log.replica.claim?.offset,
        }),
      readFailed: (error) => this.#readFaults.tell(error),
      contradicted: (replica, endOffset) =>
        options.logger.error(
          "a follower's committed records differ from the leader's; stopped replicating to that follower",
          {
            ...{ topic: this.topic, partition: this.index, replica, endOffset },
          },
        ),
      elected: () => {
        this.admissions.revokeAll()
        if (!this.replica.isLone) this.refused.begunToLead()
      },
    })
    this.config = options.config
    this.#environment = options.environment
    this.#logger = options.logger
    this.#tokensOf = options.tokensOf
    this.refused = new RecentRefusal(options.environment)
    this.#readFaults = new ReadFaults(options)
  }

  /**
   * Gives one batch its offsets and hands it to the log. `batch` has passed checkProducedBatch and its CRC; its size and its
   * records are judged here where that has not been done before, or where the topic has come to ask for something else since.
   * It is stamped in place and kept until it is written, so it must never change again. Synchronous: batches get offsets in
   * the order of the calls. A batch that begins a transaction here needs an admission.
   */
  append(
    batch: Buffer,
    acknowledgement: Acknowledgement,
    judged: JudgedBatch | null = null,
    admission: Admission | null = null,
  ): Appended {
    const config = this.config
    const isJudged = judged !== null && judged.config === config
    const refusal =
      this.refusal(acknowledgement) ??
      (this.log.isShort ? NO_ROOM : isJudged ? null : sizeRefusal(batch, config))
    if (refusal !== null) return refusal
    const nowMs = latestWallMs(this.#environment)
    const records = isJudged ? judged.verdict : judgeNow(batch, config, nowMs, unpackLimits(config))
    const unfit = recordsRefusal(records, config)
    if (unfit !== null) return unfit
    if (records.hasIgnoredDelay) this.#warnOfIgnoredDelay(nowMs)
    const logAppendTime = config.messageTimestampType === 'LogAppendTime'
    if (batchProducerId(batch, 0) >= 0) {
      const verdict = this.#checkProducer(batch, admission)
      if (verdict !== null) return verdict
    }
    if (config.isFenced) {
      this.#fence ??= new Fence(this.#tokensOf, this.#environment)
      const stale = this.#fence.refusal(batch, config, this.replica.leaderEpoch)
      if (stale !== null) return stale
    }
    if (logAppendTime) stampLogAppendTime(batch, 0, nowMs)
    else stampCreateTime(batch, 0, records.maxTimestamp)
    const baseOffset = this.#place(batch)
    this.traffic.produced(batch)
    return {
      errorCode: 0,
      baseOffset,
      endOffset: this.log.endOffset,
      logAppendTimeMs: logAppendTime ? nowMs : -1,
    }
  }

  /** Such records are accepted, because a mirror or an application with its own scheduler may use the same header names. */
  #warnOfIgnoredDelay(nowMs: number): void {
    if (nowMs < this.#nextDelayWarningMs) return
    this.#nextDelayWarningMs = nowMs + DELAY_WARNING_INTERVAL_MS
    this.#logger.warn(
      'ignored a deliver-at or deliver-after header because the topic has no delayed.target',
      {
        topic: this.topic,
        partition: this.index,
      },
    )
  }

  /** Applies the topic's config to this partition and its log, from the next append on. */
  configure(config: TopicConfig): void {
    this.config = config
    this.log.config = logConfigOf(config)
  }

  /** Appends a batch that this broker made itself: its machines' events. Same order, same promises. */
  appendOwn(batch: Buffer): Appended {
    const refusal = this.refusal('written')
    if (refusal !== null) return refusal
    const baseOffset = this.#place(batch)
    return { errorCode: 0, baseOffset, endOffset: this.log.endOffset, logAppendTimeMs: -1 }
  }

  /**
   * Ends a producer's transaction here, whether or not it has written anything (E12).
   * INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED: see `checkMarker`.
   */
  appendMarker(marker: TransactionMarker): Appended {
    const errorCode = this.checkMarker(marker)
    if (errorCode !== 0)
      return refused(errorCode, 'the transaction marker has a stale producer or coordinator epoch')
    return this.appendOwn(markerBatch(marker, latestWallMs(this.#environment)))
  }

  /** 0, or why the marker must not be written: a newer epoch of the producer or of its coordinator has been here. */
  checkMarker(marker: TransactionMarker): number {
    return markerErrorCode(marker, this.producers)
  }

  /**
   * Whole batches from the one that holds `offset`, up to `maxBytes` (the first whole even above it when
   * `atLeastOne`, E3). The caller owns the regions of the source. Out of range is what lies behind the end of the log:
   * a producer that was acknowledged with acks=1 knows offsets that are not committed yet, and who reads on from there
   * finds nothing for a moment. A follower may not have come so far: OFFSET_NOT_AVAILABLE.
   */
  read(
    offset: number,
    maxBytes: number,
    isolation: Isolation,
    atLeastOne: boolean,
  ): PartitionRead | Promise<PartitionRead> {
    // A new leader serves no records until it has learned the log start offset from a majority.
    const end = this.replica.consensus.role === 'elected' ? offset : this.replica.readEnd(isolation)
    if (offset < this.log.startOffset) return failedRead()
    // Before the range check: OFFSET_OUT_OF_RANGE would make a consumer reset its position.
    if (offset >= this.replica.highWatermark && this.replica.isRemnant)
      return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    if (offset > this.log.endOffset)
      return failedRead(this.replica.answersAsLeader ? undefined : ERROR_CODES.OFFSET_NOT_AVAILABLE)
    const isCommitted = isolation === 'committed'
    // Until the cut is done it is not known where open transactions begin, and which were aborted.
    if (isCommitted && this.log.replica.isCutting) return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    if (isCommitted && (this.log.replica.isStateLost || offset < this.log.batches.aborted.incompleteEnd))
      return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    if (offset >= end || (maxBytes <= 0 && !atLeastOne))
      return this.#readOf(EMPTY_SOURCE, offset, isCommitted ? NO_TRANSACTIONS : null)
    const limit = Math.min(end, this.log.corruptions.readEnd(offset))
    if (limit <= offset) return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
    const read = this.log.read(offset, maxBytes, limit, atLeastOne)
    return read instanceof Promise
      ? read.then(
          (late) => this.#readFrom(late, offset, isCommitted),
          (error: unknown) => failedRead(this.readFailed(error)),
        )
      : this.#readFrom(read, offset, isCommitted)
  }

  /** The code for a reader whose read of the log has failed, which is said here. Throws what the disk has not done. */
  readFailed(error: unknown): number {
    return this.#readFaults.tell(error)
  }

  /** Takes no more batches; what was taken is still committed, and nobody parks here any more. */
  drain(): void {
    this.#draining = true
    this.replica.wakeReaders()
  }

  /** Takes nothing any more: the broker is about to stop. */
  get isDraining(): boolean {
    return this.#draining
  }

  /** The effective `min.insync.replicas`. As in Kafka, it is capped at the number of replicas. */
  get minInsyncReplicas(): number {
    return Math.min(this.config.minInsyncReplicas, this.replica.consensus.voters.current.length)
  }

  /** Why no batch at all is appended now; null: it depends on the batch. */
  refusal(acknowledgement: Acknowledgement): BatchRefusal | null {
    const isEnding = this.#draining || this.replica.isResigning
    const notLeader = isEnding ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : this.replica.checkLeader(NO_EPOCH)
    if (notLeader !== 0) return refused(notLeader, 'this broker is not the leader of the partition')
    if (acknowledgement === 'committed' && this.minInsyncReplicas > this.replica.inSync.length)
      return refused(
        ERROR_CODES.NOT_ENOUGH_REPLICAS,
        `the partition has ${this.replica.inSync.length} in-sync replica(s), but min.insync.replicas is ${this.minInsyncReplicas}`,
      )
    const refusal = this.log.refusal()
    if (refusal === null) return null
    return refused(ERROR_CODES.KAFKA_STORAGE_ERROR, REFUSAL_MESSAGES[refusal])
  }

  #checkProducer(batch: Buffer, admission: Admission | null): Appended | null {
    const verdict = this.producers.check(batch, 0, admission?.startsAtZero ?? false)
    switch (verdict.kind) {
      case 'ok':
        return isAdmitted(batch, admission, this.admissions, this.producers)
          ? null
          : refused(ERROR_CODES.INVALID_TXN_STATE, 'cannot write: the producer has no open transaction')
      case 'duplicate':
        return {
          errorCode: 0,
          baseOffset: verdict.baseOffset,
          endOffset: verdict.lastOffset + 1,
          // Kafka says so of repetitions on CreateTime topics too.
          logAppendTimeMs: verdict.timestampMs,
        }
      case 'out-of-order':
        return refused(
          ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER,
          "the producer's sequence number is out of order",
        )
      case 'fenced':
        return refused(
          ERROR_CODES.INVALID_PRODUCER_EPOCH,
          'the producer was fenced by a newer producer epoch',
        )
      case 'in-transaction':
        return refused(
          ERROR_CODES.INVALID_TXN_STATE,
          'the batch is not valid while this producer has an open transaction',
        )
    }
  }

  /** Gives the batch its place in the log, and returns its base offset. */
  #place(batch: Buffer): number {
    const baseOffset = this.log.endOffset
    stampBatch(batch, 0, baseOffset, this.replica.leaderEpoch)
    this.replica.append(batch)
    if (batchIsControl(batch, 0))
      this.admissions.revoke(batchProducerId(batch, 0), batchProducerEpoch(batch, 0))
    return baseOffset
  }

  #readFrom(read: LogRead, offset: number, isCommitted: boolean): PartitionRead {
    // A replica that began anew meanwhile may not have come so far again.
    if ('outOfRange' in read)
      return failedRead(
        offset < this.log.startOffset || this.replica.answersAsLeader
          ? undefined
          : ERROR_CODES.OFFSET_NOT_AVAILABLE,
      )
    const { source, endOffset } = read
    if (isCommitted && this.log.replica.isCutting) {
      releaseSource(source)
      return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    }
    return this.#readOf(source, endOffset, isCommitted ? this.log.abortedBetween(offset, endOffset) : null)
  }

  #readOf(
    source: ByteSource,
    endOffset: number,
    aborted: PartitionRead['abortedTransactions'],
  ): PartitionRead {
    return {
      errorCode: 0,
      highWatermark: this.replica.highWatermark,
      lastStableOffset: this.replica.lastStableOffset,
      logStartOffset: this.replica.reportedStartOffset,
      source,
      endOffset,
      abortedTransactions: aborted,
    }
  }
}

function refused(errorCode: number, message: string): BatchRefusal {
  return { errorCode, message, recordErrors: NO_RECORD_ERRORS }
}
