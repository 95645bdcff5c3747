import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../test/support/memory-limits.ts'
import { SchedulerRig } from '../../../test/support/scheduler-rig.ts'
import { systemNow } from '../../../test/support/system-now.ts'
import type { Uuid } from '../../base/uuid.ts'
import { COUNTED_MAX } from './backlog.ts'
import type { Misfire } from './definition.ts'
import { SchedulerMachine } from './machine.ts'
import { MISSED_MS } from './past-runs.ts'
import { REMEMBERED_MAX } from './run-book.ts'
import type { SchedulerEvent, SchedulerReply } from './schedule-command.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000
const HOUR = 60 * MINUTE

function minutes(from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => NOON + (from + index) * MINUTE)
}

function secondsBehind(sinceMs: number, from: number, to: number): number[] {
  return Array.from({ length: to - from + 1 }, (_, index) => sinceMs + (from + index) * 1_000)
}

function stateOf(rig: SchedulerRig, id: string) {
  const reply = rig.ask({ kind: 'show', id })
  if (reply.kind !== 'schedule') throw new Error(`there is no ${id}`)
  return reply.state
}

describe('a schedule', () => {
  it('runs once for each of its times, when that has come', () => {
    const rig = new SchedulerRig(NOON)
    expect(rig.put('a', {})).toMatchObject({ kind: 'put', newCount: 1 })
    rig.pass(3 * MINUTE)
    expect(rig.fired).toEqual(
      minutes(1, 3).map((at) => ({
        id: 'a',
        forMs: at,
        atMs: at,
        runId: `a@${new Date(at).toISOString()}`,
      })),
    )
  })

  it('goes on from its last time where another leader does', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.pass(MINUTE)
    rig.wallMs += MINUTE
    rig.restart()
    rig.pass(0)
    rig.restart()
    rig.pass(MINUTE)
    expect(rig.newRuns('a')).toEqual(minutes(1, 3))
  })

  it('waits for its next time under the same name wherever the log begins anew', () => {
    const rig = new SchedulerRig(NOON)
    for (const id of ['a', 'b']) rig.put(id, {})
    rig.pass(3 * MINUTE)
    const namesOf = (events: Iterable<SchedulerEvent>) => {
      const moments: number[] = []
      const machine = new SchedulerMachine({ add: (_dueMs, id) => void moments.push(id) })
      for (const event of events) machine.apply(event)
      return moments.map((id) => machine.nameOf(id)).filter((name) => name !== undefined)
    }
    const names = namesOf(rig.events)
    expect(new Set(names).size).toBe(2)
    expect(namesOf(rig.machine.checkpoint()).toSorted()).toEqual(names.toSorted())
  })

  it('runs by the rules for clocks that the broker knows which leads now', () => {
    const rig = new SchedulerRig(NOON)
    for (let index = 0; index < 60; index++)
      rig.put(`a${index}`, { pattern: '0 14 * * *', zone: 'Europe/Berlin' })
    // As if summer time had lasted until now where they were made.
    for (const [index, event] of rig.events.entries())
      if (event.kind === 'held') {
        const { progress } = event.schedule
        const earlier = { ...progress, nextMs: NOON + MINUTE * 10, dueMs: NOON + MINUTE * 10 }
        rig.events[index] = { ...event, schedule: { ...event.schedule, progress: earlier } }
      }
    rig.restart()
    rig.pass(HOUR)
    expect(rig.fired).toHaveLength(60)
    expect(new Set(rig.fired.map(({ forMs }) => forMs))).toEqual(new Set([NOON + HOUR]))
  })

  it('runs no time again that a clock which is put back shows again', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.pass(5 * MINUTE)
    rig.wallMs -= 3 * MINUTE
    rig.pass(4 * MINUTE)
    expect(rig.newRuns('a')).toEqual(minutes(1, 6))
  })

  it('goes on where a clock that was ahead is put right, and runs for no time twice', () => {
    const rig = new SchedulerRig(NOON)
    const second = { pattern: '* * * * * *' }
    rig.put('a', second)
    rig.put('once', { pattern: '@at 2026-12-24T14:00:00Z' })
    rig.pass(30_000)
    rig.wallMs += 3 * HOUR
    rig.pass(30_000)
    rig.wallMs -= 3 * HOUR
    rig.newRuns('a')
    rig.pass(11_000)
    const backMs = NOON + 60_000
    const seconds = (from: number, to: number) => secondsBehind(backMs, from, to)
    expect(rig.newRuns('a')).toEqual(seconds(1, 11))
    expect([...rig.machine.samples('millrace_schedule_clock_set_back_total')][0]!.value).toBe(1)
    rig.restart()
    rig.pass(3 * HOUR)
    // At 15:00:30 the clock was three hours ahead, for half a minute.
    const ahead = seconds(3 * 3_600 - 30, 3 * 3_600)
    expect(rig.newRuns('a')).toEqual(seconds(12, 3 * 3_600 + 11).filter((at) => !ahead.includes(at)))
    expect(rig.newRuns('once')).toEqual([NOON + 2 * HOUR])
  })

  it('leaves out no time that was still to come where a clock was ahead, however often nobody was there meanwhile', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { misfire: { policy: 'skip' } })
    rig.pass(MINUTE)
    rig.wallMs += 3 * HOUR
    for (let stop = 0; stop < 12; stop++) {
      rig.pass(2 * MINUTE)
      rig.wallMs += 3 * MINUTE
      rig.restart()
    }
    rig.wallMs = NOON + HOUR
    rig.restart()
    rig.newRuns('a')
    rig.pass(2 * HOUR)
    expect(rig.newRuns('a')).toEqual(minutes(61, 180))
  })

  it('goes on from now when it is resumed, also for times for which a clock that was ahead has had it run', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.pass(3 * HOUR)
    rig.wallMs -= 2 * HOUR
    rig.newRuns('a')
    rig.pass(5 * MINUTE)
    expect(rig.newRuns('a')).toEqual([])
    for (const kind of ['pause', 'resume'] as const) rig.do({ kind, id: 'a' })
    rig.pass(MINUTE)
    expect(rig.newRuns('a')).toEqual(minutes(66, 66))
  })

  it('that is late by jitter runs all the same where it is changed meanwhile, and then by its new times', () => {
    const rig = new SchedulerRig(NOON - 1)
    rig.put('a', { pattern: '@hourly', jitter_ms: HOUR })
    rig.pass(1)
    expect(rig.newRuns('a')).toEqual([])
    rig.put('a', { pattern: '*/20 * * * *', jitter_ms: 0 })
    rig.pass(HOUR - 1)
    expect(rig.newRuns('a')[0]).toBe(NOON)
  })

  it('that waits for a topic runs all the same where its times are changed, whatever it does with missed ones', () => {
    const rig = new SchedulerRig(NOON)
    const misfire = { policy: 'skip' } as const
    rig.put('a', { pattern: '@hourly', misfire })
    rig.hasTopic = false
    rig.pass(HOUR + 5 * MINUTE)
    rig.hasTopic = true
    rig.put('a', { pattern: '@daily', misfire })
    rig.pass(MINUTE)
    expect(rig.newRuns('a')).toEqual([NOON + HOUR])
  })

  it('keeps the times that it waits for where only its record is changed, and is another version then', () => {
    const rig = new SchedulerRig(NOON)
    const first = rig.put('a', {})
    expect(rig.put('a', {})).toEqual({ ...first, newCount: 0 })
    const { version, progress } = stateOf(rig, 'a').schedule
    rig.put('a', { target: { topic: 'runs', value: 'x' } })
    const changed = stateOf(rig, 'a').schedule
    expect(changed.progress).toEqual(progress)
    expect(changed.version).not.toBe(version)
  })

  it('leaves out what comes while it is paused, and misses nothing by that', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    expect(rig.do({ kind: 'pause', id: 'a' })).toMatchObject({
      state: { schedule: { progress: { isPaused: true, nextMs: null } } },
    })
    rig.pass(2 * HOUR + 1)
    rig.do({ kind: 'resume', id: 'a' })
    rig.pass(MINUTE)
    expect(rig.newRuns('a')).toEqual(minutes(121, 121))
    expect(stateOf(rig, 'a').schedule.progress).toMatchObject({ runs: 1, missed: 0 })
  })

  it('runs at once when somebody says so, and keeps its times', () => {
    const rig = new SchedulerRig(NOON + 1)
    rig.put('a', {})
    const { progress } = stateOf(rig, 'a').schedule
    const runIds = [0, 1].map(() => rig.do({ kind: 'trigger', id: 'a' }))
    expect(runIds).toEqual(rig.fired.map(({ runId }) => ({ kind: 'triggered', runId })))
    expect(new Set(rig.fired.map(({ runId }) => runId)).size).toBe(2)
    expect(stateOf(rig, 'a').schedule.progress).toEqual({ ...progress, runs: 2 })
  })

  it('runs for past times when it is told to, and for its own meanwhile', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    const command = {
      kind: 'backfill',
      id: 'a',
      firstMs: NOON - HOUR,
      endMs: NOON - HOUR + 3 * MINUTE,
    } as const
    expect(rig.do(command)).toMatchObject({ kind: 'schedule' })
    expect(rig.do(command)).toMatchObject({ kind: 'refused', problem: 'under-way' })
    rig.restart()
    rig.pass(MINUTE)
    const ids = rig.fired.map(({ runId }) => runId)
    expect(new Set(ids).size).toBe(4)
    expect(rig.newRuns('a')).toEqual([...minutes(-60, -58), ...minutes(1, 1)])
    expect(stateOf(rig, 'a').schedule.progress).toMatchObject({ runs: 4, backfill: null })
    expect(rig.do(command).kind).toBe('schedule')
  })

  it('remembers its last runs', () => {
    const rig = new SchedulerRig(NOON)
    for (const id of ['a', 'b', 'c']) rig.put(id, {})
    rig.pass((REMEMBERED_MAX + 1) * MINUTE)
    const runsOf = (schedule: string | null, after = '', limit = 100) =>
      rig.ask({ kind: 'runs', schedule, state: null, after, limit }) as Extract<
        SchedulerReply,
        { kind: 'runs' }
      >
    expect(runsOf('b').runs.map(({ run }) => run.forMs)).toEqual(minutes(2, 11).toReversed())
    const page = runsOf(null, 'a', 5)
    expect([page.runs.length, page.next]).toEqual([REMEMBERED_MAX, 'b'])
    expect(new Set(runsOf(null).runs.map(({ schedule }) => schedule))).toEqual(new Set(['a', 'b', 'c']))
    rig.do({ kind: 'delete', id: 'b' })
    expect(runsOf('b').kind).toBe('unknown')
  })

  it('waits where there is no topic any more, and says so', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.hasTopic = false
    rig.pass(MINUTE + 10_000)
    expect(stateOf(rig, 'a').waitsFor).toBe('target topic runs does not exist')
    rig.hasTopic = true
    rig.pass(1_000)
    expect(rig.newRuns('a')).toEqual(minutes(1, 1))
    expect(stateOf(rig, 'a').waitsFor).toBeNull()
  })

  it('is refused where it could write nothing, all with it', () => {
    const rig = new SchedulerRig(NOON)
    rig.hasTopic = false
    expect(rig.put('a', {})).toEqual({
      kind: 'refused',
      problem: 'no-target',
      detail: 'schedule a: target topic runs does not exist',
    })
    expect(rig.events).toEqual([])
  })

  it('is gone when it is deleted, with all that it waits for', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    expect(rig.do({ kind: 'delete', id: 'a', condition: { match: '"other"' } }).kind).toBe('changed')
    expect(rig.do({ kind: 'delete', id: 'a' }).kind).toBe('schedule')
    expect(rig.do({ kind: 'delete', id: 'a' }).kind).toBe('unknown')
    rig.pass(HOUR)
    expect(rig.fired).toEqual([])
  })
})

describe('missed runs', () => {
  const policies: readonly [Misfire, (missed: number) => number][] = [
    [{}, (missed) => Math.min(missed, 1)],

    [{ policy: 'fire_all' }, (missed) => Math.min(missed, 100)],
    [{ policy: 'fire_all', max: 10_000 }, (missed) => missed],
    [{ policy: 'skip' }, () => 0],
    [{ policy: 'window', window_ms: 50 * HOUR }, (missed) => Math.min(missed, 50)],
  ]
  const cases = policies.flatMap(([misfire, ranOf]) =>
    [0, 1, 3, 101, 5_000].map((missed) => [misfire, missed, ranOf(missed)] as const),
  )
  it.each(cases)('are made good as the schedule says: %j of %d', (misfire, missed, ranCount) => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '@hourly', misfire })
    rig.wallMs += missed * HOUR + 2 * MINUTE
    rig.restart()
    rig.pass(0)
    const hours = (from: number, to: number) =>
      Array.from({ length: to - from + 1 }, (_, index) => NOON + (from + index) * HOUR)
    expect(rig.newRuns('a')).toEqual(hours(missed - ranCount + 1, missed))
    const { progress } = stateOf(rig, 'a').schedule
    expect(progress).toMatchObject({ runs: ranCount, missed: missed - ranCount })
    rig.pass(HOUR)
    expect(rig.newRuns('a')).toEqual(hours(missed + 1, missed + 1))
  })

  it('are none where the broker is back soon', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '* * * * * *', misfire: { policy: 'skip' } })
    rig.wallMs += MISSED_MS + 1_000
    rig.restart()
    rig.pass(0)
    expect(rig.newRuns('a')).toHaveLength(61)
  })

  it('that are more than are counted come to the last one, at once', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '* * * * * *', misfire: { policy: 'fire_all', max: 10_000 } })
    rig.wallMs += 365 * 24 * HOUR
    rig.restart()
    rig.pass(0)
    expect(rig.newRuns('a')).toEqual([rig.wallMs])
    expect(stateOf(rig, 'a').schedule.progress).toMatchObject({ runs: 1, missed: COUNTED_MAX })
  })

  it('are all made good also where the leader changes in between', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { misfire: { policy: 'fire_all', max: 10 } })
    rig.wallMs += 100 * MINUTE
    rig.restart()
    rig.pass(0)
    const some = rig.events.findIndex((event) => event.kind === 'moved' && event.progress.runs === 4)
    rig.events.splice(some + 1)
    rig.newRuns('a')
    rig.wallMs += 5 * MINUTE
    rig.restart()
    rig.pass(0)
    expect(rig.newRuns('a')).toEqual(minutes(95, 105))
  })
})

it('schedules are the same wherever their log begins anew', () => {
  const rig = new SchedulerRig(NOON)
  rig.put('a', {})
  rig.put('b', { pattern: '@hourly', jitter_ms: 1_000 })
  rig.pass(2 * MINUTE)
  rig.do({ kind: 'pause', id: 'b' })
  rig.put('c', {})
  rig.do({ kind: 'delete', id: 'a' })
  rig.do({ kind: 'resume', id: 'b' })
  rig.put('a', { pattern: '@daily' })
  rig.pass(MINUTE)
  const look = (machine: SchedulerMachine) => {
    const page = { prefix: '', after: '', limit: 10 }
    const now = { wallMs: rig.wallMs, routeOf: () => 'no-topic', denialOf: () => null }
    const runs = { kind: 'runs', schedule: null, state: null, after: '', limit: 100 } as const
    return [machine.answer({ kind: 'list', page }, now as never), machine.answer(runs, now as never)]
  }
  const begin = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointLaw<SchedulerEvent, SchedulerMachine>(begin, rig.events, look)
})

it('there are so many schedules, and no more', () => {
  const machine = new SchedulerMachine({ add: () => {} }, 0, limitedMemory(15_000).state)
  const now = systemNow(NOON, { topicId: 'the topic of runs' as Uuid, partition: 0 })
  const definition = { pattern: '@manually', target: { topic: 'runs' } }
  const put = (...ids: readonly string[]) => {
    const schedules = ids.map((id) => ({ id, definition, endMs: null }))
    const { events, replies } = machine.decide({ kind: 'put', schedules }, 1, now)
    for (const event of events) machine.apply(event)
    return replies![0]!.reply
  }
  expect(put('a', 'b')).toMatchObject({ kind: 'put' })
  expect(put('b', 'c', 'd')).toMatchObject({ kind: 'refused', problem: 'too-many-schedules' })
  expect(put('b', 'c')).toMatchObject({ kind: 'put', newCount: 1 })
})
