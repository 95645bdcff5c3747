import { expect, it } from 'vitest'
import { escapeBytes, escapeStart, unescapeBytes } from './escaped-text.ts'

it.each([
  ['caf\xc3\xa9', 'café'],
  ['{"a":"\\n"}', '{"a":"\\n"}'],
  ['\\x41', '\\x5cx41'],
  ['\\\0', '\\\\x00'],
  ['a\xff\\\n', 'a\\xff\\x5c\\x0a'],
  ['\xef\xbb\xbf', '\ufeff'],
  ['\xed\xa0\x80', '\\xed\\xa0\\x80'],
])('converts the bytes %j to %j and back', (bytes, text) => {
  expect(escapeBytes(bytes)).toBe(text)
  expect(unescapeBytes(text)).toBe(bytes)
})

it('shortens text at a character boundary', () => {
  expect([3, 4, 5].map((max) => escapeStart('\xc3\xa9\xc3\xa9', max))).toEqual(['é', 'éé', 'éé'])
})
