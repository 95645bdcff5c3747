import { beforeEach, describe, expect, it } from 'vitest'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import {
  change,
  counts,
  enqueue,
  enqueueCommand,
  fixture,
  idsOf,
  MINUTE,
  many,
  put,
  queue,
  report,
  startQueue,
  take,
  takeCommand,
  triggerRun,
} from '../../../../../test/support/fixtures/queue-fixture.ts'
import type { LeasedJob } from '../job-commands.ts'
import { decodeValue, type JobHeader } from '../job-values.ts'

beforeEach(() => startQueue())

const groupsOf = (jobs: readonly LeasedJob[]) =>
  jobs.map(({ payload }) => decodeValue<JobHeader>(payload.text)[0].group ?? '-').join('')
const pause = (isPaused: boolean) => fixture.execute({ kind: 'pause-queue', queue, isPaused })

/** Starts a long poll, and returns a function that reads its reply. */
function wait() {
  const requestId = fixture.submit(takeCommand({ waitMs: 10_000 }))
  return () => fixture.replies[requestId]
}

describe.each([
  ['jobs', () => enqueue(...many(5))],
  ['schedule runs', () => many(5).forEach(triggerRun)],
])('%s', (_kind, add) => {
  beforeEach(() => void add())

  it('do not start while their queue is paused, even if it is saved again', () => {
    pause(true)
    put({ retention_jobs: 5 })
    fixture.restart()
    const reply = wait()
    expect(reply()).toBeUndefined()
    pause(false)
    expect(reply()).toMatchObject({ jobs: { length: 5 } })
  })

  it("stay within their queue's concurrency, also after a failover", () => {
    put({ concurrency: 2 })
    const jobs = take()
    fixture.restart()
    const reply = wait()
    expect([jobs.length, reply()]).toEqual([2, undefined])
    report('complete', jobs.slice(1))
    expect(reply()).toMatchObject({ jobs: [{ attempt: 1 }] })
  })

  it.each(['sliding_window', 'fixed_window', 'token_bucket'] as const)(
    'wait for a %s rate limit, whose usage survives a failover and a save',
    (algorithm) => {
      const rate = { limit: 1, window: '5s', algorithm }
      put({ rate_limit: rate })
      expect(report('complete', take())).toHaveLength(1)
      put({ retention_jobs: 5, rate_limit: rate })
      fixture.restart()
      const reply = wait()
      fixture.pass(4_999)
      expect(reply()).toBeUndefined()
      fixture.pass(1)
      expect(reply()).toMatchObject({ jobs: [{ attempt: 1 }] })
    },
  )
})

it('counts jobs and schedule runs towards one concurrency limit', () => {
  put({ concurrency: 2 })
  enqueue({}, {})
  triggerRun()
  expect([take().length, take().length]).toEqual([2, 0])
})

describe('groups', () => {
  it('take turns, with priorities within each group', () => {
    const ids = enqueue(
      ...many(3, { group: 'a' }),
      { group: 'a', priority: 9 },
      {},
      ...many(2, { group: 'b' }),
    )
    const jobs = ids.flatMap(() => take({ countMax: 1 }))
    expect([groupsOf(jobs), jobs[0]!.id]).toEqual(['a-babaa', ids[3]])
  })

  it('get another turn while new groups keep arriving', () => {
    enqueue(...many(9, { group: 'a' }))
    const jobs = [...'bcdefg'].flatMap((group) => {
      enqueue({ group })
      return take({ countMax: 1 })
    })
    expect(groupsOf(jobs)).toBe('abacda')
  })

  it("keep their turn if another group's payloads have filled a take", () => {
    const payload = '1'.repeat(250_000)
    enqueue(...many(8, { group: 'a', payload }), ...many(8, { group: 'b', payload }))
    expect([take({ countMax: 8 }), take({ countMax: 8 })].map(groupsOf)).toEqual(['aaaa', 'bbbb'])
  })

  it('have their own concurrency, which does not apply to jobs without a group', () => {
    put({ group_concurrency: 2 })
    enqueue(...many(5, { group: 'a' }), ...many(3), ...many(5, { group: 'b' }))
    const jobs = take()
    expect([...groupsOf(jobs)].sort().join('')).toBe('---aabb')
    fixture.restart()
    const reply = wait()
    expect(reply()).toBeUndefined()
    report('fail', jobs.slice(0, 1))
    expect(reply()).toMatchObject({ jobs: { length: 1 } })
    put({ group_concurrency: 3 })
    expect([...groupsOf(take())].sort().join('')).toBe('ab')
  })

  it('have their own rate, even if they have no jobs in between', () => {
    const memory = limitedMemory(1_000_000)
    startQueue(memory)
    put({ group_rate_limit: { limit: 1, window: '5s' }, retention_jobs: 0 })
    const emptyBytes = memory.state.usedBytes
    enqueue({ group: 'a' })
    report('complete', take())
    fixture.pass(1_000)
    enqueue({ group: 'a' }, { group: 'b' })
    const jobs = take()
    report('complete', jobs)
    const reply = wait()
    fixture.pass(3_999)
    expect([groupsOf(jobs), reply()]).toEqual(['b', undefined])
    fixture.pass(1)
    expect(reply()).toMatchObject({ jobs: { length: 1 } })
    change('delete', idsOf((reply() as { jobs: readonly LeasedJob[] }).jobs)[0])
    fixture.pass(MINUTE)
    expect(memory.state.usedBytes).toBe(emptyBytes)
  })

  it('reach a waiting worker although thousands of other groups are at their limit', () => {
    put({ group_concurrency: 1 })
    const groups = Array.from({ length: 7_000 }, (_, index) => ({ group: `${index}` }))
    enqueue(...groups, ...groups)
    while (counts().running < groups.length) take()
    const ids = enqueue({ group: 'last' })
    fixture.restart()
    expect(wait()()).toMatchObject({ jobs: [{ id: ids[0] }] })
  })

  it('are not added by a retry while their queue is full', () => {
    const memory = limitedMemory(24_500)
    startQueue(memory)
    const ids = Array.from({ length: 60 }, (_, index) => {
      const [id] = enqueue({ group: `${index}` })
      change('cancel', id)
      return id
    })
    const replies = ids.map((id) => change('retry', id))
    expect(memory.state.usedBytes).toBeLessThan(25_000)
    expect(replies.at(-1)).toMatchObject({ reason: 'job-state-conflict' })
  })

  it('are limited to 100,000 per queue', () => {
    for (let batch = 0; batch < 10; batch++)
      enqueue(...Array.from({ length: 10_000 }, (_, index) => ({ group: `${batch} ${index}` })))
    expect(fixture.execute(enqueueCommand({ group: 'new' }))).toMatchObject({ reason: 'too-many-groups' })
    expect(enqueue({ group: '0 0' }, {})).toHaveLength(2)
  })
})
