import { describe, expect, it } from 'vitest'
import { loadPackagesExcept } from '../../test/support/fakes/missing-packages.ts'
import { decodeBlock } from './compression-lz4.ts'
import { encodedBytesMax, loadBlockDecoder, loadBlockEncoder } from './compression-lz4-block.ts'

function* pseudoRandom(): Generator<number, never> {
  for (let state = 1; ; state = (state * 48271) % 2147483647) yield state >> 4
}

const random = pseudoRandom()
const randomBelow = (bound: number): number => random.next().value % bound
const words = (count: number): Buffer =>
  Buffer.from(Array.from({ length: count }, () => `order-${randomBelow(40)}`).join(' '))
const INPUTS = [
  Buffer.from('x'),
  Buffer.alloc(65_536, 'a'),
  words(7000).subarray(0, 65_536),
  Buffer.from(Array.from({ length: 65_536 }, () => randomBelow(256))),
]

function encode(input: Buffer, load = loadPackagesExcept()): Buffer {
  const output = Buffer.alloc(encodedBytesMax(input.length))
  return output.subarray(0, loadBlockEncoder(load)(input, output))
}

describe.each([
  ['every installed package', loadPackagesExcept()],
  ['no compiled package', loadPackagesExcept('lz4')],
  ['no compiled package and no system library', loadPackagesExcept('lz4', 'koffi')],
])('LZ4 blocks with %s', (_name, load) => {
  const decode = loadBlockDecoder(load)

  it('encodes blocks that an independent decoder reads', () => {
    for (const input of INPUTS) {
      const block = encode(input, load)
      const output = Buffer.alloc(input.length)
      expect(decodeBlock(block, 0, block.length, output, 0, output.length, 0)).toBe(input.length)
      expect(output.equals(input)).toBe(true)
    }
  })

  it('decodes into an exact or larger buffer, and fails if the buffer is too small', () => {
    for (const input of INPUTS) {
      const block = encode(input)
      for (const spare of [0, 100]) {
        const output = Buffer.alloc(input.length + spare)
        expect(output.subarray(0, decode(block, output)).equals(input)).toBe(true)
      }
      expect(decode(block, Buffer.alloc(input.length - 1))).toBeLessThan(0)
    }
  })

  it.each([
    ['a match before the start of the block', '10 61 0200 50 6262626262'],
    ['fewer than five final literals', '10 61 0100 10 62'],
    ['truncated literals', '50 6161'],
    ['no token', ''],
  ])('rejects a block with %s', (_problem, hex) => {
    expect(decode(Buffer.from(hex.replaceAll(' ', ''), 'hex'), Buffer.alloc(64))).toBeLessThan(0)
  })
})

it('never loads the lz4 package, with its old LZ4 1.9.2, to decode', () => {
  expect(() => loadBlockDecoder(loadPackagesExcept('koffi', 'lz4-napi'))).toThrow(
    "Cannot find module 'lz4-napi'",
  )
})

it('accepts no corrupted block in the fallback decoder that the preferred decoder rejects', () => {
  const preferred = loadBlockDecoder()
  const fallback = loadBlockDecoder(loadPackagesExcept('koffi'))
  const input = words(30)
  const valid = encode(input)
  let accepted = 0
  for (let round = 0; round < 20_000; round++) {
    const block = Buffer.from(valid.subarray(0, valid.length - randomBelow(2) * randomBelow(valid.length)))
    block[randomBelow(block.length)] = randomBelow(256)
    const capacity = input.length + randomBelow(20) - 5
    const expected = Buffer.alloc(capacity)
    const actual = Buffer.alloc(capacity)
    const bytes = fallback(block, actual)
    if (bytes < 0) continue
    accepted++
    expect(preferred(block, expected), block.toString('hex')).toBe(bytes)
    expect(actual.compare(expected, 0, bytes, 0, bytes)).toBe(0)
  }
  expect(accepted).toBeGreaterThan(1000)
})
