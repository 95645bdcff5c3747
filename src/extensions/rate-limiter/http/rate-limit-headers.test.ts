import { getRateLimits } from 'ratelimit-header-parser'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { type LimitRule, parseLimitRule } from '../rules/limit-rule.ts'
import { RATE_LIMIT_HEADER_STYLES, rateLimitHeaders } from './rate-limit-headers.ts'

const NOW_MS = 1_790_000_000_500
const rule = parseLimitRule('login', { limit: 10, window: '1m' }) as LimitRule
const result = { allowed: false, remaining: 3, resetMs: 20_100, retryAfterMs: 20_100 }

describe('rate limit headers read by a third-party parser', () => {
  // The parser reads the clock.
  beforeAll(() => void vi.useFakeTimers({ now: NOW_MS, toFake: ['Date'] }))
  afterAll(() => void vi.useRealTimers())

  it.each(RATE_LIMIT_HEADER_STYLES)('report the limit, remaining quota and reset time: %s', (form) => {
    const [found, ...others] = getRateLimits(rateLimitHeaders(result, rule, form, NOW_MS))
    // For draft 6, the parser returns the policy as a separate limit.
    expect(others).toEqual(form === 'draft-6' ? [{ limit: 10, window: 60, retryAfter: 21 }] : [])
    expect(found).toMatchObject({ limit: 10, remaining: 3, retryAfter: 21 })
    const lateMs = found!.reset!.getTime() - NOW_MS - result.resetMs
    expect(lateMs).toBeGreaterThanOrEqual(0)
    expect(lateMs).toBeLessThan(1_000)
  })

  it('include the limit name and window in the latest format', () => {
    const [found] = getRateLimits(rateLimitHeaders(result, rule, 'ratelimit', NOW_MS))
    expect(found).toMatchObject({ identifier: 'login', window: 60 })
  })
})

it('rounds X-RateLimit-Reset up to whole seconds', () => {
  const headers = rateLimitHeaders({ ...result, resetMs: 600 }, rule, 'x-ratelimit', NOW_MS)
  expect(headers['X-RateLimit-Reset']).toBe('1790000002')
})

it.each([
  [{ algorithm: 'concurrency', limit: 2, lease: '1m' }, '"jobs";q=2;qu="concurrent-requests"'],
  [{ algorithm: 'fixed_window', limit: 2, window: 'month' }, '"jobs";q=2'],
  [{ limit: 2, window: '1500ms' }, '"jobs";q=2'],
])('omits the policy window unless it is a fixed whole number of seconds: %j', (definition, policy) => {
  const headers = rateLimitHeaders(
    result,
    parseLimitRule('jobs', definition) as LimitRule,
    'ratelimit',
    NOW_MS,
  )
  expect(headers['RateLimit-Policy']).toBe(policy)
})
