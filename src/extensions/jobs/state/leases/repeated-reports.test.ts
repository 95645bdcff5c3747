import { describe, expect, it } from 'vitest'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import type { SessionEvent } from '../../../../state-machine/service/requests/session.ts'
import { ITEM_RETENTION_MS } from '../../../../state-machine/service/requests/session-table.ts'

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
      fixture.jobs.sessionEvents = [...fixture.jobs.sessions.checkpoint()] as SessionEvent[]
      fixture.restart()
      const countEvents = () => fixture.jobs.events.length + fixture.jobs.sessionEvents.length
      const eventCount = countEvents()
      for (const { lease, end } of attempts)
        for (const action of ACTIONS)
          expect(fixture.report('w', action, lease)).toBe(action === end ? 'ok' : 'lease-lost')
      expect(countEvents()).toBe(eventCount)
      fixture.pass(ITEM_RETENTION_MS)
      expect(fixture.report('w', 'fail', attempts[0]!.lease)).toBe('lease-lost')
    },
  )
})
