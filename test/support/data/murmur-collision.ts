const TOP_BIT = 1 << 31

/**
 * The constants of a 32-bit MurmurHash3 lane. Each word is multiplied, rotated left and multiplied again,
 * which is invertible.
 */
interface Lane {
  readonly first: number
  readonly rotation: number
  readonly second: number
}

const LANE_A: Lane = { first: 0x239b961b, rotation: 15, second: 0xab0e9789 | 0 }
const LANE_D: Lane = { first: 0xa1e38b93 | 0, rotation: 18, second: 0x239b961b }

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits))
}

/** Computes the inverse of an odd number modulo 2^32 by Newton's iteration. */
function inverse(odd: number): number {
  let result = odd
  for (let doublings = 0; doublings < 4; doublings++) result = Math.imul(result, 2 - Math.imul(odd, result))
  return result
}

/** Changes the word at `at` so that its mixed value differs in exactly `bits`. */
function flip(key: Buffer, at: number, lane: Lane, bits: number): void {
  const mixed = Math.imul(rotateLeft(Math.imul(key.readInt32LE(at), lane.first), lane.rotation), lane.second)
  const unmixed = rotateLeft(Math.imul(mixed ^ bits, inverse(lane.second)), 32 - lane.rotation)
  key.writeInt32LE(Math.imul(unmixed, inverse(lane.first)), at)
}

/**
 * Returns a key that collides with `key` (32 bytes or more) under MurmurHash3 with 32-bit lanes, for every
 * seed. A difference in the first lane's top bit does not spread through addition or multiplication. The last
 * lane cancels it at the end of the first block, and the next word removes it from the first lane.
 */
export function collidingKey(key: Buffer): Buffer {
  const collision = Buffer.from(key)
  flip(collision, 0, LANE_A, TOP_BIT >>> 19)
  flip(collision, 12, LANE_D, TOP_BIT >>> 13)
  flip(collision, 16, LANE_A, TOP_BIT)
  return collision
}
