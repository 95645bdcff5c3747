import { expect, it } from 'vitest'
import { rowsOf } from './row-fields.ts'
import { SortedRows } from './sorted-rows.ts'

const KEY_COUNT = 2_003

function rowOf(key: number, value = 0): DataView {
  const row = Buffer.alloc(250, value)
  row.writeUInt16BE(key)
  return rowsOf(row)
}

const decode = (rows: DataView, at: number) => [rows.getUint16(at), rows.getUint8(at + 249)]

it.each([1, 701, KEY_COUNT - 1])(
  'matches a map while blocks split and merge, with keys %i apart',
  (stride) => {
    const rows = new SortedRows(2, 250)
    const model = new Map<number, number>()
    for (const [round, keptPercent] of [100, 50, 90, 3, 0, 20].entries()) {
      for (let index = 0; index < KEY_COUNT; index++) {
        const key = (index * stride) % KEY_COUNT
        expect(rows.get(rowOf(key), decode)?.[1]).toBe(model.get(key))
        if ((key * 37) % 100 < keptPercent) {
          rows.set(rowOf(key, round))
          model.set(key, round)
        } else {
          rows.delete(rowOf(key))
          model.delete(key)
        }
      }
      const sorted = [...model].sort(([a], [b]) => a - b)
      expect(rows.range(rowOf(0), 0, KEY_COUNT, decode)).toEqual(sorted)
      expect(rows.range(rowOf(300), 1, KEY_COUNT, decode)).toEqual(
        sorted.filter(([key]) => key >= 300 && key < 512),
      )
      const earlier: number[][] = []
      rows.scan(rowOf(1_500), -1, (view, at) => earlier.unshift(decode(view, at)) > 0)
      expect(earlier).toEqual(sorted.filter(([key]) => key < 1_500))
      expect(rows.countBetween(rowOf(0), rowOf(1_500))).toBe(earlier.length)
    }
  },
)

it.each([1, 32, 33, 500])('keeps the order of a queue of %i rows that leave from the front', (length) => {
  const rows = new SortedRows(2, 250)
  for (let key = 0; key < KEY_COUNT; key++) {
    if (key >= length) rows.delete(rowOf(key - length))
    rows.set(rowOf(key, 1))
    expect(rows.range(rowOf(0), 0, 1, decode)).toEqual([[Math.max(0, key - length + 1), 1]])
    expect(rows.countBetween(rowOf(0), rowOf(KEY_COUNT))).toBe(Math.min(key + 1, length))
  }
})
