import { type ByteAccount, textBytes } from '../byte-account.ts'
import { type HashSecret, keyHash } from './key-hash.ts'
import type { Row } from './meter.ts'

/** The bounds of a table, and the secret that keeps strangers from choosing keys of one hash. */
export interface KeyRoom {
  readonly keysMax: number
  readonly secret: HashSecret
  /** The memory that the table shares with others. Where that is taken, it grows no more. */
  readonly account: ByteAccount
}

/** The row of a key in a table; its place is good until another key is opened. */
interface KeyRow extends Row {
  /** Has the key handed over by `takeChanged`. */
  changed(): void
}

/** A key of a table that is being emptied. `isChanged`: `takeChanged` has not returned its latest change. */
export interface DrainedKey {
  readonly key: string
  readonly isChanged: boolean
}

/** Copying and sorting anew so many keys takes less than a millisecond. */
const SHARD_KEYS_MAX = 8_192
/** Standard deviations of the number of keys that fall to a shard: one in 30,000 has more. */
const SPREAD = 4
const CAPACITY_MIN = 8
/** The most numbers that lie in one array, since an array that grows is copied. */
const BLOCK_CELLS_MAX = 32_768
const BYTES_PER_KEY = 31
const BYTES_PER_CELL = 8
/** The objects of a shard, without its rows. */
const SHARD_BYTES = 1_000
/** The memory for key texts that a shard starts with. */
const TEXT_BYTES_MIN = 256

/** Marks of a key: the lowest bits of the number that says which slot follows. */
const IS_WARM = 1
const IS_CHANGED = 2
const MARK_BITS = 2
const MARKS = IS_WARM | IS_CHANGED

/**
 * A row of numbers for each of many keys, in arrays: beside its numbers and its text a key takes 21 to 35 bytes. Where there is no room
 * for a new key, the coldest makes some. What grows at a time is a small part of the whole, so that nobody waits for it.
 */
export class KeyTable {
  readonly #width: number
  readonly #room: KeyRoom
  readonly #shards: (Shard | undefined)[]
  /** For a shard that there was no memory to create: the index of the shard that holds its keys. */
  #redirects: Map<number, number> | null = null
  readonly #counts: Counts = { keys: 0, evictions: 0, changes: 0 }

  constructor(width: number, room: KeyRoom) {
    const shardCount = Math.ceil(room.keysMax / SHARD_KEYS_MAX)
    const share = room.keysMax / shardCount
    // Chance gives some more keys than others: none is to make room while the whole has some.
    const spread = shardCount === 1 ? 0 : SPREAD * Math.sqrt(share)
    this.#width = width
    this.#room = { ...room, keysMax: Math.ceil(share + spread) }
    this.#shards = Array.from({ length: shardCount }, () => undefined)
  }

  get keyCount(): number {
    return this.#counts.keys
  }

  /** The number of keys that have made room for others. */
  get evictionCount(): number {
    return this.#counts.evictions
  }

  /** The row of a key, which is warm from now on; null: there is none. */
  find(key: string): KeyRow | null {
    return this.#find(key, IS_WARM)
  }

  /** The same for whoever has just found or opened it: that counts once. */
  findAgain(key: string): KeyRow | null {
    return this.#find(key, 0)
  }

  /** The row of a key, to be changed: one of zeros where it is new. */
  open(key: string): Row {
    return this.#open(key, IS_CHANGED)
  }

  /** Sets the whole row of a key, as `takeChanged` returned it. */
  restore(key: string, cells: ArrayLike<number>): void {
    const row = this.#open(key, 0)
    row.cells.set(cells, row.at)
  }

  /** Hands over the keys that were opened or changed since they were last taken, until `take` says that it is enough. Returns whether that was all. */
  takeChanged(take: (key: string, row: Row) => 'more' | 'enough'): boolean {
    for (const shard of this.#shards) {
      if (this.#counts.changes === 0) break
      if (shard === undefined) continue
      for (let slot = 0; shard.changedCount > 0; slot++) {
        if (!shard.takeChange(slot)) continue
        if (take(shard.keys[slot]!, shard.rowOf(slot)) === 'enough') return false
      }
    }
    return true
  }

  /** Iterates over the keys that exist now, also if the table is drained meanwhile. May include later keys. */
  keys(): Iterable<string> {
    const lists = this.#shards.map((shard) => shard?.keys ?? [])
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
        if (key !== undefined) yield { key, isChanged: shard.takeChange(slot) }
      this.#shards[index] = undefined
      shard.close()
    }
  }

  #find(key: string, marks: number): KeyRow | null {
    const hash = keyHash(key, this.#room.secret)
    const shard = this.#shards[this.#indexOf(hash)]
    const slot = shard?.find(key, hash) ?? -1
    if (slot < 0) return null
    shard!.mark(slot, marks)
    return shard!.rowOf(slot)
  }

  #open(key: string, marks: number): Row {
    const hash = keyHash(key, this.#room.secret)
    const index = this.#indexOf(hash)
    const shard = this.#shards[index] ?? this.#addShard(index)
    const found = shard.find(key, hash)
    const slot = found < 0 ? shard.add(key, hash) : found
    if (slot < 0) return { cells: new Float64Array(this.#width), at: 0 }
    shard.mark(slot, marks)
    return shard.rowOf(slot)
  }

  /** Only the first shard is created if the account is full. */
  #addShard(index: number): Shard {
    const bytes = SHARD_BYTES + TEXT_BYTES_MIN + CAPACITY_MIN * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width)
    const existing = this.#room.account.fits(bytes)
      ? -1
      : this.#shards.findIndex((shard) => shard !== undefined)
    if (existing < 0) this.#shards[index] = new Shard(this.#width, this.#room, this.#counts)
    else this.#redirects = (this.#redirects ?? new Map<number, number>()).set(index, existing)
    return this.#shards[existing < 0 ? index : existing]!
  }

  /** By the upper bits of a hash; the lower ones choose the chain in a shard. */
  #indexOf(hash: number): number {
    const index = Math.floor(((hash >>> 0) / 2 ** 32) * this.#shards.length)
    return this.#redirects?.get(index) ?? index
  }
}

/** The sums of all shards of a table: there may be a thousand of them. */
interface Counts {
  keys: number
  evictions: number
  changes: number
}

const NO_CELLS = new Float64Array(0)

/** A part of a table: chains of slots by hash, and the numbers of each slot. */
class Shard {
  count = 0
  changedCount = 0
  /** A slot is undefined if its key was evicted to free memory for a longer key in another slot. */
  readonly keys: (string | undefined)[] = []
  #textBytes = 0
  /** The most that the keys' texts have taken so far. The account is charged for this. */
  #textBytesMax = TEXT_BYTES_MIN
  /** The numbers of the slots, `2 ** #blockBits` of them in each array; the last may have fewer. */
  readonly #blocks: Float64Array[] = []
  readonly #blockBits: number
  /** Two numbers a slot, side by side in memory: its hash; and the slot that follows in its chain, plus 1 (0: none), above its marks. */
  #links = new Int32Array(0)
  /** The slot that begins a chain, plus 1; 0: none. */
  #first = new Int32Array(CAPACITY_MIN)
  readonly #width: number
  readonly #room: KeyRoom
  readonly #counts: Counts
  /** Goes round in search of a cold key. */
  #hand = 0

  constructor(width: number, room: KeyRoom, counts: Counts) {
    this.#counts = counts
    this.#width = width
    this.#blockBits = Math.max(0, Math.floor(Math.log2(BLOCK_CELLS_MAX / width)))
    this.#room = room
    room.account.add(SHARD_BYTES + TEXT_BYTES_MIN)
  }

  rowOf(slot: number): KeyRow {
    const first = (slot >> this.#blockBits) << this.#blockBits
    return new SlotRow(this, slot, this.#blocks[slot >> this.#blockBits]!, (slot - first) * this.#width)
  }

  /** Returns the shard's memory to the account. */
  close(): void {
    const slotBytes = (this.#links.length / 2) * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width)
    this.#room.account.add(-SHARD_BYTES - slotBytes - this.#textBytesMax)
    this.#counts.keys -= this.keys.filter((key) => key !== undefined).length
  }

  /** -1: the key is not there. */
  find(key: string, hash: number): number {
    const links = this.#links
    let slot = this.#first[hash & (this.#first.length - 1)]! - 1
    while (slot >= 0 && (links[slot * 2] !== hash || this.keys[slot] !== key))
      slot = (links[slot * 2 + 1]! >> MARK_BITS) - 1
    return slot
  }

  mark(slot: number, marks: number): void {
    const before = this.#links[slot * 2 + 1]!
    if ((before & marks) === marks) return
    this.#links[slot * 2 + 1] = before | marks
    if ((marks & ~before & IS_CHANGED) === 0) return
    this.changedCount++
    this.#counts.changes++
  }

  /** Whether a key was changed since this was last asked. */
  takeChange(slot: number): boolean {
    if ((this.#links[slot * 2 + 1]! & IS_CHANGED) === 0) return false
    this.#links[slot * 2 + 1]! &= ~IS_CHANGED
    this.changedCount--
    this.#counts.changes--
    return true
  }

  #nextOf(slot: number): number {
    return this.#links[slot * 2 + 1]! >> MARK_BITS
  }

  #follow(slot: number, next: number): void {
    this.#links[slot * 2 + 1] = (next << MARK_BITS) | (this.#links[slot * 2 + 1]! & MARKS)
  }

  /** Returns the key's slot, or -1 if the account is full and the key is longer than all keys of the shard together. */
  add(key: string, hash: number): number {
    const { account, keysMax } = this.#room
    const bytes = textBytes(key)
    const missingBytes = this.#textBytes + bytes - this.#textBytesMax
    const hasText = missingBytes <= 0 || this.#counts.keys === 0 || account.fits(missingBytes)
    if (!hasText && bytes > this.#textBytesMax) return -1
    const isFull =
      !hasText || this.count === keysMax || (this.count * 2 === this.#links.length && !this.#grow())
    const slot = isFull ? this.#evict() : this.count++
    while (!hasText && this.#textBytes + bytes > this.#textBytesMax) this.#evict()
    this.#counts.keys++
    this.keys[slot] = key
    this.#textBytes += bytes
    if (this.#textBytes > this.#textBytesMax) {
      account.add(this.#textBytes - this.#textBytesMax)
      this.#textBytesMax = this.#textBytes
    }
    this.#links[slot * 2] = hash
    this.#chain(slot)
    return slot
  }

  #chain(slot: number): void {
    const chain = this.#links[slot * 2]! & (this.#first.length - 1)
    this.#follow(slot, this.#first[chain]!)
    this.#first[chain] = slot + 1
  }

  /** False: there is no memory for it. A few keys always have some. */
  #grow(): boolean {
    const { keysMax, account } = this.#room
    const capacity = Math.min(keysMax, Math.max(CAPACITY_MIN, Math.ceil(this.count * 1.25)))
    const bytes = (capacity - this.count) * (BYTES_PER_KEY + BYTES_PER_CELL * this.#width)
    if (this.count > 0 && !account.fits(bytes)) return false
    account.add(bytes)
    this.#links = grown(this.#links, new Int32Array(capacity * 2))
    const blockSlots = 2 ** this.#blockBits
    for (let block = this.count >> this.#blockBits; block * blockSlots < capacity; block++) {
      const slots = Math.min(blockSlots, capacity - block * blockSlots)
      const cells = new Float64Array(slots * this.#width)
      this.#blocks[block] = grown(this.#blocks[block] ?? NO_CELLS, cells)
    }
    if (capacity > this.#first.length) {
      this.#first = new Int32Array(this.#first.length * 2)
      for (let slot = 0; slot < this.count; slot++) if (this.keys[slot] !== undefined) this.#chain(slot)
    }
    return true
  }

  /** Makes room by second chance: a key that was found since the hand last came by is passed over once. */
  #evict(): number {
    while ((this.#links[this.#hand * 2 + 1]! & IS_WARM) !== 0) {
      this.#links[this.#hand * 2 + 1]! &= ~IS_WARM
      this.#hand = (this.#hand + 1) % this.count
    }
    const slot = this.#hand
    this.#hand = (slot + 1) % this.count
    const key = this.keys[slot]
    if (key === undefined) return slot
    this.#unchain(slot)
    this.takeChange(slot)
    this.keys[slot] = undefined
    this.#textBytes -= textBytes(key)
    this.#counts.keys--
    const { cells, at } = this.rowOf(slot)
    cells.fill(0, at, at + this.#width)
    this.#counts.evictions++
    return slot
  }

  #unchain(slot: number): void {
    const chain = this.#links[slot * 2]! & (this.#first.length - 1)
    const next = this.#nextOf(slot)
    let before = this.#first[chain]! - 1
    if (before === slot) {
      this.#first[chain] = next
      return
    }
    while (this.#nextOf(before) !== slot + 1) before = this.#nextOf(before) - 1
    this.#follow(before, next)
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

  changed(): void {
    this.#shard.mark(this.#slot, IS_CHANGED)
  }
}

function grown<Numbers extends Int32Array | Float64Array>(old: Numbers, larger: Numbers): Numbers {
  larger.set(old)
  return larger
}
