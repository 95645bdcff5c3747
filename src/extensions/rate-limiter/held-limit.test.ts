import { describe, expect, it } from 'vitest'
import { worstExcess } from '../../../test/support/passed.ts'
import fc from '../../../test/support/property.ts'
import { ByteAccount } from '../../base/byte-account.ts'
import { type GivenSlice, HeldLimit } from './held-limit.ts'
import { readRule } from './rule.ts'

const START_MS = 1_766_000_000_000

function leased(body: object): HeldLimit {
  const rule = readRule('all', { mode: 'leased', ...body })
  if (typeof rule === 'string') throw new Error(rule)
  return new HeldLimit(rule, 0.5, new ByteAccount(1_000_000), () => {})
}

/** A step in the life of a limit: what a broker does, and the time until the next. */
const step = fc.record({
  does: fc.constantFrom('ask-the-leader', 'get-a-slice', 'use-a-slice', 'use-a-slice', 'tell', 'die'),
  times: fc.integer({ min: 1, max: 40 }),
  afterMs: fc.integer({ min: 0, max: 15 }),
})

describe('slices of a leased limit', () => {
  it.each([
    { algorithm: 'sliding_log', limit: 100, window: '1s' },
    { algorithm: 'sliding_counter', limit: 300, window: '1s', rounding: 'conservative' },
    { algorithm: 'fixed_window', limit: 100, window: '1s' },
    { algorithm: 'token_bucket', limit: 100, window: '1s' },
    { algorithm: 'token_bucket', limit: 300, window: '3s', burst: 150 },
  ])('never let too much pass, whenever they are used, told of or lost: %j', (body) => {
    let usedUpCount = 0
    const lives = fc.array(step, { minLength: 100, maxLength: 400, size: 'max' })
    fc.assert(
      fc.property(lives, (steps) => {
        const limit = leased(body)
        const passed: number[] = []
        let slices: (GivenSlice & { used: number; endMs: number })[] = []
        let nowMs = START_MS
        for (const [id, { does, times, afterMs }] of steps.entries()) {
          if (does === 'ask-the-leader') {
            for (let count = 0; count < times && limit.waitMs('ann', 1, null, nowMs) === 0; count++) {
              limit.charge('ann', 1, nowMs)
              passed.push(nowMs)
            }
          } else if (does === 'get-a-slice') {
            const slice = limit.give(id, 'ann', times, 0, nowMs)
            if (slice !== null) slices.push({ ...slice, used: 0, endMs: nowMs + slice.lifeMs })
          } else if (does === 'use-a-slice') {
            for (const slice of slices)
              for (
                let count = 0;
                count < times && slice.used < slice.amount && nowMs < slice.endMs;
                count++
              ) {
                slice.used++
                passed.push(nowMs)
              }
          } else {
            if (does === 'tell') for (const { id, used } of slices) limit.takeBack(id, 'ann', used, nowMs)
            slices = []
          }
          nowMs += afterMs
        }
        const excess = worstExcess(limit.rule, passed)
        if (excess >= -1) usedUpCount++
        expect(excess).toBeLessThanOrEqual(0)
      }),
    )
    expect(usedUpCount).toBeGreaterThan(0)
  })

  it('are a small part, and what is not used of them comes back', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    const left = (afterMs = 0) => limit.verdict('ann', 0, null, START_MS + afterMs).remaining
    const slice = limit.give(1, 'ann', 50, 0, START_MS)
    expect(slice).toEqual({ id: 1, amount: 2, lifeMs: 100 })
    expect(limit.give(2, 'ann', 50, 2, START_MS)).toBeNull()
    expect(left()).toBe(98)
    limit.takeBack(1, 'ann', 1, START_MS)
    expect(left()).toBe(99)
  })

  it('are taken for used where their broker says nothing of them', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    limit.give(1, 'ann', 2, 0, START_MS)
    const left = (afterMs: number) => {
      limit.waitMs('ann', 1, null, START_MS + afterMs)
      return limit.verdict('ann', 0, null, START_MS + afterMs).remaining
    }
    expect(left(1_000)).toBe(98)
    expect(left(2_000)).toBe(98)
    // The broker was slow, and has not died: it counts twice, and nothing is over.
    limit.takeBack(1, 'ann', 2, START_MS + 2_000)
    expect(left(2_000)).toBe(96)
  })

  it('are not kept from others for long where the clock was put back', () => {
    const limit = leased({ limit: 100, window: '1m', algorithm: 'fixed_window' })
    limit.give(1, 'ann', 2, 0, START_MS)
    const thenMs = START_MS - 7_200_000
    const left = (afterMs: number) => {
      limit.waitMs('ann', 1, null, thenMs + afterMs)
      return limit.verdict('ann', 0, null, thenMs + afterMs).remaining
    }
    expect(left(0)).toBe(98)
    expect(left(60_000)).toBe(100)
  })

  it('end with the window that they are a part of', () => {
    const limit = leased({ limit: 100, window: '1s', algorithm: 'fixed_window' })
    expect(limit.give(1, 'ann', 2, 0, START_MS + 960)).toMatchObject({ lifeMs: 40 })
    limit.takeBack(1, 'ann', 2, START_MS + 1_001)
    expect(limit.verdict('ann', 0, null, START_MS + 1_001).remaining).toBe(100)
  })

  it('keep nobody waiting for ever', () => {
    const limit = leased({ limit: 100, window: '1h', algorithm: 'fixed_window' })
    limit.give(1, 'ann', 2, 0, START_MS)
    expect(limit.waitMs('ann', 99, null, START_MS)).toBe(100)
    expect(limit.waitMs('ann', 101, null, START_MS)).toBe(Number.POSITIVE_INFINITY)
  })
})
