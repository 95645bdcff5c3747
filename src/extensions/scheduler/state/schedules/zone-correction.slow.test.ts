import { describe, expect, it } from 'vitest'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import { useTestZone } from '../../../../../test/support/fixtures/time-zone-files.ts'
import { TimeZoneCache } from '../../cron/time-zone-cache.ts'
import { type NamedSchedule, type ScheduleDefinition, validateSchedule } from '../../definition.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
/** A time of January 2027 in UTC, such as `10T16:30`. */
const at = (time: string) => Date.parse(`2027-01-${time}Z`)
const runsOf = (fixture: SchedulerFixture) =>
  fixture.newRuns('a').map((ms) => new Date(ms).toISOString().slice(8, 16))

function start(rule: string, time: string, definition: Partial<ScheduleDefinition> = {}) {
  useTestZone(rule)
  const fixture = new SchedulerFixture(at(time))
  fixture.put('a', { pattern: '0 9 * * *', zone: 'Test/City', misfire: { policy: 'skip' }, ...definition })
  return fixture
}

/** Advances to `time` without the clock checks, which would take most of a test's time. */
function passUntil(fixture: SchedulerFixture, time: string): void {
  fixture.scheduler.timers.delete('clock')
  fixture.pass(at(time) - fixture.wallMs)
}

function failOver(fixture: SchedulerFixture, rule: string): void {
  useTestZone(rule)
  fixture.restart()
  fixture.pass(100)
}

describe.each([
  ['this release', () => {}],
  [
    'the previous release',
    ({ scheduler }: SchedulerFixture) => {
      for (const event of scheduler.events) {
        if (event.kind === 'schedule-saved') Reflect.deleteProperty(event.schedule.progress, 'anchor')
        if (event.kind === 'progress-updated') Reflect.deleteProperty(event.progress, 'anchor')
      }
    },
  ],
])('a next run that %s computed with other time zone data', (_, rewriteLog) => {
  it.each([
    ['PST8', 'MST7', '10T15:30', ['09T17:00', '10T16:00', '11T16:00']],
    ['PST8', 'MST7', '10T16:30', ['09T17:00', '10T16:00', '11T16:00']],
    ['PST8', 'MST7', '10T17:30', ['09T17:00', '10T17:00', '11T16:00']],
    ['MST7', 'PST8', '10T15:30', ['09T16:00', '10T17:00', '11T17:00']],
    ['MST7', 'PST8', '10T16:30', ['09T16:00', '10T16:00', '11T17:00']],
    ['MST7', 'PST8', '10T17:30', ['09T16:00', '10T16:00', '11T17:00']],
  ])('runs once a day if %s becomes %s at %s', (before, after, time, expected) => {
    const fixture = start(before, '09T00:00')
    passUntil(fixture, time)
    rewriteLog(fixture)
    failOver(fixture, after)
    failOver(fixture, after)
    passUntil(fixture, '12T00:00')
    expect(runsOf(fixture)).toEqual(expected)
  })

  it.each([
    ['PST8', 'MST7'],
    ['MST7', 'PST8'],
  ])('keeps an hourly rhythm if %s becomes %s', (before, after) => {
    const fixture = start(before, '10T14:30', { pattern: '0 * * * *' })
    passUntil(fixture, '10T16:30')
    rewriteLog(fixture)
    failOver(fixture, after)
    passUntil(fixture, '10T18:30')
    expect(runsOf(fixture)).toEqual(['10T15:00', '10T16:00', '10T17:00', '10T18:00'])
  })

  it('waits for the new time if the old one passed during a restart', () => {
    const fixture = start('MST7', '10T00:00', { misfire: { policy: 'fire_once' } })
    fixture.freeze(16.5 * HOUR)
    rewriteLog(fixture)
    failOver(fixture, 'PST8')
    passUntil(fixture, '11T00:00')
    expect(runsOf(fixture)).toEqual(['10T17:00'])
  })

  it('is left to the misfire policy if both times passed during an outage', () => {
    const fixture = start('PST8', '10T00:00')
    fixture.freeze(18 * HOUR)
    rewriteLog(fixture)
    failOver(fixture, 'MST7')
    passUntil(fixture, '12T00:00')
    expect(runsOf(fixture)).toEqual(['11T16:00'])
  })

  it('is corrected long ahead, and does not repeat a run that has not moved', () => {
    const fixture = start('PST8', '10T00:00', { pattern: '0 9 10 1,7 *' })
    passUntil(fixture, '10T17:30')
    rewriteLog(fixture)
    failOver(fixture, 'PST8PDT,M3.2.0,M11.1.0')
    expect(fixture.query({ kind: 'show', id: 'a' })).toMatchObject({
      state: { schedule: { progress: { runs: 1, nextMs: Date.UTC(2027, 6, 10, 16) } } },
    })
  })
})

it.each([
  ['0 9 * * *', 1],
  ['0 9,10 * * *', 2],
  ['0 9-12 * * *', 4],
  ['0 */2 * * *', 12],
])('%s runs %i times on a day on which leaders with different data take turns', (pattern, count) => {
  for (const other of ['MST7', 'YST9', 'XXX7:30'])
    for (let firstMinute = 10; firstMinute < 5 * 60; firstMinute += 30)
      for (const stayMinutes of [15, 45, 130]) {
        const fixture = start('PST8', '10T07:30', { pattern })
        passUntil(fixture, '10T15:00')
        fixture.pass(firstMinute * MINUTE)
        failOver(fixture, other)
        fixture.pass(stayMinutes * MINUTE)
        failOver(fixture, 'PST8')
        passUntil(fixture, '11T07:30')
        const ids = fixture.fired.map(({ runId }) => runId)
        expect([ids.length, new Set(ids).size], `${other} ${firstMinute} ${stayMinutes}`).toEqual([
          count,
          count,
        ])
      }
})

it.each([1, 2])('keeps the last of %i limited runs if it moves past the stored end', (limit) => {
  useTestZone('MST7')
  const fixture = new SchedulerFixture(at('10T00:00'))
  const timing = { pattern: '0 9 * * *', zone: 'Test/City', start: '2027-01-10T00:00:00Z', limit }
  const named = validateSchedule('a', { ...timing, target: { topic: 'runs' } }, new TimeZoneCache())
  fixture.execute({ kind: 'put', schedules: [named as NamedSchedule] })
  failOver(fixture, 'PST8')
  passUntil(fixture, '14T00:00')
  expect(runsOf(fixture)).toEqual(['10T17:00', '11T17:00'].slice(0, limit))
})

it('does not repeat a run after a pause', () => {
  const fixture = start('MST7', '10T00:00')
  passUntil(fixture, '10T16:30')
  fixture.execute({ kind: 'pause', id: 'a' })
  failOver(fixture, 'PST8')
  fixture.execute({ kind: 'resume', id: 'a' })
  passUntil(fixture, '12T00:00')
  expect(runsOf(fixture)).toEqual(['10T16:00', '11T17:00'])
})

it('does not take another zone for other data', () => {
  const fixture = start('MST7', '10T00:00')
  passUntil(fixture, '10T16:30')
  fixture.put('a', { pattern: '0 9 * * *', zone: 'Etc/GMT+8' })
  passUntil(fixture, '11T00:00')
  expect(runsOf(fixture)).toEqual(['10T16:00', '10T17:00'])
})

describe.each([
  ['PST8', 'MST7'],
  ['MST7', 'PST8'],
])('if %s becomes %s', (before, after) => {
  const first = before === 'PST8' ? '17:00' : '16:00'

  it.each([
    ['0 9 * * *', 0, 3],
    ['0 9 * * *', 1, 3],
    ['0 9,10 * * *', 1, 6],
    ['0 9,10 * * *', 2, 6],
  ])('a backfill of %s that has started %i runs has %i in total', (pattern, startedCount, count) => {
    const fixture = start(before, '10T00:00', { pattern })
    fixture.execute({ kind: 'backfill', id: 'a', firstMs: at(`05T${first}`), endMs: at('08T00:00') })
    fixture.pass(100)
    // The leader fails before the later runs reach its log.
    const { events } = fixture.scheduler
    const steps = events.filter((event) => event.kind === 'progress-updated' && event.progress.backfill)
    events.length = events.indexOf(steps[startedCount]!) + 1
    fixture.fired.length = startedCount
    failOver(fixture, after)
    const ids = fixture.fired.map(({ runId }) => runId)
    expect([ids.length, new Set(ids).size]).toEqual([count, count])
  })

  it.each(['10T15:30', '10T16:30', '10T17:30'])('at %s, a join of two schedules runs once a day', (time) => {
    const fixture = start(before, '09T00:00')
    fixture.put('b', { pattern: '0 9 * * *', zone: 'Test/City' })
    fixture.put('c', { pattern: '@manually', depends_on: { all: [{ id: 'a' }, { id: 'b' }] } })
    passUntil(fixture, time)
    failOver(fixture, after)
    passUntil(fixture, '12T00:00')
    expect(fixture.newRuns('c').map((ms) => new Date(ms).getUTCDate())).toEqual([9, 10, 11])
  })
})
