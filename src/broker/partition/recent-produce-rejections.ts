import type { Environment } from '../../base/environment.ts'
import { ERROR_CODES, isRetriable } from '../../protocol/error-codes.ts'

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

/**
 * Remembers the retriable errors that a partition recently returned to idempotent producers, and recent
 * leader changes. A pipelined batch can arrive before the retry of its rejected predecessor. That batch gets
 * the same error instead of OUT_OF_ORDER_SEQUENCE_NUMBER, which librdkafka treats as fatal.
 */
export class RecentRejections {
  readonly #environment: Environment
  /** The last error code, by producer ID. */
  readonly #errorCodes = new Map<number, number>()
  #untilMs = Number.NEGATIVE_INFINITY
  #newLeaderUntilMs = Number.NEGATIVE_INFINITY

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Records that a batch was rejected. Ignores non-retriable errors and non-idempotent producers (ID -1). */
  record(errorCode: number, producerId: number): void {
    if (producerId < 0 || !isRetriable(errorCode)) return
    const nowMs = this.#environment.monotonicMs()
    if (nowMs >= this.#untilMs || this.#errorCodes.size === PRODUCERS_MAX) this.#errorCodes.clear()
    this.#errorCodes.set(producerId, errorCode)
    this.#untilMs = nowMs + IN_FLIGHT_WINDOW_MS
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
