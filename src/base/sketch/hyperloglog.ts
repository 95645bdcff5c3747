import { firstIndexNotBefore } from '../collections.ts'
import { RANK_BITS, RANK_MASK, registerOf, registerRankOf, SPARSE_INDEX_BITS } from './element-hash.ts'
import type { Sketch } from './sketch.ts'

const SPARSE_INDEX_COUNT = 2 ** SPARSE_INDEX_BITS
const REGISTER_BITS = 14
const REGISTER_COUNT = 2 ** REGISTER_BITS
/** The encoded size of a dense sketch. */
const DENSE_BYTES = (REGISTER_COUNT * RANK_BITS) / 8
const HASH_BYTES = 4
/** The number of element hashes at which the sparse encoding is as large as the dense encoding. */
const HASHES_MAX = DENSE_BYTES / HASH_BYTES
const INITIAL_CAPACITY = 8

/**
 * Estimates the number of distinct elements in at most 16 KB. The standard error is 0.81 %, and counts are
 * nearly exact up to about 3,000. Implements HyperLogLog (Flajolet et al., 2007) with 2^14 registers and a
 * 64-bit hash. It stays sparse while that is smaller, as in HyperLogLog++ (Heule et al., 2013). Insertion
 * order and duplicates do not affect the state.
 */
export class HyperLogLog implements Sketch<number> {
  /**
   * The sparse representation: the highest element hash for each sparse index, sorted, followed by spare
   * capacity.
   */
  #hashes = new Int32Array(INITIAL_CAPACITY)
  #sparseCount = 0
  /** The registers of a dense sketch, or null while the sketch is sparse. */
  #registers: Uint8Array | null = null
  /** The precision: log2 of the number of registers. */
  #registerBits = REGISTER_BITS

  /**
   * Creates a dense sketch that takes ownership of `registers`. Fewer than 2^14 registers give a lower
   * precision, which carries over to any merge result.
   */
  static fromRegisters(registers: Uint8Array): HyperLogLog {
    const sketch = new HyperLogLog()
    sketch.#setRegisters(registers)
    return sketch
  }

  /** Decodes the output of `encode`. Does not retain `bytes`. */
  static decode(bytes: Buffer): HyperLogLog {
    const sketch = new HyperLogLog()
    if (bytes.length === DENSE_BYTES || bytes.length % HASH_BYTES === 1)
      sketch.#setRegisters(decodeRegisters(bytes))
    else {
      sketch.#sparseCount = bytes.length / HASH_BYTES
      sketch.#hashes = new Int32Array(Math.max(INITIAL_CAPACITY, sketch.#sparseCount))
      for (let index = 0; index < sketch.#sparseCount; index++)
        sketch.#hashes[index] = bytes.readInt32LE(index * HASH_BYTES)
    }
    return sketch
  }

  /** The approximate memory usage, in bytes. */
  get byteLength(): number {
    return this.#registers?.length ?? 2 * HASH_BYTES * this.#sparseCount
  }

  growthBytes(hash: number): number | null {
    if (this.#registers !== null) {
      const rank = registerRankOf(hash, this.#registerBits)
      return this.#registers[registerOf(hash, this.#registerBits)]! >= rank ? null : 0
    }
    const existing = this.#hashes[this.#lowerBound(hash)]!
    return existing >= hash && sparseIndexOf(existing) === sparseIndexOf(hash) ? null : 2 * HASH_BYTES
  }

  /** Adds an element, given its `elementHash`. */
  add(hash: number): void {
    if (this.#registers === null) this.#addSparse(hash)
    else this.#addDense(this.#registers, hash)
  }

  #addDense(registers: Uint8Array, hash: number): void {
    raiseRegister(registers, registerOf(hash, this.#registerBits), registerRankOf(hash, this.#registerBits))
  }

  #setRegisters(registers: Uint8Array): void {
    this.#registers = registers
    this.#registerBits = Math.log2(registers.length)
  }

  get isSparse(): boolean {
    return this.#registers === null
  }

  /**
   * Yields element hashes that reproduce this sketch in another of the same representation and precision: the
   * stored ones if sparse, or one per non-empty register if dense.
   */
  *hashes(): Generator<number, void, undefined> {
    const registers = this.#registers
    if (registers === null) yield* this.#hashes.subarray(0, this.#sparseCount)
    else
      for (let register = 0; register < registers.length; register++)
        if (registers[register]! > 0)
          yield hashForRegister(register, registers[register]!, this.#registerBits)
  }

  /** Adds all elements of another sketch (set union). */
  merge(other: HyperLogLog): void {
    if (other.#registers === null) {
      for (let index = 0; index < other.#sparseCount; index++) this.add(other.#hashes[index]!)
      return
    }
    let registers = this.#registers ?? this.#toDense()
    if (other.#registers.length < registers.length) {
      registers = foldRegisters(registers, other.#registers.length)
      this.#setRegisters(registers)
    }
    const otherRegisters = foldRegisters(other.#registers, registers.length)
    for (let register = 0; register < registers.length; register++)
      raiseRegister(registers, register, otherRegisters[register]!)
  }

  /** Returns the estimated number of distinct elements. */
  estimate(): number {
    return this.#registers === null
      ? -SPARSE_INDEX_COUNT * Math.log1p(-this.#sparseCount / SPARSE_INDEX_COUNT)
      : estimateCardinality(this.#registers)
  }

  /**
   * Encodes the sketch in at most 12 KB: 32 bits per element hash if sparse, or 6 bits per register if dense.
   * A low-precision sketch has one extra byte.
   */
  encode(): Buffer {
    if (this.#registers !== null) return encodeRegisters(this.#registers)
    const bytes = Buffer.allocUnsafe(this.#sparseCount * HASH_BYTES)
    for (let index = 0; index < this.#sparseCount; index++)
      bytes.writeInt32LE(this.#hashes[index]!, index * HASH_BYTES)
    return bytes
  }

  #addSparse(hash: number): void {
    const index = this.#lowerBound(hash)
    if (index < this.#sparseCount && sparseIndexOf(this.#hashes[index]!) === sparseIndexOf(hash)) {
      this.#hashes[index] = Math.max(this.#hashes[index]!, hash)
      return
    }
    if (this.#sparseCount === HASHES_MAX - 1) {
      this.#addDense(this.#toDense(), hash)
      return
    }
    if (this.#sparseCount === this.#hashes.length) {
      const hashes = new Int32Array(Math.min(HASHES_MAX, 2 * this.#sparseCount))
      hashes.set(this.#hashes)
      this.#hashes = hashes
    }
    this.#hashes.copyWithin(index + 1, index, this.#sparseCount)
    this.#hashes[index] = hash
    this.#sparseCount++
  }

  /** Returns the position of the first stored element hash whose sparse index is at least that of `hash`. */
  #lowerBound(hash: number): number {
    const sparseIndex = sparseIndexOf(hash)
    return firstIndexNotBefore(
      this.#sparseCount,
      (index) => sparseIndexOf(this.#hashes[index]!) < sparseIndex,
    )
  }

  /** Converts the sketch to the dense representation and returns its registers. */
  #toDense(): Uint8Array {
    const registers = new Uint8Array(REGISTER_COUNT)
    for (let index = 0; index < this.#sparseCount; index++) this.#addDense(registers, this.#hashes[index]!)
    this.#registers = registers
    this.#hashes = new Int32Array(0)
    this.#sparseCount = 0
    return registers
  }
}

/**
 * Returns the edit that adds an element to an encoded sketch of full precision, given as a latin1 string. Returns
 * null if the sketch does not change, and 'decode' if it becomes dense.
 */
export function editOfEncoded(encoded: string, hash: number) {
  if (encoded.length === DENSE_BYTES) {
    const register = registerOf(hash, REGISTER_BITS)
    const position = (register >> 2) * 3
    const shift = (register & 3) * RANK_BITS
    const group = integerAt(encoded, position, 3)
    const increase = registerRankOf(hash, REGISTER_BITS) - ((group >> shift) & RANK_MASK)
    return increase > 0 ? { position, deleteCount: 3, bytes: bytesOf(group + (increase << shift), 3) } : null
  }
  const hashAt = (index: number) => integerAt(encoded, index * HASH_BYTES, HASH_BYTES)
  const count = encoded.length / HASH_BYTES
  const index = firstIndexNotBefore(count, (each) => sparseIndexOf(hashAt(each)) < sparseIndexOf(hash))
  const isPresent = index < count && sparseIndexOf(hashAt(index)) === sparseIndexOf(hash)
  if (isPresent && hashAt(index) >= hash) return null
  if (!isPresent && count === HASHES_MAX - 1) return 'decode'
  return {
    position: index * HASH_BYTES,
    deleteCount: isPresent ? HASH_BYTES : 0,
    bytes: bytesOf(hash, HASH_BYTES),
  }
}

function integerAt(text: string, position: number, length: number): number {
  let value = 0
  for (let index = 0; index < length; index++) value |= text.charCodeAt(position + index) << (8 * index)
  return value
}

function bytesOf(value: number, length: number): string {
  return String.fromCharCode(value & 255, (value >> 8) & 255, (value >> 16) & 255, value >>> 24).slice(
    0,
    length,
  )
}

function sparseIndexOf(hash: number): number {
  return hash >>> RANK_BITS
}

/** Returns a synthetic element hash that sets `register` to `rank`. */
function hashForRegister(register: number, rank: number, bits: number): number {
  const restBits = SPARSE_INDEX_BITS - bits
  const rest = rank > restBits ? 0 : 1 << (restBits - rank)
  return (((register << restBits) | rest) << RANK_BITS) | (rest === 0 ? rank - restBits : 1)
}

function raiseRegister(registers: Uint8Array, register: number, rank: number): void {
  if (registers[register]! < rank) registers[register] = rank
}

/**
 * Reduces the precision to `count` registers. `count` must be a power of two and at most `registers.length`.
 */
function foldRegisters(registers: Uint8Array, count: number): Uint8Array {
  if (registers.length === count) return registers
  const bits = Math.log2(registers.length / count)
  const result = new Uint8Array(count)
  for (const [register, rank] of registers.entries()) {
    const rest = register & ((1 << bits) - 1)
    if (rank > 0)
      raiseRegister(result, register >>> bits, rest === 0 ? rank + bits : Math.clz32(rest) - (31 - bits))
  }
  return result
}

/** Encodes every four 6-bit registers in three bytes, with the first register in the lowest bits. */
function encodeRegisters(registers: Uint8Array): Buffer {
  const byteLength = (registers.length * RANK_BITS) / 8
  // The extra byte distinguishes a low-precision sketch from a sparse sketch of the same size.
  const bytes = Buffer.alloc(byteLength === DENSE_BYTES ? byteLength : byteLength + 1)
  let position = 0
  for (let register = 0; register < registers.length; register += 4) {
    const second = registers[register + 1]!
    const third = registers[register + 2]!
    bytes[position++] = registers[register]! | (second << 6)
    bytes[position++] = (second >>> 2) | (third << 4)
    bytes[position++] = (third >>> 4) | (registers[register + 3]! << 2)
  }
  return bytes
}

function decodeRegisters(bytes: Buffer): Uint8Array {
  const registers = new Uint8Array(Math.floor(bytes.length / 3) * 4)
  let register = 0
  for (let position = 0; position + 3 <= bytes.length; position += 3) {
    const group = bytes[position]! | (bytes[position + 1]! << 8) | (bytes[position + 2]! << 16)
    for (let shift = 0; shift < 24; shift += RANK_BITS) registers[register++] = (group >>> shift) & RANK_MASK
  }
  return registers
}

/**
 * The improved raw estimator of Otmar Ertl (New cardinality estimation algorithms for HyperLogLog sketches,
 * 2017, algorithm 6).
 */
function estimateCardinality(registers: Uint8Array): number {
  const { length } = registers
  // The number of hash bits outside the register index, plus one.
  const rankMax = 64 - Math.log2(length) + 1
  const counts = new Float64Array(rankMax + 1)
  for (let register = 0; register < length; register++) counts[registers[register]!]!++
  let sum = length * tau(1 - counts[rankMax]! / length)
  for (let rank = rankMax - 1; rank >= 1; rank--) sum = (sum + counts[rank]!) / 2
  sum += length * sigma(counts[0]! / length)
  return length ** 2 / (2 * Math.LN2 * sum)
}

/** Ertl's σ function, which corrects the estimate for empty registers. */
function sigma(fraction: number): number {
  if (fraction === 1) return Number.POSITIVE_INFINITY
  let power = fraction
  let factor = 1
  let sum = fraction
  for (let previous = -1; sum !== previous; factor *= 2) {
    previous = sum
    power *= power
    sum += power * factor
  }
  return sum
}

/** Ertl's τ function, which corrects the estimate for saturated registers. */
function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0
  let root = fraction
  let factor = 1
  let sum = 1 - fraction
  for (let previous = -1; sum !== previous; ) {
    previous = sum
    root = Math.sqrt(root)
    factor /= 2
    sum -= (1 - root) ** 2 * factor
  }
  return sum / 3
}
