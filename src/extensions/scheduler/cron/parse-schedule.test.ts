import { describe, expect, it } from 'vitest'
import { dueTime, nextRun } from './next-run.ts'
import { parseSchedule, type ScheduleSettings } from './parse-schedule.ts'
import type { ParsedSchedule } from './parsed-schedule.ts'
import { ScheduleError } from './schedule-error.ts'
import { TimeZoneCache } from './time-zone-cache.ts'

const zones = new TimeZoneCache()

function scheduleOf(text: string, settings: ScheduleSettings = {}): ParsedSchedule {
  const schedule = parseSchedule(text, settings, zones)
  if (schedule instanceof ScheduleError) throw new Error(schedule.message)
  return schedule
}

/** Returns the first runs from Thursday, 1 January 2026 onward. Omits the year 2026 and zero seconds. */
function runsOf(text: string, settings: ScheduleSettings = {}, count = 3): string[] {
  const schedule = scheduleOf(text, settings)
  const found: string[] = []
  let next = nextRun(schedule, Date.UTC(2026, 0, 1) - 1)
  for (; next !== null && found.length < count; next = nextRun(schedule, next))
    found.push(new Date(next).toISOString().replace(/^2026-|(?::00)?\.000Z$/g, ''))
  return found
}

function errorOf(text: string, settings: ScheduleSettings = {}): ScheduleError {
  const error = parseSchedule(text, settings, zones)
  if (!(error instanceof ScheduleError)) throw new Error(`expected ${text} to be rejected`)
  return error
}

describe('cron patterns', () => {
  it.each([
    ['30 2 * * *', '01-01T02:30 01-02T02:30 01-03T02:30'],
    ['*/20 9-10 * * mon-fri', '01-01T09:00 01-01T09:20 01-01T09:40'],
    ['50/5 23 1,15 Jan,jul ?', '01-01T23:50 01-01T23:55 01-15T23:50'],
    ['15,45 30 2 * * *', '01-01T02:30:15 01-01T02:30:45 01-02T02:30:15'],
    ['0 0 0 29 2 * 2028-2036/4', '2028-02-29T00:00 2032-02-29T00:00 2036-02-29T00:00'],
    ['0 0 * * 7', '01-04T00:00 01-11T00:00 01-18T00:00'],
    ['0 0 * * FRI-SUN', '01-02T00:00 01-03T00:00 01-04T00:00'],
    ['0 0 * * SUN-SUN', '01-04T00:00 01-11T00:00 01-18T00:00'],
    ['0 0 L * *', '01-31T00:00 02-28T00:00 03-31T00:00'],
    ['0 0 L-2 * *', '01-29T00:00 02-26T00:00 03-29T00:00'],
    ['0 0 LW * *', '01-30T00:00 02-27T00:00 03-31T00:00'],
    // 1 February and 1 March are Sundays, 1 August is a Saturday.
    ['0 0 1W 2,3,8 *', '02-02T00:00 03-02T00:00 08-03T00:00'],
    ['0 0 31W * *', '01-30T00:00 03-31T00:00 05-29T00:00'],
    ['0 0 * * MON#2', '01-12T00:00 02-09T00:00 03-09T00:00'],
    ['0 0 * * FRI#5', '01-30T00:00 05-29T00:00 07-31T00:00'],
    ['0 0 * * FRIL', '01-30T00:00 02-27T00:00 03-27T00:00'],
    ['0 0 * * 5#L', '01-30T00:00 02-27T00:00 03-27T00:00'],
    // Day of month OR weekday must match. With `+`, both must match.
    ['0 0 13 * FRI', '01-02T00:00 01-09T00:00 01-13T00:00'],
    ['0 0 13 * +FRI', '02-13T00:00 03-13T00:00 11-13T00:00'],
    ['0 0 */2 * +FRI', '01-09T00:00 01-23T00:00 02-13T00:00'],
    ['*/60 * * * *', '01-01T00:00 01-01T01:00 01-01T02:00'],
    ['0 0 9 ? * MON-FRI *', '01-01T09:00 01-02T09:00 01-05T09:00'],
    ['@monthly', '01-01T00:00 02-01T00:00 03-01T00:00'],
    ['CRON_TZ=Asia/Kolkata 0 9 * * *', '01-01T03:30 01-02T03:30 01-03T03:30'],
    ['TZ=Asia/Kolkata @daily', '01-01T18:30 01-02T18:30 01-03T18:30'],
    ['@every 1h30m', '01-01T00:00 01-01T01:30 01-01T03:00'],
    ['@every 1h/5m', '01-01T00:05 01-01T01:05 01-01T02:05'],
    ['@at 2026-06-01T12:00:00+02:00', '06-01T10:00'],
    ['@manually', ''],
  ])('%s runs at %s', (text, runs) => {
    expect(runsOf(text).join(' ')).toBe(runs)
  })

  it.each([
    ['60 * * * *', 0, 'the minute must be a number from 0 to 59, got 60'],
    ['0 0 * foo *', 6, 'the month must be a number from 1 to 12, or JAN to DEC, got FOO'],
    ['0 1,,3 * * *', 4, 'the hour must be a number from 0 to 23, got nothing'],
    ['0 22-2 * * *', 2, 'a cron range cannot wrap around: write 22-23,0-2 instead'],
    ['0 0 * * FRI-MON', 8, 'a cron range cannot wrap around: write FRI-SAT,SUN-MON instead'],
    [
      '*/90 * * * *',
      2,
      'the step in the minute field must be from 1 to 60, got 90; use @every for longer intervals; or set the dialect to kubernetes, if you copied the pattern from there',
    ],
    ['0 */0 * * *', 4, 'the step in the hour field must be from 1 to 24, got 0'],
    ['1/2/3 * * * *', 4, 'a cron range can have only one /step'],
    [
      '0 0 * * L',
      8,
      'the day of the week is missing before L or #: for example, FRIL is the last Friday of the month',
    ],
    [
      '0 0 * * MON#6',
      12,
      'cron weekday MON# must be followed by 1 to 5, or L for the last in the month, got 6',
    ],
    [
      '0 0 30 2 *',
      4,
      'the cron pattern would never run: that day does not occur in any of the selected months',
    ],
    [
      '0 0 31 4,6,9,11 *',
      4,
      'the cron pattern would never run: that day does not occur in any of the selected months',
    ],
    [
      '0 0 0 29 2 * 2026-2027',
      6,
      'the cron pattern would never run: that day does not occur in any of the selected months',
    ],
    ['0 H * * *', 2, 'the cron values H and ~ are derived from a hash of the schedule name: specify --name'],
    [
      ' 0 0 * *',
      1,
      'a cron pattern needs 5 fields (minute, hour, day, month, weekday), 6 with leading seconds, or 7 with a trailing year, got 4',
    ],
    ['', 0, 'the cron pattern is missing'],
    ['0 '.repeat(501), 1_000, 'the cron pattern is longer than 1000 characters'],
    ['CRON_TZ=UTC', 11, 'the cron pattern is missing'],
    [
      '@at 2026-02-30T12:00:00Z',
      4,
      '@at needs an RFC 3339 time such as 2026-12-24T18:00:00+01:00, got 2026-02-30T12:00:00Z',
    ],
    ['@every 10', 7, '@every needs a duration such as 500ms, 30s or 1h30m; 10 could mean 10s or 10ms'],
    [
      '@every 1h/2h',
      10,
      'the offset after / in @every must be a duration shorter than the interval, such as 1h/5m',
    ],
    [
      '@at 2026-06-01T12:00:00',
      4,
      '@at needs an RFC 3339 time such as 2026-12-24T18:00:00+01:00, got 2026-06-01T12:00:00',
    ],
    ['@daily 5', 7, 'unexpected text after @daily'],
    ['CRON_TZ=Europe/Berln @daily', 8, 'unknown time zone Europe/Berln: did you mean Europe/Berlin?'],
    ['CRON_TZ=berlin @daily', 8, 'unknown time zone berlin: did you mean Europe/Berlin?'],
    [
      'TZ=+02:00 @daily',
      3,
      '+02:00 is a UTC offset, not a time zone: use an IANA name such as Europe/Berlin, or Etc/GMT-2 for a fixed offset',
    ],
  ])("rejects '%s' and reports the error position", (text, position, message) => {
    expect(errorOf(text)).toEqual({ message, position })
  })
})

describe('hashed values (H and ~)', () => {
  it('are deterministic and vary with the schedule name', () => {
    expect(runsOf('H H H * *', { name: 'a' })).toEqual(runsOf('H H H * *', { name: 'a' }))
    const names = Array.from({ length: 50 }, (_, index) => `job ${index}`)
    const minutes = new Set(names.map((name) => runsOf('H * * * *', { name }, 1)[0]))
    expect(minutes.size).toBeGreaterThan(25)
  })

  it.each([
    ['H(10-19) * * * *', /T\d\d:1\d$/],
    ['10~19 * * * *', /T\d\d:1\d$/],
    ['0 ~3 * * *', /T0[0-3]:00$/],
    ['0 20~ * * *', /T2[0-3]:00$/],
    ['0 0 H 2 *', /02-[012]\dT/],
  ])('stay within the range of %s', (text, expected) => {
    for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) expect(runsOf(text, { name }, 1)[0]).toMatch(expected)
  })

  it('offset the start of a step', () => {
    const [first, second, third, fourth] = runsOf('H/20 * * * *', { name: 'backup' }, 4).map((run) =>
      Number(run.slice(-2)),
    )
    expect([second! - first!, third! - second!, fourth]).toEqual([20, 20, first])
  })
})

describe('a schedule', () => {
  it('skips excluded times and dates', () => {
    const exclude = ['2026-01-02', '* 9-11 * * SUN']
    expect(runsOf('0 */6 * * *', { exclude: ['2026-01-01'] }, 1)).toEqual(['01-02T00:00'])
    expect(runsOf('0 10 * * *', { exclude }, 3)).toEqual(['01-01T10:00', '01-03T10:00', '01-05T10:00'])
    expect(runsOf('* * * * * *', { exclude: ['* * * 1-11 *'] }, 1)).toEqual(['12-01T00:00'])
  })

  it('respects its start, end and run limit', () => {
    const startMs = Date.UTC(2026, 0, 5)
    const endMs = Date.UTC(2026, 0, 7)
    expect(runsOf('@daily', { startMs, endMs }, 9)).toEqual(['01-05T00:00', '01-06T00:00'])
    expect(runsOf('@daily', { startMs, limit: 3 }, 9)).toEqual(['01-05T00:00', '01-06T00:00', '01-07T00:00'])
  })

  it('delays each run by a deterministic jitter', () => {
    const schedule = scheduleOf('@hourly', { name: 'a', jitterMs: 60_000 })
    const times = Array.from({ length: 100 }, (_, hour) => hour * 3_600_000)
    const delays = times.map((at) => dueTime(schedule, at) - at)
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(0)
    expect(Math.max(...delays)).toBeLessThan(60_000)
    expect(new Set(delays).size).toBeGreaterThan(90)
    expect(times.map((at) => dueTime(schedule, at) - at)).toEqual(delays)
  })

  it.each<[ScheduleSettings, string]>([
    [
      { exclude: ['* * * * *'] },
      'the schedule would never run: its start, end and exclusions rule out every run time',
    ],
    [
      { startMs: 2, endMs: 1 },
      'the schedule would never run: its start, end and exclusions rule out every run time',
    ],
    [
      { exclude: ['* 25 * * *'] },
      "invalid exclusion '* 25 * * *': the hour must be a number from 0 to 23, got 25",
    ],
    [{ exclude: [' '] }, "invalid exclusion ' ': the cron pattern is missing"],
    [
      { exclude: ['2026-02-30'] },
      "invalid exclusion '2026-02-30': a cron pattern needs 5 fields (minute, hour, day, month, weekday), 6 with leading seconds, or 7 with a trailing year, got 1",
    ],
    [
      { exclude: new Array(21).fill('* * 1 * *') },
      'too many exclusions: a schedule can exclude at most 20 patterns and 1000 dates',
    ],
    [
      { limit: 3 },
      'a schedule with a run limit (maximum number of runs) also needs a start time to count from',
    ],
    [
      { jitterMs: 5 },
      'the jitter (delay of each run) is derived from a hash of the schedule name: specify --name',
    ],
    [{ zone: 'Mars' }, 'unknown time zone Mars: use an IANA name such as Europe/Berlin'],
  ])('is rejected with the settings %o', (settings, message) => {
    expect(errorOf('@daily', settings)).toEqual({ message, position: null })
  })
})

it.each(['constructor', '__proto__'])(
  'rejects the Object.prototype property name %s as a pattern',
  (text) => {
    expect(parseSchedule(text, {}, zones)).toBeInstanceOf(ScheduleError)
  },
)
