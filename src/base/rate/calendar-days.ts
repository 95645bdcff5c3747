import { storedTimeZone } from '../time-zone.ts'

const DAY_S = 86_400

/**
 * Converts between timestamps and the calendar days of a time zone. A day number counts the days from
 * 1970-01-01 to the local date.
 */
export interface CalendarDays {
  /** Returns the number of the local day that contains the epoch second `atS`. */
  dayAt(atS: number): number
  /** Returns the epoch second at which a local day starts. */
  startOfDayS(day: number): number
}

const UTC_DAYS: CalendarDays = {
  dayAt: (atS) => Math.floor(atS / DAY_S),
  startOfDayS: (day) => day * DAY_S,
}

/** Returns the calendar days of an IANA time zone, or of UTC if `zone` is null. */
export function calendarDays(zone: string | null): CalendarDays {
  if (zone === null) return UTC_DAYS
  const timeZone = storedTimeZone(zone)
  return {
    dayAt: (atS) => Math.floor(timeZone.toLocal(atS) / DAY_S),
    startOfDayS: (day) => timeZone.toEarliestUtc(day * DAY_S),
  }
}
