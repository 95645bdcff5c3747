import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { batchProducerId, type Compression } from '../../../../protocol/record-batch.ts'
import type { Admission } from '../../../partition/admissions.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { BatchRefusal, JudgedBatch } from '../../../partition/record-verdicts.ts'
import { queuedMessage } from '../../../partition/refusal-messages.ts'
import type { OffsetWaiter } from '../../../partition/waiters.ts'
import type { PartitionResponse, ProduceAnswer } from './produce-answer.ts'

/** Refusals by what the log holds of a producer: one that has stood still knows less of it than a newer leader. */
const BY_THE_LOG: ReadonlySet<number> = new Set([
  ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER,
  ERROR_CODES.INVALID_PRODUCER_EPOCH,
  ERROR_CODES.INVALID_TXN_STATE,
])

const LEADER_CHANGED: BatchRefusal = {
  errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  message: 'the leader of the partition changed while the request was being processed',
  recordErrors: [],
}

/** Why a batch is not appended, as its producer hears it. */
export interface ProduceRefusal {
  readonly errorCode: number
  readonly message: string | null
}

/** One batch of a request on its way into its partition: what is known of it, and where its outcome is told. */
export class PartitionWrite implements OffsetWaiter {
  readonly partition: Partition
  /** The batch as it came, or bytes of its own where it got another codec. */
  batch: Buffer
  /** The codec that it is to be compressed with before it is appended; null: it stays as it came. */
  readonly codec: Compression | null
  /** null: the partition looks at its size and its records when it is appended. */
  judged: JudgedBatch | null = null
  /** Leave to begin a transaction with it. */
  admission: Admission | null = null
  readonly #response: PartitionResponse
  readonly #answer: ProduceAnswer
  /** The leader epoch in which the request arrived; null if this broker did not lead the partition then. */
  readonly #leaderEpoch: number | null
  #endOffset = -1

  constructor(
    partition: Partition,
    batch: Buffer,
    codec: Compression | null,
    response: PartitionResponse,
    answer: ProduceAnswer,
  ) {
    this.partition = partition
    this.batch = batch
    this.codec = codec
    this.#response = response
    this.#answer = answer
    this.#leaderEpoch = partition.replica.answersAsLeader ? partition.replica.leaderEpoch : null
  }

  get isRefused(): boolean {
    return this.#response.errorCode !== 0
  }

  /** Ends the write with a refusal: it is not going to be appended. */
  refuse({ errorCode, message }: ProduceRefusal): void {
    this.partition.refused.note(errorCode, batchProducerId(this.batch, 0))
    this.#answer.fail(this.#response, this.partition.topic, errorCode, message)
  }

  /** Appends it in this turn, unless it was refused. Returns what it has to wait for before it is appended again; null: it is done. */
  append(): Promise<unknown> | null {
    if (this.isRefused) return null
    const response = this.#response
    const { partition } = this
    const { acknowledgement, timeoutMs } = this.#answer
    // Checks made while the request waited hold for one leadership only. The producer retries, and they are made again.
    const isStale = partition.replica.leaderEpoch !== this.#leaderEpoch
    const appended = isStale
      ? (partition.refusal(acknowledgement) ?? LEADER_CHANGED)
      : partition.append(this.batch, acknowledgement, this.judged, this.admission)
    response.logStartOffset = partition.replica.reportedStartOffset
    if (!('endOffset' in appended)) {
      if (appended.answered !== undefined) return appended.answered
      const isGap = appended.errorCode === ERROR_CODES.OUT_OF_ORDER_SEQUENCE_NUMBER
      const errorCode = isGap ? partition.refused.reasonFor(batchProducerId(this.batch, 0)) : 0
      if (errorCode !== 0) {
        this.#answer.fail(
          response,
          partition.topic,
          errorCode,
          'the batch was rejected because an earlier batch for this partition was rejected',
        )
        return null
      }
      this.refuse(appended)
      this.#answer.tell(appended.recordErrors, response)
      if (BY_THE_LOG.has(appended.errorCode)) this.#refuseAsLeader()
      return null
    }
    response.baseOffset = appended.baseOffset
    response.logAppendTimeMs = appended.logAppendTimeMs
    this.#endOffset = appended.endOffset
    this.#answer.awaits()
    const { minInsyncReplicas } = partition
    partition.replica.whenReached(acknowledgement, appended.endOffset, timeoutMs, this, minInsyncReplicas)
    return null
  }

  /** A producer gives up over such a refusal, so it is only told when others still follow this leader. */
  #refuseAsLeader(): void {
    const leadership = this.partition.replica.confirmLeadership()
    if (leadership === null) return
    this.#answer.awaits()
    void leadership.then((isLed) => {
      if (!isLed) this.refuse({ errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER, message: null })
      this.#answer.reached(true)
    })
  }

  reached(errorCode: number): void {
    const { log } = this.partition
    if (errorCode !== 0) this.refuse({ errorCode, message: queuedMessage(log.refusal()) })
    this.#answer.reached(errorCode === 0 && log.writtenEndOffset >= this.#endOffset)
  }
}
