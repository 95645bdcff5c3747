import fc from './seeded-fast-check.ts'

const NUMBERS = ['1.0', '-0', '1e400', '1E+2', '0.12345678901234567890123', '1234567890123456789', '7']
const STRINGS = ['"a b"', '"山田"', String.raw`"\\"`, String.raw`"}],\": "`]
const KEYS = ['"2"', '"1"', '"b"', '"a"', '"payload"', '"json"', '"toJSON"', String.raw`"\u5c71"`]

/** The tokens of JSON that `JSON.parse` and `JSON.stringify` would change. */
const { value: TOKENS } = fc.letrec<{ value: string[]; array: string[]; object: string[] }>((tie) => {
  const list = (open: string, items: string[][], close: string) => [
    open,
    ...items.flatMap((item, index) => (index === 0 ? item : [',', ...item])),
    close,
  ]
  const scalar = fc.oneof(fc.constantFrom(...NUMBERS, ...STRINGS, 'true'), fc.bigInt().map(String))
  const member = fc.tuple(fc.constantFrom(...KEYS), tie('value')).map(([key, value]) => [key, ':', ...value])
  return {
    value: fc.oneof({ maxDepth: 3 }, fc.tuple(scalar), tie('array'), tie('object')),
    array: fc.array(tie('value'), { maxLength: 4 }).map((items) => list('[', items, ']')),
    object: fc.array(member, { maxLength: 4 }).map((members) => list('{', members, '}')),
  }
})

/** Returns seeded JSON values, each without whitespace and with it. The first two are fixed. */
export function jsonSamples(count: number): { readonly text: string; readonly spaced: string }[] {
  const fixed = [['1.0'], [`{"2":[${NUMBERS}],"1":null}`]]
  return [...fixed, ...fc.sample(TOKENS, count - fixed.length)].map((tokens) => ({
    text: tokens.join(''),
    spaced: tokens.join(' '),
  }))
}
