import { describe, expect, it } from 'vitest'
import { decodeText, nonBlankLines } from './text.ts'

describe('decodeText', () => {
  it('drops only a leading byte order mark', () => {
    expect(decodeText(Buffer.from('\ufeffmüller\ufeff'), 'keys.txt')).toBe('müller\ufeff')
  })

  it.each([
    ['UTF-16 with a byte order mark', Buffer.from('\ufeffann', 'utf16le')],
    ['UTF-16 without a byte order mark', Buffer.from('ann', 'utf16le')],
    ['big-endian UTF-16', Buffer.from('ann', 'utf16le').swap16()],
    ['Windows-1252', Buffer.from('müller', 'latin1')],
    ['a truncated character', Buffer.from('mü').subarray(0, 2)],
  ])('rejects %s, and names the source and the expected encoding', (_form, bytes) => {
    expect(() => decodeText(bytes, 'keys.txt')).toThrow(/^cannot read keys.txt: expected UTF-8 text/)
  })
})

it('splits lines at LF, CRLF and CR, and counts the blank lines that it omits', () => {
  expect(nonBlankLines('a\r\n\r\n b \r \t\nc')).toEqual([
    { number: 1, text: 'a' },
    { number: 3, text: ' b ' },
    { number: 5, text: 'c' },
  ])
})
