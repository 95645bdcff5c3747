import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { isJson } from './json-syntax.ts'

function isParsed(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

it('accepts exactly the texts that JSON.parse accepts', () => {
  const token = fc.constantFrom(
    ...'{}[]",:-+.01eE \n\\ué\ufeff',
    '"a"',
    '"a":',
    'true',
    'nul',
    '\\u00e9',
    '\\n',
  )
  const tokens = fc.array(token, { maxLength: 6 }).map((parts) => parts.join(''))
  const damaged = fc
    .tuple(fc.json({ maxDepth: 3 }), fc.nat(30), fc.nat(1), fc.option(token, { freq: 2 }))
    .map(([text, at, removed, added]) => `${text.slice(0, at)}${added ?? ''}${text.slice(at + removed)}`)
  fc.assert(
    fc.property(fc.oneof(tokens, damaged), (text) => isJson(Buffer.from(text)) === isParsed(text)),
    { numRuns: 3_000 },
  )
})

it('accepts any depth, and rejects invalid UTF-8', () => {
  expect(isJson(Buffer.from(`${'['.repeat(100_000)}${']'.repeat(100_000)}`))).toBe(true)
  expect(isJson(Buffer.from([0x22, 0xff, 0x22]))).toBe(false)
})
