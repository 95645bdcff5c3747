import moment from 'moment-timezone'
import { describe, expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { isTimeZone, TimeZone } from './time-zone.ts'

const secondsOf = (time: string) => Date.parse(time) / 1_000

describe('TimeZone', () => {
  it.each([
    ['America/New_York', '2026-03-08T06:59:59Z', '2026-03-08T01:59:59Z'],
    ['America/New_York', '2026-03-08T07:00:00Z', '2026-03-08T03:00:00Z'],
    ['America/New_York', '2026-11-01T06:00:00Z', '2026-11-01T01:00:00Z'],
    ['Australia/Lord_Howe', '2026-10-03T15:30:00Z', '2026-10-04T02:30:00Z'],
    // Samoa skipped 30 December 2011.
    ['Pacific/Apia', '2011-12-30T09:59:59Z', '2011-12-29T23:59:59Z'],
    ['Pacific/Apia', '2011-12-30T10:00:00Z', '2011-12-31T00:00:00Z'],
    // Daylight saving time lasted only seven days.
    ['America/Boa_Vista', '2000-10-12T12:00:00Z', '2000-10-12T09:00:00Z'],
    // British Columbia stays at UTC-7 since 2026.
    ['America/Vancouver', '2027-01-10T16:00:00Z', '2027-01-10T09:00:00Z'],
    ['europe/BERLIN', '2199-07-01T12:00:00Z', '2199-07-01T14:00:00Z'],
    ['bst', '2026-07-01T12:00:00Z', '2026-07-01T18:00:00Z'],
    ['AGT', '2026-07-01T12:00:00Z', '2026-07-01T09:00:00Z'],
    ['US/Pacific-New', '2026-07-01T12:00:00Z', '2026-07-01T05:00:00Z'],
    ['SystemV/YST9', '2027-07-01T12:00:00Z', '2027-07-01T03:00:00Z'],
    ['SystemV/EST5EDT', '2027-04-25T06:59:59Z', '2027-04-25T01:59:59Z'],
    ['SystemV/EST5EDT', '2027-04-25T07:00:00Z', '2027-04-25T03:00:00Z'],
    ['UTC', '2026-07-01T12:00:00Z', '2026-07-01T12:00:00Z'],
  ])('in %s, converts %s to the local time %s', (zone, at, wall) => {
    expect(new TimeZone(zone).toLocal(secondsOf(at))).toBe(secondsOf(wall))
  })

  it('reports the last offset transition and the local time that it repeats', () => {
    const period = new TimeZone('Europe/Berlin').periodAt(secondsOf('2026-10-25T01:30:00Z'))
    expect(period).toMatchObject({
      startS: secondsOf('2026-10-25T01:00:00Z'),
      offsetS: 3_600,
      offsetBeforeS: 7_200,
      repeatsUntilLocalS: secondsOf('2026-10-25T03:00:00Z'),
    })
  })

  it.each([
    ['2026-03-29T02:30:00Z', '2026-03-29T01:00:00Z'],
    ['2026-10-25T02:30:00Z', '2026-10-25T00:30:00Z'],
    ['2026-10-25T03:00:00Z', '2026-10-25T02:00:00Z'],
  ])('resolves the local time %s to its first occurrence or the end of the DST gap, %s', (wall, at) => {
    expect(new TimeZone('Europe/Berlin').toEarliestUtc(secondsOf(wall))).toBe(secondsOf(at))
  })

  it("agrees with the package's own lookup for random zones and times", () => {
    const zones = new Map<string, TimeZone>()
    const names = moment.tz.names().filter((_, index) => index % 7 === 0)
    const atS = fc.integer({ min: 0, max: secondsOf('2100-01-01T00:00:00Z') })
    fc.assert(
      fc.property(fc.constantFrom(...names), atS, (name, at) => {
        const zone = zones.get(name) ?? new TimeZone(name)
        zones.set(name, zone)
        expect(zone.toLocal(at)).toBe(at - Math.round(moment.tz.zone(name)!.utcOffset(at * 1_000) * 60))
      }),
      { numRuns: 300 },
    )
  })
})

it('accepts only IANA time zone names', () => {
  expect(['Europe/Berlin', 'UTC'].every(isTimeZone)).toBe(true)
  expect(['Mars/Olympus', '', '__proto__', '+02:00'].some(isTimeZone)).toBe(false)
})
