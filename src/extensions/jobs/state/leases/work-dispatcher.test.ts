import { beforeEach, describe, expect, it } from 'vitest'
import {
  counts,
  enqueue,
  fixture,
  idsOf,
  many,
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
