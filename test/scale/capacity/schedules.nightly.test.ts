import { expect, it } from 'vitest'
import { chunksOf } from '../../../src/base/collections.ts'
import { CAPACITY_TIMEOUT_MS, CYCLE_COUNT, failsIn, scaled, startCapacityBroker } from './capacity-broker.ts'

const SCHEDULE_COUNT = scaled(50_000)
const ERROR = `Traceback (most recent call last):${'\n  File "reports.py", line 1, in send'.repeat(50)}`

interface Job {
  readonly id: string
  readonly token: number
  readonly payload: number
  readonly attempt: number
}

it('runs 50,000 schedules that enqueue jobs', { timeout: CAPACITY_TIMEOUT_MS }, async () => {
  const { call, scrape } = await startCapacityBroker()
  await call('PUT', '/v1/queues/reports', { retry: { attempts: 2, delay_ms: 0 } })
  // All schedules are due at the same times. A slow machine skips the runs that overlap, and so takes longer.
  const start = new Date(Date.now() + SCHEDULE_COUNT / 2).toISOString()
  const pattern = `@every ${Math.ceil(SCHEDULE_COUNT / 2_000)}s`
  for (const items of chunksOf(Array(SCHEDULE_COUNT).keys(), 200)) {
    const schedules = items.map((item) => ({
      id: `customer-report-${item}`,
      pattern,
      start,
      target: { queue: 'reports', payload: item },
    }))
    await call('POST', '/v1/schedules', { schedules })
  }

  const cycles = new Uint16Array(SCHEDULE_COUNT)
  let unfinishedCount = SCHEDULE_COUNT
  let progressMs = Date.now()
  while (unfinishedCount > 0) {
    const take = { max_jobs: 1_000, wait_ms: 1_000, lease_ms: 600_000 }
    const { jobs } = await call<{ jobs: Job[] }>('POST', '/v1/queues/reports/take', take)
    const reports = jobs.map(({ id, token, payload, attempt }) => {
      const isFailing = failsIn(cycles[payload]!, payload)
      if (cycles[payload]! < CYCLE_COUNT) progressMs = Date.now()
      if ((!isFailing || attempt === 2) && ++cycles[payload]! === CYCLE_COUNT) unfinishedCount--
      return isFailing ? { id, token, action: 'fail', error: ERROR } : { id, token, action: 'complete' }
    })
    if (reports.length > 0) await call('POST', '/v1/queues/reports/reports', { reports })
    expect(Date.now() - progressMs, `${unfinishedCount} schedules have stopped`).toBeLessThan(300_000)
  }

  await call('PUT', '/v1/schedules/one-more', { pattern: '@daily', target: { queue: 'reports' } })
  const labels = { service: 'scheduler', limit: 'service.memory.bytes' }
  expect((await scrape()).value('millrace_service_memory_rejections_total', labels)).toBe(0)
})
