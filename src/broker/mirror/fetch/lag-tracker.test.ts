import { expect, it } from 'vitest'
import { LagTracker } from './lag-tracker.ts'

it('is unknown until the mirror reaches an end of the source', () => {
  const tracker = new LagTracker()
  tracker.add(1_000, 10)
  tracker.advance(9)
  expect(tracker.completeAtMs).toBeNull()
  tracker.advance(10)
  expect(tracker.completeAtMs).toBe(1_000)
})

it('does not take the lower high watermark of a new leader for progress', () => {
  const tracker = new LagTracker()
  tracker.add(1_000, 10)
  tracker.add(2_000, 5)
  tracker.advance(5)
  expect(tracker.completeAtMs).toBeNull()
})

it.each([3, 500])(
  'is never optimistic about a mirror that stays %i s behind, and keeps advancing',
  (behind) => {
    const tracker = new LagTracker()
    for (let second = 0; second < 5_000; second++) {
      tracker.add(second * 1_000, second)
      tracker.advance(second - behind)
      expect(tracker.completeAtMs ?? Number.NEGATIVE_INFINITY).toBeLessThanOrEqual((second - behind) * 1_000)
    }
    expect(tracker.completeAtMs).toBeGreaterThanOrEqual((4_999 - 2 * behind) * 1_000)
  },
)
