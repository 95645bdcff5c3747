import { HyperLogLog } from '../../../src/base/sketch/hyperloglog.ts'
import type { RandomBits } from './random-bits.ts'

const REGISTER_BITS = 14
const REGISTER_COUNT = 2 ** REGISTER_BITS
const RANK_MAX = 64 - REGISTER_BITS + 1

/**
 * Samples the HyperLogLog sketch of `elements` random distinct elements without adding each, so millions take
 * milliseconds. `elements` must be large enough for a dense sketch.
 *
 * The distribution is exact. Coin tosses give the number of elements per rank. A register stores its highest
 * rank, so, from the top rank down, only elements that hit an empty register need placing.
 */
export function sampleSketch(elements: number, bits: RandomBits): HyperLogLog {
  const ranks = new Uint8Array(REGISTER_COUNT)
  const empty = Uint16Array.from({ length: REGISTER_COUNT }, (_, register) => register)
  let emptyCount = REGISTER_COUNT
  const counts = countsByRank(elements, bits)
  for (let rank = counts.length; rank >= 1 && emptyCount > 0; rank--) {
    for (let left = countBelow(emptyCount, counts[rank - 1]!, bits); left > 0; left--)
      ranks[empty[bits.below(emptyCount)]!] = rank
    let stillEmpty = 0
    for (let index = 0; index < emptyCount; index++) {
      const register = empty[index]!
      if (ranks[register] === 0) empty[stillEmpty++] = register
    }
    emptyCount = stillEmpty
  }
  return HyperLogLog.decode(encodeRegisters(ranks))
}

/** Encodes registers in the storage format: four in three bytes. */
function encodeRegisters(ranks: Uint8Array): Buffer {
  const bytes = Buffer.alloc((REGISTER_COUNT * 3) / 4)
  for (let register = 0, position = 0; register < REGISTER_COUNT; register += 4, position += 3) {
    const [one, two, three, four] = ranks.subarray(register, register + 4)
    bytes.writeUIntLE(one! | (two! << 6) | (three! << 12) | (four! << 18), position, 3)
  }
  return bytes
}

/** Samples the number of elements of each rank, starting at rank 1. */
function countsByRank(elements: number, bits: RandomBits): readonly number[] {
  const counts: number[] = []
  for (let left = elements; left > 0; ) {
    const higher = counts.length + 1 === RANK_MAX ? 0 : bits.heads(left)
    counts.push(left - higher)
    left = higher
  }
  return counts
}

/**
 * Samples how many elements hit the first `end` registers, by comparing their indexes with `end` bit by bit.
 */
function countBelow(end: number, elements: number, bits: RandomBits): number {
  if (end === REGISTER_COUNT) return elements
  let below = 0
  let tied = elements
  for (let bit = REGISTER_BITS - 1; bit >= 0 && tied > 0; bit--) {
    const ones = bits.heads(tied)
    const isOne = ((end >>> bit) & 1) === 1
    if (isOne) below += tied - ones
    tied = isOne ? ones : tied - ones
  }
  return below
}
