import { RANK_BITS, registerOf, registerRankOf } from './element-hash.ts'
import { HyperLogLog } from './hyperloglog.ts'

/** A sparse sketch is compacted when it reaches this number of entries. */
const SPARSE_ENTRIES_MAX = 8_192
const REGISTER_BITS = 12
/** The estimated memory per entry, including spare capacity. */
const ENTRY_BYTES = 10
/** The estimated memory of an empty sketch. */
const SKETCH_BYTES = 300
/**
 * How long a sliding HyperLogLog retains elements, measured from its newest element. Older elements are
 * outside every query window.
 */
const RETENTION_S = 400 * 86_400
/** The tolerated clock skew between the old and the new leader after a failover. */
const CLOCK_SKEW_S_MAX = 5
const EMPTY = new Int32Array(0)

/**
 * Estimates the number of distinct elements added since any given time, using a sliding HyperLogLog
 * (Chabchoub and Hébrail, 2010). The standard error is 1.6 %, and counts are nearly exact below about 8,000
 * elements. Each register retains every rank that is its maximum since some time. Insertion order and
 * duplicates do not affect the state.
 */
export class SlidingHyperLogLog {
  /** The epoch second since which the sketch has recorded all elements. */
  readonly sinceS: number
  /**
   * Sorted (cell, rank) keys. `#timesS` holds the time at which each was last seen. Within a cell, higher
   * ranks are older, because a lower rank would otherwise be redundant. A cell is an element hash's sparse
   * index while the sketch is sparse, and a register afterwards.
   */
  #keys = EMPTY
  #timesS = new Uint32Array(0)
  #count = 0
  #isSparse = true
  /** The time of the newest element, in epoch seconds. */
  #lastS = 0

  constructor(sinceS = 0) {
    this.sinceS = sinceS
  }

  /** Decodes the output of `encode`. Does not retain `bytes`. */
  static decode(bytes: Buffer): SlidingHyperLogLog {
    const sketch = new SlidingHyperLogLog(bytes.readUInt32LE(0))
    sketch.#isSparse = bytes.readUInt32LE(4) === 1
    sketch.#count = (bytes.length - 8) / 8
    sketch.#keys = new Int32Array(sketch.#count)
    sketch.#timesS = new Uint32Array(sketch.#count)
    for (let index = 0; index < sketch.#count; index++) {
      sketch.#keys[index] = bytes.readInt32LE(8 + index * 8)
      sketch.#timesS[index] = bytes.readUInt32LE(12 + index * 8)
      sketch.#lastS = Math.max(sketch.#lastS, sketch.#timesS[index]!)
    }
    return sketch
  }

  /** The approximate memory usage, in bytes. */
  get byteLength(): number {
    return SKETCH_BYTES + this.#count * ENTRY_BYTES
  }

  /** Returns whether adding this element at `atS` would leave the sketch unchanged. */
  covers(hash: number, atS: number): boolean {
    const key = this.#keyOf(hash)
    return this.#isCovered(this.#lowerBound(key), key, atS)
  }

  /** Adds an element, given its `elementHash`, at the epoch second `atS`. */
  add(hash: number, atS: number): void {
    this.#add(this.#keyOf(hash), atS)
    if (this.#isSparse && this.#count >= SPARSE_ENTRIES_MAX) this.#compact()
  }

  /** Adds all elements of another sketch with the timestamp `atS`. */
  merge(other: HyperLogLog, atS: number): void {
    if (this.#isSparse && !other.isSparse) this.#toDense()
    let added = other
    if (!other.isSparse) {
      // The other sketch has four times as many registers, so reduce its precision first.
      added = HyperLogLog.fromRegisters(new Uint8Array(2 ** REGISTER_BITS))
      added.merge(other)
    }
    this.#rebuild((key) => key, 0, this.#lastS, added.hashes(), atS)
    if (this.#isSparse && this.#count >= SPARSE_ENTRIES_MAX) this.#compact()
  }

  /**
   * Returns whether the newest element is later than `atS` by more than the tolerated skew, which means that
   * the clock was ahead.
   */
  isAheadOf(atS: number): boolean {
    return this.#lastS > atS + CLOCK_SKEW_S_MAX
  }

  /** Lowers all later timestamps to `nowS`. Used after the clock was set back. */
  clampTimesTo(nowS: number): void {
    this.#lastS = nowS
    this.#rebuild((key) => key, 0, nowS)
  }

  /** Returns a HyperLogLog of the elements added at or after the epoch second `atS`. */
  since(atS: number): HyperLogLog {
    if (!this.#isSparse) return HyperLogLog.fromRegisters(this.#registersSince(atS))
    const sketch = new HyperLogLog()
    for (let index = 0; index < this.#count; index++)
      if (this.#timesS[index]! >= atS) sketch.add(this.#keys[index]!)
    return sketch
  }

  #registersSince(atS: number): Uint8Array {
    const registers = new Uint8Array(2 ** REGISTER_BITS)
    // Keys are sorted, so each register's highest rank is written last.
    for (let index = 0; index < this.#count; index++)
      if (this.#timesS[index]! >= atS)
        registers[this.#keys[index]! >>> RANK_BITS] = this.#keys[index]! & (2 ** RANK_BITS - 1)
    return registers
  }

  /** Encodes the sketch as 32-bit integers: `sinceS`, a sparse flag, and then alternating keys and times. */
  encode(): Buffer {
    const bytes = Buffer.allocUnsafe(8 + this.#count * 8)
    bytes.writeUInt32LE(this.sinceS, 0)
    bytes.writeUInt32LE(this.#isSparse ? 1 : 0, 4)
    for (let index = 0; index < this.#count; index++) {
      bytes.writeInt32LE(this.#keys[index]!, 8 + index * 8)
      bytes.writeUInt32LE(this.#timesS[index]!, 12 + index * 8)
    }
    return bytes
  }

  #keyOf(hash: number): number {
    return this.#isSparse ? hash : denseKeyOf(hash)
  }

  /**
   * Returns whether the key's cell has an equal or higher rank at `atS` or later. `index` is the result of
   * `#lowerBound(key)`.
   */
  #isCovered(index: number, key: number, atS: number): boolean {
    return this.#isSameCell(index, key) && this.#timesS[index]! >= atS
  }

  #isSameCell(index: number, key: number): boolean {
    return index >= 0 && index < this.#count && this.#keys[index]! >>> RANK_BITS === key >>> RANK_BITS
  }

  #add(key: number, atS: number): void {
    let end = this.#lowerBound(key)
    if (this.#isCovered(end, key, atS)) return
    this.#lastS = Math.max(this.#lastS, atS)
    let start = end
    if (this.#isSameCell(end, key) && this.#keys[end] === key) end++
    while (this.#isSameCell(start - 1, key) && this.#timesS[start - 1]! <= atS) start--
    if (start === end && this.#count === this.#keys.length) this.#grow()
    this.#keys.copyWithin(start + 1, end, this.#count)
    this.#timesS.copyWithin(start + 1, end, this.#count)
    this.#count += start + 1 - end
    this.#keys[start] = key
    this.#timesS[start] = atS
  }

  #grow(): void {
    const length = this.#count + (this.#count >>> 2) + 4
    const keys = this.#keys
    const timesS = this.#timesS
    this.#keys = new Int32Array(length)
    this.#keys.set(keys)
    this.#timesS = new Uint32Array(length)
    this.#timesS.set(timesS)
  }

  /** Returns the index of the first key that is greater than or equal to `key`. */
  #lowerBound(key: number): number {
    let start = 0
    let end = this.#count
    while (start < end) {
      const middle = (start + end) >>> 1
      if (this.#keys[middle]! < key) start = middle + 1
      else end = middle
    }
    return start
  }

  /**
   * Drops expired entries of a sparse sketch, and makes it dense if too many remain. The trigger depends only
   * on the entries, so every replay of a log reaches the same state.
   */
  #compact(): void {
    this.#rebuild((key) => key, this.#lastS - RETENTION_S, this.#lastS)
    if (this.#count > SPARSE_ENTRIES_MAX / 2) this.#toDense()
  }

  #toDense(): void {
    this.#isSparse = false
    this.#rebuild(denseKeyOf, 0, this.#lastS)
  }

  /**
   * Rebuilds the sketch, dropping entries older than `sinceS` and clamping times to `untilS`. Merges in the
   * element hashes `added` at `atS`. They must be sorted, so that insertions append without shifting entries.
   */
  #rebuild(
    keyOf: (key: number) => number,
    sinceS: number,
    untilS: number,
    added: Iterable<number> = [],
    atS = 0,
  ): void {
    const keys = this.#keys
    const timesS = this.#timesS
    const count = this.#count
    this.#keys = new Int32Array(count)
    this.#timesS = new Uint32Array(count)
    this.#count = 0
    let index = 0
    const copyUntil = (key: number): void => {
      for (; index < count && keys[index]! <= key; index++)
        if (timesS[index]! >= sinceS) this.#add(keyOf(keys[index]!), Math.min(timesS[index]!, untilS))
    }
    for (const hash of added) {
      copyUntil(this.#keyOf(hash))
      this.#add(this.#keyOf(hash), atS)
    }
    copyUntil(Number.POSITIVE_INFINITY)
  }
}

/** Returns an element hash's key in a dense sketch: its register index and rank. */
function denseKeyOf(hash: number): number {
  return (registerOf(hash, REGISTER_BITS) << RANK_BITS) | registerRankOf(hash, REGISTER_BITS)
}
