import { addToSequence } from '../../protocol/record-batch.ts'
import { type PendingRecord, ProducerBatch, type ProducerIdentity } from './producer-batch.ts'

const EPOCH_MAX = 32_767

/**
 * A producer's queue of batches for one partition. Only one batch is in flight at a time, so retries cannot
 * reorder records. New records accumulate in the next batch.
 */
export class PartitionBatchQueue {
  readonly topic: string
  readonly partition: number
  readonly #batches: ProducerBatch[] = []
  /** Whether the first batch is in flight or waiting for a retry. */
  isBusy = false
  #identity: ProducerIdentity | null = null
  #nextSequence = 0

  constructor(topic: string, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  /** The ID and epoch with which this partition's sequence numbers continue, if any. */
  get identity(): ProducerIdentity | null {
    return this.#identity
  }

  get first(): ProducerBatch | undefined {
    return this.#batches[0]
  }

  /**
   * Appends a record to the open batch, or to a new one. Returns whether a batch was opened and whether one
   * was closed.
   */
  add(pending: PendingRecord, nowMs: number, batchBytesMax: number): { opened: boolean; closed: boolean } {
    let openBatch = this.#batches.at(-1)
    let closed = false
    if (openBatch !== undefined && !openBatch.isClosed && openBatch.bytes + pending.bytes > batchBytesMax) {
      openBatch.isClosed = true
      closed = true
    }
    const opened = openBatch === undefined || openBatch.isClosed
    if (openBatch === undefined || opened) {
      openBatch = new ProducerBatch(nowMs)
      this.#batches.push(openBatch)
    }
    openBatch.add(pending)
    if (openBatch.bytes >= batchBytesMax) {
      openBatch.isClosed = true
      closed = true
    }
    return { opened, closed }
  }

  /**
   * Returns whether the first batch can be sent: it is not in flight, and it is closed or its linger time has
   * elapsed.
   */
  isDue(nowMs: number, lingerMs: number): boolean {
    const first = this.first
    return !this.isBusy && first !== undefined && (first.isClosed || nowMs - first.createdMs >= lingerMs)
  }

  /** Closes all batches so that they can be sent without lingering. */
  closeAll(): void {
    for (const batch of this.#batches) batch.isClosed = true
  }

  /** Marks the first batch as in flight and returns it. Assigns its sequence number on the first attempt. */
  beginSend(identity: ProducerIdentity | null): ProducerBatch {
    const batch = this.#batches[0]!
    this.isBusy = true
    batch.isClosed = true
    batch.attempts++
    if (identity !== null && batch.sequence === null) {
      if (this.#identity !== identity) this.#nextSequence = 0
      this.#identity = identity
      batch.sequence = { ...identity, baseSequence: this.#nextSequence }
      this.#nextSequence = addToSequence(this.#nextSequence, batch.records.length)
    }
    return batch
  }

  /**
   * Restarts the sequence numbers, because a failed batch may have left a gap. The next epoch does so without
   * adding a producer to the partition (KIP-360). If no epoch is usable, `identity` becomes null.
   */
  restartSequence(isFenced: boolean): void {
    const { producerId, producerEpoch } = this.#identity!
    this.#identity =
      isFenced || producerEpoch === EPOCH_MAX ? null : { producerId, producerEpoch: producerEpoch + 1 }
    this.#nextSequence = 0
  }

  /** Removes and returns the in-flight batch once it has succeeded or permanently failed. */
  finishSend(): ProducerBatch {
    this.isBusy = false
    return this.#batches.shift()!
  }

  /**
   * Replaces the in-flight batch with its two halves. Reuses its sequence numbers, so the broker must not
   * have stored it.
   */
  splitFirst(): void {
    const batch = this.finishSend()
    if (batch.sequence !== null) this.#nextSequence = batch.sequence.baseSequence
    this.#batches.unshift(...batch.split())
  }
}
