import { beforeEach, describe, expect, it, vi } from 'vitest'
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
  queueState,
  replyOf,
  report,
  scan,
  show,
  startQueue,
  take,
  takeCommand,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import { brokerTrailerOf } from '../../../model/formats/dead-letter-headers.ts'
import { JobGroups } from './limits/job-groups.ts'
import { TEXTS_MAX } from './text-table.ts'

beforeEach(() => startQueue())

describe('jobs with names', () => {
  it.each([false, true])('share a deduplication ID only with their own name (debounce: %s)', (debounces) => {
    const jobs = ['ship', 'bill', undefined].map((name) => ({ name, deduplicationId: '17', debounces }))
    const ids = enqueue(...jobs)
    expect(new Set(ids).size).toBe(3)
    fixture.restart()
    expect(enqueue(...jobs)).toEqual(ids)
    expect(scan({ deduplicationId: '17' }).jobs.map(({ job }) => job.id)).toEqual(ids.toReversed())
    expect(scan({ deduplicationId: '17', name: 'bill' }).jobs).toMatchObject([{ job: { id: ids[1] } }])
    const command = { kind: 'change-jobs', queue, ids: [], state: undefined, next: null, end: 0 } as const
    for (const name of ['ship', 'unknown'])
      fixture.execute({
        ...command,
        action: 'cancel',
        lookup: { deduplicationId: '17', name, before: 2 ** 46 },
      })
    expect(ids.map((id) => show(id).state)).toEqual(['cancelled', 'waiting', 'waiting'])
    expect(change('retry', ids[0]).kind).toBe('job-changed')
  })

  it('start by priority and age across names, and only on a worker with the handler', () => {
    const [a, b, unnamed, c, urgent] = enqueue(
      { name: 'a' },
      { name: 'b' },
      {},
      { name: 'c' },
      { name: 'c', priority: 9 },
    )
    fixture.restart()
    expect(idsOf(take({ names: ['c', 'a'] }))).toEqual([urgent, a, c])
    expect(idsOf(take({ names: [''] }))).toEqual([unnamed])
    expect(take()).toMatchObject([{ id: b, name: 'b', attempt: 1 }])
  })

  it('pass thousands of groups that have no handler', () => {
    for (let batch = 0; batch < 4; batch++)
      enqueue(...many(1_000).map((_, index) => ({ name: 'new', group: `${batch} ${index}` })))
    const ids = enqueue({ name: 'old', group: '3 999' }, { name: 'old' })
    expect(idsOf(take({ names: ['old'] }))).toEqual(ids)
  })

  it.each(['deleted', 'taken', 'replaced'])('leave no uncharged memory in their group when %s', (end) => {
    const tally = vi.spyOn(JobGroups.prototype, 'tally')
    const ids = enqueue({ name: 'kept', group: 'acme' })
    const [group] = (tally.mock.contexts[0] as JobGroups).turns()
    tally.mockRestore()
    for (let index = 0; index < 50; index++) {
      const name = `name ${index}`
      const [id] = enqueue({ name, group: 'acme', deduplicationId: 'a', debounces: true })
      if (end === 'deleted') change('delete', id)
      if (end === 'taken') report('complete', take({ names: [name] }))
    }
    expect(group!.lanes.length).toBeLessThanOrEqual(2 * counts().waiting)
    expect(idsOf(take({ names: ['kept'] }))).toEqual(ids)
  })

  it('reach a waiting worker behind many that lack the handler', () => {
    for (let index = 0; index < 50; index++) {
      fixture.context = { principal: `user ${index}` }
      fixture.submit(takeCommand({ names: [`old ${index}`], waitMs: 1_000 }))
    }
    fixture.submit(takeCommand({ names: ['new'], owner: 'upgraded', waitMs: 1_000 }))
    expect(show(enqueue({ name: 'new' })[0]).owner).toBe('upgraded')
  })

  it('are offered in several steps if each worker passes many groups', () => {
    for (let batch = 0; batch < 4; batch++)
      enqueue(...many(1_000).map((_, index) => ({ name: 'new', group: `${batch} ${index}` })))
    for (let index = 0; index < 20; index++)
      fixture.submit(takeCommand({ names: ['old'], countMax: 1, waitMs: 1_000 }))
    const decide = vi.spyOn(fixture.jobs.machine, 'decide')
    enqueue(...many(20, { name: 'old' }))
    expect(decide.mock.calls.map(([{ kind }]) => kind)).toEqual(['enqueue', 'offer'])
    expect(counts().running).toBe(20)
  })

  it('show that they lack a handler, and stall a queue whose other jobs run', () => {
    const [id] = enqueue({ name: 'new' })
    fixture.pass(MINUTE + 1_000)
    enqueue({ name: 'old' })
    take({ names: ['old'] })
    expect(show(id)).toMatchObject({ state: 'waiting', attempt: 0, waiting_reason: 'no-handler' })
    expect(queueState().status).toMatchObject({ unhandledCount: 1, isStalled: true })
    take({ names: ['new'], owner: 'upgraded' })
    expect(queueState().status).toMatchObject({ unhandledCount: 0, isStalled: false })
  })

  it('are listed and have their errors grouped by name', () => {
    const [, b] = enqueue({ name: 'a' }, { name: 'b' })
    report('fail', take(), { isRetryable: false })
    expect(scan({ name: 'b' }).jobs.map(({ job }) => job.id)).toEqual([b])
    expect(scan({ name: 'c' }).jobs).toEqual([])
    expect(fixture.query({ kind: 'list-errors', queue, name: 'b' })).toMatchObject({
      failedCount: 1,
      errors: [{ count: 1 }],
    })
  })

  it('are limited in their number of names, until the jobs of one are gone', () => {
    const [first] = enqueue(...many(TEXTS_MAX).map((_, index) => ({ name: `name ${index}` })))
    expect(fixture.execute(enqueueCommand({ name: 'more' }))).toMatchObject({ reason: 'too-many-names' })
    change('delete', first)
    enqueue({ name: 'more' })
    fixture.restart()
    expect(take({ names: ['name 0'] })).toEqual([])
    expect(take({ names: ['more'] })).toMatchObject([{ name: 'more' }])
  })
})

it("applies a job's retry policy over that of its queue", () => {
  put({ retry: { attempts: 1, delay_ms: 0 } })
  const [own] = enqueue({ retry: { attempts: 2 } }, {})
  report('fail', take())
  expect(idsOf(take())).toEqual([own])
})

describe('a debounced job', () => {
  const debounced = (payload: string, delayMs = 0) => ({
    deduplicationId: 'acme',
    debounces: true,
    payload,
    delayMs,
  })

  it('replaces the payload and restarts the delay of a job that has not started', () => {
    const [id] = enqueue(debounced('1', 1_000))
    fixture.pass(900)
    expect(enqueue(debounced('2'), debounced('3', 1_000))).toEqual([id, id])
    fixture.pass(900)
    expect(show(id)).toMatchObject({ state: 'delayed', payload: 3, deduplication_id: 'acme' })
  })

  it.each(['complete', 'fail', 'delete'] as const)(
    'runs once after a running job, which ends with %s',
    (end) => {
      const [first] = enqueue(debounced('1'))
      const running = take()
      const [second] = enqueue(debounced('2'), debounced('3'))
      fixture.restart()
      expect(enqueue(debounced('4'))).toEqual([second])
      expect([take(), show(second).waiting_reason]).toEqual([[], 'debounced'])
      if (end === 'delete') change(end, first)
      else report(end, running, { isRetryable: false })
      expect([idsOf(take()), show(second).payload]).toEqual([[second], 4])
      expect(change('retry', first).kind).toBe('job-rejected')
    },
  )

  it('stores only its last payload of a batch', () => {
    const ids = enqueue(debounced('1'), { payload: '2' }, debounced('3'), debounced('4'))
    expect(ids.map((id) => show(id).payload)).toEqual([4, 2, 4, 4])
    expect(fixture.jobs.values.texts.filter(Boolean)).toHaveLength(2)
  })

  it('is retried instead of the job before it, if both have failed', () => {
    const [first] = enqueue(debounced('1'))
    const running = take()
    const [second] = enqueue(debounced('2'))
    report('fail', running, { isRetryable: false })
    report('fail', take(), { isRetryable: false })
    expect([first, second].map((id) => change('retry', id).kind)).toEqual(['job-rejected', 'job-changed'])
  })

  it('is retried instead of the job before it, if both were cancelled', () => {
    const [first] = enqueue(debounced('1'))
    const running = take()
    const ids = [first, ...enqueue(debounced('2'))]
    for (const id of ids) change('cancel', id)
    report('fail', running)
    expect(ids.map((id) => change('retry', id).kind)).toEqual(['job-rejected', 'job-changed'])
  })

  it('prevents the retry of a job that failed before it was enqueued', () => {
    const [first] = enqueue(debounced('1'))
    report('fail', take(), { isRetryable: false })
    enqueue(debounced('2'))
    report('complete', take())
    fixture.restart()
    expect(change('retry', first)).toMatchObject({ detail: expect.stringContaining('newer payload') })
  })

  it('is not a duplicate of a finished job', () => {
    enqueue(debounced('1'))
    report('complete', take())
    enqueue(debounced('2'))
    expect(counts()).toMatchObject({ completed: 1, waiting: 1 })
  })

  it('is found and cancelled by its deduplication ID, with the running job', () => {
    const [first] = enqueue(debounced('1'))
    take()
    const [second] = enqueue(debounced('2'), {})
    expect(scan({ deduplicationId: 'acme' }).jobs.map(({ job }) => job.id)).toEqual([second, first])
    const lookup = { deduplicationId: 'acme', before: 2 ** 46 }
    const command = { queue, lookup, ids: [], state: undefined, next: null, end: 0 }
    expect(
      replyOf('jobs-changed', fixture.execute({ kind: 'change-jobs', action: 'cancel', ...command }))
        .changedCount,
    ).toBe(2)
    expect([show(first).stopping, show(second).state]).toEqual([true, 'cancelled'])
  })
})

describe('jobs that kill their worker', () => {
  it.each([
    [1, {}],
    [3, {}],
    [1, { timeout_ms: 10_000 }],
    [2, { timeout_ms: 10_000 }],
  ])('fail alone (attempts: %i, settings: %j)', (attempts, settings) => {
    put({ ...settings, retry: { attempts, delay_ms: 0 } })
    enqueue(...many(20).map((_, index) => ({ name: index % 7 === 3 ? 'fatal' : 'healthy' })))
    for (let life = 0; life < 60; life++) {
      const jobs = take({ owner: `worker ${life}`, countMax: 10 })
      if (jobs.some(({ name }) => name === 'fatal')) fixture.pass(31_000)
      else report('complete', jobs)
    }
    expect(counts()).toMatchObject({ completed: 17, failed: 3 })
  })

  it('get a worker for themselves, without stopping the queue for a long job', () => {
    const [suspect] = enqueue({}, {})
    take()
    fixture.pass(31_000)
    take()
    enqueue(...many(5))
    const busy = { owner: 'busy', countMax: 1, leaseMs: 60 * MINUTE }
    const long = take(busy)
    fixture.pass(31_000)
    expect([show(suspect).waiting_reason, take(busy)]).toEqual(['isolated', []])
    fixture.pass(31_000)
    expect(report('complete', [...long, ...take(busy)])).toHaveLength(2)
    expect([idsOf(take({ owner: 'busy' })), take(busy)]).toEqual([[suspect], []])
  })
})

describe('a process that serves two queues', () => {
  const other = { queue: 'other' }
  const pollOther = (waitMs = 0, leaseMs = 30_000) =>
    fixture.submit({ ...takeCommand({ countMax: 1, waitMs, leaseMs }), ...other })
  const jobsOf = (requestId: number) => replyOf('polled', fixture.replies[requestId]).jobs

  beforeEach(() => {
    for (const name of [queue, 'other']) put({ retry: { attempts: 1 } }, name)
    fixture.execute({ ...enqueueCommand(...many(3)), ...other })
  })

  function isolateJob(): void {
    const [, neighbour] = enqueue({}, {})
    for (let count = 0; count < 2; count++) report('abandon', take())
    change('delete', neighbour)
  }

  it('fails only the job that kills it', () => {
    enqueue({})
    for (let life = 0; life < 10; life++) {
      const healthy = jobsOf(pollOther())
      if (take().length > 0) fixture.pass(31_000)
      else report('complete', healthy, {}, 'other')
    }
    expect(fixture.query({ kind: 'show-queue', ...other })).toMatchObject({
      state: { counts: { completed: 3 } },
    })
    expect(counts().failed).toBe(1)
  })

  it('drains one for an isolated job of the other, and then resumes it', () => {
    isolateJob()
    const running = jobsOf(pollOther())
    const isolated = fixture.submit(takeCommand({ waitMs: MINUTE }))
    fixture.pass(5_000)
    report('complete', running, {}, 'other')
    const next = pollOther(MINUTE)
    fixture.pass(5_000)
    expect([report('complete', jobsOf(isolated)), fixture.replies[next]]).toEqual([['ok'], undefined])
    fixture.pass(1_000)
    expect(jobsOf(next)).toHaveLength(1)
  })

  it('lets neither wait for the other for more than 5 minutes', () => {
    isolateJob()
    pollOther(0, 60 * MINUTE)
    for (const next of [() => take({ leaseMs: 60 * MINUTE }), () => jobsOf(pollOther())]) {
      fixture.restart()
      expect(next()).toEqual([])
      fixture.pass(5 * MINUTE)
      expect(next()).toHaveLength(1)
    }
  })
})

it('writes a recognizable dead letter for a job with a name and a trace context', () => {
  put({ dead_letter: 'dead' })
  enqueue({ name: 'a', traceparent: 't' })
  report('fail', take(), { isRetryable: false })
  fixture.pass(1_000)
  const trailer = brokerTrailerOf({ headers: fixture.effects[0]!.records[0]!.headers!, isFromService: true })
  expect(trailer?.map(({ key }) => key)).toEqual(expect.arrayContaining(['job-name', 'traceparent']))
})
