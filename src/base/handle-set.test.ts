import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { HandleSet, type ItemHandle } from './handle-set.ts'

it('iterates over the current items in insertion order', () => {
  const roster = new HandleSet<{ readonly name: string }>()
  const [first, second] = ['first', 'second', 'third'].map((name) => roster.add({ name }))
  roster.remove(second!)
  roster.remove(second!)
  expect([roster.size, ...roster].map((one) => (typeof one === 'number' ? one : one.name))).toEqual([
    2,
    'first',
    'third',
  ])
  const visited = []
  for (const { name } of roster) {
    visited.push(name)
    roster.remove(first!)
  }
  expect([visited, roster.size]).toEqual([['first', 'third'], 1])
})

const ITEM_BYTES = 8192
const ITEMS = 5000
const LIVE_ITEMS = 6

/**
 * Returns the heap growth in bytes after adding and removing many short-lived items, forcing only minor GCs.
 */
function heapGrowthOf(enter: (item: object) => () => void): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as (options?: { readonly type: 'minor' }) => void
  const removers: (() => void)[] = []
  collect()
  const before = getHeapStatistics().used_heap_size
  for (let count = 0; count < ITEMS; count++) {
    removers.push(enter({ content: new Array(ITEM_BYTES / 8).fill(0.5) }))
    if (removers.length > LIVE_ITEMS) removers.shift()!()
    if (count % 50 === 0) collect({ type: 'minor' })
  }
  collect({ type: 'minor' })
  return getHeapStatistics().used_heap_size - before
}

it('lets a minor GC collect removed items, unlike a Set', () => {
  const set = new Set<object>()
  const inSet = heapGrowthOf((item) => {
    set.add(item)
    return () => set.delete(item)
  })
  const roster = new HandleSet<object>()
  const inRoster = heapGrowthOf((item) => {
    const slot: ItemHandle<object> = roster.add(item)
    return () => roster.remove(slot)
  })
  expect(inRoster).toBeLessThan(inSet / 4)
})
