import { describe, expect, it } from 'vitest'
import { worstExcess } from '../../../../test/support/checkers/rate-limit-overshoot.ts'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { ByteAccount } from '../../../base/byte-account.ts'
import { parseLimitRule } from '../rules/limit-rule.ts'
import { LeaderLimit, type QuotaGrant } from './leader-limit-state.ts'

const START_MS = 1_766_000_000_000

function leased(body: object): LeaderLimit {
  const rule = parseLimitRule('all', { mode: 'leased', ...body })
  if (typeof rule === 'string') throw new Error(rule)
  return new LeaderLimit(rule, 0.5, new ByteAccount(1_000_000), () => {})
}

/** A random broker action, and the delay before the next one. */
const step = fc.record({
  action: fc.constantFrom('ask-the-leader', 'get-a-slice', 'use-a-slice', 'use-a-slice', 'tell', 'die'),
  times: fc.integer({ min: 1, max: 40 }),
  afterMs: fc.integer({ min: 0, max: 15 }),
})

describe('quota slices of a leased limit', () => {
  it.each([
    { algorithm: 'sliding_log', limit: 100, window: '1s' },
    { algorithm: 'sliding_counter', limit: 300, window: '1s', rounding: 'conservative' },
    { algorithm: 'fixed_window', limit: 100, window: '1s' },
    { algorithm: 'token_bucket', limit: 100, window: '1s' },
    { algorithm: 'token_bucket', limit: 300, window: '3s', burst: 150 },
  ])('never exceed the limit, however they are used, reported or lost: %j', (body) => {
    let exhaustedCount = 0
    const histories = fc.array(step, { minLength: 100, maxLength: 400, size: 'max' })
    fc.assert(
      // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
      fc.property(histories, (steps) => {
        const limit = leased(body)
        const allowedTimes: number[] = []
        let slices: (QuotaGrant & { used: number; endMs: number })[] = []
        let nowMs = START_MS
        for (const [id, { action, times, afterMs }] of steps.entries()) {
          if (action === 'ask-the-leader') {
            for (let count = 0; count < times && limit.waitMs('ann', 1, null, nowMs) === 0; count++) {
              limit.charge('ann', 1, nowMs)
              allowedTimes.push(nowMs)
            }
          } else if (action === 'get-a-slice') {
            const slice = limit.grantQuota(id, 'ann', times, 0, nowMs)
            if (slice !== null) slices.push({ ...slice, used: 0, endMs: nowMs + slice.ttlMs })
          } else if (action === 'use-a-slice') {
            for (const slice of slices)
              for (
                let count = 0;
                count < times && slice.used < slice.amount && nowMs < slice.endMs;
                count++
              ) {
                slice.used++
                allowedTimes.push(nowMs)
              }
          } else {
            if (action === 'tell') limit.settleGrants('ann', slices, nowMs)
            slices = []
          }
          nowMs += afterMs
        }
        const excess = worstExcess(limit.rule, allowedTimes)
        if (excess >= -1) exhaustedCount++
        expect(excess).toBeLessThanOrEqual(0)
      }),
    )
    expect(exhaustedCount).toBeGreaterThan(0)
  })

  it('are a small fraction of the limit, and unused quota is returned', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    const remaining = (afterMs = 0) => limit.status('ann', 0, null, START_MS + afterMs).remaining
    const slice = limit.grantQuota(1, 'ann', 50, 0, START_MS)
    expect(slice).toEqual({ id: 1, amount: 2, ttlMs: 100 })
    expect(limit.grantQuota(2, 'ann', 50, 2, START_MS)).toBeNull()
    expect(remaining()).toBe(98)
    limit.settleGrants('ann', [{ id: 1, used: 1 }], START_MS)
    expect(remaining()).toBe(99)
  })

  it('count as fully used if the broker does not report back', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    limit.grantQuota(1, 'ann', 2, 0, START_MS)
    const remaining = (afterMs: number) => {
      limit.waitMs('ann', 1, null, START_MS + afterMs)
      return limit.status('ann', 0, null, START_MS + afterMs).remaining
    }
    expect(remaining(1_000)).toBe(98)
    expect(remaining(2_000)).toBe(98)
    // The broker was only slow. Its late report counts twice, so the limit is never exceeded.
    limit.settleGrants('ann', [{ id: 1, used: 2 }], START_MS + 2_000)
    expect(remaining(2_000)).toBe(96)
  })

  it('still expire if the clock is set back', () => {
    const limit = leased({ limit: 100, window: '1m', algorithm: 'fixed_window' })
    limit.grantQuota(1, 'ann', 2, 0, START_MS)
    const thenMs = START_MS - 7_200_000
    const remaining = (afterMs: number) => {
      limit.waitMs('ann', 1, null, thenMs + afterMs)
      return limit.status('ann', 0, null, thenMs + afterMs).remaining
    }
    expect(remaining(0)).toBe(98)
    expect(remaining(60_000)).toBe(100)
  })

  it('expire at the end of their window', () => {
    const limit = leased({ limit: 100, window: '1s', algorithm: 'fixed_window' })
    expect(limit.grantQuota(1, 'ann', 2, 0, START_MS + 960)).toMatchObject({ ttlMs: 40 })
    limit.settleGrants('ann', [{ id: 1, used: 2 }], START_MS + 1_001)
    expect(limit.status('ann', 0, null, START_MS + 1_001).remaining).toBe(100)
  })

  it('delay other checks only until they expire', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    limit.grantQuota(1, 'ann', 2, 0, START_MS)
    expect(limit.waitMs('ann', 99, null, START_MS)).toBe(100)
    expect(limit.waitMs('ann', 101, null, START_MS)).toBe(Number.POSITIVE_INFINITY)
  })
})
