import { describe, expect, it } from 'vitest'
import { nextRun } from './next-run.ts'
import { parseSchedule } from './parse-schedule.ts'
import type { DstMode } from './parsed-schedule.ts'
import { ScheduleError } from './schedule-error.ts'
import { TimeZoneCache } from './time-zone-cache.ts'

const HOUR_MS = 3_600_000
const zones = new TimeZoneCache()

/** Returns a pattern's run times as UTC `HH:MM`, for `hours` hours starting at `from`. */
function runsOf(pattern: string, zone: string, dst: DstMode, from: string, hours: number): string[] {
  const schedule = parseSchedule(pattern, { zone, dst }, zones)
  if (schedule instanceof ScheduleError) throw new Error(schedule.message)
  const fromMs = Date.parse(`${from}:00Z`)
  const found: string[] = []
  for (
    let at = nextRun(schedule, fromMs - 1);
    at !== null && at < fromMs + hours * HOUR_MS;
    at = nextRun(schedule, at)
  )
    found.push(new Date(at).toISOString().slice(11, 16))
  return found
}

/** New York skips 02:00 to 03:00 at 07:00Z. */
const FORWARD = ['America/New_York', '2026-03-08T05:00', 4] as const
/** New York repeats 01:00 to 02:00, starting at 05:00Z and again at 06:00Z. */
const BACK = ['America/New_York', '2026-11-01T05:00', 3] as const
const CAIRO = ['Africa/Cairo', '2026-04-23T20:00', 4] as const
const LORD_HOWE_FORWARD = ['Australia/Lord_Howe', '2026-10-03T15:00', 1] as const
const LORD_HOWE_BACK = ['Australia/Lord_Howe', '2026-04-04T14:00', 2] as const
const APIA = ['Pacific/Apia', '2011-12-29T23:00', 22] as const

const quarters = (hours: string) =>
  hours
    .split(' ')
    .flatMap((hour) => ['00', '15', '30', '45'].map((minute) => `${hour}:${minute}`))
    .join(' ')
const halves = (hours: string) =>
  hours
    .split(' ')
    .flatMap((hour) => [`${hour}:00`, `${hour}:30`])
    .join(' ')

describe('daylight saving transitions', () => {
  it.each([
    ['skipped time', '30 2 * * *', FORWARD, '07:00', '', ''],
    ['every half hour, spring forward', '*/30 * * * *', FORWARD, ...inAllModes(halves('05 06 07 08'))],
    ['hour range, spring forward', '0 2-4 * * *', FORWARD, '07:00 08:00', '07:00 08:00', '07:00 08:00'],
    ['every minute of the skipped hour', '*/1 2 * * *', FORWARD, '', '', ''],
    ['several skipped fixed times', '5,10 2 * * *', FORWARD, '07:00', '', ''],
    ['every two hours, spring forward', '0 */2 * * *', FORWARD, ...inAllModes('05:00 08:00')],
    ['repeated time', '30 1 * * *', BACK, '05:30', '05:30', '05:30 06:30'],
    ['every hour, fall back', '0 * * * *', BACK, '05:00 06:00 07:00', '05:00 07:00', '05:00 06:00 07:00'],
    [
      'every half hour, fall back',
      '*/30 * * * *',
      BACK,
      halves('05 06 07'),
      halves('05 07'),
      halves('05 06 07'),
    ],
    [
      'every 15 minutes of the repeated hour',
      '*/15 1 * * *',
      BACK,
      quarters('05 06'),
      quarters('05'),
      quarters('05 06'),
    ],
    ['hour range, fall back', '0 1-2 * * *', BACK, '05:00 07:00', '05:00 07:00', '05:00 06:00 07:00'],
    ['skipped midnight', '0 0 * * *', CAIRO, '22:00', '', ''],
    ['skipped half hour', '15 2 * * *', LORD_HOWE_FORWARD, '15:30', '', ''],
    ['repeated half hour', '45 1 * * *', LORD_HOWE_BACK, '14:45', '14:45', '14:45 15:15'],
    ['skipped day', '0 12 * * *', APIA, '10:00', '', ''],
  ] as const)('%s: %s', (_, pattern, [zone, from, hours], vixie, skip, literal) => {
    const runs = (dst: DstMode) => runsOf(pattern, zone, dst, from, hours).join(' ')
    expect({ vixie: runs('vixie'), skip: runs('skip'), literal: runs('literal') }).toEqual({
      vixie,
      skip,
      literal,
    })
  })

  it('finds the next run when starting inside a repeated hour', () => {
    const [zone] = BACK
    expect(runsOf('15 1 * * *', zone, 'literal', '2026-11-01T05:30', 1)).toEqual(['06:15'])
    expect(runsOf('15 1 * * *', zone, 'vixie', '2026-11-01T05:30', 1)).toEqual([])
    expect(runsOf('15 1 1 11 * ', zone, 'literal', '2026-11-01T05:30', 1)).toEqual(['06:15'])
    expect(runsOf('0 15 1 1 11 * 2026', zone, 'literal', '2026-11-01T05:30', 1)).toEqual(['06:15'])
  })
})

function inAllModes(runs: string): readonly [string, string, string] {
  return [runs, runs, runs]
}
