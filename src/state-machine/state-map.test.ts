import { describe, expect, test } from 'vitest'
import { StateMap } from './state-map.ts'

function mapOf(...keys: string[]): StateMap<string, number> {
  const map = new StateMap<string, number>()
  for (const [index, key] of keys.entries()) map.set(key, index)
  return map
}

describe('StateMap.checkpointEntries', () => {
  test('yields the current value of each key and skips deleted keys', () => {
    const map = mapOf('a', 'b', 'c')
    const entries = map.checkpointEntries()
    expect(entries.next().value).toEqual(['a', 0])
    map.set('b', 10)
    map.delete('c')
    expect([...entries]).toEqual([['b', 10]])
  })

  test('terminates even if keys are added or re-added during the iteration', () => {
    const map = mapOf('a', 'b')
    const seen: string[] = []
    for (const [key] of map.checkpointEntries()) {
      seen.push(key)
      map.set(`${key}+`, 0)
      map.delete('b')
      map.set('b', 3)
    }
    expect(seen).toEqual(['a'])
    expect([...map.entries()]).toEqual([
      ['a', 0],
      ['a+', 0],
      ['b', 3],
    ])
  })

  test('does not affect other iterators or the size of the map', () => {
    const map = mapOf('a', 'b')
    const first = map.checkpointEntries()
    first.next()
    const second = map.checkpointEntries()
    second.next()
    expect(map.size).toBe(2)
    expect([...map.entries()]).toHaveLength(2)
    expect([...second]).toEqual([['b', 1]])
    first.return()
    expect([...first]).toEqual([])
    expect(map.size).toBe(2)
  })
})
