import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import { SchedulerFixture } from '../../../../test/support/fixtures/scheduler-fixture.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { MisfireSettings } from '../definition.ts'
import type { SchedulerEvent, SchedulerReply } from './commands.ts'
import { FINISHED_RUNS_MAX } from './runs/run-store.ts'
import { SchedulerMachine } from './scheduler-machine.ts'
import { MISFIRE_THRESHOLD_MS, MISSED_RUNS_COUNTED_MAX } from './schedules/misfire-resolver.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000
const HOUR = 60 * MINUTE

function minutes(from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => NOON + (from + index) * MINUTE)
}

function secondsAfter(sinceMs: number, from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => sinceMs + (from + index) * 1_000)
}

function stateOf(fixture: SchedulerFixture, id: string) {
  const reply = fixture.query({ kind: 'show', id })
  if (reply.kind !== 'schedule') throw new Error(`schedule ${id} does not exist`)
  return reply.state
}

describe('a schedule', () => {
  it('runs once at each scheduled time', () => {
    const fixture = new SchedulerFixture(NOON)
    expect(fixture.put('a', {})).toMatchObject({ kind: 'put', newCount: 1 })
    fixture.pass(3 * MINUTE)
    expect(fixture.fired).toEqual(
      minutes(1, 3).map((at) => ({
        id: 'a',
        forMs: at,
        atMs: at,
        runId: `a@${new Date(at).toISOString()}`,
      })),
    )
  })

  it('continues from its last run after a failover', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(MINUTE)
    fixture.wallMs += MINUTE
    fixture.restart()
    fixture.pass(0)
    fixture.restart()
    fixture.pass(MINUTE)
    expect(fixture.newRuns('a')).toEqual(minutes(1, 3))
  })

  it('has the same timer name when restored from a checkpoint', () => {
    const fixture = new SchedulerFixture(NOON)
    for (const id of ['a', 'b']) fixture.put(id, {})
    fixture.pass(3 * MINUTE)
    const namesOf = (events: Iterable<SchedulerEvent>) => {
      const timers: number[] = []
      const machine = new SchedulerMachine({ add: (_dueMs, id) => void timers.push(id) })
      for (const event of events) machine.apply(event)
      return timers.map((id) => machine.timerName(id)).filter((name) => name !== undefined)
    }
    const names = namesOf(fixture.scheduler.events)
    expect(new Set(names).size).toBe(2)
    expect(namesOf(fixture.scheduler.machine.checkpoint()).toSorted()).toEqual(names.toSorted())
  })

  it("uses the current leader's time zone rules", () => {
    const fixture = new SchedulerFixture(NOON)
    for (let index = 0; index < 60; index++)
      fixture.put(`a${index}`, { pattern: '0 14 * * *', zone: 'Europe/Berlin' })
    // Simulate schedules created by a broker with different daylight saving rules.
    for (const [index, event] of fixture.scheduler.events.entries())
      if (event.kind === 'schedule-saved') {
        const { progress } = event.schedule
        const earlier = { ...progress, nextMs: NOON + MINUTE * 10, dueMs: NOON + MINUTE * 10 }
        fixture.scheduler.events[index] = { ...event, schedule: { ...event.schedule, progress: earlier } }
      }
    fixture.restart()
    fixture.pass(HOUR)
    expect(fixture.fired).toHaveLength(60)
    expect(new Set(fixture.fired.map(({ forMs }) => forMs))).toEqual(new Set([NOON + HOUR]))
  })

  it('does not repeat runs after the clock is set back', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(5 * MINUTE)
    fixture.wallMs -= 3 * MINUTE
    fixture.pass(4 * MINUTE)
    expect(fixture.newRuns('a')).toEqual(minutes(1, 6))
  })

  it('resumes at once if the clock returns from a forward step', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { misfire: { policy: 'skip' } })
    fixture.pass(MINUTE)
    fixture.wallMs += 10 * MINUTE
    fixture.pass(20 * MINUTE)
    fixture.newRuns('a')
    fixture.wallMs -= 10 * MINUTE
    fixture.pass(3 * MINUTE)
    expect(fixture.newRuns('a')).toEqual(minutes(23, 24))
  })

  it('repeats no run until the broker stops holding its time', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(3 * HOUR)
    fixture.context = { leadMs: 2 * HOUR }
    fixture.restart()
    fixture.pass(1_000)
    const shown = fixture.query({ kind: 'show', id: 'a' })
    expect(shown).toMatchObject({ state: { schedule: { progress: { nextMs: NOON + 181 * MINUTE } } } })
    fixture.context = {}
    fixture.wallMs -= 2 * HOUR
    fixture.pass(3 * MINUTE)
    expect(fixture.newRuns('a')).toEqual([...minutes(1, 180), ...minutes(62, 63)])
  })

  it('continues without duplicate runs after a clock that was ahead is corrected', () => {
    const fixture = new SchedulerFixture(NOON)
    const second = { pattern: '* * * * * *' }
    fixture.put('a', second)
    fixture.put('once', { pattern: '@at 2026-12-24T14:00:00Z' })
    fixture.pass(30_000)
    fixture.wallMs += 3 * HOUR
    fixture.pass(30_000)
    fixture.wallMs -= 3 * HOUR
    fixture.newRuns('a')
    fixture.pass(11_000)
    const backMs = NOON + 60_000
    const seconds = (from: number, to: number) => secondsAfter(backMs, from, to)
    expect(fixture.newRuns('a')).toEqual(seconds(1, 11))
    expect(fixture.samples('millrace_schedule_clock_set_back_total')[0]!.value).toBe(1)
    fixture.restart()
    fixture.pass(3 * HOUR)
    // The runs from 15:00:30 to 15:01:00 already fired while the clock was three hours ahead.
    const ahead = seconds(3 * 3_600 - 30, 3 * 3_600)
    expect(fixture.newRuns('a')).toEqual(seconds(12, 3 * 3_600 + 11).filter((at) => !ahead.includes(at)))
    expect(fixture.newRuns('once')).toEqual([NOON + 2 * HOUR])
  })

  it('skips no future runs after repeated downtime while the clock was ahead', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { misfire: { policy: 'skip' } })
    fixture.pass(MINUTE)
    fixture.wallMs += 3 * HOUR
    for (let stop = 0; stop < 12; stop++) {
      fixture.pass(2 * MINUTE)
      fixture.wallMs += 3 * MINUTE
      fixture.restart()
    }
    fixture.wallMs = NOON + HOUR
    fixture.restart()
    fixture.newRuns('a')
    fixture.pass(2 * HOUR)
    expect(fixture.newRuns('a')).toEqual(minutes(61, 180))
  })

  it.each([false, true])('resumes with new run IDs after hours on a fast clock (restart: %s)', (restarts) => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(3 * HOUR)
    fixture.wallMs -= 2 * HOUR
    if (restarts) fixture.restart()
    fixture.pass(5 * MINUTE)
    expect(new Set(fixture.fired.map(({ runId }) => runId)).size).toBe(fixture.fired.length)
    expect(fixture.newRuns('a')).toEqual([...minutes(1, 180), ...minutes(62, 65)])
  })

  it('catches up on no runs when a clock that was behind is corrected', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '@hourly', misfire: { policy: 'fire_all' } })
    fixture.pass(5 * HOUR)
    for (const stepMs of [-24 * HOUR, 24 * HOUR]) {
      fixture.wallMs += stepMs
      fixture.pass(30 * MINUTE)
    }
    expect(fixture.newRuns('a')).toEqual([1, 2, 3, 4, 5, 6].map((hours) => NOON + hours * HOUR))
  })

  it('still fires a run delayed by jitter if its pattern changes', () => {
    const fixture = new SchedulerFixture(NOON - 1)
    fixture.put('a', { pattern: '@hourly', jitter_ms: HOUR })
    fixture.pass(1)
    expect(fixture.newRuns('a')).toEqual([])
    fixture.put('a', { pattern: '*/20 * * * *', jitter_ms: 0 })
    fixture.pass(HOUR - 1)
    expect(fixture.newRuns('a')[0]).toBe(NOON)
  })

  it('still fires a run blocked on a missing topic if its pattern changes, regardless of the misfire policy', () => {
    const fixture = new SchedulerFixture(NOON)
    const misfire = { policy: 'skip' } as const
    fixture.put('a', { pattern: '@hourly', misfire })
    fixture.hasTopic = false
    fixture.pass(HOUR + 5 * MINUTE)
    fixture.hasTopic = true
    fixture.put('a', { pattern: '@daily', misfire })
    fixture.pass(MINUTE)
    expect(fixture.newRuns('a')).toEqual([NOON + HOUR])
  })

  it('keeps its progress and gets a new version if only its record changes', () => {
    const fixture = new SchedulerFixture(NOON)
    const first = fixture.put('a', {})
    expect(fixture.put('a', {})).toEqual({ ...first, newCount: 0 })
    const { version, progress } = stateOf(fixture, 'a').schedule
    fixture.put('a', { target: { topic: 'runs', value: 'x' } })
    const changed = stateOf(fixture, 'a').schedule
    expect(changed.progress).toEqual(progress)
    expect(changed.version).not.toBe(version)
  })

  it('skips runs while paused and does not count them as missed', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    expect(fixture.execute({ kind: 'pause', id: 'a' })).toMatchObject({
      state: { schedule: { progress: { isPaused: true, nextMs: null } } },
    })
    fixture.pass(2 * HOUR + 1)
    fixture.execute({ kind: 'resume', id: 'a' })
    fixture.pass(MINUTE)
    expect(fixture.newRuns('a')).toEqual(minutes(121, 121))
    expect(stateOf(fixture, 'a').schedule.progress).toMatchObject({ runs: 1, missed: 0 })
  })

  it('runs immediately when triggered, without affecting its scheduled times', () => {
    const fixture = new SchedulerFixture(NOON + 1)
    fixture.put('a', {})
    const { progress } = stateOf(fixture, 'a').schedule
    const runIds = [0, 1].map(() => fixture.execute({ kind: 'trigger', id: 'a' }))
    expect(runIds).toEqual(fixture.fired.map(({ runId }) => ({ kind: 'triggered', runId })))
    expect(new Set(fixture.fired.map(({ runId }) => runId)).size).toBe(2)
    expect(stateOf(fixture, 'a').schedule.progress).toEqual({ ...progress, runs: 2 })
  })

  it('backfills past runs alongside its regular runs', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    const command = {
      kind: 'backfill',
      id: 'a',
      firstMs: NOON - HOUR,
      endMs: NOON - HOUR + 3 * MINUTE,
    } as const
    expect(fixture.execute(command)).toMatchObject({ kind: 'schedule' })
    expect(fixture.execute(command)).toMatchObject({ kind: 'rejected', reason: 'already-running' })
    fixture.restart()
    fixture.pass(MINUTE)
    const ids = fixture.fired.map(({ runId }) => runId)
    expect(new Set(ids).size).toBe(4)
    expect(fixture.newRuns('a')).toEqual([...minutes(-60, -58), ...minutes(1, 1)])
    expect(stateOf(fixture, 'a').schedule.progress).toMatchObject({ runs: 4, backfill: null })
    expect(fixture.execute(command).kind).toBe('schedule')
  })

  it('retains its most recent runs', () => {
    const fixture = new SchedulerFixture(NOON)
    for (const id of ['a', 'b', 'c']) fixture.put(id, {})
    fixture.pass((FINISHED_RUNS_MAX + 1) * MINUTE)
    const runsOf = (schedule: string | null, after = '', limit = 100) =>
      fixture.query({ kind: 'runs', schedule, state: null, after, limit }) as Extract<
        SchedulerReply,
        { kind: 'runs' }
      >
    expect(runsOf('b').runs.map(({ run }) => run.scheduledMs)).toEqual(minutes(2, 11).toReversed())
    const page = runsOf(null, 'a', 5)
    expect([page.runs.length, page.next]).toEqual([FINISHED_RUNS_MAX, 'b'])
    expect(new Set(runsOf(null).runs.map(({ schedule }) => schedule))).toEqual(new Set(['a', 'b', 'c']))
    fixture.execute({ kind: 'delete', id: 'b' })
    expect(runsOf('b')).toMatchObject({ reason: 'not-found' })
  })

  it('waits and reports the reason if its target topic is deleted', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.hasTopic = false
    fixture.pass(MINUTE + 10_000)
    expect(stateOf(fixture, 'a').blockedReason).toBe('target topic runs does not exist')
    fixture.hasTopic = true
    fixture.pass(1_000)
    expect(fixture.newRuns('a')).toEqual(minutes(1, 1))
    expect(stateOf(fixture, 'a').blockedReason).toBeNull()
  })

  it('is rejected if its target topic does not exist', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.hasTopic = false
    expect(fixture.put('a', {})).toEqual({
      kind: 'rejected',
      reason: 'invalid-target',
      detail: 'schedule a: target topic runs does not exist',
    })
    expect(fixture.scheduler.events).toEqual([])
  })

  it('stops running when it is deleted', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    expect(fixture.execute({ kind: 'delete', id: 'a', condition: { match: '"other"' } }).kind).toBe(
      'version-conflict',
    )
    expect(fixture.execute({ kind: 'delete', id: 'a' }).kind).toBe('schedule')
    expect(fixture.execute({ kind: 'delete', id: 'a' })).toMatchObject({ reason: 'not-found' })
    fixture.pass(HOUR)
    expect(fixture.fired).toEqual([])
  })
})

describe('missed runs', () => {
  const policies: readonly [MisfireSettings, (missed: number) => number][] = [
    [{}, (missed) => Math.min(missed, 1)],

    [{ policy: 'fire_all' }, (missed) => Math.min(missed, 100)],
    [{ policy: 'fire_all', max: 10_000 }, (missed) => missed],
    [{ policy: 'skip' }, () => 0],
    [{ policy: 'window', window_ms: 50 * HOUR }, (missed) => Math.min(missed, 50)],
  ]
  const cases = policies.flatMap(([misfire, ranOf]) =>
    [0, 1, 3, 101, 5_000].map((missed) => [misfire, missed, ranOf(missed)] as const),
  )
  it.each(cases)('follow the misfire policy %j with %d missed', (misfire, missed, ranCount) => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '@hourly', misfire })
    fixture.wallMs += missed * HOUR + 2 * MINUTE
    fixture.restart()
    fixture.pass(0)
    const hours = (from: number, to: number) =>
      Array.from({ length: to - from + 1 }, (_, index) => NOON + (from + index) * HOUR)
    expect(fixture.newRuns('a')).toEqual(hours(missed - ranCount + 1, missed))
    const { progress } = stateOf(fixture, 'a').schedule
    expect(progress).toMatchObject({ runs: ranCount, missed: missed - ranCount })
    fixture.pass(HOUR)
    expect(fixture.newRuns('a')).toEqual(hours(missed + 1, missed + 1))
  })

  it('do not occur after a short downtime', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '* * * * * *', misfire: { policy: 'skip' } })
    fixture.wallMs += MISFIRE_THRESHOLD_MS + 1_000
    fixture.restart()
    fixture.pass(0)
    expect(fixture.newRuns('a')).toHaveLength(61)
  })

  it('collapse to the latest run if there are too many to count', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '* * * * * *', misfire: { policy: 'fire_all', max: 10_000 } })
    fixture.wallMs += 365 * 24 * HOUR
    fixture.restart()
    fixture.pass(0)
    expect(fixture.newRuns('a')).toEqual([fixture.wallMs])
    expect(stateOf(fixture, 'a').schedule.progress).toMatchObject({
      runs: 1,
      missed: MISSED_RUNS_COUNTED_MAX,
    })
  })

  it('are all caught up despite a failover during catch-up', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { misfire: { policy: 'fire_all', max: 10 } })
    fixture.wallMs += 100 * MINUTE
    fixture.restart()
    fixture.pass(0)
    const fourthRunIndex = fixture.scheduler.events.findIndex(
      (event) => event.kind === 'progress-updated' && event.progress.runs === 4,
    )
    fixture.scheduler.events.splice(fourthRunIndex + 1)
    fixture.newRuns('a')
    fixture.wallMs += 5 * MINUTE
    fixture.restart()
    fixture.pass(0)
    expect(fixture.newRuns('a')).toEqual(minutes(95, 105))
  })
})

it('restores the same schedules from a checkpoint taken at any point', () => {
  const fixture = new SchedulerFixture(NOON)
  fixture.put('a', {})
  fixture.put('b', { pattern: '@hourly', jitter_ms: 1_000 })
  fixture.pass(2 * MINUTE)
  fixture.execute({ kind: 'pause', id: 'b' })
  fixture.put('c', {})
  fixture.execute({ kind: 'delete', id: 'a' })
  fixture.execute({ kind: 'resume', id: 'b' })
  fixture.put('a', { pattern: '@daily' })
  fixture.pass(MINUTE)
  const observe = (machine: SchedulerMachine) => {
    const page = { prefix: '', after: '', limit: 10 }
    const context = { wallMs: fixture.wallMs, routeOf: () => 'no-topic', denialOf: () => null }
    const runs = { kind: 'runs', schedule: null, state: null, after: '', limit: 100 } as const
    return [machine.query({ kind: 'list', page }, context as never), machine.query(runs, context as never)]
  }
  const createMachine = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointEquivalence<SchedulerEvent, SchedulerMachine>(
    createMachine,
    fixture.scheduler.events,
    observe,
  )
})

it('rejects new schedules when the memory budget is exhausted', () => {
  const machine = new SchedulerMachine({ add: () => {} }, limitedMemory(15_000))
  const context = fakeServiceContext(NOON, { topicId: 'the topic of runs' as Uuid, partition: 0 })
  const definition = { pattern: '@manually', target: { topic: 'runs' } }
  const put = (...ids: readonly string[]) => {
    const schedules = ids.map((id) => ({ id, definition, endMs: null }))
    const { events, replies } = machine.decide({ kind: 'put', schedules }, 1, context)
    for (const event of events) machine.apply(event)
    return replies![0]!.reply
  }
  expect(put('a', 'b')).toMatchObject({ kind: 'put' })
  expect(put('b', 'c', 'd')).toMatchObject({ kind: 'rejected', reason: 'too-many-schedules' })
  expect(put('b', 'c')).toMatchObject({ kind: 'put', newCount: 1 })
})
