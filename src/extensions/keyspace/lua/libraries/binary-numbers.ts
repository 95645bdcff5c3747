import type { ByteString } from '../../../../endpoint/resp-reply.ts'

export type NumberKind = 'signed' | 'unsigned' | 'float'

const scratch = Buffer.alloc(8)

/** Encodes a number in big-endian order, in at most 8 bytes. An integer that is too large wraps around. */
export function encodeNumber(value: number, kind: NumberKind, size: number): ByteString {
  if (kind !== 'float') scratch.writeBigUInt64BE(BigInt.asUintN(64, BigInt(Math.trunc(value % 2 ** 64) || 0)))
  else if (size === 4) scratch.writeFloatBE(value, 4)
  else scratch.writeDoubleBE(value)
  return scratch.toString('latin1', 8 - size)
}

/** The inverse of `encodeNumber`. */
export function decodeNumber(bytes: ByteString, kind: NumberKind): number {
  scratch.write(bytes.padStart(8, '\0'), 'latin1')
  if (kind === 'float') return bytes.length === 4 ? scratch.readFloatBE(4) : scratch.readDoubleBE()
  const value = scratch.readBigUInt64BE()
  return Number(kind === 'signed' ? BigInt.asIntN(8 * bytes.length, value) : value)
}
