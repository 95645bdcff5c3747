import type { MemoryPool } from '../../base/memory-pool.ts'
import { ROW_HASH_BYTES } from '../../model/broker/outboxes.ts'
import { StateMap } from '../../state-machine/state-map.ts'

/** The memory of a batch, without its hashes. */
const BATCH_BYTES = 160
/** A relay starts at most 50 batches per second, so these are at least the last 10 minutes. */
const BATCHES_MAX = 30_000
/** Keeps a lookup, which reads every hash, to a few milliseconds. */
const BYTES_MAX = 16 * 1024 * 1024
/** Forgetting sorts all batches, so it removes this part of them at once. */
const FORGOTTEN_SHARE = 1 / 8

/** The rows of one batch. `newestMs` is the latest creation time among them, by the database's clock. */
export interface RememberedBatch {
  readonly batch: number
  readonly newestMs: number
  readonly hashes: Buffer
}

/** A string of Latin-1 characters takes a tenth of the memory of a small Buffer. */
type StoredBatch = Omit<RememberedBatch, 'hashes'> & { readonly hashes: string }

/** The hashes of the rows that one outbox has applied most recently. Only memory limits it, and no clock. */
export class RowHistory {
  bytes = 0
  readonly #batches = new StateMap<number, StoredBatch>()
  readonly #memory: MemoryPool
  /** Unknown if a replay reaches a batch before its outbox. */
  #user: string | undefined

  constructor(memory: MemoryPool, user: string | undefined) {
    this.#memory = memory
    this.#user = user
  }

  /** Moves the charge for all batches to the outbox's current user, who alone can make it forget them. */
  chargeTo(user: string): void {
    if (user === this.#user) return
    this.#memory.of(this.#user).add(-this.bytes)
    this.#memory.of(user).add(this.bytes)
    this.#user = user
  }

  /** The latest creation time among all rows. */
  get newestMs(): number {
    return Math.max(0, ...Array.from(this.#batches.entries(), ([, { newestMs }]) => newestMs))
  }

  get isFull(): boolean {
    return this.#batches.size >= BATCHES_MAX || this.bytes >= BYTES_MAX
  }

  /** Returns the `newestMs` of a batch, or undefined if it had no rows. */
  newestMsOf(batch: number): number | undefined {
    return this.#batches.get(batch)?.newestMs
  }

  set({ batch, newestMs, hashes }: RememberedBatch): void {
    this.#charge(batch, -1)
    this.#batches.set(batch, { batch, newestMs, hashes: hashes.toString('latin1') })
    this.#charge(batch, 1)
  }

  /** Chooses the oldest batches to forget, except `keptBatch`. Returns null if there are none. */
  oldestPart(keptBatch: number | null): { readonly endBatch: number; readonly newestMs: number } | null {
    const batches: StoredBatch[] = []
    this.#batches.forEachValue((stored) => stored.batch !== keptBatch && batches.push(stored))
    if (batches.length === 0) return null
    const part = batches
      .sort((a, b) => a.batch - b.batch)
      .slice(0, Math.ceil(batches.length * FORGOTTEN_SHARE))
    return { endBatch: part.at(-1)!.batch + 1, newestMs: Math.max(...part.map(({ newestMs }) => newestMs)) }
  }

  forgetBefore(endBatch: number): void {
    this.#batches.forEachValue(({ batch }) => {
      if (batch >= endBatch) return
      this.#charge(batch, -1)
      this.#batches.delete(batch)
    })
  }

  /** Returns the indexes of the hashes that a batch other than `skippedBatch` has. */
  find(wanted: Buffer, skippedBatch: number | null): number[] {
    const text = wanted.toString('latin1')
    const indexes = new Map<string, number>()
    // Few hashes pass this filter, so the scan allocates almost nothing.
    const filter = new Uint8Array(1 << 20)
    for (let at = 0; at < text.length; at += ROW_HASH_BYTES) {
      indexes.set(text.slice(at, at + ROW_HASH_BYTES), at / ROW_HASH_BYTES)
      filter[filterSlot(text, at)] = 1
    }
    const found = new Set<number | undefined>()
    this.#batches.forEachValue(({ batch, hashes }) => {
      if (batch === skippedBatch) return
      for (let at = 0; at < hashes.length; at += ROW_HASH_BYTES)
        if (filter[filterSlot(hashes, at)] === 1)
          found.add(indexes.get(hashes.slice(at, at + ROW_HASH_BYTES)))
    })
    return [...found].filter((index) => index !== undefined)
  }

  *checkpoint(): Generator<RememberedBatch, void, undefined> {
    for (const [, stored] of this.#batches.checkpointEntries())
      yield { ...stored, hashes: Buffer.from(stored.hashes, 'latin1') }
  }

  #charge(batch: number, sign: 1 | -1): void {
    const stored = this.#batches.get(batch)
    if (stored === undefined) return
    const bytes = sign * (BATCH_BYTES + stored.hashes.length)
    this.bytes += bytes
    this.#memory.of(this.#user).add(bytes)
  }
}

function filterSlot(hashes: string, at: number): number {
  return (hashes.charCodeAt(at) << 12) ^ (hashes.charCodeAt(at + 1) << 4) ^ hashes.charCodeAt(at + 2)
}
