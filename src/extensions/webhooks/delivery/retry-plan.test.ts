import { Ajv } from 'ajv'
import { describe, expect, it } from 'vitest'
import { Breaker } from './breaker.ts'
import { pauseMs, type RetrySettings, retryAfterMs, type Verdict, verdictOf } from './retry-plan.ts'
import { BREAKER, RETRY } from './shapes.ts'

const NOW_MS = Date.UTC(2026, 11, 24, 18)

function pauses(settings: RetrySettings, random = 0.5): (number | null)[] {
  expect(new Ajv().validate(RETRY, settings)).toBe(true)
  const found: (number | null)[] = []
  do found.push(pauseMs(settings, found.length + 1, random))
  while (found.at(-1) !== null)
  return found
}

describe('retries of deliveries', () => {
  it('come after 1, 2, 4, 8 and 16 seconds and continue for about a day, or as settings say', () => {
    expect(pauses({}).slice(0, 6)).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, 60_000])
    expect(Math.round(pauses({}).reduce<number>((sum, ms) => sum + (ms ?? 0), 0) / 3_600_000)).toBe(28)
    expect(pauses({ profile: 'short' })).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, null])
    expect(pauses({ profile: 'long' })).toHaveLength(8)
    expect(pauses({ profile: 'long', schedule_ms: [5, 0] })).toEqual([5, 0, null])
    expect(pauses({ schedule_ms: [] })).toEqual([null])
  })

  it('are spread by a fifth, or exact', () => {
    expect(pauses({ schedule_ms: [1_000] }, 0)).toEqual([800, null])
    expect(pauses({ schedule_ms: [1_000] }, 1 - Number.EPSILON)).toEqual([1_200, null])
    expect(pauses({ schedule_ms: [1_000], jitter: 0 }, 0.9)).toEqual([1_000, null])
  })
})

describe('a Retry-After', () => {
  it.each([
    ['0', 0],
    ['120', 120_000],
    [' 7 ', 7_000],
    ['99999999999999999999999', 86_400_000],
    ['Thu, 24 Dec 2026 18:01:00 GMT', 60_000],
    ['Thursday, 24-Dec-26 18:01:00 GMT', 60_000],
    ['Thu Dec 24 18:01:00 2026', 60_000],
    ['Tue Jan  5 18:01:00 2027', 86_400_000],
    ['Thu, 24 Dec 2026 17:59:60 GMT', 0],
    ['Sun, 06 Nov 1994 08:49:37 GMT', 0],
    ['Sunday, 06-Nov-94 08:49:37 GMT', 0],
    ['Friday, 01-Jan-76 00:00:00 GMT', 86_400_000],
    ['Friday, 01-Jan-77 00:00:00 GMT', 0],
  ])('%j is understood', (value, waitMs) => {
    expect(retryAfterMs(value, NOW_MS)).toBe(waitMs)
  })

  it('looks ahead over the end of a century', () => {
    expect(retryAfterMs('Friday, 01-Jan-00 00:00:10 GMT', Date.UTC(2099, 11, 31, 23, 59, 50))).toBe(20_000)
  })

  it.each([
    undefined,
    '',
    'soon',
    '-1',
    '1.5',
    '0x10',
    '2026-12-24T18:01:00Z',
    'Thu, 24 Dec 2026 18:01:00 CET',
    'Thu, 24 dec 2026 18:01:00 GMT',
    'Thu, 24 Foo 2026 18:01:00 GMT',
    'Thu, 31 Feb 2026 18:01:00 GMT',
    'Thu, 24 Dec 2026 24:01:00 GMT',
    'Thu, 00 Dec 2026 18:01:00 GMT',
  ])('%j asks for nothing', (value) => {
    expect(retryAfterMs(value, NOW_MS)).toBeNull()
  })
})

describe('an answer', () => {
  it.each<[number, string | undefined, Verdict]>([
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
  ])('with status %d and Retry-After %s means %s', (status, retryAfter, verdict) => {
    expect(verdictOf(status, retryAfter)).toBe(verdict)
  })
})

it('settings of a breaker have a shape', () => {
  const settings = { failure_ratio: 1, window: 1, min_requests: 1_000, open_ms: 100 }
  expect(new Ajv().validate(BREAKER, settings)).toBe(true)
  const breaker = new Breaker(settings)
  expect(breaker.failed(breaker.began(), 0)).toBe('opened')
  expect(new Ajv().validate(BREAKER, { ...settings, window: 0 })).toBe(false)
})
