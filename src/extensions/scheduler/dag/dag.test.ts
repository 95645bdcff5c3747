import { beforeEach, describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { SchedulerRig } from '../../../../test/support/scheduler-rig.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import type { NamedDefinition } from '../definition.ts'
import { SchedulerMachine } from '../machine.ts'
import type { SchedulerEvent, SchedulerReply } from '../schedule-command.ts'
import type { Dependencies } from './dependencies.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

type Shown = Extract<SchedulerReply, { kind: 'schedule' }>

let rig: SchedulerRig
beforeEach(() => {
  rig = new SchedulerRig(NOON)
})

function depends(id: string, dependencies: Dependencies): string {
  return rig.put(id, { pattern: '@manually', depends_on: dependencies }).kind
}

/** Has the next run of a worker end. */
function work(worker: string, isSuccess = true): void {
  const ask = { id: worker, worker, owner: '', leaseMs: MINUTE }
  const taken = rig.do({ kind: 'work', work: { kind: 'take', ask, waitMs: 0 } })
  if (taken.kind !== 'taken') throw new Error(`there is nothing to do for ${worker}`)
  const held = { runId: taken.run.id, token: taken.run.work.token }
  rig.do({
    kind: 'work',
    work: isSuccess ? { kind: 'complete', ...held } : { kind: 'fail', ...held, error: '' },
  })
  rig.pass(0)
}

describe('a schedule that depends on others', () => {
  it('runs when all of them have, for the same time', () => {
    for (const worker of ['a', 'b'])
      rig.put(worker, { target: { worker }, overlap: 'allow_all', retry: { attempts: 1 } })
    expect(depends('c', { all: [{ id: 'a' }, { id: 'b' }] })).toBe('put')
    rig.pass(2 * MINUTE)
    work('a')
    work('a')
    expect(rig.newRuns('c')).toEqual([])
    work('b')
    expect(rig.newRuns('c')).toEqual([NOON + MINUTE])
    work('b', false)
    expect(rig.newRuns('c')).toEqual([])
  })

  it('runs when the first of them has, once for each time', () => {
    for (const worker of ['a', 'b']) rig.put(worker, { target: { worker }, retry: { attempts: 1 } })
    depends('c', { any: [{ id: 'a' }, { id: 'b', on: 'failure' }] })
    depends('d', { all: [{ id: 'a', on: 'completion' }] })
    rig.pass(MINUTE)
    work('a', false)
    expect([rig.newRuns('c'), rig.newRuns('d')]).toEqual([[], [NOON + MINUTE]])
    work('b', false)
    expect(rig.newRuns('c')).toEqual([NOON + MINUTE])
    rig.pass(MINUTE)
    work('b', false)
    work('a')
    expect(rig.newRuns('c')).toEqual([NOON + 2 * MINUTE])
  })

  it('runs after one that somebody has asked for, and its run is told from others too', () => {
    rig.put('a', { pattern: '@manually' })
    depends('b', { all: [{ id: 'a' }] })
    const triggered = rig.do({ kind: 'trigger', id: 'a' }) as { readonly runId: string }
    rig.restart()
    rig.pass(0)
    expect(rig.fired.map(({ runId }) => runId)).toEqual([triggered.runId, triggered.runId.replace('a', 'b')])
  })

  it('waits where there is no topic any more, says so, and holds up no others', () => {
    rig.put('a', { target: { worker: 'a' }, overlap: 'allow_all' })
    depends('b', { all: [{ id: 'a' }] })
    rig.put('c', { pattern: '@manually', target: { worker: 'c' }, depends_on: { all: [{ id: 'a' }] } })
    rig.pass(2 * MINUTE)
    rig.hasTopic = false
    work('a')
    work('a')
    work('c')
    rig.pass(MINUTE)
    expect(rig.ask({ kind: 'show', id: 'b' })).toMatchObject({
      state: { waitsFor: 'target topic runs does not exist', schedule: { progress: { runs: 0, missed: 0 } } },
    })
    rig.restart()
    rig.hasTopic = true
    rig.pass(1_000)
    expect(rig.newRuns('b')).toEqual([NOON + MINUTE, NOON + 2 * MINUTE])
    expect(rig.ask({ kind: 'show', id: 'b' })).toMatchObject({
      state: { waitsFor: null, schedule: { progress: { runs: 2, missed: 0, owed: [] } } },
    })
  })

  it('gives up the first runs that wait for a topic where they are too many, and those before a pause', () => {
    rig.put('a', { pattern: '@manually', target: { worker: 'a' }, overlap: 'allow_all' })
    depends('b', { all: [{ id: 'a' }] })
    rig.hasTopic = false
    for (let count = 0; count < 102; count++) {
      rig.do({ kind: 'trigger', id: 'a' })
      work('a')
    }
    const progress = () => (rig.ask({ kind: 'show', id: 'b' }) as Shown).state.schedule.progress
    expect([progress().owed!.length, progress().missed]).toEqual([100, 2])
    for (const kind of ['pause', 'resume'] as const) rig.do({ kind, id: 'b' })
    rig.hasTopic = true
    rig.pass(MINUTE)
    expect(rig.newRuns('b')).toEqual([])
  })

  it('is refused where one of them is not there, or depends on it', () => {
    expect(depends('b', { all: [{ id: 'a' }] })).toBe('refused')
    rig.put('a', {})
    expect(depends('b', { all: [{ id: 'a' }] })).toBe('put')
    expect(depends('c', { all: [{ id: 'b' }] })).toBe('put')
    expect(depends('c', { all: [{ id: 'c' }] })).toBe('refused')
    const reply = rig.put('a', { pattern: '@manually', depends_on: { any: [{ id: 'c' }] } })
    expect(reply).toMatchObject({ problem: 'wrong-dependencies', detail: expect.stringContaining('itself') })
    expect(rig.do({ kind: 'delete', id: 'b' })).toMatchObject({
      detail: expect.stringContaining('because c depends'),
    })
    for (const id of ['c', 'b', 'a']) expect(rig.do({ kind: 'delete', id }).kind).toBe('schedule')
  })
})

it('each of a thousand schedules runs once for each time, after all that it depends on', () => {
  const random = seededRandom(5)
  const parents = new Map<string, readonly string[]>()
  const schedules: NamedDefinition[] = []
  for (let index = 0; index < 1_000; index++) {
    const id = `s${index}`
    const own = new Set(Array.from({ length: 3 }, () => `s${Math.floor(random() * index)}`))
    parents.set(id, index === 0 ? [] : [...own])
    const depends = index === 0 ? {} : { depends_on: { all: [...own].map((one) => ({ id: one })) } }
    const pattern = index === 0 ? '* * * * *' : '@manually'
    schedules.push({ id, definition: { pattern, target: { topic: 'runs' }, ...depends }, endMs: null })
  }
  expect(rig.do({ kind: 'put', schedules: schedules.toReversed() }).kind).toBe('put')
  rig.pass(MINUTE)
  const order = rig.fired.map(({ id }) => id)
  expect(new Set(order).size).toBe(1_000)
  expect(order).toHaveLength(1_000)
  const place = new Map(order.map((id, at) => [id, at]))
  for (const [id, own] of parents)
    for (const parent of own) expect(place.get(parent)).toBeLessThan(place.get(id)!)
})

it('dependencies are the same wherever the log begins anew', () => {
  rig.put('a', { target: { worker: 'a' }, overlap: 'allow_all' })
  rig.put('b', {})
  depends('c', { all: [{ id: 'a' }, { id: 'b' }] })
  rig.pass(2 * MINUTE)
  work('a')
  depends('c', { any: [{ id: 'a' }] })
  rig.put('b', { pattern: '@daily' })
  work('a')
  const now = systemNow(rig.wallMs)
  const look = (machine: SchedulerMachine) => [
    machine.answer({ kind: 'list', page: { prefix: '', after: '', limit: 9 } }, now),
    machine.answer({ kind: 'runs', schedule: null, state: null, after: '', limit: 100 }, now),
    ...['a', 'b', 'c'].map((id) => machine.decide({ kind: 'delete', id }, 1, now).events),
  ]
  const begin = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointLaw<SchedulerEvent, SchedulerMachine>(begin, rig.events, look)
})
