import { chunksOf, getOrCreate } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { elementHash, RANK_BITS, SPARSE_INDEX_BITS } from '../../../base/sketch/element-hash.ts'
import type { RetiredSlotsEvent } from '../adapter/adapter-event.ts'

const HOUR_MS = 3_600_000
/** The estimated memory of a retired slot. */
const SLOT_BYTES = 64
const CHECKPOINT_EVENT_SLOTS = 2_000

/**
 * The last sequence numbers of the idempotency slots whose replies were evicted. They take a fifteenth of the
 * memory, and suffice to reject a late retry instead of applying it again.
 */
export class RetiredSlots {
  readonly #memory: MemoryPool
  /** By user, the end of the hour in which the slot was last used, and the hash of its ID. */
  readonly #sequences = new Map<string, Map<number, Map<number, number>>>()

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Returns the highest sequence number with which a slot was retired, or -1. */
  sequenceOf(user: string, slotId: string): number {
    const hours = this.#sequences.get(user)
    if (hours === undefined) return -1
    const hash = hashOf(slotId)
    return Math.max(...Array.from(hours.values(), (sequences) => sequences.get(hash) ?? -1))
  }

  add(user: string, slotId: string, sequence: number, atMs: number): void {
    this.apply({ kind: 'retired-slots', user, atMs, slots: [[hashOf(slotId), sequence]] })
  }

  apply({ user, atMs, slots }: RetiredSlotsEvent): void {
    const hours = getOrCreate(this.#sequences, user, () => new Map())
    const sequences = getOrCreate(hours, Math.ceil(atMs / HOUR_MS) * HOUR_MS, () => new Map())
    const countBefore = sequences.size
    for (const [hash, sequence] of slots) sequences.set(hash, Math.max(sequence, sequences.get(hash) ?? 0))
    this.#memory.of(user).add((sequences.size - countBefore) * SLOT_BYTES)
  }

  removeExpired(isExpired: (atMs: number) => boolean): void {
    for (const [user, hours] of this.#sequences) {
      for (const [atMs, { size }] of hours) {
        if (!isExpired(atMs)) continue
        hours.delete(atMs)
        this.#memory.of(user).add(-size * SLOT_BYTES)
      }
      if (hours.size === 0) this.#sequences.delete(user)
    }
  }

  *checkpoint(): Generator<RetiredSlotsEvent, void, undefined> {
    for (const [user, hours] of this.#sequences)
      for (const [atMs, sequences] of hours)
        for (const slots of chunksOf([...sequences], CHECKPOINT_EVENT_SLOTS))
          yield { kind: 'retired-slots', user, atMs, slots }
  }
}

/** Returns a 50-bit hash. A collision can only reject a request of the same user. */
function hashOf(slotId: string): number {
  const half = (salt: string) => elementHash(Buffer.from(salt + slotId)) >>> RANK_BITS
  return half('a') * 2 ** SPARSE_INDEX_BITS + half('b')
}
