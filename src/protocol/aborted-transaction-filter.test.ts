import { expect, it } from 'vitest'
import { AbortedTransactionFilter } from './aborted-transaction-filter.ts'
import { encodeBatch } from './records.ts'

it('takes linear time for a long list of aborted transactions', () => {
  const aborted = Array.from({ length: 1_000_000 }, (_, index) => ({ producerId: index % 2, firstOffset: 0 }))
  const records = [{ timestamp: 1, key: null, value: null }]
  const batch = encodeBatch({
    records,
    producerId: 1,
    producerEpoch: 0,
    baseSequence: 0,
    isTransactional: true,
  })
  expect(new AbortedTransactionFilter(aborted).accepts(batch, 0)).toBe(false)
})
