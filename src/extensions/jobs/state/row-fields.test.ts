import { expect, it } from 'vitest'
import { read24, read40, read48, rowsOf, write24, write40, write48 } from './row-fields.ts'

it.each([
  [24, read24, write24],
  [40, read40, write40],
  [48, read48, write48],
])('stores a %i-bit field big-endian, rounded down and within its own bytes', (bits, read, write) => {
  const powers = Array.from({ length: bits }, (_, bit) => 2 ** bit)
  for (const value of [0, ...powers, ...powers.map((power) => 2 * power - 0.25)]) {
    const actual = Buffer.alloc(12, 0xa5)
    const expected = Buffer.alloc(12, 0xa5)
    const rows = rowsOf(actual.subarray(3))
    write(rows, 1, value)
    expected.writeUIntBE(Math.floor(value), 4, bits / 8)
    expect([actual, read(rows, 1)]).toEqual([expected, Math.floor(value)])
  }
})
