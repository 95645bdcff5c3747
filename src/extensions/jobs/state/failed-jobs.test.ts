import { beforeEach, expect, it } from 'vitest'
import {
  change,
  counts,
  enqueue,
  fixture,
  many,
  put,
  queue,
  replyOf,
  report,
  show,
  startQueue,
  take,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import type { JobReport } from './job-commands.ts'
import { HANDLED_STAGE_LEVEL } from './job-row.ts'

const WEEK_MS = 7 * 86_400_000

beforeEach(() => {
  startQueue()
  fixture.context = { featureLevel: HANDLED_STAGE_LEVEL }
})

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
