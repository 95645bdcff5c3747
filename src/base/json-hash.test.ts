import { expect, it } from 'vitest'
import { unorderedJsonHash } from './json-hash.ts'

const hashOf = (text: string) => unorderedJsonHash(Buffer.from(text))

it('ignores the order of members at any depth', () => {
  expect(hashOf('{"a":[1,{"x":"\\",}","y":2}],"b":{}}')).toBe(hashOf('{"b":{},"a":[1,{"y":2,"x":"\\",}"}]}'))
})

it('detects every other change', () => {
  const texts = [
    ...[
      '{"a":1,"b":2}',
      '{"a":2,"b":1}',
      '{"a":{"b":2}}',
      '{"b":{"a":2}}',
      '{"a":[1,2,3,4]}',
      '{"a":[1,3,2,4]}',
    ],
    ...['{"a":"w,x,y,z"}', '{"a":"w,y,x,z"}', '[{"a":1},{"b":2}]', '[{"b":2},{"a":1}]', '{}', '[]'],
    ...Array.from({ length: 900 }, (_, index) => `{"x":${index % 30},"y":${Math.floor(index / 30)}}`),
  ]
  expect(new Set(texts.map(hashOf)).size).toBe(texts.length)
})

it.each(['', 'text', '{"a":1'])('returns null for %j', (text) => expect(hashOf(text)).toBeNull())
