import { expect, test } from 'vitest'
import { lagAt, totalLag } from './lag.ts'

test('deleted offsets are no lag', () => {
  expect(lagAt(10, { startOffset: 60, endOffset: 100 })).toBe(40)
})

test('the lag is unknown without the position or the end of the log', () => {
  const positions = [7, 12, 'earliest', 'latest', null] as const
  expect(positions.map((position) => lagAt(position, { startOffset: 4, endOffset: 10 }))).toEqual([
    3,
    0,
    6,
    0,
    null,
  ])
  expect(positions.map((position) => lagAt(position))).toEqual(positions.map(() => null))
})

test('a total is zero only if every partition is known to be caught up', () => {
  const totals = [[0, 0], [0, null], [2, null], []].map((lags) => totalLag(lags.map((lag) => ({ lag }))))
  expect(totals).toEqual([0, null, 2, null])
})
