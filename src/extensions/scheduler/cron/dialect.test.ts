import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { nextRuns, parseStoredSchedule, type ScheduleDefinition, validateSchedule } from '../definition.ts'
import { ParsedScheduleCache } from '../state/schedules/parsed-schedule-cache.ts'
import type { DialectName } from './dialect.ts'
import { parseSchedule, type ScheduleSettings } from './parse-schedule.ts'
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
