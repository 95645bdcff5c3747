import { expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import {
  hasLongKey,
  isJson,
  parseJsonEnvelope,
  parseJsonEnvelopeInSteps,
  type RawJson,
} from './json-syntax.ts'

/** Returns the parsed value, or undefined after a syntax error. */
function attempt(parse: () => unknown): unknown {
  try {
    return parse()
  } catch (error) {
    if (error instanceof SyntaxError) return undefined
    throw error
  }
}

const parseEnvelope = (text: string) => parseJsonEnvelope(Buffer.from(text), ['payload'])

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
    fc.property(fc.oneof(tokens, damaged), (text) => {
      const parsed = attempt(() => JSON.parse(text))
      expect(isJson(Buffer.from(text))).toBe(parsed !== undefined)
      if (text.includes('__proto__')) return
      try {
        expect(attempt(() => parseEnvelope(text))).toEqual(parsed)
      } catch (error) {
        if (!(error instanceof RangeError)) throw error
        expect(error.message).toContain('would be rounded')
      }
    }),
    { numRuns: 3_000 },
  )
})

it('accepts any depth, and rejects invalid UTF-8', () => {
  expect(isJson(Buffer.from(`${'['.repeat(100_000)}${']'.repeat(100_000)}`))).toBe(true)
  expect(isJson(Buffer.from([0x22, 0xff, 0x22]))).toBe(false)
})

it('stops scanning a raw field that nests without end', () => {
  const text = `{"payload":${'['.repeat(1_000_001)}${']'.repeat(1_000_001)}}`
  expect(() => void parseEnvelope(text)).toThrow('invalid JSON')
})

it.each([
  ['9007199254740993', 0],
  ['[1.0, [ ], "é\\u00e9]"]', 2],
  ['{"__proto__": {"payload": -0}}', 2],
])('keeps the text of the raw field %s', (text, depth) => {
  const [{ payload }] = parseEnvelope(`[{"p\\u0061yload": ${text} }]`) as [{ payload: RawJson }]
  expect([String(payload.bytes), payload.depth]).toEqual([text, depth])
})

it.each([
  ['invalid JSON', '{"payload": [1,]}'],
  ['forbidden key', '{"__proto__": 1}'],
  ['levels of nesting', '['.repeat(100_000)],
  ['different keys', `[${Array.from({ length: 1_001 }, (_, key) => `{"${key}":0}`)}]`],
  ['more than 16000 values', `[${'0,'.repeat(16_000)}0]`],
])('rejects an envelope with the error "%s"', (message, text) => {
  expect(() => parseEnvelope(text)).toThrow(message)
})

it.each([
  ['{"LONG":0}', true],
  ['[{"a\\"":"\\\\","LONG" \n:0}, invalid', true],
  ['{"a":"LONG","b":["LONG"]}', false],
  ['["\\"LONG\\":"]', false],
  ['{"LONG', false],
])('checks %j for a long key', (json, expected) => {
  expect(hasLongKey(Buffer.from(json.replaceAll('LONG', 'k'.repeat(16_001))))).toBe(expected)
})

it('pauses within a long string or array, and allows other scans meanwhile', () => {
  for (const long of [`"${'\\"é'.repeat(150_000)}"`, `[${'1,'.repeat(300_000)}1]`]) {
    const steps = parseJsonEnvelopeInSteps(Buffer.from(`{"payload":{"a":[${long}]}}`), ['payload'])
    let step = steps.next()
    let pauseCount = 0
    for (; !step.done; step = steps.next()) pauseCount += Number(isJson(Buffer.from('[[[{"b":1}]]]')))
    expect(pauseCount).toBeGreaterThanOrEqual(2)
    expect((step.value as { payload: RawJson }).payload.bytes.length).toBe(Buffer.byteLength(long) + 8)
  }
})
