import { expect, it } from 'vitest'
import { idFloorForTerm, TERMS_SKIPPED, timelineOf } from './unsafe-recovery-term-gap.ts'

it('skipping terms raises the IDs and the timeline, but an election keeps the timeline', () => {
  for (const [term, restoredTerm] of [
    [1, 0],
    [26_000, 0],
    [300_001, 300_000],
    [1, 300_000],
  ] as const) {
    expect(idFloorForTerm(term + TERMS_SKIPPED) - idFloorForTerm(term)).toBeGreaterThanOrEqual(1e11)
    expect(timelineOf(term + TERMS_SKIPPED, restoredTerm)).toBeGreaterThan(timelineOf(term, restoredTerm))
    expect(timelineOf(term + 1, restoredTerm)).toBe(timelineOf(term, restoredTerm))
  }
})

it('numbers start at 0 and stay safe integers in every term', () => {
  expect(idFloorForTerm(499)).toBe(0)
  expect(Number.isSafeInteger(idFloorForTerm(2 ** 31) + 1e14)).toBe(true)
})
