import { expect, it } from 'vitest'
import { decodeJob, encodeJobs, type Job, jobIdOf, ROW_BYTES, STAGES, TAG_COUNT } from './job-row.ts'
import { rowsOf } from './row-fields.ts'

const JOB: Job = {
  number: 2 ** 48 - 1,
  tag: TAG_COUNT - 1,
  stage: 'waiting',
  priority: 9,
  nameId: 1_000,
  retryId: 999,
  isScheduled: true,
  isIsolated: true,
  isSuperseded: true,
  isAtMostOnce: true,
  isReceived: true,
  isReleased: true,
  isResultDropped: true,
  attempt: 255,
  enqueuedMs: 2 ** 48 - 2,
  atMs: 2 ** 48 - 3,
  payloadOffset: 2 ** 48 - 4,
  payloadBytes: 2 ** 26 + 256,
  group: 2 ** 40 - 1,
  timeoutMs: 2 ** 32 - 1,
  delayMs: 2 ** 40 - 2,
  stallCount: 126,
  sequence: 253,
  reportedToken: Number.MAX_SAFE_INTEGER,
  hash: [-1, 2 ** 31 - 1, -(2 ** 31)],
}

it('decodes jobs of every stage with fields near their maximum', () => {
  const jobs = STAGES.map((stage) => ({ ...JOB, stage }))
  const rows = rowsOf(encodeJobs(jobs))
  expect(jobs.map((_, index) => decodeJob(rows, index * ROW_BYTES))).toEqual(jobs)
})

it('decodes every priority, with the name that shares its bytes', () => {
  const jobs = Array.from({ length: 511 }, (_, index) => ({ ...JOB, priority: index - 255 }))
  const rows = rowsOf(encodeJobs(jobs))
  expect(jobs.map((_, index) => decodeJob(rows, index * ROW_BYTES))).toEqual(jobs)
})

it.each([
  [0, '65536-0'],
  [36 ** 4 - 1, '65536-zzzz'],
  [36 ** 4, '65536-10000'],
  [TAG_COUNT - 1, '65536-9zldr'],
])('formats the tag %i in the job ID %s', (tag, id) => {
  expect(jobIdOf({ ...JOB, number: 65_536, tag })).toBe(id)
})
