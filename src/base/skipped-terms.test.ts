import { expect, it } from 'vitest'
import { leastNumberIn, TERMS_SKIPPED } from './skipped-terms.ts'

it('a copy goes on beyond the numbers of a log that had 500 more elections', () => {
  for (let term = 0; term < 3000; term++)
    expect(leastNumberIn(term + TERMS_SKIPPED) - leastNumberIn(term + 500)).toBe(1e12)
})

it('numbers begin small, and stay exact in any term', () => {
  expect(leastNumberIn(499)).toBe(0)
  expect(Number.isSafeInteger(leastNumberIn(2 ** 31) + 1e15)).toBe(true)
})
