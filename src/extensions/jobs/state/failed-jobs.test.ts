import { beforeEach, describe, expect, it } from 'vitest'
import {
  change,
  counts,
  enqueue,
  enqueueCommand,
  fixture,
  many,
  put,
  queue,
  replyOf,
  report,
  scan,
  show,
  startQueue,
  take,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import { MemoryBudget, ONE_REPLICA } from '../../../state-machine/service/memory-budget.ts'
import type { JobReport } from './job-commands.ts'

const WEEK_MS = 7 * 86_400_000

beforeEach(() => startQueue())

function fail(count: number, fields: Partial<JobReport> = {}) {
  const ids = enqueue(...many(count))
  for (let jobs = take(); jobs.length > 0; jobs = take())
    report('fail', jobs, { isRetryable: false, error: 'ECONNREFUSED', ...fields })
  return ids
}

/** Moves the clock, and lets the queue's sweep run. */
function skip(ms: number): void {
  fixture.freeze(ms)
  fixture.pass(10_000)
}

it('keeps any number of failed jobs for any time by default', () => {
  const [first] = fail(1_000)
  for (let batch = 0; batch < 10; batch++) fail(1_000)
  enqueue({ dependsOn: [first!] })
  skip(100 * WEEK_MS)
  fixture.restart()
  fixture.pass(10_000)
  expect(counts().failed).toBe(11_001)
  expect(change('retry', first)).toMatchObject({ job: { state: 'waiting' } })
})

it.each([{}, { dead_letter: 'dead' }])(
  'expires a handled failure like a completed job with %j',
  (settings) => {
    put({ ...settings, retention_jobs: 2 })
    const [kept] = fail(1)
    const handled = fail(3, { isHandled: true })
    fixture.restart()
    fixture.pass(1_000)
    expect(handled.map((id) => show(id).state)).toEqual([undefined, 'failed', 'failed'])
    expect(replyOf('errors', fixture.query({ kind: 'list-errors', queue })).errors[0]!.count).toBe(3)
    skip(WEEK_MS)
    expect([counts().failed, show(kept).state]).toEqual([1, 'failed'])
  },
)

it("applies the queue's retention for failed jobs to a handled failure", () => {
  put({ retention_jobs: 0, failed_retention_jobs: 1 })
  fail(2, { isHandled: true })
  expect(counts().failed).toBe(1)
})

it('keeps a handled job that fails again after its retry', () => {
  const [id] = fail(1, { isHandled: true })
  change('retry', id)
  report('fail', take(), { isRetryable: false })
  skip(WEEK_MS)
  expect(counts().failed).toBe(1)
})

it('keeps a handled failure while a broker of the previous release may have to read it', () => {
  fixture.context = { featureLevel: 1 }
  fail(1, { isHandled: true })
  skip(WEEK_MS)
  expect(counts().failed).toBe(1)
})

describe.each([
  ['memory', 600_000, 2 ** 30],
  ['disk space', 2 ** 30, 1_500_000],
])('a queue whose jobs all fail after they have filled its %s', (_pool, totalBytes, storageBytes) => {
  const ERROR = { error: 'refused '.repeat(100), errorStack: 'at send '.repeat(500), progress: 5 }
  const config = {
    totalBytes: () => totalBytes,
    storageBytes: () => storageBytes,
    fraction: () => 1,
    userPercent: () => 50,
    resourcePercent: () => 80,
  }
  const add = (name: string, count: number) =>
    fixture.execute({ ...enqueueCommand(...many(count, { group: `g${count}` })), queue: name })
  const warned = () => [...fixture.jobs.machine.healthWarnings()].flatMap((each) => each?.name ?? [])

  it('is reported first, rejects only its own new jobs, and can be drained', () => {
    const memory = new MemoryBudget('jobs', ONE_REPLICA, config).open()
    startQueue(memory)
    put({ retry: { delay_ms: 0 }, retention_jobs: 0 })
    put({}, 'other')
    add('other', 100)
    expect(warned()).toEqual([])
    let count = 0
    for (; warned().length === 0; count += 10) expect(add(queue, 10).kind).toBe('enqueued')
    // A short error leaves a part of its job's reserved disk space to new jobs.
    while (counts().waiting > 0) {
      while (add(queue, 10).kind === 'enqueued') count += 10
      for (let jobs = take(); jobs.length > 0; jobs = take()) report('fail', jobs, ERROR)
      if (add(queue, 10).kind === 'enqueued') count += 10
    }
    fixture.pass(10_000)

    expect(counts().failed).toBe(count)
    expect(add(queue, 10)).toMatchObject({
      reason: 'too-many-jobs',
      detail: expect.stringContaining(`retry or delete its failed jobs (${count})`),
    })
    expect(warned()).toEqual([queue])
    expect(fixture.samples('millrace_jobs_queue_almost_full').map(({ value }) => value)).toEqual([1, 0])
    expect(add('other', 50).kind).toBe('enqueued')
    expect(memory.disk.usedBytes).toBeLessThan(storageBytes / 2)

    for (let jobs = scan({ state: 'failed' }).jobs; jobs.length > 0; jobs = scan({ state: 'failed' }).jobs)
      for (const { job } of jobs) expect(change('retry', job.id).kind).toBe('job-changed')
    for (let jobs = take(); jobs.length > 0; jobs = take()) report('complete', jobs)
    fixture.pass(20_000)
    expect([warned(), add(queue, 10).kind]).toEqual([[], 'enqueued'])
    for (const name of [queue, 'other']) fixture.execute({ kind: 'delete-queue', queue: name })
    const { reservedBytes } = fixture.jobs.machine.values
    expect([memory.state.usedBytes, memory.disk.usedBytes, reservedBytes]).toEqual([0, 0, 0])
  })
})

it('warns when a queue has 80% of the job names that it can have', () => {
  const warned = () =>
    [...fixture.jobs.machine.healthWarnings()].flatMap((each) => each?.condition.kind ?? [])
  enqueue(...many(790).map((_, index) => ({ name: `task ${index}` })))
  expect(warned()).toEqual([])
  enqueue(...many(10).map((_, index) => ({ name: `other ${index}` })))
  expect(warned()).toEqual(['queue-near-count-limit'])
})
