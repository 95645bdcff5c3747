import { describe, expect, it } from 'vitest'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import { unlimitedMemory } from '../../../../state-machine/service/memory-budget.ts'
import { RECEIPT_RETENTION_MS, RECEIPTS_MAX, ReportReceipts } from './report-receipts.ts'

const ACTIONS = ['complete', 'fail', 'release'] as const
const retry = { delay_ms: 1, attempts: 5 }

describe.each([
  ['job', { kind: 'enqueue', queue: 'w', jobs: [{ payload: '1' }] }],
  ['schedule run', { kind: 'trigger', id: 'a' }],
] as const)('a report on a %s', (_kind, addWork) => {
  it.each([0, 10_000])(
    'gets the same status after later attempts and a failover (retention: %i)',
    (count) => {
      const fixture = new SchedulerFixture(Date.UTC(2026, 11, 24))
      fixture.execute({
        kind: 'put-queue',
        queue: 'w',
        settings: { retry, retention_jobs: count, failed_retention_jobs: count },
      })
      fixture.put('a', { pattern: '@manually', target: { queue: 'w', retry } })
      fixture.execute(addWork)
      const attempts = (['fail', 'expire', 'release', 'fail', 'complete'] as const).map((end) => {
        const lease = fixture.take('w')!
        if (end !== 'expire') expect(fixture.report('w', end, lease)).toBe('ok')
        fixture.pass(31_000)
        return { lease, end }
      })
      fixture.jobs.events.splice(0, fixture.jobs.events.length, ...fixture.jobs.machine.checkpoint())
      fixture.restart()
      const eventCount = fixture.jobs.events.length
      for (const { lease, end } of attempts)
        for (const action of ACTIONS)
          expect(fixture.report('w', action, lease)).toBe(action === end ? 'ok' : 'lease-lost')
      expect(fixture.jobs.events).toHaveLength(eventCount)
      fixture.pass(RECEIPT_RETENTION_MS)
      expect(fixture.report('w', 'fail', attempts[0]!.lease)).toBe('lease-lost')
    },
  )
})

it('keeps only the newest receipts of each user, and frees their memory', () => {
  const { responses } = unlimitedMemory()
  const receipts = new ReportReceipts(responses)
  const event = { kind: 'receipts', queue: 'w', user: 'ann' } as const
  const has = (user: string, token: number) =>
    receipts.statusOf({ queue: 'w', user }, { id: 'j', token, action: 'fail' }) === 'ok'
  receipts.apply({
    ...event,
    added: Array.from({ length: RECEIPTS_MAX + 1 }, (_, token) => `fail ${token} j`),
  })
  expect([has('ann', 0), has('ann', 1), has('bob', 1)]).toEqual([false, true, false])
  receipts.apply({ ...event, added: null })
  expect(responses.usedBytes).toBe(0)
})
