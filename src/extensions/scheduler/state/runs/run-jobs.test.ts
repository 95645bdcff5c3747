import { beforeEach, describe, expect, it } from 'vitest'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import {
  change,
  counts,
  enqueueCommand,
  fixture,
  MINUTE,
  put,
  queue,
  queueState,
  replyOf,
  report,
  show,
  startQueue,
  take,
  takeCommand,
} from '../../../../../test/support/fixtures/queue-fixture.ts'
import type { ScheduleDefinition } from '../../definition.ts'
import { runJson } from '../../run-json.ts'
import { FINISHED_RUNS_MAX } from './run-store.ts'

const save = (definition: Partial<ScheduleDefinition> = {}, id = 'a') =>
  fixture.put(id, { pattern: '@manually', target: { queue }, ...definition })
const trigger = (id = 'a') => fixture.execute({ kind: 'trigger', id })
const blockedReason = () => replyOf('schedule', fixture.query({ kind: 'show', id: 'a' })).state.blockedReason
const blockedCount = () => fixture.samples('millrace_schedule_blocked_runs')[0]!.value

/** Returns the runs of the schedule, newest first. */
function runs() {
  const reply = fixture.query({ kind: 'runs', schedule: 'a', state: null, after: '', limit: 100 })
  return replyOf('runs', reply).runs.map((run) => runJson(run))
}

/** Fails a new run, and returns the ID of its job. */
function failRun(): string {
  trigger()
  report('fail', take(), { error: 'no paper', errorStack: 'at print', isRetryable: false })
  return runs()[0]!.job_id!
}

beforeEach(() => {
  startQueue()
  save()
})

it('a run without a worker stalls its queue', () => {
  trigger()
  fixture.pass(MINUTE + 1_000)
  expect(queueState()).toMatchObject({ counts: { waiting: 1 }, status: { isStalled: true } })
})

it('a failed run links to a job that has the stack and links back', () => {
  const job = show(failRun())
  const { run_id, scheduled_for, ...run } = runs()[0]!
  expect(run).toMatchObject({ state: 'failed', error: 'no paper', queue })
  expect(job).toMatchObject({
    schedule_id: 'a',
    run_id,
    scheduled_for,
    attempts: [{ error_stack: 'at print' }],
  })
})

it('a deadline fails a waiting job', () => {
  save({ deadline_ms: MINUTE })
  trigger()
  fixture.pass(MINUTE)
  expect(runs()).toMatchObject([{ state: 'failed', error: expect.stringContaining('deadline') }])
  expect(show(runs()[0]!.job_id!)).toMatchObject({ state: 'failed', error_type: 'DeadlineExceeded' })
})

it('a full output buffer and a queue without retention still report the outcome', () => {
  put({ retention_jobs: 0 })
  trigger()
  fixture.context = { isBlocked: () => true }
  report('complete', take())
  expect(fixture.history.map(({ state }) => state)).toEqual(['available', 'completed'])
})

it.each(['full', 'missing'])('a %s queue blocks only its own run, which later gets one job', (cause) => {
  startQueue(limitedMemory(200_000, 100, 50))
  save()
  save({ target: { queue: 'other' } }, 'b')
  if (cause === 'full') while (fixture.execute(enqueueCommand({})).kind === 'enqueued');
  else fixture.execute({ kind: 'delete-queue', queue })
  for (const id of ['a', 'b']) trigger(id)
  fixture.report('other', 'complete', fixture.take('other')!)
  expect(fixture.history.at(-1)).toMatchObject({ state: 'completed' })
  fixture.restart([fixture.scheduler])
  fixture.pass(10 * MINUTE)
  expect([blockedReason(), blockedCount()]).toEqual([expect.stringContaining(`queue ${queue}`), 1])
  expect(fixture.history.filter(({ state }) => state === 'blocked')).toHaveLength(1)
  fixture.execute({ kind: 'delete-queue', queue })
  put()
  fixture.pass(MINUTE)
  expect([blockedReason(), blockedCount(), counts().waiting]).toEqual([null, 0, 1])
  expect(runs()).toMatchObject([{ state: 'available', error: null, job_id: take()[0]!.id }])
})

describe('a job that no worker can run', () => {
  /** Lets a worker with these handlers wait for jobs. */
  const startWorker = (...names: string[]) => fixture.submit(takeCommand({ names, waitMs: 60 * MINUTE }))

  it.each([
    ['has no free workers', () => {}],
    ['has no worker with a handler for "old"', () => startWorker('other')],
  ])('blocks its schedule while its queue %s', (cause, start) => {
    save({ target: { queue, name: 'old' } })
    trigger()
    fixture.restart()
    start()
    fixture.pass(20_000)
    expect(blockedReason()).toBeNull()
    fixture.pass(25_000)
    fixture.restart([fixture.scheduler])
    expect([blockedReason(), blockedCount()]).toEqual([expect.stringContaining(cause), 1])
    expect(take()).toHaveLength(1)
    expect([blockedReason(), blockedCount()]).toEqual([null, 0])
  })

  it('is not reported if it only waits for a busy worker, or in a paused queue', () => {
    save()
    fixture.execute(enqueueCommand({}))
    const busy = take({ leaseMs: 60 * MINUTE })
    trigger()
    fixture.pass(5 * MINUTE)
    expect(blockedReason()).toBeNull()
    fixture.execute({ kind: 'pause-queue', queue, isPaused: true })
    report('complete', busy)
    fixture.pass(5 * MINUTE)
    expect(blockedReason()).toBeNull()
  })

  it.each([0, 1])('is cancelled if the target has changed after %i failed attempts', (failureCount) => {
    save({ target: { queue, name: 'old' } })
    trigger()
    if (failureCount > 0) report('fail', take())
    save({ target: { queue, name: 'new' } })
    startWorker('new')
    fixture.pass(MINUTE)
    expect(runs()).toMatchObject([{ state: 'cancelled', error: expect.stringContaining('"old"') }])
    trigger()
    expect([blockedReason(), blockedCount(), counts().running]).toEqual([null, 0, 1])
  })
})

it('deleting a queue fails the runs of its jobs, even if it is created again at once', () => {
  save({ overlap: 'buffer_all' })
  for (let count = 0; count < 2; count++) trigger()
  fixture.execute({ kind: 'delete-queue', queue })
  put()
  fixture.restart()
  fixture.pass(0)
  expect(runs()).toMatchObject([
    { state: 'available' },
    { state: 'failed', error: expect.stringContaining('deleted') },
  ])
  expect(take()).toHaveLength(1)
})

it('deleting a queue fails many runs in steps', () => {
  for (let index = 0; index < 120; index++) {
    save({}, `s${index}`)
    trigger(`s${index}`)
  }
  fixture.execute({ kind: 'delete-queue', queue })
  fixture.pass(0)
  expect(fixture.scheduler.events.filter(({ kind }) => kind === 'checks-due')).toHaveLength(2)
  expect(fixture.history.filter(({ state }) => state === 'failed')).toHaveLength(120)
})

it.each(['cancel', 'delete'] as const)("an operator's %s of a job cancels its run", (action) => {
  save({ overlap: 'buffer_one' })
  for (let count = 0; count < 2; count++) trigger()
  change(action, runs()[1]!.job_id!)
  expect(runs()).toMatchObject([{ state: 'available' }, { state: 'cancelled' }])
})

it('deleting a finished job leaves its run as it is', () => {
  change('delete', failRun())
  expect(runs()).toMatchObject([{ state: 'failed' }])
})

describe("an operator's retry of a job", () => {
  it('reopens its run without the deadline, and starts no dependent schedule again', () => {
    save({ deadline_ms: MINUTE })
    save({ target: { topic: 'runs' }, depends_on: { all: [{ id: 'a', on: 'completion' }] } }, 'b')
    const id = failRun()
    fixture.restart()
    change('retry', id)
    fixture.pass(2 * MINUTE)
    expect(trigger()).toMatchObject({ reason: 'already-running' })
    report('complete', take())
    fixture.pass(0)
    expect(runs()).toMatchObject([{ state: 'completed', error: null, job_id: id }])
    expect(fixture.newRuns('b')).toHaveLength(1)
  })

  it('ends its run if the queue is deleted before the dependent schedules are notified', () => {
    save({ target: { topic: 'runs' }, depends_on: { all: [{ id: 'a', on: 'completion' }] } }, 'b')
    change('retry', failRun())
    fixture.execute({ kind: 'delete-queue', queue })
    fixture.pass(0)
    expect(runs()).toMatchObject([{ state: 'failed', error: expect.stringContaining('deleted') }])
  })

  it.each([
    ['skip', 1],
    ['allow_all', 2],
  ] as const)('follows the overlap policy %s', (overlap, changedCount) => {
    save({ overlap })
    const ids = [failRun(), failRun()]
    const command = {
      kind: 'change-jobs',
      action: 'retry',
      queue,
      ids,
      state: 'failed',
      next: null,
      end: 0,
    } as const
    expect(fixture.execute(command)).toMatchObject({ changedCount })
    fixture.restart()
    expect(fixture.execute(command)).toMatchObject({ changedCount: 0 })
  })

  it('blocks the next run if the scheduler no longer stores its run', () => {
    const [oldest] = Array.from({ length: FINISHED_RUNS_MAX + 1 }, failRun)
    change('retry', oldest)
    trigger()
    expect([blockedReason(), counts().waiting]).toEqual([expect.stringContaining('retried'), 1])
    report('complete', take())
    fixture.pass(1_000)
    expect([blockedReason(), counts().waiting]).toEqual([null, 1])
  })
})
