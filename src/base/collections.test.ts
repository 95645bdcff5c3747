import { expect, it } from 'vitest'
import { chunksOf, getOrCreate, groupBy, partitionPoint } from './collections.ts'

it('getOrCreate creates a value once, even if it is null', () => {
  const map = new Map<string, number | null>()
  expect([getOrCreate(map, 'a', () => null), getOrCreate(map, 'a', () => 1)]).toEqual([null, null])
})

it('groupBy preserves the order of groups and items', () => {
  expect([...groupBy([3, 2, 1], (item) => item % 2).values()]).toEqual([[3, 1], [2]])
})

it('chunksOf does not read ahead, so a checkpoint never holds a stale value', () => {
  const items = [1, 2, 3]
  const chunks = chunksOf(items, 2)
  expect(chunks.next().value).toEqual([1, 2])
  items[2] = 4
  expect([...chunks]).toEqual([[4]])
})

it('partitionPoint finds the first item that is not before a bound', () => {
  const indexes = [1, 2, 3].map((bound) => partitionPoint([1, 2, 2], (item) => item < bound))
  expect(indexes).toEqual([0, 1, 3])
})
