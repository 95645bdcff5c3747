import { expect, it } from 'vitest'
import { jsonSamples } from '../../test/support/data/json-samples.ts'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { compareNumbers, parseJson, parseOpaqueJson, stringifyJson, unescapeJson } from './exact-json.ts'

it('writes opaque values as they were read, wherever they are moved', () => {
  for (const { text, spaced } of jsonSamples(500)) {
    const { items } = parseJson(`{"items": [0, {"n": 1.0, "p\\u0061yload": ${spaced} }]}`) as {
      items: object[]
    }
    expect(stringifyJson([undefined, { ...items[1], omitted: undefined }])).toBe(
      `[null,{"n":1,"payload":${text}}]`,
    )
    expect(stringifyJson(parseOpaqueJson(` ${spaced}\n`))).toBe(text)
  }
})

it.each([
  ['{"json":1.0,"json":2}', '{"json":2}'],
  ['{"json":{"a":1},"json":1.0}', '{"json":1.0}'],
  ['{"a":{"json":[1.0]},"a":{"json":[2.0]}}', '{"a":{"json":[2.0]}}'],
  ['{"a":{"json":1.0},"a":{}}', '{"a":{}}'],
  ['{"a":{"json":1.0},"a":null}', '{"a":null}'],
])('lets the last duplicate key win in %s', (text, expected) => {
  expect(stringifyJson(parseJson(text))).toBe(expected)
})

it('rejects only those other numbers that would become another integer', () => {
  for (const number of ['9007199254740993', '-9007199254740993', '1.00000000000000000001', '1e400', '1e-400'])
    expect(() => parseJson(`{"by": ${number}}`)).toThrow('in field by would be rounded')
  for (const number of ['9007199254740991', '1.0000000000000000000', '1e3', '0.10000000000000001'])
    expect(parseJson(`[true,${number}]`)).toEqual([true, Number(number)])
})

it('compares numbers of any size and form', () => {
  fc.assert(
    fc.property(fc.bigInt(), fc.integer({ min: -2, max: 2 }), (value, step) => {
      for (const form of [`${value}`, `${value}.00`, `${value}00E-2`])
        expect(Math.sign(compareNumbers(`${value + BigInt(step)}`, form)) + 0).toBe(Math.sign(step))
    }),
  )
})

it('decodes escapes once, and keeps other backslashes', () => {
  expect(unescapeJson(String.raw`\u5C71\n\/ \\u0041 \x`)).toBe('山\n/ \\u0041 \\x')
})
