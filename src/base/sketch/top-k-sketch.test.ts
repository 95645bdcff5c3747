import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { TopKSketch } from './top-k-sketch.ts'

/** Adds Zipf-distributed items, and returns the exact count of each. */
function addMany(sketch: TopKSketch, addCount: number, itemCount: number): ReadonlyMap<string, number> {
  const random = seededRandom(7)
  const exact = new Map<string, number>()
  for (let added = 0; added < addCount; added++) {
    const item = `item ${Math.floor(itemCount ** random())}`
    sketch.add(item, 1)
    exact.set(item, (exact.get(item) ?? 0) + 1)
  }
  return exact
}

describe('top-k sketch', () => {
  it('is exact for few items', () => {
    const sketch = new TopKSketch()
    for (const [item, by] of [
      ['a', 2],
      ['b', 7],
      ['c', 5],
      ['a', 4],
      ['d', 0],
      ['b', -3],
    ] as const)
      sketch.add(item, by)
    expect(sketch.top(2)).toEqual([
      { item: 'b', count: 7, error: 0 },
      { item: 'a', count: 6, error: 0 },
    ])
    expect(sketch.growthBytes('d', 0)).toBe(null)
  })

  it('reports every item above a thousandth of the total, and overcounts by at most that much', () => {
    const sketch = new TopKSketch()
    const exact = addMany(sketch, 300_000, 100_000)
    const reported = sketch.top(2_000)
    expect(reported.length).toBeLessThan(1_300)
    for (const { item, count, error } of reported) {
      expect(count).toBeGreaterThanOrEqual(exact.get(item)!)
      expect(count - error).toBeLessThanOrEqual(exact.get(item)!)
      expect(error).toBeLessThanOrEqual(300)
    }
    const names = new Set(reported.map(({ item }) => item))
    for (const [item, count] of exact) if (count > 300) expect(names).toContain(item)
  })

  it('keeps 1,000 items if more have equal counts', () => {
    const sketch = new TopKSketch()
    for (let index = 0; index < 1_300; index++) sketch.add(`item ${index}`, 1)
    expect(sketch.top(2_000)).toHaveLength(1_000)
    expect(sketch.top(1)).toEqual([{ item: expect.any(String), count: 1, error: 0 }])
  })

  it('behaves the same after encoding and decoding', () => {
    const original = new TopKSketch()
    addMany(original, 20_000, 100_000)
    const decoded = TopKSketch.decode(original.encode())
    expect(decoded.byteLength).toBe(original.byteLength)
    for (const sketch of [original, decoded]) addMany(sketch, 20_000, 50_000)
    expect(decoded.top(2_000)).toEqual(original.top(2_000))
  })

  it('saturates counts at Number.MAX_SAFE_INTEGER', () => {
    const sketch = new TopKSketch()
    for (let index = 0; index < 3; index++) sketch.add('a', 2 ** 52)
    expect(sketch.top(1)).toEqual([{ item: 'a', count: Number.MAX_SAFE_INTEGER, error: 0 }])
  })
})
