import { expect, it } from 'vitest'
import { seededRandom } from '../../../test/support/data/seeded-random.ts'
import { createEmptyRow } from './meter.ts'
import { TokenBucketMeter } from './token-bucket-meter.ts'

it('matches an exact-arithmetic token bucket over a million decisions', () => {
  const random = seededRandom(1)
  const upTo = (max: number) => 1 + Math.floor(random() * max)
  for (let bucket = 0; bucket < 500; bucket++) {
    const limit = upTo(2000)
    const windowMs = upTo(100_000)
    const burst = upTo(3000)
    const meter = new TokenBucketMeter(limit, windowMs, burst)
    const row = createEmptyRow(meter)
    let nowMs = 1_766_000_000_000 + upTo(1e9)
    /** The exact token deficit, multiplied by `windowMs`. */
    let missing = 0n
    for (let step = 0; step < 2_000; step++) {
      const elapsedMs = random() < 0.3 ? 0 : Math.floor((upTo(20) * windowMs) / limit / 5)
      nowMs += elapsedMs
      missing -= BigInt(elapsedMs * limit)
      if (missing < 0n) missing = 0n
      const cost = random() < 0.9 ? upTo(3) : upTo(burst)
      const left = BigInt(burst) * BigInt(windowMs) - missing
      const costSteps = BigInt(cost) * BigInt(windowMs)
      meter.advance(row, nowMs)
      const isAllowed = meter.waitMs(row, cost, nowMs) === 0
      if (isAllowed !== costSteps <= left || meter.available(row, nowMs) !== Number(left / BigInt(windowMs)))
        expect.fail(`${limit} in ${windowMs} ms, burst ${burst}: step ${step} differs from the model`)
      if (!isAllowed) continue
      meter.charge(row, cost, nowMs)
      missing += costSteps
    }
  }
})

it('spaces requests evenly with a burst of 1', () => {
  const meter = new TokenBucketMeter(10, 1000, 1)
  const row = createEmptyRow(meter)
  const allowedAt: number[] = []
  for (let nowMs = 5_000; nowMs < 5_500; nowMs++)
    if (meter.waitMs(row, 1, nowMs) === 0) {
      meter.charge(row, 1, nowMs)
      allowedAt.push(nowMs)
    }
  expect(allowedAt).toEqual([5_000, 5_100, 5_200, 5_300, 5_400])
})
