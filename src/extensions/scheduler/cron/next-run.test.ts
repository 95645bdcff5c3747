import { expect, test, vi } from 'vitest'
import { nextRun } from './next-run.ts'
import { parseSchedule } from './parse-schedule.ts'
import type { ParsedSchedule } from './parsed-schedule.ts'
import { TimeZoneCache } from './time-zone-cache.ts'

test.each([
  ['30 2 * 3 0L', 'Europe/Berlin', 'skip'],
  ['* * 2 * 3 0L', 'Europe/Berlin', 'vixie'],
  ['30 2 * 3 0#2', 'America/New_York', 'literal'],
  ['15 2 * 10 0#1', 'Australia/Lord_Howe', 'skip'],
] as const)('needs few offset lookups to find that %s is always in a gap in %s', (pattern, zone, dst) => {
  const schedule = parseSchedule(pattern, { zone, dst }, new TimeZoneCache()) as ParsedSchedule
  const lookups = vi.spyOn(schedule.zone, 'periodAt')
  expect(nextRun(schedule, Date.UTC(2027, 0))).toBeNull()
  expect(lookups.mock.calls.length).toBeLessThan(1_000)
})

test.each([
  ['skip', '2007-04-01T06:30:00Z'],
  ['vixie', '1991-04-07T07:00:00Z'],
] as const)('finds the first %s run of a pattern that was in a gap until 2006', (dst, expected) => {
  const schedule = parseSchedule('30 2 * 4 0#1', { zone: 'America/New_York', dst }, new TimeZoneCache())
  expect(nextRun(schedule as ParsedSchedule, Date.UTC(1990, 4))).toBe(Date.parse(expected))
})
