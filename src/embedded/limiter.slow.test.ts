import { expect, it } from 'vitest'
import { ManualEnvironment } from '../base/environment.ts'
import { createLimiter } from './limiter.ts'

it('tracks at most 100,000 keys by default', () => {
  const limiter = createLimiter({ limit: 1, window: '1h' }, new ManualEnvironment())
  const keys = Array.from({ length: 120_000 }, (_, index) => `${index}`)
  for (const key of keys) limiter.check(key)
  const trackedCount = keys.filter((key) => limiter.check(key, 0).remaining === 0).length
  expect(trackedCount).toBeGreaterThan(90_000)
  expect(trackedCount).toBeLessThanOrEqual(100_000)
})
