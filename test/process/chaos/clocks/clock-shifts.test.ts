import { expect, it } from 'vitest'
import { ClockShifts } from './clock-shifts.ts'

it('converts a reading of a skewed clock to the true time', () => {
  const shifts = new ClockShifts()
  shifts.set(1, 3_600, 1_000)
  shifts.set(1, 0, 2_000)
  expect(shifts.skewedIntervals).toEqual([{ fromMs: 1_000, toMs: 2_000 }])
  expect([900, 4_700, 2_100].map((ms) => shifts.trueMs(1, ms))).toEqual([900, 1_100, 2_100])
  expect(shifts.trueMs(2, 4_700)).toBe(4_700)
})

it('returns the earliest true time for a reading that occurred twice', () => {
  const shifts = new ClockShifts()
  shifts.set(1, 0, 0)
  shifts.set(1, -500, 1_000)
  expect(shifts.trueMs(1, 700)).toBe(700)
})
