import { beforeEach, expect, it } from 'vitest'
import { SchedulerRig } from '../../../../test/support/scheduler-rig.ts'
import type { SchedulerReply } from '../schedule-command.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const HOUR = 3_600_000
const BLOCKED = expect.stringContaining('the dependencies a, b share no scheduled time')

let rig: SchedulerRig
beforeEach(() => {
  rig = new SchedulerRig(NOON)
})

const after = (id: string, ids: readonly string[], kind = 'all') =>
  rig.put(id, { pattern: '@manually', depends_on: { [kind]: ids.map((one) => ({ id: one })) } })
const stateOf = (id: string) =>
  (rig.ask({ kind: 'show', id }) as Extract<SchedulerReply, { kind: 'schedule' }>).state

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
])('a child of %s and %s reports whether they share a time', (one, other, waitsFor) => {
  rig.put('a', { pattern: one })
  rig.put('b', { pattern: other })
  expect(after('c', ['a', 'b'])).toMatchObject({ states: [{ waitsFor }] })
  expect(after('d', ['a', 'b'], 'any')).toMatchObject({ states: [{ waitsFor: null }] })
})

it('a change of an indirect dependency is reported and counts as missed runs, until it is undone', () => {
  for (const id of ['a', 'root']) rig.put(id, { pattern: '0 * * * *' })
  after('b', ['root'])
  after('c', ['a', 'b'])
  rig.pass(HOUR)
  expect(stateOf('c')).toMatchObject({ waitsFor: null, schedule: { progress: { runs: 1, missed: 0 } } })
  rig.put('root', { pattern: '30 * * * *' })
  expect(stateOf('c').waitsFor).toEqual(BLOCKED)
  rig.restart()
  rig.pass(HOUR)
  expect([...rig.machine.samples('millrace_schedule_missed_total')]).toEqual([{ labels: {}, value: 2 }])
  rig.put('root', { pattern: '0 * * * *' })
  rig.pass(HOUR)
  expect(stateOf('c')).toMatchObject({ waitsFor: null, schedule: { progress: { runs: 2, missed: 2 } } })
})

it.each(['@manually', '@at 2026-12-24T12:30:00Z'])(
  'dependencies with the common root %s share its runs',
  (pattern) => {
    rig.put('root', { pattern })
    for (const id of ['a', 'b']) after(id, ['root'])
    after('c', ['a', 'b'])
    if (pattern === '@manually') rig.do({ kind: 'trigger', id: 'root' })
    rig.pass(3 * HOUR)
    expect(stateOf('c')).toMatchObject({ waitsFor: null, schedule: { progress: { runs: 1, missed: 0 } } })
  },
)
