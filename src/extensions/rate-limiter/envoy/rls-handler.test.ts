import { expect, it } from 'vitest'
import { LimiterFixture } from '../../../../test/support/fixtures/limiter-fixture.ts'
import { LimitChecker } from '../local/limit-checker.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { shouldRateLimit } from './rls-handler.ts'

/** Creates a limiter with one rule, and a function that sends a matching Envoy request. */
function createFixture(rule: Omit<LimitRule, 'name'>) {
  const limiter = new LimiterFixture()
  limiter.set({ one: { ...rule, match: { a: 'b' } } }, 'edge')
  const limits = new LimitChecker(limiter.port())
  const descriptor = { entries: [{ key: 'a', value: 'b' }], hitsAddend: null, isNegativeHits: false }
  const request = () =>
    shouldRateLimit(limits, { domain: 'edge', descriptors: [descriptor], hitsAddend: 0 }, null)
  return { limiter, request }
}

it("applies the limit's on_error policy when the leader is unavailable", async () => {
  for (const [onError, code] of [
    ['allow', 'OK'],
    ['deny', 'OVER_LIMIT'],
  ] as const) {
    const { limiter, request } = createFixture({ limit: 5, window: '1m', on_error: onError })
    expect(await request()).toMatchObject([{ code: 'OK', limit: { name: 'one' } }])
    limiter.isAvailable = false
    expect(await request()).toEqual([{ code, limit: null }])
  }
})

it.each([
  ['1s', { unit: 'SECOND', multiplier: 1 }],
  ['90s', { unit: 'SECOND', multiplier: 90 }],
  ['60m', { unit: 'HOUR', multiplier: 1 }],
  ['7d', { unit: 'DAY', multiplier: 7 }],
  ['month', { unit: 'MONTH', multiplier: 1 }],
  ['500ms', null],
])('converts a window of %s to Envoy units', async (window, expected) => {
  expect(await createFixture({ limit: 5, window, algorithm: 'fixed_window' }).request()).toMatchObject([
    { limit: { window: expected } },
  ])
})
