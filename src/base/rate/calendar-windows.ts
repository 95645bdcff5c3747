import { storedTimeZone } from '../time-zone.ts'
import type { WindowEnd } from './fixed-window-meter.ts'

/** The calendar units that can be a rate limit window. Weeks start on Monday. */
export const CALENDAR_UNITS = ['day', 'week', 'month', 'year'] as const
export type CalendarUnit = (typeof CALENDAR_UNITS)[number]

/** The largest change of a zone's offset, between two releases of the data, that keeps a key in its window. */
export const ZONE_SHIFT_MS_MAX = 3 * 3_600_000

const DAY_S = 86_400
const DAY_MS = DAY_S * 1_000

/**
 * Returns windows aligned to the days, weeks, months or years of a time zone. Each ends when the local date
 * changes, so a day with a daylight saving change has 23 or 25 hours.
 */
export function calendarWindows(unit: CalendarUnit, timeZone: string): WindowEnd {
  const zone = storedTimeZone(timeZone)
  let startMs = 0
  let endMs = 0
  return (nowMs) => {
    if (nowMs < startMs || nowMs >= endMs) {
      const dateMs = Math.floor(zone.toLocal(Math.floor(nowMs / 1_000)) / DAY_S) * DAY_MS
      startMs = zone.toEarliestUtc(startOfUnit(unit, dateMs, 0) / 1_000) * 1_000
      endMs = zone.toEarliestUtc(startOfUnit(unit, dateMs, 1) / 1_000) * 1_000
    }
    return endMs
  }
}

/**
 * Returns the first date of the day, week, month or year that is `unitsAhead` after the one containing
 * `dateMs`.
 */
function startOfUnit(unit: CalendarUnit, dateMs: number, unitsAhead: number): number {
  const date = new Date(dateMs)
  const year = date.getUTCFullYear()
  switch (unit) {
    case 'day':
      return dateMs + unitsAhead * DAY_MS
    case 'week':
      return dateMs + (unitsAhead * 7 - ((date.getUTCDay() + 6) % 7)) * DAY_MS
    case 'month':
      return Date.UTC(year, date.getUTCMonth() + unitsAhead, 1)
    case 'year':
      return Date.UTC(year + unitsAhead, 0, 1)
  }
}
