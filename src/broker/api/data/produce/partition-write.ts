import { hasForeignTag } from '../../../../model/security/producer-tags.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { batchProducerId, type Compression } from '../../../../protocol/record-batch.ts'
import type { BatchRejection, ValidatedBatch } from '../../../partition/batch-validation.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { OffsetWaiter } from '../../../partition/purgatory.ts'
import { queuedBatchErrorMessage } from '../../../partition/storage-error-messages.ts'
import type { TransactionAdmission } from '../../../partition/transaction-verification-guards.ts'
import type { PartitionResponse, ProduceResponseBuilder } from './produce-response-builder.ts'

/**
 * The error codes that depend on the producer state in the log. A deposed leader may return them wrongly,
 * because its state is outdated.
 */
const PRODUCER_STATE_ERRORS: ReadonlySet<number> = new Set([
  ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER,
  ERROR_CODES.INVALID_PRODUCER_EPOCH,
  ERROR_CODES.INVALID_TXN_STATE,
])

const LEADER_CHANGED: BatchRejection = {
  errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  message: 'the leader of the partition changed while the request was being processed',
  recordErrors: [],
}

const FOREIGN_PRODUCER_ID: ProduceRejection = {
  errorCode: ERROR_CODES.INVALID_PRODUCER_ID_MAPPING,
  message: 'the producer id was not issued to this user; create a new producer',
}

/** The error that a producer receives for a batch that was not appended. */
export interface ProduceRejection {
  readonly errorCode: number
  readonly message: string | null
}

/**
 * Tracks one batch of a Produce request from validation to acknowledgement, and records its outcome in the
 * response.
 */
export class PartitionWrite implements OffsetWaiter {
  readonly partition: Partition
  /** The batch as received, or a new buffer after recompression. */
  batch: Buffer
  /** The codec to recompress the batch with before appending, or null to append it as received. */
  readonly codec: Compression | null
  /**
   * The result of validating the batch in advance. If null, the partition checks its size and records during
   * the append.
   */
  validation: ValidatedBatch | null = null
  /**
   * The coordinator-verified permission to begin a transaction in the partition with this batch (KIP-890), if
   * any.
   */
  admission: TransactionAdmission | null = null
  readonly #response: PartitionResponse
  readonly #responseBuilder: ProduceResponseBuilder
  /**
   * The leader epoch in which the request arrived, or null if this broker did not lead the partition then.
   */
  readonly #leaderEpoch: number | null
  #endOffset = -1

  constructor(
    partition: Partition,
    batch: Buffer,
    codec: Compression | null,
    response: PartitionResponse,
    responseBuilder: ProduceResponseBuilder,
  ) {
    this.partition = partition
    this.batch = batch
    this.codec = codec
    this.#response = response
    this.#responseBuilder = responseBuilder
    this.#leaderEpoch = partition.replica.isLeaderForClients ? partition.replica.leaderEpoch : null
  }

  get isRejected(): boolean {
    return this.#response.errorCode !== 0
  }

  /** Fails the write and sets the error in the partition's response. Later calls to `append` do nothing. */
  reject({ errorCode, message }: ProduceRejection): void {
    this.partition.recentRejections.record(errorCode, this.batch)
    this.#responseBuilder.fail(this.#response, this.partition.topic, errorCode, message)
  }

  /**
   * Appends the batch synchronously, unless it was rejected. Returns null when finished, or a promise to
   * await before calling `append` again.
   */
  append(): Promise<unknown> | null {
    if (!this.isRejected && this.#chargesOtherUser()) this.reject(FOREIGN_PRODUCER_ID)
    if (this.isRejected) return null
    const response = this.#response
    const { partition } = this
    const { acknowledgement, timeoutMs } = this.#responseBuilder
    // Earlier checks are valid only within one leader epoch. The producer retries, which repeats them.
    const isStale = partition.replica.leaderEpoch !== this.#leaderEpoch
    const appended = isStale
      ? (partition.appendRejection(acknowledgement) ?? LEADER_CHANGED)
      : partition.append(this.batch, acknowledgement, this.validation, this.admission)
    response.logStartOffset = partition.reportedStartOffset
    if (!('endOffset' in appended)) {
      if (appended.retryAfter !== undefined) return appended.retryAfter
      const isSequenceGap = appended.errorCode === ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER
      const errorCode = isSequenceGap
        ? partition.recentRejections.errorCodeFor(batchProducerId(this.batch, 0))
        : 0
      if (errorCode !== 0) {
        this.#responseBuilder.fail(
          response,
          partition.topic,
          errorCode,
          'the batch was rejected because an earlier batch for this partition was rejected',
        )
        return null
      }
      this.reject(appended)
      this.#responseBuilder.addRecordErrors(appended.recordErrors, response)
      if (PRODUCER_STATE_ERRORS.has(appended.errorCode)) this.#confirmRejection()
      return null
    }
    response.baseOffset = appended.baseOffset
    response.logAppendTimeMs = appended.logAppendTimeMs
    this.#endOffset = appended.endOffset
    this.#responseBuilder.addPendingWrite()
    const { minInsyncReplicas } = partition
    partition.replica.whenReached(acknowledgement, appended.endOffset, timeoutMs, this, minInsyncReplicas)
    return null
  }

  #chargesOtherUser(): boolean {
    const { partition, batch } = this
    return (
      partition.producers.needsTagCheck(batch, 0) &&
      hasForeignTag(batchProducerId(batch, 0), this.#responseBuilder.user)
    )
  }

  /**
   * Delays a producer state error until a quorum confirms this leader, because producers treat such errors as
   * fatal. A deposed leader returns NOT_LEADER_OR_FOLLOWER instead.
   */
  #confirmRejection(): void {
    const confirmation = this.partition.replica.confirmLeadership()
    if (confirmation === null) return
    this.#responseBuilder.addPendingWrite()
    void confirmation.then((isLeader) => {
      if (!isLeader) this.reject({ errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER, message: null })
      this.#responseBuilder.finishPendingWrite(true)
    })
  }

  onComplete(errorCode: number): void {
    const { log } = this.partition
    if (errorCode !== 0) this.reject({ errorCode, message: queuedBatchErrorMessage(log.appendRejection()) })
    this.#responseBuilder.finishPendingWrite(errorCode === 0 && log.writtenEndOffset >= this.#endOffset)
  }
}
