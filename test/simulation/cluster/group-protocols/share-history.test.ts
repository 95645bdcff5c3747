import { expect, it } from 'vitest'
import { type Delivery, ShareHistory } from './share-history.ts'

const ACCEPTED = { outcome: 'accept', returnedMs: 2, confirmedMs: 3 } as const
const REJECTED = { ...ACCEPTED, outcome: 'reject' } as const

/** The history of one record, with a delivery every 10 ms. */
function historyOf(...deliveries: readonly Partial<Delivery>[]): ShareHistory {
  const history = new ShareHistory('jobs', 3)
  history.written(0, 0, 'job')
  for (const [index, overrides] of deliveries.entries())
    history.delivered({
      partition: 0,
      offset: 0,
      value: 'job',
      memberId: `m${index}`,
      host: 'b1',
      count: index + 1,
      requestedMs: 10 * index,
      receivedMs: 10 * index + 1,
      lockEndMs: 100,
      ...overrides,
    })
  return history
}

it.each([
  ['held by two', [{}, {}]],
  ['held by two', [{}, { count: 1 }]],
  ['after it was accepted', [ACCEPTED, { host: 'b2' }]],
  ['after it was rejected', [REJECTED, {}]],
  ['delivery limit', [{ count: 4 }]],
  ['does not have the value', [{ value: 'other' }]],
])('reports an invalid delivery: %s', (problem, deliveries) => {
  expect(() => historyOf(...deliveries).checkDeliveries()).toThrow(problem)
})

it.each([{ returnedMs: 5 }, { lockEndMs: 5 }, { host: 'b2' }])('allows a redelivery after %o', (first) => {
  expect(() => historyOf(first, {}).checkDeliveries()).not.toThrow()
})

it('allows a higher delivery count during a lock only if a session was lost', () => {
  const history = historyOf({}, {})
  history.failures.push({ host: 'b1', atMs: 20, isSessionLost: false })
  expect(() => history.checkDeliveries()).toThrow('held by two')
  history.failures.push({ host: 'b1', atMs: 20, isSessionLost: true })
  expect(() => history.checkDeliveries()).not.toThrow()
})

it('requires exactly one ending for each record', () => {
  expect(historyOf(ACCEPTED).findUnfinished([])).toBeNull()
  expect(historyOf(REJECTED).findUnfinished(null)).toBeNull()
  expect(historyOf(REJECTED).findUnfinished(['job'])).toBeNull()
  expect(historyOf().findUnfinished(null)).toContain('offset 0')
  expect(historyOf(REJECTED).findUnfinished([])).toContain('offset 0')
  expect(() => historyOf(REJECTED).findUnfinished(['job', 'job'])).toThrow('twice')
  expect(() => historyOf(ACCEPTED).findUnfinished(['job'])).toThrow('accepted and dead-lettered')
  expect(() => historyOf(ACCEPTED).findUnfinished(['other'])).toThrow('is not in jobs')
})
