import { describe, expect, it } from 'vitest'
import { type CalendarUnit, calendarWindows } from './calendar-windows.ts'

function endAt(unit: CalendarUnit, zone: string, now: string): string {
  return new Date(calendarWindows(unit, zone)(Date.parse(now))).toISOString()
}

describe('calendar window', () => {
  it.each<[CalendarUnit, string, string, string]>([
    ['day', 'UTC', '2026-12-23T16:00:00Z', '2026-12-24T00:00:00.000Z'],
    ['week', 'UTC', '2026-12-27T23:59:59Z', '2026-12-28T00:00:00.000Z'],
    ['week', 'UTC', '2026-12-28T00:00:00Z', '2027-01-04T00:00:00.000Z'],
    ['month', 'UTC', '2028-02-29T12:00:00Z', '2028-03-01T00:00:00.000Z'],
    ['year', 'Asia/Tokyo', '2026-12-31T15:00:00Z', '2027-12-31T15:00:00.000Z'],
    ['day', 'Asia/Kolkata', '2026-06-01T18:29:59Z', '2026-06-01T18:30:00.000Z'],
    ['day', 'Pacific/Kiritimati', '2026-06-01T09:59:59Z', '2026-06-01T10:00:00.000Z'],
  ])('%s in %s at %s ends at %s', (unit, zone, now, end) => {
    expect(endAt(unit, zone, now)).toBe(end)
  })

  it('is shorter or longer across a DST transition', () => {
    // New York: 23 hours on 8 March 2026, 25 on 1 November.
    expect(endAt('day', 'America/New_York', '2026-03-08T05:00:00Z')).toBe('2026-03-09T04:00:00.000Z')
    expect(endAt('day', 'America/New_York', '2026-11-01T04:00:00Z')).toBe('2026-11-02T05:00:00.000Z')
    expect(endAt('month', 'Europe/Berlin', '2026-03-15T00:00:00Z')).toBe('2026-03-31T22:00:00.000Z')
  })

  it('starts with the local day if DST skips midnight', () => {
    // Cairo, 24 April 2026: clocks jump from 00:00 to 01:00.
    expect(endAt('day', 'Africa/Cairo', '2026-04-23T12:00:00Z')).toBe('2026-04-23T22:00:00.000Z')
    expect(endAt('day', 'Africa/Cairo', '2026-04-23T22:00:00Z')).toBe('2026-04-24T21:00:00.000Z')
  })

  it('follows time both forward and backward', () => {
    const endOf = calendarWindows('day', 'Europe/Berlin')
    const firstEndMs = endOf(Date.parse('2026-10-24T12:00:00Z'))
    const secondEndMs = endOf(firstEndMs)
    expect(secondEndMs - firstEndMs).toBe(25 * 3_600_000)
    expect(endOf(firstEndMs - 1)).toBe(firstEndMs)
  })
})
