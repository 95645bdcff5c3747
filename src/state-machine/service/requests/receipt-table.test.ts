import { expect, test } from 'vitest'
import { receiptHashes } from './receipt-hashes.ts'
import { encodeRow, ReceiptTable, TIME_UNIT_MS } from './receipt-table.ts'

const LENGTHS = [0, 3, 10, 254, 255]
const hashesOf = (key: number) => receiptHashes({ key: `${key}`, requestHash: '' })
const receiptOf = (key: number, version: number) =>
  Buffer.alloc(key % 500 === version ? 20_000 : LENGTHS[(key + version) % LENGTHS.length]!, key)

test('restores rows of any size from a checkpoint during which rows are added, replaced and removed', () => {
  const table = new ReceiptTable()
  const restored = new ReceiptTable()
  const versions = new Map<number, number>()
  function set(key: number, version: number): Buffer {
    const row = encodeRow(hashesOf(key), version * TIME_UNIT_MS, receiptOf(key, version))
    versions.set(key, version)
    table.set(row)
    return row
  }
  // Whole pages expire, before and after the position of the checkpoint.
  for (let key = 0; key < 3_000; key++) set(key, hashesOf(key)[0]! % 64 < 32 ? 0 : 1)
  let step = 0
  for (const rows of table.checkpoint()) {
    restored.set(rows)
    if (++step === 20) Array.from(table.removeExpired(0, Number.POSITIVE_INFINITY))
    if (step >= 20) for (let key = step; key < 6_000; key += 200) restored.set(set(key, 2))
  }
  const wrong = [...versions].filter(([key, version]) =>
    version === 0
      ? table.find(hashesOf(key)) !== null
      : [table, restored].some((each) => !each.find(hashesOf(key))?.receipt.equals(receiptOf(key, version))),
  )
  expect(wrong).toEqual([])
  Array.from(table.removeExpired(2 * TIME_UNIT_MS, 0))
  expect(table.usedBytes).toBe(0)
})
