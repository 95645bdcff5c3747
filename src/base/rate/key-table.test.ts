import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { ByteAccount } from '../byte-account.ts'
import { hashSecret } from './key-hash.ts'
import { KeyTable } from './key-table.ts'

function createTable({ width = 1, keysMax = 100, bytesMax = 1e9 } = {}) {
  const account = new ByteAccount(bytesMax)
  return { account, table: new KeyTable(width, { keysMax, secret: hashSecret(0.3), account }) }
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
    model.set(key, step)
    set(table, key, step)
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
    cells[at] = key
    cells[at + width - 1] = -key
    arrays.add(cells)
  }
  for (const { length } of arrays) expect(length).toBeLessThanOrEqual(32_768)
  for (let key = 0; key < 2_000; key++) {
    const { cells, at } = table.find(`key ${key}`)!
    expect([cells[at], cells[at + 1], cells[at + width - 1]]).toEqual([key, 0, -key])
  }
})

it('evicts cold keys, counts the evictions and keeps hot keys', () => {
  const { table } = createTable({ keysMax: 100 })
  for (let hot = 0; hot < 20; hot++) set(table, `hot ${hot}`, hot + 1)
  for (let cold = 0; cold < 10_000; cold++) {
    set(table, `cold ${cold}`, -1)
    get(table, `hot ${cold % 20}`)
  }
  expect(table.keyCount).toBe(100)
  expect(table.evictionCount).toBe(20 + 10_000 - 100)
  for (let hot = 0; hot < 20; hot++) expect(get(table, `hot ${hot}`)).toBe(hot + 1)
  expect(get(table, 'cold 0')).toBeNull()
})

it('starts an evicted key from zero when it is used again', () => {
  const { table } = createTable({ keysMax: 1 })
  set(table, 'a', 5)
  set(table, 'b', 6)
  expect(get(table, 'a')).toBeNull()
  expect(table.getOrCreate('a').cells[0]).toBe(0)
})

it('stops growing when the shared memory budget is exhausted', () => {
  const { table, account } = createTable({ keysMax: 1_000_000, bytesMax: 100_000 })
  for (let key = 0; key < 50_000; key++) set(table, `key ${key}`, key)
  // Each shard stores its first few keys regardless of the budget.
  expect(account.usedBytes).toBeLessThan(200_000)
  expect(table.keyCount + table.evictionCount).toBe(50_000)
  expect(get(table, 'key 49999')).toBe(49_999)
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
