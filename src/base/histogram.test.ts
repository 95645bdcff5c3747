import { expect, test } from 'vitest'
import { DURATION_BOUNDS_MS, Histogram } from './histogram.ts'

test('counts a value in the first bucket whose upper bound it does not exceed', () => {
  const distribution = new Histogram([1, 10])
  for (const value of [0, 1, 1.5, 10, 11, 1000]) distribution.record(value)
  expect([...distribution.counts]).toEqual([2, 2, 2])
  expect(distribution.count).toBe(6)
  expect(distribution.sum).toBe(1023.5)
})

test('lists the duration bucket bounds in ascending order', () => {
  expect(DURATION_BOUNDS_MS.toSorted((a, b) => a - b)).toEqual(DURATION_BOUNDS_MS)
})
