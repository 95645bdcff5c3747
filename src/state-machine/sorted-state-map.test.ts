import { expect, it, vi } from 'vitest'
import { SortedStringSet } from '../base/sorted-string-set.ts'
import { SortedStateMap } from './sorted-state-map.ts'

function filled(count: number): SortedStateMap<number> {
  const map = new SortedStateMap<number>()
  for (let step = 0; step < count; step++) map.set(String((step * 7_919) % count), step)
  return map
}

it.each([20, 2_500])('returns the same pages as a sort of all %i entries, also after changes', (count) => {
  const map = filled(count)
  const checkpoint = map.checkpointEntries()
  checkpoint.next()
  for (let key = 0; key < count; key += 3) map.delete(String(key))
  map.delete('missing')
  map.set('1', -1)
  map.set('12', -2)
  const all = [...map.entries()].sort(([a], [b]) => (a < b ? -1 : 1))
  for (const prefix of ['', '1', '12', 'x'])
    for (const after of ['', '0', '1', '13', '15', '2', 'y'])
      for (const limit of [0, 3, 1_200])
        expect(map.page({ prefix, after, limit }).join(' ')).toBe(
          all
            .filter(([key]) => key > after && key.startsWith(prefix))
            .slice(0, limit)
            .join(' '),
        )
})

it('visits only the keys of the page, and one on either side', () => {
  const map = filled(2_500)
  const { from } = SortedStringSet.prototype
  const visited: string[] = []
  const scans = vi.spyOn(map, 'entries')
  const spy = vi.spyOn(SortedStringSet.prototype, 'from').mockImplementation(function* (
    this: SortedStringSet,
    first,
  ) {
    for (const key of from.call(this, first)) if (visited.push(key)) yield key
  })
  map.page({ prefix: '', after: '2000', limit: 2 })
  map.page({ prefix: '777', after: '', limit: 100 })
  spy.mockRestore()
  expect(visited).toEqual(['2000', '2001', '2002', '2003', '777', '778'])
  expect(scans).not.toHaveBeenCalled()
})
