import { chunksOf, getOrCreate } from '../../../base/collections.ts'
import type { MemoryAccount, MemoryPool } from '../../../base/memory-pool.ts'
import { elementHash, RANK_BITS, SPARSE_INDEX_BITS } from '../../../base/sketch/element-hash.ts'
import type { RetiredSlotsEvent } from '../adapter/adapter-event.ts'

/** Slots are removed in groups of this duration. It is also their minimum retention. */
const PERIOD_MS = 900_000
/** The estimated memory of a retired slot. */
const SLOT_BYTES = 64
const CHECKPOINT_EVENT_SLOTS = 2_000

/**
 * The last sequence numbers of the idempotency slots whose replies were evicted. They take a fifteenth of the
 * memory, and suffice to reject a late retry instead of applying it again.
 */
export class RetiredSlots {
  readonly #memory: MemoryPool
  /** By user, the end of the period in which the slot was last used, and the hash of its ID. */
  readonly #sequences = new Map<string, Map<number, Map<number, number>>>()

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  memoryOf(user: string): MemoryAccount {
    return this.#memory.of(user).resource('the list of retired slots')
  }

  /** Returns the highest sequence number with which a slot was retired, or -1. */
  sequenceOf(user: string, slotId: string): number {
    const periods = this.#sequences.get(user)
    if (periods === undefined) return -1
    const hash = hashOf(slotId)
    return Math.max(...Array.from(periods.values(), (sequences) => sequences.get(hash) ?? -1))
  }

  add(user: string, slotId: string, sequence: number, atMs: number): void {
    this.apply({ kind: 'retired-slots', user, atMs, slots: [[hashOf(slotId), sequence]] })
  }

  apply({ user, atMs, slots }: RetiredSlotsEvent): void {
    const periods = getOrCreate(this.#sequences, user, () => new Map())
    const sequences = getOrCreate(periods, Math.ceil(atMs / PERIOD_MS) * PERIOD_MS, () => new Map())
    const countBefore = sequences.size
    for (const [hash, sequence] of slots) sequences.set(hash, Math.max(sequence, sequences.get(hash) ?? 0))
    this.memoryOf(user).add((sequences.size - countBefore) * SLOT_BYTES)
  }

  removeExpired(isExpired: (atMs: number) => boolean): void {
    for (const [user, periods] of this.#sequences)
      for (const atMs of periods.keys()) if (isExpired(atMs)) this.#remove(user, atMs)
  }

  /** Removes the slots of a user's oldest period, unless their clients may still be retrying. */
  removeOldest(user: string, nowMs: number): void {
    const atMs = Math.min(...(this.#sequences.get(user)?.keys() ?? []))
    if (nowMs - atMs >= PERIOD_MS) this.#remove(user, atMs)
  }

  #remove(user: string, atMs: number): void {
    const periods = this.#sequences.get(user)!
    this.memoryOf(user).add(-periods.get(atMs)!.size * SLOT_BYTES)
    periods.delete(atMs)
    if (periods.size === 0) this.#sequences.delete(user)
  }

  *checkpoint(): Generator<RetiredSlotsEvent, void, undefined> {
    for (const [user, periods] of this.#sequences)
      for (const [atMs, sequences] of periods)
        for (const slots of chunksOf([...sequences], CHECKPOINT_EVENT_SLOTS))
          yield { kind: 'retired-slots', user, atMs, slots }
  }
}

/** Returns a 50-bit hash. A collision can only reject a request of the same user. */
function hashOf(slotId: string): number {
  const half = (salt: string) => elementHash(Buffer.from(salt + slotId)) >>> RANK_BITS
  return half('a') * 2 ** SPARSE_INDEX_BITS + half('b')
}
