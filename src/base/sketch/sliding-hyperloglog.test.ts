import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { compactHash, elementHash } from './element-hash.ts'
import { HyperLogLog } from './hyperloglog.ts'
import { SlidingHyperLogLog } from './sliding-hyperloglog.ts'

const COARSE = 2 ** 12

/** Builds a HyperLogLog sketch at the reduced precision that a large `SlidingHyperLogLog` uses. */
function coarseOf(hashes: Iterable<number>): HyperLogLog {
  const sketch = HyperLogLog.fromRegisters(new Uint8Array(COARSE))
  for (const hash of hashes) sketch.add(hash)
  return sketch
}

function fineOf(hashes: Iterable<number>): HyperLogLog {
  const sketch = new HyperLogLog()
  for (const hash of hashes) sketch.add(hash)
  return sketch
}

/** Elements that collide in a few registers, so that high and low ranks arrive in either order. */
const colliding = fc
  .tuple(fc.nat(3), fc.integer({ min: 1, max: 6 }))
  .map(([register, rank]) => (register << 6) | rank)

describe('sliding-window HyperLogLog', () => {
  it('equals the sketch of the elements added since any time, in any insertion order', () => {
    const additions = fc.array(fc.tuple(colliding, fc.nat(20)), { maxLength: 60 })
    fc.assert(
      fc.property(additions, fc.nat(21), (entries, sinceS) => {
        const sketch = new SlidingHyperLogLog()
        for (const [hash, atS] of entries) {
          const isKnown = sketch.covers(hash, atS)
          const before = sketch.encode()
          sketch.add(hash, atS)
          expect(before.equals(sketch.encode())).toBe(isKnown)
        }
        const recent = entries.filter(([, atS]) => atS >= sinceS).map(([hash]) => hash)
        const decoded = SlidingHyperLogLog.decode(sketch.encode())
        for (const candidate of [sketch, decoded])
          expect(candidate.since(sinceS).encode().equals(fineOf(recent).encode())).toBe(true)
      }),
    )
  })

  it('reduces its precision for many elements and still supports any start time', () => {
    const random = seededRandom(3)
    const entries = Array.from({ length: 30_000 }, (_, index) => ({
      mark: compactHash(random() * 2 ** 32, random() * 2 ** 32),
      atS: 1_000 + Math.floor(index / 10) - Math.floor(random() ** 4 * 500),
    }))
    let sketch = new SlidingHyperLogLog()
    for (const [index, { mark: hash, atS }] of entries.entries()) {
      sketch.add(hash, atS)
      if (index % 3_000 === 0) sketch = SlidingHyperLogLog.decode(sketch.encode())
    }
    for (const sinceS of [0, 1_500, 3_000, 3_990, 5_000]) {
      const recent = entries.filter(({ atS }) => atS >= sinceS).map(({ mark: hash }) => hash)
      const found = sketch.since(sinceS)
      expect(found.encode().equals(coarseOf(recent).encode())).toBe(true)
      expect(HyperLogLog.decode(found.encode()).estimate()).toBe(found.estimate())
      expect(Math.abs(found.estimate() - recent.length)).toBeLessThanOrEqual(0.05 * recent.length)
    }
    expect(sketch.byteLength).toBeLessThan(100_000)
  })

  it('merges sketches of different precisions into their union', () => {
    const hashes = Array.from({ length: 12_000 }, (_, index) => elementHash(Buffer.from(`${index}`)))
    const few = hashes.slice(0, 5)
    const some = hashes.slice(0, 5_000)
    const many = hashes.slice(4_000)
    for (const parts of [
      [fineOf(few), coarseOf(many)],
      [coarseOf(many), fineOf(few)],
    ]) {
      const union = new HyperLogLog()
      for (const part of parts) union.merge(HyperLogLog.decode(part.encode()))
      expect(union.encode().equals(coarseOf([...few, ...many]).encode())).toBe(true)
    }
    const union = fineOf(some)
    union.merge(coarseOf(many))
    expect(union.encode().equals(coarseOf(hashes).encode())).toBe(true)
  })

  it('merges another sketch at a given timestamp', () => {
    const hashes = Array.from({ length: 5_000 }, (_, index) => elementHash(Buffer.from(`${index}`)))
    for (const count of [100, 5_000]) {
      const sketch = new SlidingHyperLogLog()
      sketch.add(elementHash(Buffer.from('old')), 10)
      sketch.merge(fineOf(hashes.slice(0, count)), 20)
      const sketchOf = count === 100 ? fineOf : coarseOf
      expect(
        sketch
          .since(20)
          .encode()
          .equals(sketchOf(hashes.slice(0, count)).encode()),
      ).toBe(true)
      expect(sketch.since(21).estimate()).toBe(0)
    }
  })

  it('clamps future timestamps after the clock jumps back', () => {
    const sketch = new SlidingHyperLogLog()
    for (const [element, atS] of [
      ['ann', 50],
      ['bob', 1_000],
    ] as const)
      sketch.add(elementHash(Buffer.from(element)), atS)
    expect([sketch.isAheadOf(1_000), sketch.isAheadOf(100)]).toEqual([false, true])
    sketch.clampTimesTo(100)
    expect(sketch.isAheadOf(100)).toBe(false)
    expect([50, 51, 100, 101].map((atS) => Math.round(sketch.since(atS).estimate()))).toEqual([2, 1, 1, 0])
  })

  it('drops elements older than the longest window before reducing its precision', () => {
    const sketch = new SlidingHyperLogLog()
    const YEAR_S = 366 * 86_400
    for (let year = 1; year < 10; year++)
      for (let index = 0; index < 4_000; index++)
        sketch.add(elementHash(Buffer.from(`${year} ${index}`)), year * 2 * YEAR_S)
    expect(sketch.since(17 * YEAR_S).isSparse).toBe(false)
    expect(sketch.byteLength).toBeLessThan(82_000)
    expect(sketch.since(17 * YEAR_S).encode()).toHaveLength(12_288)
  })
})
