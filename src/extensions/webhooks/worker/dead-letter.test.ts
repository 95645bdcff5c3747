import { expect, it } from 'vitest'
import type { Uuid } from '../../../base/uuid.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { webhookDeadLetter } from './dead-letter.ts'

const record: SourceRecord = {
  source: { topicId: 'topic of orders ' as Uuid, partition: 2 },
  topic: 'orders',
  offset: 7,
  leaderEpoch: 1,
  timestamp: 0,
  key: null,
  value: Buffer.from('{}'),
  headers: [],
}

it.each([
  [{ status: 500, headers: {}, body: 'no' }, 'webhook shop: HTTP status 500'],
  [{ error: 'timeout' }, 'webhook shop: timeout'],
] as const)('a dead letter names the webhook and the cause of the failure: %j', (outcome, reason) => {
  const { headers = [] } = webhookDeadLetter(record, 'shop', outcome, new Keyring())
  const headerValues = Object.fromEntries(headers.map(({ key, value }) => [key, String(value)]))
  expect(headerValues['__connect.errors.exception.message']).toBe(reason)
})
