import { misparsesEscapedKeys } from '../../src/base/json-text.ts'
import type { Chance } from './chance.ts'

/** Names of members: usual ones, and those that parsers and objects stumble over. */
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

const PLAIN = [
  ...['0', '-0', '1', '12345678901234567890', '1.50', '1e3', '1E+400', '-1.5e-3', 'true', 'false', 'null'],
  ...['""', '"a"', '"\\u0061\\n\\\\\\""', '"\\ud83d\\ude00"', '"}]\\",:"', '"invoice.paid"', '"7"'],
]
const BLANKS = ['', '', '', ' ', '\n', '\t \r\n']

/** The text of some JSON value, with blanks and escapes as few write them, and members that come twice. */
export function someJson(chance: Chance, depth: number): string {
  const blank = (): string => chance.pick(BLANKS)
  if (depth === 0 || chance.is(0.3)) return chance.pick(PLAIN)
  const parts = Array.from(
    { length: chance.below(5) },
    () => `${blank()}${someJson(chance, depth - 1)}${blank()}`,
  )
  if (chance.is(0.4)) return `[${parts.length === 0 ? blank() : parts.join(',')}]`
  const members = parts.map(
    (part) => `${blank()}${nameText(chance, chance.pick(MEMBER_NAMES))}${blank()}:${part}`,
  )
  return `{${members.length === 0 ? blank() : members.join(',')}}`
}

function nameText(chance: Chance, name: string): string {
  if (chance.is(0.7)) return JSON.stringify(name)
  return `"${[...name].map((one) => one.split('').map(escaped).join('')).join('')}"`
}

function escaped(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
}
