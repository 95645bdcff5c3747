import { type Address, NO_ADDRESS } from './record-slabs.ts'

const HASH_BITS = 30
const HASH_END = 1 << HASH_BITS
/** The low bits of a hash select the segment, and the following bits select the home slot. */
const SEGMENT_BITS = 8
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1
const SLOTS_MIN = 4
const LOAD_MAX = 3 / 4
const LOAD_MIN = 1 / 4

/** Slots of two integers each: an address, or NO_ADDRESS if the slot is free, and its hash. */
type Segment = Int32Array

/** Never written, because it is too small for one entry. */
const EMPTY_SEGMENT: Segment = new Int32Array(2)

/**
 * Maps 30-bit hashes to record addresses, with linear probing. The index stores the hashes, so a failed lookup or a
 * resize reads no records. Each of its 256 segments is resized separately, which keeps the pauses short.
 */
export class HashIndex {
  /** Keeps the reads of `prefetch` from being optimized away. */
  prefetched = 0
  readonly #segments = new Array<Segment>(1 << SEGMENT_BITS).fill(EMPTY_SEGMENT)
  readonly #counts = new Int32Array(this.#segments.length)
  readonly #multiplier: number

  /**
   * @param seed A secret that permutes the home slots. SCAN reveals hashes, so a client could otherwise select
   * keys with adjacent slots, which form one long probe sequence.
   */
  constructor(seed: number) {
    // An odd multiplier does not change which hashes share a slot, so cursors do not depend on it.
    this.#multiplier = seed | 1
  }

  /** Returns the address of a key's record, or NO_ADDRESS. */
  find<Key>(hash: number, key: Key, records: { hasKey(address: Address, key: Key): boolean }): Address {
    const segment = this.#segments[hash & SEGMENT_MASK]!
    for (let at = this.#homeOf(segment, hash); ; at = nextOf(segment, at)) {
      const address = segment[at]!
      if (address === NO_ADDRESS || (segment[at + 1] === hash && records.hasKey(address, key))) return address
    }
  }

  /** Returns the address of the first record with this hash, or NO_ADDRESS. Reads no record. */
  findHash(hash: number): Address {
    const segment = this.#segments[hash & SEGMENT_MASK]!
    let at = this.#homeOf(segment, hash)
    while (segment[at] !== NO_ADDRESS && segment[at + 1] !== hash) at = nextOf(segment, at)
    return segment[at]!
  }

  /** Reads the home slots of the first `count` hashes, to bring them into the CPU's cache. */
  prefetch(hashes: Int32Array, count: number): void {
    let sum = 0
    for (let at = 0; at < count; at++) {
      const segment = this.#segments[hashes[at]! & SEGMENT_MASK]!
      sum ^= segment[this.#homeOf(segment, hashes[at]!)]!
    }
    this.prefetched = sum & 0xff
  }

  add(hash: number, address: Address): void {
    this.#insert(this.#changeCount(hash & SEGMENT_MASK, 1), hash, address)
  }

  /** Updates the entry of a record that has moved. */
  move(hash: number, from: Address, to: Address): void {
    const segment = this.#segments[hash & SEGMENT_MASK]!
    segment[this.#positionOf(segment, hash, from)] = to
  }

  /** Removes an entry, and closes the gap with later entries (Knuth, volume 3, algorithm 6.4 R). */
  remove(hash: number, address: Address): void {
    const segment = this.#segments[hash & SEGMENT_MASK]!
    const mask = segment.length - 1
    let gap = this.#positionOf(segment, hash, address)
    for (let at = nextOf(segment, gap); segment[at] !== NO_ADDRESS; at = nextOf(segment, at)) {
      const probeLength = (at - this.#homeOf(segment, segment[at + 1]!)) & mask
      if (probeLength < ((at - gap) & mask)) continue
      segment[gap] = segment[at]!
      segment[gap + 1] = segment[at + 1]!
      gap = at
    }
    segment[gap] = NO_ADDRESS
    this.#changeCount(hash & SEGMENT_MASK, -1)
  }

  /**
   * Adds the entries of one home slot to `found`, starting at `cursor`. Returns the next cursor, or 0 at the end.
   *
   * A cursor is a hash with its bits reversed, as in Redis's SCAN, so it stays valid across a resize. This
   * order also spreads over the slots, so the replay of a checkpoint does not form one long probe sequence.
   */
  scanSlot(cursor: number, found: Address[]): number {
    if (cursor >= HASH_END) return 0
    const hash = reverseBits(cursor)
    const segment = this.#segments[hash & SEGMENT_MASK]!
    const hashesPerSlot = (HASH_END >> SEGMENT_BITS) >> (30 - Math.clz32(segment.length))
    const end = (cursor | (hashesPerSlot - 1)) + 1
    for (let at = this.#homeOf(segment, hash); segment[at] !== NO_ADDRESS; at = nextOf(segment, at)) {
      const rank = reverseBits(segment[at + 1]!)
      if (rank >= cursor && rank < end) found.push(segment[at]!)
    }
    return end & (HASH_END - 1)
  }

  /** Resizes a segment if its new number of entries requires that, and returns it. */
  #changeCount(index: number, change: number): Segment {
    const count = this.#counts[index]! + change
    this.#counts[index] = count
    const segment = this.#segments[index]!
    const slots = segment.length / 2
    const isFull = count > slots * LOAD_MAX
    if (!isFull && (count >= slots * LOAD_MIN || slots === SLOTS_MIN)) return segment
    const resized = new Int32Array(2 * Math.max(SLOTS_MIN, isFull ? slots * 2 : slots / 2))
    for (let at = 0; at < segment.length; at += 2)
      if (segment[at] !== NO_ADDRESS) this.#insert(resized, segment[at + 1]!, segment[at]!)
    this.#segments[index] = resized
    return resized
  }

  #insert(segment: Segment, hash: number, address: Address): void {
    const at = this.#positionOf(segment, hash, NO_ADDRESS)
    segment[at] = address
    segment[at + 1] = hash
  }

  /** Returns the first position on the probe sequence of `hash` that holds `address`, which must exist. */
  #positionOf(segment: Segment, hash: number, address: Address): number {
    let at = this.#homeOf(segment, hash)
    while (segment[at] !== address) at = nextOf(segment, at)
    return at
  }

  #homeOf(segment: Segment, hash: number): number {
    return (Math.imul(hash >> SEGMENT_BITS, this.#multiplier) << 1) & (segment.length - 1)
  }
}

function nextOf(segment: Segment, at: number): number {
  return (at + 2) & (segment.length - 1)
}

function reverseBits(hash: number): number {
  let bits = ((hash >>> 1) & 0x55555555) | ((hash & 0x55555555) << 1)
  bits = ((bits >>> 2) & 0x33333333) | ((bits & 0x33333333) << 2)
  bits = ((bits >>> 4) & 0x0f0f0f0f) | ((bits & 0x0f0f0f0f) << 4)
  bits = ((bits >>> 8) & 0x00ff00ff) | ((bits & 0x00ff00ff) << 8)
  return ((bits >>> 16) | (bits << 16)) >>> (32 - HASH_BITS)
}
