import { expect, it } from 'vitest'
import { limitedMemory } from '../../../../test/support/memory-limits.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { SourceRecord } from '../../../machine/system/system-machine.ts'
import { HeldRecords } from './held-records.ts'
import type { Delivery } from './track.ts'

const webhook = {}
const MEGABYTE = 1024 * 1024

function recordOf(megabytes: number): SourceRecord {
  const source = { topicId: 'orders' as Uuid, partition: 0 }
  const value = Buffer.alloc(megabytes * MEGABYTE)
  return { source, topic: 'orders', offset: 0, timestamp: 0, key: null, value, headers: [] }
}

it('a record that goes to many webhooks takes its memory once, until the last one has it', () => {
  const records = new HeldRecords(limitedMemory(128 * MEGABYTE).cache)
  const [shared, other] = [recordOf(40), recordOf(30)]
  const deliveries = Array.from(
    { length: 1_000 },
    () => ({ record: null, track: { outlet: { webhook } } }) as unknown as Delivery,
  )
  for (const delivery of deliveries) records.hold(delivery, shared)
  expect(records.hasRoom(webhook)).toBe(true)
  const last = { record: null, track: { outlet: { webhook } } } as unknown as Delivery
  records.hold(last, other)
  expect([
    records.hasRoom(webhook),
    records.hasRoomFor(webhook, shared),
    records.hasRoomFor(webhook, recordOf(0)),
  ]).toEqual([false, true, false])
  for (const delivery of deliveries.slice(1)) records.free(delivery)
  expect(records.hasRoom(webhook)).toBe(false)
  records.free(deliveries[0]!)
  records.free(deliveries[0]!)
  expect(records.hasRoom(webhook)).toBe(true)
})
