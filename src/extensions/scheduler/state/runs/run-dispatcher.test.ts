import { assert, beforeEach, describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { SchedulerFixture, stepsOf } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import type { LeasedJob } from '../../../jobs/state/job-commands.ts'
import { JobMachine } from '../../../jobs/state/job-machine.ts'
import type { QueueEvent } from '../../../jobs/state/queue-store.ts'
import type { OverlapPolicy, ScheduleDefinition, ScheduleTarget } from '../../definition.ts'
import type { SchedulerEvent } from '../commands.ts'
import { REPORTS_PER_COMMIT_MIN, SchedulerMachine } from '../scheduler-machine.ts'
import type { Run } from './run-store.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

let fixture: SchedulerFixture
beforeEach(() => {
  fixture = new SchedulerFixture(NOON)
})

function put(
  id: string,
  {
    retry = {},
    priority = 0,
    ...definition
  }: Partial<ScheduleDefinition> & Pick<ScheduleTarget, 'retry' | 'priority'> = {},
): void {
  fixture.put(id, { target: { queue: 'w', value: id, retry, priority }, ...definition })
}

const putQueue = (settings = {}) => fixture.execute({ kind: 'put-queue', queue: 'w', settings })

/** Requests a run and returns the request ID. */
function take(owner: string, waitMs = 0, leaseMs = 30_000): number {
  const request = { id: owner, owner, leaseMs, countMax: 1, waitMs }
  return fixture.submit({ kind: 'poll', queue: 'w', reports: [], take: request })
}

/** Returns the run that a request has leased, or null if its reply has none. */
function leaseOf(requestId: number): LeasedJob | null {
  const reply = fixture.replies[requestId]
  assert(reply?.kind === 'polled')
  return reply.jobs[0] ?? null
}

const withdraw = (takeId: string) => fixture.execute({ kind: 'withdraw', queue: 'w', takeId })

/** Returns a schedule's runs, oldest first, as `"<minutes after noon> <state>"`. */
function runsOf(id: string): readonly string[] {
  const { runs } = fixture.query({ kind: 'runs', schedule: id, state: null, after: '', limit: 100 }) as {
    readonly runs: readonly { readonly run: Run }[]
  }
  return runs.toReversed().map(({ run }) => `${(run.scheduledMs - NOON) / MINUTE} ${run.state}`)
}

describe('the job of a run', () => {
  it('keeps its retry delay and deadline when the clock is set back', () => {
    put('a', { pattern: '@manually', retry: { delay_ms: MINUTE }, deadline_ms: 5 * MINUTE })
    fixture.execute({ kind: 'trigger', id: 'a' })
    fixture.report('w', 'fail', leaseOf(take('ann'))!)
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
    expect(run).toMatchObject({
      payload: { text: expect.stringContaining('a@2026-12-24T12:01:00.000Z') },
      token: 1,
    })
    expect(leaseOf(take('bob'))).toBeNull()
    expect(fixture.report('w', 'renew', run)).toBe('ok')
    expect(fixture.report('w', 'complete', run)).toBe('ok')
    expect(fixture.report('w', 'renew', run)).toBe('lease-lost')
    fixture.pass(MINUTE)
    expect(leaseOf(take('bob'))).toMatchObject({ token: 2 })
    expect(runsOf('a')).toEqual(['1 completed', '2 running'])
  })

  it('is leased to waiting workers in FIFO order', () => {
    put('a')
    put('b')
    const requestIds = [take('ann', 2 * MINUTE), take('bob', 2 * MINUTE), take('cid', 1_000)]
    fixture.pass(MINUTE)
    expect(requestIds.map(leaseOf)).toMatchObject([{ token: 1 }, { token: 2 }, null])
  })

  it('is leased to a waiting worker if another worker polls before the offer timer fires', () => {
    put('a', { pattern: '@manually' })
    const waiting = take('ann', MINUTE)
    fixture.jobs.isReachable = false
    fixture.execute({ kind: 'trigger', id: 'a' })
    const { machine, inbox } = fixture.jobs
    for (const event of machine.consumeDigest(inbox, fakeServiceContext(NOON)).events) machine.apply(event)
    const polling = take('bob')
    expect([waiting, polling].map(leaseOf)).toMatchObject([{ token: 1 }, null])
  })

  it('is leased first if it has a higher priority', () => {
    put('a')
    put('b', { priority: 5 })
    fixture.pass(MINUTE)
    expect(leaseOf(take('ann'))!.payload.text).toMatch(/\nb$/)
  })

  it('is retried with a new token if its lease expires', () => {
    put('a', { pattern: '@hourly', retry: { attempts: 2, delay_ms: 5_000, stalls: 0 } })
    fixture.pass(60 * MINUTE)
    const first = leaseOf(take('ann'))!
    fixture.pass(20_000)
    expect(fixture.report('w', 'renew', first)).toBe('ok')
    fixture.pass(20_000)
    expect(runsOf('a')).toEqual(['60 running'])
    fixture.pass(10_000)
    expect(runsOf('a')).toEqual(['60 retrying'])
    expect(fixture.report('w', 'complete', first)).toBe('lease-lost')
    fixture.pass(5_000)
    const second = leaseOf(take('bob'))!
    expect(second).toMatchObject({ id: first.id, token: first.token + 1 })
    expect(fixture.report('w', 'fail', second, 'no paper')).toBe('ok')
    expect(runsOf('a')).toEqual(['60 failed'])
  })

  it('is retried with exponential backoff and dead-lettered after the last attempt', () => {
    const retry = { attempts: 4, delay_ms: 1_000, delay_max_ms: 3_000 }
    put('a', { pattern: '@hourly', retry })
    putQueue({ dead_letter: 'dead' })
    fixture.pass(60 * MINUTE)
    for (const pauseMs of [1_000, 2_000, 3_000]) {
      expect(fixture.report('w', 'fail', leaseOf(take('ann'))!)).toBe('ok')
      fixture.pass(pauseMs - 1)
      expect(leaseOf(take('ann'))).toBeNull()
      fixture.pass(1)
    }
    expect(fixture.fired).toEqual([])
    fixture.report('w', 'fail', leaseOf(take('ann'))!, 'no paper')
    fixture.pass(0)
    expect(fixture.fired).toMatchObject([{ runId: 'a@2026-12-24T13:00:00.000Z' }])
  })

  it('fails at its deadline even while leased', () => {
    put('a', { pattern: '@hourly', deadline_ms: 50_000 })
    fixture.pass(60 * MINUTE)
    const run = leaseOf(take('ann', 0, MINUTE))!
    fixture.pass(50_000)
    expect(runsOf('a')).toEqual(['60 failed'])
    expect(fixture.report('w', 'renew', run)).toBe('lease-lost')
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
    expect(runsOf('a')).toEqual(['60 available'])
  })

  it('is requeued if its worker disconnects before receiving it', () => {
    put('a')
    const withdrawn = take('ann', 2 * MINUTE)
    withdraw('ann')
    expect(leaseOf(withdrawn)).toBeNull()
    fixture.pass(MINUTE)
    const requestId = take('bob')
    withdraw('bob')
    expect(fixture.report('w', 'complete', leaseOf(requestId)!)).toBe('lease-lost')
    expect(leaseOf(take('cid'))).toMatchObject({ attempt: 1 })
  })

  it('is cancelled with its schedule', () => {
    fixture.execute({ kind: 'put-queue', queue: 'w', settings: {} })
    put('a')
    fixture.pass(MINUTE)
    const run = leaseOf(take('ann'))!
    fixture.execute({ kind: 'delete', id: 'a' })
    expect(fixture.report('w', 'complete', run)).toBe('lease-lost')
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
    const status = fixture.report('w', 'renew', run)
    if (overlap === 'terminate_other') expect(status).toBe('lease-lost')
    else expect(status).toBe(overlap === 'cancel_other' ? 'stopping' : 'ok')
    fixture.report('w', 'complete', run)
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
  fixture.report('w', 'complete', leaseOf(take('ann'))!)
  const run = leaseOf(take('ann'))!
  fixture.pass(MINUTE)
  fixture.report('w', 'fail', run, 'no paper')
  leaseOf(take('bob'))
  fixture.execute({ kind: 'delete', id: 'b' })
  put('b')
  fixture.pass(MINUTE)
  const context = { ...fakeServiceContext(fixture.wallMs), uniqueId: () => '' }
  const request = { id: 'x', owner: 'x', leaseMs: 1_000, countMax: 1, waitMs: 0 }
  const query = { kind: 'runs', schedule: null, state: null, after: '', limit: 100 } as const
  expectCheckpointEquivalence<SchedulerEvent, SchedulerMachine>(
    () => new SchedulerMachine({ add: () => {} }),
    fixture.scheduler.events,
    (machine) => machine.query(query, context),
  )
  expectCheckpointEquivalence<QueueEvent, JobMachine>(
    () => new JobMachine({ add: () => {} }),
    fixture.jobs.events,
    (machine) => [
      machine.resume(context).timers,
      stepsOf(machine, { kind: 'poll', queue: 'w', reports: [], take: request }, context),
    ],
  )
})

describe('a run whose messages are delayed or lost', () => {
  const trigger = () => fixture.execute({ kind: 'trigger', id: 'a' })
  function reconnect(): void {
    fixture.scheduler.isReachable = fixture.jobs.isReachable = true
    fixture.pass(0)
  }

  it('keeps an outcome that its queue accepted before the deadline', () => {
    put('a', { pattern: '@manually', deadline_ms: 10_000 })
    putQueue({ dead_letter: 'dead' })
    trigger()
    fixture.scheduler.isReachable = false
    expect(fixture.report('w', 'complete', fixture.take('w')!)).toBe('ok')
    fixture.pass(MINUTE)
    fixture.restart()
    reconnect()
    expect([runsOf('a'), fixture.fired]).toEqual([['0 completed'], []])
    expect(fixture.history.map(({ state }) => state)).toEqual(['available', 'running', 'completed'])
  })

  it('is awaited by cancel_other if a worker has leased it meanwhile', () => {
    put('a', { pattern: '@manually', overlap: 'cancel_other' })
    trigger()
    fixture.scheduler.isReachable = false
    const run = fixture.take('w')!
    trigger()
    reconnect()
    expect(fixture.take('w')).toBeUndefined()
    expect(fixture.report('w', 'renew', run)).toBe('stopping')
    fixture.report('w', 'fail', run)
    expect(runsOf('a')).toEqual(['0 cancelled', '0 available'])
  })

  it('does not pile up under terminate_other while its queue is unreachable', () => {
    put('a', { overlap: 'terminate_other' })
    fixture.jobs.isReachable = false
    fixture.pass(150 * MINUTE)
    expect(runsOf('a')).toHaveLength(100)
    reconnect()
    expect(runsOf('a').filter((run) => !run.endsWith('cancelled'))).toEqual(['100 available'])
  })

  it('fails if its queue loses the job, which may have run', () => {
    put('a', { pattern: '@manually' })
    const { length } = fixture.jobs.events
    trigger()
    fixture.jobs.events.length = length
    fixture.restart([fixture.jobs])
    fixture.pass(61 * MINUTE)
    expect([runsOf('a'), fixture.take('w')]).toEqual([['0 failed'], undefined])
  })

  it.each(['jobs', 'scheduler'] as const)('has one job if the messages to the %s are lost', (receiver) => {
    put('a', { pattern: '@manually' })
    fixture[receiver].isReachable = false
    trigger()
    fixture[receiver].inbox.length = 0
    reconnect()
    fixture.pass(61 * MINUTE)
    fixture.scheduler.isReachable = false
    fixture.report('w', 'complete', fixture.take('w')!)
    fixture.scheduler.inbox.length = 0
    reconnect()
    fixture.pass(61 * MINUTE)
    expect([runsOf('a'), fixture.take('w')]).toEqual([['0 completed'], undefined])
  })

  it('has one job if its message is repeated', () => {
    put('a', { pattern: '@manually', overlap: 'allow_all' })
    fixture.jobs.isReachable = false
    trigger()
    fixture.jobs.inbox.push(...Array(15).fill(fixture.jobs.inbox[0]))
    reconnect()
    expect([fixture.take('w')?.attempt, fixture.take('w')]).toEqual([1, undefined])
  })

  it('keeps its lease through the hourly check, and gets no history record from it', () => {
    put('a', { pattern: '@manually' })
    trigger()
    fixture.pass(90 * MINUTE)
    const run = leaseOf(take('ann', 0, 120 * MINUTE))!
    fixture.pass(90 * MINUTE)
    expect(fixture.report('w', 'complete', run)).toBe('ok')
    expect(fixture.history.map(({ state }) => state)).toEqual(['available', 'running', 'completed'])
  })

  it('ignores reports on a job of a deleted schedule with the same name', () => {
    put('a')
    fixture.pass(MINUTE)
    fixture.scheduler.isReachable = false
    fixture.report('w', 'complete', fixture.take('w')!)
    fixture.execute({ kind: 'delete', id: 'a' })
    fixture.wallMs -= 1_000
    put('a')
    fixture.pass(1_000)
    reconnect()
    expect(runsOf('a')).toEqual(['1 available'])
  })

  it('waits while the output buffer is full', () => {
    put('a', { pattern: '@manually' })
    fixture.context = { isBlocked: () => true }
    trigger()
    expect(runsOf('a')).toEqual(['0 blocked'])
    fixture.context = {}
    fixture.pass(1_000)
    expect(fixture.take('w')).toMatchObject({ attempt: 1 })
  })
})

it('requests smaller digests if the reports could exceed a batch', () => {
  put('a', { pattern: '@manually', overlap: 'allow_all', target: { queue: 'w', value: '1'.repeat(90_000) } })
  fixture.scheduler.isReachable = false
  for (let count = 0; count < 30; count++) {
    fixture.execute({ kind: 'trigger', id: 'a' })
    fixture.take('w')
  }
  const { machine, inbox } = fixture.scheduler
  expect(machine.consumeDigest(inbox, fakeServiceContext(NOON))).toBeNull()
  expect(
    machine.consumeDigest(inbox.slice(0, REPORTS_PER_COMMIT_MIN), fakeServiceContext(NOON)),
  ).not.toBeNull()
})

describe('a run that is queued when the target changes', () => {
  const manual = { pattern: '@manually' }
  beforeEach(() => {
    fixture.execute({ kind: 'put-queue', queue: 'w', settings: {} })
    put('a', { ...manual, overlap: 'buffer_all' })
    fixture.execute({ kind: 'trigger', id: 'a' })
  })

  it('keeps its job, and only buffered runs get the new target', () => {
    fixture.execute({ kind: 'trigger', id: 'a' })
    put('a', { ...manual, target: { queue: 'payroll', value: 'private' } })
    fixture.pass(1_000)
    expect(fixture.take('payroll')).toBeUndefined()
    const job = fixture.take('w')!
    expect(job.payload.text).toMatch(/\na$/)
    fixture.report('w', 'complete', job)
    expect(fixture.take('w')).toBeUndefined()
    expect(fixture.take('payroll')!.payload.text).toMatch(/\nprivate$/)
  })

  it.each([{ topic: 'jobs' }, { webhook: 'shop' }])('is written once to %j, if its owner may', (target) => {
    for (let count = 0; count < 2; count++) fixture.execute({ kind: 'trigger', id: 'a' })
    put('a', { ...manual, target })
    fixture.context = { denialOf: () => 'denied' }
    fixture.report('w', 'complete', fixture.take('w')!)
    fixture.pass(5_000)
    expect(fixture.take('w')).toBeUndefined()
    expect(fixture.fired).toEqual([])
    fixture.context = {}
    fixture.pass(1_000)
    expect(runsOf('a')).toEqual(['0 completed', '0 completed', '0 completed'])
    expect(fixture.fired).toHaveLength(2)
  })
})

it('starts runs although another queue of the same owner has no workers', () => {
  const memory = limitedMemory(50_000, 100, 80)
  fixture = new SchedulerFixture(NOON, { scheduler: memory })
  put('a', { pattern: '@manually' })
  put('b', { overlap: 'allow_all', target: { queue: 'idle' } })
  fixture.pass(100 * MINUTE)
  expect(fixture.execute({ kind: 'trigger', id: 'a' }).kind).toBe('triggered')
  put('b')
  for (const id of ['a', 'b']) fixture.execute({ kind: 'delete', id })
  expect(memory.state.usedBytes).toBe(0)
})

describe('a scheduler whose memory is full', () => {
  const BYTES = 100_000
  const accepts = (id: string, definition: Partial<ScheduleDefinition> = {}) =>
    fixture.put(id, { target: { queue: 'w', retry: { attempts: 1 } }, ...definition }).kind === 'put'

  function fill(definition: Partial<ScheduleDefinition> = {}): number {
    let count = 0
    while (accepts(`s${count}`, definition)) count++
    return count
  }

  /** Fails the jobs of the next minute with long errors, and returns their number. */
  function failJobs(): number {
    fixture.pass(MINUTE)
    let count = 0
    for (let job = fixture.take('w'); job !== undefined; job = fixture.take('w'), count++)
      fixture.report('w', 'fail', job, 'x'.repeat(5_000))
    return count
  }

  it('keeps firing every schedule within its budget, and keeps the last run of each', () => {
    const memory = limitedMemory(BYTES)
    fixture = new SchedulerFixture(NOON, { scheduler: memory })
    const count = fill()
    for (let minute = 0; minute < 5; minute++) expect(failJobs()).toBe(count)
    expect(memory.state.usedBytes).toBeLessThanOrEqual(BYTES)
    expect(runsOf('s0').at(-1)).toBe('5 failed')
  })

  it('drops history for new schedules', () => {
    fixture = new SchedulerFixture(NOON, { scheduler: limitedMemory(BYTES) })
    const count = fill()
    fixture = new SchedulerFixture(NOON, { scheduler: limitedMemory(BYTES) })
    accepts('s0')
    for (let minute = 0; minute < 10; minute++) failJobs()
    expect(runsOf('s0')).toHaveLength(10)
    expect(fill()).toBe(count)
    expect(runsOf('s0')).toEqual(['10 failed'])
  })

  it('fires schedules that were stored under a larger budget', () => {
    for (const id of ['a', 'b', 'c']) accepts(id)
    failJobs()
    fixture.scheduler.load(limitedMemory(1_000))
    expect([failJobs(), failJobs()]).toEqual([3, 3])
  })

  it('has reserved the second run that an overlap policy needs', () => {
    fixture = new SchedulerFixture(NOON, { scheduler: limitedMemory(BYTES) })
    fill({ overlap: 'buffer_one' })
    fixture.scheduler.load(limitedMemory(1_000))
    fixture.pass(2 * MINUTE)
    expect(runsOf('s0')).toEqual(['1 available', '2 buffered'])
  })
})
