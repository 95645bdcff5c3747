import { expect, it } from 'vitest'
import { ClaimableAccount, fixedLimits, MemoryPool } from './memory-pool.ts'

it("limits a claimable account by the pool, and then by its first user's share", () => {
  const pool = new MemoryPool(fixedLimits(100, () => 50))
  const account = new ClaimableAccount(pool)
  account.add(20)
  expect([account.fits(80), account.fits(81), account.fits(41, 'ann')]).toEqual([true, false, false])
  account.chargeTo('ann')
  account.chargeTo('bob')
  expect([account.fits(30), account.fits(31, 'bob'), pool.usedBytes]).toEqual([true, false, 20])
  account.clear()
  expect(pool.users.size).toBe(0)
  pool.of('ann').add(10)
  account.add(5)
  expect(pool.of('ann').usedBytes).toBe(15)
})

it('lets a full account grow after other users have filled their shares', () => {
  const pool = new MemoryPool(
    fixedLimits(10_000, () => 50),
    10,
  )
  for (const user of ['ann', 'a', 'b', 'c', 'd']) pool.of(user).add(pool.of(user).freeBytes)
  expect([pool.of('ann').fits(1), pool.of('ann').canGrow(200), pool.of('ann').canGrow(501)]).toEqual([
    false,
    true,
    false,
  ])
})
