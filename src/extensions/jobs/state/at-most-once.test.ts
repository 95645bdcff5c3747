import { beforeEach, describe, expect, it } from 'vitest'
import {
  change,
  enqueue,
  fixture,
  idsOf,
  MINUTE,
  put,
  queue,
  replyOf,
  report,
  show,
  startQueue,
  take,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import type { LeasedJob } from './job-commands.ts'

const ONCE = { attempts: 1, stalls: 0 }

beforeEach(() => startQueue())

/** The ways to get a running job that is at-most-once. Its neighbour makes the cause of a crash uncertain. */
const STARTS: Record<string, () => readonly LeasedJob[]> = {
  'its own policy': () => {
    enqueue({ retry: ONCE }, { retry: ONCE })
    return take()
  },
  'a policy that its queue had at the start': () => {
    put({ retry: ONCE })
    enqueue({}, {})
    const jobs = take()
    put({ retry: { attempts: 5, stalls: 5 } })
    return jobs
  },
  'a renewal': () => {
    enqueue({ retry: { stalls: 100 } }, { retry: { stalls: 100 } })
    const jobs = take()
    expect(report('renew', jobs, { isAtMostOnce: true })).toEqual(['ok', 'ok'])
    report('renew', jobs)
    return jobs
  },
}

describe.each(Object.entries(STARTS))('a job that is at-most-once by %s', (_cause, start) => {
  it.each<[string, string, (jobs: readonly LeasedJob[]) => unknown]>([
    ['a crash', 'LeaseExpired', () => {}],
    ['a failover', 'LeaseExpired', () => fixture.restart()],
    ['a freeze of the leader', 'LeaseExpired', () => fixture.freeze(MINUTE)],
    ['an abandoned lease', 'LeaseExpired', (jobs) => report('abandon', jobs)],
    ['a shutdown', 'WorkerStopped', (jobs) => report('release', jobs)],
    ['a release with a delay', 'WorkerStopped', (jobs) => report('release', jobs, { delayMs: 5 })],
  ])('fails after %s', (_event, errorType, interrupt) => {
    const jobs = start()
    interrupt(jobs)
    fixture.pass(MINUTE)
    expect(take()).toEqual([])
    expect(show(jobs[0]!.id)).toMatchObject({
      state: 'failed',
      error_type: errorType,
      error: expect.stringContaining('at-most-once'),
    })
  })

  it('is not retried if its handler fails', () => {
    const jobs = start()
    report('fail', jobs)
    expect(show(jobs[0]!.id).state).toBe('failed')
  })

  it('starts again if its worker or an operator asks for that', () => {
    const [first, second] = start()
    report('release', [first!], { isSafeToRepeat: true })
    report('release', [second!])
    change('retry', second!.id)
    expect(take()).toMatchObject([
      { id: first!.id, attempt: 1 },
      { id: second!.id, attempt: 1 },
    ])
  })
})

describe('an at-most-once job', () => {
  beforeEach(() => void put({ retry: ONCE }))

  it('fails after a timeout that its worker does not report', () => {
    const [id] = enqueue({ timeoutMs: 1_000 }, {})
    take()
    fixture.pass(3_000)
    expect(show(id)).toMatchObject({ state: 'failed', error_type: 'JobTimeout' })
  })

  it('is returned by a repeated take only until its worker has renewed it', () => {
    const ids = enqueue({}, { retry: { attempts: 2 } })
    take({ retryId: 'a' })
    expect(take({ retryId: 'a', owner: 'another worker' })).toEqual([])
    take({ retryId: 'a' })
    const jobs = take({ retryId: 'a' })
    expect(jobs.map(({ isAtMostOnce }) => isAtMostOnce)).toEqual([true, false])
    report('renew', jobs)
    fixture.restart()
    expect(idsOf(take({ retryId: 'a' }))).toEqual([ids[1]])
  })

  it('returns to its queue if its take is withdrawn', () => {
    const ids = enqueue({})
    take({ id: 'lost' })
    fixture.execute({ kind: 'withdraw', queue, takeId: 'lost' })
    expect(idsOf(take())).toEqual(ids)
  })
})

it('marks the last attempt without stalls, so that a worker logs its interruption as a final failure', () => {
  const [id] = enqueue({ retry: { attempts: 2, stalls: 0, delay_ms: 0 } })
  for (const isAtMostOnce of [false, true]) {
    const jobs = take()
    expect(jobs).toMatchObject([{ isAtMostOnce }])
    report('release', jobs)
  }
  expect(show(id)).toMatchObject({ state: 'failed', error: expect.not.stringContaining('at-most-once') })
})

it('confirms a repeated batch that makes a job at-most-once and completes it', () => {
  enqueue({})
  const { id, token } = take()[0]!
  const reports = [
    { id, token, action: 'renew', isAtMostOnce: true },
    { id, token, action: 'complete' },
  ] as const
  for (const _ of [1, 2])
    expect(replyOf('polled', fixture.execute({ kind: 'poll', queue, reports })).statuses).toEqual([
      'ok',
      'ok',
    ])
})

it('uses an attempt for each start if there are no stalls, and marks the last', () => {
  const [id] = enqueue({ retry: { attempts: 2, stalls: 0, delay_ms: 0 } })
  const first = take()
  report('release', first)
  expect([...first, ...take()]).toMatchObject([
    { attempt: 1, attemptsMax: 2, isAtMostOnce: false },
    { attempt: 2, attemptsMax: 2, isAtMostOnce: true },
  ])
  fixture.restart()
  fixture.pass(MINUTE)
  expect(show(id).state).toBe('failed')
})

it.each([
  ['that was sent during the outage', 1, 'waiting'],
  ['after the worker has recovered', 3, 'failed'],
])('classifies a loss that follows a renewal %s', (_when, renewalCount, state) => {
  const [id] = enqueue({ retry: { attempts: 1 } })
  take()
  fixture.pass(30_000)
  const jobs = take()
  fixture.restart()
  for (let count = 0; count < renewalCount; count++) {
    fixture.pass(5_000)
    report('renew', jobs)
  }
  fixture.pass(30_000)
  expect(show(id).state).toBe(state)
})

it.each(['release', 'abandon'] as const)(
  'marks a job as redelivered after `%s`, which uses no attempt',
  (action) => {
    enqueue({})
    const jobs = take()
    report(action, jobs)
    fixture.restart()
    expect([...jobs, ...take()]).toMatchObject([
      { isRedelivered: false },
      { isRedelivered: true, attempt: 1 },
    ])
  },
)
