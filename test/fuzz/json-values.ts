import { misparsesEscapedKeys } from '../../src/base/json-text.ts'
import type { Random } from './random.ts'

/** Common property names, and edge cases for parsers and JavaScript objects. */
export const MEMBER_NAMES = [
  ...[
    'id',
    'type',
    'data',
    'items',
    'a',
    'b',
    '__proto__',
    'constructor',
    'hasOwnProperty',
    'length',
    '0',
    '-1',
  ],
  ...[
    '',
    ' ',
    'first name',
    'ü',
    '\u{1f600}',
    "it's",
    '"',
    // JSON.parse is the oracle, so leave out the keys that corrupt it on some Node.js releases.
    ...(misparsesEscapedKeys() ? [] : ['\\', '\\"']),
    'a\nb',
    '\u0000',
    '\u2028',
    ']',
    '$',
    '.',
  ],
]

const SCALARS = [
  ...['0', '-0', '1', '12345678901234567890', '1.50', '1e3', '1E+400', '-1.5e-3', 'true', 'false', 'null'],
  ...['""', '"a"', '"\\u0061\\n\\\\\\""', '"\\ud83d\\ude00"', '"}]\\",:"', '"invoice.paid"', '"7"'],
]
const WHITESPACE = ['', '', '', ' ', '\n', '\t \r\n']

/** Generates JSON text with unusual whitespace, escapes and duplicate keys. */
export function randomJson(random: Random, depth: number): string {
  const blank = (): string => random.pick(WHITESPACE)
  if (depth === 0 || random.chance(0.3)) return random.pick(SCALARS)
  const parts = Array.from(
    { length: random.below(5) },
    () => `${blank()}${randomJson(random, depth - 1)}${blank()}`,
  )
  if (random.chance(0.4)) return `[${parts.length === 0 ? blank() : parts.join(',')}]`
  const members = parts.map(
    (part) => `${blank()}${nameText(random, random.pick(MEMBER_NAMES))}${blank()}:${part}`,
  )
  return `{${members.length === 0 ? blank() : members.join(',')}}`
}

function nameText(random: Random, name: string): string {
  if (random.chance(0.7)) return JSON.stringify(name)
  return `"${[...name].map((one) => one.split('').map(escaped).join('')).join('')}"`
}

function escaped(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
}
