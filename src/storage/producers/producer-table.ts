import { PendingProducerSnapshot } from './pending-producer-snapshot.ts'
import { ProducerSlab, SLAB_PRODUCERS_MAX } from './producer-slab.ts'
import { SlotLinkedLists } from './slot-linked-lists.ts'

/** The list of producers without an open transaction, least recently active first. */
const IDLE = 0
/** The list of producers with an open transaction, ordered by its first offset. */
const OPEN = 1
const FREE = 2
const LIST_COUNT = 3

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
  #slots = new Map<number, number>()
  #slabs: (ProducerSlab | null)[] = []
  #lists = new SlotLinkedLists(LIST_COUNT)
  /** The number of slots allocated so far, including freed slots. */
  #slotCount = 0

  get count(): number {
    return this.#slots.size
  }

  /** Returns the producer's slot, or −1 if the producer is unknown. */
  find(producerId: number): number {
    return this.#slots.get(producerId) ?? NONE
  }

  /** Adds a new producer as the most recently active, and returns its slot. */
  add(producerId: number, epoch: number): number {
    let slot = this.#lists.last(FREE)
    if (slot === NONE) slot = this.#slotCount++
    else this.#lists.remove(FREE, slot)
    this.#ensureCapacity(slot)
    this.writableSlab(slot).initRow(slabRowOf(slot), producerId, epoch)
    this.#slots.set(producerId, slot)
    this.#lists.append(IDLE, slot)
    return slot
  }

  /** Removes the producer in `slot`, and frees its slab if that becomes empty. */
  remove(slot: number): void {
    const slab = this.writableSlab(slot)
    const row = slabRowOf(slot)
    this.#lists.remove(listOf(slab, row), slot)
    this.#slots.delete(slab.producerId(row))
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
    const list = listOf(this.slab(slot), slabRowOf(slot))
    this.#lists.remove(list, slot)
    this.#lists.append(list, slot)
  }

  /** Sets the first offset of the producer's open transaction. Pass −1 to end the transaction. */
  setTransaction(slot: number, firstOffset: number): void {
    const slab = this.writableSlab(slot)
    const row = slabRowOf(slot)
    this.#lists.remove(listOf(slab, row), slot)
    slab.setTransactionFirstOffset(row, firstOffset)
    this.#lists.append(listOf(slab, row), slot)
  }

  /**
   * Returns the slot of the least recently active producer without an open transaction, or −1 if there is
   * none.
   */
  oldestIdleSlot(): number {
    return this.#lists.first(IDLE)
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
  takeSnapshot(): PendingProducerSnapshot {
    return new PendingProducerSnapshot(this.#slabs.filter((slab) => slab !== null))
  }

  clear(): void {
    this.#slots = new Map()
    this.#slabs = []
    this.#lists = new SlotLinkedLists(LIST_COUNT)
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
}

function listOf(slab: ProducerSlab, row: number): number {
  return slab.transactionFirstOffset(row) === NONE ? IDLE : OPEN
}
