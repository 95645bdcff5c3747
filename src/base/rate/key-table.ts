import { type ByteAccount, textBytes } from '../byte-account.ts'
import { type HashSecret, keyHash } from './key-hash.ts'
import type { MeterRow } from './meter.ts'

/** The size limits of a `KeyTable`, and the hash secret that prevents hash flooding. */
export interface KeyTableOptions {
  readonly keysMax: number
  readonly secret: HashSecret
  /** The memory account shared with other tables. The table stops growing when the account is full. */
  readonly account: Pick<ByteAccount, 'fits' | 'add'>
  /** Whether the owner stores the rows that `takeChanged` reports. */
  readonly isPersisted?: boolean
  /** Returns how much usage would be forgotten with a row. A key with 0 is idle. */
  usageOf(row: MeterRow): number
  /** Called for each key that is forgotten although it is not idle. */
  onEvict(): void
}

/** A key's row in a `KeyTable`. It is valid only until the next key is inserted. */
interface KeyRow extends MeterRow {
  /** Flags the row as changed, so that `takeChanged` reports it. */
  markChanged(): void
}

/**
 * A key of a table that is being drained. `isChanged` is true if `takeChanged` has not reported its latest
 * change.
 */
export interface DrainedKey {
  readonly key: string
  readonly isChanged: boolean
}

/** A shard is split before it has more keys or cells. Rebuilding it takes a few milliseconds. */
const SHARD_KEYS_MAX = 8_192
const SHARD_CELLS_MAX = 524_288
/** A shard reuses the slots of idle keys instead of growing if at least this part of its keys is idle. */
const IDLE_SHARE_MIN = 1 / 8
/** The most keys that a shard compares at once, because all shards of a table become full at the same time. */
const SAMPLE_KEYS_MAX = 256
/** The part of such a sample that a full shard selects for eviction. */
const VICTIM_SHARE = 1 / 32
const CAPACITY_MIN = 8
/** The maximum number of cells per array. It bounds the cost of copying when an array grows. */
const BLOCK_CELLS_MAX = 32_768
const BYTES_PER_KEY = 31
const BYTES_PER_CELL = 8
/** The estimated memory overhead of a shard, excluding its rows. */
const SHARD_BYTES = 1_000
/** The memory for key texts that a shard starts with. */
const TEXT_BYTES_MIN = 256

/** The flag in the lowest bit of the link to the next slot. */
const IS_CHANGED = 1
/** The usage of an idle key whose stored row still has usage, as after a reset. It outlasts other idle keys. */
const UNSAVED_USAGE = Number.MIN_VALUE

/**
 * A compact hash table from string keys to fixed-width rows of numbers, stored in typed arrays. The overhead
 * is 21 to 35 bytes per key. New keys replace idle keys before the table grows. A table that cannot grow evicts
 * the keys with the least usage. The table is sharded, so that growing causes no long pause.
 */
export class KeyTable {
  readonly #width: number
  readonly #options: KeyTableOptions
  /**
   * The shard for each value of a hash's high bits. Adjacent entries can share a shard (extendible hashing: Fagin
   * et al., ACM TODS 4(3), 1979).
   */
  #shards: (Shard | undefined)[] = [undefined]
  #trimCursor = 0
  readonly #counts: Counts = { keys: 0, changes: 0 }
  /** The latest key, its hash and its row if it has one, because one check looks its key up several times. */
  #latestKey: string | null = null
  #latestHash = 0
  #latestRow: SlotRow | null = null

  constructor(width: number, options: KeyTableOptions) {
    this.#width = width
    this.#options = options
  }

  get keyCount(): number {
    return this.#counts.keys
  }

  /** Returns a key's row, or null if the key is absent. */
  find(key: string): KeyRow | null {
    if (key !== this.#latestKey) {
      const hash = keyHash(key, this.#options.secret)
      const shard = this.#shards[this.#indexOf(hash)]
      const slot = shard?.find(key, hash) ?? -1
      this.#latestKey = key
      this.#latestHash = hash
      this.#latestRow = slot < 0 ? null : shard!.rowOf(slot)
    }
    return this.#latestRow
  }

  /** Returns a key's row for writing and flags it as changed. A new key gets a row of zeros. */
  getOrCreate(key: string): MeterRow {
    const row = this.find(key) ?? this.#add(key)
    row?.markChanged()
    return row ?? { cells: new Float64Array(this.#width), at: 0 }
  }

  /** Overwrites a key's row with cells from `takeChanged`, without flagging it as changed. */
  restore(key: string, cells: ArrayLike<number>): void {
    const row = this.find(key) ?? this.#add(key)
    row?.cells.set(cells, row.at)
  }

  /**
   * Passes each changed key to `visit` and clears its changed flag, until `visit` returns 'enough'. Returns
   * whether all changed keys were visited.
   */
  takeChanged(visit: (key: string, row: MeterRow) => 'more' | 'enough'): boolean {
    for (const shard of this.#shards) {
      if (this.#counts.changes === 0) break
      if (shard === undefined) continue
      for (let slot = 0; shard.changedCount > 0; slot++) {
        if (!shard.clearChanged(slot)) continue
        if (visit(shard.keys[slot]!, shard.rowOf(slot)) === 'enough') return false
      }
    }
    return true
  }

  /**
   * Iterates over the current keys, even if the table is drained meanwhile. May include keys that are added
   * later.
   */
  keys(): Iterable<string> {
    const lists = Array.from(new Set(this.#shards), (shard) => shard?.keys ?? [])
    return (function* () {
      for (const keys of lists)
        for (let slot = 0, count = keys.length; slot < count; slot++)
          if (keys[slot] !== undefined) yield keys[slot]!
    })()
  }

  /** Iterates over all keys, and frees each shard after its last key. Do not add keys meanwhile. */
  *drain(): Generator<DrainedKey, void, undefined> {
    for (const [index, shard] of this.#shards.entries()) {
      if (shard === undefined) continue
      for (const [slot, key] of shard.keys.entries())
        if (key !== undefined) yield { key, isChanged: shard.clearChanged(slot) }
      this.#shards.fill(undefined, index, this.#shards.lastIndexOf(shard) + 1)
      this.#latestKey = null
      shard.close()
    }
  }

  /** Frees the memory of the next shard's idle keys if they are the majority. Returns how many cells it has read. */
  trim(): number {
    const shard = this.#shards[this.#trimCursor % this.#shards.length]
    if (shard === undefined) return 0
    this.#trimCursor = this.#shards.lastIndexOf(shard) + 1
    const slots = shard.usedSlots()
    if (slots.length < shard.count / 2) this.#rebuild(shard, slots, 1)
    return shard.count * this.#width
  }

  /** Adds the key that `find` has just missed. Returns null if the key is too long for the remaining memory. */
  #add(key: string): KeyRow | null {
    const hash = this.#latestHash
    this.#shards[0] ??= new Shard(this.#width, this.#options, this.#counts, CAPACITY_MIN)
    const old = this.#shards[this.#indexOf(hash)]!
    // Shards grow evenly. Different thresholds keep them from splitting at the same time.
    const share = 0.5 + (hash >>> 0) / 2 ** 33
    if (old.count >= share * Math.min(SHARD_KEYS_MAX, SHARD_CELLS_MAX / this.#width)) {
      if (this.#shards.indexOf(old) === this.#shards.lastIndexOf(old))
        this.#shards = this.#shards.flatMap((shard) => [shard, shard])
      this.#rebuild(old, old.usedSlots(), 2)
    }
    const shard = this.#shards[this.#indexOf(hash)]!
    const slot = shard.add(key, hash)
    if (slot < 0) this.#options.onEvict()
    this.#latestRow = slot < 0 ? null : shard.rowOf(slot)
    return this.#latestRow
  }

  /** Replaces a shard with `partCount` new ones, which get the keys in `slots`. */
  #rebuild(old: Shard, slots: readonly number[], partCount: number): void {
    const first = this.#shards.indexOf(old)
    const length = (this.#shards.lastIndexOf(old) + 1 - first) / partCount
    old.close()
    for (let start = first; this.#shards[start] === old; start += length) {
      const isInPart = (index: number) => index >= start && index < start + length
      const moved = slots.filter((slot) => isInPart(this.#indexOf(old.hashOf(slot))))
      const shard = new Shard(this.#width, this.#options, this.#counts, Math.max(CAPACITY_MIN, moved.length))
      for (const slot of moved) shard.moveFrom(old, slot)
      this.#shards.fill(shard, start, start + length)
    }
    this.#latestKey = null
  }

  /** Selects a shard by the high bits of a hash. The low bits select the chain within the shard. */
  #indexOf(hash: number): number {
    return Math.floor(((hash >>> 0) / 2 ** 32) * this.#shards.length)
  }
}

/** Running totals over all shards of a table, which can have a thousand shards. */
interface Counts {
  keys: number
  changes: number
}

const NO_CELLS = new Float64Array(0)

/** One shard of a `KeyTable`: a chained hash table with one row per slot. */
class Shard {
  count = 0
  changedCount = 0
  /**
   * The key of each slot. Undefined if the key was evicted to free memory for a longer key in another slot.
   */
  readonly keys: (string | undefined)[] = []
  #textBytes = 0
  /** The peak memory of the key strings. The account is charged for this amount. */
  #textBytesMax = TEXT_BYTES_MIN
  /** The rows, in arrays of `2 ** #blockBits` slots each. The last array may be shorter. */
  readonly #blocks: Float64Array[] = []
  readonly #blockBits: number
  /**
   * Two adjacent integers per slot: the key's hash, and `(next slot + 1) << 1 | IS_CHANGED`. A link of 0
   * ends the chain.
   */
  #links = new Int32Array(0)
  /** The first slot of each hash chain plus 1, or 0 if the chain is empty. */
  #chainHeads = new Int32Array(CAPACITY_MIN)
  readonly #width: number
  readonly #options: KeyTableOptions
  readonly #counts: Counts
  /** The slots to reuse next, last first, and the highest usage that they had when they were selected. */
  #victims: number[] = []
  #victimUsageMax = 0
  /** The slot that is evicted first among keys with equal usage. It rotates, so that old keys go first. */
  #firstVictim = 0

  constructor(width: number, options: KeyTableOptions, counts: Counts, capacity: number) {
    this.#counts = counts
    this.#width = width
    this.#blockBits = Math.max(0, Math.floor(Math.log2(BLOCK_CELLS_MAX / width)))
    this.#options = options
    options.account.add(SHARD_BYTES + TEXT_BYTES_MIN)
    this.#resize(capacity)
  }

  hashOf(slot: number): number {
    return this.#links[slot * 2]!
  }

  rowOf(slot: number): SlotRow {
    const first = (slot >> this.#blockBits) << this.#blockBits
    return new SlotRow(this, slot, this.#blocks[slot >> this.#blockBits]!, (slot - first) * this.#width)
  }

  /** Returns the shard's memory to the account. */
  close(): void {
    const slotBytes = (this.#links.length / 2) * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width)
    this.#options.account.add(-SHARD_BYTES - slotBytes - this.#textBytesMax)
    this.#counts.changes -= this.changedCount
    this.#counts.keys -= this.keys.filter((key) => key !== undefined).length
  }

  /** Returns the key's slot, or -1 if the key is absent. */
  find(key: string, hash: number): number {
    const links = this.#links
    let slot = this.#chainHeads[hash & (this.#chainHeads.length - 1)]! - 1
    while (slot >= 0 && (links[slot * 2] !== hash || this.keys[slot] !== key))
      slot = (links[slot * 2 + 1]! >> 1) - 1
    return slot
  }

  #isChanged(slot: number): boolean {
    return (this.#links[slot * 2 + 1]! & IS_CHANGED) !== 0
  }

  markChanged(slot: number): void {
    if (this.#isChanged(slot)) return
    this.#links[slot * 2 + 1]! |= IS_CHANGED
    this.changedCount++
    this.#counts.changes++
  }

  /** Clears a slot's changed flag, and returns whether it was set. */
  clearChanged(slot: number): boolean {
    if (!this.#isChanged(slot)) return false
    this.#links[slot * 2 + 1]! &= ~IS_CHANGED
    this.changedCount--
    this.#counts.changes--
    return true
  }

  #nextOf(slot: number): number {
    return this.#links[slot * 2 + 1]! >> 1
  }

  #setNext(slot: number, next: number): void {
    this.#links[slot * 2 + 1] = (next << 1) | (this.#links[slot * 2 + 1]! & IS_CHANGED)
  }

  /**
   * Returns the key's slot, or -1 if the account is full and the key is longer than all keys of the shard
   * together.
   */
  add(key: string, hash: number): number {
    const { account } = this.#options
    const bytes = textBytes(key)
    const missingBytes = this.#textBytes + bytes - this.#textBytesMax
    const canFitText = missingBytes <= 0 || this.#counts.keys === 0 || account.fits(missingBytes)
    if (!canFitText && bytes > this.#textBytesMax) return -1
    const slot = this.#freeSlot(canFitText)
    while (!canFitText && this.#textBytes + bytes > this.#textBytesMax) this.#freeSlot(false)
    return this.#insert(slot, key, hash)
  }

  /** Takes over a key with its row from another shard. This shard must have a spare slot. */
  moveFrom(old: Shard, oldSlot: number): void {
    const slot = this.#insert(this.count++, old.keys[oldSlot]!, old.hashOf(oldSlot))
    const from = old.rowOf(oldSlot)
    const to = this.rowOf(slot)
    for (let cell = 0; cell < this.#width; cell++) to.cells[to.at + cell] = from.cells[from.at + cell]!
    if (old.#isChanged(oldSlot)) this.markChanged(slot)
  }

  #insert(slot: number, key: string, hash: number): number {
    this.#counts.keys++
    this.keys[slot] = key
    this.#textBytes += textBytes(key)
    if (this.#textBytes > this.#textBytesMax) {
      this.#options.account.add(this.#textBytes - this.#textBytesMax)
      this.#textBytesMax = this.#textBytes
    }
    this.#links[slot * 2] = hash
    this.#link(slot)
    return slot
  }

  #link(slot: number): void {
    const chain = this.#links[slot * 2]! & (this.#chainHeads.length - 1)
    this.#setNext(slot, this.#chainHeads[chain]!)
    this.#chainHeads[chain] = slot + 1
  }

  /** Returns whether the shard has a spare slot, after growing by 25 % if the limits allow that. */
  #grow(): boolean {
    const { keysMax, account } = this.#options
    if (this.count > 0 && this.#counts.keys >= keysMax) return false
    if (this.count * 2 < this.#links.length) return true
    const addedCount = Math.min(keysMax - this.#counts.keys, Math.ceil(this.count / 4))
    if (!account.fits(addedCount * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width))) return false
    this.#resize(this.count + addedCount)
    return true
  }

  #resize(capacity: number): void {
    this.#options.account.add((capacity - this.count) * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width))
    this.#links = copyInto(this.#links, new Int32Array(capacity * 2))
    const blockSlots = 2 ** this.#blockBits
    for (let block = this.count >> this.#blockBits; block * blockSlots < capacity; block++) {
      const slots = Math.min(blockSlots, capacity - block * blockSlots)
      const cells = new Float64Array(slots * this.#width)
      this.#blocks[block] = copyInto(this.#blocks[block] ?? NO_CELLS, cells)
    }
    if (capacity > this.#chainHeads.length) {
      this.#chainHeads = new Int32Array(2 ** Math.ceil(Math.log2(capacity)))
      for (let slot = 0; slot < this.count; slot++) if (this.keys[slot] !== undefined) this.#link(slot)
    }
  }

  #usageOf(slot: number): number {
    if (this.keys[slot] === undefined) return 0
    const isUnsaved = this.#options.isPersisted && this.#isChanged(slot)
    return this.#options.usageOf(this.rowOf(slot)) || (isUnsaved ? UNSAVED_USAGE : 0)
  }

  /** Returns the slots of the keys that are not idle. */
  usedSlots(): number[] {
    return this.keys.map((_, slot) => slot).filter((slot) => this.#usageOf(slot) > 0)
  }

  /** Returns an empty slot: a spare one, else an idle key's, else a new one, else that of a key with little usage. */
  #freeSlot(mayGrow: boolean): number {
    if (mayGrow && this.count * 2 < this.#links.length && this.#grow()) return this.count++
    for (;;) {
      const isIdleNext = this.#victims.length > 0 ? this.#victimUsageMax === 0 : this.#selectIdle(mayGrow)
      if (!isIdleNext && mayGrow && this.#grow()) {
        this.#victims = []
        return this.count++
      }
      if (this.#victims.length === 0) this.#selectLeastUsed(mayGrow)
      const slot = this.#victims.pop()
      if (slot === undefined) continue
      const usage = this.#usageOf(slot)
      // The key has been used since it was selected.
      if (usage > this.#victimUsageMax) continue
      if (usage > UNSAVED_USAGE) this.#options.onEvict()
      return this.#remove(slot)
    }
  }

  /** Returns evenly spaced slots from `#firstVictim`. An empty slot is of no use if a key's text needs memory. */
  #sample(withEmpty: boolean): number[] {
    const stride = Math.ceil(this.count / SAMPLE_KEYS_MAX)
    const slots: number[] = []
    for (let distance = 0; distance < this.count; distance += stride) {
      const slot = (this.#firstVictim + distance) % this.count
      if (withEmpty || this.keys[slot] !== undefined) slots.push(slot)
    }
    return slots
  }

  /** Selects idle keys as victims. Returns false if they are too few to be worth further samples. */
  #selectIdle(withEmpty: boolean): boolean {
    const sample = this.#sample(withEmpty)
    const idle = sample.filter((slot) => this.#usageOf(slot) === 0)
    if (idle.length < sample.length * IDLE_SHARE_MIN) return false
    this.#setVictims(idle, 0)
    return true
  }

  #selectLeastUsed(withEmpty: boolean): void {
    const sample = this.#sample(withEmpty).map((slot) => ({ slot, usage: this.#usageOf(slot) }))
    const least = sample.sort((a, b) => a.usage - b.usage).slice(0, Math.ceil(sample.length * VICTIM_SHARE))
    const slots = least.map(({ slot }) => slot)
    this.#setVictims(slots, least.at(-1)?.usage ?? 0)
  }

  #setVictims(slots: number[], usageMax: number): void {
    this.#victims = slots.reverse()
    this.#victimUsageMax = usageMax
    this.#firstVictim = (slots[0] ?? this.#firstVictim) + 1
  }

  #remove(slot: number): number {
    const key = this.keys[slot]
    if (key === undefined) return slot
    this.#unlink(slot)
    this.clearChanged(slot)
    this.keys[slot] = undefined
    this.#textBytes -= textBytes(key)
    this.#counts.keys--
    const { cells, at } = this.rowOf(slot)
    cells.fill(0, at, at + this.#width)
    return slot
  }

  #unlink(slot: number): void {
    const chain = this.#links[slot * 2]! & (this.#chainHeads.length - 1)
    const next = this.#nextOf(slot)
    let previous = this.#chainHeads[chain]! - 1
    if (previous === slot) {
      this.#chainHeads[chain] = next
      return
    }
    while (this.#nextOf(previous) !== slot + 1) previous = this.#nextOf(previous) - 1
    this.#setNext(previous, next)
  }
}

class SlotRow implements KeyRow {
  readonly #shard: Shard
  readonly #slot: number
  readonly cells: Float64Array
  readonly at: number

  constructor(shard: Shard, slot: number, cells: Float64Array, at: number) {
    this.#shard = shard
    this.#slot = slot
    this.cells = cells
    this.at = at
  }

  markChanged(): void {
    this.#shard.markChanged(this.#slot)
  }
}

function copyInto<Numbers extends Int32Array | Float64Array>(old: Numbers, larger: Numbers): Numbers {
  larger.set(old)
  return larger
}
