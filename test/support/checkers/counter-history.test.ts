import { expect, it } from 'vitest'
import { CounterHistory } from './counter-history.ts'

it('requires a read to include acknowledged additions, and allows concurrent ones', () => {
  const history = new CounterHistory()
  const acknowledge = history.startAdd(5)
  const early = history.startRead()
  acknowledge()
  history.startAdd(-2)
  const late = history.startRead()
  history.startAdd(10)
  expect([early(0), early(5), early(3), early(-2), early(15)]).toEqual([null, null, null, null, null])
  expect(early(16)).toMatch('read 16')
  expect([late(3), late(5), late(15), late(null)]).toEqual([null, null, null, null])
  expect(late(2)).toBe('read 2, expected between 3 and 15')
})
