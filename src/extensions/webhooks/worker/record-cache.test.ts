import { expect, it } from 'vitest'
import { limitedMemory } from '../../../../test/support/fakes/service-memory-budget.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { WebhookDelivery } from './partition-progress.ts'
import { DeliveryRecordCache } from './record-cache.ts'

const webhook = {}
const MEGABYTE = 1024 * 1024

function recordOf(megabytes: number): SourceRecord {
  const source = { topicId: 'orders' as Uuid, partition: 0 }
  const value = Buffer.alloc(megabytes * MEGABYTE)
  return { source, topic: 'orders', offset: 0, leaderEpoch: 1, timestamp: 0, key: null, value, headers: [] }
}

it('charges memory once for a shared record, and frees it after the last delivery', () => {
  const records = new DeliveryRecordCache(limitedMemory(128 * MEGABYTE).cache)
  const shared = recordOf(40)
  const other = recordOf(30)
  const deliveries = Array.from(
    { length: 1_000 },
    () => ({ record: null, progress: { dispatcher: { webhook } } }) as unknown as WebhookDelivery,
  )
  for (const delivery of deliveries) records.retain(delivery, shared)
  expect(records.hasCapacity(webhook)).toBe(true)
  const last = { record: null, progress: { dispatcher: { webhook } } } as unknown as WebhookDelivery
  records.retain(last, other)
  expect([
    records.hasCapacity(webhook),
    records.canRetain(webhook, shared),
    records.canRetain(webhook, recordOf(0)),
  ]).toEqual([false, true, false])
  for (const delivery of deliveries.slice(1)) records.release(delivery)
  expect(records.hasCapacity(webhook)).toBe(false)
  records.release(deliveries[0]!)
  records.release(deliveries[0]!)
  expect(records.hasCapacity(webhook)).toBe(true)
})

it('limits a tenant whose requests hang before it limits the other tenants of its owner', () => {
  const records = new DeliveryRecordCache(limitedMemory(12 * MEGABYTE).cache)
  const hanging = { definition: { tenant: 'hanging' } }
  const neighbour = { definition: { tenant: 'neighbour' } }
  while (!records.isExhausted(hanging)) {
    const delivery = { record: null, progress: { dispatcher: { webhook: hanging } } }
    records.retain(delivery as unknown as WebhookDelivery, recordOf(1))
  }
  expect([records.isExhausted(neighbour), records.hasCapacity(neighbour)]).toEqual([false, true])
})
