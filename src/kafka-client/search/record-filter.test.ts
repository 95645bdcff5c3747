import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { containing } from './record-filter.ts'

it('finds a long substring exactly if String.includes does', () => {
  const runs = (minLength: number) =>
    fc
      .array(fc.constantFrom('a', 'b', 'a'.repeat(130), 'ab'.repeat(65)), { minLength })
      .map((parts) => parts.join(''))
  fc.assert(
    fc.property(runs(0), runs(4), fc.nat(600), fc.nat(1), (before, pattern, repeated, removed) => {
      const text = before + pattern.slice(0, repeated) + pattern.slice(removed)
      expect(containing(pattern)(Buffer.from(text))).toBe(text.includes(pattern))
    }),
  )
})

it('searches repetitive data for a long substring in linear time', () => {
  // Buffer.includes takes minutes for this input.
  expect(containing(`ab${'a'.repeat(500_000)}`)(Buffer.alloc(1 << 20, 'a'))).toBe(false)
})
