import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { HandleSet, type ItemHandle } from './high-churn-set.ts'

it('iterates over the current items in insertion order', () => {
  const items = new HandleSet<{ readonly name: string }>()
  const [first, second] = ['first', 'second', 'third'].map((name) => items.add({ name }))
  items.remove(second!)
  items.remove(second!)
  expect([items.size, ...items].map((one) => (typeof one === 'number' ? one : one.name))).toEqual([
    2,
    'first',
    'third',
  ])
  const visited = []
  for (const { name } of items) {
    visited.push(name)
    items.remove(first!)
  }
  expect([visited, items.size]).toEqual([['first', 'third'], 1])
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
  const items = new HandleSet<object>()
  const inHandleSet = heapGrowthOf((item) => {
    const slot: ItemHandle<object> = items.add(item)
    return () => items.remove(slot)
  })
  expect(inHandleSet).toBeLessThan(inSet / 4)
})
