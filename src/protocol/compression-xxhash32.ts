import { readInt32LE } from '../base/bytes.ts'

const PRIME_1 = 0x9e3779b1
const PRIME_2 = 0x85ebca77
const PRIME_3 = 0xc2b2ae3d
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1

/** Returns the unsigned xxHash32 (seed 0) of `buffer[start, end)`. LZ4 frames use this checksum. */
export function xxhash32(buffer: Buffer, start: number, end: number): number {
  let position = start
  let hash: number
  if (end - start >= 16) {
    let lane1 = (PRIME_1 + PRIME_2) | 0
    let lane2 = PRIME_2 | 0
    let lane3 = 0
    let lane4 = -PRIME_1 | 0
    for (; position + 16 <= end; position += 16) {
      lane1 = round(lane1, readInt32LE(buffer, position))
      lane2 = round(lane2, readInt32LE(buffer, position + 4))
      lane3 = round(lane3, readInt32LE(buffer, position + 8))
      lane4 = round(lane4, readInt32LE(buffer, position + 12))
    }
    hash = (rotateLeft(lane1, 1) + rotateLeft(lane2, 7) + rotateLeft(lane3, 12) + rotateLeft(lane4, 18)) | 0
  } else {
    hash = PRIME_5
  }
  hash = (hash + (end - start)) | 0
  for (; position + 4 <= end; position += 4)
    hash = Math.imul(rotateLeft((hash + Math.imul(readInt32LE(buffer, position), PRIME_3)) | 0, 17), PRIME_4)
  for (; position < end; position++)
    hash = Math.imul(rotateLeft((hash + Math.imul(buffer[position]!, PRIME_5)) | 0, 11), PRIME_1)
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3)
  return (hash ^ (hash >>> 16)) >>> 0
}

function round(lane: number, input: number): number {
  return Math.imul(rotateLeft((lane + Math.imul(input, PRIME_2)) | 0, 13), PRIME_1)
}

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits))
}
