import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { ByteAccount } from '../byte-account.ts'
import { hashSecret } from './key-hash.ts'
import { KeyedLimit } from './keyed-limit.ts'
import { createMeter, type LimitDefinition } from './limit-definition.ts'

const NOW_MS = 1_766_000_000_000

function createLimit(definition: LimitDefinition) {
  const capacity = { keysMax: 100, secret: hashSecret(0.5), account: new ByteAccount(1e6) }
  return new KeyedLimit(createMeter(definition), capacity)
}

it('returns the remaining quota, the reset time and the retry delay', () => {
  const limit = createLimit({ limit: 5, window: '10s' })
  expect(limit.check('ann', 4, NOW_MS)).toEqual({
    allowed: true,
    remaining: 1,
    resetMs: 2000,
    retryAfterMs: 0,
  })
  expect(limit.check('ann', 2, NOW_MS)).toEqual({
    allowed: false,
    remaining: 1,
    resetMs: 2000,
    retryAfterMs: 2000,
  })
  expect(limit.check('bob', 0, NOW_MS)).toEqual({ allowed: true, remaining: 5, resetMs: 0, retryAfterMs: 0 })
  expect(limit.check('bob', 6, NOW_MS).retryAfterMs).toBe(Number.POSITIVE_INFINITY)
  expect(limit.keyCount).toBe(1)
})

it('denies a blocked key until the block expires or is reset, even if the clock jumps back', () => {
  const limit = createLimit({ limit: 5, window: '10s' })
  limit.block('ann', 60_000, NOW_MS)
  expect(limit.check('ann', 1, NOW_MS + 59_999)).toMatchObject({
    allowed: false,
    remaining: 0,
    retryAfterMs: 1,
  })
  expect(limit.check('ann', 1, NOW_MS - 1e9)).toMatchObject({ allowed: false, retryAfterMs: 60_000 })
  expect(limit.check('ann', 1, NOW_MS + 60_000)).toMatchObject({ allowed: true })
  limit.block('ann', 60_000, NOW_MS)
  limit.reset('ann')
  expect(limit.check('ann', 0, NOW_MS)).toMatchObject({ allowed: true, remaining: 5 })
})

it('treats a penalty above the limit as debt', () => {
  const limit = createLimit({ limit: 5, window: '10s' })
  limit.charge('ann', 7, NOW_MS)
  expect(limit.check('ann', 1, NOW_MS)).toMatchObject({ allowed: false, remaining: 0, retryAfterMs: 6000 })
})

it('ignores a second release of a concurrency lease', () => {
  const limit = createLimit({ algorithm: 'concurrency', limit: 2, lease: '10s' })
  expect(limit.check('job', 1, NOW_MS).allowed).toBe(true)
  const lease = limit.latestLease('job')!
  expect(limit.check('job', 1, NOW_MS).allowed).toBe(true)
  expect(limit.check('job', 1, NOW_MS)).toMatchObject({ allowed: false, retryAfterMs: 10_000 })
  expect(limit.release('job', lease, NOW_MS)).toBe(true)
  expect(limit.check('job', 1, NOW_MS).allowed).toBe(true)
  expect(limit.release('job', lease, NOW_MS)).toBe(false)
  expect(limit.check('job', 1, NOW_MS).allowed).toBe(false)
  expect(limit.check('job', 1, NOW_MS + 10_002).allowed).toBe(true)
})

it('releases a concurrency lease however many others have been acquired', () => {
  const limit = createLimit({ algorithm: 'concurrency', limit: 2, lease: '1s' })
  const acquire = (nowMs: number) => {
    expect(limit.check('job', 1, nowMs).allowed).toBe(true)
    return limit.latestLease('job')!
  }
  let previousLease = acquire(NOW_MS)
  for (let count = 0; count < 40_000; count++) {
    const nowMs = NOW_MS + Math.floor(count / 10)
    const lease = acquire(nowMs)
    expect(limit.release('job', previousLease, nowMs), `after ${count} leases`).toBe(true)
    previousLease = lease
  }
})

it('restores usage and blocks from saved rows', () => {
  const limit = createLimit({ algorithm: 'fixed_window', limit: 5, window: '1d' })
  limit.check('ann', 3, NOW_MS)
  limit.check('bob', 1, NOW_MS)
  limit.reset('bob')
  limit.block('carl', 1000, NOW_MS)
  const restored = createLimit({ algorithm: 'fixed_window', limit: 4, window: '1d' })
  for (const row of limit.rows(() => NOW_MS)) if (row !== null) restored.restore(row)
  expect(restored.keyCount).toBe(1)
  expect(restored.check('ann', 0, NOW_MS).remaining).toBe(1)
  expect(restored.check('carl', 1, NOW_MS).allowed).toBe(false)
})

it.each([
  { algorithm: 'concurrency', limit: 5, lease: '100ms' },
  { algorithm: 'sliding_log', limit: 5, window: '100ms' },
  { algorithm: 'sliding_counter', limit: 300, window: '100ms' },
  { algorithm: 'token_bucket', limit: 5, window: '100ms' },
] as const)('gives the same decisions after a key is saved and restored at any time: %j', (definition) => {
  const use = fc.record({ cost: fc.integer({ min: -2, max: 6 }), afterMs: fc.integer({ min: 0, max: 60 }) })
  fc.assert(
    fc.property(fc.array(use, { maxLength: 12 }), fc.array(use, { maxLength: 12 }), (before, after) => {
      const limit = createLimit(definition)
      let nowMs = NOW_MS
      for (const { cost, afterMs } of before) {
        limit.charge('ann', cost, nowMs)
        nowMs += afterMs
      }
      const restored = createLimit(definition)
      for (const row of limit.rowsOf('ann', nowMs)) restored.restore(row)
      for (const { cost, afterMs } of after) {
        expect(restored.check('ann', Math.abs(cost), nowMs)).toEqual(
          limit.check('ann', Math.abs(cost), nowMs),
        )
        expect(restored.latestLease('ann')).toBe(limit.latestLease('ann'))
        nowMs += afterMs
      }
    }),
  )
})

it('saves a large concurrency limit compactly if few slots are in use', () => {
  const limit = createLimit({ algorithm: 'concurrency', limit: 1_000, lease: '10s' })
  for (let count = 0; count < 2; count++) limit.check('job', 1, NOW_MS)
  expect(limit.rowsOf('job', NOW_MS)).toEqual([
    { kind: 'use', key: 'job', cells: [NOW_MS + 10_000 + 1 / 128, 0, 1 / 128] },
  ])
  expect(limit.rowsOf('job', NOW_MS + 20_000)).toMatchObject([{ cells: [NOW_MS + 10_000 + 1 / 128] }])
})
