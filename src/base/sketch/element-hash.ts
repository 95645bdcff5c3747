import { readInt32LE } from '../bytes.ts'

/*
 * An element hash is all that a HyperLogLog sketch stores of an element. It has 31 bits, derived from a full
 * 64-bit hash:
 *
 * - 25 bits of sparse index: the first bits of the full hash.
 * - 6 bits of rank: the number of leading zeros in the rest of the full hash, plus one.
 */
export const RANK_BITS = 6
export const RANK_MASK = 2 ** RANK_BITS - 1
/** The number of leading hash bits that form the index of an element in a sparse sketch. */
export const SPARSE_INDEX_BITS = 25
const REST_BITS = 32 - SPARSE_INDEX_BITS
const REST_MASK = 2 ** REST_BITS - 1

/**
 * Returns the 31-bit HyperLogLog hash of an element. The function must never change, because element hashes
 * are stored in logs. It uses 64-bit HalfSipHash-1-3 (Aumasson and Bernstein, 2012) with a zero key, so
 * collisions can be constructed deliberately.
 */
export function elementHash(element: Uint8Array): number {
  const { length } = element
  const wordCount = length >>> 2
  let a = 0
  let b = 0xee
  let c = 0x6c796765
  let d = 0x74656462
  let first = 0
  // One round per word, then three finalization rounds for each half of the hash.
  for (let round = 0; round < wordCount + 7; round++) {
    let word = 0
    if (round < wordCount) word = readInt32LE(element, round * 4)
    else if (round === wordCount) word = (length << 24) | trailingBytesAt(element, round * 4)
    else if (round === wordCount + 1) c ^= 0xee
    else if (round === wordCount + 4) {
      first = b ^ d
      b ^= 0xdd
    }
    d ^= word
    a = (a + b) | 0
    b = ((b << 5) | (b >>> 27)) ^ a
    a = (a << 16) | (a >>> 16)
    c = (c + d) | 0
    d = ((d << 8) | (d >>> 24)) ^ c
    a = (a + d) | 0
    d = ((d << 7) | (d >>> 25)) ^ a
    c = (c + b) | 0
    b = ((b << 13) | (b >>> 19)) ^ c
    c = (c << 16) | (c >>> 16)
    a ^= word
  }
  return compactHash(first, b ^ d)
}

/** Returns the element hash for a 64-bit hash, given as two 32-bit halves. */
export function compactHash(first: number, second: number): number {
  const rest = first & REST_MASK
  const zeros = rest === 0 ? REST_BITS + Math.clz32(second) : Math.clz32(rest) - SPARSE_INDEX_BITS
  return ((first >>> REST_BITS) << RANK_BITS) | (zeros + 1)
}

/** Returns an element hash's register index in a HyperLogLog with 2^`bits` registers. */
export function registerOf(hash: number, bits: number): number {
  return hash >>> (RANK_BITS + SPARSE_INDEX_BITS - bits)
}

/**
 * Returns an element hash's rank in a HyperLogLog with 2^`bits` registers. Unused bits of the sparse index
 * count toward the rank.
 */
export function registerRankOf(hash: number, bits: number): number {
  const restBits = SPARSE_INDEX_BITS - bits
  const rest = (hash >>> RANK_BITS) & ((1 << restBits) - 1)
  return rest === 0 ? restBits + (hash & RANK_MASK) : Math.clz32(rest) - (31 - restBits)
}

/** Reads the last zero to three bytes as a little-endian integer. */
function trailingBytesAt(bytes: Uint8Array, position: number): number {
  let rest = 0
  for (let index = position; index < bytes.length; index++) rest |= bytes[index]! << ((index - position) * 8)
  return rest
}
