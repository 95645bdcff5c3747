import { describe, expect, test } from 'vitest'
import { MalformedError, Reader } from './reader.ts'

function reader(...bytes: number[]): Reader {
  return new Reader(Buffer.from(bytes))
}

describe('Reader', () => {
  test('reads big-endian integers', () => {
    expect(reader(0x80).int8()).toBe(-128)
    expect(reader(0xff, 0xfe).int16()).toBe(-2)
    expect(reader(0xff, 0xfe).uint16()).toBe(65534)
    expect(reader(0x80, 0, 0, 0).int32()).toBe(-(2 ** 31))
    expect(reader(0, 0x1f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff).int64()).toBe(Number.MAX_SAFE_INTEGER)
    expect(reader(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe).int64()).toBe(-2)
    expect(reader(0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff).int64()).toBe(2 ** 63)
  })

  test('limits varints to 5 bytes and 32 bits', () => {
    expect(reader(0x7f).unsignedVarint()).toBe(127)
    expect(reader(0x80, 0x01).unsignedVarint()).toBe(128)
    expect(reader(0xff, 0xff, 0xff, 0xff, 0x0f).unsignedVarint()).toBe(2 ** 32 - 1)
    expect(() => reader(0xff, 0xff, 0xff, 0xff, 0x1f).unsignedVarint()).toThrow(MalformedError)
    expect(() => reader(0x80, 0x80, 0x80, 0x80, 0x80, 0x00).unsignedVarint()).toThrow(MalformedError)
    expect(() => reader(0x80).unsignedVarint()).toThrow(MalformedError)
  })

  test('A7: reads compact lengths as length + 1, with 0 for null', () => {
    expect(reader(0).nullableString(true)).toBeNull()
    expect(reader(1).nullableString(true)).toBe('')
    expect(reader(3, 0x68, 0x69).string(true)).toBe('hi')
    expect(reader(0).nullableBytes(true)).toBeNull()
    expect(reader(0).nullableArrayCount(true, 1)).toBe(-1)
    expect(reader(1).arrayCount(true, 1)).toBe(0)
  })

  test('reads non-compact lengths as signed, with -1 for null', () => {
    expect(reader(0xff, 0xff).nullableString(false)).toBeNull()
    expect(reader(0, 2, 0x68, 0x69).string(false)).toBe('hi')
    expect(reader(0xff, 0xff, 0xff, 0xff).nullableBytes(false)).toBeNull()
    expect(() => reader(0xff, 0xfe).nullableString(false)).toThrow(MalformedError)
    expect(() => reader(0xff, 0xff, 0xff, 0xfe).nullableBytes(false)).toThrow(MalformedError)
    expect(() => reader(0xff, 0xff, 0xff, 0xfe).nullableArrayCount(false, 1)).toThrow(MalformedError)
  })

  test('rejects null in a non-nullable field', () => {
    expect(() => reader(0).string(true)).toThrow(MalformedError)
    expect(() => reader(0).bytes(true)).toThrow(MalformedError)
    expect(() => reader(0).arrayCount(true, 1)).toThrow(MalformedError)
  })

  test('stops at the end position even if the buffer is longer', () => {
    const buffer = Buffer.from([0, 1, 2, 3, 4, 5, 6, 7, 8])
    expect(() => new Reader(buffer, 0, 3).int32()).toThrow(MalformedError)
    expect(() => new Reader(buffer, 6).int32()).toThrow(MalformedError)
    expect(() => new Reader(buffer, 0, 4).string(false)).not.toThrow()
    expect(() => new Reader(buffer, 1, 4).string(false)).toThrow(MalformedError)
  })

  test('checks an array count against the remaining bytes before allocating', () => {
    expect(reader(0, 0, 0, 2, 1, 2, 3, 4).arrayCount(false, 2)).toBe(2)
    expect(() => reader(0, 0, 0, 2, 1, 2, 3).arrayCount(false, 2)).toThrow(MalformedError)
    expect(() => reader(0x7f, 0xff, 0xff, 0xff).arrayCount(false, 1)).toThrow(MalformedError)
    expect(() => reader(0xff, 0xff, 0xff, 0xff, 0x0f).arrayCount(true, 1)).toThrow(MalformedError)
  })

  test('rejects compact and non-compact strings of more than 32767 bytes', () => {
    const long = Buffer.concat([Buffer.from([0x81, 0x80, 0x02]), Buffer.alloc(32768)])
    expect(() => new Reader(long).string(true)).toThrow(MalformedError)
    expect(() => reader(0x80, 0x00).string(false)).toThrow(MalformedError)
  })

  test('returns byte fields without copying', () => {
    const buffer = Buffer.from([3, 9, 8])
    const slice = new Reader(buffer).bytes(true)
    expect(slice).toEqual(Buffer.from([9, 8]))
    buffer[1] = 1
    expect(slice[0]).toBe(1)
  })

  test('A7: skips up to 128 unknown tagged fields and rejects more', () => {
    const tags = reader(2, 5, 1, 0xaa, 0x80, 0x01, 2, 0xbb, 0xcc, 0x2a)
    tags.skipTags()
    expect(tags.int8()).toBe(0x2a)
    const section = (count: number) =>
      Buffer.concat([Buffer.from([count | 0x80, count >> 7]), Buffer.alloc(count * 2)])
    expect(() => new Reader(section(128)).skipTags()).not.toThrow()
    expect(() => new Reader(section(129)).skipTags()).toThrow(MalformedError)
    expect(() => reader(1, 0, 2, 0xaa).skipTags()).toThrow(MalformedError)
  })
})

test('rejects invalid UTF-8 that would be too long to encode again', () => {
  const stringOf = (fill: string | number) =>
    new Reader(Buffer.concat([Buffer.from('7ffe', 'hex'), Buffer.alloc(0x7ffe, fill)])).string(false)
  expect(stringOf('ü')).toHaveLength(0x3fff)
  expect(() => stringOf(0xff)).toThrow(MalformedError)
})
