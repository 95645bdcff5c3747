import { describe, expect, it } from 'vitest'
import { compileInputFormat } from './input-format.ts'

const read = (format: string, line: string) => compileInputFormat(format)(Buffer.from(line), 7)

describe('input line format', () => {
  it('splits fields at the separators and extends the last field to the end of the line', () => {
    expect(read('%k %v', 'a b c')).toMatchObject({ key: Buffer.from('a'), value: Buffer.from('b c') })
    expect(read('%p/%T:%k=%v\\n', '3/1700000000000:k=v')).toEqual({
      partition: 3,
      timestampMs: 1_700_000_000_000,
      key: Buffer.from('k'),
      value: Buffer.from('v'),
      headers: [],
    })
  })

  it('parses headers, hex and base64', () => {
    expect(read('%h|%k{hex}\\t%v{base64}', 'a=1,b=x=y|ff00\t//4=')).toMatchObject({
      headers: [
        { key: 'a', value: Buffer.from('1') },
        { key: 'b', value: Buffer.from('x=y') },
      ],
      key: Buffer.from([0xff, 0]),
      value: Buffer.from([0xff, 0xfe]),
    })
    expect(read('%h|%v', '|v')).toMatchObject({ headers: [], value: Buffer.from('v') })
  })

  it.each(['0x616E', '\\x616e', ' 616e '])('reads the hex field %j', (text) => {
    expect(read('%v{hex}', text)).toMatchObject({ value: Buffer.from('an') })
  })

  it.each([
    ['<%v>', 'v>', "line 7 does not start with '<'"],
    ['%k=%v', 'kv', "line 7 has no '=' after %k"],
    ['<%v>', '<v>>', 'line 7 has extra text after the end of the --format pattern'],
    ['%p %v', 'x v', "line 7 has 'x' for %p, which must be a non-negative integer"],
    ['%v{hex}', '61zz', "line 7 has '61zz', which is not valid hex"],
    ['%v{hex}', '616', 'not valid hex'],
    ['%v{base64}', 'YQ==YQ==', 'not valid base64'],
    ['%v{base64}', '"YQ=="', 'not valid base64'],
    ['%h %v', '=1 v', "line 7 has an invalid header '=1'"],
  ])('format %j rejects the line %j', (format, line, message) => {
    expect(() => read(format, line)).toThrow(message)
  })

  it.each([
    ['%k%v', 'needs a separator between %k and %v'],
    ['%v %v', 'contains %v more than once'],
    ['text', 'must contain at least one of'],
    ['%z', "unknown token '%z'"],
  ])('rejects the invalid format %j', (format, message) => {
    expect(() => compileInputFormat(format)).toThrow(message)
  })
})
