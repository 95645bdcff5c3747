import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { OffsetTable } from './offset-table.ts'

/** Reference implementation of `OffsetTable.rowsFrom` on a `Map`. */
function rowsOf(model: ReadonlyMap<number, number>, from: number): number[] {
  return [...model]
    .sort(([a], [b]) => a - b)
    .filter(([offset]) => offset >= from)
    .flat()
}

it('matches a sorted map after random insertions and deletions', () => {
  const step = fc.record({
    from: fc.nat(3_000),
    count: fc.nat(1_500),
    stride: fc.integer({ min: 1, max: 3 }),
  })
  const histories = fc.array(fc.record({ step, isAdded: fc.boolean() }), { maxLength: 12 })
  fc.assert(
    fc.property(histories, fc.nat(3_000), (history, from) => {
      const rows = new OffsetTable()
      const model = new Map<number, number>()
      for (const { step, isAdded } of history)
        for (let offset = step.from; offset < step.from + step.count * step.stride; offset += step.stride) {
          const isChanged = isAdded ? rows.add(offset, offset * 2) : rows.delete(offset)
          if (isChanged === (isAdded === model.has(offset))) throw new Error(`${isChanged} at ${offset}`)
          if (isAdded) model.set(offset, offset * 2)
          else model.delete(offset)
        }
      expect(rows.rowsFrom(0, Number.MAX_SAFE_INTEGER)).toEqual(rowsOf(model, 0))
      expect(rows.rowsFrom(from, 10)).toEqual(rowsOf(model, from).slice(0, 20))
      expect(rows.countFrom(from)).toBe(rowsOf(model, from).length / 2)
      expect(rows.count).toBe(model.size)
      expect(rows.firstOffset).toBe(Math.min(...model.keys()))
      expect(rows.lastOffset).toBe(Math.max(-1, ...model.keys()))
      expect(rows.get(from)).toBe(model.get(from) ?? null)
      rows.clear()
      expect([rows.count, rows.rowsFrom(0, 10), rows.add(from, 1)]).toEqual([0, [], true])
    }),
    { numRuns: 60 },
  )
})
