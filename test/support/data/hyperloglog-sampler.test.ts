import { expect, it } from 'vitest'
import { compactHash } from '../../../src/base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../src/base/sketch/hyperloglog.ts'
import { sampleSketch } from './hyperloglog-sampler.ts'
import { RandomBits } from './random-bits.ts'

const SKETCHES = 25
const REGISTERS = SKETCHES * 2 ** 14
const RANKS = 64

/** Returns the cumulative distribution of register ranks over independent sketches. */
function sharesByRank(sketchOf: (bits: RandomBits) => HyperLogLog, firstSeed: number): readonly number[] {
  const counts = new Array<number>(RANKS).fill(0)
  for (let seed = firstSeed; seed < firstSeed + SKETCHES; seed++) {
    const bytes = sketchOf(new RandomBits(seed)).encode()
    for (let position = 0; position < bytes.length; position += 3) {
      const four = bytes.readUIntLE(position, 3)
      for (let shift = 0; shift < 24; shift += 6) counts[(four >>> shift) & (RANKS - 1)]!++
    }
  }
  let sum = 0
  return counts.map((count) => {
    sum += count
    return sum / REGISTERS
  })
}

it('samples sketches with the same rank distribution as adding each element', () => {
  const elements = 100_000
  const sampled = sharesByRank((bits) => sampleSketch(elements, bits), 1)
  const added = sharesByRank((bits) => {
    const sketch = new HyperLogLog()
    for (let count = 0; count < elements; count++) sketch.add(compactHash(bits.word(), bits.word()))
    return sketch
  }, 1 + SKETCHES)
  for (let rank = 0; rank < RANKS; rank++) {
    // An element raises its register above this rank with probability 2^-rank.
    const share = (1 - 2 ** -rank / 2 ** 14) ** elements
    const deviation = Math.sqrt((share * (1 - share)) / REGISTERS)
    expect(Math.abs(sampled[rank]! - share), `sampled, up to ${rank}`).toBeLessThanOrEqual(
      4 * deviation + 1e-9,
    )
    expect(Math.abs(added[rank]! - share), `added, up to ${rank}`).toBeLessThanOrEqual(4 * deviation + 1e-9)
  }
})
