import { expect, it } from 'vitest'
import type { Uuid } from '../../base/uuid.ts'
import type { SourceRecord } from '../../machine/system/system-machine.ts'
import { deadLetter } from './dead-letter.ts'

const record: SourceRecord = {
  source: { topicId: 'topic of orders ' as Uuid, partition: 2 },
  topic: 'orders',
  offset: 7,
  timestamp: 0,
  key: null,
  value: Buffer.from('{}'),
  headers: [],
}

it.each([
  [{ status: 500, headers: {}, body: 'no' }, 'webhook shop: HTTP status 500'],
  [{ fault: 'timeout' }, 'webhook shop: timeout'],
] as const)('a dead letter says which webhook gave it up, and why: %j', (outcome, reason) => {
  const { headers = [] } = deadLetter(record, 'shop', outcome)
  const told = Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
  expect(told['__connect.errors.exception.message']).toBe(reason)
})
