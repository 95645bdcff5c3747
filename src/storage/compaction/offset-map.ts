import { SipHash128 } from './sip-hash.ts'

/** Size of one entry: a 16-byte key hash and a 4-byte relative offset. */
const ENTRY_BYTES = 20
const LOAD_FACTOR_MAX = 0.75
const ENTRIES_MIN = 64
const RELATIVE_OFFSET_MAX = 2 ** 32 - 2

/**
 * Maps each record key to its latest offset, for log compaction. This is a fixed-size hash table with open
 * addressing.
 *
 * Only 128-bit hashes of the keys are stored, so a collision would delete another key's record. The hash is
 * keyed with a secret to stop producers from crafting collisions. Accidental collisions are as unlikely as
 * for random IDs.
 */
export class OffsetMap {
  readonly baseOffset: number
  readonly countMax: number
  count = 0
  readonly #slotCount: number
  readonly #hash: SipHash128
  readonly #hashes: Int32Array
  /** Each slot holds `offset - baseOffset + 1`, or 0 if it is empty. */
  readonly #offsets: Uint32Array

  /**
   * Sizes the map for `recordsMax` records starting at `baseOffset`, using at most `bytesMax` of memory.
   * `secret` must be `SIP_KEY_BYTES` random bytes.
   */
  constructor(options: { baseOffset: number; recordsMax: number; bytesMax: number; secret: Buffer }) {
    this.baseOffset = options.baseOffset
    this.#hash = new SipHash128(options.secret)
    const slotsMax = Math.floor(options.bytesMax / ENTRY_BYTES)
    const slotsNeeded = Math.ceil(options.recordsMax / LOAD_FACTOR_MAX) + 1
    this.#slotCount = Math.max(ENTRIES_MIN, Math.min(slotsMax, slotsNeeded))
    this.countMax = Math.floor(this.#slotCount * LOAD_FACTOR_MAX)
    this.#hashes = new Int32Array(this.#slotCount * 4)
    this.#offsets = new Uint32Array(this.#slotCount)
  }

  get byteLength(): number {
    return this.#slotCount * ENTRY_BYTES
  }

  /**
   * Sets the latest offset of the key `bytes[position, position + length)`. Returns false if the map is full
   * or the offset is too far from `baseOffset`.
   */
  put(bytes: Buffer, position: number, length: number, offset: number): boolean {
    const relative = offset - this.baseOffset
    if (relative > RELATIVE_OFFSET_MAX) return false
    const slot = this.#findSlot(bytes, position, length)
    if (this.#offsets[slot] === 0) {
      if (this.count >= this.countMax) return false
      this.count++
      const at = slot * 4
      this.#hashes[at] = this.#hash.a
      this.#hashes[at + 1] = this.#hash.b
      this.#hashes[at + 2] = this.#hash.c
      this.#hashes[at + 3] = this.#hash.d
    }
    this.#offsets[slot] = relative + 1
    return true
  }

  /** Returns the latest offset of the key, or −1 if the key is not in the map. */
  offsetOf(bytes: Buffer, position: number, length: number): number {
    const relative = this.#offsets[this.#findSlot(bytes, position, length)]!
    return relative === 0 ? -1 : this.baseOffset + relative - 1
  }

  #findSlot(bytes: Buffer, position: number, length: number): number {
    const hash = this.#hash
    const hashes = this.#hashes
    hash.hash(bytes, position, length)
    let slot = (hash.a >>> 0) % this.#slotCount
    while (this.#offsets[slot] !== 0) {
      const at = slot * 4
      if (
        hashes[at] === hash.a &&
        hashes[at + 1] === hash.b &&
        hashes[at + 2] === hash.c &&
        hashes[at + 3] === hash.d
      )
        return slot
      slot = slot + 1 === this.#slotCount ? 0 : slot + 1
    }
    return slot
  }
}
