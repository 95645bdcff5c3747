import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/seeded-random.ts'
import { ByteAccount } from '../byte-account.ts'
import { hashSecret } from './key-hash.ts'
import { KeyTable } from './key-table.ts'

function tableOf({ width = 1, keysMax = 100, bytesMax = 1e9 } = {}) {
  const account = new ByteAccount(bytesMax)
  return { account, table: new KeyTable(width, { keysMax, secret: hashSecret(0.3), account }) }
}

function set(table: KeyTable, key: string, value: number): void {
  const { cells, at } = table.open(key)
  cells[at] = value
}

function numberOf(table: KeyTable, key: string): number | null {
  const row = table.find(key)
  return row === null ? null : row.cells[row.at]!
}

it('a table keeps the numbers of each key, however many there are', () => {
  const { table } = tableOf({ width: 2, keysMax: 50_000 })
  const random = seededRandom(2)
  const kept = new Map<string, number>()
  for (let step = 0; step < 100_000; step++) {
    const key = `key ${Math.floor(random() * 20_000)}`
    kept.set(key, step)
    set(table, key, step)
  }
  expect(table.keyCount).toBe(kept.size)
  for (const [key, value] of kept) if (numberOf(table, key) !== value) expect.fail(key)
  expect(numberOf(table, 'key 20000')).toBeNull()
  expect(new Map([...table.keys()].map((key) => [key, numberOf(table, key)]))).toEqual(kept)
})

it('a table of many numbers a key copies few of them when it grows', () => {
  const width = 1_001
  const { table } = tableOf({ width, keysMax: 2_000 })
  const numbers = new Set<ArrayLike<number>>()
  for (let key = 0; key < 2_000; key++) {
    const { cells, at } = table.open(`key ${key}`)
    cells[at] = key
    cells[at + width - 1] = -key
    numbers.add(cells)
  }
  for (const { length } of numbers) expect(length).toBeLessThanOrEqual(32_768)
  for (let key = 0; key < 2_000; key++) {
    const { cells, at } = table.find(`key ${key}`)!
    expect([cells[at], cells[at + 1], cells[at + width - 1]]).toEqual([key, 0, -key])
  }
})

it('keys that nobody asks for make room, and are counted; the others stay', () => {
  const { table } = tableOf({ keysMax: 100 })
  for (let hot = 0; hot < 20; hot++) set(table, `hot ${hot}`, hot + 1)
  for (let cold = 0; cold < 10_000; cold++) {
    set(table, `cold ${cold}`, -1)
    numberOf(table, `hot ${cold % 20}`)
  }
  expect(table.keyCount).toBe(100)
  expect(table.evictionCount).toBe(20 + 10_000 - 100)
  for (let hot = 0; hot < 20; hot++) expect(numberOf(table, `hot ${hot}`)).toBe(hot + 1)
  expect(numberOf(table, 'cold 0')).toBeNull()
})

it('a key that comes again after it had to go begins anew', () => {
  const { table } = tableOf({ keysMax: 1 })
  set(table, 'a', 5)
  set(table, 'b', 6)
  expect(numberOf(table, 'a')).toBeNull()
  expect(table.open('a').cells[0]).toBe(0)
})

it('a table that shares its memory with others stops growing where that is used up', () => {
  const { table, account } = tableOf({ keysMax: 1_000_000, bytesMax: 100_000 })
  for (let key = 0; key < 50_000; key++) set(table, `key ${key}`, key)
  // The first few keys of each part have room in any case.
  expect(account.usedBytes).toBeLessThan(200_000)
  expect(table.keyCount + table.evictionCount).toBe(50_000)
  expect(numberOf(table, 'key 49999')).toBe(49_999)
})

it('an idle key takes no more than 64 bytes beside its text', () => {
  const { table, account } = tableOf({ width: 2, keysMax: 100_000 })
  let textBytes = 0
  for (let index = 0; index < 100_000; index++) {
    const key = `key ${index}`
    textBytes += key.length
    set(table, key, 1)
  }
  expect((account.usedBytes - textBytes) / table.keyCount).toBeLessThanOrEqual(64)
})

it('changed keys are handed over once, in portions', () => {
  const { table } = tableOf()
  for (const key of ['a', 'b', 'c', 'a']) table.open(key)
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
