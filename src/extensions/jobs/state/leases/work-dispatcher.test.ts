import { beforeEach, describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import {
  counts,
  enqueue,
  enqueueCommand,
  fixture,
  idsOf,
  many,
  NOON,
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
import { stepsOf } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { TakeRequest } from '../job-commands.ts'

beforeEach(() => startQueue())

/** Starts a take of 0 jobs. The returned function gives its result, or undefined while it waits. */
function watch(request: Partial<TakeRequest> = {}): () => boolean | undefined {
  const requestId = fixture.submit(takeCommand({ countMax: 0, waitMs: 10_000, ...request }))
  return () => fixture.replies[requestId] && replyOf('polled', fixture.replies[requestId]).isAvailable
}

describe('a take of 0 jobs', () => {
  it('waits for a job that the worker has a handler for, and leases nothing', () => {
    const knows = watch({ names: ['a'] })
    const lacks = watch({ names: ['b'], owner: 'other' })
    expect(queueState().status).toMatchObject({ workerCount: 2 })
    const [id, unknown] = enqueue({ name: 'a' }, { name: 'c' })
    expect([knows(), lacks()]).toEqual([true, undefined])
    expect(show(id)).toMatchObject({ state: 'waiting', attempt: 0 })
    expect(show(unknown)).toMatchObject({ waiting_reason: 'no-handler' })
    fixture.pass(10_000)
    expect(lacks()).toBe(false)
  })

  it.each(['rate_limit', 'group_rate_limit'])('waits for the %s, and uses none of it', (limit) => {
    put({ [limit]: { limit: 1, window: '5s' } })
    enqueue(...many(2, { group: 'acme' }))
    expect([watch()(), watch()()]).toEqual([true, true])
    expect(take()).toHaveLength(1)
    const isAvailable = watch()
    fixture.pass(4_000)
    expect(isAvailable()).toBeUndefined()
    fixture.pass(2_000)
    expect([isAvailable(), take().length]).toEqual([true, 1])
  })

  it.each(['concurrency', 'group_concurrency'])('waits for the %s', (limit) => {
    put({ [limit]: 1 })
    enqueue(...many(2, { group: 'acme' }))
    const running = take()
    const isAvailable = watch()
    expect(isAvailable()).toBeUndefined()
    report('complete', running)
    expect(isAvailable()).toBe(true)
  })

  it('waits while the queue is paused', () => {
    enqueue({})
    fixture.execute({ kind: 'pause-queue', queue, isPaused: true })
    const isAvailable = watch()
    expect(isAvailable()).toBeUndefined()
    fixture.execute({ kind: 'pause-queue', queue, isPaused: false })
    expect(isAvailable()).toBe(true)
  })

  it('leaves each group its turn', () => {
    const [a1, a2, b1, b2] = enqueue(...many(2, { group: 'a' }), ...many(2, { group: 'b' }))
    const order = many(4).flatMap(() => (watch()() ? idsOf(take({ countMax: 1 })) : []))
    expect(order).toEqual([a1, b1, a2, b2])
  })

  it('wakes one worker for a job, and the next if that one does not take it', () => {
    const watchers = many(3).map(() => watch())
    enqueue({})
    expect(watchers.map((isAvailable) => isAvailable())).toEqual([true, undefined, undefined])
    fixture.pass(1_000)
    expect(watchers.map((isAvailable) => isAvailable())).toEqual([true, true, true])
    expect(counts().waiting).toBe(1)
  })
})

describe('a report with a take that finds no job', () => {
  function reportAndTake() {
    enqueue({})
    const reports = take().map(({ id, token }) => ({ id, token, action: 'complete' as const }))
    return { ...takeCommand(), reports }
  }

  it('gets the job of an enqueue in the same event loop iteration', () => {
    const context = fakeServiceContext(NOON)
    const reported = stepsOf(fixture.jobs.machine, reportAndTake(), context)
    expect(reported.flatMap(({ replies = [] }) => replies)).toEqual([])
    expect(reported.at(-1)!.timers).toMatchObject([{ delayMs: END_OF_ITERATION }])
    const enqueued = stepsOf(fixture.jobs.machine, enqueueCommand({}), context)
    expect(enqueued.flatMap(({ replies = [] }) => replies)).toMatchObject([
      { reply: { kind: 'enqueued' } },
      { reply: { statuses: ['ok'], jobs: [{ attempt: 1 }] } },
    ])
  })

  it('ends with that iteration', () => {
    expect(fixture.execute(reportAndTake())).toEqual({ kind: 'polled', statuses: ['ok'], jobs: [] })
    enqueue({})
    expect(counts()).toMatchObject({ waiting: 1, running: 0 })
  })
})

describe.each([
  ['large', many(2, { payload: `"${'x'.repeat(20_000)}"` })],
  ['many', many(200)],
])('a long poll that finds %s jobs', (_what, jobs) => {
  const request = { id: 'first', retryId: 'r' }
  const longPoll = () => fixture.execute(takeCommand({ ...request, waitMs: 10_000 }))

  it('gets them only from a take without a wait, and can still withdraw them', () => {
    const ids = enqueue(...jobs)
    expect([longPoll(), longPoll()]).toMatchObject(many(2).map(() => ({ jobs: [], isWithheld: true })))
    expect(idsOf(take(request))).toEqual(ids)
    fixture.execute({ kind: 'withdraw', queue, takeId: request.id })
    expect(counts()).toMatchObject({ waiting: ids.length, running: 0 })
  })

  it('gets them at once while an older broker may have sent it', () => {
    fixture.context = { featureLevel: 1 }
    const ids = enqueue(...jobs)
    expect(idsOf(replyOf('polled', longPoll()).jobs)).toEqual(ids)
  })
})
