import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import {
  change,
  enqueue,
  enqueueCommand,
  fixture,
  MINUTE,
  many,
  NOON,
  put,
  queue,
  queueState,
  replyOf,
  report,
  startQueue,
  take,
  takeCommand,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import { sumBy } from '../../../base/collections.ts'
import { HANDLER_NAMES_MAX } from './leases/handler-lists.ts'
import { WorkerProcesses } from './leases/worker-processes.ts'
import { LISTED_WORKERS_MAX } from './queue-activity.ts'

beforeEach(() => startQueue())

const DAY = 24 * 60 * MINUTE
const activity = () => replyOf('activity', fixture.query({ kind: 'show-activity', queue })).activity
const handlers = () => Object.fromEntries(activity().names.map(({ name, handler }) => [name, handler]))

it('lists busy and idle workers, and the names for which they have no handler', () => {
  enqueue({ name: 'old' }, { name: 'new' }, { name: 'later', delayMs: DAY })
  expect(handlers()).toEqual({ old: 'unknown', new: 'unknown', later: 'unknown' })
  const jobs = take({ owner: 'busy', names: ['old'] })
  fixture.submit(takeCommand({ owner: 'idle', names: ['old'], waitMs: 10_000 }))
  fixture.pass(2_000)
  expect(activity().workers).toEqual([
    {
      owner: 'busy',
      runningCount: 1,
      longestRunningMs: 2_000,
      isPolling: false,
      missingHandlers: ['later', 'new'],
    },
    {
      owner: 'idle',
      runningCount: 0,
      longestRunningMs: null,
      isPolling: true,
      missingHandlers: ['later', 'new'],
    },
  ])
  expect(handlers()).toEqual({ old: 'present', new: 'missing', later: 'missing' })
  expect(fixture.samples('millrace_jobs_unhandled')).toMatchObject([{ value: 1 }])
  report('complete', jobs)
  expect(handlers()).toEqual({ old: 'present', new: 'missing', later: 'missing' })
  fixture.pass(10_000)
  expect(activity().workers).toEqual([])
})

it.each([
  [['a', 'b'], 0, []],
  [undefined, 0, []],
  [['c'], 0, ['c']],
  [['a'], 1, []],
  [['a', 'c'], 1, ['c']],
  [['a', 'b', 'c'], 1, ['c']],
])('compares the handlers a and b with %j', (names, value, missingHandlers) => {
  enqueue({ name: 'a' })
  take({ owner: 'busy', names: ['b', 'a'] })
  fixture.context = { principal: 'other' }
  fixture.submit(takeCommand({ owner: 'idle', names, waitMs: 1_000 }))
  expect(fixture.samples('millrace_jobs_handler_mismatch')).toMatchObject([{ value }])
  expect(activity().workers[0]).toMatchObject({ missingHandlers })
  fixture.pass(1_000)
  expect(fixture.samples('millrace_jobs_handler_mismatch')).toMatchObject([{ value: 0 }])
})

it.each([
  [1e6, 6],
  [1e9, HANDLER_NAMES_MAX / 2_000],
])('charges each different list of handlers to its user (budget: %i)', (bytes, countMax) => {
  const memory = limitedMemory(bytes, 50)
  startQueue(memory)
  const common = many(999).map((_, index) => `task ${index}`)
  const wait = (name: string) =>
    fixture.replies[fixture.submit(takeCommand({ names: [...common, name], waitMs: 1_000 }))]
  for (let index = 0; index < countMax; index++) wait(`${index}`)
  expect([wait('more'), wait('0')]).toMatchObject([{ reason: 'too-many-workers' }, undefined])
  fixture.context = { principal: 'other' }
  expect(wait('more')).toBeUndefined()
  enqueue({ name: 'more' })
  fixture.execute({ kind: 'delete-queue', queue })
  fixture.pass(1_000)
  expect(memory.state.usedBytes).toBe(0)
})

it('lists a limited number of workers', () => {
  for (let index = 0; index <= LISTED_WORKERS_MAX; index++)
    fixture.submit(takeCommand({ owner: `w${index}`, waitMs: 1_000 }))
  expect(activity().workers).toHaveLength(LISTED_WORKERS_MAX)
})

it('keeps the events of each minute for an hour', () => {
  enqueue({}, {}, { delayMs: MINUTE })
  fixture.pass(2 * MINUTE)
  const [a, b, c] = take()
  report('complete', [a!])
  report('fail', [b!])
  report('fail', [c!], { isRetryable: false })
  const busy = {
    completed: 1,
    retried: 1,
    failed: 1,
    started: 3,
    waitMsMax: 2 * MINUTE,
    waitMsSum: 5 * MINUTE,
  }
  expect(activity().minutes).toMatchObject([{ startMs: NOON, enqueued: 3 }, { enqueued: 0 }, busy])
  fixture.pass(59 * MINUTE)
  expect(activity().minutes).toMatchObject([busy, ...Array(59).fill({ enqueued: 0, started: 0 })])
})

it.each([
  ['a failover', () => fixture.restart()],
  ['a clock step forward', () => Object.assign(fixture, { wallMs: NOON + DAY })],
  ['a clock step back', () => Object.assign(fixture, { wallMs: NOON - DAY })],
])('omits the minutes before %s', (_, interrupt) => {
  enqueue({})
  fixture.pass(5 * MINUTE)
  interrupt()
  expect(activity().minutes).toMatchObject([{ startMs: fixture.wallMs, enqueued: 0 }])
})

it('counts a queue as failing for an hour after a failure, also on a new leader', () => {
  const page = { prefix: '', after: '', limit: 9 }
  const failing = () =>
    replyOf('queues', fixture.query({ kind: 'list-queues', page, only: 'failing' })).states
  const [id] = enqueue({}, {})
  report('fail', take(), { isRetryable: false })
  fixture.pass(59 * MINUTE)
  fixture.restart()
  change('delete', id)
  expect(failing()).toMatchObject([{ status: { recentlyFailedCount: 1 } }])
  fixture.pass(MINUTE)
  expect([failing(), queueState().counts.failed]).toEqual([[], 1])
  fixture.wallMs = NOON - DAY
  expect(failing()).toEqual([])
})

it('reports metrics by name', () => {
  enqueue(...many(6, { name: 'a' }))
  const jobs = take()
  fixture.pass(2_000)
  report('complete', jobs.slice(0, 1))
  report('fail', jobs.slice(1, 3), { isRetryable: false })
  report('fail', jobs.slice(3))
  for (const [metric, value] of Object.entries({ completed: 1, failed: 2, retried: 3, run_seconds: 12 }))
    expect(fixture.samples(`millrace_jobs_by_name_${metric}_total`)).toContainEqual({
      labels: { queue, name: 'a' },
      value,
    })
})

it('combines the names beyond the limits under __other', () => {
  const jobs = many(300).map((_, index) => ({ name: `task ${index}` }))
  for (const name of 'abcdef') {
    put({}, name)
    fixture.execute({ ...enqueueCommand(...jobs), queue: name })
  }
  const waiting = fixture
    .samples('millrace_jobs_by_name')
    .filter(({ labels }) => labels['state'] === 'waiting')
  expect([waiting.length, sumBy(waiting, ({ value }) => value)]).toEqual([1_006, 1_800])
  expect(waiting.at(-1)).toMatchObject({ labels: { queue: 'f', name: '__other' }, value: 300 })
})

it('searches once for all idle workers that have no handler for the waiting jobs', () => {
  startQueue()
  const wait = (name: string) => fixture.submit(takeCommand({ names: [name], waitMs: 1_000 }))
  for (let count = 0; count < 200; count++) wait('mail')
  const last = wait('report')
  const search = vi.spyOn(WorkerProcesses.prototype, 'isDraining')
  onTestFinished(() => search.mockRestore())
  enqueue({ name: 'unhandled' }, { name: 'report' })
  expect(fixture.replies[last]).toMatchObject({ jobs: [{ name: 'report' }] })
  expect(search.mock.calls.length).toBeLessThan(10)
})
