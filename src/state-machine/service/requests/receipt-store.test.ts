import { expect, test } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { MemoryPool } from '../../../base/memory-pool.ts'
import { IdempotencyStore } from './idempotency-store.ts'
import { receiptHashes } from './receipt-hashes.ts'
import { ReceiptMemory } from './receipt-memory.ts'
import { ReceiptStore } from './receipt-store.ts'
import { SessionTable } from './session-table.ts'

const DAY_MS = 86_400_000
const MARGIN_MS = 900_000
const KEY = { user: 'ann', key: 'invoice-17', requestHash: 'a' }
const CODEC = { covers: () => true, encode: (reply: string) => Buffer.from(reply), decode: String }

function createFixture(memory = new ReceiptMemory()) {
  const clock = new ManualEnvironment({ wallMs: 100 * DAY_MS + 1 })
  const environment = Object.assign(clock, { expiryMs: () => clock.wallMs() })
  const pool = new MemoryPool()
  const store = new ReceiptStore(CODEC, memory, pool, environment)
  const keys = new IdempotencyStore<null, string>(
    new SessionTable(new MemoryPool()),
    { receipts: CODEC },
    store,
  )
  const add = (aheadMs = 0) =>
    store.apply(store.eventFor('ann', receiptHashes(KEY), 'done', clock.wallMs() + aheadMs)!)
  return { environment, pool, store, keys, add, find: (user = 'ann') => store.find(user, receiptHashes(KEY)) }
}

test("keeps a user's key for a day, and then frees its memory without a request", () => {
  const { environment, pool, add, find } = createFixture()
  add()
  environment.advance(DAY_MS)
  expect([find(), find('bob')]).toEqual(['done', null])
  environment.advance(MARGIN_MS)
  expect([find(), pool.usedBytes, environment.pendingTimers]).toEqual([null, 0, 0])
})

test('restores receipts from a checkpoint', () => {
  const first = createFixture()
  const next = createFixture()
  first.add()
  for (const event of first.store.checkpoint()) next.store.apply(event)
  const request = next.keys.identify(null, 'ann', KEY)!
  expect(next.keys.find(request, 0)).toBe('done')
})

test('expires nothing while the clock is not trusted', () => {
  const { environment, add, find } = createFixture()
  add()
  environment.expiryMs = () => 0
  environment.advance(3 * DAY_MS)
  expect(find()).toBe('done')
})

test('keeps a key from a clock that was a year ahead for two days', () => {
  const { environment, pool, add, find } = createFixture()
  add(365 * DAY_MS)
  environment.advance(2 * DAY_MS)
  expect(find()).toBe('done')
  environment.advance(MARGIN_MS)
  expect(pool.usedBytes).toBe(0)
})

test("charges all of a broker's partitions, until the partition with the keys is unloaded", () => {
  const memory = new ReceiptMemory(() => 4)
  const { add, store, environment } = createFixture(memory)
  add()
  const { pool } = createFixture(memory)
  expect(pool.of('ann').usedBytes).toBe(memory.usedBytes / 4)
  store.close()
  expect([pool.usedBytes, memory.usedBytes, environment.pendingTimers]).toEqual([0, 0, 0])
})
