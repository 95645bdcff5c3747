import { describe, expect, it } from 'vitest'
import fc from '../../../../test/support/property.ts'
import { misparsesEscapedKeys } from '../../../base/json-text.ts'
import { type JsonPath, valueAt } from './json-path.ts'
import { isNestedWithin, textsAt } from './json-text.ts'

// JSON.parse is the oracle here. On Node.js releases where a backslash key corrupts it, that key is left out.
const NAMES = ['a', 'b', '', '"]}', 'é', misparsesEscapedKeys() ? 'c' : '\\']

/** JSON texts with blanks anywhere, names that come twice, and escapes. */
const jsonText: fc.Arbitrary<string> = fc.letrec<{ value: string }>((tie) => {
  const blanks = fc.constantFrom('', '', ' ', '\n\t ')
  const spaced = (text: fc.Arbitrary<string>): fc.Arbitrary<string> =>
    fc.tuple(blanks, text, blanks).map((parts) => parts.join(''))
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

describe('the text of JSON', () => {
  it('is cut to the values that paths lead to', () => {
    let isFound = 0
    fc.assert(
      fc.property(jsonText, fc.array(jsonPath, { maxLength: 6 }), (text, paths) => {
        const json: unknown = JSON.parse(text)
        const texts = textsAt(text, json, paths)
        expect(texts.map((one) => one && JSON.parse(one))).toEqual(paths.map((path) => valueAt(json, path)))
        isFound += texts.filter((one) => one !== undefined).length
      }),
      { numRuns: 2_000 },
    )
    expect(isFound).toBeGreaterThan(800)
  })

  it('keeps what would be lost in numbers', () => {
    const text = '{"id": 12345678901234567890, "total": 10.00}'
    expect(textsAt(text, JSON.parse(text), [['id'], ['total']])).toEqual(['12345678901234567890', '10.00'])
  })

  it('is that of the last member where several have one name', () => {
    for (const first of ['"}"', '1', '[2]', '{"b": 3}', '{"b": {"c": 4}}']) {
      const text = `{"a": ${first}, "a": {"b": {"c": 5}}}`
      expect(textsAt(text, JSON.parse(text), [['a', 'b', 'c']])).toEqual(['5'])
    }
    const text = '{"a": {"b": 1}, "a": 2}'
    expect(textsAt(text, JSON.parse(text), [['a', 'b'], ['a']])).toEqual([undefined, '2'])
  })

  it('is told when it is nested too deeply, whatever stands in strings', () => {
    expect(isNestedWithin('[[[]]]', 3)).toBe(true)
    expect(isNestedWithin('[[{}, [[', 3)).toBe(false)
    expect(isNestedWithin('["[[[[[\\"[[["]', 3)).toBe(true)
    expect(isNestedWithin('[],[],[],[],[]', 3)).toBe(true)
    expect(isNestedWithin('"[[[[', 3)).toBe(true)
  })
})
