import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { KnownTopics } from '../known-topics.ts'
import type { CompletionEffect } from './transaction-types.ts'

/** A transaction marker (a control batch of Kafka's): ends a producer's transaction in one partition. */
export interface TransactionMarker {
  readonly producerId: number
  readonly producerEpoch: number
  /** Leader epoch of the coordinator's partition. */
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  /** transaction.version that the transaction was made with. */
  readonly transactionVersion: number
}

/** The partitions that transactions write to, wherever they are led. */
export interface MarkerTargets {
  /**
   * Writes the marker; resolves to NONE when it is committed. UNKNOWN_TOPIC_OR_PARTITION: a metadata read barrier
   * has confirmed that the partition was deleted. INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED: what it would end has been ended by others.
   * Anything else passes. Never rejects.
   */
  write(topic: string, partition: number, marker: TransactionMarker): Promise<ErrorName>
}

const RETRY_MS = 100
/** A marker that is not needed any more: nothing is left to do in that partition. */
const DONE: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'NONE',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'INVALID_PRODUCER_EPOCH',
  'TRANSACTION_COORDINATOR_FENCED',
])

/**
 * Carries out what one leadership of a transaction coordinator decides: writes the markers of a transaction to every
 * partition, each until it is there, and then says so. A crash loses all of it, which is asked for again at the start.
 */
export class Completions {
  readonly #targets: MarkerTargets
  readonly #topics: KnownTopics
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #coordinatorEpoch: number
  readonly #finished: (effect: CompletionEffect) => Promise<boolean>
  #isClosed = false

  constructor(options: {
    targets: MarkerTargets
    topics: KnownTopics
    environment: Environment
    logger: Logger
    coordinatorEpoch: number
    /** Every marker of the transaction is committed. Asked again until it resolves to true. */
    finished: (effect: CompletionEffect) => Promise<boolean>
  }) {
    this.#targets = options.targets
    this.#topics = options.topics
    this.#environment = options.environment
    this.#logger = options.logger
    this.#coordinatorEpoch = options.coordinatorEpoch
    this.#finished = options.finished
  }

  /** `needsBarrier`: the transaction may have written to a re-created topic, of which this broker knows only the predecessor. */
  begin(effect: CompletionEffect, needsBarrier = false): void {
    const marker: TransactionMarker = {
      producerId: effect.producerId,
      producerEpoch: effect.producerEpoch,
      coordinatorEpoch: this.#coordinatorEpoch,
      isCommit: effect.isCommit,
      transactionVersion: effect.clientVersion,
    }
    // The markers do not wait for the barrier, so that consumers can read on without a controller.
    const barrier = needsBarrier ? this.#passBarrier() : null
    const writes: Promise<boolean>[] = []
    for (const { topic, partitions } of effect.partitions)
      for (const partition of partitions) writes.push(this.#write(topic, partition, marker, barrier))
    void Promise.all(writes).then(() => this.#finish(effect))
  }

  async #passBarrier(): Promise<void> {
    while (!this.#isClosed && !(await this.#topics.passBarrier())) await this.#pause()
  }

  async #finish(effect: CompletionEffect): Promise<void> {
    while (!this.#isClosed && !(await this.#finished(effect))) await this.#pause()
  }

  /** The leadership is lost, or the broker stops: nothing more is written. */
  close(): void {
    this.#isClosed = true
  }

  /** Writes a marker until it is committed. Writes it again if the topic has another ID after `barrier`. */
  async #write(
    topic: string,
    partition: number,
    marker: TransactionMarker,
    barrier: Promise<void> | null,
  ): Promise<boolean> {
    for (;;) {
      const topicId = this.#topics.idOf(topic)
      const error = await this.#targets.write(topic, partition, marker)
      if (barrier !== null && DONE.has(error)) await barrier
      if (this.#isClosed) return false
      if (DONE.has(error) && (barrier === null || this.#topics.idOf(topic) === topicId)) {
        if (error !== 'NONE')
          this.#logger.warn('failed to write a transaction marker', { topic, partition, error })
        return true
      }
      await this.#pause()
      if (this.#isClosed) return false
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      this.#environment.setTimer(RETRY_MS, resolve)
    })
  }
}
