/*
 * Big-endian unsigned integers in binary rows. Unlike the methods of `Buffer`, these do not validate their
 * arguments, and are small enough for V8 to inline. Values must be non-negative and fit their field.
 */

export function read24(rows: Buffer, at: number): number {
  return (rows[at]! << 16) | (rows[at + 1]! << 8) | rows[at + 2]!
}

export function read48(rows: Buffer, at: number): number {
  return read24(rows, at) * 2 ** 24 + read24(rows, at + 3)
}

/** Ignores a fraction and any higher bits. */
export function write24(rows: Buffer, at: number, value: number): void {
  rows[at] = value >> 16
  rows[at + 1] = value >> 8
  rows[at + 2] = value
}

/** A fraction is rounded down. */
export function write48(rows: Buffer, at: number, value: number): void {
  write24(rows, at, value / 2 ** 24)
  write24(rows, at + 3, value)
}
