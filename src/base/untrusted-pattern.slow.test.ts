import { RE2JS } from 're2js'
import { describe, expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { runSteps } from './time-slice.ts'
import { compilePattern, type Pattern } from './untrusted-pattern.ts'

function compile(pattern: string): ((text: string) => boolean) | null {
  const matcher = compilePattern(pattern)
  return typeof matcher === 'string' ? null : (text) => runSteps(matcher.matches(text))
}

describe('compilePattern', () => {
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
        expect(compile(pattern)!(id)).toBe(new RegExp(`^(?:${pattern})$`).test(id))
      }),
      { numRuns: 2000 },
    )
  })

  it('agrees with the matcher of re2js on flags, assertions and Unicode', () => {
    const syntax = String.raw`(?i) (?m) (?s) ^ $ \A \z \b \B . .* a 😀 \n \pL [[:alpha:]] \Q.\E (?P<n>a) (?<m>a*)* [^\s\S] |`
    const texts = fc.array(fc.string({ unit: fc.constantFrom(...'aA.\né😀'), maxLength: 3 }), {
      minLength: 30,
    })
    fc.assert(
      fc.property(fc.shuffledSubarray(syntax.split(' '), { maxLength: 5 }), texts, (parts, texts) => {
        const reference = RE2JS.compile(parts.join(''))
        expect(texts.filter(compile(parts.join(''))!)).toEqual(
          texts.filter((text) => reference.matches(text)),
        )
      }),
      { numRuns: 500 },
    )
  })

  it('pauses within one long text', () => {
    const matcher = compilePattern('(?:.*a){500}') as Pattern
    expect([...matcher.matches('a'.repeat(1000))].length).toBeGreaterThan(100)
  })

  it('matches the whole id', () => {
    expect(compile('order')!('order-1')).toBe(false)
    expect(compile('order.*')!('order-1')).toBe(true)
    expect(compile('^order-\\d+$')!('order-17')).toBe(true)
  })

  it.each([
    '(',
    ')',
    '((',
    '[',
    '[b-a]',
    '*',
    'a**',
    'a{3,1}',
    'a{2000}',
    '\\',
    '\\y',
    '(?=a)',
    '(?<=a)b',
    '(a)\\1',
    'a*+',
    '(?>a)',
    '\\Z',
    'a{1001}',
  ])('rejects the pattern %s', (pattern) => {
    expect(compile(pattern)).toBe(null)
  })

  it('rejects patterns that are too large', () => {
    expect(compile('a'.repeat(2001))).toBe(null)
    expect(compile('((a{100}){100}){100}')).toBe(null)
    expect(compile('('.repeat(65) + ')'.repeat(65))).toBe(null)
    expect(compile('.'.repeat(201))).toBe(null)
    expect(compile('(?:abcdefgh){1000}')).toBe(null)
    expect(compile('a{0,1000}'.repeat(3))).toBe(null)
    expect(compile('\\pL'.repeat(5))).toBe(null)
    expect(compile('(?i)[B-\\x{1e942}]')).toBe(null)
    expect(compile('(?i)[B-\u{1e942}]')).toBe(null)
  })

  it('avoids catastrophic backtracking', () => {
    expect(compile('(a+)+b')!('a'.repeat(2000))).toBe(false)
    expect(compile('(a|a)*(a|a)*(a|a)*b')!('a'.repeat(2000))).toBe(false)
  })
})

it('rejects nested repetitions of an empty group, which would block the event loop', () => {
  expect(compile('(((){1000}){1000}){50}')).toBeNull()
  expect(compile('(){1000}a')?.('a')).toBe(true)
})
