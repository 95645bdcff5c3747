import { expect, it } from 'vitest'
import { GroupHistory } from './group-history.ts'

it('detects a partition assigned to two members in one generation', () => {
  const history = new GroupHistory('g')
  history.assigned(1, 'a', [0])
  history.assigned(2, 'b', [0, 1])
  history.assigned(2, 'b', [0])
  expect(() => history.assigned(2, 'a', [1])).toThrow('partition 1 is assigned to b and a in generation 2')
})

it('detects a stale committed offset, unless the fetch started before the commit', () => {
  const history = new GroupHistory('g')
  const floor = history.floorOf(0)
  history.committed(0, 5)
  history.fetched(0, 4, floor)
  const later = history.floorOf(0)
  expect(() => history.fetched(0, 4, later)).toThrow(
    'offset 5 of partition 0 was committed, but 4 was fetched',
  )
})
