import { beforeEach, describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { SchedulerFixture, stepsOf } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import type { OverlapPolicy, ScheduleDefinition } from '../../definition.ts'
import type { SchedulerEvent, SchedulerReply, WorkCommand } from '../commands.ts'
import { SchedulerMachine } from '../scheduler-machine.ts'
import type { Run } from './run-store.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

let fixture: SchedulerFixture
beforeEach(() => {
  fixture = new SchedulerFixture(NOON)
})

function put(id: string, definition: Partial<ScheduleDefinition> = {}): void {
  fixture.put(id, { target: { worker: 'w', value: id }, ...definition })
}

/** Requests a run and returns the request ID. */
function take(owner: string, waitMs = 0, leaseMs = 30_000): number {
  const request = { id: owner, worker: 'w', owner, leaseMs }
  return fixture.submit({ kind: 'work', work: { kind: 'take', request, waitMs } })
}

function leaseOf(requestId: number): { readonly runId: string; readonly token: number } | null {
  const reply = fixture.replies[requestId]
  return reply?.kind === 'leased' ? { runId: reply.run.id, token: reply.run.work.token } : null
}

function send(work: WorkCommand): SchedulerReply['kind'] {
  return fixture.execute({ kind: 'work', work }).kind
}

/** Returns a schedule's runs, oldest first, as `"<minutes after noon> <state>"`. */
function runsOf(id: string): readonly string[] {
  const { runs } = fixture.query({ kind: 'runs', schedule: id, state: null, after: '', limit: 100 }) as {
    readonly runs: readonly { readonly run: Run }[]
  }
  return runs.toReversed().map(({ run }) => `${(run.scheduledMs - NOON) / MINUTE} ${run.state}`)
}

describe('a worker run', () => {
  it('keeps its retry delay and deadline when the clock is set back', () => {
    put('a', { pattern: '@manually', retry: { delay_ms: MINUTE }, deadline_ms: 5 * MINUTE })
    fixture.execute({ kind: 'trigger', id: 'a' })
    send({ kind: 'fail', ...leaseOf(take('ann'))!, error: '' })
    fixture.wallMs -= 180 * MINUTE
    fixture.pass(MINUTE + 11_000)
    expect(leaseOf(take('ann'))).not.toBeNull()
    fixture.pass(5 * MINUTE)
    expect(runsOf('a')).toEqual(['0 failed'])
  })

  it('is leased to one worker with an increasing token, until that worker completes it', () => {
    put('a')
    expect(leaseOf(take('ann'))).toBeNull()
    fixture.pass(MINUTE)
    const run = leaseOf(take('ann'))!
    expect(run).toEqual({ runId: 'a@2026-12-24T12:01:00.000Z', token: 1 })
    expect(leaseOf(take('bob'))).toBeNull()
    expect(send({ kind: 'renew', ...run })).toBe('run')
    expect(send({ kind: 'complete', ...run })).toBe('run')
    expect(send({ kind: 'complete', ...run })).toBe('lease-lost')
    fixture.pass(MINUTE)
    expect(leaseOf(take('bob'))).toMatchObject({ token: 2 })
    expect(runsOf('a')).toEqual(['1 completed', '2 running'])
  })

  it('is leased to waiting workers in FIFO order', () => {
    put('a')
    put('b')
    const requestIds = [take('ann', 2 * MINUTE), take('bob', 2 * MINUTE), take('cid', 1_000)]
    fixture.pass(MINUTE)
    expect(requestIds.map((requestId) => fixture.replies[requestId]?.kind)).toEqual([
      'leased',
      'leased',
      'no-run',
    ])
  })

  it('is leased to a waiting worker if another worker polls before the offer timer fires', () => {
    put('a', { pattern: '@manually' })
    const waiting = take('ann', MINUTE)
    const context = fakeServiceContext(NOON, null)
    const { events } = fixture.machine.decide({ kind: 'trigger', id: 'a' }, -1, context)
    for (const event of events) fixture.machine.apply(event)
    const polling = take('bob')
    expect([waiting, polling].map((id) => fixture.replies[id]?.kind)).toEqual(['leased', 'no-run'])
  })

  it('is leased first if it has a higher priority', () => {
    put('a')
    put('b', { priority: 5 })
    fixture.pass(MINUTE)
    expect(leaseOf(take('ann'))!.runId).toMatch(/^b@/)
  })

  it('is retried with a new token if its lease expires', () => {
    put('a', { pattern: '@hourly', retry: { attempts: 2, delay_ms: 5_000 } })
    fixture.pass(60 * MINUTE)
    const first = leaseOf(take('ann'))!
    fixture.pass(20_000)
    expect(send({ kind: 'renew', ...first })).toBe('run')
    fixture.pass(20_000)
    expect(runsOf('a')).toEqual(['60 running'])
    fixture.pass(10_000)
    expect(runsOf('a')).toEqual(['60 retrying'])
    expect(send({ kind: 'complete', ...first })).toBe('lease-lost')
    fixture.pass(5_000)
    const second = leaseOf(take('bob'))!
    expect(second).toEqual({ runId: first.runId, token: first.token + 1 })
    expect(send({ kind: 'fail', ...second, error: 'no paper' })).toBe('run')
    expect(runsOf('a')).toEqual(['60 failed'])
  })

  it('is retried with exponential backoff and dead-lettered after the last attempt', () => {
    const retry = { attempts: 4, delay_ms: 1_000, delay_max_ms: 3_000 }
    put('a', { pattern: '@hourly', retry, dead_letter: 'dead' })
    fixture.pass(60 * MINUTE)
    for (const pauseMs of [1_000, 2_000, 3_000]) {
      expect(send({ kind: 'fail', ...leaseOf(take('ann'))!, error: '' })).toBe('run')
      fixture.pass(pauseMs - 1)
      expect(leaseOf(take('ann'))).toBeNull()
      fixture.pass(1)
    }
    expect(fixture.fired).toEqual([])
    send({ kind: 'fail', ...leaseOf(take('ann'))!, error: 'no paper' })
    expect(fixture.fired).toMatchObject([{ id: 'a', runId: 'a@2026-12-24T13:00:00.000Z' }])
  })

  it('fails at its deadline even while leased', () => {
    put('a', { pattern: '@hourly', deadline_ms: 50_000 })
    fixture.pass(60 * MINUTE)
    const run = leaseOf(take('ann', 0, MINUTE))!
    fixture.pass(50_000)
    expect(runsOf('a')).toEqual(['60 failed'])
    expect(send({ kind: 'renew', ...run })).toBe('lease-lost')
  })

  it('gets a full lease duration after a failover', () => {
    put('a', { pattern: '@hourly' })
    fixture.pass(60 * MINUTE)
    take('ann')
    fixture.pass(20_000)
    fixture.restart()
    fixture.pass(29_999)
    expect(runsOf('a')).toEqual(['60 running'])
    fixture.pass(1)
    expect(runsOf('a')).toEqual(['60 retrying'])
  })

  it('is requeued if its worker disconnects before receiving it', () => {
    put('a')
    const withdrawn = take('ann', 2 * MINUTE)
    expect(send({ kind: 'withdraw', worker: 'w', leaseRequestId: 'ann' })).toBe('no-run')
    expect(fixture.replies[withdrawn]).toEqual({ kind: 'no-run' })
    fixture.pass(MINUTE)
    const requestId = take('bob')
    send({ kind: 'withdraw', worker: 'w', leaseRequestId: 'bob' })
    expect(send({ kind: 'complete', ...leaseOf(requestId)! })).toBe('lease-lost')
    expect(fixture.replies[take('cid')]).toMatchObject({ kind: 'leased', run: { work: { attempt: 1 } } })
  })

  it('is written to a topic target, and written again if its lease expires', () => {
    const target = { topic: 'runs', lease_ms: 10_000 }
    put('a', { pattern: '@hourly', target, overlap: 'buffer_all', retry: { delay_ms: 1_000 } })
    fixture.pass(60 * MINUTE)
    const [first] = fixture.fired
    expect(first).toMatchObject({ id: 'a', token: 1 })
    expect(send({ kind: 'renew', runId: first!.runId, token: 1 })).toBe('run')
    fixture.pass(11_000)
    expect(fixture.fired).toMatchObject([first, { runId: first!.runId, token: 2 }])
    expect(send({ kind: 'complete', runId: first!.runId, token: 1 })).toBe('lease-lost')
    fixture.execute({ kind: 'trigger', id: 'a' })
    expect(fixture.fired).toHaveLength(2)
    expect(send({ kind: 'complete', runId: first!.runId, token: 2 })).toBe('run')
    expect(fixture.fired).toHaveLength(3)
    fixture.hasTopic = false
    fixture.pass(11_500)
    expect(runsOf('a')[1]).toContain('retrying')
    fixture.hasTopic = true
    fixture.pass(1_000)
    expect(fixture.fired.at(-1)).toMatchObject({ token: 4 })
  })

  it('is deleted with its schedule', () => {
    put('a')
    fixture.pass(MINUTE)
    const run = leaseOf(take('ann'))!
    fixture.execute({ kind: 'delete', id: 'a' })
    expect(send({ kind: 'complete', ...run })).toBe('lease-lost')
    fixture.pass(MINUTE)
  })
})

describe('an overlapping run', () => {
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
  it.each(cases)('follows the overlap policy %s', (overlap, during, after) => {
    put('a', { overlap })
    fixture.pass(MINUTE)
    const run = leaseOf(take('ann', 0, 10 * MINUTE))!
    fixture.pass(2 * MINUTE)
    expect(runsOf('a')).toEqual(during)
    const reply = fixture.execute({ kind: 'work', work: { kind: 'renew', ...run } })
    if (overlap === 'terminate_other') expect(reply.kind).toBe('lease-lost')
    else expect(reply).toMatchObject({ run: { work: { isCancelled: overlap === 'cancel_other' } } })
    send({ kind: 'complete', ...run })
    expect(runsOf('a')).toEqual(after)
  })

  it('is rejected if triggered manually, and counted as missed if skipped', () => {
    put('a')
    fixture.pass(2 * MINUTE)
    expect(fixture.execute({ kind: 'trigger', id: 'a' })).toMatchObject({
      kind: 'rejected',
      reason: 'already-running',
    })
    expect(fixture.query({ kind: 'show', id: 'a' })).toMatchObject({
      state: { schedule: { progress: { runs: 1, missed: 1 } } },
    })
  })
})

it('restores the same runs from a checkpoint taken at any point', () => {
  put('a', { overlap: 'buffer_all', retry: { delay_ms: 1_000 } })
  put('b', { priority: 3, deadline_ms: 10 * MINUTE })
  fixture.pass(MINUTE)
  send({ kind: 'complete', ...leaseOf(take('ann'))! })
  const run = leaseOf(take('ann'))!
  fixture.pass(MINUTE)
  send({ kind: 'fail', ...run, error: 'no paper' })
  leaseOf(take('bob'))
  fixture.execute({ kind: 'delete', id: 'b' })
  put('b')
  fixture.pass(MINUTE)
  const context = { ...fakeServiceContext(fixture.wallMs), uniqueId: () => '' }
  const request = { id: 'x', worker: 'w', owner: 'x', leaseMs: 1_000 }
  const observe = (machine: SchedulerMachine) => [
    machine.query({ kind: 'runs', schedule: null, state: null, after: '', limit: 100 }, context),
    stepsOf(machine, { kind: 'work', work: { kind: 'take', request, waitMs: 0 } }, context),
  ]
  const createMachine = () => new SchedulerMachine({ add: () => {} })
  expectCheckpointEquivalence<SchedulerEvent, SchedulerMachine>(createMachine, fixture.events, observe)
})

describe('a run that is queued when the target changes', () => {
  const manual = { pattern: '@manually' }
  const takeAs = (worker: string) =>
    fixture.execute({
      kind: 'work',
      work: { kind: 'take', request: { id: worker, worker, owner: worker, leaseMs: MINUTE }, waitMs: 0 },
    })
  beforeEach(() => {
    put('a', manual)
    fixture.execute({ kind: 'trigger', id: 'a' })
  })

  it.each(['never leased', 'requeued'])('goes only to the new worker group if it was %s', (history) => {
    if (history === 'requeued') takeAs('w')
    put('a', { ...manual, target: { worker: 'payroll', value: 'private' } })
    if (history === 'requeued') send({ kind: 'withdraw', worker: 'w', leaseRequestId: 'w' })
    expect(takeAs('w').kind).toBe('no-run')
    fixture.pass(1_000)
    expect(takeAs('w').kind).toBe('no-run')
    expect(takeAs('payroll')).toMatchObject({ run: { work: { attempt: 1 } }, target: { value: 'private' } })
  })

  it('is written to the new topic', () => {
    put('a', { ...manual, target: { topic: 'jobs', lease_ms: MINUTE, value: 'private' } })
    expect(takeAs('w').kind).toBe('no-run')
    fixture.pass(1_000)
    expect(runsOf('a')).toEqual(['0 running'])
  })
})
