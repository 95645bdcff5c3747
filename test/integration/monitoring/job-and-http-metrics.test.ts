import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { LeasedJobs } from '../../../sdk/javascript/src/generated/paths.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'

let broker: MemoryBroker
beforeEach(async () => {
  broker = await MemoryBroker.withServices(jobService.clone())
})
afterEach(() => broker.stop())

async function call(request: string, body?: object, signal: AbortSignal | null = null): Promise<unknown> {
  const [method, path] = request.split(' ') as [string, string]
  const sent = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return (await fetch(`${broker.httpUrl}/v1/${path}`, { method, signal, ...sent })).json()
}

async function scrapeUntil(condition: (scrape: Scrape) => unknown): Promise<Scrape> {
  for (;;) {
    const scrape = await Scrape.of(broker.httpUrl)
    if (condition(scrape)) return scrape
  }
}

describe('job metrics', () => {
  it('report the depth, outcomes, workers and times of each queue', async () => {
    await call('PUT queues/mail', { retry: { attempts: 1 } })
    await call('PUT queues/idle', {})
    await call('POST queues/mail/job-batches', { jobs: [1, 2, 3, 4].map((payload) => ({ payload })) })
    const take = { max_jobs: 3, lease_ms: 3_600_000 }
    const { jobs } = (await call('POST queues/mail/take', take)) as LeasedJobs
    const reports = ['complete', 'fail'].map((action, at) => ({
      id: jobs[at]!.id,
      token: jobs[at]!.token,
      action,
    }))
    await call('POST queues/mail/reports', { reports })
    await call('POST queues/mail/pause')
    const queue = 'mail'
    const scrape = await scrapeUntil((each) => each.value('millrace_jobs_oldest_waiting_seconds', { queue }))
    for (const state of ['waiting', 'running', 'completed', 'failed'])
      expect(scrape.value('millrace_jobs', { queue, state }), state).toBe(1)
    const expected = {
      enqueued_total: 4,
      completed_total: 1,
      failed_total: 1,
      retried_total: 0,
      workers: 1,
      queue_paused: 1,
      queue_stalled: 0,
      wait_seconds_count: 3,
      run_seconds_count: 2,
    }
    for (const [name, value] of Object.entries(expected)) {
      expect(scrape.value(`millrace_jobs_${name}`, { queue }), name).toBe(value)
      // An alert can detect the first increase only if the series existed before it.
      expect(scrape.value(`millrace_jobs_${name}`, { queue: 'idle' }), name).toBe(0)
    }
    expect(scrape.types.get('millrace_jobs_run_seconds')).toBe('histogram')
    for (const le of ['3600', '+Inf'])
      expect(scrape.value('millrace_jobs_run_seconds_bucket', { queue, le })).toBe(2)
  })

  it('combine the queues beyond the limits under __other', async () => {
    const names = Array.from({ length: 502 }, (_, index) => `q${1_000 + index}`)
    for (let from = 0; from < names.length; from += 50)
      await Promise.all(names.slice(from, from + 50).map((name) => call(`PUT queues/${name}`, {})))
    for (const name of ['q1100', 'q1500', 'q1501']) {
      await call(`POST queues/${name}/job-batches`, { jobs: [{ payload: 1 }, { payload: 2 }] })
      await call(`POST queues/${name}/take`, { lease_ms: 3_600_000 })
    }
    const queue = '__other'
    const scrape = await scrapeUntil((each) => each.value('millrace_jobs_oldest_waiting_seconds', { queue }))
    expect(scrape.value('millrace_jobs', { queue, state: 'waiting' })).toBe(2)
    expect(
      ['q1100', 'q1499', 'q1500', queue].map((queue) =>
        scrape.value('millrace_jobs_enqueued_total', { queue }),
      ),
    ).toEqual([2, 0, undefined, 4])
    expect(
      ['q1099', 'q1100', queue].map((queue) => scrape.value('millrace_jobs_wait_seconds_count', { queue })),
    ).toEqual([0, undefined, 3])
  })
})

describe('HTTP metrics', () => {
  const REQUESTS = 'millrace_http_requests_total'
  const TIMED = 'millrace_http_request_duration_seconds_count'

  it('count requests by route template and status, and unknown paths together', async () => {
    for (const name of ['a', 'b']) await call(`PUT queues/${name}`, {})
    await call('PUT queues/c', { concurrency: 'invalid' })
    for (const request of ['GET nothing', 'POST nowhere', 'POST queues/a']) await call(request)
    const scrape = await scrapeUntil((each) => each.value(TIMED, { method: 'GET', route: '/metrics' }))
    const put = { method: 'PUT', route: '/v1/queues/:queue' }
    const other = { method: '__other', route: '__other' }
    expect(['201', '400'].map((status) => scrape.value(REQUESTS, { ...put, status }))).toEqual([2, 1])
    expect(['404', '405'].map((status) => scrape.value(REQUESTS, { ...other, status }))).toEqual([2, 1])
    expect(scrape.value(TIMED, put)).toBe(3)
  })

  it('count long polls and abandoned requests, but do not time long polls', async () => {
    await call('PUT queues/a', {})
    for (const waitMs of [0, 1]) await call('POST queues/a/take', { wait_ms: waitMs })
    const take = { method: 'POST', route: '/v1/queues/:queue/take' }
    let scrape = await Scrape.of(broker.httpUrl)
    expect([scrape.value(REQUESTS, { ...take, status: '200' }), scrape.value(TIMED, take)]).toEqual([2, 1])
    // A poll can end before it is abandoned, so try again in that case.
    while (!scrape.value(REQUESTS, { ...take, status: '499' })) {
      const abandoned = new AbortController()
      const poll = call('POST queues/a/take', { wait_ms: 10_000 }, abandoned.signal).catch(() => {})
      await call('GET queues/a')
      abandoned.abort()
      await poll
      scrape = await Scrape.of(broker.httpUrl)
    }
  })
})
