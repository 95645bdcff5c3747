import { expect, it } from 'vitest'
import { compileWildcardPattern } from './wildcard-pattern.ts'

it.each([
  ['*', 'ann', 'ann'],
  ['*', '', ''],
  ['ann', 'ann', ''],
  ['ann', 'anna', null],
  ['/users/*', '/users/7', '7'],
  ['/users/*/posts/*', '/users/7/posts/8', '7*8'],
  ['/users/*/posts', '/users/posts', null],
  ['a*a', 'a', null],
  ['*ab*ab', 'ab', null],
  ['*ab*ab', 'abab', '*'],
  ['a.c', 'abc', null],
])('matching %s against %s captures %s', (pattern, text, captured) => {
  expect(compileWildcardPattern(pattern)(text)).toBe(captured)
})
