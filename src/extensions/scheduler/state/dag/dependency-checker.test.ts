import { beforeEach, expect, it } from 'vitest'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import type { SchedulerReply } from '../commands.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const HOUR = 3_600_000
const BLOCKED = expect.stringContaining('the dependencies a, b share no scheduled time')

let fixture: SchedulerFixture
beforeEach(() => {
  fixture = new SchedulerFixture(NOON)
})

const putDependent = (id: string, ids: readonly string[], kind = 'all') =>
  fixture.put(id, { pattern: '@manually', depends_on: { [kind]: ids.map((one) => ({ id: one })) } })
const stateOf = (id: string) =>
  (fixture.query({ kind: 'show', id }) as Extract<SchedulerReply, { kind: 'schedule' }>).state

it.each([
  ['0 2 * * *', '0 3 * * *', BLOCKED],
  ['*/2 * * * *', '1/2 * * * *', BLOCKED],
  ['0 2 * * MON', '0 2 * * TUE', BLOCKED],
  ['0 2 * * *', 'CRON_TZ=Asia/Tokyo 0 2 * * *', BLOCKED],
  ['@daily', '@manually', BLOCKED],
  ['@manually', '@manually', BLOCKED],
  ['@hourly', '@yearly', null],
  ['@every 7m', '0 2 * * *', null],
  ['0 0 * * *', 'CRON_TZ=Europe/Berlin 0 2 * * *', null],
  ['@daily', '@at 2199-01-01T00:00:00Z', null],
])(
  'a schedule that depends on %s and %s is reported as blocked only if they share no run time',
  (one, other, waitsFor) => {
    fixture.put('a', { pattern: one })
    fixture.put('b', { pattern: other })
    expect(putDependent('c', ['a', 'b'])).toMatchObject({ states: [{ blockedReason: waitsFor }] })
    expect(putDependent('d', ['a', 'b'], 'any')).toMatchObject({ states: [{ blockedReason: null }] })
  },
)

it('reports a conflicting change to an indirect dependency, and counts missed runs until it is reverted', () => {
  for (const id of ['a', 'root']) fixture.put(id, { pattern: '0 * * * *' })
  putDependent('b', ['root'])
  putDependent('c', ['a', 'b'])
  fixture.pass(HOUR)
  expect(stateOf('c')).toMatchObject({ blockedReason: null, schedule: { progress: { runs: 1, missed: 0 } } })
  fixture.put('root', { pattern: '30 * * * *' })
  expect(stateOf('c').blockedReason).toEqual(BLOCKED)
  fixture.restart()
  fixture.pass(HOUR)
  expect(fixture.samples('millrace_schedule_missed_total')).toEqual([{ labels: {}, value: 2 }])
  fixture.put('root', { pattern: '0 * * * *' })
  fixture.pass(HOUR)
  expect(stateOf('c')).toMatchObject({ blockedReason: null, schedule: { progress: { runs: 2, missed: 2 } } })
})

it.each(['@manually', '@at 2026-12-24T12:30:00Z'])(
  'dependencies with the common root %s share its runs',
  (pattern) => {
    fixture.put('root', { pattern })
    for (const id of ['a', 'b']) putDependent(id, ['root'])
    putDependent('c', ['a', 'b'])
    if (pattern === '@manually') fixture.execute({ kind: 'trigger', id: 'root' })
    fixture.pass(3 * HOUR)
    expect(stateOf('c')).toMatchObject({
      blockedReason: null,
      schedule: { progress: { runs: 1, missed: 0 } },
    })
  },
)
