import { setNewest } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { ERROR_CODES, isRetriable } from '../../protocol/error-codes.ts'
import {
  batchBaseSequence,
  batchIsTransactional,
  batchProducerEpoch,
  batchProducerId,
} from '../../protocol/record-batch.ts'
import { isKeyedProducerId } from '../../protocol/record-batch-key.ts'

/**
 * How long after a rejection batches can still arrive that the producer sent before it received the error.
 */
const IN_FLIGHT_WINDOW_MS = 1000
/**
 * How long after an election batches can still arrive whose predecessor was rejected by the previous leader.
 */
const NEW_LEADER_WINDOW_MS = 10_000
/** The maximum number of producers tracked. When the limit is reached, all entries are cleared. */
const PRODUCERS_MAX = 1_000
/** How long the successors of a rejected batch wait for its retry, if the log cannot order them. */
const RETRY_WINDOW_MS = 10_000

/** The earliest batch of a producer that got a retriable error. */
interface AwaitedRetry {
  readonly epoch: number
  readonly sequence: number
  readonly untilMs: number
}

/**
 * Remembers the retriable errors that a partition recently returned to idempotent producers, and recent
 * leader changes. A pipelined batch can arrive before the retry of its rejected predecessor. That batch gets
 * the same error instead of OUT_OF_ORDER_SEQUENCE_NUMBER, which librdkafka treats as fatal.
 */
export class RecentRejections {
  readonly #environment: Environment
  /** The last error code, by producer ID. */
  readonly #errorCodes = new Map<number, number>()
  /** By producer ID. */
  readonly #awaited = new Map<number, AwaitedRetry>()
  #untilMs = Number.NEGATIVE_INFINITY
  #newLeaderUntilMs = Number.NEGATIVE_INFINITY

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Records that a batch was rejected. Ignores non-retriable errors and non-idempotent producers (ID -1). */
  record(errorCode: number, batch: Buffer): void {
    const producerId = batchProducerId(batch, 0)
    if (producerId < 0 || !isRetriable(errorCode)) return
    const nowMs = this.#environment.monotonicMs()
    if (nowMs >= this.#untilMs || this.#errorCodes.size === PRODUCERS_MAX) this.#errorCodes.clear()
    this.#errorCodes.set(producerId, errorCode)
    this.#untilMs = nowMs + IN_FLIGHT_WINDOW_MS
    if (batchIsTransactional(batch, 0) || isKeyedProducerId(producerId) || this.overtakes(batch)) return
    const epoch = batchProducerEpoch(batch, 0)
    const sequence = batchBaseSequence(batch, 0)
    setNewest(this.#awaited, producerId, { epoch, sequence, untilMs: nowMs + RETRY_WINDOW_MS }, PRODUCERS_MAX)
  }

  /**
   * Returns whether an earlier batch of the same producer was recently rejected here. If the later one were accepted
   * first, librdkafka would report both as delivered.
   */
  overtakes(batch: Buffer): boolean {
    const awaited = this.#awaitedRetryOf(batch)
    // The shift makes the difference of two 31-bit numbers signed, so that they can wrap around.
    return awaited !== null && (batchBaseSequence(batch, 0) - awaited.sequence) << 1 > 0
  }

  /**
   * Like `overtakes`, but also considers the previous leader. After an error, a producer starts again with its oldest
   * batch, so only its first attempt here is in doubt.
   */
  mayOvertake(batch: Buffer): boolean {
    if (this.#awaitedRetryOf(batch) !== null) return this.overtakes(batch)
    return this.#environment.monotonicMs() < this.#newLeaderUntilMs
  }

  #awaitedRetryOf(batch: Buffer): AwaitedRetry | null {
    const awaited = this.#awaited.get(batchProducerId(batch, 0))
    if (awaited === undefined || awaited.epoch !== batchProducerEpoch(batch, 0)) return null
    if (this.#environment.monotonicMs() < awaited.untilMs) return awaited
    this.#awaited.delete(batchProducerId(batch, 0))
    return null
  }

  /**
   * Records that this broker became the leader. The previous leader may be rejecting batches that are still
   * in flight.
   */
  onElected(): void {
    this.#newLeaderUntilMs = this.#environment.monotonicMs() + NEW_LEADER_WINDOW_MS
  }

  /**
   * Returns the error code with which an earlier batch of the producer was recently rejected, or 0 if there
   * is none.
   */
  errorCodeFor(producerId: number): number {
    const nowMs = this.#environment.monotonicMs()
    const recorded = nowMs < this.#untilMs ? this.#errorCodes.get(producerId) : undefined
    return recorded ?? (nowMs < this.#newLeaderUntilMs ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : 0)
  }
}
