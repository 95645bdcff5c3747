import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { ByteAccount } from '../../../base/byte-account.ts'
import { TopKeys } from './top-keys.ts'

const MINUTE_MS = 60_000

it('ranks keys by used or rejected cost', () => {
  const top = new TopKeys(new ByteAccount(10_000))
  top.add('ann', 2, true, 0)
  top.add('bob', 3, true, 0)
  top.add('ann', 5, false, 0)
  expect(top.list('used', 30_000)).toEqual({
    periodMs: 90_000,
    keys: [
      { key: 'bob', used: 3, rejected: 0 },
      { key: 'ann', used: 2, rejected: 5 },
    ],
  })
  expect(top.list('rejected', 30_000).keys).toEqual([{ key: 'ann', used: 2, rejected: 5 }])
})

it('drops usage at the end of the following minute', () => {
  const account = new ByteAccount(10_000)
  const top = new TopKeys(account)
  top.add('ann', 1, true, 5 * MINUTE_MS)
  top.add('ann', 1, true, 6 * MINUTE_MS)
  expect(top.list('used', 6 * MINUTE_MS).keys).toMatchObject([{ used: 2 }])
  expect(top.list('used', 7 * MINUTE_MS).keys).toMatchObject([{ used: 1 }])
  expect(top.list('used', 9 * MINUTE_MS).keys).toEqual([])
  expect(account.usedBytes).toBe(0)
})

it('undercounts each key by at most 1% of the total, in bounded memory', () => {
  const few = fc.integer({ min: 0, max: 5 })
  const many = fc.integer({ min: 6, max: 5_000 })
  const check = fc.record({ key: fc.oneof(few, many), cost: fc.integer({ min: 1, max: 9 }) })
  fc.assert(
    fc.property(fc.array(check, { minLength: 1_000, maxLength: 4_000, size: 'max' }), (checks) => {
      const account = new ByteAccount(40_000)
      const top = new TopKeys(account)
      const sums = new Map<string, number>()
      let total = 0
      for (const { key, cost } of checks) {
        top.add(`${key}`, cost, true, 0)
        sums.set(`${key}`, cost + (sums.get(`${key}`) ?? 0))
        total += cost
      }
      const reported = new Map(top.list('used', 0).keys.map(({ key, used }) => [key, used]))
      for (const [key, sum] of sums) {
        const undercount = sum - (reported.get(key) ?? 0)
        expect(undercount).toBeGreaterThanOrEqual(0)
        expect(undercount).toBeLessThanOrEqual(total / 100)
      }
      expect(account.usedBytes).toBeLessThan(200 * 140)
    }),
    { numRuns: 20 },
  )
})

it('ignores new keys when memory is exhausted', () => {
  const top = new TopKeys(new ByteAccount(200))
  for (const key of ['ann', 'bob']) top.add(key, 1, true, 0)
  expect(top.list('used', 0).keys).toEqual([{ key: 'ann', used: 1, rejected: 0 }])
})
