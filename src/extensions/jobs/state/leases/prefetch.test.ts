import { beforeEach, describe, expect, it } from 'vitest'
import {
  enqueue,
  fixture,
  MINUTE,
  put,
  report,
  show,
  startQueue,
  take,
} from '../../../../../test/support/fixtures/queue-fixture.ts'

const TIMED_OUT = { error_type: 'JobTimeout' }
const RUNNING = { state: 'running', attempts: [expect.anything()] }

beforeEach(() => {
  startQueue()
  put({ timeout_ms: MINUTE, retry: { attempts: 1 } })
  enqueue({}, {})
})

describe('a prefetched job', () => {
  const prefetch = () => take({ isPrefetch: true, leaseMs: 60 * MINUTE })

  it('times out only after its own start, which a repeated report does not move', () => {
    const [first, second] = prefetch()
    fixture.pass(5 * MINUTE)
    expect(report('renew', [first!], { isStart: true })).toEqual(['ok'])
    fixture.pass(MINUTE)
    expect(report('renew', [first!, second!], { isStart: true })).toEqual(['ok', 'ok'])
    fixture.pass(MINUTE / 2)
    expect([show(first!.id), show(second!.id)]).toMatchObject([TIMED_OUT, RUNNING])
  })

  it('is shown and counted as prefetched until it starts', () => {
    const [first, second] = prefetch()
    report('renew', [first!], { isStart: true })
    expect(show(first!.id)).not.toHaveProperty('prefetched')
    expect(show(second!.id)).toMatchObject({ state: 'running', prefetched: true })
    expect(fixture.samples('millrace_jobs_prefetched')).toMatchObject([{ value: 1 }])
  })

  it('is still waiting or started after a failover', () => {
    const [first, second] = prefetch()
    report('renew', [first!], { isStart: true })
    fixture.restart()
    fixture.pass(5 * MINUTE)
    expect([show(first!.id), show(second!.id)]).toMatchObject([TIMED_OUT, RUNNING])
  })

  it('does not start with a stale token', () => {
    const [job] = prefetch()
    expect(report('renew', [{ ...job!, token: job!.token + 1 }], { isStart: true })).toEqual(['lease-lost'])
    fixture.pass(5 * MINUTE)
    expect(show(job!.id).state).toBe('running')
  })
})
