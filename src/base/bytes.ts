/**
 * Kafka's integer encodings: big-endian integers, and zigzag varints as in protobuf. An int64 is a JS number,
 * exact within ±2^53 and rounded beyond. Writes saturate at the int64 bounds, so Java's Long.MAX_VALUE and
 * Long.MIN_VALUE survive a round trip.
 */

declare global {
  /**
   * Buffer methods that exist in every Node.js version but not in its typings. They work like `toString` and
   * `write`, without the dispatch on the encoding.
   */
  interface Buffer {
    latin1Slice(start: number, end: number): string
    utf8Slice(start: number, end: number): string
    latin1Write(text: string, position: number, length: number): number
    utf8Write(text: string, position: number, length: number): number
  }
}

const TWO_32 = 4294967296
const TWO_63 = 2 ** 63

/** Reads a big-endian int64. The caller must check that 8 bytes are available. */
export function readInt64(buffer: Uint8Array, position: number): number {
  const high =
    (buffer[position]! << 24) |
    (buffer[position + 1]! << 16) |
    (buffer[position + 2]! << 8) |
    buffer[position + 3]!
  const low =
    ((buffer[position + 4]! << 24) |
      (buffer[position + 5]! << 16) |
      (buffer[position + 6]! << 8) |
      buffer[position + 7]!) >>>
    0
  return high * TWO_32 + low
}

/** Writes a big-endian int64; values outside the int64 range saturate. */
export function writeInt64(buffer: Uint8Array, position: number, value: number): void {
  let high: number
  let low: number
  if (value >= TWO_63) {
    high = 0x7fffffff
    low = 0xffffffff
  } else if (value <= -TWO_63) {
    high = 0x80000000
    low = 0
  } else {
    high = Math.floor(value / TWO_32)
    low = value - high * TWO_32
  }
  writeInt32(buffer, position, high)
  writeInt32(buffer, position + 4, low)
}

/** Reads a big-endian int32. */
export function readInt32(buffer: Uint8Array, position: number): number {
  return (
    (buffer[position]! << 24) |
    (buffer[position + 1]! << 16) |
    (buffer[position + 2]! << 8) |
    buffer[position + 3]!
  )
}

/** Writes the low 32 bits of `value`, signed or not, big-endian. */
export function writeInt32(buffer: Uint8Array, position: number, value: number): void {
  buffer[position] = value >>> 24
  buffer[position + 1] = value >>> 16
  buffer[position + 2] = value >>> 8
  buffer[position + 3] = value
}

/** Reads a big-endian int16. */
export function readInt16(buffer: Uint8Array, position: number): number {
  return ((buffer[position]! << 24) >> 16) | buffer[position + 1]!
}

/** Writes the low 16 bits of `value`, big-endian. */
export function writeInt16(buffer: Uint8Array, position: number, value: number): void {
  buffer[position] = value >>> 8
  buffer[position + 1] = value
}

/** Returns the size in bytes of `value` (0 ≤ value < 2^32) as an unsigned varint. */
export function unsignedVarintSize(value: number): number {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x200000) return 3
  if (value < 0x10000000) return 4
  return 5
}

/** Zigzag-encodes an int32 as an unsigned int32. */
export function zigzag32(value: number): number {
  return ((value << 1) ^ (value >> 31)) >>> 0
}

/** Decodes a zigzag-encoded int32. */
export function unzigzag32(value: number): number {
  return (value >>> 1) ^ -(value & 1)
}

/**
 * Copies bytes into a dedicated allocation. A copy from Node's buffer pool would keep an entire 8 KiB slab
 * alive.
 */
export function unpooledCopy(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  bytes.copy(copy)
  return copy
}

/** Returns whether all bytes in `[start, end)` are zero. */
export function isZero(bytes: Buffer, start: number, end: number): boolean {
  // All bytes are zero if the first is zero and each byte equals the previous byte.
  return start >= end || (bytes[start] === 0 && bytes.compare(bytes, start, end - 1, start + 1, end) === 0)
}

/** Reads a little-endian int32 without a bounds check, for hash functions. */
export function readInt32LE(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

/** A reusable array for each length at which `String.fromCharCode` is faster than a call into Node.js. */
const CHAR_CODES = Array.from({ length: 13 }, (_, length) => Array.from({ length }, () => 0))

/** Returns the bytes in `[start, end)` as a string with one character per byte. */
export function readLatin1(bytes: Buffer, start: number, end: number): string {
  if (end - start >= CHAR_CODES.length) return bytes.latin1Slice(start, end)
  const codes = CHAR_CODES[end - start]!
  for (let index = 0; index < codes.length; index++) codes[index] = bytes[start + index]!
  return String.fromCharCode(...codes)
}

/** V8 copies shorter substrings and concatenations. */
export const SHARED_LENGTH_MIN = 13

/** Copies a string for long-term storage. In V8, a substring keeps its whole parent string in memory. */
export function unsharedCopy(text: string): string {
  // Unlike `+`, `join` writes its parts into a new string.
  return text.length < SHARED_LENGTH_MIN ? text : [text[0], text.slice(1)].join('')
}
