import { describe, expect, it } from 'vitest'
import { PartitionHistory } from './partition-history.ts'
import { TransactionHistory } from './transactions.ts'

const TARGETS = [0, 1].map((partition) => ({
  topic: 'data',
  partition,
  history: new PartitionHistory(`data-${partition}`),
}))

/** Returns the check of a transaction with `outcome` that is visible in `count` of two partitions. */
function checkOf(outcome: 'committed' | 'aborted' | 'unknown', count: number): () => void {
  const history = new TransactionHistory('transactions')
  history.ended('t:0', outcome)
  const records = TARGETS.map((_, index) => (index < count ? [{ offset: 0, value: 't:0' }] : []))
  return () => history.checkFinal(records, TARGETS)
}

describe('TransactionHistory', () => {
  it('accepts a transaction that is in all partitions or none, according to its outcome', () => {
    checkOf('committed', 2)()
    checkOf('aborted', 0)()
    checkOf('unknown', 0)()
    checkOf('unknown', 2)()
    expect(checkOf('committed', 2)).not.toThrow()
  })

  it('detects partial, lost and visible aborted transactions', () => {
    expect(checkOf('unknown', 1)).toThrow('in 1 of 2 partitions')
    expect(checkOf('committed', 0)).toThrow('t:0 is committed and in 0 of 2 partitions')
    expect(checkOf('aborted', 2)).toThrow('t:0 is aborted and in 2 of 2 partitions')
  })
})
