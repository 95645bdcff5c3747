import { describe, expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { type JsonPath, valueAt } from './json-path.ts'
import { misparsesEscapedKeys } from './json-text.ts'
import { extractRecordJson, parseRecordJson } from './record-json.ts'

// JSON.parse is the oracle here. On Node.js releases where a backslash key corrupts it, that key is left out.
const NAMES = ['a', 'b', '', '"]}', 'é', misparsesEscapedKeys() ? 'c' : '\\']

/** Generates JSON texts with arbitrary whitespace, duplicate keys and escapes. */
const jsonText: fc.Arbitrary<string> = fc.letrec<{ value: string }>((tie) => {
  const whitespace = fc.constantFrom('', '', ' ', '\n\t ')
  const spaced = (text: fc.Arbitrary<string>): fc.Arbitrary<string> =>
    fc.tuple(whitespace, text, whitespace).map((parts) => parts.join(''))
  const name = fc.constantFrom(...NAMES.map((text) => JSON.stringify(text)), '"\\u0061"')
  const member = fc.tuple(spaced(name), tie('value')).map((parts) => parts.join(':'))
  return {
    value: spaced(
      fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(
          '1',
          '-0.50e1',
          '12345678901234567890',
          'true',
          'null',
          '"x"',
          '"a\\"]"',
          '"\\\\"',
          '[ ]',
          '{}',
        ),
        fc.array(tie('value'), { minLength: 1, maxLength: 3 }).map((values) => `[${values.join(',')}]`),
        fc.array(member, { minLength: 1, maxLength: 4 }).map((members) => `{${members.join(',')}}`),
      ),
    ),
  }
}).value

const jsonPath: fc.Arbitrary<JsonPath> = fc.array(
  fc.constantFrom<string | number>(...NAMES, 0, 1, 2, -1, -2),
  {
    maxLength: 4,
  },
)

function extract(text: string, paths: readonly JsonPath[]) {
  return extractRecordJson(Buffer.from(text), paths).map((raw) => raw?.toString())
}

describe('JSON text scanning', () => {
  it('extracts the source text of the value at each path', () => {
    let matchCount = 0
    fc.assert(
      fc.property(jsonText, fc.array(jsonPath, { maxLength: 6 }), (text, paths) => {
        const json: unknown = JSON.parse(text)
        const texts = extract(text, paths)
        expect(texts.map((extracted) => extracted && JSON.parse(extracted))).toEqual(
          paths.map((path) => valueAt(json, path)),
        )
        matchCount += texts.filter((extracted) => extracted !== undefined).length
      }),
      { numRuns: 2_000 },
    )
    expect(matchCount).toBeGreaterThan(800)
  })

  it('preserves the precision and formatting of numbers', () => {
    const text = '{"id": 12345678901234567890, "total": 10.00}'
    expect(extract(text, [['id'], ['total']])).toEqual(['12345678901234567890', '10.00'])
  })

  it('uses the last of duplicate keys', () => {
    for (const first of ['"}"', '1', '[2]', '{"b": 3}', '{"b": {"c": 4}}']) {
      const text = `{"a": ${first}, "a": {"b": {"c": 5}}}`
      expect(extract(text, [['a', 'b', 'c']])).toEqual(['5'])
    }
    const text = '{"a": {"b": 1}, "a": 2}'
    expect(extract(text, [['a', 'b'], ['a']])).toEqual([undefined, '2'])
  })

  it.each([
    ['the deepest nesting', true, `${'['.repeat(1_000)}1${']'.repeat(1_000)}`],
    ['deeper nesting', false, '['.repeat(1_001) + ']'.repeat(1_001)],
    ['brackets in a string', true, JSON.stringify(`"${'['.repeat(3_000)}`)],
    ['a byte order mark', true, `\ufeff${' '.repeat(3_000)}1`],
    ['more than 1 MiB', false, `${' '.repeat(1_100_000)}1`],
  ])('treats a value with %s as JSON: %s', (_, isAccepted, text) => {
    expect(parseRecordJson(Buffer.from(text)) !== null).toBe(isAccepted)
    expect(extract(text, [[]])[0] !== undefined).toBe(isAccepted)
  })

  it('agrees with JSON.parse on valid and on damaged text', () => {
    const damage = fc.tuple(fc.nat(), fc.nat(1), fc.constantFrom('', ...'{}[],:"0-.e\n\0'))
    fc.assert(
      fc.property(jsonText, jsonPath, damage, (valid, path, [position, removed, inserted]) => {
        const at = position % (valid.length + 1)
        for (const text of [valid, valid.slice(0, at) + inserted + valid.slice(at + removed)]) {
          const parsed = parseRecordJson(Buffer.from(text))
          const paths = [[], path.slice(0, 1), path]
          expect(extract(text, paths).map((raw) => raw && JSON.parse(raw))).toEqual(
            paths.map((each) => valueAt(parsed?.json, each)),
          )
        }
      }),
      { numRuns: 3_000 },
    )
  })
})

it('does not parse a record with a key that V8 would not hash', () => {
  expect(parseRecordJson(Buffer.from(`{"${'k'.repeat(16_384)}":0}`))).toBeNull()
})
