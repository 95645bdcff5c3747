import { expect, it } from 'vitest'
import { ManualEnvironment } from '../base/environment.ts'
import { createLimiter, type LimitDefinition } from '../index.ts'

it('allows requests up to the limit and refills over time', () => {
  const environment = new ManualEnvironment()
  const limiter = createLimiter({ limit: 2, window: '1s' }, environment)
  expect([1, 2, 3].map(() => limiter.check('ann').allowed)).toEqual([true, true, false])
  expect(limiter.check('bob', 2).allowed).toBe(true)
  environment.advance(500)
  expect(limiter.check('ann')).toEqual({ allowed: true, remaining: 0, resetMs: 500, retryAfterMs: 0 })
  limiter.refund('ann')
  expect(limiter.check('ann', 0).remaining).toBe(1)
  limiter.penalty('ann', 3)
  expect(limiter.check('ann')).toMatchObject({ allowed: false, retryAfterMs: 1500 })
  limiter.reset('ann')
  limiter.block('ann', '10s')
  expect(limiter.check('ann')).toMatchObject({ allowed: false, retryAfterMs: 10_000 })
})

it.each([
  ['leaky_bucket', 'gcra', { limit: 10, window: '1s' }],
  ['leaky_bucket', 'gcra', { limit: 10, window: '1s', burst: 3 }],
  ['sliding_window', 'sliding_counter', { limit: 5, window: '1s' }],
  ['sliding_window', 'sliding_counter', { limit: 300, window: '1s', parts: 4, rounding: 'conservative' }],
] as const)('%s decides exactly like %s: %j', (alias, algorithm, definition) => {
  const resultsOf = (name: typeof alias | typeof algorithm | 'token_bucket', fields: LimitDefinition) => {
    const environment = new ManualEnvironment()
    const limiter = createLimiter({ ...fields, algorithm: name }, environment)
    return Array.from({ length: 1_000 }, () => {
      environment.advance(2)
      return limiter.check('ann')
    })
  }
  const results = resultsOf(alias, definition)
  expect(results).toEqual(resultsOf(algorithm, definition))
  expect(results).not.toEqual(resultsOf('token_bucket', { limit: definition.limit, window: '1s' }))
})

it('acquires a concurrency slot and releases it only once', () => {
  const limiter = createLimiter({ algorithm: 'concurrency', limit: 1, lease: '1m' }, new ManualEnvironment())
  const lease = limiter.acquire('job')
  expect(lease).not.toBeNull()
  expect(limiter.acquire('job')).toBeNull()
  expect([limiter.release('job', lease!), limiter.release('job', lease!)]).toEqual([true, false])
  expect(limiter.acquire('job')).not.toBeNull()
})

it.each([
  [{ limit: -5, window: '1m' }, 'limit must be an integer from 1 to 1000000000; got -5'],
  [{ limit: 5 }, 'window is required for a rate limit: a duration such as 1m'],
  [{ limit: 5, window: '1 minute' }, 'window must be a duration such as'],
  [{ limit: 5, window: 'day' }, 'for token_bucket; only fixed_window supports calendar windows'],
  [{ limit: 5, window: '1m', brust: 7 }, 'unknown field "brust"; valid fields: algorithm, limit'],
  [
    { limit: 5, window: '1m', parts: 7 },
    'parts is not valid with the token_bucket algorithm; it applies only to sliding_counter, sliding_window',
  ],
  [
    { limit: 257, window: '1m', algorithm: 'sliding_log' },
    'limit must be at most 256 for the sliding_log algorithm',
  ],
  [JSON.parse('{"limit":5,"window":"1m","__proto__":{"burst":7}}'), 'unknown field "__proto__"'],
])('rejects an invalid definition with a helpful error: %j', (definition, message) => {
  expect(() => createLimiter(definition as never)).toThrow(message)
})

it('rejects an invalid cost', () => {
  const limiter = createLimiter({ limit: 5, window: '1m' })
  for (const cost of [Number.NaN, -1, 0.5, Number.POSITIVE_INFINITY])
    expect(() => limiter.check('ann', cost)).toThrow('the cost of a rate limit check must be an integer')
})
