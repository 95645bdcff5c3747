import { beforeEach, expect, it } from 'vitest'
import { SchedulerRig } from '../../../test/support/scheduler-rig.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

let rig: SchedulerRig
beforeEach(() => {
  rig = new SchedulerRig(NOON)
})

const at = (ms: number) => `@at ${new Date(ms).toISOString()}`
const metric = (name: string) => [...rig.machine.samples(`millrace_schedule_${name}_total`)][0]!.value

it.each([
  [at(NOON), NOON],
  [at(NOON - 1_000), NOON - 1_000],
  [at(NOON - MINUTE), NOON - MINUTE],
  ['59 59 11 24 12 ? 2026', NOON - 1_000],
])('the one-time schedule %s, which has just passed, runs once', (pattern, forMs) => {
  rig.put('a', { pattern })
  rig.restart()
  rig.pass(MINUTE)
  rig.put('a', { pattern })
  rig.put('a', { pattern, jitter_ms: 5 })
  rig.pass(MINUTE)
  expect(rig.newRuns('a')).toEqual([forMs])
})

it('a schedule runs if it is moved to a time that has just passed', () => {
  rig.put('a', { pattern: at(NOON + 10 * MINUTE) })
  rig.pass(MINUTE)
  rig.put('a', { pattern: at(NOON + 1_000) })
  rig.pass(20 * MINUTE)
  expect(rig.newRuns('a')).toEqual([NOON + 1_000])
})

it.each([
  [at(NOON - MINUTE - 1), 'set the misfire policy'],
  ['0 0 0 1 1 ? 2020', 'all of its run times have passed'],
])('the schedule %s, which has long passed, is rejected', (pattern, detail) => {
  expect(rig.put('a', { pattern })).toMatchObject({
    problem: 'past',
    detail: expect.stringContaining(detail),
  })
  expect(rig.ask({ kind: 'show', id: 'a' }).kind).toBe('unknown')
})

it('an explicit misfire policy decides about an older time', () => {
  const pattern = at(NOON - 10 * MINUTE)
  rig.put('fired', { pattern, misfire: { policy: 'fire_once' } })
  rig.put('skipped', { pattern, misfire: { policy: 'skip' } })
  rig.pass(MINUTE)
  expect([rig.newRuns('fired'), rig.newRuns('skipped'), metric('missed')]).toEqual([
    [NOON - 10 * MINUTE],
    [],
    1,
  ])
})

it('a run counts as failed once, after its last attempt', () => {
  rig.put('a', { pattern: at(NOON), target: { topic: 'jobs', lease_ms: MINUTE }, retry: { attempts: 2 } })
  rig.pass(1.5 * MINUTE)
  expect(metric('failed')).toBe(0)
  rig.pass(10 * MINUTE)
  expect(metric('failed')).toBe(1)
})
