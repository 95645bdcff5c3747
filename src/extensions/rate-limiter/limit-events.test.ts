import { expect, it } from 'vitest'
import { systemNow } from '../../../test/support/system-now.ts'
import type { Owner } from '../../base/owner.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import { LimitEvents } from './limit-events.ts'

const target = { topicId: ZERO_UUID, partition: 0 }
const now = systemNow(0, target)

function eventsOf(...keys: readonly string[]): LimitEvents {
  const events = new LimitEvents()
  for (const key of keys) events.add({ topic: 'seen', domain: 'default', limit: 'login', key }, 'rejected')
  return events
}

it('a second has one record for each key, and the next begins anew', () => {
  const events = eventsOf('ann', 'bob', 'ann')
  const records = events.take(now).flatMap((effect) => effect.records)
  expect(records.map(({ key, value }) => [String(key), JSON.parse(String(value))])).toMatchObject([
    ['ann', { domain: 'default', limit: 'login', key: 'ann', near: 0, rejected: 2, shadow: 0 }],
    ['bob', { rejected: 1 }],
  ])
  expect(events.isEmpty).toBe(true)
  expect(events.take(now)).toEqual([])
})

it('many keys and long ones are told in part', () => {
  const many = Array.from({ length: 1_100 }, (_, index) => `${index}`)
  expect(eventsOf(...many).take(now)).toHaveLength(1_000)
  const long = many.map((key) => key.padEnd(4_000, '\u0000'))
  expect(eventsOf(...long).take(now).length).toBeLessThan(50)
})

it("a flood of events does not displace another owner's", () => {
  const events = eventsOf(...Array.from({ length: 1_100 }, (_, index) => `${index}`.padEnd(1_000)))
  events.add(
    { topic: 'seen', owner: { name: 'ann' } as Owner, domain: 'ann', limit: 'login', key: 'k' },
    'near',
  )
  expect(events.take(now).map(({ records }) => String(records[0]!.key))).toContain('k')
})

it('nothing is told where there is no topic, or it has not taken what it was told', () => {
  expect(eventsOf('ann').take(systemNow())).toEqual([])
  expect(eventsOf('ann').take({ ...now, isBlocked: () => true })).toEqual([])
})
