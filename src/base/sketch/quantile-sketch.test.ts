import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { QUANTILE_VALUE_MAX, QuantileSketch, quantileBucketOf } from './quantile-sketch.ts'

function sketchOf(values: readonly number[]): QuantileSketch {
  const sketch = new QuantileSketch()
  for (const value of values) sketch.add(quantileBucketOf(value), 1)
  return sketch
}

describe('QuantileSketch', () => {
  it.each<[string, (random: number) => number]>([
    ['latencies', (random) => 5 / (1 - random) ** 2],
    ['balances', (random) => (random - 0.4) * 1e6],
    ['extreme values', (random) => (random < 0.5 ? 1.1e-9 : -QUANTILE_VALUE_MAX)],
  ])('estimates every quantile of %s to within 1 %%', (_, sample) => {
    const random = seededRandom(3)
    const values = Array.from({ length: 20_000 }, () => sample(random()))
    const sketch = QuantileSketch.decode(sketchOf(values).encode())
    const sorted = values.toSorted((a, b) => a - b)
    for (const quantile of [0, 0.01, 0.25, 0.5, 0.9, 0.99, 0.999, 1]) {
      const exact = sorted[Math.max(0, Math.round(quantile * sorted.length) - 1)]!
      const estimate = sketch.quantile(quantile)!
      expect(Math.abs(estimate - exact)).toBeLessThanOrEqual(0.010001 * Math.abs(exact))
    }
  })

  it('uses the nearest rank', () => {
    const few = sketchOf([10, 20, 30, 40, 1_000])
    expect([0, 0.2, 0.21, 0.5].map((fraction) => Math.round(few.quantile(fraction)!))).toEqual([
      10, 10, 20, 30,
    ])
    expect(few.quantile(0.99)).toBeGreaterThan(990)
    const hundred = sketchOf(Array.from({ length: 100 }, (_, index) => index + 1))
    expect(hundred.quantile(0.07)).toBeCloseTo(7, 0)
  })

  it('tracks its count and size, and has no quantile when empty', () => {
    expect(sketchOf([]).quantile(0.5)).toBe(null)
    const sketch = sketchOf([0, 1e-12, 3])
    expect([sketch.count, sketch.quantile(0.5)]).toEqual([3, 0])
    expect(sketch.byteLength).toBe(80)
    expect(
      [quantileBucketOf(3), quantileBucketOf(-3), quantileBucketOf(7)].map((number) =>
        sketch.growthBytes(number),
      ),
    ).toEqual([0, 40, 40])
  })
})
