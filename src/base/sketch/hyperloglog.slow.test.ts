import { describe, expect, it } from 'vitest'
import { measureSketchErrors } from '../../../test/support/checkers/hyperloglog-accuracy.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { elementHash } from './element-hash.ts'
import { HyperLogLog } from './hyperloglog.ts'

const hashesOf = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => elementHash(Buffer.from(`element ${from + index}`)))

function sketchOf(hashes: Iterable<number>): HyperLogLog {
  const sketch = new HyperLogLog()
  for (const hash of hashes) sketch.add(hash)
  return sketch
}

describe('HyperLogLog sketch', () => {
  it('estimates cardinality without bias, with an error below 0.86 % (0.3 % up to 1,000 elements)', () => {
    for (const { elements, spread, bias } of measureSketchErrors(200, 1_000_000)) {
      expect(spread, `${elements}`).toBeLessThan(elements <= 1_000 ? 0.003 : 0.0086)
      // The mean of 200 samples has a standard error of 0.06 % itself.
      expect(Math.abs(bias), `${elements}`).toBeLessThan(0.002)
    }
  })

  it('estimates the cardinality of nearly identical strings', () => {
    for (const count of [0, 1, 1_000, 3_000]) {
      const estimate = sketchOf(hashesOf(0, count)).estimate()
      expect(Math.abs(estimate - count)).toBeLessThanOrEqual(0.001 * count)
    }
    expect(sketchOf(hashesOf(0, 200_000)).estimate() / 200_000).toBeCloseTo(1, 1)
  })

  it('keeps element hashes stable, because they are stored in logs', () => {
    expect(['', 'a', 'visitor 7', 'ü'].map((text) => elementHash(Buffer.from(text)))).toEqual([
      2_074_324_545, 973_261_313, 579_102_977, 981_411_713,
    ])
  })

  it('merges into the sketch of the union, regardless of order and duplicates', () => {
    const pool = hashesOf(0, 8_000)
    const part = fc.tuple(fc.nat(7_999), fc.nat(7_999)).map(([from, to]) => {
      const range = pool.slice(Math.min(from, to), Math.max(from, to))
      return from < to ? range : range.reverse()
    })
    fc.assert(
      fc.property(fc.array(part, { maxLength: 4 }), (parts) => {
        const union = new HyperLogLog()
        for (const hashes of parts) union.merge(HyperLogLog.decode(sketchOf(hashes).encode()))
        expect(union.encode().equals(sketchOf(parts.flat()).encode())).toBe(true)
      }),
    )
  })

  it('predicts whether adding an element would change it', () => {
    for (const count of [10, 10_000]) {
      const hashes = hashesOf(0, count)
      const sketch = sketchOf(hashes)
      const before = sketch.encode()
      expect(hashes.every((hash) => sketch.growthBytes(hash) === null)).toBe(true)
      for (const hash of hashesOf(count, count + 500)) {
        const isKnown = sketch.growthBytes(hash) === null
        sketch.add(hash)
        expect(before.equals(sketch.encode())).toBe(isKnown)
        if (!isKnown) break
      }
    }
  })

  it('encodes to at most 12 KB, and to four bytes per element while sparse', () => {
    expect(sketchOf(hashesOf(0, 5)).encode()).toHaveLength(20)
    expect(sketchOf(hashesOf(0, 50_000)).encode()).toHaveLength(12_288)
  })
})
