import { describe, expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { compileTransactionalIdPattern } from './transactional-id-pattern.ts'

describe('compileTransactionalIdPattern', () => {
  const pieces = fc.constantFrom(
    'a',
    'b',
    '-',
    '.',
    '\\d',
    '\\w',
    '[ab]',
    '[^a]',
    '[0-9-]',
    '(a|b)',
    '(?:ab|)',
    '\\.',
  )
  const quantified = fc
    .tuple(pieces, fc.constantFrom('', '', '*', '+', '?', '*?', '{2}', '{1,3}', '{0,}'))
    .map(([piece, times]) => piece + times)
  const sequences = fc.array(quantified, { minLength: 1, maxLength: 6 }).map((parts) => parts.join(''))
  const patterns = fc
    .array(sequences, { minLength: 1, maxLength: 3 })
    .map((parts) => (parts.length === 1 ? parts[0]! : parts.join('|')))
  const ids = fc.string({ unit: fc.constantFrom('a', 'b', '-', '.', '1'), maxLength: 8 })

  it('agrees with RegExp on the syntax that both support', () => {
    fc.assert(
      fc.property(patterns, ids, (pattern, id) => {
        expect(compileTransactionalIdPattern(pattern)!(id)).toBe(new RegExp(`^(?:${pattern})$`).test(id))
      }),
      { numRuns: 2000 },
    )
  })

  it('matches the whole id', () => {
    expect(compileTransactionalIdPattern('order')!('order-1')).toBe(false)
    expect(compileTransactionalIdPattern('order.*')!('order-1')).toBe(true)
    expect(compileTransactionalIdPattern('^order-\\d+$')!('order-17')).toBe(true)
  })

  it.each(['(', ')', '((', '[', '[b-a]', '*', 'a**', 'a{3,1}', 'a{2000}', '\\', '\\y', '(?=a)', '(?<n>a)'])(
    'rejects the pattern %s',
    (pattern) => {
      expect(compileTransactionalIdPattern(pattern)).toBe(null)
    },
  )

  it('rejects patterns that are too large', () => {
    expect(compileTransactionalIdPattern('a'.repeat(256))).toBe(null)
    expect(compileTransactionalIdPattern('((a{100}){100}){100}')).toBe(null)
    expect(compileTransactionalIdPattern('('.repeat(60) + ')'.repeat(60))).toBe(null)
  })

  it('avoids catastrophic backtracking', () => {
    expect(compileTransactionalIdPattern('(a+)+b')!('a'.repeat(2000))).toBe(false)
    expect(compileTransactionalIdPattern('(a|a)*(a|a)*(a|a)*b')!('a'.repeat(2000))).toBe(false)
  })
})

it('rejects nested repetitions of an empty group, which would block the event loop', () => {
  expect(compileTransactionalIdPattern('(((){1000}){1000}){50}')).toBeNull()
  expect(compileTransactionalIdPattern('(){1000}a')?.('a')).toBe(true)
})
