import { beforeEach, describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import type { NamedSchedule } from '../../definition.ts'
import type { SchedulerEvent, SchedulerReply } from '../commands.ts'
import { SchedulerMachine } from '../scheduler-machine.ts'
import type { ScheduleDependencies } from './dependencies.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

type ScheduleReply = Extract<SchedulerReply, { kind: 'schedule' }>

let fixture: SchedulerFixture
beforeEach(() => {
  fixture = new SchedulerFixture(NOON)
})

function depends(id: string, dependencies: ScheduleDependencies): string {
  return fixture.put(id, { pattern: '@manually', depends_on: dependencies }).kind
}

/** Takes the next run for `queue` and completes or fails it. */
function finishRun(queue: string, isSuccess = true): void {
  fixture.report(queue, isSuccess ? 'complete' : 'fail', fixture.take(queue)!)
  fixture.pass(0)
}

describe('a schedule with dependencies', () => {
  it('runs when every "all" dependency has succeeded for the same scheduled time', () => {
    for (const queue of ['a', 'b'])
      fixture.put(queue, { target: { queue, retry: { attempts: 1 } }, overlap: 'allow_all' })
    expect(depends('c', { all: [{ id: 'a' }, { id: 'b' }] })).toBe('put')
    fixture.pass(2 * MINUTE)
    finishRun('a')
    finishRun('a')
    expect(fixture.newRuns('c')).toEqual([])
    finishRun('b')
    expect(fixture.newRuns('c')).toEqual([NOON + MINUTE])
    finishRun('b', false)
    expect(fixture.newRuns('c')).toEqual([])
  })

  it('runs once per scheduled time when the first "any" dependency is met', () => {
    for (const queue of ['a', 'b']) fixture.put(queue, { target: { queue, retry: { attempts: 1 } } })
    depends('c', { any: [{ id: 'a' }, { id: 'b', on: 'failure' }] })
    depends('d', { all: [{ id: 'a', on: 'completion' }] })
    fixture.pass(MINUTE)
    finishRun('a', false)
    expect([fixture.newRuns('c'), fixture.newRuns('d')]).toEqual([[], [NOON + MINUTE]])
    finishRun('b', false)
    expect(fixture.newRuns('c')).toEqual([NOON + MINUTE])
    fixture.pass(MINUTE)
    finishRun('b', false)
    finishRun('a')
    expect(fixture.newRuns('c')).toEqual([NOON + 2 * MINUTE])
  })

  it('runs after a manually triggered dependency and inherits its run ID suffix', () => {
    fixture.put('a', { pattern: '@manually' })
    depends('b', { all: [{ id: 'a' }] })
    const triggered = fixture.execute({ kind: 'trigger', id: 'a' }) as { readonly runId: string }
    fixture.restart()
    fixture.pass(0)
    expect(fixture.fired.map(({ runId }) => runId)).toEqual([
      triggered.runId,
      triggered.runId.replace('a', 'b'),
    ])
  })

  it('waits and reports the reason if its topic is deleted, without blocking other schedules', () => {
    fixture.put('a', { target: { queue: 'a' }, overlap: 'allow_all' })
    depends('b', { all: [{ id: 'a' }] })
    fixture.put('c', { pattern: '@manually', target: { queue: 'c' }, depends_on: { all: [{ id: 'a' }] } })
    fixture.pass(2 * MINUTE)
    fixture.hasTopic = false
    finishRun('a')
    finishRun('a')
    finishRun('c')
    fixture.pass(MINUTE)
    expect(fixture.query({ kind: 'show', id: 'b' })).toMatchObject({
      state: {
        blockedReason: 'target topic runs does not exist',
        schedule: { progress: { runs: 0, missed: 0 } },
      },
    })
    fixture.restart()
    fixture.hasTopic = true
    fixture.pass(1_000)
    expect(fixture.newRuns('b')).toEqual([NOON + MINUTE, NOON + 2 * MINUTE])
    expect(fixture.query({ kind: 'show', id: 'b' })).toMatchObject({
      state: { blockedReason: null, schedule: { progress: { runs: 2, missed: 0, pendingRuns: [] } } },
    })
  })

  it('drops its oldest blocked runs if there are too many, and all of them when paused', () => {
    fixture.put('a', { pattern: '@manually', target: { queue: 'a' }, overlap: 'allow_all' })
    depends('b', { all: [{ id: 'a' }] })
    fixture.hasTopic = false
    for (let count = 0; count < 102; count++) {
      fixture.execute({ kind: 'trigger', id: 'a' })
      finishRun('a')
    }
    const progress = () => (fixture.query({ kind: 'show', id: 'b' }) as ScheduleReply).state.schedule.progress
    expect([progress().pendingRuns!.length, progress().missed]).toEqual([100, 2])
    for (const kind of ['pause', 'resume'] as const) fixture.execute({ kind, id: 'b' })
    fixture.hasTopic = true
    fixture.pass(MINUTE)
    expect(fixture.newRuns('b')).toEqual([])
  })

  it.each([
    ['* * * * *', 3],
    ['0 0 * * *', 0],
  ])(
    'counts a dropped time as missed only if its other dependency, with %s, has that time',
    (pattern, missed) => {
      fixture.put('a', {})
      fixture.put('b', { pattern })
      fixture.execute({ kind: 'pause', id: 'b' })
      depends('c', { all: [{ id: 'a' }, { id: 'b' }] })
      fixture.pass(103 * MINUTE)
      const { state } = fixture.query({ kind: 'show', id: 'c' }) as ScheduleReply
      expect(state.schedule.progress.missed).toBe(missed)
    },
  )

  it('is rejected if a dependency is missing or forms a cycle', () => {
    expect(depends('b', { all: [{ id: 'a' }] })).toBe('rejected')
    fixture.put('a', {})
    expect(depends('b', { all: [{ id: 'a' }] })).toBe('put')
    expect(depends('c', { all: [{ id: 'b' }] })).toBe('put')
    expect(depends('c', { all: [{ id: 'c' }] })).toBe('rejected')
    const reply = fixture.put('a', { pattern: '@manually', depends_on: { any: [{ id: 'c' }] } })
    expect(reply).toMatchObject({ reason: 'dependency-conflict', detail: expect.stringContaining('itself') })
    expect(fixture.execute({ kind: 'delete', id: 'b' })).toMatchObject({
      detail: expect.stringContaining('because c depends'),
    })
    for (const id of ['c', 'b', 'a']) expect(fixture.execute({ kind: 'delete', id }).kind).toBe('schedule')
  })
})

it('runs a DAG of 1,000 schedules once each, in topological order', () => {
  const random = seededRandom(5)
  const parents = new Map<string, readonly string[]>()
  const schedules: NamedSchedule[] = []
  for (let index = 0; index < 1_000; index++) {
    const id = `s${index}`
    const parentIds = new Set(Array.from({ length: 3 }, () => `s${Math.floor(random() * index)}`))
    parents.set(id, index === 0 ? [] : [...parentIds])
    const depends =
      index === 0 ? {} : { depends_on: { all: [...parentIds].map((parentId) => ({ id: parentId })) } }
    const pattern = index === 0 ? '* * * * *' : '@manually'
    schedules.push({ id, definition: { pattern, target: { topic: 'runs' }, ...depends }, endMs: null })
  }
  expect(fixture.execute({ kind: 'put', schedules: schedules.toReversed() }).kind).toBe('put')
  fixture.pass(MINUTE)
  const order = fixture.fired.map(({ id }) => id)
  expect(new Set(order).size).toBe(1_000)
  expect(order).toHaveLength(1_000)
  const positions = new Map(order.map((id, at) => [id, at]))
  for (const [id, parentIds] of parents)
    for (const parent of parentIds) expect(positions.get(parent)).toBeLessThan(positions.get(id)!)
})

it('restores the same dependencies from a checkpoint taken at any point', () => {
  fixture.put('a', { target: { queue: 'a' }, overlap: 'allow_all' })
  fixture.put('b', {})
  depends('c', { all: [{ id: 'a' }, { id: 'b' }] })
  fixture.pass(2 * MINUTE)
  finishRun('a')
  depends('c', { any: [{ id: 'a' }] })
  fixture.put('b', { pattern: '@daily' })
  finishRun('a')
  const context = fakeServiceContext(fixture.wallMs)
  const observe = (machine: SchedulerMachine) => [
    machine.query({ kind: 'list', page: { prefix: '', after: '', limit: 9 } }, context),
    machine.query({ kind: 'runs', schedule: null, state: null, after: '', limit: 100 }, context),
    ...['a', 'b', 'c'].map((id) => machine.decide({ kind: 'delete', id }, 1, context).events),
  ]
  const createMachine = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointEquivalence<SchedulerEvent, SchedulerMachine>(
    createMachine,
    fixture.scheduler.events,
    observe,
  )
})
