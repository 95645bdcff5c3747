import { expect, it } from 'vitest'
import fc from '../../../test/support/property.ts'
import { ByteAccount } from '../../base/byte-account.ts'
import { TopKeys } from './top-keys.ts'

const MINUTE_MS = 60_000

it('the keys that used most, and were rejected most, are told in order', () => {
  const top = new TopKeys(new ByteAccount(10_000))
  top.add('ann', 2, true, 0)
  top.add('bob', 3, true, 0)
  top.add('ann', 5, false, 0)
  expect(top.list('used', 30_000)).toEqual({
    overMs: 90_000,
    keys: [
      { key: 'bob', used: 3, rejected: 0 },
      { key: 'ann', used: 2, rejected: 5 },
    ],
  })
  expect(top.list('rejected', 30_000).keys).toEqual([{ key: 'ann', used: 2, rejected: 5 }])
})

it('what was used is forgotten when another minute is over', () => {
  const account = new ByteAccount(10_000)
  const top = new TopKeys(account)
  top.add('ann', 1, true, 5 * MINUTE_MS)
  top.add('ann', 1, true, 6 * MINUTE_MS)
  expect(top.list('used', 6 * MINUTE_MS).keys).toMatchObject([{ used: 2 }])
  expect(top.list('used', 7 * MINUTE_MS).keys).toMatchObject([{ used: 1 }])
  expect(top.list('used', 9 * MINUTE_MS).keys).toEqual([])
  expect(account.usedBytes).toBe(0)
})

it('of any number of keys, whoever asks for more than a hundredth is there, and no more than a hundredth is lacking', () => {
  const few = fc.integer({ min: 0, max: 5 })
  const many = fc.integer({ min: 6, max: 5_000 })
  const asked = fc.record({ key: fc.oneof(few, many), cost: fc.integer({ min: 1, max: 9 }) })
  fc.assert(
    fc.property(fc.array(asked, { minLength: 1_000, maxLength: 4_000, size: 'max' }), (all) => {
      const account = new ByteAccount(40_000)
      const top = new TopKeys(account)
      const sums = new Map<string, number>()
      let total = 0
      for (const { key, cost } of all) {
        top.add(`${key}`, cost, true, 0)
        sums.set(`${key}`, cost + (sums.get(`${key}`) ?? 0))
        total += cost
      }
      const told = new Map(top.list('used', 0).keys.map(({ key, used }) => [key, used]))
      for (const [key, sum] of sums) {
        const lacking = sum - (told.get(key) ?? 0)
        expect(lacking).toBeGreaterThanOrEqual(0)
        expect(lacking).toBeLessThanOrEqual(total / 100)
      }
      expect(account.usedBytes).toBeLessThan(200 * 140)
    }),
    { numRuns: 20 },
  )
})

it('a limit without memory left goes on without them', () => {
  const top = new TopKeys(new ByteAccount(200))
  for (const key of ['ann', 'bob']) top.add(key, 1, true, 0)
  expect(top.list('used', 0).keys).toEqual([{ key: 'ann', used: 1, rejected: 0 }])
})
