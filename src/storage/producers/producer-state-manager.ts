import { assert } from '../../base/assert.ts'
import type { TimeSlice } from '../../base/time-slice.ts'
import { readEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  addToSequence,
  batchBaseOffset,
  batchBaseSequence,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLastOffsetDelta,
  batchLastSequence,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  MACHINE_PRODUCER_ID_MIN,
  NO_PRODUCER_EPOCH,
  NO_SEQUENCE,
} from '../../protocol/record-batch.ts'
import { isKeyedProducerId, keyTimeOf } from '../../protocol/record-batch-key.ts'
import type { FormatErrorCode } from '../files/format-error.ts'
import type { AbortedTransaction } from '../log/transaction-index.ts'
import { IdempotencyKeyTable } from './idempotency-key-table.ts'
import type { PendingProducerSnapshot } from './pending-producer-snapshot.ts'
import type { DuplicateBatch, ProducerSlab } from './producer-slab.ts'
import { type ProducerSnapshotEntry, visitProducerSnapshot } from './producer-snapshot.ts'
import { ProducerTable, slabRowOf } from './producer-table.ts'

/**
 * The result of validating a batch against its producer's state.
 * - `duplicate`: the batch is already in the log (G1).
 * - `out-of-order`: its sequence does not follow the previous batch (OUT_OF_ORDER_SEQUENCE_NUMBER, 45).
 * - `fenced`: a newer producer epoch has written (INVALID_PRODUCER_EPOCH, 47).
 * - `in-transaction`: the batch is not transactional, but the producer has an open transaction
 *   (INVALID_TXN_STATE, 48).
 */
export type ProducerCheckResult =
  | { readonly kind: 'ok' }
  | DuplicateBatch
  | { readonly kind: 'out-of-order' }
  | { readonly kind: 'fenced' }
  | { readonly kind: 'in-transaction' }

/**
 * The result of validating a transaction marker: `fenced` for a stale producer epoch, or `coordinator-fenced`
 * for a stale coordinator epoch (error 52).
 */
type MarkerCheckResult = 'ok' | 'fenced' | 'coordinator-fenced'

/** A committed or aborted transaction. `firstOffset` is its first record and `lastOffset` is its marker. */
interface CompletedTransaction extends AbortedTransaction {
  readonly isAborted: boolean
}

const OK: ProducerCheckResult = { kind: 'ok' }
const OUT_OF_ORDER: ProducerCheckResult = { kind: 'out-of-order' }
const FENCED: ProducerCheckResult = { kind: 'fenced' }
const IN_TRANSACTION: ProducerCheckResult = { kind: 'in-transaction' }

const NONE = -1
/** Sequence numbers wrap around after this value. */
const SEQUENCE_MASK = 0x7fff_ffff
const PRODUCERS_MAX = 100_000
/**
 * Below this part of the limit, a client may use any producer ID, as in Kafka. So few forged IDs cannot make
 * their victim the user with the most.
 */
const CROWDED_SHARE = 1 / 10

/**
 * A completed transaction whose marker may not be below the high watermark yet, so it still limits the last
 * stable offset.
 */
interface UnreplicatedTransaction {
  readonly firstOffset: number
  readonly markerOffset: number
}

/**
 * Tracks the idempotent and transactional producers of one partition. Detects duplicates, sequence gaps and
 * fenced producers (G1-G4, KIP-98), and tracks open transactions.
 *
 * Every batch that is appended, or replayed after loading a snapshot, must be passed to `append` exactly once
 * and in order. Batch buffers are not retained.
 */
export class ProducerStateManager {
  /** The keys of keyed batches. They are not producers, so `check` accepts every keyed batch. */
  readonly keys: IdempotencyKeyTable
  readonly #producersMax: number
  readonly #table = new ProducerTable()
  /**
   * Completed transactions whose markers may not be replicated yet, ascending by both offsets. A transaction
   * nested within another is omitted, because it cannot lower the last stable offset.
   */
  #unreplicated: UnreplicatedTransaction[] = []
  #logStartOffset = 0

  /**
   * Creates the empty producer state of a partition. Above `producersMax`, the user that has the most producers
   * loses the least recently active one. Producers with an open transaction are exempt. So are the broker's own
   * state machines, which may retry a batch after any delay. Without `expiryMs`, no idempotency key expires.
   */
  constructor(
    options: { readonly producersMax?: number; readonly expiryMs?: (() => number) | undefined } = {},
  ) {
    this.keys = new IdempotencyKeyTable(options.expiryMs ?? (() => 0))
    this.#producersMax = options.producersMax ?? PRODUCERS_MAX
  }

  get count(): number {
    return this.#table.count
  }

  get openTransactionCount(): number {
    return this.#table.transactionCount
  }

  /** Whether the partition has no producers and no idempotency keys. */
  get isEmpty(): boolean {
    return this.count === 0 && this.keys.isEmpty
  }

  /**
   * Validates the epoch and sequence of a batch that has a producer ID, without changing any state. A new
   * epoch must start at sequence 0 (G3). An unknown producer may start at any sequence, unless
   * `mustStartAtZero` is set (transaction version 2, KIP-890).
   */
  check(batch: Buffer, position: number, mustStartAtZero = false): ProducerCheckResult {
    const slot = this.#table.find(batchProducerId(batch, position))
    const baseSequence = batchBaseSequence(batch, position)
    if (slot === NONE) return mustStartAtZero && baseSequence !== 0 ? OUT_OF_ORDER : OK
    const slab = this.#table.slab(slot)
    const row = slabRowOf(slot)
    const epoch = batchProducerEpoch(batch, position)
    if (epoch === slab.epoch(row)) {
      const duplicate = slab.findDuplicate(row, baseSequence, batchLastSequence(batch, position))
      if (duplicate !== null) return duplicate
    } else if (epoch < slab.epoch(row)) return FENCED
    if (!isNextSequence(slab, row, epoch, baseSequence)) return OUT_OF_ORDER
    const isOpen = slab.transactionFirstOffset(row) !== NONE
    return isOpen && !batchIsTransactional(batch, position) ? IN_TRANSACTION : OK
  }

  /**
   * For a batch that is out of order, returns the offset of its producer's last record if the batch is ahead of
   * that record. Returns null if it is behind, or if the producer has no record or an open transaction.
   */
  lastOffsetBeforeGap(batch: Buffer, position: number): number | null {
    const slot = this.#table.find(batchProducerId(batch, position))
    const slab = this.#table.slab(slot)
    const row = slabRowOf(slot)
    if (slab.batchCount(row) === 0 || slab.transactionFirstOffset(row) !== NONE) return null
    const distance = (batchBaseSequence(batch, position) - slab.lastSequence(row)) & SEQUENCE_MASK
    const isAhead =
      batchProducerEpoch(batch, position) > slab.epoch(row) || (distance > 0 && distance < SEQUENCE_MASK / 2)
    return isAhead ? slab.lastOffset(row) : null
  }

  /** Returns the producer's last sequence number, or null if the producer is unknown or has another epoch. */
  lastSequenceOf(producerId: number, epoch: number): number | null {
    const slot = this.#table.find(producerId)
    if (slot === NONE || this.#table.slab(slot).epoch(slabRowOf(slot)) !== epoch) return null
    return this.#table.slab(slot).lastSequence(slabRowOf(slot))
  }

  /**
   * Returns whether the producer has an open transaction in this epoch. If so, its next batch needs no
   * verification by the coordinator.
   */
  isInTransaction(producerId: number, epoch: number): boolean {
    const slot = this.#table.find(producerId)
    if (slot === NONE) return false
    const slab = this.#table.slab(slot)
    return slab.epoch(slabRowOf(slot)) === epoch && slab.transactionFirstOffset(slabRowOf(slot)) !== NONE
  }

  /** Returns whether a newer epoch of the producer has written a batch or marker here. */
  isFenced(producerId: number, epoch: number): boolean {
    const slot = this.#table.find(producerId)
    return slot !== NONE && epoch < this.#table.slab(slot).epoch(slabRowOf(slot))
  }

  /** Returns whether the producer has an open transaction here, in any epoch. */
  hasOpenTransaction(producerId: number): boolean {
    const slot = this.#table.find(producerId)
    return slot !== NONE && this.#table.slab(slot).transactionFirstOffset(slabRowOf(slot)) !== NONE
  }

  /**
   * Validates the producer and coordinator epochs of a transaction marker. Transaction version 2 bumps the
   * producer epoch with each marker, so an equal epoch is accepted only if the transaction has already ended.
   */
  checkMarker(
    producerId: number,
    epoch: number,
    coordinatorEpoch: number,
    transactionVersion: number,
  ): MarkerCheckResult {
    const slot = this.#table.find(producerId)
    if (slot === NONE) return 'ok'
    const slab = this.#table.slab(slot)
    const row = slabRowOf(slot)
    if (epoch < slab.epoch(row)) return 'fenced'
    const isOpen = slab.transactionFirstOffset(row) !== NONE
    if (transactionVersion >= 2 && epoch === slab.epoch(row) && isOpen) return 'fenced'
    return coordinatorEpoch < slab.coordinatorEpoch(row) ? 'coordinator-fenced' : 'ok'
  }

  /**
   * Updates the producer state for a batch that is already in the log, without validating it. Returns the
   * completed transaction if the batch is a marker that ends one, or else null. Ignores batches without a
   * producer ID.
   * @param mirroredEnd The offset below which batches come from another cluster.
   */
  append(batch: Buffer, position: number, mirroredEnd = 0): CompletedTransaction | null {
    const producerId = batchProducerId(batch, position)
    if (producerId < 0) return null
    if (mirroredEnd > 0 && batchBaseOffset(batch, position) < mirroredEnd)
      return this.#appendMirrored(producerId, batch, position)
    if (batchIsControl(batch, position)) return this.#appendMarker(producerId, batch, position)
    const epoch = batchProducerEpoch(batch, position)
    const baseOffset = batchBaseOffset(batch, position)
    if (isKeyedProducerId(producerId)) {
      const baseSequence = batchBaseSequence(batch, position)
      this.keys.set(producerId, epoch, { baseSequence, baseOffset, timeMs: keyTimeOf(batch, position) })
      return null
    }
    const slot = this.#findOrAddSlot(producerId, epoch)
    const slab = this.#table.writableSlab(slot)
    const row = slabRowOf(slot)
    slab.setEpoch(row, epoch)
    const offsetDelta = batchLastOffsetDelta(batch, position)
    slab.addBatch(
      row,
      batchLastSequence(batch, position),
      baseOffset + offsetDelta,
      offsetDelta,
      batchMaxTimestamp(batch, position),
    )
    if (slab.transactionFirstOffset(row) !== NONE) return null
    if (batchIsTransactional(batch, position)) this.#table.setTransaction(slot, baseOffset)
    else this.#table.touch(slot)
    return null
  }

  /**
   * Tracks an idempotent producer of another cluster like a local one, because it can outlive a failover and retry
   * (ADR 109). A transactional producer cannot continue here, so it is tracked only during a transaction. State
   * machines are not tracked: they never expire, and a restored cluster has the same IDs as its original.
   */
  #appendMirrored(producerId: number, batch: Buffer, position: number): CompletedTransaction | null {
    const isClient = producerId < MACHINE_PRODUCER_ID_MIN
    const isTransactional = batchIsTransactional(batch, position)
    const hasSequence = batchProducerEpoch(batch, position) >= 0 && batchBaseSequence(batch, position) >= 0
    if (isClient && !isTransactional && hasSequence)
      return this.hasOpenTransaction(producerId) ? null : this.append(batch, position)
    const completed = isClient && isTransactional ? this.append(batch, position) : null
    const slot = this.#table.find(producerId)
    if (slot !== NONE && !this.hasOpenTransaction(producerId)) this.#table.remove(slot)
    return completed
  }

  /**
   * Returns whether a batch would add a producer to a crowded partition, so that the leader must check that the
   * ID belongs to its sender. Users may share a transactional ID, whose producer ID the coordinator verifies.
   */
  needsTagCheck(batch: Buffer, position: number): boolean {
    if (this.count < this.#producersMax * CROWDED_SHARE || batchIsTransactional(batch, position)) return false
    const producerId = batchProducerId(batch, position)
    return producerId >= 0 && this.#table.find(producerId) === NONE
  }

  #appendMarker(producerId: number, batch: Buffer, position: number): CompletedTransaction | null {
    const marker = readEndTransactionMarker(batch, position)
    if (marker === null) return null
    const epoch = batchProducerEpoch(batch, position)
    const slot = this.#findOrAddSlot(producerId, epoch)
    const slab = this.#table.writableSlab(slot)
    const row = slabRowOf(slot)
    slab.setEpoch(row, epoch)
    slab.setCoordinatorEpoch(row, marker.coordinatorEpoch)
    slab.setLastTimestampMs(row, batchMaxTimestamp(batch, position))
    const firstOffset = slab.transactionFirstOffset(row)
    this.#table.setTransaction(slot, NONE)
    if (firstOffset === NONE) return null
    const lastOffset = batchBaseOffset(batch, position)
    this.#addUnreplicated(firstOffset, lastOffset)
    const lastStableOffset = this.#firstOpenOffset() ?? lastOffset + 1
    return { producerId, firstOffset, lastOffset, isAborted: !marker.committed, lastStableOffset }
  }

  #addUnreplicated(firstOffset: number, markerOffset: number): void {
    const unreplicated = this.#unreplicated
    while (unreplicated.length > 0 && unreplicated[unreplicated.length - 1]!.firstOffset > firstOffset)
      unreplicated.pop()
    unreplicated.push({ firstOffset, markerOffset })
  }

  /**
   * Returns the first offset of the oldest transaction that is open or whose marker is at or above
   * `highWatermark`, or null if there is none. `read_committed` consumers stop before this offset (E11).
   * `highWatermark` must never decrease.
   */
  firstUnstableOffset(highWatermark: number): number | null {
    const unreplicated = this.#unreplicated
    let committed = 0
    while (committed < unreplicated.length && unreplicated[committed]!.markerOffset < highWatermark)
      committed++
    if (committed > 0) unreplicated.splice(0, committed)
    const open = this.#firstOpenOffset()
    const ended = unreplicated[0]?.firstOffset ?? null
    const first = open === null || ended === null ? (open ?? ended) : Math.min(open, ended)
    return first === null ? null : Math.max(first, this.#logStartOffset)
  }

  /**
   * Returns whether this is the producer's last data batch or, if it has none, a marker of its current epoch.
   * Compaction retains such batches so that the producer state can be rebuilt without a snapshot.
   */
  isLastOfProducer(batch: Buffer, position: number): boolean {
    const producerId = batchProducerId(batch, position)
    if (isKeyedProducerId(producerId)) {
      const latest = this.keys.find(producerId, batchProducerEpoch(batch, position))
      return latest?.baseOffset === batchBaseOffset(batch, position)
    }
    const slot = this.#table.find(producerId)
    if (slot === NONE) return false
    const slab = this.#table.slab(slot)
    const row = slabRowOf(slot)
    if (slab.batchCount(row) > 0) return slab.lastOffset(row) === batchLastOffset(batch, position)
    return batchIsControl(batch, position) && batchProducerEpoch(batch, position) === slab.epoch(row)
  }

  /**
   * Yields each producer's current state and last batch, in no particular order. The state may change during
   * iteration: a producer that exists throughout is yielded exactly once.
   */
  *entries(): IterableIterator<ProducerSnapshotEntry> {
    const table = this.#table
    for (let slot = 0; slot < table.slotCount; slot++)
      if (table.isOccupied(slot)) yield table.slab(slot).describe(slabRowOf(slot))
  }

  /** Returns the producer with the oldest open transaction, or null if no transaction is open. */
  oldestOpenTransaction(): ProducerSnapshotEntry | null {
    const slot = this.#table.oldestTransactionSlot()
    return slot === NONE ? null : this.#table.slab(slot).describe(slabRowOf(slot))
  }

  /** Returns a copy-on-write snapshot of the producer state. The caller must release it. */
  takeSnapshot(): PendingProducerSnapshot {
    return this.#table.takeSnapshot(this.keys.blocks)
  }

  /**
   * Replaces the state with a Millrace or Kafka snapshot taken at `endOffset`. Returns null on success. If
   * the snapshot is invalid, returns an error code and leaves the state empty. No other method may be called
   * meanwhile.
   */
  async load(snapshot: Buffer, endOffset: number, timeSlice: TimeSlice): Promise<FormatErrorCode | null> {
    this.clear()
    const error = await timeSlice.run(
      visitProducerSnapshot(snapshot, endOffset, (entry) => this.#restore(entry)),
    )
    if (error !== null) this.clear()
    const slots = this.#slotsInListOrder()
    if (timeSlice.isExpired) await timeSlice.next()
    for (const slot of slots) this.#table.touch(slot)
    while (this.#freeCount < 0 && this.#evict()) if (timeSlice.isExpired) await timeSlice.next()
    return error
  }

  #restore(producer: ProducerSnapshotEntry): void {
    const { producerId, producerEpoch, lastOffset } = producer
    if (isKeyedProducerId(producerId)) {
      const { lastSequence: baseSequence, timestampMs: timeMs } = producer
      this.keys.set(producerId, producerEpoch, { baseSequence, baseOffset: lastOffset, timeMs })
      return
    }
    const existingSlot = this.#table.find(producerId)
    const slot = existingSlot === NONE ? this.#table.add(producerId, producerEpoch) : existingSlot
    const slab = this.#table.writableSlab(slot)
    const row = slabRowOf(slot)
    slab.setEpoch(row, producerEpoch)
    if (lastOffset >= 0)
      slab.addBatch(row, producer.lastSequence, lastOffset, producer.offsetDelta, producer.timestampMs)
    slab.setLastTimestampMs(row, producer.timestampMs)
    slab.setCoordinatorEpoch(row, producer.coordinatorEpoch)
    this.#table.setTransaction(slot, Math.max(NONE, producer.transactionFirstOffset))
  }

  /**
   * Returns the list order after loading a snapshot, whose entries are unordered. Open transactions are
   * sorted by first offset, and idle producers by last offset. Producers with only markers come first, in
   * file order.
   */
  #slotsInListOrder(): Uint32Array {
    const table = this.#table
    const slots = new Uint32Array(table.slotCount)
    const offsets = new Float64Array(table.slotCount)
    for (let slot = 0; slot < slots.length; slot++) {
      const slab = table.slab(slot)
      const open = slab.transactionFirstOffset(slabRowOf(slot))
      slots[slot] = slot
      offsets[slot] = open === NONE ? slab.lastOffset(slabRowOf(slot)) : open
    }
    return slots.sort((a, b) => offsets[a]! - offsets[b]!)
  }

  /**
   * Removes producers that have been inactive for `expirationMs`, and returns their number. Skips open
   * transactions and the broker's own state machines.
   */
  expire(nowMs: number, expirationMs: number): number {
    const table = this.#table
    let expired = 0
    for (let slot = 0; slot < table.slotCount; slot++) {
      if (!table.isOccupied(slot)) continue
      const slab = table.slab(slot)
      const row = slabRowOf(slot)
      if (slab.transactionFirstOffset(row) !== NONE || isPinned(slab, row)) continue
      if (nowMs - slab.lastTimestampMs(row) < expirationMs) continue
      table.remove(slot)
      expired++
    }
    return expired
  }

  /**
   * Advances the log start offset, which is the lower bound of `firstUnstableOffset`. Producer state from
   * deleted records is retained.
   */
  truncateHead(logStartOffset: number): void {
    assert(logStartOffset >= this.#logStartOffset, 'the log start offset must not decrease')
    this.#logStartOffset = logStartOffset
  }

  /** Discards all producer state, for when the log is reset. */
  clear(): void {
    this.#table.clear()
    this.keys.clear()
    this.#unreplicated = []
    this.#logStartOffset = 0
  }

  #findOrAddSlot(producerId: number, epoch: number): number {
    const existingSlot = this.#table.find(producerId)
    if (existingSlot !== NONE) return existingSlot
    if (this.#freeCount <= 0) this.#evict()
    return this.#table.add(producerId, epoch)
  }

  /**
   * The number of producers that can be added without an eviction. Open transactions count for at most half
   * of the limit, or one user's could displace all other producers. Their coordinators' memory limits them.
   */
  get #freeCount(): number {
    const uncounted = Math.max(0, this.#table.transactionCount - Math.ceil(this.#producersMax / 2))
    return this.#producersMax - this.count + uncounted
  }

  /** Evicts one producer, or returns false if none is idle. */
  #evict(): boolean {
    const slot = this.#table.oldestIdleSlot()
    if (slot !== NONE) this.#table.remove(slot)
    return slot !== NONE
  }

  #firstOpenOffset(): number | null {
    const slot = this.#table.oldestTransactionSlot()
    return slot === NONE ? null : this.#table.slab(slot).transactionFirstOffset(slabRowOf(slot))
  }
}

function isPinned(slab: ProducerSlab, row: number): boolean {
  return slab.producerId(row) >= MACHINE_PRODUCER_ID_MIN
}

/**
 * Returns whether `baseSequence` is the producer's next expected sequence. `epoch` must be the current epoch
 * or newer.
 */
function isNextSequence(slab: ProducerSlab, row: number, epoch: number, baseSequence: number): boolean {
  if (slab.epoch(row) === NO_PRODUCER_EPOCH) return true
  if (epoch !== slab.epoch(row)) return baseSequence === 0
  const last = slab.lastSequence(row)
  return baseSequence === (last === NO_SEQUENCE ? 0 : addToSequence(last, 1))
}
