import { addToSequence } from '../../protocol/record-batch.ts'
import { type ProducerSnapshotEntry, writeProducerEntry } from './producer-snapshot.ts'

/** How many recent batches are tracked per idempotent producer to detect duplicates (G1, KIP-98). */
export const PRODUCER_BATCHES_RETAINED = 5
/**
 * The number of producers per `ProducerSlab`. It bounds the cost of a copy-on-write while a snapshot is being
 * written.
 */
export const SLAB_PRODUCERS_MAX = 256

const NONE = -1

/**
 * Float64 columns of a row: producer ID, first offset of the open transaction, last timestamp, and ring
 * buffers of the recent batches' offsets and timestamps.
 */
const PRODUCER_ID = 0
const TRANSACTION = 1
const TIMESTAMP = 2
const LAST_OFFSETS = 3
const TIMESTAMPS = LAST_OFFSETS + PRODUCER_BATCHES_RETAINED
const DOUBLES_PER_ROW = TIMESTAMPS + PRODUCER_BATCHES_RETAINED

/**
 * Int32 columns of a row: epochs, batch count, ring index of the newest batch, and ring buffers of the recent
 * batches' sequences and offset deltas.
 */
const EPOCH = 0
const COORDINATOR_EPOCH = 1
const COUNT = 2
const NEWEST = 3
const LAST_SEQUENCES = 4
const OFFSET_DELTAS = LAST_SEQUENCES + PRODUCER_BATCHES_RETAINED
const WORDS_PER_ROW = OFFSET_DELTAS + PRODUCER_BATCHES_RETAINED

/**
 * The offsets and timestamp of the original batch, returned when a producer retries a batch that is already
 * in the log.
 */
export interface DuplicateBatch {
  readonly kind: 'duplicate'
  readonly baseOffset: number
  readonly lastOffset: number
  /** The batch's maximum timestamp, which is the broker's time if the topic uses LogAppendTime. */
  readonly timestampMs: number
}

/**
 * Stores the state of a block of producers in typed arrays. Each row holds one producer's epochs, open
 * transaction and recent batches, in 160 bytes and without a heap object. −1 means "none", and a free row has
 * producer ID −1.
 */
export class ProducerSlab {
  readonly capacity: number
  /** The number of snapshots that reference this slab. While it is above 0, writers must modify a copy. */
  snapshotRefCount = 0
  /** The number of rows in use. */
  producerCount = 0
  /** The number of snapshot entries for this slab: one per retained batch, and at least one per producer. */
  entryCount = 0
  readonly #doubles: Float64Array
  readonly #words: Int32Array

  constructor(capacity: number) {
    this.capacity = capacity
    const doublesBytes = capacity * DOUBLES_PER_ROW * Float64Array.BYTES_PER_ELEMENT
    const wordsBytes = capacity * WORDS_PER_ROW * Int32Array.BYTES_PER_ELEMENT
    const bytes = new ArrayBuffer(doublesBytes + wordsBytes)
    this.#doubles = new Float64Array(bytes, 0, capacity * DOUBLES_PER_ROW).fill(NONE)
    this.#words = new Int32Array(bytes, doublesBytes)
  }

  /** Returns a deep copy with `capacity` rows, which no snapshot references. */
  copy(capacity: number): ProducerSlab {
    const copy = new ProducerSlab(capacity)
    copy.#doubles.set(this.#doubles)
    copy.#words.set(this.#words)
    copy.producerCount = this.producerCount
    copy.entryCount = this.entryCount
    return copy
  }

  /** Initializes a free row for a new producer without batches. */
  initRow(row: number, producerId: number, epoch: number): void {
    this.#doubles[row * DOUBLES_PER_ROW + PRODUCER_ID] = producerId
    this.#doubles[row * DOUBLES_PER_ROW + TRANSACTION] = NONE
    this.#doubles[row * DOUBLES_PER_ROW + TIMESTAMP] = NONE
    this.#words[row * WORDS_PER_ROW + EPOCH] = epoch
    this.#words[row * WORDS_PER_ROW + COORDINATOR_EPOCH] = NONE
    this.#words[row * WORDS_PER_ROW + COUNT] = 0
    this.#words[row * WORDS_PER_ROW + NEWEST] = 0
    this.producerCount++
    this.entryCount++
  }

  free(row: number): void {
    this.producerCount--
    this.entryCount -= Math.max(1, this.batchCount(row))
    this.#doubles[row * DOUBLES_PER_ROW + PRODUCER_ID] = NONE
  }

  /** Returns the row's producer ID, or −1 if the row is free. */
  producerId(row: number): number {
    return this.#doubles[row * DOUBLES_PER_ROW + PRODUCER_ID]!
  }

  transactionFirstOffset(row: number): number {
    return this.#doubles[row * DOUBLES_PER_ROW + TRANSACTION]!
  }

  lastTimestampMs(row: number): number {
    return this.#doubles[row * DOUBLES_PER_ROW + TIMESTAMP]!
  }

  epoch(row: number): number {
    return this.#words[row * WORDS_PER_ROW + EPOCH]!
  }

  coordinatorEpoch(row: number): number {
    return this.#words[row * WORDS_PER_ROW + COORDINATOR_EPOCH]!
  }

  batchCount(row: number): number {
    return this.#words[row * WORDS_PER_ROW + COUNT]!
  }

  lastSequence(row: number): number {
    if (this.batchCount(row) === 0) return NONE
    return this.#words[row * WORDS_PER_ROW + LAST_SEQUENCES + this.#words[row * WORDS_PER_ROW + NEWEST]!]!
  }

  lastOffset(row: number): number {
    if (this.batchCount(row) === 0) return NONE
    return this.#doubles[row * DOUBLES_PER_ROW + LAST_OFFSETS + this.#words[row * WORDS_PER_ROW + NEWEST]!]!
  }

  setTransactionFirstOffset(row: number, offset: number): void {
    this.#doubles[row * DOUBLES_PER_ROW + TRANSACTION] = offset
  }

  setLastTimestampMs(row: number, timestampMs: number): void {
    this.#doubles[row * DOUBLES_PER_ROW + TIMESTAMP] = timestampMs
  }

  setCoordinatorEpoch(row: number, epoch: number): void {
    this.#words[row * WORDS_PER_ROW + COORDINATOR_EPOCH] = epoch
  }

  /** Sets the producer epoch. A change of epoch discards the batches tracked for duplicate detection. */
  setEpoch(row: number, epoch: number): void {
    if (epoch === this.epoch(row)) return
    this.#words[row * WORDS_PER_ROW + EPOCH] = epoch
    this.entryCount -= Math.max(0, this.batchCount(row) - 1)
    this.#words[row * WORDS_PER_ROW + COUNT] = 0
  }

  /** Records an appended batch, evicting the producer's oldest batch if five are already tracked. */
  addBatch(
    row: number,
    lastSequence: number,
    lastOffset: number,
    offsetDelta: number,
    timestampMs: number,
  ): void {
    const words = row * WORDS_PER_ROW
    const doubles = row * DOUBLES_PER_ROW
    const count = this.#words[words + COUNT]!
    const at = (this.#words[words + NEWEST]! + 1) % PRODUCER_BATCHES_RETAINED
    this.#words[words + NEWEST] = at
    this.#words[words + LAST_SEQUENCES + at] = lastSequence
    this.#words[words + OFFSET_DELTAS + at] = offsetDelta
    this.#doubles[doubles + LAST_OFFSETS + at] = lastOffset
    this.#doubles[doubles + TIMESTAMPS + at] = timestampMs
    this.#doubles[doubles + TIMESTAMP] = timestampMs
    if (count === PRODUCER_BATCHES_RETAINED) return
    this.#words[words + COUNT] = count + 1
    if (count > 0) this.entryCount++
  }

  /** Returns the producer's recent batch with exactly this sequence range, or null if there is none. */
  findDuplicate(row: number, baseSequence: number, lastSequence: number): DuplicateBatch | null {
    const words = row * WORDS_PER_ROW
    const count = this.batchCount(row)
    for (let age = 0; age < count; age++) {
      const at = this.#ringIndex(row, age)
      if (this.#words[words + LAST_SEQUENCES + at] !== lastSequence) continue
      const offsetDelta = this.#words[words + OFFSET_DELTAS + at]!
      if (addToSequence(baseSequence, offsetDelta) !== lastSequence) continue
      const lastOffset = this.#doubles[row * DOUBLES_PER_ROW + LAST_OFFSETS + at]!
      const timestampMs = this.#doubles[row * DOUBLES_PER_ROW + TIMESTAMPS + at]!
      return { kind: 'duplicate', baseOffset: lastOffset - offsetDelta, lastOffset, timestampMs }
    }
    return null
  }

  /** Returns the producer's state and newest batch as a snapshot entry. */
  describe(row: number): ProducerSnapshotEntry {
    const hasBatch = this.batchCount(row) > 0
    return {
      producerId: this.producerId(row),
      producerEpoch: this.epoch(row),
      lastSequence: this.lastSequence(row),
      lastOffset: this.lastOffset(row),
      offsetDelta: hasBatch ? this.#words[row * WORDS_PER_ROW + OFFSET_DELTAS + this.#ringIndex(row, 0)]! : 0,
      timestampMs: this.lastTimestampMs(row),
      coordinatorEpoch: this.coordinatorEpoch(row),
      transactionFirstOffset: this.transactionFirstOffset(row),
    }
  }

  /**
   * Writes the snapshot entries of all rows at `at`, each producer's oldest batch first. Returns the end
   * position.
   */
  encode(target: Buffer, at: number): number {
    let end = at
    for (let row = 0; row < this.capacity; row++) {
      if (this.producerId(row) < 0) continue
      for (let age = Math.max(0, this.batchCount(row) - 1); age >= 0; age--)
        end = this.#encodeEntry(row, age, target, end)
    }
    return end
  }

  #encodeEntry(row: number, age: number, target: Buffer, at: number): number {
    const words = row * WORDS_PER_ROW
    const doubles = row * DOUBLES_PER_ROW
    const ringIndex = this.#ringIndex(row, age)
    const hasBatch = this.#words[words + COUNT]! > 0
    return writeProducerEntry(
      target,
      at,
      this.#doubles[doubles + PRODUCER_ID]!,
      this.#words[words + EPOCH]!,
      hasBatch ? this.#words[words + LAST_SEQUENCES + ringIndex]! : NONE,
      hasBatch ? this.#doubles[doubles + LAST_OFFSETS + ringIndex]! : NONE,
      hasBatch ? this.#words[words + OFFSET_DELTAS + ringIndex]! : 0,
      age === 0 ? this.#doubles[doubles + TIMESTAMP]! : this.#doubles[doubles + TIMESTAMPS + ringIndex]!,
      this.#words[words + COORDINATOR_EPOCH]!,
      this.#doubles[doubles + TRANSACTION]!,
    )
  }

  /** Returns the ring buffer index of a batch. An `age` of 0 is the newest batch. */
  #ringIndex(row: number, age: number): number {
    return (
      (this.#words[row * WORDS_PER_ROW + NEWEST]! - age + PRODUCER_BATCHES_RETAINED) %
      PRODUCER_BATCHES_RETAINED
    )
  }
}
