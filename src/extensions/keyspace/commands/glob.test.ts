import { expect, it } from 'vitest'
import { matchesGlob } from './glob.ts'

it.each([
  ['a*bc', 'abbc', 'abcb'],
  ['a?**', 'a\n', 'a'],
  ['[c-a]', 'b', 'd'],
  ['[^a\\]]', 'b', ']'],
  ['[ab', 'b', 'bb'],
  ['\\*\\', '*\\', 'a\\'],
  ['**', 'a', ''],
])('the pattern %j matches %j but not %j', (pattern, matching, other) => {
  expect([matching, other].map((text) => matchesGlob(pattern, text, { spend() {} }))).toEqual([true, false])
})
