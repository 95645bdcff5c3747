import { beforeEach, expect, it } from 'vitest'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

let fixture: SchedulerFixture
beforeEach(() => {
  fixture = new SchedulerFixture(NOON)
})

const at = (ms: number) => `@at ${new Date(ms).toISOString()}`
const metric = (name: string) => fixture.samples(`millrace_schedule_${name}_total`)[0]!.value

it.each([
  [at(NOON), NOON],
  [at(NOON - 1_000), NOON - 1_000],
  [at(NOON - MINUTE), NOON - MINUTE],
  ['59 59 11 24 12 ? 2026', NOON - 1_000],
])('the one-time schedule %s, which has just passed, runs once', (pattern, forMs) => {
  fixture.put('a', { pattern })
  fixture.restart()
  fixture.pass(MINUTE)
  fixture.put('a', { pattern })
  fixture.put('a', { pattern, jitter_ms: 5 })
  fixture.pass(MINUTE)
  expect(fixture.newRuns('a')).toEqual([forMs])
})

it('a schedule runs if it is moved to a time that has just passed', () => {
  fixture.put('a', { pattern: at(NOON + 10 * MINUTE) })
  fixture.pass(MINUTE)
  fixture.put('a', { pattern: at(NOON + 1_000) })
  fixture.pass(20 * MINUTE)
  expect(fixture.newRuns('a')).toEqual([NOON + 1_000])
})

it.each([
  [at(NOON - MINUTE - 1), 'set the misfire policy'],
  ['0 0 0 1 1 ? 2020', 'all of its run times have passed'],
])('the schedule %s, which has long passed, is rejected', (pattern, detail) => {
  expect(fixture.put('a', { pattern })).toMatchObject({
    reason: 'bad-request',
    detail: expect.stringContaining(detail),
  })
  expect(fixture.query({ kind: 'show', id: 'a' })).toMatchObject({ reason: 'not-found' })
})

it('applies an explicit misfire policy to a time that has long passed', () => {
  const pattern = at(NOON - 10 * MINUTE)
  fixture.put('fired', { pattern, misfire: { policy: 'fire_once' } })
  fixture.put('skipped', { pattern, misfire: { policy: 'skip' } })
  fixture.pass(MINUTE)
  expect([fixture.newRuns('fired'), fixture.newRuns('skipped'), metric('missed')]).toEqual([
    [NOON - 10 * MINUTE],
    [],
    1,
  ])
})

it('a run counts as failed once, after its last attempt', () => {
  fixture.put('a', { pattern: at(NOON), target: { queue: 'w', retry: { attempts: 2, stalls: 0 } } })
  fixture.pass(0)
  fixture.take('w')
  fixture.pass(1.5 * MINUTE)
  expect(metric('failed')).toBe(0)
  fixture.take('w')
  fixture.pass(10 * MINUTE)
  expect(metric('failed')).toBe(1)
})
