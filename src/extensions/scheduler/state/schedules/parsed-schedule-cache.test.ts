import { expect, it } from 'vitest'
import { dueTime, nextRun } from '../../cron/next-run.ts'
import { ParsedScheduleCache } from './parsed-schedule-cache.ts'

const START_MS = Date.UTC(2026, 0, 1)
const target = { topic: 'runs' }

it('shares a parsed timetable between schedules, except for values derived from their names', () => {
  const timetables = new ParsedScheduleCache()
  const scheduleOf = (id: string, definition: object) =>
    timetables.get({ id, definition: { pattern: '0 * * * *', target, ...definition }, endMs: null })
  const one = scheduleOf('one', {})
  const other = scheduleOf('other', {})
  expect(other.timetable).toBe(one.timetable)
  expect([one.name, other.name]).toEqual(['one', 'other'])
  expect(scheduleOf('third', { zone: 'Asia/Kolkata' }).timetable).not.toBe(one.timetable)
  // Jitter and H depend on the schedule name.
  const dueTimes = ['one', 'other'].map((id) => dueTime(scheduleOf(id, { jitter_ms: 3_600_000 }), START_MS))
  expect(dueTimes[0]).not.toBe(dueTimes[1])
  for (const pattern of ['H H * * *', '0~59 3 * * *', '59,H(0-50) 3 * * *']) {
    const next = ['one', 'other'].map((id) => nextRun(scheduleOf(id, { pattern }), START_MS))
    expect(next[0]).not.toBe(next[1])
  }
})
