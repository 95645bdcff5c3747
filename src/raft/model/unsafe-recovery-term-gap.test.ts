import { expect, it } from 'vitest'
import { idFloorForTerm, TERMS_SKIPPED } from './unsafe-recovery-term-gap.ts'

it('skipping terms gives higher numbers than the original log reaches in 500 more elections', () => {
  for (let term = 0; term < 3000; term++)
    expect(idFloorForTerm(term + TERMS_SKIPPED) - idFloorForTerm(term + 500)).toBe(1e12)
})

it('numbers start at 0 and stay safe integers in every term', () => {
  expect(idFloorForTerm(499)).toBe(0)
  expect(Number.isSafeInteger(idFloorForTerm(2 ** 31) + 1e15)).toBe(true)
})
