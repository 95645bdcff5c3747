import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import { sleep } from '../../../base/timing.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { KnownTopics } from '../known-topics.ts'
import type { CompletionEffect } from './transaction-types.ts'

/**
 * A transaction marker: the control batch that commits or aborts a producer's transaction in one partition.
 */
export interface TransactionMarker {
  readonly producerId: number
  readonly producerEpoch: number
  /** The leader epoch of the coordinator's `__transaction_state` partition. */
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  /** The `transaction.version` that the transaction used. */
  readonly transactionVersion: number
}

/** Writes transaction markers to partitions, whichever broker leads them. */
export interface MarkerTargets {
  /**
   * Writes a transaction marker. Never rejects, and resolves to:
   *
   * - NONE when the marker is committed;
   * - UNKNOWN_TOPIC_OR_PARTITION if a metadata read barrier has confirmed that the partition was deleted;
   * - INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED if the transaction was already ended
   *   elsewhere;
   * - any other error if the failure is transient.
   */
  write(topic: string, partition: number, marker: TransactionMarker): Promise<ErrorName>
}

const RETRY_MS = 100
/**
 * The results after which a marker write is not retried, because the marker is written or no longer needed.
 */
const FINAL_RESULTS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'NONE',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'INVALID_PRODUCER_EPOCH',
  'TRANSACTION_COORDINATOR_FENCED',
])

interface MarkerSenderOptions {
  targets: MarkerTargets
  topics: KnownTopics
  environment: Environment
  logger: Logger
  coordinatorEpoch: number
  /** Called when all markers of a transaction are committed. Retried until it resolves to true. */
  onMarkersWritten: (effect: CompletionEffect) => Promise<boolean>
}

/**
 * Writes the markers of prepared transactions to all their partitions, retries until they are committed, and
 * then notifies the coordinator. An instance lasts for one coordinator epoch. Nothing is persisted: after a
 * crash, the state machine requests the markers again.
 */
export class TransactionMarkerSender {
  readonly #options: MarkerSenderOptions
  #isClosed = false

  constructor(options: MarkerSenderOptions) {
    this.#options = options
  }

  /**
   * Starts writing the markers of a transaction.
   * @param needsBarrier Whether to confirm the topic IDs with a metadata read barrier. The transaction may
   * have written to a re-created topic, of which this broker knows only the predecessor.
   */
  send(effect: CompletionEffect, needsBarrier = false): void {
    const marker: TransactionMarker = {
      producerId: effect.producerId,
      producerEpoch: effect.producerEpoch,
      coordinatorEpoch: this.#options.coordinatorEpoch,
      isCommit: effect.isCommit,
      transactionVersion: effect.clientVersion,
    }
    // The markers do not wait for the barrier, so that consumers make progress even without a controller.
    const barrier = needsBarrier ? this.#passBarrier() : null
    const writes: Promise<void>[] = []
    for (const { topic, partitions } of effect.partitions)
      for (const partition of partitions) writes.push(this.#write(topic, partition, marker, barrier))
    void Promise.all(writes).then(() => this.#reportWritten(effect))
  }

  async #passBarrier(): Promise<void> {
    while (!this.#isClosed && !(await this.#options.topics.passBarrier())) await this.#backOff()
  }

  async #reportWritten(effect: CompletionEffect): Promise<void> {
    while (!this.#isClosed && !(await this.#options.onMarkersWritten(effect))) await this.#backOff()
  }

  /** Stops writing markers. Called when this broker stops being the coordinator or shuts down. */
  close(): void {
    this.#isClosed = true
  }

  /**
   * Retries writing a transaction marker until it is committed. `barrier` resolves when this broker's
   * metadata is up to date; if the topic's ID has changed by then, the marker is written again.
   */
  async #write(
    topic: string,
    partition: number,
    marker: TransactionMarker,
    barrier: Promise<void> | null,
  ): Promise<void> {
    for (;;) {
      const topicId = this.#options.topics.idOf(topic)
      const error = await this.#options.targets.write(topic, partition, marker)
      if (barrier !== null && FINAL_RESULTS.has(error)) await barrier
      if (this.#isClosed) return
      if (FINAL_RESULTS.has(error) && (barrier === null || this.#options.topics.idOf(topic) === topicId)) {
        if (error !== 'NONE')
          this.#options.logger.warn('failed to write a transaction marker', { topic, partition, error })
        return
      }
      await this.#backOff()
      if (this.#isClosed) return
    }
  }

  #backOff(): Promise<void> {
    return sleep(this.#options.environment, RETRY_MS)
  }
}
