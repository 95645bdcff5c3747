/*
 * Big-endian unsigned integers in binary rows. Rows are `DataView`s, because V8 compiles their methods to single
 * instructions. Values must be non-negative and fit their field. A fraction is rounded down.
 */

const LOW_24_BITS = 0xff_ffff

/** Allocates zero-filled memory for rows or a key. */
export function allocateRows(byteLength: number): DataView {
  return new DataView(new ArrayBuffer(byteLength))
}

/** Returns a view that shares the memory of `bytes`. */
export function rowsOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function read24(rows: DataView, at: number): number {
  return (rows.getUint16(at) << 8) | rows.getUint8(at + 2)
}

export function read40(rows: DataView, at: number): number {
  return rows.getUint16(at) * 2 ** 24 + (rows.getInt32(at + 1) & LOW_24_BITS)
}

export function read48(rows: DataView, at: number): number {
  return (rows.getInt32(at) >>> 8) * 2 ** 24 + (rows.getInt32(at + 2) & LOW_24_BITS)
}

/** Writes the low 24 bits of `value`, without a range check. */
export function write24(rows: DataView, at: number, value: number): void {
  rows.setUint8(at, value >> 16)
  rows.setUint16(at + 1, value)
}

/** Sizes from here on are stored in units of 256 bytes, with this bit set. Needs feature level 2. */
const COARSE_SIZE = 2 ** 23

/** Reads a size in bytes from 24 bits. */
export function readSize(rows: DataView, at: number): number {
  const stored = read24(rows, at)
  return stored < COARSE_SIZE ? stored : (stored - COARSE_SIZE) * 256
}

/** Writes a size below 2 GiB in 24 bits. From 8 MiB on, it is rounded up. */
export function writeSize(rows: DataView, at: number, bytes: number): void {
  write24(rows, at, bytes < COARSE_SIZE ? bytes : COARSE_SIZE + Math.ceil(bytes / 256))
}

/** Writes the low 40 bits of `value`, without a range check. */
export function write40(rows: DataView, at: number, value: number): void {
  rows.setUint8(at, value / 2 ** 32)
  rows.setUint32(at + 1, value)
}

/** Writes the low 48 bits of `value`, without a range check. */
export function write48(rows: DataView, at: number, value: number): void {
  rows.setUint16(at, value / 2 ** 32)
  rows.setUint32(at + 2, value)
}
