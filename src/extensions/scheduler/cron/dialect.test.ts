import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import {
  nextRuns,
  parseStoredSchedule,
  type ScheduleDefinition,
  scheduleWarning,
  validateSchedule,
} from '../definition.ts'
import { ParsedScheduleCache } from '../state/schedules/parsed-schedule-cache.ts'
import { DAY_FIELD, DIALECTS, type DialectName, HOUR_FIELD, MONTH_FIELD, WEEKDAY_FIELD } from './dialect.ts'
import { CronFieldParser } from './field-parser.ts'
import { findAmbiguity, normalizeEvery, parseSchedule, type ScheduleSettings } from './parse-schedule.ts'
import { ScheduleError } from './schedule-error.ts'
import { TimeZoneCache } from './time-zone-cache.ts'

/**
 * Lines of `pattern | zone | start | the next runs in UTC`, captured from the parser of Debian's cron
 * 3.0pl1-162, from `ParseStandard` of robfig/cron 3.0.1, and from `CronExpression` of Quartz 2.5.2.
 */
const REFERENCES = JSON.parse(
  readFileSync(new URL('./dialect-references.json', import.meta.url), 'utf8'),
) as Record<DialectName, readonly string[]>

const zones = new TimeZoneCache()
const textOf = (ms: number) => new Date(ms).toISOString().replace(/(:00)?\.000Z/, '')

function runsOf(line: string, dialect?: DialectName): string {
  const [pattern, zone, start] = line.split(' | ') as [string, string, string]
  const schedule = parseSchedule(pattern, { name: 'job', dialect, zone }, zones)
  if (schedule instanceof ScheduleError) return 'rejected'
  return nextRuns(schedule, Date.parse(`${start}Z`), 5)
    .map(textOf)
    .join(' ')
}

function errorOf(pattern: string, settings: ScheduleSettings = {}): string | undefined {
  const result = parseSchedule(pattern, settings, zones)
  return result instanceof ScheduleError ? result.message : undefined
}

describe.each(['unix', 'kubernetes', 'quartz'] as const)('a pattern for %s', (dialect) => {
  it.each(REFERENCES[dialect])('runs as in the reference implementation: %s', (line) => {
    expect(runsOf(line, dialect)).toBe(line.split(' | ')[3])
  })

  it('is either rejected or interpreted identically if the dialect is omitted', () => {
    for (const line of REFERENCES[dialect].filter((one) => /UTC.*\d$/.test(one)))
      expect(['rejected', line.split(' | ')[3]], line).toContain(runsOf(line))
  })
})

it.each<[string, ScheduleSettings, string]>([
  ['0 0 9 ? * 2-6 *', {}, 'set the dialect (--dialect) to quartz or millrace'],
  ['0 9 */2 * FRI', {}, 'set the dialect (--dialect) to kubernetes or millrace'],
  ['0 9 1,* * FRI', {}, 'set the dialect (--dialect) to unix or millrace'],
  ['@daily', { exclude: ['* * * ? * 1'] }, 'the cron pattern is ambiguous'],
  ['0 0 22-2 * * ?', {}, 'or set the dialect to quartz'],
  ['0 9 ? * 2-6 *', {}, 'for an AWS EventBridge pattern, add 0 in front'],
  ['0 0 8 1-7 * SAT', {}, 'write +SAT for both, or set the dialect (--dialect) to millrace for either'],
  ['0 0 8 */2 * SAT', {}, 'and write the day fields without * for either'],
  ['0 0 8 * * */2', {}, 'write 1-7/2 for the first'],
  ['0 0 8 * * MON/3', {}, 'write MON-7/3 for the first'],
  ['0 9 * * *', { zone: 'BST' }, 'Europe/London or Asia/Dhaka'],
  ['CRON_TZ=est 0 9 * * *', {}, 'America/New_York or America/Panama'],
  ['0 9 * * *', { zone: 'ART' }, 'Africa/Cairo or another zone'],
  ['@every 1M', {}, 'minutes (1m) or months (30d)'],
  ['@every 1.0005s', {}, '1000ms or 1001ms'],
  ['H(50-10) * * * *', { name: 'job' }, 'its start must not be after its end'],
  ['@every 1h', { dialect: 'kubernetes' }, 'remove the dialect'],
])('the error for %s with %j names the fix', (pattern, settings, fix) => {
  expect(errorOf(pattern, settings)).toContain(fix)
})

it('schedules with the same pattern but different dialects do not share a timetable', () => {
  const timetables = new ParsedScheduleCache()
  const firstRunOf = (dialect: DialectName) => {
    const definition: ScheduleDefinition = { pattern: '0 0 9 ? * 2', dialect, target: { topic: 'jobs' } }
    return nextRuns(timetables.get({ id: 'a', definition, endMs: null }), Date.UTC(2027, 0), 1).map(textOf)
  }
  expect([firstRunOf('quartz'), firstRunOf('millrace')]).toEqual([['2027-01-04T09:00'], ['2027-01-05T09:00']])
})

it('a stored pattern that is ambiguous keeps running', () => {
  const definition: ScheduleDefinition = { pattern: '0 0 9 ? * 2', target: { topic: 'jobs' } }
  expect(validateSchedule('a', definition, zones)).toBeInstanceOf(ScheduleError)
  expect(parseStoredSchedule({ id: 'a', definition, endMs: null }, zones).timetable.kind).toBe('cron')
})

it.each<[string, ScheduleSettings]>([
  ['0 0 8 1-7 * +SAT', {}],
  ['0 0 8 1-7 * SAT', { dialect: 'millrace' }],
  ['0 0 8 */1 * MON-FRI', {}],
  ['0 0 8 * * TUE/2', {}],
  ['0 8 1-7 * SAT', {}],
  ['@every 1H 30m', {}],
  ...['UTC', 'GMT', 'CET', 'EST5EDT', 'US/Eastern'].map((zone): [string, ScheduleSettings] => [
    '@daily',
    { zone },
  ]),
])('%s with %j is not ambiguous', (pattern, settings) => {
  expect([errorOf(pattern, settings), findAmbiguity(pattern, settings)]).toEqual([undefined, null])
})

it.each<[Omit<ScheduleDefinition, 'target'>, string, boolean]>([
  [{ pattern: '0 9 * * *', zone: 'BST' }, '2027-01-01T03:00', true],
  [{ pattern: 'CRON_TZ=BST 0 9 * * *' }, '2027-01-01T03:00', true],
  [{ pattern: '0 0 8 3-7 * SAT' }, '2027-01-02T08:00', true],
  [{ pattern: '@daily', exclude: ['* * * 3-7 * SAT'] }, '2027-01-08T00:00', true],
  [{ pattern: '@every 1.0001s' }, '2027-01-01T00:00:01', false],
  [{ pattern: '@daily', start: '2027-02-30T00:00:00Z' }, '2027-03-02T00:00', false],
])('the stored schedule %j keeps its meaning, although it is rejected today', (timing, next, hasWarning) => {
  const stored = { id: 'a', definition: { ...timing, target: { topic: 'jobs' } }, endMs: null }
  expect(validateSchedule('a', stored.definition, zones)).toBeInstanceOf(ScheduleError)
  expect(nextRuns(parseStoredSchedule(stored, zones), Date.UTC(2027, 0), 1).map(textOf)).toEqual([next])
  expect(scheduleWarning(stored) !== null).toBe(hasWarning)
})

it.each([
  ['0 9 29~ * *', '2027-01-29T09:00'],
  ['0 9 * * 7~', '2027-01-03T09:00'],
  ['0 9 * * 1,7/2', '2027-01-04T09:00'],
])('the stored schedule %s, which has an open range, keeps running', (pattern, next) => {
  const stored = { id: 'a', definition: { pattern, target: { topic: 'jobs' } }, endMs: null }
  expect(nextRuns(parseStoredSchedule(stored, zones), Date.UTC(2027, 0), 1).map(textOf)).toEqual([next])
})

it('stores @every in a form that every release can read', () => {
  const patterns = ['@every 1w/1.5 H', '@every 1.5h/5m', 'CRON_TZ=UTC @every 7D']
  expect(patterns.map(normalizeEvery)).toEqual(['@every 7d/90m', '@every 1.5h/5m', 'CRON_TZ=UTC @every 7d'])
})

it('the advice for a range that wraps around selects the same values', () => {
  for (const spec of [HOUR_FIELD, DAY_FIELD, MONTH_FIELD, WEEKDAY_FIELD]) {
    const size = spec === WEEKDAY_FIELD ? 7 : spec.last - spec.first + 1
    const wrap = (value: number) => ((value - spec.first) % size) + spec.first
    const read = (text: string) => {
      const parser = new CronFieldParser(DIALECTS.millrace, null)
      const values = [...parser.parseField(spec, { text, position: 0 })].map(wrap)
      return { values, error: parser.firstError?.message }
    }
    for (let first = 2; first <= spec.last; first++)
      for (let last = 1; last < first; last++)
        for (const step of [1, 2, 3, 7]) {
          const spell = (value: number) => (step === 3 && spec.names?.[value - spec.first]) || value
          const range = `${spell(first)}-${spell(last)}${step === 1 ? '' : `/${step}`}`
          const advice = /write (\S+) instead/.exec(read(range).error!)![1]!
          const length = Math.floor((last + size - first) / step) + 1
          const values = Array.from({ length }, (_, count) => wrap(first + count * step))
          expect(read(advice), `${range} as ${advice}`).toEqual({ values, error: undefined })
        }
  }
})
