import { expect, it } from 'vitest'
import {
  change,
  counts,
  enqueue,
  fixture,
  many,
  put,
  queue,
  report,
  show,
  startQueue,
  take,
} from '../../../../test/support/fixtures/queue-fixture.ts'

it('stores the attempt record of each job in a mixed batch of reports', () => {
  startQueue()
  put({ retry: { delay_ms: 0 } })
  const ids = enqueue(...many(8))
  report('fail', take({ countMax: 1 }))
  const jobs = [...take({ owner: 'a', countMax: 3 }), ...take({ owner: 'b' })]
  change('cancel', ids[5])
  // Adjacent records with the same action differ in only one of attempt, result, lease, outcome and error.
  const cases = [
    [{ action: 'complete' }, { attempt: 2, owner: 'a' }],
    [
      { action: 'complete', result: '1' },
      { attempt: 1, owner: 'a' },
    ],
    [
      { action: 'complete', result: '2' },
      { attempt: 1, owner: 'a' },
    ],
    [{ action: 'complete' }, { attempt: 1, owner: 'b' }],
    [{ action: 'abandon' }, { outcome: 'lease-lost' }],
    [{ action: 'abandon' }, { outcome: 'cancelled' }],
    [{ action: 'fail', error: 'x' }, { error: 'x' }],
    [{ action: 'fail', error: 'y' }, { error: 'y' }],
  ] as const
  const reports = jobs.map(({ id, token }, index) => ({ id, token, ...cases[index]![0] }))
  fixture.execute({ kind: 'poll', queue, reports })
  expect(ids.map((id) => show(id).attempts.at(-1))).toMatchObject(cases.map(([, record]) => record))
  expect([show(ids[1]).result, show(ids[2]).result]).toEqual([1, 2])
})

it('applies the retention of a busy queue in batches, which are late by a bounded count and time', () => {
  startQueue()
  put({ retention_jobs: 160 })
  enqueue(...many(200))
  report('complete', take({ countMax: 161 }))
  const { length } = fixture.jobs.events
  const retained = many(25).map(() => {
    report('complete', take({ countMax: 1 }))
    return counts().completed
  })
  expect(Math.max(...retained)).toBeLessThanOrEqual(170)
  expect(fixture.jobs.events.length - length).toBe(2 * 25 + 2)
  fixture.pass(100)
  expect(counts().completed).toBe(160)
})
