import { expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { LimitEventBuffer } from './limit-event-buffer.ts'

const target = { topicId: ZERO_UUID, partition: 0 }
const context = fakeServiceContext(0, target)

function eventsOf(...keys: readonly string[]): LimitEventBuffer {
  const events = new LimitEventBuffer()
  for (const key of keys) events.add({ topic: 'seen', domain: 'default', limit: 'login', key }, 'rejected')
  return events
}

it('emits one record per key and resets after each flush', () => {
  const events = eventsOf('ann', 'bob', 'ann')
  const records = events.drain(context).flatMap((effect) => effect.records)
  expect(records.map(({ key, value }) => [String(key), JSON.parse(String(value))])).toMatchObject([
    ['ann', { domain: 'default', limit: 'login', key: 'ann', near: 0, rejected: 2, shadow: 0 }],
    ['bob', { rejected: 1 }],
  ])
  expect(events.isEmpty).toBe(true)
  expect(events.drain(context)).toEqual([])
})

it('caps the number and total size of events', () => {
  const many = Array.from({ length: 1_100 }, (_, index) => `${index}`)
  expect(eventsOf(...many).drain(context)).toHaveLength(1_000)
  const long = many.map((key) => key.padEnd(4_000, '\u0000'))
  expect(eventsOf(...long).drain(context).length).toBeLessThan(50)
})

it("one owner's flood of events does not displace another owner's events", () => {
  const events = eventsOf(...Array.from({ length: 1_100 }, (_, index) => `${index}`.padEnd(1_000)))
  events.add(
    { topic: 'seen', owner: { name: 'ann' } as Owner, domain: 'ann', limit: 'login', key: 'k' },
    'near',
  )
  expect(events.drain(context).map(({ records }) => String(records[0]!.key))).toContain('k')
})

it('drops events if the topic is missing or blocked', () => {
  expect(eventsOf('ann').drain(fakeServiceContext())).toEqual([])
  expect(eventsOf('ann').drain({ ...context, isBlocked: () => true })).toEqual([])
})
