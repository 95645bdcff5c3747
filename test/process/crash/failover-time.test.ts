import { expect, it } from 'vitest'
import { ProduceGaps } from './failover-time.ts'

it('measures the longest gap, starting at the last acknowledgement before the leader was lost', () => {
  const gaps = new ProduceGaps()
  gaps.acknowledged(0, 100)
  gaps.acknowledged(1, 100)
  gaps.watch([0])
  gaps.acknowledged(0, 1_100)
  gaps.acknowledged(0, 1_200)
  expect([...gaps.settle(1_500)]).toEqual([[0, 1_000]])
  gaps.acknowledged(0, 9_000)
  expect(gaps.samplesMs).toEqual([1_000])
})

it('extends the gap to the present if the partition has not recovered', () => {
  const gaps = new ProduceGaps()
  gaps.acknowledged(0, 100)
  gaps.watch([0])
  expect([...gaps.settle(5_100)]).toEqual([[0, 5_000]])
})
