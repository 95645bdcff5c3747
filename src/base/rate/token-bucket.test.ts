import { expect, it } from 'vitest'
import { type BucketSize, charge, type FullAtMs, tokens, waitMs } from './token-bucket.ts'

const size: BucketSize = { perSecond: 10, burst: 5 }

it('allows the burst immediately, and then the refill rate', () => {
  const nowMs = 1_000_000
  let fullAtMs: FullAtMs = 0
  for (let taken = 0; taken < 5; taken++) {
    expect(waitMs(fullAtMs, size, 1, nowMs)).toBe(0)
    fullAtMs = charge(fullAtMs, size, 1, nowMs)
  }
  expect(tokens(fullAtMs, size, nowMs)).toBe(0)
  expect(waitMs(fullAtMs, size, 1, nowMs)).toBe(100)
  expect(waitMs(fullAtMs, size, 1, nowMs + 100)).toBe(0)
  expect(tokens(fullAtMs, size, nowMs + 60_000)).toBe(5)
})

it('delays requests after an overdraft until the debt is repaid', () => {
  const fullAtMs = charge(0, size, 25, 1000)
  expect(tokens(fullAtMs, size, 1000)).toBe(-20)
  expect(waitMs(fullAtMs, size, 0, 1000)).toBe(2000)
})

it('returns an infinite wait for a cost above the burst', () => {
  expect(waitMs(0, size, 6, 0)).toBe(Number.POSITIVE_INFINITY)
})
