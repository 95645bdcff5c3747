import { seededKey } from '../../base/seeded-key.ts'
import { tagOfProducer } from '../../protocol/producer-id-tag.ts'
import { MACHINE_PRODUCER_ID_MIN } from '../../protocol/record-batch.ts'
import { PendingProducerSnapshot, type SnapshotBlock } from './pending-producer-snapshot.ts'
import { ProducerSlab, SLAB_PRODUCERS_MAX } from './producer-slab.ts'
import { SlotLinkedLists } from './slot-linked-lists.ts'

/** The list of the broker's own state machines. */
const PINNED = 0
/** The list of producers with an open transaction, ordered by its first offset. */
const OPEN = 1
const FREE = 2
/** The first list of idle producers. Each user has one, with its least recently active producer first. */
const FIRST_IDLE = 3

const SLAB_BITS = 8
const NONE = -1

/** Converts a `ProducerTable` slot number to the row index within its slab. */
export function slabRowOf(slot: number): number {
  return slot & (SLAB_PRODUCERS_MAX - 1)
}

/**
 * Maps a partition's producer IDs to slots, each of which is a row in a `ProducerSlab`. Read through `slab`
 * and modify through `writableSlab`. Slabs are copy-on-write, so taking a snapshot copies only the list of
 * slabs.
 */
export class ProducerTable {
  /** By `seededKey`, because a client can produce with IDs of its choice. */
  #slots = new Map<number, number>()
  #slabs: (ProducerSlab | null)[] = []
  #lists = new SlotLinkedLists(FIRST_IDLE)
  /** The producer ID tag of each list of idle producers. */
  #tags: number[] = []
  /** The number of slots allocated so far, including freed slots. */
  #slotCount = 0

  get count(): number {
    return this.#slots.size
  }

  /** The number of producers with an open transaction. */
  get transactionCount(): number {
    return this.#lists.length(OPEN)
  }

  /** Returns the producer's slot, or −1 if the producer is unknown. */
  find(producerId: number): number {
    return this.#slots.get(seededKey(producerId)) ?? NONE
  }

  /** Adds a new producer as the most recently active, and returns its slot. */
  add(producerId: number, epoch: number): number {
    let slot = this.#lists.last(FREE)
    if (slot === NONE) slot = this.#slotCount++
    else this.#lists.remove(FREE, slot)
    this.#ensureCapacity(slot)
    this.writableSlab(slot).initRow(slabRowOf(slot), producerId, epoch)
    this.#slots.set(seededKey(producerId), slot)
    this.#lists.append(this.#listOf(this.slab(slot), slabRowOf(slot)), slot)
    return slot
  }

  /** Removes the producer in `slot`, and frees its slab if that becomes empty. */
  remove(slot: number): void {
    const slab = this.writableSlab(slot)
    const row = slabRowOf(slot)
    this.#lists.remove(this.#listOf(slab, row), slot)
    this.#slots.delete(seededKey(slab.producerId(row)))
    slab.free(row)
    if (slab.producerCount === 0) this.#slabs[slot >> SLAB_BITS] = null
    if (this.count === 0) this.clear()
    else this.#lists.append(FREE, slot)
  }

  /**
   * Returns the block of producer state (slab) that contains an occupied slot, for reading. It is valid until
   * the table is next modified.
   */
  slab(slot: number): ProducerSlab {
    return this.#slabs[slot >> SLAB_BITS]!
  }

  /**
   * Returns the slab of an occupied slot for immediate modification, copying it first if a snapshot
   * references it.
   */
  writableSlab(slot: number): ProducerSlab {
    const slab = this.#slabs[slot >> SLAB_BITS]!
    if (slab.snapshotRefCount === 0) return slab
    const copy = slab.copy(slab.capacity)
    this.#slabs[slot >> SLAB_BITS] = copy
    return copy
  }

  /** Moves the producer to the end of its list, which marks it as the most recent. */
  touch(slot: number): void {
    const list = this.#listOf(this.slab(slot), slabRowOf(slot))
    this.#lists.remove(list, slot)
    this.#lists.append(list, slot)
  }

  /** Sets the first offset of the producer's open transaction. Pass −1 to end the transaction. */
  setTransaction(slot: number, firstOffset: number): void {
    const slab = this.writableSlab(slot)
    const row = slabRowOf(slot)
    this.#lists.remove(this.#listOf(slab, row), slot)
    slab.setTransactionFirstOffset(row, firstOffset)
    this.#lists.append(this.#listOf(slab, row), slot)
  }

  /**
   * Returns the slot of the longest-idle producer of the user that has the most idle producers, or −1 if there
   * is none. Producers with an open transaction and the broker's own state machines are never idle.
   */
  oldestIdleSlot(): number {
    if (this.#tags.length === 0) return NONE
    let longest = FIRST_IDLE
    for (let list = FIRST_IDLE; list < FIRST_IDLE + this.#tags.length; list++)
      if (this.#lists.length(list) > this.#lists.length(longest)) longest = list
    return this.#lists.first(longest)
  }

  /** Returns the slot of the producer with the oldest open transaction, or −1 if there is none. */
  oldestTransactionSlot(): number {
    return this.#lists.first(OPEN)
  }

  /** The exclusive upper bound of the slot numbers in use. Lower slots may be free. */
  get slotCount(): number {
    return this.#slotCount
  }

  isOccupied(slot: number): boolean {
    const slab = this.#slabs[slot >> SLAB_BITS]
    return slab !== null && slab !== undefined && slab.producerId(slabRowOf(slot)) !== NONE
  }

  /** Returns a copy-on-write snapshot, which can be written to disk while the table changes. */
  takeSnapshot(otherBlocks: readonly SnapshotBlock[] = []): PendingProducerSnapshot {
    return new PendingProducerSnapshot([...this.#slabs.filter((slab) => slab !== null), ...otherBlocks])
  }

  clear(): void {
    this.#slots = new Map()
    this.#slabs = []
    this.#lists = new SlotLinkedLists(FIRST_IDLE)
    this.#tags = []
    this.#slotCount = 0
  }

  /**
   * Allocates or grows the slab for `slot`. Most partitions have few producers, so the first slab starts with
   * one row and doubles.
   */
  #ensureCapacity(slot: number): void {
    const index = slot >> SLAB_BITS
    const slab = this.#slabs[index] ?? null
    const row = slabRowOf(slot)
    if (slab !== null && row < slab.capacity) return
    let capacity = index === 0 ? 1 : SLAB_PRODUCERS_MAX
    while (capacity <= row) capacity *= 2
    this.#slabs[index] = slab === null ? new ProducerSlab(capacity) : slab.copy(capacity)
  }

  #listOf(slab: ProducerSlab, row: number): number {
    if (slab.transactionFirstOffset(row) !== NONE) return OPEN
    const producerId = slab.producerId(row)
    if (producerId >= MACHINE_PRODUCER_ID_MIN) return PINNED
    const tag = tagOfProducer(producerId)
    const index = this.#tags.indexOf(tag)
    if (index !== NONE) return FIRST_IDLE + index
    this.#tags.push(tag)
    return this.#lists.addList()
  }
}
