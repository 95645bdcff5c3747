import { beforeEach, describe, expect, it } from 'vitest'
import {
  expectCheckpointEquivalence,
  replayFromCheckpoint,
} from '../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import {
  awaited,
  change,
  counts,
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
  scan,
  show,
  startQueue,
  take,
  takeCommand,
  triggerRun,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import { stepsOf } from '../../../../test/support/fixtures/scheduler-fixture.ts'
import { QUEUE_HEADER } from '../../../model/formats/service-records.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
import { formatTime, leasedJobsText } from '../http/job-json.ts'
import { JobMachine } from './job-machine.ts'
import { ROW_BYTES } from './job-row.ts'
import { decodeValue } from './job-values.ts'
import type { QueueEvent } from './queue-store.ts'

beforeEach(() => startQueue())

const withdraw = (takeId: string) => fixture.execute({ kind: 'withdraw', queue, takeId })

const WORK_KINDS = [
  ['job', () => enqueue({})],
  ['schedule run', triggerRun],
] as const

describe.each(WORK_KINDS)('an attempt at a %s', (_kind, add) => {
  beforeEach(() => void add())

  it('expires unless it is renewed, and then rejects the stale worker', () => {
    const first = take()
    fixture.pass(29_000)
    expect(report('renew', first)).toEqual(['ok'])
    fixture.pass(29_999)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(take()).toMatchObject([{ attempt: 1, token: first[0]!.token + 1 }])
    for (const action of ['renew', 'complete', 'fail', 'release', 'abandon'] as const)
      expect(report(action, first)).toEqual(['lease-lost'])
  })

  it('restarts in full after a failover', () => {
    take()
    fixture.pass(29_000)
    fixture.restart()
    fixture.pass(29_999)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(take()).toHaveLength(1)
  })

  it.each([
    ['expires', () => fixture.pass(30_000)],
    ['is abandoned', report.bind(null, 'abandon')],
  ] as const)('uses an attempt only from the second time that it %s', (_how, lose) => {
    lose(take())
    fixture.restart()
    const second = take()
    lose(second)
    expect(take()).toEqual([])
    fixture.pass(10_000)
    expect([second, take()]).toMatchObject([[{ attempt: 1 }], [{ attempt: 2 }]])
  })

  it.each([
    ['a failover', () => fixture.restart()],
    ['a freeze of the broker', () => fixture.freeze(MINUTE)],
  ])('uses no attempt if it is lost in %s, however often', (_outage, interrupt) => {
    for (let round = 0; round < 6; round++) {
      const jobs = take()
      expect(jobs).toMatchObject([{ attempt: 1 }])
      interrupt()
      if (round % 2 === 0) expect(report('abandon', jobs)).toEqual(['ok'])
      else fixture.pass(30_000)
    }
  })

  it('accepts a result that waited for a frozen broker, although its timeout has passed', () => {
    put({ timeout_ms: 5_000 })
    const jobs = take()
    fixture.freeze(MINUTE)
    fixture.pass(9_999)
    expect(report('complete', jobs)).toEqual(['ok'])
  })

  it("ends after the queue's timeout, however often it is renewed", () => {
    put({ timeout_ms: 50_000 })
    const jobs = take()
    expect(jobs).toMatchObject([{ timeoutMs: 50_000 }])
    for (const ms of [25_000, 25_000, 1_999]) {
      fixture.pass(ms)
      expect(report('renew', jobs)).toEqual(['ok'])
    }
    fixture.pass(1)
    expect(report('renew', jobs)).toEqual(['lease-lost'])
    fixture.pass(10_000)
    expect(take()).toMatchObject([{ attempt: 2 }])
  })

  it('can be snoozed without using an attempt, also across a failover', () => {
    report('fail', take())
    fixture.pass(10_000)
    report('release', take(), { delayMs: 60 * MINUTE })
    fixture.restart()
    fixture.pass(60 * MINUTE - 1)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(take()).toMatchObject([{ attempt: 2 }])
  })

  it('is granted again after a backoff with jitter', () => {
    fixture.context = { random: () => 0.8 }
    report('fail', take())
    fixture.pass(5_999)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(take()).toHaveLength(1)
  })
})

describe.each(WORK_KINDS)('the lease on a %s', (_kind, add) => {
  beforeEach(() => void add())

  it.each([
    ['complete', 'fail'],
    ['fail', 'complete'],
  ] as const)('accepts a repeated %s, but not a %s after it', (action, other) => {
    const jobs = take()
    expect(report(action, [...jobs, ...jobs])).toEqual(['ok', 'ok'])
    fixture.restart()
    const { length } = fixture.jobs.events
    expect([...report(action, jobs), ...report(other, jobs)]).toEqual(['ok', 'lease-lost'])
    expect(fixture.jobs.events).toHaveLength(length)
  })

  it('is renewed and returned to a retry by the same user, also after a failover', () => {
    const jobs = take({ retryId: 'r' })
    fixture.restart()
    fixture.pass(29_000)
    expect(take({ retryId: 'r' })).toEqual(jobs)
    fixture.pass(29_000)
    expect(report('renew', jobs)).toEqual(['ok'])
    fixture.context = { principal: 'mallory' }
    expect(take({ retryId: 'r' })).toEqual([])
  })

  it('is released if its request is withdrawn, unless a retry has received it', () => {
    take({ id: 'a' })
    withdraw('a')
    const jobs = take({ id: 'b', retryId: 'r' })
    expect(jobs).toMatchObject([{ attempt: 1 }])
    take({ id: 'c', retryId: 'r' })
    for (const id of ['b', 'c']) withdraw(id)
    expect(report('complete', jobs)).toEqual(['ok'])
  })

  it('passes to a waiting worker when it is released', () => {
    const jobs = take()
    const requestIds = [1, 2].map(() => fixture.submit(takeCommand({ waitMs: 1_000, retryId: 'r' })))
    report('release', jobs)
    expect(requestIds.map((id) => fixture.replies[id])).toMatchObject([
      { jobs: [] },
      { jobs: [{ attempt: 1 }] },
    ])
  })

  it('cannot be ended through another queue', () => {
    put({}, 'other')
    expect(report('complete', take(), {}, 'other')).toEqual(['lease-lost'])
  })

  it('is the last one if the failure is not retryable', () => {
    report('fail', take(), { isRetryable: false })
    fixture.pass(MINUTE)
    expect(take()).toEqual([])
  })
})

describe('a queue', () => {
  it('leases jobs by priority and age, including those of schedules', () => {
    enqueue(...[0, 9, 0, 9].map((priority, index) => ({ priority, payload: `${index}` })))
    triggerRun()
    expect(take().map(({ payload }) => decodeValue(payload.text)[1])).toEqual(['1', '3', '0', '2', '"v"'])
  })

  it('orders the whole range of priorities across names', () => {
    const priorities = [0, -255, 16, 255, -1, 9, 10, -16]
    enqueue(
      ...priorities.map((priority, index) => ({ priority, name: `n${index % 3}`, payload: `${priority}` })),
    )
    expect(take().map(({ payload }) => Number(decodeValue(payload.text)[1]))).toEqual(
      priorities.toSorted((a, b) => b - a),
    )
  })

  it.each([-1, 10])(
    'rejects the priority %i while a broker of the previous release may have to read it',
    (priority) => {
      fixture.context = { featureLevel: 1 }
      const rejection = { detail: expect.stringContaining('from 0 to 9 until the upgrade is finalized') }
      expect(fixture.execute(enqueueCommand({ priority }))).toMatchObject(rejection)
      expect(fixture.put('a', { target: { queue: 'w', priority } })).toMatchObject(rejection)
    },
  )

  it('leases a job to an idle worker in the decision that enqueues it', () => {
    fixture.submit(takeCommand({ waitMs: 1_000 }))
    const steps = stepsOf(fixture.jobs.machine, enqueueCommand({}), fakeServiceContext(NOON))
    expect(steps.flatMap(({ replies = [] }) => replies.map(({ reply }) => reply.kind))).toEqual([
      'enqueued',
      'polled',
    ])
  })

  it('serves 10,000 waiting workers and rejects more', () => {
    for (let count = 0; count < 10_000; count++) fixture.submit(takeCommand({ waitMs: 1_000, countMax: 1 }))
    expect(fixture.execute(takeCommand({ waitMs: 1 }))).toMatchObject({ reason: 'too-many-workers' })
    enqueue(...many(1_000))
    expect(counts().running).toBe(1_000)
  })

  it('limits the payload bytes of one take', () => {
    enqueue(...many(5, { payload: '1'.repeat(256 * 1024 - 1) }))
    expect(take()).toHaveLength(4)
  })

  it('reuses no job ID after it is deleted and created again', () => {
    const ids = enqueue({})
    const jobs = take()
    fixture.execute({ kind: 'delete-queue', queue })
    fixture.restart()
    put()
    expect(enqueue({})).not.toEqual(ids)
    expect(report('complete', jobs)).toEqual(['lease-lost'])
  })

  it('lists its jobs in pages, newest first', () => {
    const ids = enqueue(...many(500)).toReversed()
    change('cancel', take({ countMax: 300 })[2]!.id)
    const list = (query: Parameters<typeof scan>[0]): string[] => {
      const { jobs, next } = scan({ limit: 70, ...query })
      return [...jobs.map(({ job }) => job.id), ...(next === null ? [] : list({ ...query, before: next }))]
    }
    expect([
      list({ state: 'running' }),
      list({ state: 'waiting' }),
      list({ state: 'failed' }),
      list({}),
    ]).toEqual([ids.slice(200), ids.slice(0, 200), [], ids])
    expect([list({ id: ids[7] }), list({ id: 'unknown' }), list({ untilMs: NOON })]).toEqual([
      [ids[7]],
      [],
      [],
    ])
  })

  it('groups its failed jobs by error type, and by message apart from numbers and IDs', () => {
    const errors = ['no user 7', 'no user c0ffee-beef', 'no user 1234', 'full', 'full', 'rare', 'late']
    enqueue(...many(errors.length + 1))
    report('fail', take({ countMax: 1 }), { errorType: 'A', isRetryable: false })
    for (const error of errors)
      report('fail', take({ countMax: 1 }), { error, errorType: 'B', isRetryable: false })
    fixture.restart()
    const groups = replyOf('errors', fixture.query({ kind: 'list-errors', queue })).errors
    expect(groups.map(({ count }) => count)).toEqual([7, 1])
    expect(groups[0]!.messages.map(({ count, last }) => [count, decodeValue(last.text)[0]])).toMatchObject([
      [3, { errorType: 'B', error: 'no user 1234' }],
      [2, { error: 'full' }],
      [1, { error: 'late' }],
      [1, { error: 'rare' }],
    ])
    expect(scan({ errorType: 'B' }).jobs).toHaveLength(7)
  })

  it('is stalled if its jobs wait without workers, or behind hung ones, unless it is paused', () => {
    const failing = () =>
      replyOf(
        'queues',
        fixture.query({ kind: 'list-queues', page: { prefix: '', after: '', limit: 9 }, only: 'failing' }),
      ).states
    enqueue({}, {})
    fixture.pass(MINUTE)
    expect(failing()).toEqual([])
    fixture.pass(1)
    expect(failing()).toMatchObject([
      { status: { isStalled: true, workerCount: 0, oldestWaitingMs: MINUTE + 1 } },
    ])
    take({ countMax: 1, leaseMs: 60 * MINUTE })
    fixture.pass(15 * MINUTE)
    expect(failing()).toEqual([])
    fixture.pass(1)
    expect(failing()).toMatchObject([{ status: { isStalled: true, workerCount: 1 } }])
    fixture.execute({ kind: 'pause-queue', queue, isPaused: true })
    expect(failing()).toEqual([])
  })

  it('handles many due, reported and expired jobs in bounded steps', () => {
    put({ retention_ms: MINUTE })
    enqueue(...many(1_000, { delayMs: MINUTE }))
    fixture.pass(MINUTE - 1)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(report('complete', take())).toEqual(Array(1_000).fill('ok'))
    fixture.pass(MINUTE)
    expect(counts().completed).toBe(0)
    const sizes = fixture.jobs.events.flatMap((event) =>
      event.kind === 'jobs' ? event.rows.length / ROW_BYTES : [],
    )
    expect(sizes.filter((size) => size > 500)).toEqual([1_000, 1_000])
  })

  it('selects no job without an error by a fingerprint', () => {
    enqueue({}, {})
    report('complete', take({ countMax: 1 }))
    expect(scan({ messageHash: 0 }).jobs).toEqual([])
  })

  it('keeps failed jobs while completed jobs exceed the retention', () => {
    put({ retention_jobs: 2 })
    const [failed, oldest, , newest] = enqueue(...many(4))
    report('fail', take({ countMax: 1 }), { isRetryable: false, error: 'no paper' })
    report('complete', take(), { result: '1.0' })
    expect([failed, oldest, newest].map(show)).toMatchObject([
      { error: 'no paper', result: null },
      { reason: 'job-not-found' },
      { error: null, result: 1 },
    ])
  })

  it.each([
    [{ retention_jobs: 0 }, { completed: 0, failed: 2, cancelled: 0 }],
    [{ retention_ms: 0 }, { completed: 0, failed: 2, cancelled: 0 }],
    [{ failed_retention_jobs: 1 }, { completed: 1, failed: 1, cancelled: 1 }],
    [{ failed_retention_ms: MINUTE }, { completed: 1, failed: 0, cancelled: 1 }],
  ])('applies %j only to the jobs that it names', (settings, expected) => {
    put(settings)
    change('cancel', enqueue(...many(4))[3])
    report('fail', take({ countMax: 2 }), { isRetryable: false })
    report('complete', take())
    fixture.pass(MINUTE)
    expect(counts()).toMatchObject(expected)
  })

  describe('that removes finished jobs at once', () => {
    beforeEach(() => void put({ retention_jobs: 0, failed_retention_jobs: 0 }))

    it('shows their outcomes for 10 seconds, but only to a client that waits for them', () => {
      const ids = enqueue({ payload: '7' }, {}, {})
      report('complete', take({ countMax: 1 }), { result: '49' })
      report('fail', take({ countMax: 1 }), { isRetryable: false, error: 'no paper' })
      change('cancel', ids[2])
      fixture.restart()
      fixture.pass(9_999)
      expect(ids.map(awaited)).toMatchObject([
        { state: 'completed', payload: 7, result: 49 },
        { state: 'failed', error: 'no paper' },
        { state: 'cancelled' },
      ])
      const gone = Array(3).fill({ reason: 'job-not-found' })
      expect(ids.map(show)).toMatchObject(gone)
      expect(ids.map((id) => change('retry', id))).toMatchObject(gone)
      expect(counts()).toMatchObject({ completed: 0, failed: 0, cancelled: 0 })
      expect(scan().jobs).toEqual([])
      fixture.pass(1)
      expect(ids.map(awaited)).toMatchObject(gone)
    })

    it('frees all their memory and disk space afterwards', () => {
      const memory = limitedMemory(10_000_000)
      startQueue(memory)
      put({ retention_jobs: 0 })
      const emptyBytes = memory.state.usedBytes
      enqueue(...many(1_000))
      report('complete', take(), { result: '1' })
      expect(memory.disk.usedBytes).toBeGreaterThan(0)
      fixture.pass(10_000)
      expect([memory.state.usedBytes, memory.disk.usedBytes]).toEqual([emptyBytes, 0])
    })

    it('never rejects a job because of them', () => {
      startQueue(limitedMemory(100_000))
      put({ retention_jobs: 0 })
      for (let round = 0; round < 100; round++) {
        expect(enqueue(...many(20))).toHaveLength(20)
        report('complete', take())
      }
    })

    it("leaves most of the free space to its owner's other queues, and keeps the newest outcomes", () => {
      startQueue(limitedMemory(100_000_000, 50, 50))
      put({ retention_jobs: 0 })
      put({}, 'other')
      const batch = many(100, { payload: '1'.repeat(4_000) })
      for (let round = 0; round < 50; round++) {
        const ids = enqueue(...batch)
        report('complete', take())
        expect(awaited(ids[0]).state).toBe('completed')
      }
      for (let round = 0; round < 50; round++)
        expect(fixture.execute({ ...enqueueCommand(...batch), queue: 'other' }).kind).toBe('enqueued')
    })

    it('keeps none for longer if the clock steps back while it is busy', () => {
      fixture.wallMs += 100 * MINUTE
      const ids = enqueue(...many(1_000))
      report('complete', take())
      enqueue({})
      const running = take()
      fixture.wallMs -= 100 * MINUTE
      report('complete', running)
      for (let round = 0; round < 5; round++) {
        enqueue({})
        report('complete', take())
        fixture.pass(5_000)
      }
      expect(ids.filter((id) => awaited(id).state === 'completed')).toEqual([])
    })

    it('rejects the retry of a job whose debounced successor has completed', () => {
      put({ retention_jobs: 0 })
      const [outdated] = enqueue({ deduplicationId: 'd', debounces: true })
      const running = take()
      enqueue({ deduplicationId: 'd', debounces: true })
      report('fail', running, { isRetryable: false })
      report('complete', take())
      expect(change('retry', outdated)).toMatchObject({ reason: 'job-state-conflict' })
    })

    it.each([
      (dependsOn: string[]) => enqueue({ deduplicationId: 'd', dependsOn }),
      (dependsOn: string[]) => enqueue({ dependsOn }, { deduplicationId: 'd', debounces: true }),
    ])('accepts a dependency whose deduplication ID passes to a job of the same batch (%#)', (add) => {
      put({ retention_jobs: 0, deduplication_window_ms: 1_000 })
      const [first] = enqueue({ deduplicationId: 'd' })
      report('complete', take())
      fixture.pass(2_000)
      expect(show(add([first!])[0]).state).toBe('waiting')
    })

    it('accepts a dependency that has just completed, and keeps its result for the dependent', () => {
      const [first] = enqueue({})
      report('complete', take(), { result: '1' })
      enqueue({ dependsOn: [first!], delayMs: MINUTE })
      fixture.pass(MINUTE)
      const dependent = take()
      expect([dependent.length, show(first).result]).toEqual([1, 1])
      report('complete', dependent)
      fixture.pass(1)
      expect(awaited(first)).toMatchObject({ reason: 'job-not-found' })
    })
  })

  it.each([
    ['memory', '1'],
    ['disk space', '1'.repeat(1_000)],
  ])('drains when its %s is used up', (_pool, payload) => {
    const memory = limitedMemory(30_000)
    startQueue(memory)
    put({ retention_jobs: 0 })
    const emptyBytes = memory.state.usedBytes
    while (fixture.execute(enqueueCommand({ payload })).kind === 'enqueued');
    expect(fixture.replies.at(-1)).toMatchObject({ reason: 'too-many-jobs' })
    expect(fixture.put('daily', {}).kind).toBe('put')
    for (let jobs = take(); jobs.length > 0; jobs = take()) {
      expect(report('complete', jobs, { result: '1'.repeat(30_000) })).toContain('result-dropped')
    }
    fixture.pass(10_000)
    expect([memory.state.usedBytes, memory.disk.usedBytes]).toEqual([emptyBytes, 0])
  })
})

it.each([
  ['state', '1'],
  ['disk', '1'.repeat(1_000)],
] as const)('keeps a user who takes over queues within its share of the %s pool', (pool, payload) => {
  const memory = limitedMemory(100_000, 50)
  startQueue(memory)
  const owner = { name: 'bob', clientHost: '' }
  const replies = ['first', 'second'].map((name) => {
    put({}, name)
    while (fixture.execute({ ...enqueueCommand({ payload }), queue: name }).kind === 'enqueued');
    return fixture.execute({ kind: 'put-queue', queue: name, settings: {}, owner })
  })
  expect(replies).toMatchObject([{ kind: 'queue' }, { reason: 'too-many-jobs' }])
  expect(memory[pool].of('bob').usedBytes).toBeLessThanOrEqual(50_000)
})

it.each([
  [{}, 'enqueued'],
  [{ retention_jobs: 10_000 }, 'job-rejected'],
])('removes old completed jobs to accept new ones only under the default retention: %j', (settings, kind) => {
  startQueue(limitedMemory(1_000_000))
  put(settings)
  const kinds = Array.from({ length: 30 }, () => {
    const reply = fixture.execute(enqueueCommand({ payload: '1'.repeat(50_000) }))
    report('complete', take())
    fixture.pass(MINUTE)
    return reply.kind
  })
  expect(new Set(kinds)).toEqual(new Set(['enqueued', kind]))
  expect(counts().completed).toBeGreaterThan(10)
})

it('runs many jobs of a backlog that is above the memory budget, but not all', () => {
  const memory = limitedMemory(20_000_000)
  startQueue(memory)
  for (let count = 0; count < 10; count++) enqueue(...many(1_000))
  memory.state.add(20_000_000)
  expect([take({ countMax: 10 }).length, take({ countMax: 10 }).length]).toEqual([10, 10])
  take()
  expect(counts().running).toBeLessThan(40)
})

it('keeps small completed jobs when waiting jobs fill the disk space', () => {
  startQueue(limitedMemory(1_000_000))
  for (let count = 0; count < 30; count++) {
    enqueue({})
    report('complete', take())
  }
  for (let count = 0; count < 16; count++) enqueue({ payload: '1'.repeat(50_000) })
  fixture.pass(MINUTE)
  expect(counts()).toMatchObject({ completed: 30, waiting: 16 })
})

it('removes large completed jobs to accept new ones, although most jobs are delayed', () => {
  startQueue(limitedMemory(1_000_000))
  for (let count = 0; count < 40; count++) enqueue({ delayMs: 1_000 * MINUTE })
  for (let count = 0; count < 30; count++) {
    expect(fixture.execute(enqueueCommand({ payload: '1'.repeat(50_000) })).kind).toBe('enqueued')
    report('complete', take())
    fixture.pass(MINUTE)
  }
})

describe('a job', () => {
  it('can be cancelled while unfinished, and retried afterwards', () => {
    const ids = enqueue({}, {}, { delayMs: MINUTE })
    const running = take({ countMax: 1 })
    expect(change('retry', ids[0])).toMatchObject({ reason: 'job-state-conflict' })
    for (const id of ids) change('cancel', id)
    expect([...report('renew', running), ...report('fail', running)]).toEqual(['stopping', 'ok'])
    expect(counts().cancelled).toBe(3)
    for (const id of ids) change('retry', id)
    const jobs = take()
    expect(jobs).toMatchObject(ids.map((id) => ({ id, attempt: 1 })))
    report('complete', jobs)
    expect(change('cancel', ids[0])).toMatchObject({ reason: 'job-state-conflict' })
  })

  it('ends with its current lease after a cancellation, although its worker keeps renewing', () => {
    const [id] = enqueue({})
    const jobs = take()
    change('cancel', id)
    fixture.pass(20_000)
    expect(report('renew', jobs)).toEqual(['stopping'])
    fixture.pass(10_000)
    expect(show(id)).toMatchObject({ state: 'cancelled', attempts: [{ outcome: 'cancelled' }] })
  })

  it("has its own timeout instead of the queue's", () => {
    put({ timeout_ms: 1_000, retry: { attempts: 1 } })
    const ids = enqueue({}, { timeoutMs: 10_000 })
    for (const owner of ['a', 'b']) take({ owner, countMax: 1 })
    fixture.pass(11_999)
    expect(ids.map(show)).toMatchObject([{ state: 'failed', error_type: 'JobTimeout' }, { state: 'running' }])
    fixture.pass(1)
    expect(counts().failed).toBe(2)
  })

  it('keeps its last 10 attempts with their errors and logs', () => {
    put({ retry: { attempts: 100, delay_ms: 0 } })
    const [id] = enqueue({})
    for (let round = 1; round <= 270; round++) {
      const jobs = take({ owner: `w${round}` })
      if (round % 2 === 0) report('renew', jobs, { progress: 50, log: `log ${round}` })
      report('fail', jobs, { error: `error ${round}`, errorType: 'T', errorCause: 'c', errorStack: 's' })
      change('retry', id)
    }
    report('renew', take(), { progress: 1 })
    fixture.restart()
    const rounds = Array.from({ length: 10 }, (_, index) => 261 + index)
    expect(show(id).attempts).toMatchObject([
      ...rounds.map((round) => ({
        owner: `w${round}`,
        error: `error ${round}`,
        error_cause: 'c',
        error_stack: 's',
        log: round % 2 === 0 ? `log ${round}` : '',
      })),
      { outcome: 'running', progress: 1, log: '', ended_at: null },
    ])
  })

  it('keeps only its last attempt while its queue is full', () => {
    const memory = limitedMemory(100_000)
    startQueue(memory)
    put({ retry: { attempts: 9, delay_ms: 0 } })
    const [id] = enqueue({})
    memory.state.add(100_000)
    for (const error of ['a', 'b', 'c\0'])
      report('fail', take(), { error, errorStack: 's'.repeat(200), log: 'line' })
    expect(show(id).attempts).toMatchObject([{ attempt: 3, error: 'c?', error_stack: null, log: '' }])
  })

  it('can be promoted while delayed, and deleted in any state', () => {
    const memory = limitedMemory(100_000)
    startQueue(memory)
    const emptyBytes = memory.state.usedBytes
    const ids = enqueue({ deduplicationId: 'd' }, { group: 'g' }, { delayMs: MINUTE })
    expect(change('promote', ids[0])).toMatchObject({ reason: 'job-state-conflict' })
    change('promote', ids[2])
    const jobs = take()
    report('fail', jobs.slice(2), { log: 'line' })
    for (const id of ids) change('delete', id)
    expect(report('complete', jobs)).toEqual(Array(3).fill('lease-lost'))
    expect([memory.state.usedBytes, memory.disk.usedBytes]).toEqual([emptyBytes, 0])
  })

  it.each(['waiting', 'running'])('frees its deduplication ID if it is cancelled while %s', (state) => {
    const ids = enqueue({ deduplicationId: 'd' })
    if (state === 'running') take()
    change('cancel', ids[0])
    const second = enqueue({ deduplicationId: 'd' })
    expect(second).not.toEqual(ids)
    expect(enqueue({ deduplicationId: 'd' })).toEqual(second)
  })

  it.each(['complete', 'fail'] as const)(
    'frees its deduplication ID after the report %s, even if the clock has stepped back',
    (action) => {
      const first = enqueue({ deduplicationId: 'd' })
      report(action, take(), { isRetryable: false })
      fixture.wallMs -= 1_000
      expect(enqueue({ deduplicationId: 'd' })).not.toEqual(first)
    },
  )

  it('reaches its worker with its attempt limit and the time of its enqueue', () => {
    put({ retry: { attempts: 5 } })
    enqueue({}, { retry: { attempts: 2 } })
    const enqueuedMs = fixture.wallMs
    fixture.pass(MINUTE)
    report('fail', take())
    put({ retry: { attempts: 1 } })
    fixture.pass(MINUTE)
    enqueue({ retry: { attempts: 4 } })
    expect(JSON.parse(leasedJobsText(take()) as string)).toMatchObject([
      { attempt: 2, max_attempts: 2, last_attempt: true, enqueued_at: formatTime(enqueuedMs) },
      { attempt: 2, max_attempts: 2, last_attempt: true, enqueued_at: formatTime(enqueuedMs) },
      { attempt: 1, max_attempts: 4, last_attempt: false, enqueued_at: formatTime(fixture.wallMs) },
    ])
  })

  it.each([0, 10])(
    'holds its deduplication ID while unfinished or in the window, if %i jobs are retained',
    (count) => {
      put({ retention_jobs: count, deduplication_window_ms: MINUTE })
      const job = { deduplicationId: 'order-1' }
      const [first, same, other] = enqueue(job, job, { deduplicationId: 'order-2' })
      expect([same === first, other === first]).toEqual([true, false])
      fixture.pass(2 * MINUTE)
      expect(enqueue(job)).toEqual([first])
      report('complete', take())
      const second = enqueue(job)
      expect(report('complete', take())).toEqual(['ok'])
      fixture.restart()
      fixture.pass(MINUTE - 1)
      expect(enqueue(job)).toEqual(second)
      fixture.pass(1)
      expect(enqueue(job)).not.toEqual(second)
    },
  )

  it.each(['the same', 'a new'])(
    'keeps its delay and backoff if the clock of %s leader is earlier',
    (leader) => {
      enqueue({}, { delayMs: MINUTE })
      report('fail', take())
      fixture.wallMs -= 180 * MINUTE
      if (leader === 'a new') fixture.restart()
      fixture.pass(MINUTE - 1)
      expect(counts().waiting).toBe(1)
      fixture.pass(10_001)
      expect(counts().waiting).toBe(2)
    },
  )

  it('starts at its absolute time, even if the clock was ahead when it was enqueued', () => {
    fixture.wallMs = NOON + 60 * MINUTE
    enqueue({ runAtMs: NOON + 90 * MINUTE })
    fixture.wallMs = NOON
    fixture.restart()
    fixture.pass(90 * MINUTE - 1)
    expect(take()).toEqual([])
    fixture.pass(1)
    expect(take()).toHaveLength(1)
  })

  it('counts as waiting from when the clock was corrected', () => {
    enqueue({})
    fixture.wallMs -= 60 * MINUTE
    fixture.restart()
    fixture.pass(2 * MINUTE)
    expect(queueState().status).toMatchObject({ oldestWaitingMs: 2 * MINUTE, isStalled: true })
  })

  it('is not removed because of an unconfirmed clock step', () => {
    put({ retention_ms: MINUTE })
    enqueue({})
    report('complete', take())
    fixture.context = { expiryMs: () => NOON }
    fixture.wallMs += 180 * MINUTE
    fixture.pass(MINUTE)
    expect(counts().completed).toBe(1)
  })

  it('is not removed because an earlier leader had a clock that was behind', () => {
    put({ retention_ms: 60 * MINUTE })
    enqueue({})
    report('complete', take())
    for (const wallMs of [NOON - 180 * MINUTE, NOON]) {
      fixture.wallMs = wallMs
      fixture.restart()
    }
    expect(counts().completed).toBe(1)
  })

  it.each([5_000, 180 * MINUTE])(
    'keeps its result if it ends after the clock stepped back by %i ms',
    (ms) => {
      put({ retention_jobs: 900 })
      const ids = enqueue(...many(901))
      report('complete', take({ countMax: 900 }))
      fixture.wallMs -= ms
      report('complete', take(), { result: '7' })
      expect(show(ids.at(-1))).toMatchObject({ result: 7 })
      fixture.pass(ms + MINUTE)
      expect(counts().completed).toBe(900)
    },
  )

  it('gets its dead letter although other jobs become due while its payload is read', () => {
    put({ dead_letter: 'dead' })
    enqueue({}, { delayMs: 5 })
    const readers: number[] = []
    fixture.context = { tryReadValues: (_keys, timerId) => void readers.push(timerId) }
    report('fail', take(), { isRetryable: false })
    fixture.pass(10)
    const loaded = {
      ...fakeServiceContext(fixture.wallMs),
      tryReadValues: () => ['\n1', ''],
    }
    expect(fixture.jobs.machine.due(readers[0]!, loaded).effects).toHaveLength(1)
  })

  it.each([
    ['the owner is denied', { denialOf: () => 'denied' }],
    ['the topic is blocked', { isBlocked: () => true }],
    ['the payload is not loaded', { tryReadValues: () => undefined }],
  ])('is kept for its dead letter while %s', (_reason, context) => {
    put({ dead_letter: 'dead', failed_retention_jobs: 0, retry: { attempts: 1 } })
    const ids = enqueue(...many(150, { payload: '"p"' }))
    fixture.context = context
    report('fail', take(), { error: 'no paper' })
    fixture.restart()
    fixture.pass(MINUTE)
    expect([counts().failed, fixture.effects]).toEqual([150, []])
    fixture.context = {}
    fixture.pass(1_000)
    const letters = fixture.effects.map(
      ({ user, records: [record] }) =>
        `${user} ${record!.key} ${record!.value} ${record!.headers![2]!.value}`,
    )
    expect([counts().failed, letters]).toEqual([0, ids.map((id) => `ann ${id} "p" no paper`)])
    fixture.hasTopic = false
    expect(fixture.bounceEffects()).toEqual(ids.map(() => 'dead'))
  })

  it.each([
    ['another queue', 'other', 1, 1],
    ['its own queue', queue, 1, 0],
    ['many other queues', 'other', 60, 0],
  ])('if large, behind stuck large dead letters of %s', (_name, name, stuckCount, writtenCount) => {
    put({ dead_letter: 'dead', retry: { attempts: 1 } })
    enqueue({ payload: `"${'x'.repeat(600_000)}"` })
    const stuck = { key: null, value: Buffer.alloc(600_000), headers: [textHeader(QUEUE_HEADER, name)] }
    fixture.context = { pendingRecords: () => Array(stuckCount).fill(stuck) }
    report('fail', take())
    fixture.pass(1_000)
    expect(fixture.effects.length).toBe(writtenCount)
  })
})

describe('after a log repair', () => {
  /** Runs `act`, and discards the first event that it logs. */
  function lose<Result>(act: () => Result): Result {
    const { length } = fixture.jobs.events
    const result = act()
    fixture.jobs.events.splice(length, 1)
    return result
  }

  it('a running job whose lease was lost runs again', () => {
    enqueue({})
    report('renew', lose(take))
    fixture.restart()
    fixture.jobs.events.push(...fixture.jobs.machine.checkpoint())
    fixture.restart()
    fixture.pass(MINUTE)
    expect(take()).toMatchObject([{ attempt: 1, payload: { text: '\n1' } }])
  })

  it.each(['complete', 'release'] as const)('a lease whose %s was lost does not return', (action) => {
    put({ retention_jobs: 0 })
    enqueue({})
    const jobs = take({ retryId: 'r' })
    lose(() => report(action, jobs))
    take()
    fixture.restart()
    expect(take({ retryId: 'r' })).toEqual([])
  })
})

describe('a checkpoint', () => {
  const create = () => new JobMachine({ add: () => {} })
  const observe = (machine: JobMachine) => {
    const context = fakeServiceContext(fixture.wallMs)
    const commands = [
      enqueueCommand({ deduplicationId: 'd' }, {}),
      takeCommand({ retryId: 'r' }),
      takeCommand({ id: 'new' }),
    ]
    return JSON.stringify([
      [...machine.checkpoint()],
      commands.map((command) => stepsOf(machine, command, context)),
    ])
  }

  it('restores the same jobs, leases and counters from any point', () => {
    const limits = { rate_limit: { limit: 8, window: '1h' }, group_rate_limit: { limit: 6, window: '1h' } }
    for (const isDeleted of [true, false]) {
      put({ retention_jobs: 1, ...limits })
      const ids = enqueue(
        { deduplicationId: 'd' },
        ...many(5, { group: 'g' }),
        { delayMs: 1_000 },
        { dependsOn: ['#0', '#6'] },
      )
      report('complete', take({ countMax: 3 }))
      report('fail', take({ countMax: 1 }), { error: 'no paper' })
      const running = take({ retryId: 'r' })
      put({ retention_jobs: 2, ...limits })
      report('renew', running, { progress: 5 })
      change('cancel', ids[4])
      fixture.pass(1_000)
      if (isDeleted) fixture.execute({ kind: 'delete-queue', queue })
      expectCheckpointEquivalence<QueueEvent, JobMachine>(create, fixture.jobs.events, observe)
    }
  })

  it('restores a queue that changes between its slices', () => {
    put({ retention_jobs: 100 })
    for (let round = 0; round < 4; round++) {
      enqueue(...many(1_000, { priority: round % 2 }))
      report('complete', take({ countMax: 300 }).slice(10))
    }
    const { original, replayed } = replayFromCheckpoint<QueueEvent, JobMachine>(
      create,
      fixture.jobs.events,
      6,
      1,
    )
    expect(observe(replayed) === observe(original)).toBe(true)
  })
})

it('completes a job whose result has no disk space, and reports the dropped result', () => {
  startQueue(limitedMemory(20_000))
  const [id] = enqueue({ priority: 3 })
  const jobs = take()
  for (let round = 0; round < 2; round++) {
    expect(report('complete', jobs, { result: '1'.repeat(20_000) })).toEqual(['result-dropped'])
    expect(show(id)).toMatchObject({
      state: 'completed',
      attempt: 1,
      priority: 3,
      error: expect.stringContaining('no disk space'),
    })
    fixture.restart()
  }
})

it.each(['renew', 'release', 'complete', 'fail'] as const)(
  'lets only the user that took a job or run %s it',
  (action) => {
    enqueue({})
    fixture.put('daily', { target: { queue } })
    fixture.execute({ kind: 'trigger', id: 'daily' })
    fixture.context = { principal: 'ann' }
    const jobs = take()
    fixture.restart()
    fixture.context = { principal: 'mallory' }
    expect(report(action, jobs)).toEqual(['lease-lost', 'lease-lost'])
    fixture.context = { principal: 'ann' }
    expect(report(action, jobs)).toEqual(['ok', 'ok'])
  },
)

it('keeps the states of the queues that have no metric series of their own', () => {
  for (let index = 0; index < 500; index++) put({}, `earlier-${index}`)
  enqueue({}, {})
  const samples = fixture.samples('millrace_jobs').filter(({ value }) => value > 0)
  expect(samples).toEqual([{ labels: { queue: '__other', state: 'waiting' }, value: 2 }])
})

it.each(['millrace_jobs', 'millrace_jobs_enqueued_total'])(
  'adds up the further queues in one sample of %s',
  (metric) => {
    for (let index = 0; index < 501; index++) put({}, `earlier-${index}`)
    for (const name of [queue, 'earlier-99']) fixture.execute({ ...enqueueCommand({}), queue: name })
    expect(fixture.samples(metric).filter(({ value }) => value > 0)).toMatchObject([
      { labels: { queue: '__other' }, value: 2 },
    ])
  },
)

it('repeats the status of a dropped result after retention has removed the job', () => {
  startQueue(limitedMemory(20_000))
  put({ retention_jobs: 0 })
  enqueue({})
  const jobs = take()
  for (let round = 0; round < 2; round++)
    expect(report('complete', jobs, { result: '1'.repeat(20_000) })).toEqual(['result-dropped'])
})

it('leaves memory for idempotency keys however many reports have receipts', () => {
  const memory = limitedMemory(50_000, 100, 80)
  startQueue(memory)
  enqueue({})
  for (let count = 0; count < 500; count++) report('release', take())
  expect(memory.responses.freeBytes).toBeGreaterThanOrEqual(10_000)
})

it('reports a debounced job as a duplicate if it replaces one, but not if it follows a running one', () => {
  const job = { deduplicationId: 'd', debounces: true }
  const [first] = enqueue(job)
  expect(fixture.execute(enqueueCommand(job))).toMatchObject({ ids: [first], duplicates: [0] })
  take()
  expect(fixture.execute(enqueueCommand(job, job))).toMatchObject({ duplicates: [1] })
})
