import { describe, expect, it } from 'vitest'
import { decodeProtobuf, encodeProtobuf } from './protobuf.ts'

const read = (hex: string) => decodeProtobuf(Buffer.from(hex.replaceAll(' ', ''), 'hex'), 5)

describe('protobuf encoding', () => {
  it('round-trips a message', () => {
    const inner = encodeProtobuf([[1, 2 ** 52 + 1]])
    const message = encodeProtobuf([
      [1, 'müller'],
      [2, 0],
      [3, inner],
      [2_000, 300],
    ])
    expect(decodeProtobuf(message, 4)).toEqual([
      { number: 1, value: Buffer.from('müller') },
      { number: 2, value: 0 },
      { number: 3, value: inner },
      { number: 2_000, value: 300 },
    ])
    expect(decodeProtobuf(inner, 1)).toEqual([{ number: 1, value: 2 ** 52 + 1 }])
    expect(decodeProtobuf(message, 3)).toBeNull()
  })

  it.each([
    ['', []],
    ['0d 01020304 09 0102030405060708 1005', [{ number: 2, value: 5 }]],
    ['08 ffffffffffffffffff01', [{ number: 1, value: 2 ** 64 }]],
  ])('decodes empty input and 64-bit varints, and skips fixed-width fields: %s', (hex, fields) => {
    expect(read(hex)).toEqual(fields)
  })

  it.each([
    ['08', 'missing varint'],
    ['08 80', 'truncated varint'],
    ['08 ffffffffffffffffffff01', 'overlong varint'],
    ['0a 05 6162', 'truncated string'],
    ['0a ffffffffffffffffff01 61', 'string length out of range'],
    ['0d 0102', 'truncated fixed-width field'],
    ['0b 0c', 'group wire type'],
    ['0f', 'unknown wire type'],
    ['00 01', 'field number 0'],
    ['88 80 80 80 80 01 01', 'field number too large'],
    ['0801 0801 0801 0801 0801 0801', 'too many fields'],
  ])('rejects the malformed message %s (%s)', (hex) => {
    expect(read(hex)).toBeNull()
  })
})
