import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { ByteAccount } from '../byte-account.ts'
import { hashSecret } from './key-hash.ts'
import { KeyTable } from './key-table.ts'

function createTable({ width = 1, keysMax = 100, bytesMax = 1e9 } = {}) {
  const account = new ByteAccount(bytesMax)
  const counts = { evictions: 0, reads: 0 }
  const table = new KeyTable(width, {
    keysMax,
    secret: hashSecret(0.3),
    account,
    usageOf({ cells, at }) {
      counts.reads++
      return cells[at]!
    },
    onEvict: () => counts.evictions++,
  })
  return { account, table, counts }
}

function set(table: KeyTable, key: string, value: number): void {
  const { cells, at } = table.getOrCreate(key)
  cells[at] = value
}

function get(table: KeyTable, key: string): number | null {
  const row = table.find(key)
  return row === null ? null : row.cells[row.at]!
}

it('keeps the values of every key as it grows', () => {
  const { table } = createTable({ width: 2, keysMax: 50_000 })
  const random = seededRandom(2)
  const model = new Map<string, number>()
  for (let step = 0; step < 100_000; step++) {
    const key = `key ${Math.floor(random() * 20_000)}`
    model.set(key, step + 1)
    set(table, key, step + 1)
  }
  expect(table.keyCount).toBe(model.size)
  for (const [key, value] of model) if (get(table, key) !== value) expect.fail(key)
  expect(get(table, 'key 20000')).toBeNull()
  expect(new Map([...table.keys()].map((key) => [key, get(table, key)]))).toEqual(model)
})

it('stores wide rows in small arrays, so that growing copies little', () => {
  const width = 1_001
  const { table } = createTable({ width, keysMax: 2_000 })
  const arrays = new Set<ArrayLike<number>>()
  for (let key = 0; key < 2_000; key++) {
    const { cells, at } = table.getOrCreate(`key ${key}`)
    cells[at] = key + 1
    cells[at + width - 1] = -key
    arrays.add(cells)
  }
  for (const { length } of arrays) expect(length).toBeLessThanOrEqual(32_768)
  for (let key = 0; key < 2_000; key++) {
    const { cells, at } = table.find(`key ${key}`)!
    expect([cells[at], cells[at + 1], cells[at + width - 1]]).toEqual([key + 1, 0, -key])
  }
})

it('evicts the keys with the least usage, oldest first, and counts them', () => {
  const { table, counts } = createTable({ keysMax: 100 })
  for (let busy = 0; busy < 90; busy++) set(table, `busy ${busy}`, busy + 2)
  for (let light = 0; light < 2_000; light++) set(table, `light ${light}`, 1)
  expect([table.keyCount, counts.evictions]).toEqual([100, 90 + 2_000 - 100])
  for (let busy = 0; busy < 90; busy++) expect(get(table, `busy ${busy}`)).toBe(busy + 2)
  expect([get(table, 'light 0'), get(table, 'light 1995')]).toEqual([null, 1])
  expect(counts.reads / counts.evictions).toBeLessThan(70)
})

it('reuses the slots of idle keys instead of growing', () => {
  const { table, counts } = createTable({ keysMax: 1_000_000 })
  for (let key = 0; key < 5_000; key++) {
    set(table, `key ${key}`, 1)
    if (key >= 100) set(table, `key ${key - 100}`, 0)
  }
  expect(table.keyCount).toBeLessThan(150)
  expect(counts.evictions).toBe(0)
  for (let key = 4_900; key < 5_000; key++) expect(get(table, `key ${key}`)).toBe(1)
})

it('frees the memory of idle keys, and keeps the values and changes of the others', () => {
  const { table, account } = createTable({ width: 1_000, keysMax: 2_000 })
  for (let key = 0; key < 1_200; key++) set(table, `key ${key}`, key + 1)
  const fullBytes = account.usedBytes
  for (let key = 10; key < 1_200; key++) set(table, `key ${key}`, 0)
  for (let shard = 0; shard < 8; shard++) table.trim()
  expect(account.usedBytes).toBeLessThan(fullBytes / 10)
  const changed: number[] = []
  table.takeChanged((_, { cells, at }) => (changed.push(cells[at]!) > 0 ? 'more' : 'enough'))
  expect(changed.sort((a, b) => a - b)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  expect([...table.drain()]).toHaveLength(10)
  expect([account.usedBytes, table.keyCount]).toEqual([0, 0])
})

it('starts an evicted key from zero when it is used again', () => {
  const { table } = createTable({ keysMax: 1 })
  set(table, 'a', 5)
  set(table, 'b', 6)
  expect(get(table, 'a')).toBeNull()
  expect(table.getOrCreate('a').cells[0]).toBe(0)
})

it('stops growing when the shared memory budget is exhausted', () => {
  const { table, account, counts } = createTable({ keysMax: 1_000_000, bytesMax: 100_000 })
  for (let key = 0; key < 50_000; key++) set(table, `key ${key}`, key + 1)
  expect(account.usedBytes).toBeLessThanOrEqual(100_000)
  expect(table.keyCount + counts.evictions).toBe(50_000)
  expect(get(table, 'key 49999')).toBe(50_000)
})

it('uses at most 64 bytes of overhead per idle key', () => {
  const { table, account } = createTable({ width: 2, keysMax: 100_000 })
  let textBytes = 0
  for (let index = 0; index < 100_000; index++) {
    const key = `key ${index}`
    textBytes += key.length
    set(table, key, 1)
  }
  expect((account.usedBytes - textBytes) / table.keyCount).toBeLessThanOrEqual(64)
})

it('reports each changed key once, in batches', () => {
  const { table } = createTable()
  for (const key of ['a', 'b', 'c', 'a']) table.getOrCreate(key)
  table.restore('d', [4])
  const taken: string[] = []
  const take = (key: string) => {
    taken.push(key)
    return taken.length % 2 === 0 ? 'enough' : 'more'
  }
  expect(table.takeChanged(take)).toBe(false)
  expect(table.takeChanged(take)).toBe(true)
  expect(taken.sort()).toEqual(['a', 'b', 'c'])
})
