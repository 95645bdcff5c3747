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

it('returns rows in the order of their values while rows are added and deleted', () => {
  const table = new OffsetTable()
  const model = new Map<number, number>()
  const add = (offset: number) => {
    if (table.add(offset, (offset * 7_919) % 500)) model.set(offset, (offset * 7_919) % 500)
  }
  const check = () => {
    const all = [...model].sort(([a, x], [b, y]) => x - y || a - b)
    for (const [rank, startOffset] of [
      [0, 0],
      [all.length >> 1, 0],
      [7, 2_501],
    ] as const)
      expect(table.lowestValues(all[rank]!, startOffset, 20)).toEqual(
        all.filter(([offset], at) => at >= rank && offset >= startOffset).slice(0, 20),
      )
  }
  for (let offset = 0; offset < 6_000; offset += 2) add(offset)
  check()
  // Splits a full chunk, and changes only one of its halves.
  add(2_001)
  check()
  for (const modulus of [7, 5, 3]) {
    for (const offset of model.keys()) if (offset % modulus < 2 && table.delete(offset)) model.delete(offset)
    check()
  }
})
