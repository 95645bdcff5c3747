import { Ajv } from 'ajv'
import { describe, expect, it } from 'vitest'
import { CIRCUIT_BREAKER_SCHEMA, CircuitBreaker } from './circuit-breaker.ts'
import {
  type AttemptResult,
  classifyResponse,
  parseRetryAfterMs,
  WEBHOOK_RETRY_SCHEMA,
  type WebhookRetrySettings,
  webhookRetryDelayMs,
} from './retry-policy.ts'

const NOW_MS = Date.UTC(2026, 11, 24, 18)

function retryDelays(settings: WebhookRetrySettings, random = 0.5): (number | null)[] {
  expect(new Ajv().validate(WEBHOOK_RETRY_SCHEMA, settings)).toBe(true)
  const delays: (number | null)[] = []
  do delays.push(webhookRetryDelayMs(settings, delays.length + 1, random))
  while (delays.at(-1) !== null)
  return delays
}

describe('delivery retries', () => {
  it('back off from 1 s and continue for about a day, unless configured otherwise', () => {
    expect(retryDelays({}).slice(0, 6)).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, 60_000])
    expect(Math.round(retryDelays({}).reduce<number>((sum, ms) => sum + (ms ?? 0), 0) / 3_600_000)).toBe(28)
    expect(retryDelays({ profile: 'short' })).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, null])
    expect(retryDelays({ profile: 'long' })).toHaveLength(8)
    expect(retryDelays({ profile: 'long', schedule_ms: [5, 0] })).toEqual([5, 0, null])
    expect(retryDelays({ schedule_ms: [] })).toEqual([null])
  })

  it('have a jitter of 20 percent by default, which can be disabled', () => {
    expect(retryDelays({ schedule_ms: [1_000] }, 0)).toEqual([800, null])
    expect(retryDelays({ schedule_ms: [1_000] }, 1 - Number.EPSILON)).toEqual([1_200, null])
    expect(retryDelays({ schedule_ms: [1_000], jitter: 0 }, 0.9)).toEqual([1_000, null])
  })
})

describe('Retry-After parsing', () => {
  it.each([
    ['0', 0],
    ['120', 120_000],
    [' 7 ', 7_000],
    ['5.5', 6_000],
    ['0.001', 1_000],
    ['86400', 7_200_000],
    ['99999999999999999999999', 7_200_000],
    ['9'.repeat(400), 7_200_000],
    [String(NOW_MS / 1_000 + 60), 60_000],
    [`${NOW_MS / 1_000 + 60}.25`, 61_000],
    [String(NOW_MS + 1_500), 1_500],
    [String(NOW_MS / 1_000 - 60), 0],
    ['2026-12-24T19:01:00+01:00', 60_000],
    ['7, 9', 7_000],
    ['Thu, 24 Dec 2026 18:01:00 GMT, Thu, 24 Dec 2026 18:02:00 GMT', 60_000],
    ['Thu, 24 Dec 2026 18:01:00 UTC', 60_000],
    ['Thu, 24 Dec 2026 14:31:00 -0330', 60_000],
    ['24 Dec 2026 18:01:00 +0000', 60_000],
    ['Fri, 4 Dec 2026 18:01:00 +0000', 0],
    ['Thu, 24 Dec 2026 18:01:00 GMT', 60_000],
    ['Thursday, 24-Dec-26 18:01:00 GMT', 60_000],
    ['Thu Dec 24 18:01:00 2026', 60_000],
    ['Tue Jan  5 18:01:00 2027', 7_200_000],
    ['Thu, 24 Dec 2026 17:59:60 GMT', 0],
    ['Sun, 06 Nov 1994 08:49:37 GMT', 0],
    ['Sunday, 06-Nov-94 08:49:37 GMT', 0],
    ['Friday, 01-Jan-76 00:00:00 GMT', 7_200_000],
    ['Friday, 01-Jan-77 00:00:00 GMT', 0],
  ])('parses %j', (value, waitMs) => {
    expect(parseRetryAfterMs(value, NOW_MS)).toBe(waitMs)
  })

  it.each([-3_600_000, 3_600_000])("is not affected by a receiver's clock that is off by %d ms", (skewMs) => {
    const dateOf = (ms: number) => new Date(NOW_MS + skewMs + ms).toUTCString()
    expect(parseRetryAfterMs(dateOf(5_000), NOW_MS, dateOf(0))).toBe(5_000)
    expect(parseRetryAfterMs(String((NOW_MS + skewMs) / 1_000 + 5), NOW_MS, dateOf(0))).toBe(5_000)
  })

  it('resolves a two-digit year across a century boundary', () => {
    expect(parseRetryAfterMs('Friday, 01-Jan-00 00:00:10 GMT', Date.UTC(2099, 11, 31, 23, 59, 50))).toBe(
      20_000,
    )
  })

  it.each([
    undefined,
    '',
    'soon',
    '-1',
    '1.5.1',
    'Infinity',
    '0x10',
    '2026-12-24T18:01:00',
    'Thu, 24 Dec 2026 18:01:00 CET',
    'Thu, 24 dec 2026 18:01:00 GMT',
    'Thu, 24 Foo 2026 18:01:00 GMT',
    'Thu, 31 Feb 2026 18:01:00 GMT',
    'Thu, 24 Dec 2026 24:01:00 GMT',
    'Thu, 00 Dec 2026 18:01:00 GMT',
  ])('returns null for %j', (value) => {
    expect(parseRetryAfterMs(value, NOW_MS)).toBeNull()
  })
})

describe('response classification', () => {
  it.each<[number, string | undefined, AttemptResult]>([
    [200, undefined, 'delivered'],
    [204, '10', 'delivered'],
    [301, undefined, 'failed'],
    [400, undefined, 'failed'],
    [404, '10', 'failed'],
    [410, undefined, 'gone'],
    [429, undefined, 'throttled'],
    [500, '10', 'failed'],
    [503, undefined, 'failed'],
    [503, 'soon', 'failed'],
    [503, '10', 'throttled'],
    [503, 'Thu, 24 Dec 2026 18:01:00 GMT', 'throttled'],
  ])('classifies status %d with Retry-After %s as %s', (status, retryAfter, expected) => {
    expect(classifyResponse(status, retryAfter)).toBe(expected)
  })
})

it('validates circuit breaker settings against the schema', () => {
  const settings = { failure_ratio: 1, window: 1, min_requests: 1_000, open_ms: 100 }
  expect(new Ajv().validate(CIRCUIT_BREAKER_SCHEMA, settings)).toBe(true)
  const breaker = new CircuitBreaker(settings)
  expect(breaker.recordFailure(breaker.acquire(), 0)).toBe('opened')
  expect(new Ajv().validate(CIRCUIT_BREAKER_SCHEMA, { ...settings, window: 0 })).toBe(false)
})
