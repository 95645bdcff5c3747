import { assert } from '../../base/assert.ts'
import { readInt32LE } from '../../base/bytes.ts'

/** The length of a SipHash secret key. */
export const SIP_KEY_BYTES = 16

const COMPRESSION_ROUNDS = 2
const FINALIZATION_ROUNDS = 4

/**
 * SipHash-2-4 with 128-bit output (Aumasson and Bernstein, "SipHash: a fast short-input PRF", and their
 * reference code). Without the key, finding a collision takes about 2^64 attempts. 64-bit words are stored as
 * int32 pairs, low half first. Hashing allocates no memory.
 */
export class SipHash128 {
  /** `a` to `d` hold bytes 0-3, 4-7, 8-11 and 12-15 of the latest hash, each as a little-endian int32. */
  a = 0
  b = 0
  c = 0
  d = 0
  /** The initial values of the state words v0 to v3. */
  readonly #initial: Int32Array
  readonly #state = new Int32Array(8)

  /**
   * Creates a SipHash-2-4 hasher with 128-bit output.
   * @param key A 16-byte secret. The buffer is not retained.
   */
  constructor(key: Buffer) {
    assert(key.length === SIP_KEY_BYTES, 'a SipHash key must be 16 bytes long')
    const low0 = readInt32LE(key, 0)
    const high0 = readInt32LE(key, 4)
    const low1 = readInt32LE(key, 8)
    const high1 = readInt32LE(key, 12)
    this.#initial = Int32Array.of(
      low0 ^ 0x70736575,
      high0 ^ 0x736f6d65,
      // 0xee distinguishes the 128-bit variant from the 64-bit variant.
      low1 ^ 0x6e646f6d ^ 0xee,
      high1 ^ 0x646f7261,
      low0 ^ 0x6e657261,
      high0 ^ 0x6c796765,
      low1 ^ 0x79746573,
      high1 ^ 0x74656462,
    )
  }

  /** Hashes `bytes[position, position + length)` into `a` to `d`. */
  hash(bytes: Buffer, position: number, length: number): void {
    const state = this.#state
    state.set(this.#initial)
    const wordsEnd = position + (length & ~7)
    for (let at = position; at < wordsEnd; at += 8)
      absorb(state, readInt32LE(bytes, at), readInt32LE(bytes, at + 4))
    const end = position + length
    absorb(
      state,
      readPartialWord(bytes, wordsEnd, end),
      readPartialWord(bytes, wordsEnd + 4, end) | (length << 24),
    )
    state[4]! ^= 0xee
    sipRounds(state, FINALIZATION_ROUNDS)
    this.a = state[0]! ^ state[2]! ^ state[4]! ^ state[6]!
    this.b = state[1]! ^ state[3]! ^ state[5]! ^ state[7]!
    state[2]! ^= 0xdd
    sipRounds(state, FINALIZATION_ROUNDS)
    this.c = state[0]! ^ state[2]! ^ state[4]! ^ state[6]!
    this.d = state[1]! ^ state[3]! ^ state[5]! ^ state[7]!
  }
}

/** Mixes one 64-bit input word into the state. */
function absorb(state: Int32Array, low: number, high: number): void {
  state[6]! ^= low
  state[7]! ^= high
  sipRounds(state, COMPRESSION_ROUNDS)
  state[0]! ^= low
  state[1]! ^= high
}

/**
 * Applies SipRound `rounds` times. Carries are computed without branches, which would be mispredicted half
 * the time.
 */
function sipRounds(state: Int32Array, rounds: number): void {
  let v0 = state[0]!
  let v0h = state[1]!
  let v1 = state[2]!
  let v1h = state[3]!
  let v2 = state[4]!
  let v2h = state[5]!
  let v3 = state[6]!
  let v3h = state[7]!
  let low = 0
  for (let round = 0; round < rounds; round++) {
    low = (v0 + v1) | 0
    v0h = (v0h + v1h + (((v0 & v1) | ((v0 | v1) & ~low)) >>> 31)) | 0
    v0 = low
    low = ((v1 << 13) | (v1h >>> 19)) ^ v0
    v1h = ((v1h << 13) | (v1 >>> 19)) ^ v0h
    v1 = low
    low = v0
    v0 = v0h
    v0h = low
    low = (v2 + v3) | 0
    v2h = (v2h + v3h + (((v2 & v3) | ((v2 | v3) & ~low)) >>> 31)) | 0
    v2 = low
    low = ((v3 << 16) | (v3h >>> 16)) ^ v2
    v3h = ((v3h << 16) | (v3 >>> 16)) ^ v2h
    v3 = low
    low = (v0 + v3) | 0
    v0h = (v0h + v3h + (((v0 & v3) | ((v0 | v3) & ~low)) >>> 31)) | 0
    v0 = low
    low = ((v3 << 21) | (v3h >>> 11)) ^ v0
    v3h = ((v3h << 21) | (v3 >>> 11)) ^ v0h
    v3 = low
    low = (v2 + v1) | 0
    v2h = (v2h + v1h + (((v2 & v1) | ((v2 | v1) & ~low)) >>> 31)) | 0
    v2 = low
    low = ((v1 << 17) | (v1h >>> 15)) ^ v2
    v1h = ((v1h << 17) | (v1 >>> 15)) ^ v2h
    v1 = low
    low = v2
    v2 = v2h
    v2h = low
  }
  state[0] = v0
  state[1] = v0h
  state[2] = v1
  state[3] = v1h
  state[4] = v2
  state[5] = v2h
  state[6] = v3
  state[7] = v3h
}

/** Reads a little-endian int32, treating bytes at or after `end` as zero. */
function readPartialWord(bytes: Buffer, at: number, end: number): number {
  if (at >= end) return 0
  let value = bytes[at]!
  if (at + 1 < end) value |= bytes[at + 1]! << 8
  if (at + 2 < end) value |= bytes[at + 2]! << 16
  if (at + 3 < end) value |= bytes[at + 3]! << 24
  return value
}
