import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import {
  CommandReader,
  READ_INCOMPLETE,
  READ_INVALID,
  READ_TOO_LARGE,
  type SkipState,
  SMALL_INPUT,
} from './command-reader.ts'

function createReader(): CommandReader {
  return new CommandReader()
}

/** Returns the parsed commands, the number of unparsed bytes, and the protocol error, if any. */
function parseCommands(bytes: Buffer): {
  readonly commands: string[][]
  readonly left: number
  error: string
} {
  const reader = createReader()
  const commands: string[][] = []
  let at = 0
  for (;;) {
    const next = reader.read(bytes, at, bytes.length)
    if (next < 0)
      return { commands, left: bytes.length - at, error: next === READ_INVALID ? reader.errorMessage : '' }
    at = next
    if (reader.tokenCount > 0)
      commands.push([reader.name, ...Array.from({ length: reader.count }, (_, index) => reader.text(index))])
  }
}

function encodeArray(words: readonly string[]): Buffer {
  const parts = words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`)
  return Buffer.from(`*${words.length}\r\n${parts.join('')}`)
}

it('parses consecutive commands with arbitrary arguments', () => {
  const words = fc.array(fc.string({ unit: 'binary', maxLength: 20 }), { minLength: 1, maxLength: 6 })
  fc.assert(
    fc.property(fc.array(words, { maxLength: 5 }), (sent) => {
      const commands = sent.map((args) => ['ping', ...args])
      const read = parseCommands(Buffer.concat(commands.map(encodeArray)))
      expect(read).toEqual({ commands: sent.map((args) => ['PING', ...args]), left: 0, error: '' })
    }),
  )
})

it('needs more input for a command truncated at any byte', () => {
  const encoded = encodeArray(['CL.THROTTLE', 'ann', '15', '30', '60'])
  const parser = createReader()
  for (let end = 0; end < encoded.length; end++) expect(parser.read(encoded, 0, end)).toBe(READ_INCOMPLETE)
  expect(parser.read(encoded, 0, encoded.length)).toBe(encoded.length)
})

it('parses inline commands and skips empty ones', () => {
  const { commands, left } = parseCommands(Buffer.from('\r\nping\r\n*0\r\n*-1\r\n  echo \t hi \npin'))
  expect(commands).toEqual([['PING'], ['ECHO', 'hi']])
  expect(left).toBe(3)
})

it('parses only safe decimal integers', () => {
  const parser = createReader()
  const numberOf = (text: string) => {
    const bytes = encodeArray(['X', text])
    parser.read(bytes, 0, bytes.length)
    return parser.integer(0)
  }
  expect(['0', '-0', '17', '-3', '9007199254740991'].map(numberOf)).toEqual([0, 0, 17, -3, 2 ** 53 - 1])
  const invalid = ['', '-', '1.5', '1e3', ' 1', '0x10', '9007199254740992', '9'.repeat(400), '١']
  expect(invalid.map(numberOf)).toEqual(invalid.map(() => null))
})

describe('protocol errors', () => {
  it.each([
    ['*9999999999\r\n', 'invalid multibulk length'],
    ['*1\r\n$536870913\r\n', 'invalid bulk length'],
    ['*1\r\n$-1\r\n', 'invalid bulk length'],
    ['echo "a\r\n', 'unbalanced quotes in request'],
    ['echo "a"b\r\n', 'unbalanced quotes in request'],
    [`*${'9'.repeat(30)}`, 'invalid length'],
    ['*\r\n', 'invalid length'],
    ['*-\r\n', 'invalid length'],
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
  ])('rejects %j', (text, error) => {
    expect(parseCommands(Buffer.from(text))).toMatchObject({
      commands: [],
      error: `Protocol error: ${error}`,
    })
  })
})

it('parses quotes and escapes in inline commands', () => {
  const line = String.raw`echo "a\x41\n\q" 'a\'\n' a"b c" ""`
  expect(parseCommands(Buffer.from(`${line}\r\n`)).commands).toEqual([['ECHO', 'aA\nq', "a'\\n", 'ab c', '']])
})

it.each([
  ['too many arguments', SMALL_INPUT.argsMax, 0],
  ['argument too large', 1, SMALL_INPUT.argBytesMax + 1],
  ['command too large', 3, SMALL_INPUT.argBytesMax],
])(
  'reports "%s" unless the command accepts large input, and skips it byte by byte',
  (error, count, length) => {
    const reader = new CommandReader((name) =>
      name === 'LARGE' ? () => ({ value: 2 ** 20, command: 2 ** 21, advice: '' }) : undefined,
    )
    const args = Array.from({ length: count }, () => 'x'.repeat(length))
    const bytes = encodeArray(['small', ...args])
    expect(reader.read(encodeArray(['large', ...args]), 0, bytes.length)).toBe(bytes.length)
    expect(reader.read(bytes, 0, bytes.length)).toBe(READ_TOO_LARGE)
    expect(reader.errorMessage).toContain(error)
    const state: SkipState = { argCount: null, bytes: 0 }
    let position = 0
    for (let end = 1; end <= bytes.length; end++)
      position = Math.max(position, reader.skip(state, bytes, position, end))
    expect({ position, ...state }).toEqual({ position: bytes.length, argCount: 0, bytes: 0 })
  },
)
