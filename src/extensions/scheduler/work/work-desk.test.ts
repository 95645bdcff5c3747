import { beforeEach, describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { SchedulerRig } from '../../../../test/support/scheduler-rig.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import type { Definition, OverlapPolicy } from '../definition.ts'
import { SchedulerMachine } from '../machine.ts'
import type { Run } from '../run-book.ts'
import type { SchedulerEvent, SchedulerReply } from '../schedule-command.ts'
import type { WorkCommand } from './work-command.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

let rig: SchedulerRig
beforeEach(() => {
  rig = new SchedulerRig(NOON)
})

function put(id: string, definition: Partial<Definition> = {}): void {
  rig.put(id, { target: { worker: 'w', value: id }, ...definition })
}

/** Asks for a run. Returns the ticket of the answer. */
function take(owner: string, waitMs = 0, leaseMs = 30_000): number {
  const ask = { id: owner, worker: 'w', owner, leaseMs }
  return rig.submit({ kind: 'work', work: { kind: 'take', ask, waitMs } })
}

function taken(ticket: number): { readonly runId: string; readonly token: number } | null {
  const answer = rig.answers[ticket]
  return answer?.kind === 'taken' ? { runId: answer.run.id, token: answer.run.work.token } : null
}

function tell(work: WorkCommand): SchedulerReply['kind'] {
  return rig.do({ kind: 'work', work }).kind
}

/** The runs of a schedule, the first one first: for which minute after noon, and how they are. */
function runsOf(id: string): readonly string[] {
  const { runs } = rig.ask({ kind: 'runs', schedule: id, state: null, after: '', limit: 100 }) as {
    readonly runs: readonly { readonly run: Run }[]
  }
  return runs.toReversed().map(({ run }) => `${(run.forMs - NOON) / MINUTE} ${run.state}`)
}

describe('a run that a worker does', () => {
  it('is tried again, and has to be over, as soon as it would be if no clock had been ahead', () => {
    put('a', { pattern: '@manually', retry: { delay_ms: MINUTE }, deadline_ms: 5 * MINUTE })
    rig.do({ kind: 'trigger', id: 'a' })
    tell({ kind: 'fail', ...taken(take('ann'))!, error: '' })
    rig.wallMs -= 180 * MINUTE
    rig.pass(MINUTE + 11_000)
    expect(taken(take('ann'))).not.toBeNull()
    rig.pass(5 * MINUTE)
    expect(runsOf('a')).toEqual(['0 failed'])
  })

  it('is given to one of them, with a token that grows, and over when that says so', () => {
    put('a')
    expect(taken(take('ann'))).toBeNull()
    rig.pass(MINUTE)
    const run = taken(take('ann'))!
    expect(run).toEqual({ runId: 'a@2026-12-24T12:01:00.000Z', token: 1 })
    expect(taken(take('bob'))).toBeNull()
    expect(tell({ kind: 'renew', ...run })).toBe('run')
    expect(tell({ kind: 'complete', ...run })).toBe('run')
    expect(tell({ kind: 'complete', ...run })).toBe('lost')
    rig.pass(MINUTE)
    expect(taken(take('bob'))).toMatchObject({ token: 2 })
    expect(runsOf('a')).toEqual(['1 completed', '2 running'])
  })

  it('is given at once to those who wait, in their order', () => {
    put('a')
    put('b')
    const tickets = [take('ann', 2 * MINUTE), take('bob', 2 * MINUTE), take('cid', 1_000)]
    rig.pass(MINUTE)
    expect(tickets.map((ticket) => rig.answers[ticket]?.kind)).toEqual(['taken', 'taken', 'nothing'])
  })

  it('of a higher priority comes first', () => {
    put('a')
    put('b', { priority: 5 })
    rig.pass(MINUTE)
    expect(taken(take('ann'))!.runId).toMatch(/^b@/)
  })

  it('is tried again where its worker is not heard of, by a token of its own', () => {
    put('a', { pattern: '@hourly', retry: { attempts: 2, delay_ms: 5_000 } })
    rig.pass(60 * MINUTE)
    const first = taken(take('ann'))!
    rig.pass(20_000)
    expect(tell({ kind: 'renew', ...first })).toBe('run')
    rig.pass(20_000)
    expect(runsOf('a')).toEqual(['60 running'])
    rig.pass(10_000)
    expect(runsOf('a')).toEqual(['60 retrying'])
    expect(tell({ kind: 'complete', ...first })).toBe('lost')
    rig.pass(5_000)
    const second = taken(take('bob'))!
    expect(second).toEqual({ runId: first.runId, token: first.token + 1 })
    expect(tell({ kind: 'fail', ...second, error: 'no paper' })).toBe('run')
    expect(runsOf('a')).toEqual(['60 failed'])
  })

  it('waits twice as long before each further try, and goes to the topic for dead letters in the end', () => {
    const retry = { attempts: 4, delay_ms: 1_000, delay_max_ms: 3_000 }
    put('a', { pattern: '@hourly', retry, dead_letter: 'dead' })
    rig.pass(60 * MINUTE)
    for (const pauseMs of [1_000, 2_000, 3_000]) {
      expect(tell({ kind: 'fail', ...taken(take('ann'))!, error: '' })).toBe('run')
      rig.pass(pauseMs - 1)
      expect(taken(take('ann'))).toBeNull()
      rig.pass(1)
    }
    expect(rig.fired).toEqual([])
    tell({ kind: 'fail', ...taken(take('ann'))!, error: 'no paper' })
    expect(rig.fired).toMatchObject([{ id: 'a', runId: 'a@2026-12-24T13:00:00.000Z' }])
  })

  it('has to be over by its deadline, whoever has it', () => {
    put('a', { pattern: '@hourly', deadline_ms: 50_000 })
    rig.pass(60 * MINUTE)
    const run = taken(take('ann', 0, MINUTE))!
    rig.pass(50_000)
    expect(runsOf('a')).toEqual(['60 failed'])
    expect(tell({ kind: 'renew', ...run })).toBe('lost')
  })

  it('is still its worker’s where another broker leads, for the whole time', () => {
    put('a', { pattern: '@hourly' })
    rig.pass(60 * MINUTE)
    take('ann')
    rig.pass(20_000)
    rig.restart()
    rig.pass(29_999)
    expect(runsOf('a')).toEqual(['60 running'])
    rig.pass(1)
    expect(runsOf('a')).toEqual(['60 retrying'])
  })

  it('goes to others where its worker has gone before it heard of it', () => {
    put('a')
    const gone = take('ann', 2 * MINUTE)
    expect(tell({ kind: 'leave', worker: 'w', askId: 'ann' })).toBe('nothing')
    expect(rig.answers[gone]).toEqual({ kind: 'nothing' })
    rig.pass(MINUTE)
    const ticket = take('bob')
    tell({ kind: 'leave', worker: 'w', askId: 'bob' })
    expect(tell({ kind: 'complete', ...taken(ticket)! })).toBe('lost')
    expect(rig.answers[take('cid')]).toMatchObject({ kind: 'taken', run: { work: { attempt: 1 } } })
  })

  it('is written to a topic for whoever reads it, and again where that is not heard of', () => {
    const target = { topic: 'runs', lease_ms: 10_000 }
    put('a', { pattern: '@hourly', target, overlap: 'buffer_all', retry: { delay_ms: 1_000 } })
    rig.pass(60 * MINUTE)
    const [first] = rig.fired
    expect(first).toMatchObject({ id: 'a', token: 1 })
    expect(tell({ kind: 'renew', runId: first!.runId, token: 1 })).toBe('run')
    rig.pass(11_000)
    expect(rig.fired).toMatchObject([first, { runId: first!.runId, token: 2 }])
    expect(tell({ kind: 'complete', runId: first!.runId, token: 1 })).toBe('lost')
    rig.do({ kind: 'trigger', id: 'a' })
    expect(rig.fired).toHaveLength(2)
    expect(tell({ kind: 'complete', runId: first!.runId, token: 2 })).toBe('run')
    expect(rig.fired).toHaveLength(3)
    rig.hasTopic = false
    rig.pass(11_500)
    expect(runsOf('a')[1]).toContain('retrying')
    rig.hasTopic = true
    rig.pass(1_000)
    expect(rig.fired.at(-1)).toMatchObject({ token: 4 })
  })

  it('is gone with its schedule', () => {
    put('a')
    rig.pass(MINUTE)
    const run = taken(take('ann'))!
    rig.do({ kind: 'delete', id: 'a' })
    expect(tell({ kind: 'complete', ...run })).toBe('lost')
    rig.pass(MINUTE)
  })
})

describe('a run that begins while another one is not over', () => {
  const cases: readonly [OverlapPolicy, during: string[], after: string[]][] = [
    ['skip', ['1 running'], ['1 completed']],
    ['buffer_one', ['1 running', '2 buffered'], ['1 completed', '2 available']],
    ['buffer_all', ['1 running', '2 buffered', '3 buffered'], ['1 completed', '2 available', '3 buffered']],
    [
      'cancel_other',
      ['1 running', '2 cancelled', '3 buffered'],
      ['1 completed', '2 cancelled', '3 available'],
    ],
    [
      'terminate_other',
      ['1 cancelled', '2 cancelled', '3 available'],
      ['1 cancelled', '2 cancelled', '3 available'],
    ],
    ['allow_all', ['1 running', '2 available', '3 available'], ['1 completed', '2 available', '3 available']],
  ]
  it.each(cases)('is treated as the schedule says: %s', (overlap, during, after) => {
    put('a', { overlap })
    rig.pass(MINUTE)
    const run = taken(take('ann', 0, 10 * MINUTE))!
    rig.pass(2 * MINUTE)
    expect(runsOf('a')).toEqual(during)
    const answer = rig.do({ kind: 'work', work: { kind: 'renew', ...run } })
    if (overlap === 'terminate_other') expect(answer.kind).toBe('lost')
    else expect(answer).toMatchObject({ run: { work: { isCancelled: overlap === 'cancel_other' } } })
    tell({ kind: 'complete', ...run })
    expect(runsOf('a')).toEqual(after)
  })

  it('is refused where somebody asks for it, and left out is counted', () => {
    put('a')
    rig.pass(2 * MINUTE)
    expect(rig.do({ kind: 'trigger', id: 'a' })).toMatchObject({ kind: 'refused', problem: 'under-way' })
    expect(rig.ask({ kind: 'show', id: 'a' })).toMatchObject({
      state: { schedule: { progress: { runs: 1, missed: 1 } } },
    })
  })
})

it('runs are the same wherever the log begins anew', () => {
  put('a', { overlap: 'buffer_all', retry: { delay_ms: 1_000 } })
  put('b', { priority: 3, deadline_ms: 10 * MINUTE })
  rig.pass(MINUTE)
  tell({ kind: 'complete', ...taken(take('ann'))! })
  const run = taken(take('ann'))!
  rig.pass(MINUTE)
  tell({ kind: 'fail', ...run, error: 'no paper' })
  taken(take('bob'))
  rig.do({ kind: 'delete', id: 'b' })
  put('b')
  rig.pass(MINUTE)
  const now = { ...systemNow(rig.wallMs), uniqueId: () => '' }
  const ask = { id: 'x', worker: 'w', owner: 'x', leaseMs: 1_000 }
  const look = (machine: SchedulerMachine) => [
    machine.answer({ kind: 'runs', schedule: null, state: null, after: '', limit: 100 }, now),
    machine.decide({ kind: 'work', work: { kind: 'take', ask, waitMs: 0 } }, 1, now),
  ]
  const begin = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointLaw<SchedulerEvent, SchedulerMachine>(begin, rig.events, look)
})

describe('a run that is queued when the target changes', () => {
  const manual = { pattern: '@manually' }
  const takeAs = (worker: string) =>
    rig.do({
      kind: 'work',
      work: { kind: 'take', ask: { id: worker, worker, owner: worker, leaseMs: MINUTE }, waitMs: 0 },
    })
  beforeEach(() => {
    put('a', manual)
    rig.do({ kind: 'trigger', id: 'a' })
  })

  it.each(['never taken', 'given back'])('goes only to the new worker group if it was %s', (history) => {
    if (history === 'given back') takeAs('w')
    put('a', { ...manual, target: { worker: 'payroll', value: 'private' } })
    if (history === 'given back') tell({ kind: 'leave', worker: 'w', askId: 'w' })
    expect(takeAs('w').kind).toBe('nothing')
    rig.pass(1_000)
    expect(takeAs('w').kind).toBe('nothing')
    expect(takeAs('payroll')).toMatchObject({ run: { work: { attempt: 1 } }, target: { value: 'private' } })
  })

  it('is written to the new topic', () => {
    put('a', { ...manual, target: { topic: 'jobs', lease_ms: MINUTE, value: 'private' } })
    expect(takeAs('w').kind).toBe('nothing')
    rig.pass(1_000)
    expect(runsOf('a')).toEqual(['0 running'])
  })
})
