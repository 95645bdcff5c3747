import { expect, it } from 'vitest'
import { textHeader } from '../../protocol/record-fields.ts'
import { restoreOriginalRecord } from './retry-record.ts'

it.each([
  ['2', 2],
  ['-999999999999999', 0],
  ['often', 0],
])('parses a retry.attempts header of %s as %i', (headerValue, attempts) => {
  const read = {
    topic: 'billing.retry',
    partition: 0,
    offset: 7,
    timestampMs: 5,
    leaderEpoch: 1,
    key: null,
    value: null,
    headers: [textHeader('retry.origin', 'orders/0/3'), textHeader('retry.attempts', headerValue)],
  }
  expect(restoreOriginalRecord(read, 'billing.retry')).toMatchObject({
    attempts,
    record: { topic: 'orders', offset: 3 },
  })
})
