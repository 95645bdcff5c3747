import { expect, it } from 'vitest'
import { calendarDays } from './calendar-days.ts'

const secondsOf = (time: string) => Date.parse(time) / 1_000

it.each([
  [null, '2026-03-29T23:30:00Z', '2026-03-29T00:00:00Z'],
  ['Europe/Berlin', '2026-03-29T21:59:59Z', '2026-03-28T23:00:00Z'],
  ['Europe/Berlin', '2026-03-29T22:00:00Z', '2026-03-29T22:00:00Z'],
  ['Asia/Kathmandu', '2026-01-01T18:14:59Z', '2025-12-31T18:15:00Z'],
  // Daylight saving time starts at midnight in this zone.
  ['America/Santiago', '2026-09-06T04:00:00Z', '2026-09-06T04:00:00Z'],
])('starts a day when the local date changes: %s, %s', (zone, at, begin) => {
  const days = calendarDays(zone)
  const day = days.dayAt(secondsOf(at))
  expect(days.startOfDayS(day)).toBe(secondsOf(begin))
  expect(days.dayAt(secondsOf(begin) - 1)).toBe(day - 1)
})
