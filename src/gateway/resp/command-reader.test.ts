import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/property.ts'
import { CommandReader, FAULT, MORE, WORD_BYTES_MAX, WORDS_MAX } from './command-reader.ts'

function reader(): CommandReader {
  return new CommandReader(() => {})
}

/** The commands in these bytes, each as its words, and what is wrong behind them. */
function commandsOf(bytes: Buffer): { readonly commands: string[][]; readonly left: number; fault: string } {
  const one = reader()
  const commands: string[][] = []
  let at = 0
  for (;;) {
    const next = one.read(bytes, at, bytes.length)
    if (next < 0) return { commands, left: bytes.length - at, fault: next === FAULT ? one.fault : '' }
    at = next
    if (one.wordCount > 0)
      commands.push([one.name, ...Array.from({ length: one.count }, (_, index) => one.text(index))])
  }
}

function arrayOf(words: readonly string[]): Buffer {
  const parts = words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`)
  return Buffer.from(`*${words.length}\r\n${parts.join('')}`)
}

it('commands are read one after the other, whatever is in their words', () => {
  const words = fc.array(fc.string({ unit: 'binary', maxLength: 20 }), { minLength: 1, maxLength: 6 })
  fc.assert(
    fc.property(fc.array(words, { maxLength: 5 }), (sent) => {
      const commands = sent.map((one) => ['ping', ...one])
      const read = commandsOf(Buffer.concat(commands.map(arrayOf)))
      expect(read).toEqual({ commands: sent.map((one) => ['PING', ...one]), left: 0, fault: '' })
    }),
  )
})

it('a command that ends anywhere but at its end wants more', () => {
  const whole = arrayOf(['CL.THROTTLE', 'ann', '15', '30', '60'])
  const one = reader()
  for (let end = 0; end < whole.length; end++) expect(one.read(whole, 0, end)).toBe(MORE)
  expect(one.read(whole, 0, whole.length)).toBe(whole.length)
})

it('a line is a command too, and an empty one is none', () => {
  const { commands, left } = commandsOf(Buffer.from('\r\nping\r\n*0\r\n*-1\r\n  echo \t hi \npin'))
  expect(commands).toEqual([['PING'], ['ECHO', 'hi']])
  expect(left).toBe(3)
})

it('numbers are exact, or none', () => {
  const one = reader()
  const numberOf = (text: string) => {
    const bytes = arrayOf(['X', text])
    one.read(bytes, 0, bytes.length)
    return one.integer(0)
  }
  expect(['0', '-0', '17', '-3', '9007199254740991'].map(numberOf)).toEqual([0, 0, 17, -3, 2 ** 53 - 1])
  const none = ['', '-', '1.5', '1e3', ' 1', '0x10', '9007199254740992', '9'.repeat(400), '١']
  expect(none.map(numberOf)).toEqual(none.map(() => null))
})

describe('what is no command is refused by name', () => {
  it.each([
    ['*1025\r\n', `invalid multibulk length: the maximum is ${WORDS_MAX} arguments`],
    [`*1\r\n$${WORD_BYTES_MAX + 1}\r\n`, `invalid bulk length: the maximum is ${WORD_BYTES_MAX} bytes`],
    ['*1\r\n$-1\r\n', `invalid bulk length: the maximum is ${WORD_BYTES_MAX} bytes`],
    [`*${'9'.repeat(30)}`, 'invalid length'],
    ['*\r\n', 'invalid length'],
    ['*1\r\n:5\r\n', "expected '$' and the length of an argument"],
    ['*1\r\n$2\r\nabcd', 'an argument is longer than its declared length'],
    ['x'.repeat(5000), 'too big inline request'],
    [
      '\x16\x03\x01\x02\x00',
      "expected '*' but got binary data; check that the client uses RESP and that its TLS setting matches this port",
    ],
    ['GET / HTTP/1.1\r\n', "received an HTTP request on the Redis port; use the broker's HTTP port"],
    ['POST /v1/limit-checks\r\n', "received an HTTP request on the Redis port; use the broker's HTTP port"],
    ['Host: 127.0.0.1:6380\r\n', "received an HTTP request on the Redis port; use the broker's HTTP port"],
  ])('%j', (text, fault) => {
    expect(commandsOf(Buffer.from(text))).toMatchObject({ commands: [], fault: `Protocol error: ${fault}` })
  })

  it('also where a command is too long by many words', () => {
    const words = Array.from({ length: 3 }, () => 'x'.repeat(WORD_BYTES_MAX))
    expect(commandsOf(arrayOf(words)).fault).toMatch(/command too large/)
  })
})
